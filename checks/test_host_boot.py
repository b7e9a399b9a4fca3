"""Check that a host boots, which kernel it uses, and that root can log in if the boot fails.

Reads /boot, the first sectors of disks (BIOS only), /lib/modules, /sys/module, /etc/kernel,
grub.cfg, ``grub-probe``, the firmware's LoaderInfo, ``stat -f``, ``getent``, ``timedatectl`` and
both copies of corosync.conf. From /etc/shadow it reads only whether root is locked.
"""

import re
from ipaddress import ip_address

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    cite_lines,
    expect,
    skip_if_container,
    value_of,
)
from blackstart.facts import BootFile, HostBootFacts, Inventory, KernelReleases
from blackstart.helpers.boot import next_kernel
from blackstart.helpers.findings import Fix, needs_root_cause, with_shell_comment
from blackstart.helpers.guests import proxmox_cluster_members
from blackstart.helpers.storage import (
    has_block_device_source,
    is_required_for_boot,
    is_swap,
    visible_mount_at,
)

pytestmark = pytest.mark.check

MIB = 1024 * 1024
MIN_FREE_MIB = {"/": 200, "/var": 200, "/var/lib/docker": 200, "/boot": 40, "/boot/efi": 5}
"""The minimum free space by path, for logs and state at boot and for the next kernel and initrd."""
MIN_FREE_INODES_PERCENT = 2
PMXCFS = "pve-cluster.service"
BOOTED_FROM = "/boot/"
RED_HAT = re.compile(r"\.(el|fc)\d")
"""Matches the kernel releases of Fedora, Red Hat and their derivatives."""
SEPARATE = ("/boot", "/efi", "/boot/efi")

READ_ONLY_BY_DESIGN = ("zfs", "squashfs", "erofs", "overlay")
"""File system types that are read-only only on purpose, as on TrueNAS and Fedora CoreOS.

The kernel never remounts these after damage; a damaged ZFS pool is suspended instead.
"""


