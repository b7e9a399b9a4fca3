"""The seam to the guests' bodies: a program with verbs, and how it may fail."""

from pathlib import Path

import pytest

from blackstart.practice.rack.standins.pve import runtime
from blackstart.practice.rack.standins.pve.errors import PveCommandError
from blackstart.practice.rack.standins.pve.runtime import GuestStatus, SubprocessGuestRuntime

PROGRAM = """\
#!/bin/sh
home={home}
echo "$*" >>$home/calls
case "$1" in
    status) cat $home/status ;;
    start) {start} ;;
    shutdown) exit 1 ;;
    interfaces) echo '[{{"ifname": "lo"}}]' ;;
    agent) exit 0 ;;
    *) echo "first line" >&2; echo "cannot $1 $2" >&2; exit 1 ;;
esac
"""
RUNNING = '{"100": {"status": "running", "pid": 7, "uptime": 3, "mem": 4096}}'
STOPPED = '{"100": {"status": "stopped", "pid": null, "uptime": 0, "mem": 0}}'


def _program(home: Path, start: str = "true", status: str = STOPPED) -> SubprocessGuestRuntime:
    (home / "status").write_text(status)
    path = home / "guest"
    path.write_text(PROGRAM.format(home=home, start=start))
    path.chmod(0o755)
    return SubprocessGuestRuntime(path)


def test_status_of_all_guests_is_read_in_one_call(tmp_path: Path) -> None:
    assert _program(tmp_path, status=RUNNING).vitals() == {100: GuestStatus(True, 7, 3, 4096)}
    assert (tmp_path / "calls").read_text() == "status\n"


def test_guest_start_returns_once_the_guest_is_running(tmp_path: Path) -> None:
    later = f"sleep 0.7; echo '{RUNNING}' >{tmp_path}/new; mv {tmp_path}/new {tmp_path}/status"
    spawn = f"({later}) >/dev/null 2>&1 &"
    _program(tmp_path, start=spawn).start(100)
    assert (tmp_path / "calls").read_text().splitlines().count("status") > 1


def test_guest_start_raises_an_error_when_the_guest_process_exits_immediately(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runtime, "START_TIMEOUT_S", 1)
    with pytest.raises(PveCommandError, match="start failed: QEMU exited with code 1"):
        _program(tmp_path).start(100)
    with pytest.raises(PveCommandError, match="start failed: no disk"):
        _program(tmp_path, start="echo no disk >&2; exit 1").start(100)


def test_guest_control_program_wrapper_returns_command_results_and_raises_on_a_failed_stop(
    tmp_path: Path,
) -> None:
    program = _program(tmp_path)
    assert program.agent_answers(100)
    assert not program.shutdown(100, 5)
    assert program.interfaces(100) == [{"ifname": "lo"}]
    with pytest.raises(PveCommandError, match=r"^cannot stop 100$"):
        program.stop(100)


@pytest.mark.parametrize("status", ["", "no json"])
def test_unparsable_guest_status_raises_instead_of_meaning_stopped(
    tmp_path: Path, status: str
) -> None:
    with pytest.raises(PveCommandError, match="unexpected answer of the guest program"):
        _program(tmp_path, status=status).vitals()


def test_hung_or_missing_guest_runtime_program_raises_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runtime, "OBSERVE_TIMEOUT_S", 0.2)
    program = _program(tmp_path)
    (tmp_path / "guest").write_text("#!/bin/sh\nexec sleep 5\n")
    with pytest.raises(PveCommandError, match="got timeout"):
        program.vitals()
    with pytest.raises(PveCommandError, match="No such file or directory"):
        SubprocessGuestRuntime(tmp_path / "none").vitals()
