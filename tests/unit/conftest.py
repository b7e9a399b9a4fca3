"""Fixtures of several rooms."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.servers import sshd as server


@pytest.fixture
def sshd(tmp_path: Path) -> Iterator[server.Sshd]:
    """A real sshd on loopback."""
    with server.running(tmp_path) as running:
        yield running
