"""Check that RAID arrays, LVM volumes, ZFS pools and NFS exports come back after a reboot.

Reads /proc/mdstat, mdadm.conf, /etc/lvm, ``dmsetup status``, /sys/fs/btrfs, ``zpool``, ``zfs get``,
/etc/exports, /etc/exports.d and /var/lib/nfs/etab.
"""

import re
from collections.abc import Sequence
from shlex import quote

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    expect,
    skip_if_container,
    value_of,
)
from blackstart.facts import (
    BootCommand,
    EncryptedDataset,
    HostBootFacts,
    Inventory,
    LoadedSystemdUnit,
    MultiDiskPool,
)
from blackstart.helpers.boot import (
    TRUENAS_MIDDLEWARE_UNIT,
    TRUENAS_ZFS_UNITS,
    ZFS_IMPORT_UNITS,
    ZFS_MOUNT_UNIT,
    commands_run_at_boot,
    units_ordered_before,
)
from blackstart.helpers.findings import join_fixes
from blackstart.helpers.storage import is_mounted_automatically, visible_mount_at

pytestmark = pytest.mark.check

CLEAR_FLAG_OPTION = "--clear-needs-check-flag"
BY_UUID = "/dev/disk/by-id/md-uuid-"
REPLACE = {
    "zfs": "zpool status -x  # replace the disk that it reports in {}; see zpool-replace(8)",
    "btrfs": "btrfs filesystem show  # replace the missing disk; see btrfs-replace(8)",
    "lvm": "lvs -a -o +devices,lv_health_status  # add a disk to the volume group, and repair {}; "
    "see lvmraid(7)",
}
KEYS = "zfs-load-key"
CACHE, NO_CACHE = "/etc/zfs/zpool.cache", "cachefile=none"
NFS_SERVERS = ("nfs-server.service", "nfs-kernel-server.service")


