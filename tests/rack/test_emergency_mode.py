"""A boot that waits for a person at its console: the drill ends soon, and the machine is back."""

import pytest

from tests.support.rack.command import on, reachable, slowness
from tests.support.rack.drills import DrillRoom

MINUTES = 10
"""In which a drill ends that would wait for a boot for ever, on a rack of usual speed."""
STOPS_WITHOUT_NAS = r"""
set -eu
sed -i '\#/mnt/nas/#s#,nofail##; s#mount-timeout=15#mount-timeout=60#' /etc/fstab
mkdir -p /etc/systemd/system/remote-fs.target.d
printf '[Unit]\nOnFailure=emergency.target\nOnFailureJobMode=replace-irreversibly\n' \
    >/etc/systemd/system/remote-fs.target.d/never-without-the-nas.conf
systemctl daemon-reload
"""
"""An owner who wants no guest to start without its store."""

pytestmark = pytest.mark.topology("demo")


def test_drill_quotes_the_emergency_mode_console_line_and_recovers_the_machine(
    demo_room: DrillRoom,
) -> None:
    on("pve1", STOPS_WITHOUT_NAS)
    before = on("pve1", "ls /etc/systemd/system /var/lib/blackstart 2>/dev/null; true")
    told = demo_room.run("test_nas_is_away_while_a_client_boots", "nas1", file="test_nas_outage.py")
    assert told.exit_code == 1
    reason = told.in_terminal("fail")["boot", "pve1"]
    assert "pve1 is stuck during boot; its console shows: “You are in emergency mode" in reason
    assert told.in_summary("fail")["boot", "pve1"] == reason
    assert told.summary["duration_s"] < 60 * MINUTES * slowness()
    assert reachable("pve1")
    assert on("pve1", "ls /etc/systemd/system /var/lib/blackstart 2>/dev/null; true") == before
    assert on("nas1", "nft list tables") == ""
    (console,) = demo_room.drills.glob("*/console-pve1.log")
    assert "You are in emergency mode" in console.read_text()
