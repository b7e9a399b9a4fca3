"""The way back from an upgrade of a host: an earlier kernel, and a snapshot of its root."""

from __future__ import annotations

import shlex
from dataclasses import dataclass

from pydantic import TypeAdapter

from blackstart.model.observed import Observed, Record
from blackstart.upgrades.system_state import SystemState

SNAPSHOT_MIB = range(1024, 8192 + 1)
"""For a thick LVM snapshot: the least that holds an upgrade, and the most that is asked for."""


class BootMenu(Record):
    """The ids of the entries of GRUB and of the Boot Loader Specification, by kernel release.

    ``unified`` are unified kernel images. ``synced``: proxmox-boot-tool copies kernels to the boot
    partitions. ``tools`` are the installed programs that choose an entry or upgrade packages.
    """

    loaders: tuple[str, ...]
    tools: tuple[str, ...]
    synced: bool
    grub: dict[str, str]
    entries: dict[str, str]
    unified: tuple[str, ...]


class Root(Record):
    """The root's file system or kind of volume, and its newest ``snapshot``.

    ``free_mib`` is left in its volume group. ``plain_boot``: GRUB can write to /boot.
    """

    kind: str
    volume: str
    snapshot: str = ""
    snapper: bool = False
    free_mib: int = 0
    plain_boot: bool = True


class HostReading(Record):
    """All that ``verify`` reads of a host before and after an upgrade."""

    state: SystemState
    menu: Observed[BootMenu]
    root: Observed[Root]


READINGS: TypeAdapter[dict[str, HostReading]] = TypeAdapter(dict[str, HostReading])


@dataclass(frozen=True, slots=True)
class Way:
    """One way back in words, and its command.

    ``repair`` is set where there should be such a way and there is none; ``known`` is false where
    it could not be read.
    """

    text: str
    command: str = ""
    repair: str = ""
    known: bool = True

    def __str__(self) -> str:
        return f"{self.text}: {self.command}" if self.command else self.text


def kernel_way(host: HostReading, release: str) -> Way:
    """How the host boots this kernel once."""
    system, menu = host.state.system.value, host.menu.value
    if system is not None and system.container:
        return Way("the host is a container, and has no kernel of its own")
    if system is None or menu is None:
        why = host.menu.error or host.state.system.error
        return Way(f"the boot menu could not be read: {why}", known=False)
    proxmox = "proxmox-boot-tool" in menu.tools
    if not menu.loaders and not (proxmox and menu.synced):
        return Way("the host has no GRUB or systemd-boot menu that offers an earlier kernel")
    if system.kernels and release not in system.kernels:
        text = f"kernel {release}, which is known to boot, is no longer installed"
        return Way(
            text, repair=f"reinstall that kernel, or reboot first to test {system.kernels[-1]}"
        )
    if proxmox:
        pin = f"proxmox-boot-tool kernel pin {shlex.quote(release)} --next-boot"
        refresh = " && proxmox-boot-tool refresh" if menu.synced else ""
        return Way(f"boot kernel {release} once", pin + refresh)
    plain = host.root.value is None or host.root.value.plain_boot
    by_grub = "systemd-boot" not in menu.loaders
    return _by_grub(menu, release, plain=plain) if by_grub else _by_systemd_boot(menu, release)


def _by_systemd_boot(menu: BootMenu, release: str) -> Way:
    entry = menu.entries.get(release) or next((it for it in menu.unified if release in it), "")
    if entry:
        return Way(f"boot kernel {release} once", f"bootctl set-oneshot {shlex.quote(entry)}")
    return Way(f"systemd-boot has no entry for kernel {release}; list its entries", "bootctl list")


def _by_grub(menu: BootMenu, release: str, *, plain: bool) -> Way:
    grub = "grub2" if "grub2-reboot" in menu.tools else "grub"
    known = menu.entries if "bls" in menu.loaders else menu.grub
    entry = known.get(release, "").removesuffix(".conf")
    if not known:
        return Way("GRUB's menu entries do not name their kernels; choose one at the console")
    if not entry:
        image = shlex.quote(f"/lib/modules/{release}/vmlinuz")
        repair = f"{grub}-mkconfig -o /boot/{grub}/grub.cfg"
        if "bls" in menu.loaders:
            repair = f"kernel-install add {shlex.quote(release)} {image}"
        return Way(f"GRUB's menu does not offer kernel {release}", repair=repair)
    # GRUB cannot write to LVM, RAID, ZFS or btrfs, so it does not forget the choice there.
    how = "once" if plain else f"until you run `{grub}-editenv - unset next_entry`"
    return Way(f"boot kernel {release} {how}", f"{grub}-reboot {shlex.quote(entry)}")


def snapshot_way(seen: Observed[Root], name: str) -> Way:
    """The newest snapshot of the root, and the command that makes one with this name."""
    root = seen.value
    if root is None:
        return Way(f"snapshots could not be read: {seen.error}", known=False)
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
        return Way(f"no snapshot: the root file system ({root.kind}) is not on ZFS, btrfs or LVM")
    has = f"its newest snapshot is {root.snapshot}" if root.snapshot else "it has no snapshot"
    full = "" if commands[root.kind] else ", and its volume group has no space for a new one"
    return Way(f"the root file system is on {root.kind}; {has}{full}", commands[root.kind])
