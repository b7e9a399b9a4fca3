"""Omitting the details of idle units changes no comparison. The script runs in a real shell."""

import os
import subprocess

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.reading.host_reader import HostStateReader

SYSTEMCTL = """\
#!/bin/sh
cd "${0%/*}"
case $* in
    list-units*) exec cat listing ;;
    *SystemState*) exec echo SystemState=running ;;
esac
shift 5
for pattern; do
    for name in *.*; do
        case $name in "$pattern" | $pattern) cat -- "$name"; printf '%s\\n' "$name" >>shown ;; esac
    done
done
"""
MOUNT = r"srv-my\x2ddata.mount"
BEFORE = {
    "web.service": "loaded active running UnitFileState=enabled",
    "helper.service": "loaded active running UnitFileState=static WantedBy=setup.service",
    "setup.service": "loaded inactive dead UnitFileState=enabled",
    MOUNT: "loaded active mounted UnitFileState=generated WantedBy=local-fs.target",
    "idle.service": "loaded inactive dead UnitFileState=static",
    "run-docker-netns-1.mount": "loaded active mounted",
    "absent.service": "not-found inactive dead",
}


class Host:
    def __init__(self, directory):
        self.directory = directory
        (directory / "systemctl").write_text(SYSTEMCTL)
        (directory / "systemctl").chmod(0o755)

    def set_units(self, units):
        listing = ""
        for name, text in units.items():
            load, active, sub, *more = text.split()
            bullet = "* " if active == "failed" else ""
            listing += f"{bullet}{name} {load} {active} {sub} Any * text\n"
            states = (f"LoadState={load}", f"ActiveState={active}", f"SubState={sub}")
            (self.directory / name).write_text("\n".join((f"Id={name}", *states, *more, "\n")))
        (self.directory / "listing").write_text(listing)

    def run(self, _host, _command, *, stdin, timeout_s):
        output = subprocess.check_output(
            ["sh", "-s"],
            input=stdin.replace("/run/systemd/system", "/"),
            env={"PATH": f"{self.directory}:{os.environ['PATH']}"},
            text=True,
            timeout=timeout_s,
        )
        return CommandResult(0, output, "")

    def compare(self, changes, *, is_brief):
        reader = HostStateReader(self, "nas", parts={"units"}, is_brief=is_brief)
        self.set_units(BEFORE)
        before = reader.read_baseline(reader.read())
        self.set_units(BEFORE | changes)
        return compare(before, reader.read(before))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("name", "after"),
    [
        ("web.service", "loaded inactive dead UnitFileState=disabled"),
        ("web.service", "masked inactive dead UnitFileState=masked"),
        ("web.service", "bad-setting inactive dead UnitFileState=enabled"),
        ("helper.service", "loaded inactive dead UnitFileState=static Job=7"),
        ("idle.service", "loaded failed failed UnitFileState=static"),
        (MOUNT, "loaded inactive dead ConditionResult=no ConditionTimestampMonotonic=5"),
    ],
)
def test_unit_regressions_are_the_same_whether_or_not_inactive_units_are_queried_in_detail(
    tmp_path, name, after
):
    host = Host(tmp_path)
    brief = host.compare({name: after}, is_brief=True)
    assert [problem.subject for problem in brief.lost] == [name]
    assert brief == host.compare({name: after}, is_brief=False)


@pytest.mark.extended
def test_systemctl_show_skips_inactive_static_units_missing_units_and_docker_netns_mounts(tmp_path):
    Host(tmp_path).compare({}, is_brief=True)
    shown = {*(tmp_path / "shown").read_text().split()}
    assert BEFORE.keys() - shown == {"idle.service", "absent.service", "run-docker-netns-1.mount"}
