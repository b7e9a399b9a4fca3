"""Boot a Debian host, together with a client that is its router and reaches nothing else."""

import os
import shlex
import signal
import subprocess
import tempfile
import time
import uuid
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from blackstart.drivers.sections import ShellScriptFile
from tests import programs
from tests.support.common.privileges import need_namespaces
from tests.support.machines.debian.image import DEBIAN_13, build_image
from tests.support.machines.machine import cgroup2_mount

ADDRESS = "192.0.2.10"
TIMEOUT_S = 240.0
PROGRAMS = ("debootstrap", "ip", "ssh-keygen", "systemd-nspawn")
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
_SHELL = ("/usr/bin/env", "-i", f"PATH={_PATH}", "HOME=/root", "LANG=C.UTF-8", "bash", "-ec")
_SH = ShellScriptFile(__file__)


@dataclass(frozen=True)
class Result:
    """A command's exit code, and both of its output streams."""

    command: str
    exit_code: int
    output: str

    @property
    def ok(self) -> bool:
        return self.exit_code == 0

    def check(self) -> str:
        """Return the output of a command that must have succeeded."""
        if not self.ok:
            raise AssertionError(str(self))
        return self.output

    def __str__(self) -> str:
        return f"$ {self.command.strip()}\n{self.output}[exit code {self.exit_code}]"


class DebianHost:
    """A host whose disk persists, while each boot has a new network namespace and boot ID.

    ``directory`` receives the logs and the host's ``/run/disk``. ``home`` has the client's ssh key.
    """

    def __init__(self, directory: Path, image: Path, cgroup: Path) -> None:
        self.directory = directory
        self.home = directory / "home"
        self.home.mkdir()
        (directory / "disk").mkdir()
        self.cgroup = cgroup
        self._boots = 0
        self._nspawn: subprocess.Popen[bytes] | None = None
        self._environment = {
            "PATH": os.environ["PATH"],
            "LANG": "C.UTF-8",
            "HOME": str(self.home),
            "CGROUP": str(cgroup),
            "IMAGE": str(image),
            "DISK": str(directory / "disk"),
        }
        # The pipe closes even if pytest is killed, which ends every process and mount.
        self._supervisor = subprocess.Popen(
            ["bash", "-euc", _SH("supervise"), "supervise", "bash", "-euc", _SH("create")],
            env=self._environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def install(self) -> None:
        """Wait for the client's namespaces, and prepare the host's disk."""
        assert self._supervisor.stdout.readline() == "ready\n", "cannot create the namespaces"
        self.run_program("chroot", "/run/host/root", *_SHELL, _SH("configure")).check()

    def close(self) -> None:
        """Destroy the host and its client."""
        self._supervisor.communicate(timeout=TIMEOUT_S)
        if self._nspawn:
            self._nspawn.wait(TIMEOUT_S)

    def boot(self, uptime_s: int = 0) -> None:
        """Start the host with this uptime, and wait until systemd has finished its jobs."""
        self._boots += 1
        variables = {
            "BOOT": str(self._boots),
            "MONOTONIC": str(uptime_s - int(time.monotonic())),
            "UPTIME": str(uptime_s - int(time.clock_gettime(time.CLOCK_BOOTTIME))),
        }
        console = self.directory / "console.log"
        with console.open("ab") as log:
            self._nspawn = subprocess.Popen(
                [*self._enter_client(), "bash", "-euc", _SH("boot")],
                env=self._environment | variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        deadline = time.monotonic() + TIMEOUT_S
        while not self._has_booted():
            if self._nspawn.poll() is not None or time.monotonic() > deadline:
                output = console.read_text(errors="replace")[-2000:]
                raise AssertionError(f"the host does not boot:\n{output}")
            time.sleep(0.2)
        self.console(_SH("hide_container")).check()

    def reboot(self, uptime_s: int = 0) -> None:
        """Shut the host down cleanly, and boot it again."""
        self.console("systemctl reboot")
        self.wait_until_off()
        self.boot(uptime_s)

    def wait_until_off(self) -> None:
        """Wait for the end of a shutdown or a reboot. The host stays off until ``boot``."""
        self._nspawn.wait(TIMEOUT_S)

    def cut_power(self) -> None:
        """End all processes of the host at once."""
        os.kill(int(self._init_pid()), signal.SIGKILL)
        self.wait_until_off()

    def console(self, script: str) -> Result:
        """Run a script as root on the host, without using its network."""
        if not (pid := self._init_pid()):
            return Result(script, 255, "the host is not running\n")
        return self._run(script, "nsenter", f"--target={pid}", "--all", *_SHELL, script)

    def client(self, script: str) -> Result:
        """Run a script on the client, which has its own copy of the host's image."""
        chroot = ("chroot", "/run/client/root")
        return self._run(script, *self._enter_client(), *chroot, *_SHELL, script)

    def ssh(self, line: str, user: str = "root") -> Result:
        """Run a line in a new ssh session."""
        command = ("chroot", "/run/client/root", *_SHELL, 'exec ssh "$0@home" "$1"', user, line)
        return self._run(line, *self._enter_client(), *command)

    def run_program(self, *command: str) -> Result:
        """Run one of this computer's programs in ``home``, on the client's network."""
        in_home = ("env", f"--chdir={self.home}")
        return self._run(shlex.join(command), *self._enter_client(), *in_home, *command)

    @property
    def client_network(self) -> Path:
        """The client's network namespace, whose bridge ``lan0`` leads to the host."""
        return Path(f"/proc/{self._client_pid()}/ns/net")

    def _client_pid(self) -> int:
        return _first_child(_first_child(self._supervisor.pid))

    def _enter_client(self) -> tuple[str, ...]:
        return (
            "nsenter",
            f"--target={self._client_pid()}",
            "--mount",
            "--net",
            "--pid",
            "--uts",
            "--ipc",
        )

    def _init_pid(self) -> str | None:
        processes = self.cgroup / f"{self._boots}/payload/init.scope/cgroup.procs"
        try:
            return processes.read_text().split()[0]
        except OSError, IndexError:
            return None

    def _has_booted(self) -> bool:
        state = self.console("timeout 20 systemctl is-system-running --wait").output
        return state.strip() in {"running", "degraded", "maintenance"}

    def _run(self, description: str, *command: str) -> Result:
        began = time.strftime("%X")
        # Not a pipe, because a script may leave a server running.
        with tempfile.TemporaryFile("a+", errors="replace") as output:
            process = subprocess.run(
                ["timeout", "--verbose", "--kill-after=5", str(TIMEOUT_S), *command],
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                umask=0o022,
                check=False,
            )
            output.seek(0)
            result = Result(description, process.returncode, output.read())
        with (self.directory / "commands.log").open("a") as log:
            print(f"--- {began}, boot {self._boots}\n{result}", file=log)
        return result


def _first_child(pid: int) -> int:
    return int(Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0])


@contextmanager
def debian_host(
    directory: Path, packages: Collection[str] = (), release: str = DEBIAN_13
) -> Iterator[DebianHost]:
    """Yield a booted host with these extra packages. Skip the test where it cannot run."""
    need_namespaces("mount", "pid", "uts", "ipc", "cgroup", "net", "time")
    if reason := programs.without(*PROGRAMS):
        pytest.skip(reason)
    if (cgroups := cgroup2_mount()) is None:
        pytest.skip("systemd-nspawn needs control groups, version 2")
    cgroup = cgroups / f"blackstart-debian-{uuid.uuid4().hex[:8]}"
    host = DebianHost(directory, build_image(packages, release), cgroup)
    try:
        host.install()
        host.boot()
        yield host
    finally:
        host.close()
