"""The host script on this machine, with programs that hang in place of the real ones."""

import os
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.errors import TimedOut, Unreachable
from blackstart.model.hosts.mount_probe import MISSING
from blackstart.observe.collect.host.state import (
    HAS_LINES,
    OOM,
    READ_S,
    STATE,
    collect_host_state,
    parse_host_state,
    read_oom,
)
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner, tool


def test_this_machine_is_read() -> None:
    runner = LocalRunner()
    facts = collect_host_state(runner, "here", timeout_s=30).facts
    assert facts.boot_id.value == Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    assert facts.kernel.value == os.uname().release
    assert facts.uptime_s.value is not None
    assert facts.uptime_s.value > 0
    assert facts.memory_available_kib.value is not None
    assert runner.ran == ["here"]


def mounts(tools: Path, table: str) -> dict[str, bool]:
    """Which mounts of a table answer, by target, as the script's own section finds out."""
    path = tools / "mounts"
    path.write_text(table)
    (section,) = [item for item in STATE if item.name == "mounts"]
    section = replace(section, line=section.line.replace("/proc/self/mounts", str(path)))
    answers = dict.fromkeys((item.name for item in STATE), ScriptSectionOutput(error="not asked"))
    answers |= run(LocalRunner(tools), "here", [section], timeout_s=60)
    found = parse_host_state("here", answers).facts.mounts
    assert found.value is not None, found.error
    return {mount.target: mount.answers for mount in found.value}


def test_each_mount_is_read_and_what_the_kernel_made_is_left_out(tmp_path: Path) -> None:
    (tmp_path / "with space").mkdir()
    table = f"""\
/dev/vda {tmp_path} ext4 rw 0 0
nas:/export {tmp_path}/with\\040space nfs4 rw 0 0
nas:/gone {tmp_path}/not\\040there nfs4 rw 0 0
/dev/vdb {tmp_path}/neither xfs rw 0 0
proc /proc proc rw 0 0
overlay {tmp_path} overlay rw 0 0
/dev/vdc /run/media ext4 rw 0 0
"""
    assert mounts(tmp_path, table) == {
        str(tmp_path): True,
        f"{tmp_path}/with space": True,
        f"{tmp_path}/not there": False,
        f"{tmp_path}/neither": False,
    }


@pytest.mark.extended
def test_a_server_that_hangs_is_told_and_holds_nobody_up(tmp_path: Path) -> None:
    # A dead NFS server makes statfs hang: `stat` that sleeps stands for the kernel's wait.
    tool(tmp_path, "stat", "exec sleep 60")
    dead = "".join(f"nas:/{number} {tmp_path} nfs4 rw 0 0\n" for number in range(8))
    began = time.monotonic()
    seen = mounts(tmp_path, f"{dead}/dev/vda / ext4 rw 0 0\n")
    assert time.monotonic() - began < 50  # it hangs for 60 s
    assert seen == {str(tmp_path): False, "/": True}


def test_a_pattern_in_a_path_is_not_expanded(tmp_path: Path) -> None:
    assert mounts(tmp_path, f"nas:/x {tmp_path}/* nfs4 rw 0 0\n") == {f"{tmp_path}/*": False}


def test_a_mount_is_read_and_not_only_looked_up(tmp_path: Path) -> None:
    tool(tmp_path, "ls", "echo 'ls: Input/output error' >&2; exit 2")
    facts = collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60).facts
    assert facts.mounts.value
    assert not any(mount.answers for mount in facts.mounts.value)


@pytest.mark.extended
def test_a_tool_that_hangs_costs_its_bound_only(tmp_path: Path) -> None:
    tool(tmp_path, "ip", "exec sleep 60")
    facts = collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60).facts
    assert facts.addresses.error == "no answer within 3 s"
    assert facts.kernel.known
    assert facts.mounts.known


def test_states_and_failed_units(tmp_path: Path) -> None:
    tool(
        tmp_path,
        "systemctl",
        'case $1 in is-system-running) echo degraded; exit 1;; *) echo "a.service loaded failed '
        'failed A thing";; esac',
    )
    facts = collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60).facts
    assert facts.system_state.value == "degraded"
    assert facts.failed_units.value == ("a.service",)


def test_host_without_systemd_has_no_failed_unit(tmp_path: Path) -> None:
    tool(tmp_path, "systemctl", '[ "$1" != is-system-running ] || echo offline; exit 1')
    facts = collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60).facts
    assert (facts.system_state.value, facts.failed_units.value) == ("offline", ())


def test_addresses_are_read_with_the_ip_of_busybox(tmp_path: Path) -> None:
    tool(tmp_path, "ip", '[ "$1" = -o ] && echo "2: eth0    inet 192.0.2.10/24 scope global eth0"')
    facts = collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60).facts
    assert facts.addresses.value == {"eth0": ("192.0.2.10",)}


