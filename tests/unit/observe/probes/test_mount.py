"""The mount probe: what hangs or is away is down, and nothing piles up behind it."""

import asyncio
import os
import threading
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.errors import DriverError, ProbeBroken, TimedOut, Unreachable
from blackstart.model.hosts.mount_probe import (
    MISSING,
    MountState,
    mount_probe_command,
    parse_mount_probe,
)
from blackstart.observe.probes import mount as module
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.mount import MountProbe
from tests.support.common.timing import until
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner, tool


def probe(runner: CommandRunner, path: str = "/mnt/vms", bound_s: int = 1) -> MountProbe:
    return MountProbe("mount vms", "mount/vms", runner, "pve1", path, bound_s)


def answering(answer: Callable[[str], CommandResult]) -> MountProbe:
    return probe(ScriptedRunner({"pve1": answer}))


async def test_mount_probe_succeeds_when_stat_reports_nfs(tmp_path: Path) -> None:
    tool(tmp_path, "stat", 'test "$5" = /mnt/vms && echo nfs')
    asking = probe(LocalRunner(tmp_path))
    assert await asking.probe_once() == ProbeResult(True)
    await asking.close()


@pytest.mark.extended
async def test_mount_probe_fails_during_the_grace_period_of_the_nfs_server(tmp_path: Path) -> None:
    """``stat`` answers, and whoever opens a file waits."""
    tool(tmp_path, "stat", "echo nfs")
    mounted = tmp_path / "mounted"
    mounted.mkdir()
    asking = probe(LocalRunner(tmp_path), str(mounted))
    assert await asking.probe_once() == ProbeResult(True)
    assert list(mounted.iterdir()) == []
    await asking.close()
    line = mount_probe_command(str(mounted), 1).replace(MISSING, "pipe")
    os.mkfifo(mounted / "pipe")  # to open one waits for its other end
    done = LocalRunner(tmp_path).run("pve1", line, timeout_s=20)
    seen = parse_mount_probe(str(mounted), 1, done.exit_code, done.stdout, done.stderr)
    assert seen is not None
    assert seen.state is MountState.HANGS


@pytest.mark.extended
async def test_mount_probe_fails_and_kills_stat_when_the_mount_hangs(tmp_path: Path) -> None:
    # A client waits for a dead server deaf to everything but SIGKILL, as does this `stat`.
    pid = tmp_path / "pid"
    tool(tmp_path, "stat", f"trap '' TERM INT HUP; echo $$ >{pid}; while :; do sleep 0.1; done")
    asking = probe(LocalRunner(tmp_path))
    began = time.monotonic()
    assert await asking.probe_once() == ProbeResult(False, "no answer within 1 s")
    assert time.monotonic() - began < 60  # it hangs for ever
    await asking.close()
    await until(lambda: gone(int(pid.read_text())), 60)


def gone(pid: int) -> bool:
    """Whether a process has ended, be it that nobody has reaped it yet (proc_pid_stat(5))."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    except FileNotFoundError, ProcessLookupError:
        return True


@pytest.mark.parametrize(
    ("script", "said"),
    [
        ("echo \"stat: cannot read '$5': Stale file handle\" >&2; exit 1", "Stale file handle"),
        ("echo ext2/ext3", "/mnt/vms is on a file system of type ext2/ext3"),
        ("exit 1", "stat exited with 1"),
        ("", "/mnt/vms is on an unknown file system"),
    ],
)
async def test_mount_probe_fails_on_a_stat_error_or_a_wrong_file_system_type(
    tmp_path: Path, script: str, said: str
) -> None:
    tool(tmp_path, "stat", script)
    asking = probe(LocalRunner(tmp_path))
    assert await asking.probe_once() == ProbeResult(False, said)
    await asking.close()


async def test_mount_probe_pauses_after_a_failed_automount(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every attempt counts towards the start limit of the mount unit."""
    results = [CommandResult(1, "", "stat: cannot read '/mnt/vms': No such device")]
    asking = answering(lambda _: results.pop() if results else CommandResult(0, "nfs\n", ""))
    for _ in range(3):
        assert await asking.probe_once() == ProbeResult(False, "the automount failed")
    monkeypatch.setattr(module, "monotonic", lambda: time.monotonic() + module.AUTOMOUNT_RETRY_S)
    assert await asking.probe_once() == ProbeResult(True)
    await asking.close()


@pytest.mark.parametrize("error", [Unreachable("no route"), TimedOut("no answer in time")])
async def test_mount_probe_fails_when_the_host_is_unreachable(error: DriverError) -> None:
    def away(_: str) -> CommandResult:
        raise error

    asking = answering(away)
    assert await asking.probe_once() == ProbeResult(False, str(error))
    await asking.close()


async def test_missing_timeout_command_on_the_host_raises_probe_broken() -> None:
    asking = answering(lambda _: CommandResult(127, "", "sh: exec: timeout: not found"))
    with pytest.raises(ProbeBroken, match="timeout: not found"):
        await asking.probe_once()
    await asking.close()


async def test_refused_ssh_session_raises_probe_broken() -> None:
    def full(_: str) -> CommandResult:
        raise DriverError("sshd refuses another session")

    asking = answering(full)
    with pytest.raises(ProbeBroken, match="another session"):
        await asking.probe_once()
    await asking.close()


@pytest.mark.extended
async def test_mount_probe_runs_one_command_at_a_time_and_times_out_the_waiting_samples(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "ROUND_TRIP_S", 0.2)
    release, most, running = threading.Event(), 0, 0

    def slow(_: str) -> CommandResult:
        nonlocal most, running
        running += 1
        most = max(most, running)
        release.wait(10)
        running -= 1
        return CommandResult(0, "nfs\n", "")

    asking = answering(slow)
    answers = await asyncio.gather(*(asking.probe_once() for _ in range(5)))
    assert set(answers) == {ProbeResult(False, "pve1: no answer within 1.2 s")}
    release.set()
    assert await asking.probe_once() == ProbeResult(True)
    await asking.close()
    assert most == 1


async def test_mount_probe_allows_extra_time_for_the_ssh_login() -> None:
    """A host that boots is slow to let anybody in; who gives up starts all over again."""
    bounds: list[float] = []

    class Booting(ScriptedRunner):
        def run(
            self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
        ) -> CommandResult:
            bounds.append(timeout_s)
            return CommandResult(0, "nfs\n", "")

    asking = probe(Booting({}))
    assert await asking.probe_once() == ProbeResult(True)
    await asking.close()
    assert bounds[0] > 2 * asking.timeout_s


@pytest.mark.parametrize("exit_code", [124, 125, 143])
def test_hung_mount_leaves_no_process_with_another_timeout_program(tmp_path, exit_code):
    """Those of uutils and BusyBox signal only their child, and one of them cannot send SIGKILL."""
    only_child = '[ "$1" = -k ] || exit 126; shift 3; "$@" & sleep 0.3; kill $!; wait'
    tool(tmp_path, "timeout", f"exec 2>/dev/null; {only_child}; exit {exit_code}")
    tool(tmp_path, "stat", f"echo $$ >{tmp_path}/pid; exec sleep 20 >/dev/null 2>&1")

    result = LocalRunner(tmp_path).run("pve1", mount_probe_command("/mnt/vms", 1), timeout_s=20)

    probed = parse_mount_probe("/mnt/vms", 1, result.exit_code, result.stdout, result.stderr)
    assert probed.state is MountState.HANGS
    assert not Path("/proc", (tmp_path / "pid").read_text().strip()).exists()
