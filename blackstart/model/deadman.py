"""One armed undo on one host; ``blackstart.safety.deadman`` installs it there."""

from __future__ import annotations

import re
from dataclasses import dataclass

HOME = "/var/lib/blackstart"
RUN = "/run/blackstart-deadman"
"""Where leases are: in memory, so that a full or read-only disk aborts no healthy drill."""
UNIT_PREFIX = "blackstart-deadman-"
FIRED = 75
"""Exit code of a guarded command whose dead-man has fired (sysexits.h: ``EX_TEMPFAIL``)."""
NOT_RENEWED = 74
"""Exit code where the lease could not be written (``EX_IOERR``)."""
_ID = re.compile(r"^[a-z0-9][a-z0-9-]{0,60}$")


@dataclass(frozen=True, slots=True)
class DeadMan:
    """``lease_s``: seconds without renewal after which it fires.

    Raises ``ValueError`` for an id that could not be part of a path and a unit's name.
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
        """Its directory on the target."""
        return f"{HOME}/{self.id}"

    @property
    def run(self) -> str:
        """Its directory on the target for files that end with the boot."""
        return f"{RUN}/{self.id}"

    @property
    def unit(self) -> str:
        """Its units' name, without the suffix."""
        return f"{UNIT_PREFIX}{self.id}"

    def renewal(self) -> str:
        """The line that renews its lease.

        By uptime and boot id: neither can be set, and a lease never outlives a boot. The heartbeat
        and a guarded command may renew it at the same moment: each writes a file of its own.
        """
        return (
            'echo "$(cat /proc/sys/kernel/random/boot_id) $(cut -d. -f1 /proc/uptime)" '
            f">{self.run}/lease.$$ && mv {self.run}/lease.$$ {self.run}/lease"
        )

    def guarding(self, command: str) -> str:
        """``command``, run only while this dead-man is armed, with the lease renewed just before.

        A harness that slept longer than its lease (a closed laptop) would otherwise inject a fault
        that nothing undoes. Exits with ``FIRED`` when the dead-man has fired, before or meanwhile,
        and with ``NOT_RENEWED``, without running the command, when the lease cannot be written.
        """
        armed = f"[ -e {self.run}/lease ] && ! [ -e {self.run}/fired ]"
        return (
            f"if {armed}; then {{ {self.renewal()}; }} || exit {NOT_RENEWED}; "
            f"else exit {FIRED}; fi; "
            f"{{ {command}; }} || exit $?; if {armed}; then :; else exit {FIRED}; fi"
        )
