"""Describe how to roll back a host's upgrade: boot an earlier kernel, or restore a snapshot."""

from __future__ import annotations

import shlex
from dataclasses import dataclass

from pydantic import TypeAdapter

from blackstart.model.hosts.races import StartupRaceDiagnosis
from blackstart.model.values.observed import Observed, Record
from blackstart.observe.hoststate.model import HostState

SNAPSHOT_MIB = range(1024, 8192 + 1)
"""The size range of a thick LVM snapshot: the minimum for an upgrade, and the most to suggest."""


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

    ``free_mib`` is the free space in its volume group. ``plain_boot`` means that GRUB can write to
    /boot.
    """

    kind: str
    volume: str
    snapshot: str = ""
    snapper: bool = False
    free_mib: int = 0
    plain_boot: bool = True


class HostUpgradeFacts(Record):
    """Everything that ``verify`` reads from a host before and after an upgrade."""

    state: HostState
    menu: Observed[BootMenu]
    root: Observed[RootVolume]
    logs: dict[str, list[str]] = {}  # noqa: RUF012 - pydantic copies it
    races: dict[str, StartupRaceDiagnosis] = {}  # noqa: RUF012
    """The log of each unit or container that has lost something in the upgrade."""


READINGS: TypeAdapter[dict[str, HostUpgradeFacts]] = TypeAdapter(dict[str, HostUpgradeFacts])


@dataclass(frozen=True, slots=True)
class RollbackOption:
    """One rollback option: a description and its command.

    ``repair`` is the fix if the option should exist but does not. ``known`` is false if it could
    not be read.
    """

    text: str
    command: str = ""
    repair: str = ""
    known: bool = True

    def __str__(self) -> str:
        return f"{self.text}: {self.command}" if self.command else self.text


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
        pin = f"proxmox-boot-tool kernel pin {shlex.quote(release)} --next-boot"
        refresh = " && proxmox-boot-tool refresh" if menu.synced else ""
        return RollbackOption(f"boot kernel {release} once", pin + refresh)
    plain = host.root.value is None or host.root.value.plain_boot
    by_grub = "systemd-boot" not in menu.loaders
    return (
        _grub_rollback(menu, release, plain=plain)
        if by_grub
        else _systemd_boot_rollback(menu, release)
    )


def _systemd_boot_rollback(menu: BootMenu, release: str) -> RollbackOption:
    entry = menu.entries.get(release) or next((it for it in menu.unified if release in it), "")
    if entry:
        return RollbackOption(
            f"boot kernel {release} once", f"bootctl set-oneshot {shlex.quote(entry)}"
        )
    return RollbackOption(
        f"systemd-boot has no entry for kernel {release}; list its entries", "bootctl list"
    )


def _grub_rollback(menu: BootMenu, release: str, *, plain: bool) -> RollbackOption:
    grub = "grub2" if "grub2-reboot" in menu.tools else "grub"
    known = menu.entries if "bls" in menu.loaders else menu.grub
    entry = known.get(release, "").removesuffix(".conf")
    if not known:
        return RollbackOption(
            "GRUB's menu entries do not name their kernels; choose an entry at the console"
        )
    if not entry:
        image = shlex.quote(f"/lib/modules/{release}/vmlinuz")
        repair = f"{grub}-mkconfig -o /boot/{grub}/grub.cfg"
        if "bls" in menu.loaders:
            repair = f"kernel-install add {shlex.quote(release)} {image}"
        return RollbackOption(f"GRUB's menu does not offer kernel {release}", repair=repair)
    # GRUB cannot write to LVM, RAID, ZFS or btrfs, so there the selection persists.
    how = "once" if plain else f"until you run `{grub}-editenv - unset next_entry`"
    return RollbackOption(f"boot kernel {release} {how}", f"{grub}-reboot {shlex.quote(entry)}")


def snapshot_rollback(seen: Observed[RootVolume], name: str) -> RollbackOption:
    """Describe the root's newest snapshot, with the command that creates one called ``name``."""
    root = seen.value
    if root is None:
        return RollbackOption(f"snapshots could not be read: {seen.error}", known=False)
    volume = shlex.quote(root.volume)
    size = min(root.free_mib, SNAPSHOT_MIB[-1])
    commands = {
        "zfs": f"zfs snapshot -r {shlex.quote(f'{root.volume}@{name}')}",
        "btrfs": f"snapper create -d {name}"
        if root.snapper
        else f"btrfs subvolume snapshot -r / /.{name}",
        "thin LVM": f"lvcreate -s -n {name} {volume}",
        "LVM": f"lvcreate -s -n {name} -L {size}m {volume}" if size in SNAPSHOT_MIB else "",
    }
    if root.kind not in commands:
        return RollbackOption(
            f"no snapshot: the root file system ({root.kind}) is not on ZFS, btrfs or LVM"
        )
    has = f"its newest snapshot is {root.snapshot}" if root.snapshot else "it has no snapshot"
    full = "" if commands[root.kind] else ", and its volume group has no space for a new one"
    return RollbackOption(
        f"the root file system is on {root.kind}; {has}{full}", commands[root.kind]
    )
