"""Would a host boot, with which kernel, and could a person log in if it did not?

Reads /boot, the first sectors of disks (BIOS only), /lib/modules, /sys/module, /etc/kernel,
grub.cfg, ``grub-probe``, the firmware's LoaderInfo, ``stat -f``, ``getent``, ``timedatectl``, both
copies of corosync.conf, and from /etc/shadow only whether root is locked.
"""

from __future__ import annotations

import re
from ipaddress import ip_address

import pytest

from blackstart.checking import (
    HostBoots,
    HostView,
    boot_facts,
    cited,
    expect,
    has_own_kernel,
    value_of,
)
from blackstart.errors import Unproven
from blackstart.model import mounting
from blackstart.model.cause import only_root
from blackstart.model.guest_ids import cluster_members
from blackstart.model.host_boot import HostBootFacts, Kernels
from blackstart.model.host_boot_files import BootFile
from blackstart.model.inventory import Inventory
from blackstart.model.next_kernel import next_kernel

pytestmark = pytest.mark.check

MIB = 1024 * 1024
LEAST_MIB = {"/": 200, "/var": 200, "/var/lib/docker": 200, "/boot": 40, "/boot/efi": 5}
"""A boot writes logs and state; the next kernel and its initrd need space."""
LEAST_INODES_PERCENT = 2
PMXCFS = "pve-cluster.service"
BOOTED_FROM = "/boot/"
RED_HAT = re.compile(r"\.(el|fc)\d")
"""In releases of kernels of Fedora, Red Hat and their kin."""
INITRD = ("update-initramfs -c -k", "dracut --force --kver")
SEPARATE = ("/boot", "/efi", "/boot/efi")

READ_ONLY_BY_DESIGN = ("zfs", "squashfs", "erofs", "overlay")
"""The kernel never makes these read-only: a damaged pool of ZFS stands still. TrueNAS has it so,
and Fedora CoreOS has an overlay of images."""


@pytest.mark.claim(severity="critical", breaks="boot", incident="hypervisor-down")
def test_own_name_is_an_address_of_its_own(
    machine: str, host_boots: HostBoots, inventory: Inventory
) -> None:
    """The name of a Proxmox VE node resolves to an address that is up on its own interface, never
    127.*: otherwise pmxcfs hangs, and the boot with it."""
    if inventory.nodes[machine].role != "hypervisor":
        pytest.skip("no hypervisor (inventory: role)")
    facts = boot_facts(host_boots, machine)
    if machine not in cluster_members(inventory) and PMXCFS not in value_of(facts.unit_files):
        pytest.skip(f"no {PMXCFS}: no node of Proxmox VE ({facts.unit_files.source})")
    own = value_of(facts.own_name)
    up = {address for card in value_of(facts.cards) if card.up for address in card.addresses}
    plain = [address.partition("%")[0] for address in own.addresses]
    wrong = [item for item in plain if ip_address(item).is_loopback or item not in up]
    lines = [
        f"ssh {machine}: {line.where} ({line.address})"
        for line in value_of(facts.hosts_file)
        if own.name in line.names and line.address in wrong
    ]
    expect(
        bool(plain) and not wrong,
        f"{own.name} resolves to {', '.join(wrong) or 'nothing'}, which is not an address of an "
        "interface of its own that is up",
        evidence=(*lines, facts.own_name.source, facts.cards.source),
        fix=f"write this line alone for it into /etc/hosts: "
        f"{inventory.nodes[machine].address} {own.name}.{inventory.domain} {own.name}",
    )


def _kernels(boot: HostView) -> Kernels:
    """The kernels. Skips the check where only some without a release in their names are there.

    Raises ``Unproven`` where they are out of sight: on a /boot that is mounted for updates alone,
    or where no boot loader says that it needs any there.
    """
    kernels, facts = boot.kernels, boot.facts
    if kernels.images:
        return kernels
    if kernels.firmware:
        pytest.skip(f"its loader takes one of {', '.join(kernels.firmware)}")
    away = [line for line in facts.fstab.value or () if line.path in SEPARATE]
    away = [it for it in away if mounting.on_top(value_of(facts.mounted), it.path) is None]
    if away:
        raise Unproven(f"{away[0].path} is not mounted ({away[0].where}), and has the kernels")
    loader = value_of(facts.loader)
    if not loader.named and not loader.grub:
        raise Unproven(f"no kernel in /boot, and no boot loader is known ({facts.loader.source})")
    return kernels


