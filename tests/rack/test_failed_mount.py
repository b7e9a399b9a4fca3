"""A rack with a failed NFS mount becomes ready, or its start ends with the cause."""

import pytest

from blackstart.practice.rack import readiness, record
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.topology import TOPOLOGIES
from tests.support.rack.command import on

UNIT = "mnt-nas-backups.mount"
DROP_IN = f"/run/systemd/system/{UNIT}.d"
BREAK = f"""
systemctl stop {UNIT} && mkdir -p {DROP_IN} &&
printf '[Mount]\\nType=nosuchfs\\n' >{DROP_IN}/broken.conf && systemctl daemon-reload &&
! systemctl start {UNIT}
"""
REMOVE_CAUSE = f"rm -r {DROP_IN} && systemctl daemon-reload && systemctl is-failed {UNIT}"


@pytest.mark.usefixtures("pristine_again", "inside")
def test_rack_startup_reports_a_failed_mount_and_restarts_it_once_the_cause_is_removed() -> None:
    entry = record.read()
    assert entry is not None
    waiting = (entry.home_directory(), TOPOLOGIES[entry.topology], entry.slowness, print)
    on("pve1", BREAK)
    with pytest.raises(
        RackMachineError, match=rf"(?s)pve1: .*{UNIT} failed.*mount: /mnt/nas/backups"
    ):
        readiness.wait_until_ready(*waiting)
    assert on("pve1", REMOVE_CAUSE) == "failed"
    readiness.wait_until_ready(*waiting)
    assert on("pve1", f"systemctl is-active {UNIT}") == "active"
