"""Install, query and remove systemd timers on this machine.

Root uses the system's service manager; any other user uses their own (``systemctl --user``).
"""

import os
import pwd
import re
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from blackstart.errors import Unproven, UsageError
from blackstart.linux.systemd import escape_specifiers, parse_properties, quote_argument
from blackstart.model.hosts.units import TRUENAS_MIDDLEWARE_UNIT
from blackstart.model.repairs.units import enable_linger
from blackstart.pace import paced
from blackstart.runtime.failures import describe_failure

TIMEOUT_S = paced(30.0)
RUNTIME_DIRECTORY = Path("/run/systemd/system")
"""This directory exists only if systemd is running (sd_booted(3))."""
PACKAGED_UNITS = Path("/usr/lib/systemd/system")
LINGER_DIRECTORY = Path("/var/lib/systemd/linger")
"""Has a file for each user whose service manager runs without a login."""


def is_running() -> bool:
    """Return whether systemd manages this machine."""
    return RUNTIME_DIRECTORY.is_dir()


def find_timer_obstacle() -> str:
    """Return why no timer can be installed on this machine, or else an empty string."""
    if not is_running():
        return "this machine does not run systemd"
    directory = unit_directory()
    existing = next(path for path in (directory, *directory.parents) if os.path.lexists(path))
    return "" if os.access(existing, os.W_OK) else f"{existing} is read-only"


def update_warning(directory: str, command: Sequence[str]) -> str:
    """Return a warning if system updates delete the timers; ``command`` does a timer's work."""
    if os.geteuid() != 0 or not (PACKAGED_UNITS / TRUENAS_MIDDLEWARE_UNIT).exists():
        return ""
    return (
        "each TrueNAS update deletes this timer; add it again afterwards, or replace it with a job "
        "in System > Advanced Settings > Cron Jobs, which updates keep: "
        f"cd {shlex.quote(directory)} && {shlex.join(command)}"
    )


def logout_warning() -> str:
    """Return a warning if the current user's timers stop at logout, or else an empty string."""
    try:
        user = pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        user = str(os.geteuid())
    if os.geteuid() == 0 or os.path.lexists(LINGER_DIRECTORY / user):
        return ""
    fix = enable_linger(user).with_sudo()
    return f"the timer stops when you log out; to keep it running: {fix}"


def unit_directory() -> Path:
    """Return the directory for the current user's unit files."""
    if os.geteuid() == 0:
        return Path("/etc/systemd/system")
    return Path(os.environ.get("XDG_CONFIG_HOME") or "~/.config").expanduser() / "systemd/user"


def unit_files(unit: str) -> tuple[Path, Path]:
    """Return the paths of the service and the timer for a unit name without a suffix."""
    return unit_directory() / f"{unit}.service", unit_directory() / f"{unit}.timer"


def is_installed(unit: str) -> bool:
    """Return whether a service or timer file with this name exists."""
    return any(map(os.path.lexists, unit_files(unit)))


def format_start(command: Sequence[str]) -> str:
    """Return the lines of a service that run a command.

    A shell starts it, because SELinux does not let systemd execute a file in a home directory.
    """
    arguments = " ".join(map(quote_argument, ["-c", 'exec "$@"', "sh", *command]))
    return f"ExecStart=/bin/sh {arguments}\nSyslogIdentifier=blackstart"


def format_timer(description: str, calendar: str, jitter_s: int = 0) -> str:
    """Return the text of a timer file. A run that was missed is started at the next boot."""
    return f"""\
[Unit]
Description={description}

[Timer]
OnCalendar={escape_specifiers(calendar)}
RandomizedDelaySec={jitter_s}
Persistent=true

[Install]
WantedBy=timers.target
"""


def install_timer(unit: str, service_text: str, timer_text: str) -> None:
    """Write a service and its timer, and start the timer. Remove both if that fails.

    Raises ``Unproven`` with systemd's error message.
    """
    files = unit_files(unit)
    try:
        for file, text in zip(files, (service_text, timer_text), strict=True):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        systemctl("daemon-reload")
        _reset_unit_state(unit)  # earlier units of this name may have been deleted by hand
        systemctl("enable", "--now", files[1].name)
    except BaseException:
        remove_timer(unit)
        raise


def remove_timer(unit: str) -> None:
    """Stop a timer and delete it and its service. A service that is running is left to finish."""
    files = unit_files(unit)
    systemctl("disable", "--now", files[1].name, check=False)
    _reset_unit_state(unit)
    for file in files:
        file.unlink(missing_ok=True)
    systemctl("daemon-reload", check=False)


