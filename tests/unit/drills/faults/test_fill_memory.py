"""Filling memory for real, in small: a tmpfs in a mount namespace of its own, as root.

``systemd-run`` and ``systemctl`` are small programs; the first expands ``$`` in its command
line as systemd does (systemd.service(5)), which once left the writer without its variables.
"""

import re
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from blackstart.drills.faults.memory_fill import CHUNK_MIB, STUCK_S, FillMemoryStep
from tests.support.common.privileges import need_namespaces

pytestmark = pytest.mark.integration

MIB = 64
MUCH_MIB = 1024
WRITTEN_MIB = 192
BACK_CHUNKS = MUCH_MIB // CHUNK_MIB // 8
SYSTEMD_RUN = r"""#!/bin/sh
while case $1 in -*) true ;; *) false ;; esac; do shift; done
script=$(printf %s "$3" | sed 's/\$\$/\x01/g; s/\$[A-Za-z_][A-Za-z0-9_]*//g; s/\x01/$/g')
setsid "$1" "$2" "$script" </dev/null >/dev/null 2>&1 &
echo $! >"$STATE/pid"
"""
SYSTEMCTL = """#!/bin/sh
case "$*" in
*stop*)
    [ -e "$STATE/pid" ] || exit 0
    group=$(cat "$STATE/pid") && kill -- "-$group" && rm "$STATE/pid"
    # Not those that only wait for their parent: the first process of a container may never look.
    while pgrep -r D,R,S,T -g "$group" >/dev/null; do sleep 0.01; done ;;
*ActiveState*) [ -e "$STATE/pid" ] && echo active || echo inactive ;;
esac
"""
WAIT = "i=0; while [ $i -lt 1200 ] && ! {until}; do sleep 0.1; i=$((i+1)); done"


@dataclass(frozen=True)
class Bench:
    """A mount namespace for each line; the same fake kernel counter in all of them."""

    root: Path
    fill: FillMemoryStep

    def run(self, script: str) -> str:
        preparation = [
            "set -e",
            f"mount --bind {self.root / 'vmstat'} /proc/vmstat",
            f"mount --bind {self.root / 'uptime'} /proc/uptime",
            f"mount --bind {self.root / 'meminfo'} /proc/meminfo",
            "mount -t tmpfs none /run",
            "mount -t tmpfs none /sys/fs/cgroup",
            "mkdir -p /sys/fs/cgroup/qemu.slice/101.scope /sys/fs/cgroup/lxc/102",
            f"ln -s {self.root}/vm /sys/fs/cgroup/qemu.slice/101.scope/cgroup.events",
            f"ln -s {self.root}/container /sys/fs/cgroup/lxc/102/cgroup.events",
            "set +e",
        ]
        done = subprocess.run(
            ["unshare", "--mount", "--propagation", "private", "/bin/sh"],
            input="\n".join([*preparation, script, ""]),
            capture_output=True,
            text=True,
            timeout=400,
            check=False,
            env={
                "PATH": f"{self.root / 'bin'}:/usr/sbin:/usr/bin:/sbin:/bin",
                "STATE": str(self.root),
            },
        )
        assert done.stderr == ""
        return done.stdout

    def undo(self) -> str:
        lines = [action.command() for action in self.fill.undo()]
        lines += [f"{action.proof()} || echo NOT UNDONE" for action in self.fill.undo()]
        return "\n".join([*lines, "[ ! -e /run/blackstart ] || echo LEFT"])


@pytest.fixture
def bench(tmp_path: Path) -> Bench:
    need_namespaces("mount")
    (tmp_path / "bin").mkdir()
    for name, text in (("systemd-run", SYSTEMD_RUN), ("systemctl", SYSTEMCTL)):
        (tmp_path / "bin" / name).write_text(text)
        (tmp_path / "bin" / name).chmod(0o755)
    (tmp_path / "vmstat").write_text("nr_free_pages 9\noom_kill 7\nlast 1\n")
    (tmp_path / "meminfo").write_text("MemTotal: 9000000 kB\nMemAvailable: 8000000 kB\n")
    for guest in ("vm", "container"):
        (tmp_path / guest).write_text("populated 1\nfrozen 0\n")
    (tmp_path / "uptime").write_text("100000.0 9\n")
    return Bench(tmp_path, FillMemoryStep(name="test-fill", mib=MIB))


HELD = "echo $(($(cat /run/blackstart/test-fill/* | wc -c) / 1048576))"
WROTE = '[ "$(du -sm /run/blackstart/test-fill | cut -f1)" -ge {mib} ]'


