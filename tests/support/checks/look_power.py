"""Hosts with a UPS for ``.look`` files: the real script reads their files, and asks stand-ins.

=================  ==========================================================================
nut primary        a healthy NUT 2.8.1 as on Debian 13: with the cable, a client of ``a2``, or
nut secondary      only installed. ``file`` parts change it; ``file PATH -WORD`` takes lines away
nut installed
apcupsd            a healthy apcupsd with the cable
upsc               values that replace the healthy ones; ``KEY:`` removes one, ``!``: no answer
upscmd             the instant commands
apcaccess          like ``upsc``
nut version        what ``upsc -V`` says
monitor stopped    its unit is not active
wake-on            the letters of ethtool for eno1; nothing: no answer
inventory          keys of the inventory, in YAML
controller         the restore policy of ``a1``
a2: PART           the same for the host ``a2``
=================  ==========================================================================
"""

import tempfile
from collections.abc import Mapping
from dataclasses import replace
from functools import cache
from pathlib import Path

from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.observe.collect.host.boot import SECTIONS
from tests.support.hosts.boot_script import move_access_checks
from tests.support.hosts.local_runner import LocalRunner, tool

Parts = Mapping[str, str]
HOOK = "/usr/lib/systemd/system-shutdown/nutshutdown"
PASSWORD = "hunter2"
_INSTALLED = {
    "/etc/nut/nut.conf": "# POWEROFF_WAIT=3600\nMODE=none\n",
    "/etc/nut/ups.conf": "maxretry = 3\n",
    "/etc/nut/upssched.conf": "CMDSCRIPT /usr/bin/upssched-cmd\n",
    "/etc/nut/upsmon.conf": """\
MINSUPPLIES 1
SHUTDOWNCMD "/sbin/shutdown -h +0"
POLLFREQ 5
POLLFREQALERT 5
HOSTSYNC 15
DEADTIME 15
POWERDOWNFLAG "/etc/killpower"
OFFDURATION 30
FINALDELAY 5
""",
    "/usr/sbin/upsmon": '#!/bin/sh\n[ "$MODE" != none ] || { echo "upsmon disabled"; exit 0; }\n',
    HOOK: """\
#!/bin/sh
/usr/sbin/upsmon -K || exit 0
/usr/sbin/upsdrvctl shutdown
[ -z "$POWEROFF_WAIT" ] || { sleep $POWEROFF_WAIT; systemctl reboot --force --force; }
""",
}
_MONITOR = _INSTALLED["/etc/nut/upsmon.conf"].replace("OFFDURATION 30", "OFFDURATION -1")
SETUPS = {
    "nut installed": _INSTALLED,
    "nut primary": _INSTALLED
    | {
        "/etc/nut/nut.conf": "MODE=netserver\n",
        "/etc/nut/ups.conf": "maxretry = 3\n[ups]\n\tdriver = usbhid-ups\n\tport = auto\n",
        "/etc/nut/upsmon.conf": f"MONITOR ups@localhost 1 mon {PASSWORD} primary\n{_MONITOR}",
    },
    "nut secondary": _INSTALLED
    | {
        "/etc/nut/nut.conf": "MODE=netclient\n",
        "/etc/nut/upsmon.conf": f"MONITOR ups@a2:3493 1 mon {PASSWORD} secondary\n{_MONITOR}",
    },
    "apcupsd": {
        "/etc/apcupsd/apcupsd.conf": "UPSTYPE usb\nDEVICE\nBATTERYLEVEL 5\nMINUTES 3\nTIMEOUT 0\n",
        "/usr/lib/systemd/system-shutdown/apcupsd_shutdown": (
            "#!/bin/sh\n[ ! -f /etc/apcupsd/powerfail ] || /etc/apcupsd/apccontrol killpower\n"
        ),
    },
}
_UPSC = f"""\
battery.charge: 100
battery.charge.low: 10
battery.charge.restart: 30
battery.runtime: 600
battery.runtime.low: 180
driver.name: usbhid-ups
driver.parameter.authPassword: {PASSWORD}
ups.delay.shutdown: 20
ups.delay.start: 30
ups.status: OL"""
_APCACCESS = """\
VERSION  : 3.14.14 (31 May 2016) debian
STATUS   : ONLINE
BCHARGE  : 100.0 Percent
TIMELEFT : 20.0 Minutes
DWAKE    : 0 Seconds
DSHUTD   : 90 Seconds
RETPCT   : 15.0 Percent"""


def files_of(parts: Parts) -> dict[str, str]:
    """The files of the healthy setups that these parts name."""
    return {path: text for title in parts for path, text in SETUPS.get(title, {}).items()}


def applies(parts: Parts) -> bool:
    """Whether a case is about power."""
    own = {title.removeprefix("a2: ") for title in parts}
    return bool(own & {*SETUPS, "inventory", "controller"}) or any("wolnut" in it for it in own)


def _answering(healthy: str, changes: str) -> str:
    if changes == "!":
        return "exit 1"
    rows = (line.partition(":") for line in f"{healthy}\n{changes}".split("\n"))
    lines = {key.strip(): f"{key}:{value}" if value else "" for key, _, value in rows}
    return "cat <<'END'\n" + "\n".join(filter(None, lines.values())) + "\nEND"


def shown(files: Parts, parts: Parts) -> Mapping[str, ScriptSectionOutput]:
    """What the script says of a host with these files, and of its UPS."""
    version = f"Network UPS Tools upsc {parts.get('nut version', '2.8.1')}"
    commands = parts.get("upscmd", "load.off shutdown.return").split()
    wake_on = parts.get("wake-on", "g")
    tools = {
        "upsc": f'[ "$1" != -V ] || exec echo {version} >&2\n'
        + f"values() {{\n{_answering(_UPSC, parts.get('upsc', ''))}\n}}\n"
        + 'if [ -z "$2" ]; then values; else values | sed -n "s/^$2: //p"; fi',
        "upscmd": "exit 1"
        if commands == ["!"]
        else "".join(f"echo '{name} - Does it'\n" for name in commands),
        "apcaccess": _answering(_APCACCESS, parts.get("apcaccess", "")),
        "systemctl": "exit 3" if "monitor stopped" in parts else "exit 0",
        "ethtool": f"echo 'Supports Wake-on: pumbg'; echo '  Wake-on: {wake_on}'"
        if wake_on
        else "",
    }
    return _shown(tuple(files.items()), tuple(tools.items()))


@cache
def _shown(
    files: tuple[tuple[str, str], ...], tools: tuple[tuple[str, str], ...]
) -> Mapping[str, ScriptSectionOutput]:
    card = "/sys/class/net/eno1"
    machine = {
        "/run/systemd/system/.keep": "",
        f"{card}/device/uevent": "",
        f"{card}/address": "02:00:00:00:00:0a\n",
    }
    with tempfile.TemporaryDirectory() as top:
        for name, text in (*machine.items(), *files):
            path = Path(top + name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            path.chmod(0o755 if text.startswith("#!") else 0o644)
        for name, text in tools:
            tool(Path(top), name, text)
        sections = [
            replace(it, line=moved(it.line, top)) for it in SECTIONS if it.name in ("power", "ups")
        ]
        return run(LocalRunner(Path(top)), "here", sections, timeout_s=60)


def moved(line: str, top: str) -> str:
    """A section that reads below ``top``."""
    if "within=/" not in line:
        return line.replace("/etc/", f"{top}/etc/")
    line = line.replace("within=/", f"within={top}/").replace("[ -e /", f"[ -e {top}/")
    return move_access_checks(line, top)