def _new_menu(file: str) -> str:
    """The command that writes this grub.cfg. Fedora and openSUSE have no update-grub."""
    return "update-grub" if file.startswith("/boot/grub/") else f"grub2-mkconfig -o {file}"


def _keeping(release: str) -> str:
    """How a boot is made to take this kernel again."""
    if release.endswith("-pve"):
        return f"proxmox-boot-tool kernel pin {release}"
    if RED_HAT.search(release):
        return f"grubby --set-default=/boot/vmlinuz-{release}"
    return "GRUB_DEFAULT=saved in /etc/default/grub, then: update-grub; grub-set-default ENTRY"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_next_kernel_is_whole(host: str, host_boots: HostBoots) -> None:
    """The next kernel to boot has its modules, and an image and initrd that are not truncated or
    corrupt.

    One that has the drivers of its root built in needs no initrd, as the running one may show.

    Notes: The next one is the pinned one, else GRUB's default, else the newest (on a Raspberry Pi,
    the newest for its board). Compressed data is decompressed at low priority; a file in an unknown
    format passes. Not checked: GRUB's own one-shot entries, copies on an EFI or firmware partition,
    and corruption within data that has no checksum (uncompressed, legacy LZ4).
    """
    boot = HostView(host_boots, host)
    boot.skip_in_container()
    kernels = _kernels(boot)
    wanted = next_kernel(kernels)
    parts = {"image": kernels.images, "initrd": kernels.initrds, "modules": kernels.modules}
    lacking = [name for name, there in parts.items() if wanted not in there]
    bare = lacking == ["initrd"] and kernels.bare
    boot.expect(
        bare or not lacking,
        f"{wanted or 'no kernel is in /boot'}: no {', no '.join(lacking)}",
        fix=f"{INITRD[bool(RED_HAT.search(wanted or ''))]} {wanted or 'RELEASE'}, or install its "
        "package again",
    )
    _expect_intact(boot, wanted)
    if bare and kernels.initrds and wanted != kernels.running:
        raise Unproven(
            f"{boot.facts.kernels.source}: {wanted} has no initrd; {kernels.running} runs "
            f"without one, {', '.join(kernels.initrds)} has one"
        )


def _expect_intact(boot: HostView, release: str | None) -> None:
    """Fail if a file of this kernel is damaged. Raises ``Unproven`` if one was not verified."""
    files = [item for item in boot.boot_files if item.release == release]
    damaged = [item for item in files if item.state == "damaged"]
    boot.expect(
        not damaged,
        "; ".join(f"the next boot loads {it.path}, and {it.reason}" for it in damaged),
        fix="check for free space (df -h /boot), then "
        + "; ".join(_rebuilding(item) for item in damaged),
    )
    if unchecked := [item for item in files if item.state in ("unchecked", "unreadable")]:
        text = "; ".join(f"{it.path} was not verified: {it.reason}" for it in unchecked)
        needs_root = any(it.state == "unreadable" for it in unchecked)
        raise Unproven(text, because=only_root(boot.host) if needs_root else None)


