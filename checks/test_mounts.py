"""Check that every file system is mounted, has content, and is mounted again after a reboot.

Reads /proc/self/mounts, /etc/fstab, ``systemctl show`` and boot scripts, and probes each mount with
``stat -f`` and a ``find`` for one entry.
"""

import re
from collections.abc import Iterable, Sequence
from shlex import quote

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
from blackstart.facts import FstabLine, HostBootFacts, Inventory, MountedFilesystem
from blackstart.helpers.boot import (
    MOUNT_UNIT_SUFFIXES,
    commands_run_at_boot,
    expect_no_ordering_cycle,
    find_boot_script_running,
    find_script_with_computed_argument,
    is_unit_started_by_boot_script,
    services_using_path_at_boot,
    unreadable_crontab_cause,
)
from blackstart.helpers.findings import (
    DAEMON_RELOAD_COMMAND,
    edit_file_command,
    edit_lines_command,
    with_shell_comment,
)
from blackstart.helpers.storage import (
    FSTAB_SYSTEMD_TARGETS,
    fstab_devices,
    has_block_device_source,
    is_container_or_proxmox_data_disk,
    is_mounted_automatically,
    is_mounted_by_other_program,
    is_network_fstype,
    is_network_mount,
    is_required_for_boot,
    is_swap,
    needs_fstab_entry,
    resolve_block_device,
    units_pulling_in_mount,
    visible_mount_at,
)

pytestmark = pytest.mark.check

SWAP_MAKERS = re.compile("zram|dphys-swapfile|rpi-swap|swapspace")
FSTAB, GENERATED = "/etc/fstab", "/run/systemd/generator"
TOGETHER_S = 5
BOOT = ("/boot", "/boot/efi", "/efi")
MOUNT_MANAGERS = {"casaos-local-storage.service": re.compile(r"/(mnt|media|DATA)/")}
DESKTOP = re.compile(r"/media/[^/]+/[^/]+$")
NFS = ("nfs", "nfs4")
NFS_3 = re.compile(r"((nfs)?vers=|v)[23]|mount(vers|proto|port|host|addr)=.*|(proto=)?udp6?")
"""Mount options that keep mount.nfs from using version 4."""


def _inventory_mount_names(
    inventory: Inventory, host: str, lines: Iterable[FstabLine]
) -> tuple[str, ...]:
    """Return the inventory names of the mounts at the paths of these fstab lines."""
    paths = {line.path for line in lines}
    mounts = inventory.mounts.items()
    return tuple(name for name, item in mounts if item.host == host and item.path in paths)


