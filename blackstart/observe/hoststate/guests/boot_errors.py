"""The console messages at which a boot stops."""

import re
from dataclasses import dataclass

PASSPHRASE = re.compile(r"Please unlock disk|[Ee]nter (the )?passphrase|Enter key for")


@dataclass(frozen=True, slots=True)
class StuckBootState:
    """A state from which a boot does not go on by itself.

    ``finds_no_disk``: a twin with another disk controller may get there, too.
    ``before_init``: the kernel or its initrd stops, not the host's services.
    ``in_firmware``: no boot loader has started.
    ``may_end``: the boot may go on after a timeout, or when a server answers.
    """

    pattern: str
    text: str
    finds_no_disk: bool = False
    before_init: bool = False
    in_firmware: bool = False
    may_end: bool = False


DEAD_ENDS = (
    StuckBootState(r"Kernel panic|Kernel Offset: ", "the kernel panics", before_init=True),
    StuckBootState(r"grub rescue>", "GRUB stops in its rescue shell"),
    StuckBootState(r"^grub>", "GRUB stops at its prompt"),
    StuckBootState(r"Failed to boot both default and fallback", "GRUB cannot load the kernel"),
    StuckBootState(
        r"No bootable (device|option)|^Shell>|UEFI Interactive Shell",
        "the firmware finds nothing to boot",
        in_firmware=True,
    ),
    StuckBootState(
        r"\(initramfs\)|^dracut:/#|rdsosreport", "the initrd stops in its shell", True, True
    ),
    StuckBootState(
        r"in (emergency|rescue) mode|root password for (system )?maintenance|root account is locked"
        r"|Press Enter for (system )?maintenance",
        "the boot stops in emergency mode",
    ),
    StuckBootState(r"Freezing execution", "systemd has crashed"),
)
GUEST_DEAD_ENDS = (
    *DEAD_ENDS,
    StuckBootState(
        r"Start (PXE|HTTP Boot) over IPv[46]|PXE-E\d\d|iPXE>|Nothing to boot"
        r"|Configuring \(net\d[ \w:]*\)",
        "the firmware tries to boot from the network",
        in_firmware=True,
        may_end=True,
    ),
    StuckBootState(
        r"Boot failed|Missing operating system|Boot error|BOOTMGR is missing|not a bootable disk",
        "the firmware cannot boot from the disk",
        in_firmware=True,
        may_end=True,
    ),
    StuckBootState(r"^mountroot>", "the kernel finds no root file system"),
    StuckBootState(r"emergency recovery shell", "the initrd stops in its shell"),
    StuckBootState(PASSPHRASE.pattern, "it waits for a passphrase", may_end=True),
)


def find_guest_dead_end(line: str) -> StuckBootState | None:
    """Return the dead end that a line of a guest's screen shows."""
    return next((end for end in GUEST_DEAD_ENDS if re.search(end.pattern, line)), None)
