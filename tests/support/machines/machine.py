"""A machine with a real systemd as its first process, made of this computer's own programs.

It boots within two seconds, sees the computer's files read-only, and is gone with its processes.
"""

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import TimedOut
from tests.support.common.privileges import need_namespaces

START = Path(__file__).with_name("start.sh")
BOOT_S = 60.0
PERIOD_US = 20_000
"""Short, so that a limited machine is slow and does not stand still."""
NAMESPACES = ("--mount", "--pid", "--uts", "--ipc", "--cgroup")
PROGRAMS = ("unshare", "nsenter", "systemctl", "systemd-run", "/lib/systemd/systemd")


def require() -> None:
    """Skip the test where no such machine can run, and say why."""
    need_namespaces(*(it.removeprefix("--") for it in NAMESPACES))
    if missing := [program for program in PROGRAMS if shutil.which(program) is None]:
        pytest.skip(
            f"a machine with its own systemd needs {', '.join(missing)}: apt install systemd"
        )


def cgroup2_mount() -> Path | None:
    """Return where version 2 of the control groups is mounted."""
    mounts = (line.split() for line in Path("/proc/mounts").read_text().splitlines())
    return next((Path(words[1]) for words in mounts if words[2] == "cgroup2"), None)


def controllers() -> dict[str, Path]:
    """Each controller that has a hierarchy of its own (cgroups(7), version 1), and our group in it.

    Empty where all of them are in version 2.
    """
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    own = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return {
        name: Path(words[1], path.lstrip("/"))
        for _, name, path in own
        for words in mounts
        if name and "=" not in name and words[2] == "cgroup" and name in words[3].split(",")
    }


def set_quota(group: Path, processors: float) -> None:
    """Limit a control group of either version to the time of so many processors."""
    quota_us = round(processors * PERIOD_US)
    if (group / "cpu.max").exists():
        (group / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")
    else:
        (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
        (group / "cpu.cfs_quota_us").write_text(str(quota_us))


def _remove(group: Path) -> None:
    for _ in range(100):
        try:
            for part in sorted(group.rglob("*/"), reverse=True):
                part.rmdir()
            group.rmdir()
        except OSError:  # its last processes are ending
            time.sleep(0.05)
        else:
            break


@dataclass
class Machine:
    """``CommandRunner`` for one machine; what is on its ``disk`` outlives a power cut."""

    disk: Path
    seen: tuple[str, ...] = ()
    controlled: bool = False
    """Whether it has control groups of its own in every hierarchy, as containers in it need."""
    start: Path = START
    network: Path | None = None
    """The network namespace that it joins; without one it has an empty one of its own."""
    _scratch: Path = field(init=False)
    _groups: list[Path] = field(init=False)
    _process: subprocess.Popen[bytes] | None = None

    def __post_init__(self) -> None:
        groups = cgroup2_mount()
        if groups is None:
            pytest.skip("a machine with its own systemd needs control groups, version 2")
        self._scratch = self.disk.with_name(f"{self.disk.name}-machine")
        self._scratch.mkdir(parents=True)
        above = [groups, *(controllers().values() if self.controlled else ())]
        self._groups = [it / f"blackstart-machine-{os.getpid()}-{id(self)}" for it in above]

    def boot(self) -> None:
        """Switch it on and wait until its systemd has started everything."""
        for group in self._groups:
            group.mkdir()
            for file in ("cpuset.cpus", "cpuset.mems"):  # empty in a new group of version 1
                if (group / file).exists() and group != self._groups[0]:
                    (group / file).write_text((group.parent / file).read_text())
        entered = (f'echo $$ >"{group}/cgroup.procs"' for group in self._groups)
        enter = "; ".join([*entered, 'exec "$@"'])
        join = ["--net"] if self.network is None else []
        unshare = ["unshare", "--fork", "--propagation=private", "--kill-child=KILL"]
        unshare = [*unshare, *NAMESPACES, *join]
        if self.network is not None:
            unshare = ["nsenter", f"--net={self.network}", *unshare]
        words = [
            "sh",
            "-c",
            enter,
            "sh",
            *unshare,
            "sh",
            self.start,
            self._scratch,
            self.disk,
            *sorted(self.seen),  # a directory before those below it
        ]
        self._process = subprocess.Popen(
            words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        deadline = time.monotonic() + BOOT_S
        while self.run("any", "systemctl is-system-running", timeout_s=10).stdout != "running\n":
            ended = self._process.poll() is not None
            if ended or time.monotonic() > deadline:
                self.power_cut()
                said = self._process_said
                pytest.skip(f"no systemd of its own starts on this computer: {said}")
            time.sleep(0.1)

    _process_said: str = ""

    def power_cut(self) -> None:
        """End every process at once; the disk stays as it is."""
        if self._process is None:
            return
        self._process.kill()
        said, _ = self._process.communicate()
        self._process_said = said.decode(errors="replace")[-300:]
        self._process = None
        for group in self._groups:
            _remove(group)

    def program(self, name: str, text: str) -> None:
        """Put a shell script onto its disk, found before all other programs."""
        path = self.disk / "programs" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def unit(self, name: str, *lines: str) -> None:
        """Write a unit file, and have systemd read it."""
        (self.disk / "units" / name).write_text("\n".join([*lines, ""]))
        assert self.run("any", "systemctl daemon-reload", timeout_s=30).ok

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run a line as root of the machine. Raises ``TimedOut`` with what it has said."""
        first = self._first()
        if first is None:
            return CommandResult(255, "", "not started")
        words = ["nsenter", f"--target={first}", "--root", "--wd", "--net", *NAMESPACES]
        path = "PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
        try:
            done = subprocess.run(
                [*words, "env", "-i", path, "sh", "-c", command],
                input=(stdin or "").encode(),
                capture_output=True,
                timeout=timeout_s,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            said = [(it or b"").decode() for it in (error.stdout, error.stderr)]
            raise TimedOut(f"{host}: {error}", stdout=said[0], stderr=said[1]) from error
        return CommandResult(done.returncode, done.stdout.decode(), done.stderr.decode())

    @property
    def cpu_group(self) -> Path:
        """The control group that limits its processor time, if it is ``controlled``."""
        above = controllers().get("cpu")
        return self._groups[0] if above is None else above / self._groups[0].name

    @property
    def own_network(self) -> Path:
        """Its network namespace."""
        return Path(f"/proc/{self._first()}/ns/net")

    def forget(self, host: str) -> None:
        """There is no connection."""

    def _first(self) -> str | None:
        """The number of its first process, once that is systemd."""
        assert self._process is not None
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children")
        try:
            child = children.read_text().split()[0]
            name = Path(f"/proc/{child}/comm").read_text().strip()
        except OSError, IndexError:
            return None
        return child if name == "systemd" else None


@contextmanager
def machine(
    disk: Path,
    *seen: str,
    controlled: bool = False,
    start: Path = START,
    network: Path | None = None,
) -> Iterator[Machine]:
    """A machine that has booted; ``seen`` are directories of this computer that it must have."""
    require()
    made = Machine(disk, seen, controlled, start, network)
    try:
        made.boot()
        yield made
    finally:
        made.power_cut()


WRITABLE_ETC = """\
mkdir "$top/upper" "$top/work"
mount -t overlay -o "lowerdir=/etc,upperdir=$top/upper,workdir=$top/work" etc ./etc
mount -t tmpfs machine ./etc/systemd
mkdir ./etc/systemd/system
"""
