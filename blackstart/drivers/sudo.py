"""Run commands as root through sudo(8) when the login is not root.

A password travels only on standard input. The root shell prints a marker before the command
starts, so that a refusal by sudo is never mistaken for the command's own exit status.
"""

import enum
import math
import shlex
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from blackstart.drivers.base import CommandResult
from blackstart.drivers.timeouts import with_remote_timeout
from blackstart.errors import DriverError, TimedOut

STARTED = "@blackstart: root shell started@\n"
END_OF_PASSWORD = "@blackstart: end of password@"  # noqa: S105 - a separator
PASSWORDS = "BLACKSTART_SUDO_SESSION"
"""The environment variable in which typed passwords reach the pytest process of a command."""
RECHECK_S = 60.0
"""How long a host on which sudo is unavailable is used without it, before sudo is tried again."""

# sudo drops SSH_CONNECTION, and without secure_path it keeps a PATH that lacks sbin.
_AS_ROOT_LOGIN = (
    f"echo '{STARTED.strip()}'; echo '{STARTED.strip()}' >&2; "
    '[ -z "$1" ] || export SSH_CONNECTION="$1"; '
    'export PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"; cd 2>/dev/null || cd /; '
)
# Should sudo not read the password, the command must not get it as input. Should sudo consume more
# than the padding, the command must not run without its input.
_SKIP_PASSWORD = (
    f"line=; until [ \"$line\" = '{END_OF_PASSWORD}' ]; do IFS= read -r line || "
    "{ echo 'it consumed the input of the command' >&2; exit 1; }; done; "
)
_PADDING = "." * 8192
"""Follows the password. sudo-rs 0.2.5 and 0.2.6 fill a buffer of this size, and discard it."""
_PROBE = 'if [ "$(id -u)" = 0 ]; then echo root; else LC_ALL=C sudo -n -H -- sh -c "echo sudo"; fi'
# No -p: sudo-rs has it only since 0.2.5. The prompt goes to standard error, before the marker.
_PASSWORD_PROBE = 'LC_ALL=C sudo -k -S -H -- sh -c "echo sudo"'  # noqa: S105 - a command
# The messages of sudo, of sudo-rs, and of sudo-rs up to 0.2.3.
_ASKS_FOR_PASSWORD = ("password is required", "authentication is required", "interaction required")

Run = Callable[[str, float, str | None], CommandResult]
"""A callable that runs a command as the login user, given a timeout and standard input."""


class RootAccessMode(enum.Enum):
    """How a login gets root privileges, or why it does not."""

    ROOT = "is root"
    SUDO = "uses sudo"
    SUDO_WITH_PASSWORD = "uses sudo with a password"  # noqa: S105 - a description
    NEEDS_PASSWORD = "needs a password for sudo"  # noqa: S105
    WRONG_PASSWORD = "has a password that sudo rejects"  # noqa: S105
    NONE = "cannot use sudo"

    @property
    def uses_sudo(self) -> bool:
        """Return whether commands are wrapped in sudo."""
        return self in (RootAccessMode.SUDO, RootAccessMode.SUDO_WITH_PASSWORD)


class SudoRefused(DriverError):
    """sudo did not start the command, although it worked before."""


