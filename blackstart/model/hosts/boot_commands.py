"""The commands that a host's custom scripts run at boot."""

from collections.abc import Iterable, Mapping

from blackstart.model.results.cause import FindingRootCause, needs_root_cause
from blackstart.model.values.observed import Record
lazy from blackstart.model.hosts.units import LoadedSystemdUnit


class BootCommand(Record):
    """One command that a script runs at boot, such as ``mount /mnt/nas``.

    ``file`` is what runs it: rc.local, a crontab with ``@reboot``, a network configuration file or
    a unit. ``words`` has only the arguments that are names or paths. The others are never read from
    the host, because they may be passwords.
    """

    file: str
    program: str
    words: tuple[str, ...]


class BootJob(Record):
    """An ``@reboot`` job of cron, or another job that may start a server.

    Attributes:
        number: Its position among the entries of its ``file``.
        servers: The port of each running server whose command it has, and why that command would
            fail under cron; the reason is empty if it would work.
        possible_ports: The ports of the other servers that it might start.
        has_ended: Whether cron has logged its start in this boot, and nothing of it still runs.
    """

    file: str
    number: int = 0
    servers: Mapping[str, str] = {}
    possible_ports: tuple[str, ...] = ()
    has_ended: bool = False


ONLY_ROOT = ("/var/spool/cron", "/var/spool/cron/crontabs")
"""The crontab directories, which ``find_script_with_computed_argument`` returns if the login may
not read them.
"""
STARTS = ("start", "restart", "reload-or-restart", "try-restart", "--now")


def is_unit_started_by_boot_script(
    commands: Iterable[BootCommand], units: Iterable[LoadedSystemdUnit], name: str
) -> bool:
    """Return whether a boot script starts the unit ``name``, as with ``systemctl start web``."""
    started = [act for act in commands if {*act.words} & {*STARTS}]
    names = (name, name.removesuffix(".service"))
    return any(
        find_boot_script_running(started, units, program, *names)
        for program in ("systemctl", "service")
    )


def find_boot_script_running(
    commands: Iterable[BootCommand],
    units: Iterable[LoadedSystemdUnit],
    program: str,
    *arguments: str,
) -> str:
    """Return the boot script that runs ``program`` with any of these arguments, or ""."""
    found = (
        act.file
        for act in commands_run_at_boot(commands, units)
        if act.program == program and {*act.words} & {*arguments}
    )
    return next(found, "")


def commands_run_at_boot(
    commands: Iterable[BootCommand], units: Iterable[LoadedSystemdUnit]
) -> tuple[BootCommand, ...]:
    """Return the commands that run at boot, omitting those of units that nothing starts."""
    off = {
        name
        for unit in units
        if not (unit.wanted_by or unit.triggered_by)
        for name in (unit.file, unit.name)
    }
    # What an override adds belongs to its unit: NAME.service.d/override.conf.
    return tuple(
        act for act in commands if not {act.file, act.file.split("/")[-2].removesuffix(".d")} & off
    )


def unreadable_crontab_cause(script: str, host: str) -> FindingRootCause | None:
    """Return "needs root" as the cause if ``script`` is a crontab directory, else ``None``."""
    return needs_root_cause(host) if script in ONLY_ROOT else None


def find_script_with_computed_argument(
    commands: Iterable[BootCommand], units: Iterable[LoadedSystemdUnit], *programs: str
) -> str:
    """Return a boot script that runs one of these programs on a computed argument; empty if none.

    Examples are ``mount "$DISK"`` and ``docker start $(docker ps -aq)``.
    """
    found = commands_run_at_boot(commands, units)
    places = {act.file for act in found if act.program == "cd" and act.words}
    lost = {act.file for act in found if act.program == "cd" and not act.words}
    for act in found:
        said = [word for word in act.words if not word.startswith("-")]
        if act.program not in programs:
            continue
        if act.program == "mount":
            blind = not any(word.startswith("/") for word in said) and "-a" not in act.words
        elif "compose" in (*said, act.program.removeprefix("docker-")):
            named_here = any(word.startswith("/") for word in said) or act.file in places - lost
            blind = "up" in said and not named_here
        else:
            blind = len(said) == 1 and said[0] in (*STARTS, "run")
        if blind:
            return act.file
    return ""
