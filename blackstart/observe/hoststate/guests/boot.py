"""Judge the boot of a virtual machine from what its hypervisor can see.

No single counter proves a boot: a PXE loop sends frames, and an initramfs has read the disk. So a
machine has booted if it shows an operating system, and every sign that it showed before.

A reply at any address of the machine's NICs counts as a sign, so this test does not detect that its
address has changed. ``inside`` compares its ports, which an emergency mode does not open.
"""

from collections.abc import Collection
from enum import Enum

from blackstart.observe.hoststate.guests import commands
from blackstart.observe.hoststate.guests.model import GuestActivity, GuestState
from blackstart.runtime.redaction import quote_log
lazy from blackstart.observe.hoststate.guests.boot_errors import find_guest_dead_end
lazy from blackstart.observe.hoststate.guests.pair import GuestBeforeAfter

NOT_BOOTED = "not booted"
FIRMWARE_S = 60
"""The time that firmware and a boot menu may take, and after which an error screen is final."""
BOOT_S = 180
"""For how long a machine that has loaded a kernel counts as still starting."""
KERNEL_BYTES = 2 << 20
"""More than firmware reads in search of a boot loader."""
WRITTEN_BYTES = 128 << 10
"""More than firmware or a check of a clean file system writes."""
MOUNT_BYTES = 4 << 10
"""What a read-write mount writes at least; GRUB saves 1 KiB."""
MARGIN = 2
"""By which factor a counter must have exceeded its threshold to be expected again."""


class GuestOsLivenessSignal(Enum):
    """A sign of a running operating system; its value describes its absence."""

    READS = "it has not loaded a kernel from its disks"
    FRAMES = "it has sent no network frame"
    DRIVER = "no driver has set up its NIC"
    WRITES = "it has not written to its disks"
    AGENT = "its guest agent is not connected"
    ADDRESS = "it does not answer at its address"


def _signs(activity: GuestActivity, factor: int = 1) -> dict[GuestOsLivenessSignal, bool]:
    """Return whether each sign that can be observed is present."""
    counters = {
        GuestOsLivenessSignal.READS: (activity.read_bytes, KERNEL_BYTES * factor),
        GuestOsLivenessSignal.FRAMES: (activity.frames, 1),
        GuestOsLivenessSignal.DRIVER: (None if activity.frames is None else activity.nic_driver, 1),
        GuestOsLivenessSignal.WRITES: (activity.written_bytes, MOUNT_BYTES * factor),
        GuestOsLivenessSignal.AGENT: (activity.agent, 1),
        GuestOsLivenessSignal.ADDRESS: (
            None if activity.addresses is None else len(activity.addresses),
            1,
        ),
    }
    return {sign: count >= least for sign, (count, least) in counters.items() if count is not None}


def shows_system(activity: GuestActivity) -> bool:
    """Return whether a machine has done something that neither firmware nor a bare kernel does."""
    present = {sign for sign, is_present in _signs(activity).items() if is_present}
    has_network = GuestOsLivenessSignal.FRAMES in present and bool(
        present & {GuestOsLivenessSignal.READS, GuestOsLivenessSignal.DRIVER}
    )
    return (
        has_network
        or GuestOsLivenessSignal.AGENT in present
        or (activity.written_bytes or 0) >= WRITTEN_BYTES
    )


def missing_signs(
    old: GuestState, new: GuestState, floating: Collection[str] = ()
) -> list[GuestOsLivenessSignal]:
    """Return the signs that a machine showed before, and is seen not to show now."""
    before, after = _signs(old.activity, MARGIN), _signs(new.activity)
    missing = [
        sign for sign in GuestOsLivenessSignal if before.get(sign) and after.get(sign) is False
    ]
    excused = (
        set()
        if {*(old.activity.addresses or ())} - {*floating}
        else {GuestOsLivenessSignal.ADDRESS}
    )
    if new.activity.agent or new.activity.resumed:
        excused |= {
            GuestOsLivenessSignal.READS,
            GuestOsLivenessSignal.DRIVER,
            GuestOsLivenessSignal.WRITES,
        }
    if new.activity.resumed:
        excused.add(GuestOsLivenessSignal.FRAMES)
    # A new process may have another NIC model. The old one keeps its counters when it is reset.
    if (
        new.process != old.process
        and after.get(GuestOsLivenessSignal.WRITES)
        and after.get(GuestOsLivenessSignal.FRAMES)
    ):
        excused.add(GuestOsLivenessSignal.DRIVER)
    return [sign for sign in missing if sign not in excused]