def _rebuilding(item: BootFile) -> str:
    """Return the instruction that replaces a damaged kernel image or initrd."""
    if item.kind == "image":
        return f"reinstall the package of kernel {item.release}"
    if "/initrd.img-" in item.path:
        return f"rebuild the initrd: update-initramfs -u -k {item.release}"
    if item.release not in item.path:
        return "rebuild the initrd: mkinitcpio -P (Alpine Linux: mkinitfs)"
    return f"rebuild the initrd: dracut --force --kver {item.release}"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_grub_image_matches_its_modules(host: str, host_boots: HostBoots) -> None:
    """On a BIOS host, GRUB's core image on the boot disk is of the same build as its modules.

    An upgrade that writes the image to the wrong disk, or to none, ends the next boot in GRUB's
    rescue shell with a missing symbol.

    Notes: Applies where the modules in /boot were written after the last boot. If only some disks
    have an old image the result is unproven, because the BIOS chooses among them.
    """
    boot = HostView(host_boots, host)
    boot.skip_in_container()
    images = boot.grub_images
    if not images:
        boot.skip("no GRUB for BIOS was installed or upgraded since the boot")
    states = {item.state for item in images}
    stale = ", ".join(item.disk for item in images if item.state == "stale")
    directory = images[0].directory
    problem = f"GRUB's core image on {stale} does not match the modules in {directory}"
    fix = "run grub2-install DISK" if "grub2" in directory else "run grub-install DISK"
    fix += " for each disk that boots this host"
    if "grub2" not in directory:
        fix += "; on Debian and Ubuntu select them for upgrades, too: dpkg-reconfigure grub-pc"
    boot.expect(states != {"stale"}, problem, fix=fix)
    if "unreadable" in states:
        disks = ", ".join(item.disk for item in images if item.state == "unreadable")
        raise Unproven(f"GRUB's core image on {disks} is not readable", because=only_root(host))
    if stale:
        raise Unproven(f"{problem}, and the BIOS may boot from there; {fix}")


@pytest.mark.claim(severity="warning", breaks="boot")
def test_reboot_keeps_the_kernel(host: str, host_boots: HostBoots) -> None:
    """The next kernel to boot is the running one: another one has not been tested here."""
    boot = HostView(host_boots, host)
    boot.skip_in_container()
    kernels = _kernels(boot)
    wanted = next_kernel(kernels)
    boot.expect(
        wanted == kernels.running,
        f"{kernels.running} runs, {wanted or 'none of /boot'} boots next",
        fix=f"mean it, or keep the old one: {_keeping(kernels.running)}",
    )


