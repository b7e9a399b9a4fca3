"""Domains with their disks on the NAS, started beside a libvirt that may be starting them too."""

import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest

from blackstart.practice.rack.seed.files import TREES
from tests.rack_support.unit.programs import program

PROGRAM = TREES / "libvirt/usr/lib/blackstart-rack/start-from"
VIRSH = """\
echo "$3 $4" >>{home}/asked
state=$(cat {home}/state)
case $3 in
    domstate) echo "$state" ;;
    start) echo "{then}" >{home}/state; exit {code} ;;
esac"""


class Domain(NamedTuple):
    """Its state before and after a start, which exits with ``code``."""

    before: str
    then: str
    code: int


@pytest.mark.parametrize(
    ("domain", "ended", "asked"),
    [
        (Domain("shut off", "running", 0), 0, "domstate start"),
        (Domain("shut off", "running", 1), 0, "domstate start domstate"),  # libvirt was faster
        (Domain("shut off", "shut off", 1), 1, "domstate start domstate"),
        (Domain("running", "", 1), 0, "domstate"),
    ],
)
def test_guest_start_script_succeeds_only_if_the_guest_ends_up_running(
    programs: Path, tmp_path: Path, domain: Domain, ended: int, asked: str
) -> None:
    (tmp_path / "autostart").mkdir()
    (tmp_path / "autostart/app1.xml").write_text("<source dir='/mnt/nas/vms/images/app1.raw'/>")
    (tmp_path / "autostart/dns1.xml").write_text("<source dir='/var/lib/dns1.raw'/>")
    (tmp_path / "state").write_text(domain.before)
    program(programs, "virsh", VIRSH.format(home=tmp_path, then=domain.then, code=domain.code))
    script = PROGRAM.read_text().replace("/etc/libvirt/lxc", str(tmp_path))
    words = ["sh", "-c", script, "start-from", "/mnt/nas/vms"]
    done = subprocess.run(words, timeout=20, check=False)
    assert done.returncode == ended
    calls = [line.split() for line in (tmp_path / "asked").read_text().splitlines()]
    assert [verb for verb, _ in calls] == asked.split()
    assert {name for _, name in calls} == {"app1"}
