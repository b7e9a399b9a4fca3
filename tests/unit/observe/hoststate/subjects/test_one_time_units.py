"""A unit whose condition cannot hold again is not lost, even if nothing tried to start it."""

import os
import re
import subprocess

import pytest

from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.subjects.units import _SH, UNITS
from tests.support.hosts.local_runner import tool
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, parse, unit, units

NAME = "keygen.service"
PACKAGED, LOCAL = f"usr/lib/systemd/system/{NAME}", f"etc/systemd/system/{NAME}"
FIRST_BOOT, NO_STAMP = "ConditionFirstBoot=yes", "ConditionPathExists=!/var/lib/done"


def read_units(root, files):
    """Run the script on these files, for a host on which the unit is not loaded."""

    def relocate(text):
        return re.sub(r"/(etc|usr|run|var)/", rf"{root}\g<0>", text)

    (root / "run/systemd/system").mkdir(parents=True)
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(f"[Unit]\n{relocate(text)}\n")
    tool(root, "systemctl", "echo SystemState=running")
    script = relocate(_SH("units")).replace("!/(etc", f"!{root}/(etc")
    environment = {"PATH": f"{root}:{os.environ['PATH']}"}
    output = subprocess.check_output(["sh", "-c", script], env=environment, text=True)
    other = ("Id=b.service", "LoadState=loaded", "ActiveState=active", "SubState=running")
    return parse(UNITS, *output.splitlines(), *other)


@pytest.mark.parametrize(
    ("files", "sub", "is_lost"),
    [
        ({PACKAGED: FIRST_BOOT}, "exited", False),
        ({PACKAGED: FIRST_BOOT}, "running", False),
        ({LOCAL: "ConditionFirstBoot=true"}, "exited", False),
        ({PACKAGED: "", f"{LOCAL}.d/once.conf": FIRST_BOOT}, "exited", False),
        ({PACKAGED: NO_STAMP, "var/lib/done": ""}, "exited", False),
        ({PACKAGED: NO_STAMP, "var/lib/done": ""}, "running", True),
        ({PACKAGED: NO_STAMP}, "exited", True),
        ({PACKAGED: ""}, "exited", True),
        ({PACKAGED: "ConditionFirstBoot=no"}, "exited", True),
        ({PACKAGED: "ConditionFirstBoot=|yes"}, "exited", True),
        ({PACKAGED: FIRST_BOOT, LOCAL: ""}, "exited", True),
        ({PACKAGED: FIRST_BOOT, f"{LOCAL}.d/always.conf": "ConditionFirstBoot="}, "exited", True),
    ],
)
def test_unit_is_neither_lost_nor_awaited_if_its_condition_cannot_hold_again(
    tmp_path, files, sub, is_lost
):
    before = state(**boot("first"), **units({NAME: unit(sub=sub, wanted_by=("ssh.service",))}))
    after = state(**boot("second"), units=read_units(tmp_path, files))
    awaited = [problem.subject for problem, _ in assess("web", before, after).awaited]
    assert awaited == ([NAME] if is_lost else [])