@pytest.mark.claim(severity="critical", breaks="data", incident="hypervisor-down")
def test_every_entry_is_mounted(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Everything that fstab mounts at boot is mounted now.

    Otherwise services write into the empty mount point.

    Notes: Includes entries that are mounted with a running unit (``x-systemd.wanted-by``). Symbolic
    links in a path are followed.
    """
    boot = HostBootView(host_boot_facts, host)
    mounted = boot.mounted
    expected = [
        line
        for line in boot.fstab
        if is_mounted_automatically(line) and not is_swap(line) and line.path.startswith("/")
    ]
    if not expected:
        pytest.skip(f"{boot.facts.fstab.source} mounts nothing at boot")
    wrong = [
        line
        for line in expected
        if visible_mount_at(mounted, line.path) is None
        and not _is_unmounted_on_purpose(line, boot.facts)
    ]
    boot.expect(
        not wrong,
        f"listed in fstab but not mounted: {', '.join(line.path for line in wrong)}",
        lines=wrong,
        fix=with_shell_comment(
            "journalctl -b -u '*.mount'",
            "correct the cause, and stop the services that use the directory before you mount it",
        ),
        touches=_inventory_mount_names(inventory, host, wrong),
        items=(line.path for line in wrong),
    )


def _is_unmounted_on_purpose(line: FstabLine, facts: HostBootFacts) -> bool:
    """Return whether an fstab entry is unmounted on purpose.

    It is if it has ``nofail`` and its disk is unplugged, such as an off-site backup disk, or if it
    is mounted only with units that are not running.
    """
    users = {*units_pulling_in_mount(line)}
    if users and not any(it.active == "active" for it in value_of(facts.units) if it.name in users):
        return True
    if is_required_for_boot(line) or not has_block_device_source(line):
        return False
    value_of(facts.devices)
    value_of(facts.device_links)
    return resolve_block_device(fstab_devices(line)[0], facts) is None


@pytest.mark.claim(severity="critical", breaks="data", incident="hypervisor-down")
def test_what_is_mounted_comes_back(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every mounted disk or network file system is mounted again at boot.

    fstab, a unit or a boot script may do this. An entry with ``noauto`` is exempt, unless something
    that starts at boot needs it. No mount may be in an ordering cycle.

    Notes: The initrd (for the root), Docker on btrfs and libvirt (for a pool with autostart) handle
    their own mounts. A container, an NFS export or another mount may need a ``noauto`` mount. A
    unit in /run/systemd/system does not survive a reboot.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    if facts.units.known:
        expect_no_ordering_cycle(facts, *MOUNT_UNIT_SUFFIXES)
    found = [
        item.target
        for item in value_of(facts.mounted)
        if (
            needs_fstab_entry(item)
            or is_container_or_proxmox_data_disk(item, value_of(facts.mounted))
        )
        and not is_mounted_by_other_program(item, value_of(facts.mounted))
        and not _is_desktop_mount(item, facts)
        and not _is_docker_internal_mount(item, facts)
        and not _is_mounted_at_boot(facts, item.target)
    ]
    left_out = {line.path for line in value_of(facts.fstab)}
    by_hand = {
        path: services_using_path_at_boot(path, facts) if path in left_out else ()
        for path in dict.fromkeys(found)
        if not (_is_mounted_by_boot_script(path, facts) or _was_mounted_at_unit_start(path, facts))
    }
    by_hand = {path: names for path, names in by_hand.items() if names or path not in left_out}
    if by_hand and (
        script := find_script_with_computed_argument(
            value_of(facts.boot_commands), value_of(facts.units), "mount"
        )
    ):
        text = f"cannot tell whether {script} mounts {', '.join(by_hand)} at boot"
        raise Unproven(text, because=unreadable_crontab_cause(script, host))
    if by_hand and (program := _program_mounting_from_database(by_hand, facts)):
        raise Unproven(f"cannot tell whether {program} mounts {', '.join(by_hand)} at boot")
    needed = [f"{path} (needed by {', '.join(names)})" for path, names in by_hand.items() if names]
    expect(
        not by_hand,
        "mounted by hand, and will not be mounted after a reboot: "
        f"{', '.join([*(it for it in by_hand if not by_hand[it]), *needed])}",
        evidence=(facts.mounted.source, facts.fstab.source, facts.units.source),
        fix=edit_file_command(
            "/etc/fstab", "remove noauto from the mount options", then=DAEMON_RELOAD_COMMAND
        )
        if by_hand and all(by_hand.values())
        else "".join(f"findmnt -M {quote(path)}; " for path in by_hand)
        + edit_file_command(
            "/etc/fstab", "add the mount, or enable its mount unit", then=DAEMON_RELOAD_COMMAND
        ),
        items=by_hand,
    )


def _program_mounting_from_database(paths: Iterable[str], facts: HostBootFacts) -> str:
    """Return a running program that manages mounts without fstab and may own all these paths."""
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    return next(
        (
            name
            for name, at in MOUNT_MANAGERS.items()
            if name in active and all(map(at.match, paths))
        ),
        "",
    )


def _is_mounted_by_boot_script(path: str, facts: HostBootFacts) -> bool:
    """Return whether a boot script, such as rc.local or an ``@reboot`` job, mounts this path."""
    acts, units = value_of(facts.boot_commands), value_of(facts.units)
    return bool(find_boot_script_running(acts, units, "mount", path)) or any(
        is_unit_started_by_boot_script(acts, units, unit.name)
        for unit in units
        if unit.where == path
    )


def _was_mounted_at_unit_start(path: str, facts: HostBootFacts) -> bool:
    """Return whether a custom unit probably made this mount, although its path is in a variable.

    An example is ``rclone mount "$REMOTE" "$PLACE"``. The evidence is that the mount appeared when
    the unit started.
    """
    acts, units = value_of(facts.boot_commands), value_of(facts.units)
    return any(
        find_script_with_computed_argument(
            [act for act in acts if act.file == unit.file], units, "mount"
        )
        for mount in units
        if mount.where == path and mount.since_s
        for unit in units
        if unit.since_s and abs(unit.since_s - mount.since_s) <= TOGETHER_S
    )


def _is_mounted_at_boot(facts: HostBootFacts, path: str) -> bool:
    entries = [line for line in value_of(facts.fstab) if line.path == path]
    # Many hosts mount /boot only for updates, because nothing else writes to it.
    if entries and (
        path in BOOT
        or any(is_mounted_automatically(line) for line in entries)
        or _is_mounted_by_rbdmap(entries, facts)
    ):
        return True
    # The unit of a deleted fstab line remains until systemd reloads.
    units = [
        unit
        for unit in value_of(facts.units)
        if unit.where == path
        and unit.file
        and (unit.source != FSTAB or entries)
        and not unit.file.startswith("/run/systemd/system/")
    ]
    off = {unit.name for unit in value_of(facts.units) if unit.enabled == "disabled"}
    # If the line now has noauto, systemd has not yet loaded its current options.
    off |= {*FSTAB_SYSTEMD_TARGETS} if entries else set()
    return any(
        (unit.file.startswith(GENERATED) and not entries)
        or {*unit.wanted_by} - off
        or {*unit.triggered_by} - off
        for unit in units
    )


def _is_mounted_by_rbdmap(entries: Iterable[FstabLine], facts: HostBootFacts) -> bool:
    """Return whether rbdmap(8) mounts this Ceph volume at boot, which needs ``noauto`` in fstab."""
    mapper = any(it.name == "rbdmap.service" and it.wanted_by for it in value_of(facts.units))
    return mapper and any(line.spec.startswith("/dev/rbd/") for line in entries)


def _is_docker_internal_mount(item: MountedFilesystem, facts: HostBootFacts) -> bool:
    """Return whether this is a mount inside Docker's data directory, as Docker makes on btrfs."""
    home = facts.docker.value.home if facts.docker.value else ""
    return bool(home) and any(
        other.source == item.source and f"{home}/".startswith(f"{other.target.rstrip('/')}/")
        for other in value_of(facts.mounted)
        if item.target.startswith(f"{home}/")
    )


def _is_desktop_mount(item: MountedFilesystem, facts: HostBootFacts) -> bool:
    """Return whether a desktop session mounted this (udisks(8)) and no container uses it."""
    containers = facts.docker.value.containers if facts.docker.value else ()
    used = [path for container in containers for path in container.paths]
    return (
        DESKTOP.match(item.target) is not None
        and {"nosuid", "nodev"} <= {*item.options}
        and not any(f"{path}/".startswith(f"{item.target}/") for path in used)
    )


@pytest.mark.claim(
    severity="warning", breaks="data", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_mount_holds_something(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """No file system that fstab mounts is empty.

    An empty one may be the wrong disk or share.

    Notes: Each mount has 5 s to respond.
    """
    facts = boot_facts(host_boot_facts, host)
    content, mounted = value_of(facts.mount_has_content), value_of(facts.mounted)
    lines = []
    for line in value_of(facts.fstab):
        top = visible_mount_at(mounted, line.path)
        if top is not None and needs_fstab_entry(top):
            lines.append(line)
    if not lines:
        pytest.skip(f"no disk or network file system listed in {facts.fstab.source} is mounted")
    empty = [line for line in lines if content.get(line.path) == "nothing"]
    unresponsive = [
        line
        for line in lines
        if content.get(line.path, "no answer") == "no answer"
        or (content[line.path] == "no right" and is_network_mount(line))
    ]
    expect(
        not empty,
        "mounted but empty, so possibly the wrong disk or share: "
        f"{', '.join(line.path for line in empty)}",
        evidence=(*cite_lines(host, empty), facts.mount_has_content.source),
        fix="check on the server or disk that the right file system is mounted",
        touches=_inventory_mount_names(inventory, host, empty),
        items=(line.path for line in empty),
    )
    if unresponsive:
        raise Unproven(
            f"{facts.mount_has_content.source}: could not list "
            f"{', '.join(line.path for line in unresponsive)} (no answer, or no permission)"
        )


@pytest.mark.claim(severity="warning", breaks="delay")
def test_no_mount_hangs(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every mounted network file system responds.

    If the server is gone, a shutdown waits ten minutes or more in umount(8), after services and ssh
    have stopped. Mounts under /run and Docker volumes are not inspected.

    Notes: Each mount has 5 s to respond.
    """
    facts = boot_facts(host_boot_facts, host)
    shares = {
        it.target: it.source for it in value_of(facts.mounted) if is_network_fstype(it.fstype)
    }
    if not shares:
        pytest.skip(f"nothing is mounted from the network ({facts.mounted.source})")
    wrong = [path for path in shares if value_of(facts.mount_has_content).get(path) == "no answer"]
    expect(
        not wrong,
        "no response from "
        + ", ".join(f"{path} ({shares[path]})" for path in wrong)
        + ", so a shutdown may wait many minutes to unmount it",
        evidence=facts.mount_has_content.source,
        fix="bring the file server back before this host goes down; if both must go down, "
        "shut down "
        "this host first",
        items=wrong,
    )


@pytest.mark.claim(severity="warning", breaks="data", incident="hypervisor-down")
def test_backups_name_no_disk_by_its_order(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No job or script refers to a disk by a kernel name such as /dev/sdb.

    That name may belong to a different disk after a reboot.

    Notes: Searches cron jobs, units, custom scripts and vzdump.conf. Only the device name leaves
    the host.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    wrong = boot.unstable_device_name_uses
    boot.expect(
        not wrong,
        "; ".join(
            f"{line.where} uses the device name {line.text}, which may be a different "
            "disk after a reboot"
            for line in wrong
        ),
        lines=wrong,
        fix=with_shell_comment("ls -l /dev/disk/by-id", "use the disk's name in that directory"),
    )


@pytest.mark.claim(severity="critical", breaks="data")
def test_files_of_mounts_are_there(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every file that an fstab entry refers to, such as a password file, exists.

    This covers options such as ``credentials=``, ``secretfile=`` and ``IdentityFile=``.
    """
    boot = HostBootView(host_boot_facts, host)
    files = boot.fstab_option_files_exist
    lines = [line for line in boot.fstab if is_mounted_automatically(line)]
    wrong = [
        (line, path)
        for line in lines
        for path in (option.partition("=")[2] for option in line.options if "=/" in option)
        if not files.get(path, True)
    ]
    boot.expect(
        not wrong,
        "; ".join(
            f"{line.path} will not be mounted at boot: it needs {path}, which is missing"
            for line, path in wrong
        ),
        lines=[line for line, _ in wrong],
        fix=edit_lines_command(
            (line for line, _ in wrong),
            "restore that file, or correct its path",
            then=DAEMON_RELOAD_COMMAND,
        ),
        touches=_inventory_mount_names(inventory, host, [line for line, _ in wrong]),
        items=(line.path for line, _ in wrong),
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_swap_space_comes_back(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Swap space that is in use now is turned on again at boot.

    Swap that was turned on by hand with swapon(8) is not. zram and dphys-swapfile recreate their
    own.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    units = boot.units
    creators = [unit for unit in units if SWAP_MAKERS.match(unit.name) and unit.active == "active"]
    wrong = [
        unit.name
        for unit in units
        if unit.name.endswith(".swap")
        and unit.active == "active"
        and not (unit.file or unit.wanted_by or "zram" in unit.name)
    ]
    wrong = [] if creators or not wrong else wrong
    wrong = [] if wrong and _boot_script_enables_swap(boot.facts) else wrong
    boot.expect(
        not wrong,
        f"swap space was turned on by hand and will be off after a reboot: {', '.join(wrong)}",
        fix="swapon --show; "
        + edit_file_command(
            "/etc/fstab",
            "add a line such as: /swapfile none swap sw 0 0",
            then=DAEMON_RELOAD_COMMAND,
        ),
    )


def _boot_script_enables_swap(facts: HostBootFacts) -> bool:
    """Return whether a boot script runs ``swapon``."""
    return any(
        act.program == "swapon"
        for act in commands_run_at_boot(value_of(facts.boot_commands), value_of(facts.units))
    )


def _uses_nfs_3_locks(options: Sequence[str]) -> bool:
    """Return whether these mount options mean NFS 2 or 3 with server-side locks."""
    locking = [it for it in options if it in ("lock", "nolock")]
    local = locking[-1] == "nolock" if locking else "local_lock=all" in options
    return any(map(NFS_3.fullmatch, options)) and not local


def _unpin_nfs_version_fix(options: Iterable[str], place: str) -> str:
    return f"remove {','.join(filter(NFS_3.fullmatch, options))} from {place}"


@pytest.mark.claim(severity="warning", breaks="data")
def test_nfs_mounts_use_version_4(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """NFS mounts use version 4, unless their locks are local (``nolock``).

    With version 3, reads and writes resume after the server reboots, but file locks are reclaimed
    only if the server's notification reaches rpc.statd on this host. Otherwise two hosts may write
    to the same file. The locks of a client that stays down never expire. Version 4 recovers locks
    over the mount's own connection, and releases them when their lease expires (nfs(5),
    sm-notify(8)).

    Notes: Covers current mounts, and versions that fstab or an enabled mount unit pins for the next
    mount. Without a version, mount.nfs tries 4.2 first and negotiates down. The fix therefore
    removes the pin instead of adding ``vers=4``, which fails if the server lacks version 4. Options
    for mountd and UDP also pin version 3. Not checked: /etc/nfsmount.conf, and idle autofs mounts.
    """
    boot = HostBootView(host_boot_facts, host)
    mounted = {it.target: it for it in boot.mounted if it.fstype in NFS}
    lines = [
        it
        for it in boot.fstab
        if it.fstype in NFS and (is_mounted_automatically(it) or it.path in mounted)
    ]
    # For a mounted unit, systemd shows the kernel's options instead of the unit's own.
    units = [
        it
        for it in boot.units
        if it.nfs_options
        and it.source != FSTAB
        and it.where not in mounted
        and (it.wanted_by or it.triggered_by)
    ]
    if not (mounted or lines or units):
        pytest.skip(
            f"there is no NFS mount in {boot.facts.mounted.source}, in fstab or in a mount unit"
        )
    lines = [it for it in lines if _uses_nfs_3_locks(it.options)]
    pins = {it.path: _unpin_nfs_version_fix(it.options, it.where) for it in lines} | {
        it.where: _unpin_nfs_version_fix(it.nfs_options, it.file)
        for it in units
        if _uses_nfs_3_locks(it.nfs_options)
    }
    old = [path for path, it in mounted.items() if _uses_nfs_3_locks(it.options)]
    problems = [f"{path} is mounted with NFS 3" for path in old]
    problems += [f"{path} is pinned to NFS 3" for path in pins if path not in old]
    files = {it.where: it.file for it in boot.units if it.file and it.source != FSTAB}
    steps = [
        f"remove vers=3 from {files.get(path, f'whatever mounts {path}')} if it is set there"
        for path in old
        if path not in pins and not any(it.path == path for it in boot.fstab)
    ]
    edits = [*pins.values(), *steps]
    mounts = inventory.mounts.items()
    boot.expect(
        not problems,
        f"{', '.join(problems)}: file locks may be lost when the server reboots",
        lines=lines,
        fix="turn on NFS 4 on the server"
        + (f", {', '.join(edits)}, then: systemctl daemon-reload" if edits else "")
        + "; the next mount tries version 4 first. If version 3 is intended, add this check to "
        "not_applicable in the inventory",
        touches=tuple(name for name, it in mounts if it.host == host and it.path in (*old, *pins)),
    )
