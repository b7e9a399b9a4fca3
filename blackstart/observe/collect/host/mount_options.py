"""Let the kernel validate the options in fstab, without mounting anything."""

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.model.hosts.fstab import STRICT_TYPES
from blackstart.model.hosts.storage import RejectedMountOption
from blackstart.observe.collect.host.subject import Lines

_SH = ShellScriptFile(__file__)
_REJECTED = {"rejected": True, "unchecked": False}
MOUNT_OPTIONS = shell_section(
    "mount_options",
    8,
    _SH("mount_options", TYPES="|".join(STRICT_TYPES)),
    source="options of /etc/fstab, parsed by the kernel (fsconfig)",
)


def read_mount_options(lines: Lines) -> tuple[RejectedMountOption, ...]:
    """Parse the rejected or unchecked fstab options from ``STATE LINE NAME`` lines.

    Raises ``ValueError`` or ``KeyError``.
    """
    return tuple(
        RejectedMountOption(line=int(number), name=name, rejected=_REJECTED[state])
        for state, number, name in map(str.split, lines)
    )
