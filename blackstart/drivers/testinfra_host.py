"""Provide testinfra's ``Host`` over a runner's connection, for authors of scenarios and checks.

``host.service("ssh").is_running`` then needs no second login. Only this file imports testinfra.
"""

from collections.abc import Callable
from functools import cached_property
from typing import Any, TypeAlias

from testinfra.backend.base import BaseBackend
from testinfra.backend.base import CommandResult as TestinfraResult
from testinfra.host import Host
from testinfra.modules import modules

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.errors import Unproven, Unreachable
from blackstart.pace import paced

TestinfraHost: TypeAlias = Host  # noqa: UP040 (a `type` alias would not be the class)
COMMAND_TIMEOUT_S = paced(30.0)


class CommandRunnerBackend(BaseBackend):  # type: ignore[misc]  # testinfra ships no type hints
    """A testinfra backend that runs commands through a ``CommandRunner``."""

    NAME = "blackstart"

    def __init__(self, runner: CommandRunner, name: str, timeout_s: float) -> None:
        super().__init__(name)
        self._runner = runner
        self._timeout_s = timeout_s
        self._encoding = "utf-8"  # testinfra would ask the host's Python, a round trip each

    def __repr__(self) -> str:
        """Name only the host, because testinfra puts this text into its errors."""
        return str(self.hostname)

    def run(self, command: str, *args: str, **_: Any) -> TestinfraResult:
        """Run ``command`` with a timeout, after filling its ``%s`` with the quoted ``args``."""
        line = self.get_command(command, *args)
        result = self._runner.run(self.hostname, line, timeout_s=self._timeout_s)
        return self.result(
            result.exit_code, self.encode(line), result.stdout.encode(), result.stderr.encode()
        )


def as_testinfra(runner: CommandRunner, name: str, *, timeout_s: float = COMMAND_TIMEOUT_S) -> Host:
    """Return testinfra's ``Host`` for one host of the inventory.

    Each command takes at most ``timeout_s`` seconds, and raises the runner's ``Unreachable`` and
    ``TimedOut``.
    """
    backend = CommandRunnerBackend(runner, name, timeout_s)
    host = Host(backend)
    backend.set_host(host)
    return host


class DelegatingCommandRunner:
    """A runner that passes each call to the runner that ``get_runner`` returns at that time."""

    def __init__(self, get_runner: Callable[[], CommandRunner]) -> None:
        self._get_runner = get_runner

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run a command with the current runner."""
        return self._get_runner().run(host, command, timeout_s=timeout_s, stdin=stdin)

    def forget(self, host: str) -> None:
        """Drop the current runner's connection to a host."""
        self._get_runner().forget(host)


class NamedTestinfraHost(str, Host):  # type: ignore[misc]
    """A host as checks receive it: both its name (a ``str``) and a testinfra ``Host``.

    It connects on first use, and does not retry once the host is unreachable. If a testinfra module
    cannot read something, ``Unproven`` is raised instead of an assertion error.
    """

    connect: Callable[[], CommandRunner] | None = None

    def __init__(self, _name: str) -> None:
        """Skip ``Host.__init__``, which requires a backend; that is created on first use."""

    @cached_property
    def backend(self) -> CommandRunnerBackend:
        """Return the testinfra backend that runs commands on this host."""
        if self.connect is None:
            raise Unproven(f"commands can be run on {self} only while its check is running")
        return CommandRunnerBackend(
            _NoRetryCommandRunner(self.connect()), str(self), COMMAND_TIMEOUT_S
        )

    @cached_property
    def _module_host(self) -> Host:
        host = _UnprovenOnErrorHost(self.backend)
        self.backend.set_host(host)
        return host

    def __getattr__(self, name: str) -> Any:
        if name in modules:
            return getattr(self._module_host, name)
        raise AttributeError(
            f"a host has no attribute {name!r}; the testinfra modules are: "
            f"{', '.join(sorted(modules))}"
        )


class _UnprovenOnErrorHost(Host):  # type: ignore[misc]
    """The ``Host`` for testinfra's modules, on which an unexpected exit status is ``Unproven``."""

    def run_expect(
        self, expected: list[int], command: str, *args: str, **kwargs: Any
    ) -> TestinfraResult:
        result = self.run(command, *args, **kwargs)
        if result.rc not in expected:
            message = (result.stderr or result.stdout).strip()
            line = self.backend.quote(command, *args)
            raise Unproven(
                f"{self.backend.hostname}: `{line}` exited with status {result.rc}: {message}"
            )
        return result

    def check_output(self, command: str, *args: str, **kwargs: Any) -> str:
        output: str = self.run_expect([0], command, *args, **kwargs).stdout
        return output.rstrip("\r\n")


class _NoRetryCommandRunner:
    """A runner that does not retry a host after it was unreachable once."""

    def __init__(self, runner: CommandRunner) -> None:
        self._runner = runner
        self._unreachable: Unreachable | None = None

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        if self._unreachable is not None:
            raise self._unreachable
        try:
            return self._runner.run(host, command, timeout_s=timeout_s, stdin=stdin)
        except Unreachable as error:
            self._unreachable = error
            raise

    def forget(self, host: str) -> None:
        self._unreachable = None
        self._runner.forget(host)
