"""The pytest plugin in a suite's process: it replaces testinfra's backends and reports results.

It has no assertion: PYTEST_DONT_REWRITE.
"""

import json
import os
import re
import shlex
import socket
import threading
from collections.abc import Generator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, ClassVar

import pytest
from testinfra.backend import BACKENDS
from testinfra.backend.base import BaseBackend
lazy from testinfra.backend.ansible import AnsibleBackend

from blackstart.runtime.signals import end_with_parent

OVERRIDES = {
    # One process runs every test once, and writes no results of its own.
    "numprocesses": 0,
    "dist": "no",
    "distload": False,
    "tx": [],
    "looponfail": False,
    "maxfail": 0,
    "stepwise": False,
    "usepdb": False,
    "trace": False,
    "allure_report_dir": None,
    "xmlpath": None,
    "nagios": False,
}
NESTED_EXPLANATION = re.compile(r"\n \+ {4,}(where|and) .*")
"""Matches the lines in which pytest explains the parts of an assertion's parts."""


class CommandNotRun(Exception):
    """Raised in a test whose command timed out or did not reach the host."""


@dataclass
class ParentProcessChannel:
    """The process that started the suite, with the settings that it passed."""

    fd: int
    base: str
    aliases: dict[str, str]
    defaults: list[str]
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def __post_init__(self) -> None:
        os.set_inheritable(self.fd, False)
        self._socket = socket.socket(fileno=self.fd)
        self._socket.settimeout(None)
        self._replies = self._socket.makefile("rb")
        self._unanswered = 0

    def send(self, **message: object) -> None:
        """Send a message that has no reply."""
        with self._lock:
            self._socket.sendall(json.dumps(message).encode() + b"\n")

    def run(self, host: str, command: str) -> dict[str, Any]:
        """Have a command run on a host. Raises ``CommandNotRun`` if it has no exit status."""
        with self._lock:
            self._socket.sendall(json.dumps({"host": host, "command": command}).encode() + b"\n")
            self._unanswered += 1
            while self._unanswered:  # a test that was interrupted has left its reply unread
                line = self._replies.readline()
                self._unanswered -= 1
        reply: dict[str, Any] = json.loads(line)
        if "error" in reply:
            raise CommandNotRun(reply["error"])
        return reply

    def close(self) -> None:
        """Close the connection."""
        self._replies.close()
        self._socket.close()


class SshRelayBackend(BaseBackend):  # type: ignore[misc]  # testinfra ships no type hints
    """A testinfra backend whose commands the parent process runs."""

    NAME = "ssh"
    parent: ClassVar[ParentProcessChannel]

    def __init__(self, hostspec: str, **kwargs: Any) -> None:
        spec, aliases = self.parse_hostspec(hostspec), self.parent.aliases
        name = aliases.get(f"{spec.name}:{spec.port}") or aliases.get(spec.name)
        if name is None:
            raise LookupError(
                f"{spec.name} is not a host with an ssh login in the inventory; add it there, or "
                f"use one of: {', '.join(sorted(set(aliases.values())))}"
            )
        super().__init__(spec.name, **kwargs)
        self._name, self._user, self._encoding = name, spec.user, "utf-8"

    def run(self, command: str, *args: str, **_: Any) -> Any:
        """Run a command in the user's shell, as sshd would; ``args`` fill its ``%s``."""
        line = self.get_command(command, *args)
        script = f'exec "${{SHELL:-sh}}" -c {shlex.quote(line)}'
        if self._user not in (None, "root"):
            user, inner = shlex.quote(self._user), shlex.quote(f"cd 2>/dev/null; {script}")
            script = (
                f'if [ "$(id -un)" = {user} ]; then {script}; fi; '
                f"PATH=$PATH:/usr/sbin:/sbin exec runuser -u {user} -- sh -c {inner}"
            )
        reply = self.parent.run(self._name, script)
        return self.result(reply["exit_code"], self.encode(line), reply["stdout"], reply["stderr"])


class SafeSshRelayBackend(SshRelayBackend):
    """The replacement for ``safe-ssh://``."""

    NAME = "safe-ssh"


class ParamikoRelayBackend(SshRelayBackend):
    """The replacement for ``paramiko://``, and for hosts without a scheme."""

    NAME = "paramiko"


