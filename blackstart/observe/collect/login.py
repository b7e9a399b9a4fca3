"""Test whether a host accepts the login, and whether that user can read the facts."""

from dataclasses import dataclass

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import program_section, run
from blackstart.errors import Rejected

SECTIONS = (
    program_section("user", 5, "id", "-u"),
    program_section(
        "journal", 8, *["journalctl", "-k", "-b", "-q", "-n", "1", "--no-pager", "-o", "cat"]
    ),
)


@dataclass(frozen=True, slots=True)
class LoginPrivileges:
    """The login user's rights: whether it is root, and whether it can read the kernel's journal."""

    root: bool
    journal: bool


def inspect_login(runner: CommandRunner, host: str, *, timeout_s: float) -> LoginPrivileges:
    """Log in and read the user's rights within ``timeout_s`` seconds. Raises ``DriverError``."""
    answers = run(runner, host, SECTIONS, timeout_s=timeout_s)
    user, journal = answers["user"], answers["journal"]
    if user.error is not None or not user.lines:
        raise Rejected(f"{host}: the login succeeded, but `id -u` printed nothing: {user.error}")
    return LoginPrivileges(root=user.lines[0] == "0", journal=bool(journal.lines))
