"""The script of ``ups-shutdown`` in a real shell, on a folder that stands for the node.

Its ``systemd-run`` only records what it is given, so no shutdown command ever runs.
"""

import os
import shlex
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from blackstart.drills.faults.ups_shutdown import COMMAND, shutdown_script

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs a Linux node's programs")

SECRET = "hunter2"
ALARM = "sys/class/rtc/rtc0/wakealarm"
HOOKS = "usr/lib/systemd/system-shutdown"
PROGRAMS = {
    "systemctl": 'grep -qx "$3" "$NODE/active"',
    "systemd-run": 'shift 5; printf %s "$1" >"$NODE/started"',
    "upsc": 'if [ "$1" = -c ]; then cat "$NODE/clients"; else cat "$NODE/status"; fi',
    "apcaccess": 'cat "$NODE/status"',
    "hostname": "echo 10.0.0.12",
}
SECONDARY = f"MONITOR ups@10.0.0.13 1 watcher {SECRET} secondary\n"
PRIMARY = f"MONITOR ups@localhost 1 watcher {SECRET} master # the cable is here\n"
REST = 'POWERDOWNFLAG "/run/nut/flag"\nSHUTDOWNCMD "/sbin/shutdown -h +0"\n'
NUT = {
    "active": "nut-monitor.service\n",
    "status": "OL CHRG\n",
    "etc/nut/nut.conf": "MODE=netclient\n",
    "etc/nut/upsmon.conf": SECONDARY + REST,
    f"{HOOKS}/nutshutdown": "if /sbin/upsmon -K; then\n  /sbin/upsdrvctl shutdown\nfi\n",
    ALARM: "",
    "sys/class/rtc/rtc0/since_epoch": "1800000000\n",
}
APCCONTROL = """\
SHUTDOWN=/sbin/shutdown
case "$1" in
    killpower)
\t${APCUPSD} --killpower
    ;;
    doshutdown)
\techo "UPS ${2} stops" | ${WALL}
\t${SHUTDOWN} -h now "UPS ${2} stops"
    ;;
esac
"""
APCUPSD = {
    "active": "apcupsd.service\n",
    "status": "ONLINE \n",
    "etc/apcupsd/apcupsd.conf": "UPSTYPE usb\nNETSERVER on\nNISIP 127.0.0.1\n",
    "etc/apcupsd/apccontrol": APCCONTROL,
    f"{HOOKS}/apcupsd": 'if [ -f "$dir/powerfail" ]; then\n  apccontrol killpower\nfi\n',
}


@dataclass
class Node:
    root: Path

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            path = self.root / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text.replace("ROOT", str(self.root)))
            path.chmod(0o755)

    def ask(self, request: str) -> str:
        done = subprocess.run(
            shlex.split(f"{COMMAND} {request}"),
            input=shutdown_script(str(self.root)),
            env={"PATH": f"{self.root}/programs:{os.defpath}", "NODE": str(self.root)},
            capture_output=True,
            text=True,
            timeout=120,
            check=True,
        )
        assert SECRET not in done.stdout + done.stderr
        return done.stdout

    def text(self, name: str) -> str:
        return (self.root / name).read_text().strip()


@pytest.fixture
def node(tmp_path: Path) -> Node:
    made = Node(tmp_path)
    made.write({f"programs/{name}": f"#!/bin/sh\n{text}\n" for name, text in PROGRAMS.items()})
    made.write(NUT)
    return made


def command(text: str) -> dict[str, str]:
    quoted = text.replace("\\", "\\\\").replace('"', '\\"')
    return {"etc/nut/upsmon.conf": f'{SECONDARY}{REST}SHUTDOWNCMD "{quoted}" # the last counts\n'}


def own_script(text: str) -> dict[str, str]:
    return {**command("ROOT/stop.sh"), "stop.sh": f"#!/bin/bash\n{text}\n"}


def test_ups_shutdown_script_sets_the_rtc_wake_alarm_on_start_but_not_on_a_query(
    node: Node,
) -> None:
    assert node.ask("ask") == "program upsmon\nclock 1800000000\n"
    assert not node.text(ALARM)
    assert not (node.root / "started").exists()
    assert node.ask("start 1800000900") == "alarm set\nstarted upsmon\n"
    assert node.text("started") == "/sbin/shutdown -h +0"
    assert node.text(ALARM) == "1800000900"
    assert not (node.root / "run/nut/flag").exists()
    assert node.ask("clear 1800000900") == "alarm cleared\n"
    assert node.text(ALARM) == "0"


def test_ups_script_neither_overwrites_nor_clears_an_existing_wake_alarm(node: Node) -> None:
    node.write({ALARM: "1800050000\n"})
    assert node.ask("ask") == "program upsmon\n"
    assert node.ask("start 1800000900") == "started upsmon\n"
    node.ask("clear 1800000900")
    assert node.text(ALARM) == "1800050000"


def test_ups_shutdown_script_still_shuts_down_a_node_that_has_no_rtc_wake_alarm(node: Node) -> None:
    (node.root / ALARM).unlink()
    assert node.ask("start 0") == "started upsmon\n"


@pytest.mark.parametrize(
    "files",
    [{"run/systemd/shutdown/scheduled": ""}, {"active": "blackstart-ups-shutdown.service\n"}],
)
def test_ups_shutdown_script_reports_when_a_shutdown_is_already_scheduled(
    node: Node, files: dict[str, str]
) -> None:
    assert node.ask("look") == "under-way no\n"
    node.write(files)
    assert node.ask("look") == "under-way yes\n"


