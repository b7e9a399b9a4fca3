"""Find the directories with files that a boot deletes, and when those files were written."""

from blackstart.drivers.sections import ShellScriptFile, UnexpectedOutputError, shell_section
from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.model.hosts.unsaved import VolatileDirectory
from blackstart.observe.collect.host.subject import HostFactTopic, Lines


def parse_volatile_directories(lines: Lines) -> tuple[VolatileDirectory, ...]:
    """Parse the output of ``volatile_files.sh``. Raises ``ValueError``."""
    found, booted, uptime_s = [], 0.0, 0.0
    for line in lines:
        match line.split(" ", 3):
            case ["clock", now, uptime]:
                # BusyBox does not expand %N.
                uptime_s = float(uptime)
                booted = float(now.rstrip("%N")) - uptime_s
            case ["directory", oldest, newest, path]:
                first_s, last_s = float(oldest) - booted, float(newest) - booted
                found.append(
                    VolatileDirectory(path=path, first_s=first_s, last_s=last_s, uptime_s=uptime_s)
                )
            case _:
                raise UnexpectedOutputError.quoting(line)
    return tuple(found)


VOLATILE_FILES = HostFactTopic(
    lambda reader: {
        "directories_wiped_at_boot": reader.fact("volatile_files", parse_volatile_directories)
    },
    (
        shell_section(
            "volatile_files",
            8,
            ShellScriptFile(__file__)("volatile_files", CANARY=CANARY_PREFIX),
            source="find in /tmp, /run and each tmpfs",
        ),
    ),
)
