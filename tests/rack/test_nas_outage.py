"""The NAS drills on real machines: real clients really hang, and nothing is left behind."""

import pytest

from blackstart.loader.inventory import load
from blackstart.practice.rack.demo.drills import INVENTORY
from tests.support.paths import ROOT
from tests.support.rack.command import on
from tests.support.rack.drills import DrillRoom
from tests.support.rack.small_sites import demo_inventory

FILE = "test_nas_outage.py"
MOUNTS = load(ROOT / INVENTORY).mounts

pytestmark = pytest.mark.topology("demo")


def exported() -> str:
    """What the NAS exports, and whatever a fault of ours could have left on it."""
    return on(
        "nas1",
        "exportfs -s; systemctl is-active nfs-server; nft list tables; "
        "ls -d /var/lib/blackstart /etc/systemd/system/blackstart-* 2>/dev/null; true",
    )


@pytest.mark.parametrize(
    ("scenario", "shown"),
    [
        ("test_nas_stops", "hangs: no answer within"),
        ("test_nas_is_cut_off", "hangs: no answer within"),
        ("test_nas_handles_go_stale", "is stale: Permission denied"),  # as NFS 4.2 says it
    ],
)
def test_nas_outage_drill_observes_the_outage_and_the_recovery_of_client_mounts(
    demo_room: DrillRoom, scenario: str, shown: str
) -> None:
    before = exported()
    told = demo_room.run(scenario, "nas1", file=FILE)
    assert told.exit_code == 0
    assert told.summary["verdict"] == "pass"
    for host in {mount.host for mount in MOUNTS.values()}:
        assert f"on {host} {shown}" in told.summary["proof"]
    judged = {name for name, _ in told.in_summary("pass")}
    assert judged >= {"mounts-answer", "guests-boot", "services-answer", "nothing-else-changed"}
    assert exported() == before
    for host in {mount.host for mount in MOUNTS.values()}:
        # Questions to a dead server, of the probes, the facts and the fault: all have ended.
        assert on(host, "pgrep -x stat || echo none") == "none"


@pytest.mark.usefixtures("reset_afterwards")
def test_nas_drill_fails_for_an_export_that_is_lost_in_the_restart(tmp_path) -> None:
    """Somebody changed the file and did not apply it: nobody notices until the server starts."""
    on("nas1", "sed -i 's|^\\(/export/backups\\) .*|\\1 192.0.2.0/24(rw,fsid=2)|' /etc/exports")
    lost = [name for name, mount in MOUNTS.items() if mount.export == "/export/backups"]
    room = DrillRoom(tmp_path, demo_inventory(tmp_path, budget="45s"))
    told = room.run("test_nas_stops", "nas1", file=FILE)
    assert told.exit_code == 1
    failed = told.in_summary("fail")
    for name in lost:
        assert ("mounts-answer", name) in failed
        assert ("mounts-answer", name) in told.in_terminal("fail")
    kept = set(MOUNTS) - set(lost)
    assert {("mounts-answer", name) for name in kept} <= set(told.in_summary("pass"))