@pytest.mark.claim(severity="critical", breaks="boot", incident="hypervisor-down")
def test_own_name_is_an_address_of_its_own(
    machine: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """The hostname of a Proxmox VE node resolves to an address on one of its active interfaces.

    With 127.* or any other address, pmxcfs hangs and blocks the boot. Root's authorized_keys is a
    link into its /etc/pve, so the repair then needs the console.
    """
    if inventory.nodes[machine].role != "hypervisor" and inventory.nodes[machine].api is None:
        pytest.skip(f"{machine} is not a hypervisor (inventory: role)")
    facts = boot_facts(host_boot_facts, machine)
    if machine not in proxmox_cluster_members(inventory) and PMXCFS not in value_of(
        facts.unit_file_states
    ):
        pytest.skip(
            f"{machine} is not a Proxmox VE node: it has no {PMXCFS} "
            f"({facts.unit_file_states.source})"
        )
    own = value_of(facts.hostname_resolution)
    up = {address for card in value_of(facts.nics) if card.up for address in card.addresses}
    plain = [address.partition("%")[0] for address in own.addresses]
    wrong = [item for item in plain if ip_address(item).is_loopback or item not in up]
    lines = [
        f"ssh {machine}: {line.where} ({line.address})"
        for line in value_of(facts.hosts_file)
        if own.name in line.names and line.address in wrong
    ]
    expect(
        bool(plain) and not wrong,
        f"{own.name} resolves to {', '.join(wrong) or 'nothing'} instead of an address on one of "
        "its active interfaces, so the next boot would hang in pmxcfs and lock out root's ssh "
        "keys, which are in /etc/pve",
        evidence=(*lines, facts.hostname_resolution.source, facts.nics.source),
        fix="this must be the only line for the node in /etc/hosts: "
        f"{inventory.nodes[machine].address} {own.name}.{inventory.domain} {own.name}",
    )


def _installed_kernels(boot: HostBootView) -> KernelReleases:
    """Return the host's installed kernels.

    Skips the check if their file names have no version. Raises ``Unproven`` if /boot is not
    mounted, as where it is mounted only for updates, or if it has no kernel and no known boot
    loader expects one there.
    """
    kernels: KernelReleases = boot.kernels
    facts = boot.facts
    if kernels.images:
        return kernels
    if kernels.firmware:
        pytest.skip(
            f"the boot loader uses an unversioned kernel file: {', '.join(kernels.firmware)}"
        )
    away = [line for line in facts.fstab.value or () if line.path in SEPARATE]
    away = [it for it in away if visible_mount_at(value_of(facts.mounted), it.path) is None]
    if away:
        raise Unproven(
            f"the kernels cannot be inspected because {away[0].path} is not mounted "
            f"({away[0].where})"
        )
    loader = value_of(facts.boot_loader)
    if not loader.named and not loader.grub:
        raise Unproven(
            "there is no kernel in /boot, and no boot loader was identified "
            f"({facts.boot_loader.source})"
        )
    return kernels


def _pin_kernel_advice(release: str) -> str:
    """Return instructions for making this kernel the default at boot."""
    if release.endswith("-pve"):
        return f"pin {release} with proxmox-boot-tool(8)"
    if RED_HAT.search(release):
        return f"select /boot/vmlinuz-{release} as the default with grubby(8)"
    return f"select {release} with GRUB_DEFAULT in /etc/default/grub, and regenerate grub.cfg"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_next_kernel_is_whole(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The kernel that boots next has its modules, an intact image and an intact initrd.

    A kernel with built-in drivers for the root file system needs no initrd. The running kernel
    shows whether that is the case.

    Notes: The next kernel is the pinned one, else GRUB's default, else the newest (on a Raspberry
    Pi, the newest for the board). Compressed data is test-decompressed at low priority, and a file
    in an unknown format passes. Not checked: GRUB's one-shot entries, copies on an EFI or firmware
    partition, and corruption in data without a checksum (uncompressed, legacy LZ4).
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    kernels = _installed_kernels(boot)
    wanted = next_kernel(kernels)
    parts = {"image": kernels.images, "initrd": kernels.initrds, "modules": kernels.modules}
    lacking = [name for name, there in parts.items() if wanted not in there]
    bare = lacking == ["initrd"] and kernels.bare
    boot.expect(
        bare or not lacking,
        f"kernel {wanted} boots next, but has no {', no '.join(lacking)}"
        if wanted
        else "there is no kernel in /boot, so the host would not boot",
        fix="reinstall the kernel package before you reboot, which also builds its initrd",
    )
    _expect_kernel_files_intact(boot, wanted)
    if bare and kernels.initrds and wanted != kernels.running:
        raise Unproven(
            f"{boot.facts.kernels.source}: cannot tell whether kernel {wanted} boots "
            "without an initrd; "
            f"{kernels.running} runs without one, but {', '.join(kernels.initrds)} has an initrd"
        )


def _expect_kernel_files_intact(boot: HostBootView, release: str | None) -> None:
    """Fail the check if a file of this kernel is damaged; raise ``Unproven`` if unverified."""
    files = [item for item in boot.kernel_and_initrd_integrity if item.release == release]
    damaged = [item for item in files if item.state == "damaged"]
    boot.expect(
        not damaged,
        "; ".join(
            f"the next boot loads {it.path}, which is damaged: {it.reason}" for it in damaged
        ),
        fix="check for free space (df -h /boot), then "
        + "; ".join(_damaged_boot_file_fix(item) for item in damaged),
    )
    if unchecked := [item for item in files if item.state in ("unchecked", "unreadable")]:
        text = "; ".join(f"{it.path} was not verified: {it.reason}" for it in unchecked)
        needs_root = any(it.state == "unreadable" for it in unchecked)
        raise Unproven(text, because=needs_root_cause(boot.host) if needs_root else None)


def _damaged_boot_file_fix(item: BootFile) -> str:
    """Return instructions for replacing a damaged kernel image or initrd."""
    if item.kind == "image":
        return f"reinstall the package of kernel {item.release}"
    return f"rebuild the initrd of kernel {item.release}"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_grub_image_matches_its_modules(host: str, host_boot_facts: BootFactsByHost) -> None:
    """On a BIOS host, GRUB's core image on the boot disk matches the GRUB modules in /boot.

    If an upgrade writes the image to the wrong disk, or to none, the next boot stops in GRUB's
    rescue shell with a missing symbol.

    Notes: Applies if the modules in /boot changed after the last boot. If only some disks have an
    old image, the result is unproven because the BIOS chooses the disk.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    images = boot.grub_images
    if not images:
        boot.skip("GRUB for BIOS was not installed or upgraded since the last boot")
    states = {item.state for item in images}
    stale = ", ".join(item.disk for item in images if item.state == "stale")
    directory = images[0].directory
    problem = f"GRUB's core image on {stale} does not match the modules in {directory}"
    fix = "reinstall GRUB on each disk that boots this host"
    if "grub2" not in directory:
        fix += "; on Debian and Ubuntu, reconfigure the package grub-pc to select those disks"
    boot.expect(
        states != {"stale"}, f"{problem}, so the next boot may stop in GRUB's rescue shell", fix=fix
    )
    if "unreadable" in states:
        disks = ", ".join(item.disk for item in images if item.state == "unreadable")
        raise Unproven(
            f"GRUB's core image on {disks} is not readable", because=needs_root_cause(host)
        )
    if stale:
        raise Unproven(f"{problem}, and the BIOS may boot from that disk; {fix}")


@pytest.mark.claim(severity="warning", breaks="boot")
def test_reboot_keeps_the_kernel(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The kernel that boots next is the one that is running now.

    Any other kernel is untested on this host.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    kernels = _installed_kernels(boot)
    wanted = next_kernel(kernels)
    boot.expect(
        wanted == kernels.running,
        f"kernel {kernels.running} is running, but {wanted or 'no kernel in /boot'} boots next",
        fix=f"if that is not intended, {_pin_kernel_advice(kernels.running)}",
    )


def _missing_module_fix(name: str, release: str, facts: HostBootFacts) -> str:
    """Return instructions for installing a module for a kernel, based on its path in another."""
    file = value_of(facts.module_files)[name]
    if re.fullmatch(r"(updates/dkms|extra)/[^/]+", file):
        return f"add the headers of {release}, and have DKMS build its modules for that kernel"
    if any(unit.name == "akmods.service" for unit in facts.units.value or ()) and "extra/" in file:
        return f"add the package kernel-devel-{release}, and have akmods build its modules"
    package = f"the package with {name}"
    if file.startswith("kernel/") and "nvidia" not in file:
        if RED_HAT.search(release):
            package = "kernel-modules and kernel-modules-extra"
        elif release.endswith(("-generic", "-raspi")):
            package = "linux-modules-extra"
    keeping = _pin_kernel_advice(value_of(facts.kernels).running)
    return f"add {package} for {release}, or {keeping}"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_next_kernel_has_the_modules_in_use(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The kernel that boots next has the drivers and modules that are in use now.

    DKMS and akmods need that kernel's headers, and packaged modules need a package for it.
    Otherwise ZFS, a NIC or container networking can be missing after the reboot.

    Notes: A module may be a file or built in. Covers modules that services use, such as ``vxlan``
    and ``ip_tables``, and the drivers of mounted file systems, disks and network interfaces.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    built = boot.kernels_by_needed_module
    if not built:
        boot.skip("none of the kernel modules that this check covers is in use")
    wanted = next_kernel(_installed_kernels(boot))
    lacking = [name for name, releases in built.items() if wanted not in releases]
    boot.expect(
        not lacking,
        f"{wanted or 'the next kernel'} has no module {', '.join(lacking)}, which is in use now "
        "and would be missing after a reboot",
        fix="; ".join(
            dict.fromkeys(
                _missing_module_fix(name, wanted or "RELEASE", boot.facts) for name in lacking
            )
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_grub_reads_the_pool_with_the_kernels(host: str, host_boot_facts: BootFactsByHost) -> None:
    """If the kernel is on ZFS, GRUB can read that pool.

    ``zpool upgrade`` enables features that GRUB does not support, and they cannot be disabled
    again. GRUB before 2.12 also cannot read a pool whose top dataset has ever had a snapshot under
    OpenZFS 2.2 or later, if the feature ``extensible_dataset`` is enabled.

    Notes: Applies unless proxmox-boot-tool copies the kernels to another partition. Not checked:
    features that are enabled but not yet active.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    said = value_of(facts.grub_zfs_compatibility)
    if said == "none":
        pytest.skip(
            f"GRUB does not load the kernel from ZFS ({facts.grub_zfs_compatibility.source})"
        )
    loader = value_of(facts.boot_loader)
    if loader.named and "GRUB" not in loader.named:
        pytest.skip(f"the boot loader is {loader.named}, not GRUB ({facts.boot_loader.source})")
    expect(
        said != "too old",
        "the installed GRUB is older than 2.12 and cannot read the ZFS pool that holds the kernel, "
        "because the pool's top dataset has had a snapshot or a limit, so the host would not boot",
        evidence=facts.grub_zfs_compatibility.source,
        fix="do not reboot yet; the data is intact, and destroying the snapshot does not help. "
        "Install GRUB 2.12 or later (Debian 12: from bookworm-backports) on each boot disk, "
        "and regenerate grub.cfg. Without such a package, copy /boot to an ext4 partition "
        "and install GRUB there; on Proxmox VE, see proxmox-boot-tool(8)",
    )
    expect(
        said == "read",
        "GRUB cannot read the ZFS pool that holds the kernel, so the host would not boot",
        evidence=facts.grub_zfs_compatibility.source,
        fix="do not reboot; move /boot to ext4 or to a new pool with compatibility=grub2, "
        "reinstall GRUB and regenerate grub.cfg; on Proxmox VE, see proxmox-boot-tool(8)",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_every_boot_partition_is_there(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every boot partition that proxmox-boot-tool manages exists.

    A replacement disk that was not initialised is not bootable. With one of two partitions left,
    the node boots until that disk fails too.

    Notes: Not checked: the content of the partitions, because ``proxmox-boot-tool status`` mounts
    each one.
    """
    boot = HostBootView(host_boot_facts, host)
    wanted = boot.proxmox_boot_partition_uuids
    if not wanted:
        pytest.skip(
            "proxmox-boot-tool is not in use: nothing is listed in "
            f"{boot.facts.proxmox_boot_partition_uuids.source}"
        )
    there = {device.uuid.lower() for device in boot.devices}
    gone = [uuid for uuid in wanted if uuid.lower() not in there]
    boot.expect(
        not gone,
        f"proxmox-boot-tool expects a boot partition that does not exist: UUID {', '.join(gone)}",
        fix="proxmox-boot-tool status  # a replaced disk's boot partition must be initialised",
        harms=("cold-start",) if len(gone) < len(wanted) else None,
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_grub_does_not_wait_for_a_person(host: str, host_boot_facts: BootFactsByHost) -> None:
    """GRUB boots its first entry without waiting for input, even after a failed boot.

    The menu must have a timeout, and the entry must neither ask for a password nor start a rescue
    shell. On Ubuntu, ``GRUB_RECORDFAIL_TIMEOUT=-1`` makes the menu wait after every power cut.

    Notes: Not checked: the rest of GRUB's configuration, which is a script, and the systemd-boot
    menu (``timeout menu-force``), whose partition is not mounted.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    loader = value_of(facts.boot_loader)
    if loader.named and "GRUB" not in loader.named:
        pytest.skip(f"the boot loader is {loader.named}, not GRUB ({facts.boot_loader.source})")
    menus = value_of(facts.boot_menu_timeouts)
    if not menus and not loader.grub:
        pytest.skip(f"GRUB is not installed ({facts.boot_loader.source})")
    if not menus:
        # Without a timeout GRUB waits for a key, but the setting may be on an unmounted /boot.
        raise Unproven(
            f"{facts.boot_menu_timeouts.source}: no menu timeout was found, although GRUB is "
            f"installed ({', '.join(loader.grub)})"
        )
    stops = value_of(facts.boot_menu_prompts)
    expect(
        not stops,
        "; ".join(
            f"GRUB's first entry asks for a password at boot: {line.text}"
            if "superusers" in line.text
            else f"GRUB's first entry starts a rescue shell instead of a normal boot: {line.text}"
            for line in stops
        ),
        evidence=cite_lines(host, stops),
        fix="remove the rescue parameter from GRUB_CMDLINE_LINUX in /etc/default/grub; for a "
        "password, add --unrestricted to CLASS= in /etc/grub.d/10_linux; then regenerate "
        f"{menus[0].file}",
    )
    waits = [line for line in menus if line.seconds < 0]
    expect(
        not waits,
        f"GRUB waits for a key press at boot: {', '.join(line.text for line in waits)}",
        evidence=cite_lines(host, waits),
        fix="set GRUB_TIMEOUT=5 and GRUB_RECORDFAIL_TIMEOUT=5 in /etc/default/grub, then "
        f"regenerate {menus[0].file}",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_corosync_starts_with_the_clusters_file(
    machine: str, host_boot_facts: BootFactsByHost
) -> None:
    """The node's local corosync.conf matches the cluster's.

    corosync reads the local copy at boot. If it differs, the node does not find the other nodes.
    """
    boot = HostBootView(host_boot_facts, machine)
    compared = boot.corosync_config_match
    if compared == "none":
        boot.skip("the host is not in a cluster: it has no corosync.conf")
    if compared == "alone":
        boot.skip("the host is not a Proxmox VE node: it has no /etc/pve")
    boot.expect(
        compared == "same",
        "the local corosync.conf differs from the cluster's, so the node may not rejoin after a "
        "reboot",
        fix=Fix.advice(
            "if the cluster's file is right, a restart of pve-cluster.service copies it",
            "diff /etc/pve/corosync.conf /etc/corosync/corosync.conf",
        ),
    )


def _is_root_read_only_by_design(facts: HostBootFacts) -> bool:
    """Return whether the root is read-only on purpose, as in an image, which also appears full."""
    root = visible_mount_at(value_of(facts.mounted), "/")
    if root is None or "rw" in root.options:
        return False
    return root.fstype in READ_ONLY_BY_DESIGN or any(
        line.path == "/" and "ro" in line.options for line in value_of(facts.fstab)
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_boot_has_room(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The file systems that are written during boot have free space and free inodes.

    Notes: These are /, /var, /var/lib/docker, /boot and /boot/efi.
    """
    boot = HostBootView(host_boot_facts, host)
    wrong, paths = [], []
    for room in boot.free_space:
        if room.path == "/" and not room.free and _is_root_read_only_by_design(boot.facts):
            continue
        if room.free < MIN_FREE_MIB[room.path] * MIB:
            wrong.append(f"{room.path} has {room.free // MIB} MiB left")
            paths.append(room.path)
        if room.inodes and room.inodes_free * 100 < room.inodes * MIN_FREE_INODES_PERCENT:
            wrong.append(f"{room.path} has {room.inodes_free} inodes left")
    boot.expect(
        not wrong,
        f"{'; '.join(wrong)}, so services or upgrades may fail to write there",
        fix=with_shell_comment(
            f"du -xah --max-depth 3 {paths[0]} | sort -h | tail"
            if paths
            else "du -x --inodes --max-depth 3 / | sort -n | tail",
            "move or delete what you do not need",
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_root_is_writable(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The root file system is writable, unless it is read-only on purpose.

    The kernel remounts it read-only when it finds damage.

    Notes: ``ro`` in fstab passes, and so do image-based systems such as Fedora CoreOS.
    """
    boot = HostBootView(host_boot_facts, host)
    root = visible_mount_at(boot.mounted, "/")
    boot.expect(
        root is not None and ("rw" in root.options or _is_root_read_only_by_design(boot.facts)),
        "the root file system is read-only, which usually means that it is damaged",
        fix="journalctl -k | grep -i remount  # check the disk before you do anything else",
    )


@pytest.mark.claim(severity="warning", breaks="boot", incident="hypervisor-down")
def test_somebody_can_log_in_when_a_mount_fails(
    host: str, host_boot_facts: BootFactsByHost
) -> None:
    """If a required mount fails at boot, root can log in to the emergency shell.

    This is only a warning, because it matters only after another failure. Mounts on the boot disk
    are exempt: the installers of Ubuntu, Raspberry Pi OS and Fedora lock root although the boot
    requires ``/boot``, or ``/home`` on the root's btrfs.

    Notes: Not checked: a serial console, because ``console=`` does not show that a cable is
    connected.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    roots = {line.spec for line in boot.fstab if line.path == "/"}
    required = [
        line
        for line in boot.fstab
        if is_required_for_boot(line)
        and line.spec not in roots
        and has_block_device_source(line)
        and not (is_swap(line) or f"{line.path}/".startswith(BOOTED_FROM))
    ]
    if not required:
        pytest.skip(f"the boot requires no additional mount listed in {boot.facts.fstab.source}")
    shell = boot.emergency_shell
    boot.expect(
        shell.forced or not shell.root_locked,
        f"if {', '.join(line.path for line in required)} fails to mount at boot, nobody can log "
        "in to the emergency shell: root is locked",
        lines=required,
        fix="give root a password, or let anybody at the console open that shell with "
        "Environment=SYSTEMD_SULOGIN_FORCE=1 in a drop-in for emergency.service",
    )


@pytest.mark.claim(severity="warning", breaks="address")
def test_clock_is_in_sync(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The clock is synchronised with a time server.

    Certificate validation and DNSSEC fail when the clock is wrong.

    Notes: Not checked: the clock's battery, which only a cold start tests.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    boot.expect(
        boot.clock_in_sync,
        "the clock is not in sync with any time server",
        fix="timedatectl status  # check the time service with chronyc sources, or timedatectl "
        "timesync-status",
    )
