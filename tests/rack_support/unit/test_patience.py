"""A slow computer needs minutes for what takes seconds elsewhere: no boot of the rack ends it."""

import re
from pathlib import Path

import pytest

from blackstart.practice.rack.seed import base, files, guests

UNITS = sorted(
    path
    for tree in (files.TREES, guests.STANDINS)
    for path in tree.rglob("*.service")
    if "[Install]" in path.read_text()
)
"""Those that start with a machine or guest."""


def test_rack_machines_have_a_default_systemd_start_timeout_of_one_hour(tmp_path: Path) -> None:
    base.raise_systemd_timeouts(tmp_path)
    (written,) = tmp_path.rglob("*.conf")
    assert "DefaultTimeoutStartSec=1h" in written.read_text()


@pytest.mark.parametrize("path", UNITS, ids=[path.name for path in UNITS])
def test_no_rack_unit_has_a_start_timeout_below_one_hour(path: Path) -> None:
    """It would be killed and started again for ever, and the rack never be ready."""
    own = re.findall(r"(?m)^TimeoutStartSec=(.*)$", path.read_text())
    assert all(limit == "infinity" or int(limit) >= 3600 for limit in own)
