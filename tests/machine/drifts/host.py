"""Boot a healthy host, change it, and run the product's scripts on it as root or as a user."""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.sections import ScriptSection, ScriptSectionOutput, ShellScriptFile, run
from blackstart.observe.collect.host import boot
from blackstart.predict.upgrades import collect as due
from tests import programs
from tests.support.machines.machine import Machine, machine

START = Path(__file__).with_name("start.sh")
TIMEOUT_S = 240.0
PROGRAMS = ("dash", "dbus-daemon", "ip", "mkfs.ext4", "nft", "ssh-keygen", "sshd")
_TIMEOUT = re.compile(r"timeout -k 1 \d+")
_SH = ShellScriptFile(__file__)


@dataclass(frozen=True)
class Kind:
    """A kind of healthy host: its parts of ``host.sh``, and the further programs that it needs."""

    parts: tuple[str, ...]
    programs: tuple[str, ...] = ()
    logins: tuple[str, ...] = ("root", "user")
    sections: tuple[ScriptSection, ...] = boot.SECTIONS


KINDS = {
    "server": Kind(("user_manager", "server")),
    "packages": Kind(("apt", "packages"), sections=(*boot.SECTIONS, *due.SECTIONS)),
    # The operator is in the group docker.
    "docker": Kind(("apt", "image", "docker"), ("dockerd",), ("root", "user", "operator")),
    "firewalld": Kind(("firewalld",), ("firewalld",)),
    "podman": Kind(("image", "podman"), ("conmon",)),
}


@dataclass(frozen=True)
class Login:
    """A ``CommandRunner`` over an ssh connection that was opened before any drift."""

    machine: Machine
    user: str

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        line = shlex.join(["ssh", "-S", f"/run/login-{self.user}", "127.0.0.1", command])
        return self.machine.run(host, line, timeout_s=timeout_s, stdin=stdin)

    def forget(self, host: str) -> None:
        """Do nothing: there is no connection."""


@dataclass(frozen=True)
class Host:
    """A running host."""

    machine: Machine
    kind: Kind

    def holds(self, condition: str) -> bool:
        """Return whether this shell text succeeds."""
        return self.machine.run("a1", condition, timeout_s=TIMEOUT_S).ok

    def shell(self, text: str) -> str:
        """Run shell text as root, with the helper functions of ``host.sh``."""
        done = self.machine.run("a1", _SH("helpers") + text, timeout_s=TIMEOUT_S)
        assert done.ok, f"{text[:200]}\n{done.stdout}{done.stderr}"
        return done.stdout

    def collect(
        self, user: str, sections: Iterable[ScriptSection]
    ) -> Mapping[str, ScriptSectionOutput]:
        """Run sections of the product's scripts as this user, with tenfold timeouts.

        Nothing hangs on these hosts, and the verdicts must not depend on the computer's load.
        """
        patient = [replace(it, line=_TIMEOUT.sub(r"\g<0>0", it.line)) for it in sections]
        patient = [replace(it, seconds=it.seconds * 10) for it in patient]
        return run(Login(self.machine, user), "a1", patient, timeout_s=TIMEOUT_S)


@contextmanager
def healthy_host(name: str, directory: Path) -> Iterator[Host]:
    """Boot and set up a host of this kind. Skip the test where that is not possible."""
    kind = KINDS[name]
    needed = (*PROGRAMS, *kind.programs)
    if reason := programs.without(*needed):
        pytest.skip(reason)
    trees = {str(tree) for it in needed if (tree := programs.tree_of(it))}
    with machine(directory / name, *trees, start=START) as booted:
        host = Host(booted, kind)
        host.shell(_SH("base", KIND=name, LOGINS=" ".join(kind.logins)))
        for part in kind.parts:
            host.shell(_SH(part))
        yield host
