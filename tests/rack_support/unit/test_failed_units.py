"""A unit that failed at boot is restarted, or ends the wait with its journal.

The real restart script runs against stand-ins for ssh, systemctl and journalctl.
"""

from pathlib import Path

import pytest

from blackstart.practice.rack import failed_units, readiness
from blackstart.practice.rack.errors import RackMachineError
from tests.rack_support.unit.programs import program
from tests.support.rack.fake_rack import (
    home,  # noqa: F401 - fixtures
    rack,  # noqa: F401 - fixtures
)
from tests.support.rack.small_topology import SMALL

UNIT = "mnt-nas-vms.mount"
SSH = """
cd {state}
script=$(cat)
case "$* $script" in
*192.0.2.12*/ready*) [ ! -s nas ] || {{ sed -i 1d nas; echo starting: nfs.service; exit 1; }} ;;
*/ready*) [ ! -e failed ] || {{ echo degraded: {unit}; exit 1; }} ;;
*/why*) printf '= 100 off\\nstorage is not online\\n' ;;
*) sh -c "$script" ;;
esac
"""
SYSTEMCTL = """
case "$*" in
--failed*) [ ! -e failed ] || echo "{unit} loaded failed failed /mnt/nas/vms" ;;
"start -- {unit}") echo >>starts; {start} ;;
*is-active*) [ ! -e failed ] ;;
esac
"""


@pytest.fixture
def machine(programs: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, rack):  # noqa: F811
    """Return a function that plants the failed mount; ``start`` is what starting it does."""
    monkeypatch.setattr(failed_units, "PAUSE_S", 0)
    rack.wants = 1.0  # a busy computer: the wait never ends for lack of progress

    def plant(start: str) -> None:
        (tmp_path / "failed").touch()
        program(programs, "ssh", SSH.format(state=tmp_path, unit=UNIT))
        program(programs, "systemctl", SYSTEMCTL.format(unit=UNIT, start=start))
        program(programs, "journalctl", "echo 'mount.nfs: Connection timed out'")

    return plant


def starts(tmp_path: Path) -> int:
    return len((tmp_path / "starts").read_text())


@pytest.mark.parametrize("attempts", [1, 2])
def test_rack_becomes_ready_after_a_failed_unit_is_restarted(
    machine,
    home,  # noqa: F811
    rack,  # noqa: F811
    tmp_path,
    attempts,
):
    machine(f'[ "$(wc -l <starts)" = {attempts} ] && rm failed')
    said: list[str] = []

    def say(text: str) -> None:
        said.append(text)
        rack.wants = 0.0

    readiness.wait_until_ready(home, SMALL, 8.0, say)
    assert starts(tmp_path) == attempts
    assert f"restarting {UNIT} on one" in said


@pytest.mark.parametrize("start", ["false", "true"], ids=["does not start", "fails again"])
def test_broken_unit_aborts_rack_startup_and_shows_its_journal(machine, home, tmp_path, start):  # noqa: F811
    machine(start)
    with pytest.raises(RackMachineError) as ended:
        readiness.wait_until_ready(home, SMALL, 8.0, lambda _: None)
    assert ended.value.problem.startswith(f"one: {UNIT} failed, and a restart did not help\n")
    assert "mount.nfs: Connection timed out" in ended.value.problem
    assert starts(tmp_path) == 2


def test_rack_startup_retries_a_failed_nfs_mount_only_after_the_nas_is_ready(
    machine,
    home,  # noqa: F811
    tmp_path,
):
    machine("[ ! -s nas ] && rm failed")
    (tmp_path / "nas").write_text("\n" * 4)
    readiness.wait_until_ready(home, SMALL, 1.0, lambda _: None)
    assert starts(tmp_path) == 1


@pytest.mark.parametrize(
    ("start", "cause"), [("false", "Connection timed out"), ("rm failed", "storage is not online")]
)
def test_rack_startup_does_not_wait_for_a_guest_whose_mount_failed(
    machine,
    home,  # noqa: F811
    rack,  # noqa: F811
    start,
    cause,
):
    machine(start)
    rack.opens = iter([["one", "two"]])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(readiness, "FAILED_S", 0.05)
        with pytest.raises(RackMachineError, match=cause):
            readiness.wait_until_ready(home, SMALL, 8.0, lambda _: None)
