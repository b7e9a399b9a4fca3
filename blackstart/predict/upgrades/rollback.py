"""Describe how to roll back a host's upgrade: boot an earlier kernel, or restore a snapshot."""

from dataclasses import dataclass

from pydantic import TypeAdapter

from blackstart.model.hosts.races import StartupRaceDiagnosis
from blackstart.model.values.observed import Observed, Record
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.updates.changes import SoftwareUpdate
from blackstart.observe.hoststate.updates.software import InstalledSoftware

MIN_SNAPSHOT_MIB = 1024
"""The space that a thick LVM snapshot needs for an upgrade."""


class BootMenu(Record):
    """A host's boot menu: the GRUB and Boot Loader Specification entry ids, by kernel release.

    ``unified`` lists unified kernel images. ``synced`` means that proxmox-boot-tool copies kernels
    to the boot partitions. ``tools`` are the installed programs that select an entry or upgrade
    packages.
    """

    loaders: tuple[str, ...]
    tools: tuple[str, ...]
    synced: bool
    grub: dict[str, str]
    entries: dict[str, str]
    unified: tuple[str, ...]


class RootVolume(Record):
    """A host's root volume: its file system or volume type, and its newest ``snapshot``.

    ``free_mib`` is the free space in its volume group.
    """

    kind: str
    volume: str
    snapshot: str = ""
    free_mib: int = 0


class HostUpgradeFacts(Record):
    """Everything that ``verify`` reads from a host before and after an upgrade."""

    state: HostState
    menu: Observed[BootMenu]
    root: Observed[RootVolume]
    logs: dict[str, list[str]] = {}  # noqa: RUF012 - pydantic copies it
    """The log of each unit or container that has lost something in the upgrade."""
    races: dict[str, StartupRaceDiagnosis] = {}  # noqa: RUF012
    software: InstalledSoftware = InstalledSoftware()
    updates: tuple[SoftwareUpdate, ...] = ()


READINGS: TypeAdapter[dict[str, HostUpgradeFacts]] = TypeAdapter(dict[str, HostUpgradeFacts])


@dataclass(frozen=True, slots=True)
class RollbackOption:
    """The description of one rollback option.

    ``repair`` is the fix if the option should exist but does not. ``known`` is false if it could
    not be read.
    """

    text: str
    is_available: bool = False
    repair: str = ""
    known: bool = True


def kernel_rollback(host: HostUpgradeFacts, release: str) -> RollbackOption:
    """Return how to boot this kernel release once on the host."""
    system, menu = host.state.system.value, host.menu.value
    if system is not None and system.container:
        return RollbackOption("the host is a container, and has no kernel of its own")
    if system is None or menu is None:
        why = host.menu.error or host.state.system.error
        return RollbackOption(f"the boot menu could not be read: {why}", known=False)
    proxmox = "proxmox-boot-tool" in menu.tools
    if not menu.loaders and not (proxmox and menu.synced):
        return RollbackOption(
            "the host has no GRUB or systemd-boot menu that offers an earlier kernel"
        )
    if system.kernels and release not in system.kernels:
        text = f"kernel {release}, which is known to boot, is no longer installed"
        return RollbackOption(
            text, repair=f"reinstall that kernel, or reboot first to test {system.kernels[-1]}"
        )
    if proxmox:
        text = f"boot kernel {release} once, from the boot menu or by pinning it for the next boot"
        return RollbackOption(text, is_available=True)
    describe = _systemd_boot_rollback if "systemd-boot" in menu.loaders else _grub_rollback
    return describe(menu, release)


def _systemd_boot_rollback(menu: BootMenu, release: str) -> RollbackOption:
    entry = menu.entries.get(release) or next((it for it in menu.unified if release in it), "")
    if entry:
        return RollbackOption(
            f"boot kernel {release} once, with systemd-boot's entry {entry}", is_available=True
        )
    return RollbackOption(
        f"systemd-boot has no entry for kernel {release}; list its entries: bootctl list"
    )


def _grub_rollback(menu: BootMenu, release: str) -> RollbackOption:
    known = menu.entries if "bls" in menu.loaders else menu.grub
    entry = known.get(release, "").removesuffix(".conf")
    if not known:
        return RollbackOption(
            "GRUB's menu entries do not name their kernels; choose an entry at the console"
        )
    if not entry:
        repair = "regenerate GRUB's configuration"
        if "bls" in menu.loaders:
            repair = f"reinstall kernel {release}, which adds its entry to /boot/loader/entries"
        return RollbackOption(f"GRUB's menu does not offer kernel {release}", repair=repair)
    return RollbackOption(
        f"boot kernel {release} once, with GRUB's entry {entry}", is_available=True
    )


def snapshot_rollback(seen: Observed[RootVolume]) -> RollbackOption:
    """Describe the root's newest snapshot, and whether a new one can be taken."""
    root = seen.value
    if root is None:
        return RollbackOption(f"snapshots could not be read: {seen.error}", known=False)
    if root.kind not in ("zfs", "btrfs", "thin LVM", "LVM"):
        return RollbackOption(
            f"no snapshot: the root file system ({root.kind}) is not on ZFS, btrfs or LVM"
        )
    has = f"its newest snapshot is {root.snapshot}" if root.snapshot else "it has no snapshot"
    has_space = root.kind != "LVM" or root.free_mib >= MIN_SNAPSHOT_MIB
    full = "" if has_space else ", and its volume group has no space for a new one"
    return RollbackOption(
        f"the root file system is on {root.kind}; {has}{full}", is_available=has_space
    )