def _providing(name: str, release: str, facts: HostBootFacts) -> str:
    """How a kernel gets a module, by where another one has it."""
    file = value_of(facts.module_files)[name]
    if re.fullmatch(r"(updates/dkms|extra)/[^/]+", file):
        return f"install the headers of {release}, then: dkms autoinstall -k {release}"
    if any(unit.name == "akmods.service" for unit in facts.units.value or ()) and "extra/" in file:
        return f"dnf install kernel-devel-{release}, then: akmods --force --kernels {release}"
    package = f"the package with {name}"
    if file.startswith("kernel/") and "nvidia" not in file:
        if RED_HAT.search(release):
            package = "kernel-modules and kernel-modules-extra"
        elif release.endswith(("-generic", "-raspi")):
            package = "linux-modules-extra"
    keeping = _keeping(value_of(facts.kernels).running)
    return f"install {package} for {release}, or keep the running kernel: {keeping}"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_next_kernel_has_the_modules_in_use(host: str, host_boots: HostBoots) -> None:
    """The kernel that boots next has the loaded drivers and the modules that services use, as files
    or built in.

    DKMS and akmods need that kernel's headers, and packaged modules a package for it. Without them
    ZFS, a network card or the network of containers is missing after the boot.

    Notes: Services use modules such as ``vxlan`` and ``ip_tables``. The drivers of mounted file
    systems, of disks and of network interfaces count, too.
    """
    boot = HostView(host_boots, host)
    boot.skip_in_container()
    built = boot.built_modules
    if not built:
        boot.skip("no module in use to compare between kernels")
    wanted = next_kernel(_kernels(boot))
    lacking = [name for name, releases in built.items() if wanted not in releases]
    boot.expect(
        not lacking,
        f"{wanted or 'the next kernel'} has no {', '.join(lacking)}",
        fix="; ".join(
            dict.fromkeys(_providing(name, wanted or "RELEASE", boot.facts) for name in lacking)
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_grub_reads_the_pool_with_the_kernels(host: str, host_boots: HostBoots) -> None:
    """Where GRUB loads the kernel from ZFS, it can read that pool. ``zpool upgrade`` enables
    features that GRUB does not support, and they cannot be disabled again.

    Notes: Applies where proxmox-boot-tool copies no kernels. Not checked: features that are enabled
    and not yet in use.
    """
    facts = boot_facts(host_boots, host)
    has_own_kernel(facts)
    said = value_of(facts.boot_pool)
    if said == "none":
        pytest.skip(f"GRUB loads no kernel from ZFS ({facts.boot_pool.source})")
    loader = value_of(facts.loader)
    if loader.named and "GRUB" not in loader.named:
        pytest.skip(f"{loader.named} loaded this kernel ({facts.loader.source})")
    expect(
        said == "read",
        "GRUB cannot read the pool that it loads the kernel from",
        evidence=facts.boot_pool.source,
        fix="do not reboot; move /boot to ext4 or to a pool made with: zpool create -o "
        "compatibility=grub2, then: grub-install, update-grub (Proxmox VE: proxmox-boot-tool init)",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_every_boot_partition_is_there(host: str, host_boots: HostBoots) -> None:
    """Every partition on which proxmox-boot-tool keeps kernels exists: a replaced disk that was not
    initialised cannot boot. With one of two a node boots, until that disk fails as well.

    Notes: Not checked: its content, because ``proxmox-boot-tool status`` mounts each one.
    """
    boot = HostView(host_boots, host)
    wanted = boot.boot_partitions
    if not wanted:
        pytest.skip(f"nothing in {boot.facts.boot_partitions.source}: it is not in use")
    there = {device.uuid.lower() for device in boot.devices}
    gone = [uuid for uuid in wanted if uuid.lower() not in there]
    boot.expect(
        not gone,
        f"no partition with UUID {', '.join(gone)}",
        fix="proxmox-boot-tool status; after a disk was replaced: proxmox-boot-tool init ESP",
        harms=("cold-start",) if len(gone) < len(wanted) else None,
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_grub_does_not_wait_for_a_person(host: str, host_boots: HostBoots) -> None:
    """GRUB's menu ends by itself, even after a failed boot (with ``set timeout=-1`` it does not),
    and its first entry wants no password and starts no rescue shell.

    On Ubuntu ``GRUB_RECORDFAIL_TIMEOUT=-1`` causes that after every power cut.

    Notes: Not checked: the rest of GRUB's configuration, which is a program, and systemd-boot's
    menu (``timeout menu-force``), whose partition is not mounted.
    """
    facts = boot_facts(host_boots, host)
    has_own_kernel(facts)
    loader = value_of(facts.loader)
    if loader.named and "GRUB" not in loader.named:
        pytest.skip(f"{loader.named} loaded this kernel ({facts.loader.source})")
    menus = value_of(facts.menus)
    if not menus and not loader.grub:
        pytest.skip(f"no GRUB is installed ({facts.loader.source})")
    if not menus:
        # Without a timeout it waits for a key; the setting may also be on an unmounted /boot.
        raise Unproven(
            f"{facts.menus.source}: nothing sets a timeout, and GRUB is there "
            f"({', '.join(loader.grub)})"
        )
    stops = value_of(facts.menu_stops)
    expect(
        not stops,
        "; ".join(
            f"the first entry wants a password: {line.text}"
            if "superusers" in line.text
            else f"the first entry boots with {line.text}"
            for line in stops
        ),
        evidence=cited(host, stops),
        fix="take that word out of GRUB_CMDLINE_LINUX in /etc/default/grub; with a password, write "
        "--unrestricted into CLASS= of /etc/grub.d/10_linux; then: " + _new_menu(menus[0].file),
    )
    waits = [line for line in menus if line.seconds < 0]
    expect(
        not waits,
        f"GRUB waits for a key: {', '.join(line.text for line in waits)}",
        evidence=cited(host, waits),
        fix="GRUB_TIMEOUT=5 and GRUB_RECORDFAIL_TIMEOUT=5 in /etc/default/grub, then: "
        + _new_menu(menus[0].file),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_corosync_starts_with_the_clusters_file(machine: str, host_boots: HostBoots) -> None:
    """The node's corosync.conf is the cluster's.

    corosync reads its own copy at boot: if it differs from the cluster's, no other node is found.
    """
    boot = HostView(host_boots, machine)
    compared = boot.cluster_file
    if compared == "none":
        boot.skip("no corosync.conf: no part of a cluster")
    if compared == "alone":
        boot.skip("no /etc/pve: no node of Proxmox VE")
    boot.expect(
        compared == "same",
        "corosync's own configuration is not the cluster's",
        fix="systemctl restart pve-cluster, which copies the cluster's; then compare them again",
    )


def _is_meant_read_only(facts: HostBootFacts) -> bool:
    """Whether the root is read-only, and not for damage. An image has no space left, either."""
    root = mounting.on_top(value_of(facts.mounted), "/")
    if root is None or "rw" in root.options:
        return False
    return root.fstype in READ_ONLY_BY_DESIGN or any(
        line.path == "/" and "ro" in line.options for line in value_of(facts.fstab)
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_boot_has_room(host: str, host_boots: HostBoots) -> None:
    """File systems to which a boot writes have space and inodes left.

    Notes: These are /, /var, /var/lib/docker, /boot and /boot/efi.
    """
    boot = HostView(host_boots, host)
    wrong = []
    for room in boot.rooms:
        if room.path == "/" and not room.free and _is_meant_read_only(boot.facts):
            continue
        if room.free < LEAST_MIB[room.path] * MIB:
            wrong.append(f"{room.path} has {room.free // MIB} MiB left")
        if room.inodes and room.inodes_free * 100 < room.inodes * LEAST_INODES_PERCENT:
            wrong.append(f"{room.path} has {room.inodes_free} inodes left")
    boot.expect(
        not wrong,
        "; ".join(wrong),
        fix="see what fills it: du -xh --max-depth 2 / | sort -h | tail",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_root_is_writable(host: str, host_boots: HostBoots) -> None:
    """The root file system is not read-only: the kernel makes it so when it finds damage. It may be
    so by design, or because fstab says ``ro``.

    Notes: Fedora CoreOS, which is made of images, is read-only by design.
    """
    boot = HostView(host_boots, host)
    root = mounting.on_top(boot.mounted, "/")
    boot.expect(
        root is not None and ("rw" in root.options or _is_meant_read_only(boot.facts)),
        "the root file system is read-only",
        fix="see why: journalctl -k | grep -i remount; check its disk before anything else",
    )


@pytest.mark.claim(severity="warning", breaks="boot", incident="hypervisor-down")
def test_somebody_can_log_in_when_a_mount_fails(host: str, host_boots: HostBoots) -> None:
    """If a boot waits for a mount, root can log in to the emergency shell in which it ends.

    This does not forbid an act: it matters only after another failure. What the machine has been
    booted from does not count: installers (Ubuntu's, Raspberry Pi OS's, Fedora's) lock root
    although the boot waits for ``/boot``, or for ``/home`` on the root's own btrfs.

    Notes: Not checked: a serial console, as ``console=`` says nothing about a cable.
    """
    boot = HostView(host_boots, host)
    boot.skip_in_container()
    roots = {line.spec for line in boot.fstab if line.path == "/"}
    required = [
        line
        for line in boot.fstab
        if mounting.is_required(line)
        and line.spec not in roots
        and mounting.names_a_device(line)
        and not (mounting.is_swap(line) or f"{line.path}/".startswith(BOOTED_FROM))
    ]
    if not required:
        pytest.skip(f"no boot waits for a mount of {boot.facts.fstab.source}")
    shell = boot.emergency
    boot.expect(
        shell.forced or not shell.root_locked,
        f"a boot waits for {', '.join(line.path for line in required)}, and root is locked",
        lines=required,
        fix="give root a password, or: systemctl edit emergency.service, with "
        "[Service] Environment=SYSTEMD_SULOGIN_FORCE=1",
    )


@pytest.mark.claim(severity="warning", breaks="address")
def test_clock_is_in_sync(host: str, host_boots: HostBoots) -> None:
    """The clock follows a time server: certificates and DNSSEC fail with a wrong one.

    Notes: Not checked: the clock's battery, which only a cold start shows.
    """
    boot = HostView(host_boots, host)
    boot.skip_in_container()
    boot.expect(
        boot.clock_in_sync,
        "the clock is not in sync with any time server",
        fix="timedatectl status; chronyc sources, or timedatectl timesync-status",
    )