def test_memory_fill_holds_the_requested_size_and_undo_frees_it(bench: Bench) -> None:
    lines = [
        f"{bench.fill.possible()} || echo NOT POSSIBLE",
        bench.fill.command(),
        WAIT.format(until=WROTE.format(mib=MIB)),
        "sleep 0.3",
        HELD,
        f"{bench.fill.possible()} && echo POSSIBLE TWICE",
        bench.undo(),
    ]
    assert bench.run("\n".join(lines)).split() == [str(MIB)]


def after_writing(bench: Bench, event: str) -> tuple[int, int, int]:
    """MiB held, chunks begun and chunks given back, some time after ``event`` befell the writer."""
    lines = [
        bench.fill.command(),
        WAIT.format(until=WROTE.format(mib=WRITTEN_MIB)),
        event,
        WAIT.format(until="pgrep -g $(cat $STATE/pid) -x sleep >/dev/null"),
        HELD,
        "ls /run/blackstart/test-fill | wc -l",
        "find /run/blackstart/test-fill -type f -empty | wc -l",
        bench.undo(),
    ]
    held, begun, empty = map(int, bench.run("\n".join(lines)).split())
    return held, begun, empty


@pytest.mark.parametrize(
    "event",
    [
        "echo 'oom_kill 8' >$STATE/vmstat",
        "echo 'populated 0' >$STATE/vm",
        "echo 'populated 0' >$STATE/container",
        "rm $STATE/vm",
    ],
)
def test_memory_fill_stops_and_releases_some_memory_at_the_first_oom_kill(
    bench: Bench, event: str
) -> None:
    much = replace(bench, fill=FillMemoryStep(name="test-fill", mib=MUCH_MIB))
    held, begun, empty = after_writing(much, event)
    assert begun < MUCH_MIB // CHUNK_MIB
    assert empty == BACK_CHUNKS
    assert 0 < held <= (begun - empty) * CHUNK_MIB


def test_memory_fill_stops_and_releases_some_memory_when_the_host_stalls(bench: Bench) -> None:
    much = replace(bench, fill=FillMemoryStep(name="test-fill", mib=MUCH_MIB))
    clock = (
        "n=100100; while [ -e $STATE/pid ]; do n=$((n+{step})); echo $n.0 1<>$STATE/uptime; done &"
    )
    held, begun, empty = after_writing(much, clock.format(step=STUCK_S + 1))
    assert begun < MUCH_MIB // CHUNK_MIB
    assert empty >= BACK_CHUNKS
    assert held <= (begun - empty) * CHUNK_MIB


@pytest.mark.parametrize(("left_kib", "first"), [(8_000_000, False), (200_000, True)])
def test_memory_fill_uses_realtime_priority_only_when_memory_is_nearly_full(
    bench: Bench, left_kib: int, *, first: bool
) -> None:
    (bench.root / "meminfo").write_text(f"MemTotal: 9000000 kB\nMemAvailable: {left_kib} kB\n")
    lines = [
        bench.fill.command(),
        WAIT.format(until=WROTE.format(mib=MIB)),
        "ps -o cls= -p $(cat $STATE/pid)",
        bench.undo(),
    ]
    assert (bench.run("\n".join(lines)).split() == ["RR"]) is first


@pytest.mark.parametrize(("left_kib", "attempts"), [(8_000_000, 3), (200_000, 0)])
def test_memory_fill_tries_cat_only_while_memory_is_plentiful_and_survives_its_failure(
    bench: Bench, left_kib: int, attempts: int
) -> None:
    (bench.root / "meminfo").write_text(f"MemTotal: 9000000 kB\nMemAvailable: {left_kib} kB\n")
    (bench.root / "calls").touch()
    (bench.root / "bin/cat").write_text('#!/bin/sh\necho cat >>"$STATE/calls"; exit 1\n')
    (bench.root / "bin/cat").chmod(0o755)
    filled = WAIT.format(until=WROTE.format(mib=MIB))
    lines = [bench.fill.command(), filled, 'rm "$STATE/bin/cat"', HELD, bench.undo()]
    assert int(bench.run("\n".join(lines))) >= MIB - 1
    assert (bench.root / "calls").read_text().split() == ["cat"] * attempts


def test_memory_fill_undo_succeeds_before_the_fill_starts_and_while_it_runs(bench: Bench) -> None:
    assert bench.run(bench.undo()) == ""
    assert bench.run(f"{bench.fill.command()}\nsleep 0.05\n{bench.undo()}") == ""


def test_memory_fill_command_escapes_every_dollar_for_systemd() -> None:
    command = FillMemoryStep(name="x", mib=1).command().partition(" --unit=")[2]
    assert "$" in command
    assert not re.search(r"(?<!\$)(\$\$)*\$(?!\$)", command)