def test_oom_lines_are_picked_from_the_kernels(tmp_path: Path) -> None:
    tool(
        tmp_path,
        "journalctl",
        "echo '[ 0.0] h kernel: Linux version 6.12'\n"
        "echo '[ 9.0] h kernel: Out of memory: Killed process 1 (x)'",
    )
    facts = collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60).facts
    assert facts.oom_lines.value == ("[ 9.0] h kernel: Out of memory: Killed process 1 (x)",)


@pytest.mark.parametrize("kill", ["", "[ 8.0] h kernel: oom-kill:task=x"])
def test_a_journal_that_has_lost_its_beginning_is_read(tmp_path: Path, kill: str) -> None:
    tool(tmp_path, "journalctl", f"echo '{kill}'; echo '[ 9.0] h kernel: vmbr0: port 2 is up'")
    lines = run(LocalRunner(tmp_path), "here", [OOM], timeout_s=60)["oom"].lines
    assert read_oom(lines, 3) == ((kill,) if kill else ())


def test_without_the_whole_journal_only_the_count_proves_that_nothing_was_killed(
    tmp_path: Path,
) -> None:
    tool(tmp_path, "journalctl", "exit 0")
    lines = run(LocalRunner(tmp_path), "here", [OOM], timeout_s=60)["oom"].lines
    assert read_oom(lines, 0) == ()
    for kills in (None, 1):
        with pytest.raises(ValueError, match="no kernel messages"):
            read_oom(lines, kills)
    with pytest.raises(ValueError, match="lost the beginning"):
        read_oom((HAS_LINES,), None)


def test_votes_come_from_a_cluster_member(tmp_path: Path) -> None:
    text = Path(__file__).parent / "hosts" / "proxmox-healthy.txt"
    lines = text.read_text().split("@@TOKEN begin quorum\n")[1].split("@@TOKEN")[0]
    # It exits with 1 or 2 depending on its version, whatever it prints.
    tool(tmp_path, "corosync-quorumtool", f"cat <<'E'\n{lines}\nE\nexit 2")
    reading = collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60)
    assert (reading.votes.value, reading.quorum.value) == (3, 2)


def test_a_corosync_that_does_not_answer_has_no_votes(tmp_path: Path) -> None:
    tool(tmp_path, "corosync-quorumtool", "echo 'Cannot initialize QUORUM service'; exit 1")
    reading = collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60)
    assert "Cannot initialize QUORUM service" in str(reading.votes.error)


def test_what_came_before_the_time_was_over_is_kept() -> None:
    def slow(script: str) -> CommandResult:
        token = script.partition("@@")[2].partition("\n")[0]
        text = f"@@{token} begin kernel\n6.12\n\n@@{token} end kernel 0\n@@{token} begin memory\n"
        raise TimedOut("pve1: too late", stdout=text)

    facts = collect_host_state(ScriptedRunner({"pve1": slow}), "pve1", timeout_s=5).facts
    assert facts.kernel.value == "6.12"
    assert (
        facts.memory_available_kib.error
        == "the script timed out or ended while this command was running"
    )
    assert facts.addresses.error == "the script timed out or ended before it reached this command"


def test_a_host_that_cannot_be_reached_is_an_error_in_every_fact() -> None:
    def gone(_: str) -> CommandResult:
        raise Unreachable("pve1: No route to host")

    facts = collect_host_state(ScriptedRunner({"pve1": gone}), "pve1", timeout_s=5).facts
    assert facts.boot_id.error == facts.mounts.error == "pve1: No route to host"


def test_the_script_is_plain_posix_shell(tmp_path: Path) -> None:
    scripts: list[str] = []

    def keep(text: str) -> CommandResult:
        scripts.append(text)
        return CommandResult(0, "", "")

    collect_host_state(ScriptedRunner({"x": keep}), "x", timeout_s=5)
    for shell in ("dash", "bash --posix"):
        done = subprocess.run(
            [*shell.split(), "-n"],
            input=scripts[0],
            check=False,
            capture_output=True,
            text=True,
            timeout=10,
        )
        assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.extended
def test_a_mount_whose_files_cannot_be_opened_does_not_answer(tmp_path: Path) -> None:
    """As in the grace period of NFSv4: ``stat`` and ``ls`` answer, and to open a file waits."""
    for name in ("well", "waits"):
        (tmp_path / name).mkdir()
    os.mkfifo(tmp_path / "waits" / "pipe")  # to open one waits for its other end
    table = tmp_path / "mounts"
    table.write_text(
        "".join(f"nas:/{name} {tmp_path}/{name} nfs4 rw 0 0\n" for name in ("well", "waits"))
    )
    (line,) = (section.line for section in STATE if section.name == "mounts")
    for text, other in (
        ("/proc/self/mounts", str(table)),
        (MISSING, "pipe"),
        (f"-k 1 {READ_S} ", "-k 1 2 "),
    ):
        assert text in line
        line = line.replace(text, other)
    said = LocalRunner().run("here", line, timeout_s=60).stdout.splitlines()
    assert sorted(row.split()[0] + row.rpartition("/")[2] for row in said) == ["nowaits", "yeswell"]
