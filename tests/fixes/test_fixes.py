"""Run each group of the tables on a host of its own."""

import pytest

from tests.fixes.runner import GroupRunner
from tests.fixes.tables import all_groups
from tests.support.machines.debian.host import debian_host
from tests.support.machines.debian.image import DEBIAN_12, DEBIAN_13

GROUPS = [
    pytest.param(group, id=group.name, marks=[pytest.mark.network_fixes] if group.network else [])
    for group in all_groups()
]


@pytest.mark.parametrize("group", GROUPS)
def test_group(group, tmp_path):
    release = DEBIAN_13 if group.network else DEBIAN_12
    with debian_host(tmp_path, group.packages, release) as host:
        problems = GroupRunner(host, group).run()
    if problems:
        logs = f"See commands.log, console.log and disk/journal.log in {tmp_path}"
        pytest.fail("\n\n".join([*problems, logs]), pytrace=False)