GUESTS_FIRST = """\
# Not upscmd; it's only a comment.
set -e
echo "$(date '+%F %T') on battery; stopping" >>/var/log/ups.log 2>&1
for id in 101 102; do
    qm shutdown "$id" --timeout 60 || true
done
if [ -d /mnt/media ]; then umount /mnt/media; fi
exec systemctl poweroff \\
    --no-wall"""


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("files", "started"),
    [
        (command('logger "it costs $5" && poweroff'), 'logger "it costs $$5" && poweroff'),
        ({"etc/nut/upsmon.conf": f"{SECONDARY}SHUTDOWNCMD /sbin/poweroff\n"}, "/sbin/poweroff"),
        (command("/bin/true"), "/bin/true"),
        (own_script(GUESTS_FIRST), "ROOT/stop.sh"),
        ({"etc/nut/upsmon.conf": PRIMARY + REST, "clients": "::1\n10.0.0.12\n"}, "-h +0"),
        (APCUPSD, '/sbin/shutdown -h now "UPS $${2} stops"'),
        ({**APCUPSD, "etc/apcupsd/apcupsd.conf": "UPSTYPE net\nNISIP 0.0.0.0\n"}, "-h now"),
        ({**APCUPSD, "etc/apcupsd/doshutdown": "#!/bin/sh\nsync\n"}, "doshutdown; [ $$? != 99 ]"),
    ],
)
def test_ups_shutdown_script_runs_the_configured_shutdown_command_without_killpower(
    node: Node, files: dict[str, str], started: str
) -> None:
    node.write(files)
    assert node.ask("start 0").startswith("started ")
    assert started.replace("ROOT", str(node.root)) in node.text("started")
    assert "killpower" not in node.text("started")


TRAP = {"etc/nut/nut.conf": 'MODE="none"\n', "etc/nut/ups.conf": "[ups]\n"}
SERVES = {"clients": "127.0.0.1\n10.0.0.11\n"}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({"run/nut/flag": ""}, "run/nut/flag exists"),
        ({"etc/killpower": ""}, "killpower exists"),
        ({**APCUPSD, "etc/apcupsd/powerfail": ""}, "powerfail exists"),
        (TRAP, "MODE=none"),
        ({**APCUPSD, **TRAP}, "MODE=none"),
        ({f"{HOOKS}/cut": "upsdrvctl shutdown\n"}, "cut sends a command to the UPS"),
        ({"etc/systemd/system/a.service": f"ExecStop=upscmd -p {SECRET}\n"}, "a.service sends"),
        ({"active": ""}, "neither upsmon"),
        ({"status": "OB\n"}, "says OB"),
        ({"status": "FSD OL\n"}, "says FSD OL"),
        ({**APCUPSD, "status": "COMMLOST\n"}, "says COMMLOST"),
        ({"run/systemd/shutdown/scheduled": ""}, "scheduled or in progress"),
        ({"etc/nut/upsmon.conf": PRIMARY + REST, **SERVES}, "to 10.0.0.11"),
        ({"etc/nut/upsmon.conf": PRIMARY.replace("master", "MASTER") + REST, **SERVES}, "to 10."),
        ({"etc/nut/ups.conf": "[ups]\n", **SERVES}, "to 10.0.0.11"),
        ({"etc/nut/upsmon.conf": PRIMARY + REST}, "could not list the clients"),
        ({**APCUPSD, "etc/apcupsd/apcupsd.conf": "UPSTYPE usb\nNISIP 0.0.0.0\n"}, "(NISIP)"),
        ({"etc/nut/upsmon.conf": REST}, "names no UPS"),
        ({"etc/nut/upsmon.conf": SECONDARY}, "missing or cannot be parsed"),
        (command(f"upscmd -u admin -p {SECRET} ups shutdown.return; poweroff"), "contains upscmd"),
        (command("poweroff|/sbin/upsmon -c fsd"), "contains upsmon"),
        (command(f"PASSWORD={SECRET} poweroff"), "assignment to PASSWORD"),
        (command("echo >/run/nut/flag; poweroff"), "not a log"),
        (command('echo "$(ssh nas1 poweroff)"'), "substitution"),
        (command("sh -c 'ssh nas1 poweroff'"), "contains -c"),
        (command("echo upsdrvctl shutdown | sh"), "contains a shell"),
        (command("systemctl poweroff -H nas1"), "an option or a time"),
        (command("systemctl stop -H nas1 nfs; poweroff"), "options of systemctl"),
        (command("shutdown -h +30"), "an option or a time"),
        (command("shutdown -r now"), "an option or a time"),
        (command("/sbin/halt"), "does not power the node off"),
        (command("sleep 600 && poweroff &"), "the character &"),
        (command("qm shutdown 101"), "but not the node"),
        (command("ROOT/missing.sh"), "missing.sh cannot be read"),
        ({**command("ROOT/a.py"), "a.py": "#!/usr/bin/python3\n"}, "not a shell script"),
        (
            {**command("poweroff"), "usr/local/sbin/poweroff": "#!/bin/sh\nssh a b\n"},
            "contains ssh",
        ),
        (own_script("for host in a b; do ssh $host poweroff; done"), "stop.sh contains ssh"),
        (own_script("ROOT/stop.sh"), "more than 8 scripts"),
        (own_script("$PROGRAM"), "contains $PROGRAM"),
        (
            {**APCUPSD, "etc/apcupsd/doshutdown": "#!/bin/sh\napcupsd --killpower\n"},
            "contains apcupsd",
        ),
    ],
)
def test_ups_script_refuses_a_shutdown_that_could_affect_other_machines(
    node: Node, files: dict[str, str], reason: str
) -> None:
    node.write(files)
    answer = node.ask("start 1800000900")
    assert answer.startswith("refused ")
    assert reason in answer
    assert not (node.root / "started").exists()
    assert not node.text(ALARM)
