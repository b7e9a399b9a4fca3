"""The dead-man timer on one host; ``blackstart.drills.safety.deadman`` installs it there."""

import re
from dataclasses import dataclass

HOME = "/var/lib/blackstart"
RUN = "/run/blackstart-deadman"
"""The directory of the timers' leases. It is in memory, so that a full disk aborts no drill."""
START_RECORDS = f"{RUN}/.starts"
"""The directory in which an undo counts its attempts to start each service."""
UNIT_PREFIX = "blackstart-deadman-"
FIRED = 75
"""The exit code of a guarded command whose timer has fired (sysexits.h: ``EX_TEMPFAIL``)."""
NOT_RENEWED = 74
"""The exit code of a guarded command that could not write the lease (``EX_IOERR``)."""
_ID = re.compile(r"^[a-z0-9][a-z0-9-]{0,60}$")


@dataclass(frozen=True, slots=True)
class DeadManTimer:
    """A timer on a host that undoes a fault after ``lease_s`` seconds without renewal.

    Raises ``ValueError`` for an id that is not safe in a path or a unit name.
    """

    id: str
    host: str
    lease_s: int

    def __post_init__(self) -> None:
        if not _ID.fullmatch(self.id):
            raise ValueError(
                f"{self.id!r} is not a valid id for a dead-man timer; use lower-case letters, "
                "digits and hyphens"
            )

    @property
    def persistent_directory(self) -> str:
        """The timer's persistent directory on the target."""
        return f"{HOME}/{self.id}"

    @property
    def run(self) -> str:
        """The timer's directory on the target for files that a reboot clears."""
        return f"{RUN}/{self.id}"

    @property
    def unit(self) -> str:
        """The name of the timer's systemd units, without the suffix."""
        return f"{UNIT_PREFIX}{self.id}"

    def renewal_command(self) -> str:
        """Return the shell command that postpones the dead-man timer by rewriting its lease file.

        The file holds the boot id and the uptime rather than a date: nobody can set those, and the
        lease cannot outlive a boot. It is written through a temporary file for each process,
        because the heartbeat and a fault's command may renew it at the same moment.
        """
        return (
            'echo "$(cat /proc/sys/kernel/random/boot_id) $(cut -d. -f1 /proc/uptime)" '
            f">{self.run}/lease.$$ && mv {self.run}/lease.$$ {self.run}/lease"
        )

    def describe_unwritten_lease(self) -> str:
        """Return the error message for the exit code ``NOT_RENEWED``."""
        return (
            f"{self.host}: the dead-man timer could not be renewed, because {RUN} is full or "
            "read-only"
        )

    def guarding(self, command: str) -> str:
        """Wrap ``command`` so that it runs only if the dead-man timer is still armed.

        The wrapper renews the timer first. Without it, blackstart could wake from a long sleep (a
        closed laptop) and inject a fault that nothing would undo.

        The wrapper exits with ``FIRED`` if the timer fired before or during the command. If the
        renewal fails, it exits with ``NOT_RENEWED`` without running the command.
        """
        armed = f"[ -e {self.run}/lease ] && ! [ -e {self.run}/fired ]"
        return (
            f"if {armed}; then {{ {self.renewal_command()}; }} || exit {NOT_RENEWED}; "
            f"else exit {FIRED}; fi; "
            f"{{ {command}; }} || exit $?; if {armed}; then :; else exit {FIRED}; fi"
        )
