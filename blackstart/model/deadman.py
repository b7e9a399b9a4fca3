"""The dead-man timer on one host; ``blackstart.safety.deadman`` installs it there."""

from __future__ import annotations

import re
from dataclasses import dataclass

HOME = "/var/lib/blackstart"
RUN = "/run/blackstart-deadman"
"""The directory of the timers' leases. It is in memory, so that a full disk aborts no drill."""
UNIT_PREFIX = "blackstart-deadman-"
FIRED = 75
"""The exit code of a guarded command whose timer has fired (sysexits.h: ``EX_TEMPFAIL``)."""
NOT_RENEWED = 74
"""The exit code of a guarded command that could not write the lease (``EX_IOERR``)."""
_ID = re.compile(r"^[a-z0-9][a-z0-9-]{0,60}$")


@dataclass(frozen=True, slots=True)
class DeadMan:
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
    def home(self) -> str:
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

    def renewal(self) -> str:
        """Return the shell command that renews the timer's lease.

        The lease holds the uptime and the boot id: neither can be set, and a lease never outlives a
        boot. The heartbeat and a guarded command may renew it at the same moment, so each writes
        its own temporary file.
        """
        return (
            'echo "$(cat /proc/sys/kernel/random/boot_id) $(cut -d. -f1 /proc/uptime)" '
            f">{self.run}/lease.$$ && mv {self.run}/lease.$$ {self.run}/lease"
        )

    def guarding(self, command: str) -> str:
        """Wrap ``command`` so that it renews the lease first, and runs only if the timer is armed.

        Otherwise, after sleeping longer than the lease (a closed laptop), blackstart could inject a
        fault that nothing undoes. The result exits with ``FIRED`` if the timer fired before or
        during the command, and with ``NOT_RENEWED``, without running the command, if the lease
        cannot be written.
        """
        armed = f"[ -e {self.run}/lease ] && ! [ -e {self.run}/fired ]"
        return (
            f"if {armed}; then {{ {self.renewal()}; }} || exit {NOT_RENEWED}; "
            f"else exit {FIRED}; fi; "
            f"{{ {command}; }} || exit $?; if {armed}; then :; else exit {FIRED}; fi"
        )