@pytest.mark.claim(severity="critical", breaks="boot")
def test_arrays_are_whole(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every software RAID array is active with all of its disks.

    A degraded array starts again after a reboot. After a power cut it may not: disks often fail at
    spin-up, and a RAID 5 array that is both degraded and dirty is not started.

    Notes: Firmware RAID containers (``external:imsm``) do not count as arrays. Not checked: how
    long a resync takes. A guard refuses drills while one is running.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    arrays = boot.raid_arrays
    if not arrays:
        boot.skip("there is no software RAID array")
    works = all(item.works for item in arrays)
    wrong = [f"array {item.name} is {item.state}" for item in arrays if item.state != "active"]
    wrong += [f"array {item.name} has a failed disk" for item in arrays if item.failed]
    wrong += [
        f"array {item.name} has {item.present} of {item.disks} disks"
        for item in arrays
        if item.disks is not None and item.present != item.disks
    ]
    boot.expect(
        not wrong,
        "degraded but still working: " * works + "; ".join(wrong),
        fix=join_fixes(
            f"mdadm --detail /dev/{array.name}  # replace the disk, and add it to the array"
            for array in arrays
            if not array.whole
        ),
        harms=("cold-start",) if works else None,
    )


def _replace_disk_fix(pool: MultiDiskPool) -> str:
    volume = _parse_lvm_mapper_path(f"/dev/mapper/{pool.name}") if pool.kind == "lvm" else None
    return REPLACE[pool.kind].format(quote("/".join(volume) if volume else pool.name))


def _describe_pool(pool: MultiDiskPool, facts: HostBootFacts) -> str:
    """Describe a pool for a message: by name, or for a mounted btrfs by its mount point."""
    if pool.kind == "lvm":
        return f"volume {pool.name}"
    if pool.kind == "zfs":
        return f"pool {pool.name}"
    devices = {item.path for item in facts.devices.value or () if item.uuid == pool.name}
    places = [item.target for item in facts.mounted.value or () if item.source in devices]
    return f"btrfs at {places[0]}" if places else f"btrfs {pool.name}"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_pools_have_their_disks(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every ZFS pool, LVM RAID volume and btrfs file system has all of its disks.

    A degraded ZFS pool or LVM volume starts again after a reboot, but another disk may fail at
    spin-up after a power cut. btrfs does not mount with a missing disk unless it has the option
    ``degraded``.

    Notes: On Proxmox VE, ``zfs_pools_are_healthy`` covers ZFS.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    node = inventory.nodes.get(host)
    by_api = node is not None and node.api == "proxmox"
    # On a Proxmox VE node, zfs_pools_are_healthy checks ZFS pools through the API.
    pools = [item for item in boot.storage_pools if item.kind != "zfs" or not by_api]
    if not pools:
        boot.skip("there is no ZFS pool, LVM RAID volume or btrfs file system to check here")
    wrong = [item for item in pools if item.health not in ("ONLINE", "UNKNOWN")]
    works = all(item.kind != "btrfs" and item.health == "DEGRADED" for item in wrong)
    boot.expect(
        not wrong,
        "degraded but still working: " * works
        + "; ".join(f"{_describe_pool(item, boot.facts)} is {item.health}" for item in wrong),
        fix=join_fixes(map(_replace_disk_fix, wrong)),
        harms=("cold-start",) if works else None,
    )
    if unknown := [item for item in pools if item.health == "UNKNOWN"]:
        description = ", ".join(_describe_pool(item, boot.facts) for item in unknown)
        raise Unproven(
            f"{boot.facts.storage_pools.source}: this kernel does not report whether "
            f"{description} has all of its disks"
        )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_arrays_are_declared(host: str, host_boot_facts: BootFactsByHost) -> None:
    """``mdadm.conf`` lists exactly the RAID arrays that are running.

    An unlisted array comes up as /dev/md127, and the boot waits for a listed array that is missing.

    Notes: Applies if the file lists any array or forbids others (``AUTO -all``). Not checked: the
    copy in the initrd, which takes seconds to unpack.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    declared = {*boot.mdadm_conf_array_uuids}
    running = {
        path.removeprefix(BY_UUID).lower()
        for path in boot.device_links
        if path.startswith(BY_UUID) and "-part" not in path
    }
    if not declared:
        pytest.skip(
            f"{boot.facts.mdadm_conf_array_uuids.source} lists no array, so all arrays are "
            "assembled automatically"
        )
    declared.discard("-all")
    wrong = [
        f"array {uuid} is running but is not in mdadm.conf" for uuid in sorted(running - declared)
    ]
    wrong += [
        f"array {uuid} is in mdadm.conf but is not running" for uuid in sorted(declared - running)
    ]
    boot.expect(
        not wrong,
        "; ".join(wrong),
        fix="mdadm --detail --scan  # put these ARRAY lines in mdadm.conf, and rebuild the initrd",
    )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("cold-start",))
def test_thin_pools_start_after_an_unclean_stop(
    host: str, host_boot_facts: BootFactsByHost
) -> None:
    """Custom ``thin_check_options`` in lvm.conf include ``--clear-needs-check-flag``.

    Without that option, a thin pool stays inactive after an unclean shutdown (lvm.conf(5)).
    """
    boot = HostBootView(host_boot_facts, host)
    own = boot.thin_check_options
    if not own:
        boot.skip("thin_check_options is not customised, and LVM's default is safe")
    wrong = [line for line in own if CLEAR_FLAG_OPTION not in line.text]
    boot.expect(
        not wrong,
        f"thin pools may stay inactive after a power cut, because {CLEAR_FLAG_OPTION} is missing "
        "in " + "; ".join(f"{line.where}: {line.text}" for line in wrong),
        lines=wrong,
        fix=f'add "{CLEAR_FLAG_OPTION}" to that line, or remove the line; then rebuild the initrd',
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_no_encrypted_dataset_waits_for_a_person(
    host: str, host_boot_facts: BootFactsByHost
) -> None:
    """Every encrypted ZFS dataset has its key in an existing file, and the key is loaded at boot.

    ``zfs-mount.service`` mounts only datasets whose key is already loaded (zfs-load-key(8)).

    Notes: Applies to datasets with a key of their own. A unit, a script or the initrd may load the
    key. A backup that was received without its key is exempt.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    datasets = value_of(facts.encrypted_datasets)
    if not datasets:
        pytest.skip(f"there is no encrypted ZFS dataset ({facts.encrypted_datasets.source})")
    fetched = [item for item in datasets if item.key.startswith(("http://", "https://"))]
    wrong = [item for item in datasets if not item.key_exists and item not in fetched]
    if any(not item.uses_passphrase for item in wrong):
        # TrueNAS keeps such keys in its database, and loads them at boot.
        by_appliance = any(
            it.name == TRUENAS_MIDDLEWARE_UNIT and it.active == "active"
            for it in value_of(facts.units)
        )
        wrong = [item for item in wrong if item.uses_passphrase or not by_appliance]
    expect(
        not wrong,
        "; ".join(
            f"encrypted dataset {item.name} stays locked at boot: it waits for its key ({item.key})"
            for item in wrong
        ),
        evidence=facts.encrypted_datasets.source,
        fix=f"point the keylocation of {', '.join(dataset.name for dataset in wrong)} to a file "
        "that does not depend on the NAS or a guest, and load the key at boot; see "
        "zfs-load-key(8)",
    )
    closed = [item for item in datasets if item.key_exists and _stays_locked_at_boot(item, facts)]
    expect(
        not closed,
        "; ".join(
            f"nothing loads the key of {item.name} at boot, so it stays locked" for item in closed
        ),
        evidence=(facts.encrypted_datasets.source, facts.units.source, facts.boot_commands.source),
        fix="add a unit that loads the key after zfs-import.target and before "
        "zfs-mount.service, or let zfs-mount-generator(8) create one",
    )
    if fetched:
        description = ", ".join(f"{item.name} from {item.key}" for item in fetched)
        raise Unproven(f"cannot tell whether the dataset key can be fetched at boot: {description}")


def _stays_locked_at_boot(dataset: EncryptedDataset, facts: HostBootFacts) -> bool:
    """Return whether the dataset is mounted now but no unit or script loads its key at boot.

    zfs-mount-generator(8) creates a unit for each key, and the initrd loads the key of the root.
    """
    sources = {item.target: item.source for item in value_of(facts.mounted) if item.fstype == "zfs"}
    if not any(f"{source}/".startswith(f"{dataset.name}/") for source in sources.values()):
        return False
    root = f"{sources.get('/', '')}/"
    units, acts = value_of(facts.units), value_of(facts.boot_commands)
    return not (
        root.startswith(f"{dataset.name}/")
        or (root != "/" and dataset.name.startswith(root))
        or any(it.name.startswith(KEYS) and (it.wanted_by or it.source) for it in units)
        or any(it.name in TRUENAS_ZFS_UNITS and it.enabled == "enabled" for it in units)
        or any(_loads_zfs_keys(act) for act in commands_run_at_boot(acts, units))
    )


def _loads_zfs_keys(act: BootCommand) -> bool:
    """Return whether a command loads ZFS keys: ``zfs load-key``, or an option like ``-l``."""
    options = (word for word in act.words if word.startswith("-"))
    return act.program in ("zfs", "zpool") and (
        "load-key" in act.words or any("l" in word for word in options)
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_zfs_pools_are_imported_at_boot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every ZFS pool with a mounted dataset is imported and mounted at boot.

    Notes: fstab entries or per-dataset units may replace ``zfs-mount.service``. Each pool must be
    in /etc/zfs/zpool.cache, unless a boot script or a Proxmox VE storage imports it, because the
    import scan runs only if that file is empty. No earlier unit may empty the file. Not checked:
    the host id in the initrd, which takes seconds to unpack.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    files = value_of(facts.unit_file_states)
    mounted = [item.source for item in value_of(facts.mounted) if item.fstype == "zfs"]
    if not mounted:
        pytest.skip(f"no ZFS dataset is mounted ({facts.mounted.source})")
    units = [unit for unit in value_of(facts.units) if unit.enabled == "enabled"]
    if any(unit.name in TRUENAS_ZFS_UNITS for unit in units):
        return
    lacking = []
    one_by_one = any(unit.name.startswith("zfs-import@") for unit in units)
    if not one_by_one and not any(files.get(name) == "enabled" for name in ZFS_IMPORT_UNITS):
        lacking.append(" or ".join(ZFS_IMPORT_UNITS))
    if files.get(ZFS_MOUNT_UNIT) != "enabled" and _needs_zfs_mount_service(facts):
        lacking.append(ZFS_MOUNT_UNIT)
    expect(
        not lacking,
        f"{mounted[0]} will not be mounted at boot because a unit is not enabled: "
        f"{', '.join(lacking)}",
        evidence=(facts.unit_file_states.source, facts.mounted.source),
        fix="zfs-import-cache.service, zfs-mount.service and zfs-import.target must be enabled",
    )
    _expect_pools_imported(host, facts, {source.partition("/")[0] for source in mounted})


def _expect_pools_imported(host: str, facts: HostBootFacts, mounted: set[str]) -> None:
    """Fail the check for pools that no cache file, scan, Proxmox VE storage or script imports."""
    files, limits = value_of(facts.unit_file_states), value_of(facts.zfs_import_limits)
    by_cache, by_scan = (files.get(name) == "enabled" for name in ZFS_IMPORT_UNITS)
    if by_scan and not limits.scan_skipped:
        return
    units, uncached = value_of(facts.units), {*value_of(facts.pools_missing_from_zpool_cache)}
    acts = commands_run_at_boot(value_of(facts.boot_commands), units)
    imports = [act for act in acts if act.program == "zpool" and "import" in act.words]
    root = {item.source.partition("/")[0] for item in value_of(facts.mounted) if item.target == "/"}
    enabled = {unit.name for unit in units if unit.enabled == "enabled"}
    left = sorted(
        pool
        for pool in (mounted | uncached) - root
        if f"zfs-import@{pool}.service" not in enabled
        and (not files.get("pvestatd.service") or pool in limits.not_in_proxmox)
        and not any(pool in act.words or _imports_all_pools(act) for act in imports)
    )
    cleared = "" if by_scan else _unit_clearing_zpool_cache(imports, acts, units)
    missing = [pool for pool in left if pool in uncached or not by_cache]
    for act in imports if missing else ():
        # A variable or a numeric id may name the pool.
        if not any(word[:1].isalpha() for word in {*act.words} - {"import", NO_CACHE}):
            raise Unproven(
                f"{act.file} imports a ZFS pool at boot; cannot tell whether that pool "
                f"is {', '.join(missing)}"
            )
    steps = [
        f"pool {pool} needs the property cachefile={CACHE}" for pool in missing if pool in uncached
    ]
    if not by_cache:
        steps.append(f"{ZFS_IMPORT_UNITS[0]} must be enabled")
    expect(
        not missing,
        f"nothing imports ZFS pool {', '.join(missing)} at boot: "
        + (f"it is not in {CACHE}" if by_cache else f"{ZFS_IMPORT_UNITS[0]} is not enabled")
        + f", and {ZFS_IMPORT_UNITS[1]} runs only while the cache is empty" * by_scan,
        evidence=(f"ssh {host}: zpool list, {CACHE}", facts.unit_file_states.source),
        fix="; ".join(steps),
    )
    expect(
        not (cleared and left),
        f"unit {cleared} imports a pool with {NO_CACHE}, which empties {CACHE} before "
        f"{ZFS_IMPORT_UNITS[0]} imports {', '.join(left)}",
        evidence=(facts.boot_commands.source, facts.units.source),
        fix=f"{cleared} must move {CACHE} aside before its import (ExecStartPre=), and back "
        "afterwards (ExecStartPost=)",
    )


def _imports_all_pools(act: BootCommand) -> bool:
    return any(re.fullmatch(r"-[A-Za-z]*a[A-Za-z]*", word) for word in act.words)


def _unit_clearing_zpool_cache(
    imports: list[BootCommand], acts: Sequence[BootCommand], units: Sequence[LoadedSystemdUnit]
) -> str:
    """Return a unit that empties zpool.cache before the import reads it, without a backup."""
    earlier = units_ordered_before(units, ZFS_IMPORT_UNITS[0])
    saving = [act for act in acts if "zpool.cache" in act.words]
    clearing = [act for act in imports if NO_CACHE in act.words or "-R" in act.words]
    for unit in (it for it in units if it.name in earlier):
        own = {act for act in acts if act.file == unit.file or f"/{unit.name}.d/" in act.file}
        if own & {*clearing} and not own & {*saving}:
            return unit.name
    return ""


def _needs_zfs_mount_service(facts: HostBootFacts) -> bool:
    """Return whether a mounted dataset relies on ``zfs-mount.service`` at boot.

    It does unless fstab or its own mount unit, as from zfs-mount-generator(8), mounts it.
    """
    others = {line.path for line in value_of(facts.fstab) if is_mounted_automatically(line)}
    others |= {unit.where for unit in value_of(facts.units) if unit.wanted_by}
    return any(
        item.fstype == "zfs" and item.target not in {"/", *others}
        for item in value_of(facts.mounted)
    )


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_exports_survive_a_reboot(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """The NFS server's active exports match its configured exports.

    Notes: Not checked: whether the data is mounted before it is exported.
    ``every_entry_is_mounted`` shows that after the boot.
    """
    facts = boot_facts(host_boot_facts, host)
    exports = value_of(facts.nfs_exports)
    runs = [
        unit.name
        for unit in value_of(facts.units)
        if unit.name in NFS_SERVERS and unit.active == "active"
    ]
    if not runs:
        pytest.skip(f"no NFS server is running ({facts.units.source})")
    by_hand = [path for path in exports.now if path not in exports.written]
    missing = [path for path in exports.written if path not in exports.now]
    description = [
        f"NFS shares exported by hand, and lost at the next boot: {', '.join(by_hand)}"
    ] * bool(by_hand)
    description += [f"NFS shares configured but not exported now: {', '.join(missing)}"] * bool(
        missing
    )
    mounts = inventory.mounts.items()
    expect(
        not description,
        "; ".join(description),
        evidence=(facts.nfs_exports.source, f"ssh {host}: /etc/exports, /etc/exports.d"),
        fix="exportfs -v  # put the intended exports in /etc/exports, and reload the NFS server",
        touches=tuple(
            name
            for name, item in mounts
            if item.server == host and item.export in (*by_hand, *missing)
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_volumes_are_activated_at_boot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every LVM volume that fstab mounts is activated at boot.

    If ``lvm.conf`` sets ``auto_activation_volume_list``, only the listed volumes are activated. The
    initrd activates the root volume.

    Notes: A list with tags is unproven. Not checked: per-volume flags (``--setactivationskip``,
    ``--setautoactivation``).
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    listed = value_of(facts.lvm_auto_activation_volumes)
    if "*" in listed:
        pytest.skip(
            f"LVM activates every volume at boot ({facts.lvm_auto_activation_volumes.source})"
        )
    found = {}
    for line in value_of(facts.fstab):
        item = visible_mount_at(value_of(facts.mounted), line.path)
        named = (
            _parse_lvm_mapper_path(item.source) if item and is_mounted_automatically(line) else None
        )
        if named and line.path != "/" and not {named[0], "/".join(named)} & {*listed}:
            found[line.path] = "/".join(named)
    if found and any(name.startswith("@") for name in listed):
        raise Unproven(
            f"{facts.lvm_auto_activation_volumes.source}: cannot tell whether a tag in lvm.conf "
            "activates the LVM volume "
            f"of {', '.join(found)}"
        )
    expect(
        not found,
        "; ".join(
            f"{path} is on LVM volume {name}, which is not activated at boot"
            for path, name in found.items()
        ),
        evidence=(facts.lvm_auto_activation_volumes.source, facts.fstab.source),
        fix="add the volume group to auto_activation_volume_list in /etc/lvm/lvm.conf",
    )


def _parse_lvm_mapper_path(source: str) -> tuple[str, str] | None:
    """Parse ``/dev/mapper/GROUP-VOLUME`` into LVM group and volume, undoing doubled dashes."""
    group, sign, volume = re.sub(r"(?<!-)-(?!-)", "/", source.rpartition("/")[2]).partition("/")
    if not source.startswith("/dev/mapper/") or not sign:
        return None
    return group.replace("--", "-"), volume.replace("--", "-")