class AnsibleRelayBackend(SshRelayBackend):
    """The replacement for ``ansible://``. Ansible only expands groups, and never connects."""

    NAME = "ansible"

    @classmethod
    def get_hosts(cls, host: str, **kwargs: Any) -> list[str]:
        """Return the hosts of an Ansible pattern."""
        if host in cls.parent.aliases:
            return [host]
        return list(AnsibleBackend.get_hosts(host, **kwargs))


class UnsupportedBackend(BaseBackend):  # type: ignore[misc]
    """The replacement for every backend that would bypass the parent's connections."""

    def __init__(self, hostspec: str, **kwargs: Any) -> None:
        raise LookupError(
            f"{kwargs.get('connection', 'the backend of')} {hostspec} would bypass blackstart's "
            "ssh connection; use ssh://, paramiko://, ansible:// or local://"
        )


@dataclass(eq=False)
class ResultRelayPlugin:
    """A pytest plugin that supplies the default hosts, and sends each result to the parent."""

    parent: ParentProcessChannel
    _ids: dict[str, str] = field(default_factory=dict)
    _outcomes: dict[str, tuple[str, str]] = field(default_factory=dict)

    @pytest.hookimpl(tryfirst=True)
    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        """Give the default hosts to a module that names none; testinfra would test this machine."""
        is_named = metafunc.config.option.hosts or hasattr(metafunc.module, "testinfra_hosts")
        if "_testinfra_host" in metafunc.fixturenames and not is_named:
            if not self.parent.defaults:
                raise LookupError("the fault's target has no ssh login; name hosts with --hosts")
            metafunc.module.testinfra_hosts = [f"ssh://{it}" for it in self.parent.defaults]

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """Report a file that could not be collected."""
        if report.failed:
            self.parent.send(uncollected=report.nodeid, message=report.longreprtext)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Name the tests independently of pytest's root directory, and announce them."""
        for item in session.items:
            file = os.path.relpath(item.path, self.parent.base)
            self._ids[item.nodeid] = f"{file}::{item.nodeid.partition('::')[2]}"
        if not session.testsfailed:
            self.parent.send(collected=list(self._ids.values()))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Keep the worst result of a test's setup, call and teardown."""
        known = self._outcomes.get(report.nodeid, ("", ""))[0]
        if report.failed and known != "failed":
            crash = getattr(report.longrepr, "reprcrash", None)
            text = crash.message if crash else report.longreprtext
            self._outcomes[report.nodeid] = "failed", NESTED_EXPLANATION.sub("", text)
        elif known not in ("", "passed"):
            return
        elif hasattr(report, "wasxfail"):
            self._outcomes[report.nodeid] = "skipped", "it is marked xfail"
        elif report.skipped:
            reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else ""
            self._outcomes[report.nodeid] = "skipped", reason.removeprefix("Skipped: ")
        elif report.passed and report.when == "call":
            self._outcomes[report.nodeid] = "passed", ""

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        """Send a test's result. It has none if its body did not run, as with ``--setup-only``."""
        if nodeid in self._outcomes:
            outcome, text = self._outcomes[nodeid]
            self.parent.send(test=self._ids[nodeid], outcome=outcome, message=text)

    def pytest_sessionfinish(self, exitstatus: int) -> None:
        """Report that pytest has reached the end of its session."""
        self.parent.send(exit_status=int(exitstatus))


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option with which the parent passes its settings."""
    parser.addoption("--blackstart-suite", metavar="FILE", help="internal")


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Replace testinfra's backends before any of the suite's code can connect."""
    end_with_parent()
    file = Path(early_config.known_args_namespace.blackstart_suite)
    parent = SshRelayBackend.parent = ParentProcessChannel(**json.loads(file.read_bytes()))
    early_config.add_cleanup(parent.close)
    relays = {
        it.NAME: it
        for it in (SshRelayBackend, SafeSshRelayBackend, ParamikoRelayBackend, AnsibleRelayBackend)
    }
    for scheme in BACKENDS.keys() - {"local"}:
        BACKENDS[scheme] = f"{__name__}.{relays.get(scheme, UnsupportedBackend).__name__}"
    early_config.pluginmanager.register(ResultRelayPlugin(parent), "blackstart-suite-reporter")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, object, object]:
    """Apply ``OVERRIDES`` before any plugin reads its options."""
    vars(config.option).update(OVERRIDES)
    return (yield)