@dataclass(slots=True, eq=False)
class SudoSession:
    """The sudo state of one login on one host. Thread-safe.

    A rejected password is never sent again: repeated failures would lock the account.
    """

    password: str | None = field(default=None, repr=False)
    _privilege: RootAccessMode | None = field(default=None, init=False)
    _checked_at: float = field(default=0.0, init=False)
    _rejected: bool = field(default=False, init=False)
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False, repr=False)

    def use_password(self, password: str) -> None:
        """Use another password from the next command on."""
        self.password, self._rejected, self._privilege = password, False, None

    @property
    def lacks_password(self) -> bool:
        """Whether the last test found that sudo needs a password, and has no valid one."""
        return self._privilege in (RootAccessMode.NEEDS_PASSWORD, RootAccessMode.WRONG_PASSWORD)

    def privilege(self, run: Run, timeout_s: float) -> RootAccessMode:
        """Return how the login becomes root. The first call tests it on the host."""
        if not self._lock.acquire(timeout=timeout_s):
            raise TimedOut(f"sudo did not answer within {timeout_s:.0f} s")
        try:
            known = self._privilege
            stale = time.monotonic() - self._checked_at > RECHECK_S
            if known is None or (
                stale and not known.uses_sudo and known is not RootAccessMode.ROOT
            ):
                known = self._privilege = self._detect_privilege(run, time.monotonic() + timeout_s)
                self._checked_at = time.monotonic()
            return known
        finally:
            self._lock.release()

    def _detect_privilege(self, run: Run, deadline: float) -> RootAccessMode:
        result = run(_PROBE, _seconds_left(deadline), None)
        if _last_line(result) == "root":
            return RootAccessMode.ROOT
        if _last_line(result) == "sudo":
            return RootAccessMode.SUDO
        if not any(words in result.stderr for words in _ASKS_FOR_PASSWORD):
            return RootAccessMode.NONE
        if self.password is None:
            return RootAccessMode.NEEDS_PASSWORD
        if not self._rejected:
            result = run(_PASSWORD_PROBE, _seconds_left(deadline), f"{self.password}\n")
            self._rejected = _last_line(result) != "sudo"
        return (
            RootAccessMode.WRONG_PASSWORD if self._rejected else RootAccessMode.SUDO_WITH_PASSWORD
        )

    def wrap(self, command: str, privilege: RootAccessMode) -> tuple[str, str]:
        """Return the command line that runs ``command`` through sudo, and the stdin to send first.

        The command line prints the marker ``STARTED`` to both stdout and stderr, to separate sudo's
        output from that of the command.
        """
        options, script, first = "-n", _AS_ROOT_LOGIN + command, ""
        if privilege is RootAccessMode.SUDO_WITH_PASSWORD:
            options, script = "-k -S", _SKIP_PASSWORD + script
            first = f"{self.password}\n{_PADDING}\n{END_OF_PASSWORD}\n"
        return f'sudo {options} -H -- sh -c {shlex.quote(script)} sh "${{SSH_CONNECTION-}}"', first

    def run(
        self, run: Run, host: str, command: str, timeout_s: float, stdin: str | None
    ) -> CommandResult:
        """Run a command as root if the login can, and as the login user otherwise."""
        deadline = time.monotonic() + timeout_s
        privilege = self.privilege(run, timeout_s)
        left = _seconds_left(deadline)
        if not privilege.uses_sudo:
            return run(command, left, stdin)
        # The login user's own timeout(1) may not signal root's processes.
        line, first = self.wrap(with_remote_timeout(command, math.ceil(max(left, 1))), privilege)
        try:
            result = run(line, left, first + (stdin or ""))
        except TimedOut as error:
            error.stdout, error.stderr = (
                _strip_sudo_output(error.stdout),
                _strip_sudo_output(error.stderr),
            )
            raise
        if STARTED not in result.stdout:
            raise self.refusal_error(host, result.stderr)
        return CommandResult(
            result.exit_code, _strip_sudo_output(result.stdout), _strip_sudo_output(result.stderr)
        )

    def refusal_error(self, host: str, stderr: str) -> SudoRefused:
        """Return the error for a command that sudo did not start, and test sudo again next time."""
        self._privilege = None
        reason = "; ".join(stderr.strip().splitlines()) or "no reason given"
        return SudoRefused(f"{host}: sudo did not run the command ({reason})")


def _seconds_left(deadline: float) -> float:
    return max(deadline - time.monotonic(), 0.001)


def _last_line(result: CommandResult) -> str:
    """Return the last line of output; a shell's startup files may print before it."""
    return result.stdout.strip().rpartition("\n")[2]


def _strip_sudo_output(output: str) -> str:
    """Drop what sudo and PAM printed before the command started."""
    return output.partition(STARTED)[2]