def _reset_unit_state(unit: str) -> None:
    """Delete the timer's ``Persistent=`` timestamp and the service's failed state.

    Both outlive the unit files. With an old timestamp, a new timer of the same name would start
    immediately to catch up on a run that it never missed.
    """
    if systemctl("clean", "--what=state", f"{unit}.timer", check=False).returncode != 0:
        # That command needs D-Bus, which minimal installations lack.
        data = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
        stamps = Path("/var/lib" if os.geteuid() == 0 else data).expanduser() / "systemd/timers"
        with suppress(OSError):
            (stamps / f"stamp-{unit}.timer").unlink()
    systemctl("reset-failed", f"{unit}.service", check=False)


def parse_next_elapse(output: str) -> datetime:
    """Parse the next time from the output of ``systemd-analyze calendar``.

    The output has the local time, and a separate line in UTC unless the time zone always equals
    UTC, whatever its name (GMT, -00). Raises ``ValueError`` if there is no next time.
    """
    line = re.search(r"\(in UTC\): (.+)", output) or re.search(
        r"Next elapse: (.+ (UTC|UCT|GMT|[+-]00))$", output, re.MULTILINE
    )
    if line is None:
        raise ValueError(output.strip() or "systemd-analyze printed nothing")
    return _parse_utc_timestamp(line[1])


def _parse_utc_timestamp(text: str) -> datetime:
    return datetime.fromisoformat(" ".join(text.split()[1:3])).replace(tzinfo=UTC)


def last_trigger_time(timer: str) -> datetime | None:
    """Return when a systemd timer last started its service, or ``None`` if that is unknown.

    For a timer that has never fired, systemd reports after a reboot when it was first started.
    """
    command = [*systemctl_prefix(), "show", "--property=LastTriggerUSec", "--value", timer]
    try:
        return _parse_utc_timestamp(_run_command(command, TZ="UTC").stdout)
    except ValueError:
        return None


def next_elapse(calendar: str, after: datetime) -> datetime:
    """Return the next time that matches a calendar expression. Raises ``UsageError`` if none."""
    base = f"--base-time=@{after.timestamp():.0f}"
    result = _run_command(["systemd-analyze", "calendar", base, "--", calendar])
    try:
        return parse_next_elapse(result.stdout)
    except ValueError as error:
        reason = (result.stderr or str(error)).strip()
        raise UsageError(
            f"--on {calendar!r}: {reason}; use the format of systemd.time(7), such as 'Sat 03:00'"
        ) from error


def elapsed_between(calendar: str, start: datetime, end: datetime) -> bool:
    """Return whether a calendar expression matches any time between ``start`` and ``end``.

    Raises ``UsageError`` for an invalid expression.
    """
    try:
        return next_elapse(calendar, start) <= end
    except UsageError:  # a single date in the past is valid, but has no next time
        next_elapse(calendar, datetime.fromtimestamp(0, UTC))
        return False


def read_properties(unit: str, *names: str) -> Mapping[str, str]:
    """Return the named properties of a unit, omitting empty ones. Raises ``Unproven``."""
    output = systemctl("show", f"--property={','.join(names)}", unit).stdout
    pairs = parse_properties(output.splitlines()).items()
    return {name: value for name, value in pairs if value not in {"", "n/a"}}


def describe_stopped_timer(unit: str) -> str:
    """Say how to start a timer if it is stopped; otherwise return an empty string."""
    with suppress(Unproven):  # under cron, the user's systemd cannot be reached
        if read_properties(f"{unit}.timer", "ActiveState").get("ActiveState") != "active":
            return f"its timer is stopped: {' '.join(systemctl_prefix())} start {unit}.timer"
    return ""


def systemctl_prefix() -> list[str]:
    """Return ``systemctl``, followed by ``--user`` unless this process is root."""
    return ["systemctl"] if os.geteuid() == 0 else ["systemctl", "--user"]


def log_command(unit: str) -> str:
    """Return the command that shows the output of a unit's last run."""
    return shlex.join(["journalctl", *systemctl_prefix()[1:], "-u", unit, "-n", "30"])


def systemctl(*arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    """Run systemctl. Raises ``Unproven`` if it cannot be run or, with ``check``, if it fails."""
    result = _run_command([*systemctl_prefix(), *arguments])
    if check and result.returncode != 0:
        reason = describe_failure(result.returncode, result.stderr)
        raise Unproven(f"systemctl {' '.join(arguments)} failed: {reason}")
    return result


def _run_command(command: list[str], **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "LC_ALL": "C", **variables}
    try:
        return subprocess.run(
            command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False, env=environment
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Unproven(f"could not run {command[0]}: {error}") from error
