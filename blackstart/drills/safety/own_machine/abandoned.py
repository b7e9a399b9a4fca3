"""Close a reboot drill of this machine whose second half has left no result.

Every command starts with this, so it imports little unless a drill is open.
"""

from contextlib import suppress
lazy import subprocess

from blackstart.drills.safety.state_directory import machine_directory
from blackstart.errors import UsageError
from blackstart.runtime.invocation import module_command
lazy from blackstart.drills.safety.open_drills import own_drills_awaiting_second_half

SECOND_HALF = "blackstart.cli.second_half"
"""The module that finishes a drill after the boot, or closes it."""
_STANDARD_ERROR = 2


def close_abandoned_reboots() -> None:
    """Close each such drill as unproven, and say why on standard error."""
    with suppress(UsageError, OSError):  # a command that needs the directory reports this
        if any(machine_directory().glob("*.open")):
            for directory in own_drills_awaiting_second_half(machine_directory()):
                command = module_command(SECOND_HALF, "--close", str(directory))
                subprocess.run(command, stdout=_STANDARD_ERROR, check=False)