def has_booted(old: GuestState, new: GuestState, floating: Collection[str] = ()) -> bool:
    """Return whether a machine shows an operating system, and every sign that it did before."""
    is_up = shows_system(new.activity) or new.activity.resumed
    return is_up and not missing_signs(old, new, floating)


def compare_boot(pair: GuestBeforeAfter) -> bool:
    """Record a machine whose boot has failed or was not seen. Return whether it is up."""
    old, new, floating = pair.old, pair.new, pair.comparison.rules.floating
    missing = missing_signs(old, new, floating)
    if has_booted(old, new, floating) or not (pair.has_restarted or missing):
        return True
    if _report_dead_end(pair, missing):
        return False
    if _is_up_without(new, missing) or old.has_login:  # a login that fails is reported by itself
        return True
    reasons, fix = _describe(old, missing), commands.inspect_boot(new)
    start_s = FIRMWARE_S if GuestOsLivenessSignal.READS in missing else BOOT_S
    if _is_conclusive(old, new, missing):
        verb = "is not back as before" if shows_system(new.activity) else "has not booted"
        # A sign that varies between the reads of a baseline must not excuse the whole guest.
        item = "" if pair.has_restarted else "signs"
        problem = pair.problem(
            f"runs, but {verb}: {reasons}", item, fix=fix, after=NOT_BOOTED, kind=NOT_BOOTED
        )
        pair.add_due(problem, start_s)
        return False
    reasons = reasons or "its hypervisor sees no sign of an operating system"
    if new.screen and new.screen.line:
        reasons += f"; its screen shows {quote_log(new.screen.line)}, as it may have before"
    pair.comparison.unread.append(
        pair.problem(
            f"runs, but its boot was not seen: {reasons}",
            "boot",
            fix="check its console; a guest agent or an ssh login would prove its next boot",
            final=not (pair.is_younger_than(start_s) or missing or shows_system(old.activity)),
        )
    )
    return False


def _report_dead_end(pair: GuestBeforeAfter, missing: Collection[GuestOsLivenessSignal]) -> bool:
    """Record a screen that shows a failed boot, unless the machine may have shown it before."""
    screen = pair.new.screen
    dead_end = find_guest_dead_end(screen.line) if screen else None
    if screen is None or dead_end is None:
        return False
    if pair.old.manager and not (missing or shows_system(pair.old.activity)):
        return False
    text = f"runs, but has not booted: {dead_end.text} ({quote_log(screen.line)})"
    if screen.file:
        text += f"; its screen is in {screen.file}"
    boots_from_network = dead_end.in_firmware and GuestOsLivenessSignal.READS not in missing
    is_final = not (dead_end.may_end or boots_from_network)
    fix = commands.inspect_boot(pair.new)
    problem = pair.problem(text, fix=fix, after=NOT_BOOTED, kind=NOT_BOOTED, final=is_final)
    pair.add_due(problem, FIRMWARE_S)
    return True


def _is_up_without(guest: GuestState, missing: Collection[GuestOsLivenessSignal]) -> bool:
    """Return whether other evidence makes up for the missing signs, as in a quiet appliance."""
    if guest.screen and guest.screen.has_login_prompt:
        return {*missing} <= {GuestOsLivenessSignal.WRITES, GuestOsLivenessSignal.DRIVER}
    answers = bool(guest.activity.addresses) and shows_system(guest.activity)
    return answers and guest.screen is not None and {*missing} == {GuestOsLivenessSignal.WRITES}


def _is_conclusive(
    old: GuestState, new: GuestState, missing: Collection[GuestOsLivenessSignal]
) -> bool:
    """Return whether the missing signs show a failure. An idle system may lack one counter."""
    if not shows_system(old.activity):
        return GuestOsLivenessSignal.READS in missing
    if {GuestOsLivenessSignal.AGENT, GuestOsLivenessSignal.ADDRESS} & {*missing} or len(
        missing
    ) > 1:
        return True
    return bool(
        {GuestOsLivenessSignal.READS, GuestOsLivenessSignal.DRIVER} & {*missing}
    ) and not shows_system(new.activity)


def _describe(old: GuestState, missing: Collection[GuestOsLivenessSignal]) -> str:
    addresses = ", ".join(old.activity.addresses or ())
    return ", and ".join(
        f"{sign.value} ({addresses})" if sign is GuestOsLivenessSignal.ADDRESS else sign.value
        for sign in missing
        if sign in [*missing][:2] or sign is GuestOsLivenessSignal.AGENT
    )
