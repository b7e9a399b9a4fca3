"""Check that Proxmox VE storage comes back by itself, with its content, after a reboot.

Reads ``storage`` and each node's ``storage``, ``disks`` and ``hosts`` from the API, and the node's
mounts and fstab over ssh. Storage is not in the inventory, so findings belong to the node that uses
it. A node delays its storage list by 10 s for each storage whose server is down. If the node times
out, ``cluster/resources`` shows which storage is down. That lags by five minutes, during which all
network storage is unproven.
"""

import re

import pytest

from blackstart.checking import (
    BootFactsByHost,
    Unproven,
    expect,
    has_independent_resolver,
    value_of,
)
from blackstart.facts import (
    HostBootFacts,
    Inventory,
    Mount,
    ProxmoxFacts,
    ProxmoxGuest,
    ProxmoxStorageConfig,
    SiteFacts,
)
from blackstart.helpers.clusters import service_by_critical_guest
from blackstart.helpers.findings import Fix, join_fixes, storage_not_active_cause
from blackstart.helpers.guests import (
    GuestVolume,
    find_proxmox_guest,
    node_facts,
    proxmox_guest_commands,
    require_storage_state_known,
    require_visible_to_token,
    set_storage_option,
    storage_definitions,
    volumes_needed_to_start,
)
from blackstart.helpers.network import canonical_address, cluster_address_owners, parse_ip_address
from blackstart.helpers.storage import (
    is_in_remote_fs_target,
    is_network_fstype,
    is_required_for_boot,
    mount_containing,
    mount_server,
)

pytestmark = pytest.mark.check

NEARLY_FULL = 0.9
_ADDRESS = re.compile(r"^([0-9.]+|[0-9a-fA-F:]*:[0-9a-fA-F:]+)$")


@pytest.mark.claim(severity="warning", breaks="data")
def test_every_enabled_store_is_active(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """Every enabled storage is active.

    A storage that is enabled but inactive has failed to come up (pvesm(1)).

    Notes: This also detects a version 4 only NFS server that is not configured as such.
    """
    states = node_facts(proxmox, hypervisor).storages
    found = value_of(states)
    if not found:
        raise Unproven(
            f"{states.source}: no storage is listed, although every node has at least one"
        )
    away = [store.name for store in found if store.enabled and store.active is False]
    expect(
        not away,
        f"storage {', '.join(away)} is not active on {hypervisor}",
        evidence=states.source,
        fix=f"on {hypervisor}: pvesm status, then mount or import the underlying file system or "
        "pool",
        because=storage_not_active_cause(away[0]) if len(away) == 1 else None,
    )
    require_storage_state_known(states)
    require_visible_to_token(proxmox, "/storage")


@pytest.mark.claim(severity="warning", breaks="boot")
def test_stores_have_room(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """Every storage with growing volumes has free space.

    After a cold start all guests write at once, and a guest stops if its thin-provisioned image
    cannot grow.

    Notes: The limit is 90%. Not checked: how much snapshots will grow.
    """
    states = node_facts(proxmox, hypervisor).storages
    growing = {
        store.name
        for store in value_of(proxmox.storages)
        if store.grows or (store.kind == "zfspool" and "rootdir" in store.content)
    }
    full = {
        store.name: f"{store.name} ({store.share_used:.0%})"
        for store in value_of(states)
        if store.active
        and store.share_used >= NEARLY_FULL
        and store.name in growing
        and not {"images", "rootdir"}.isdisjoint(store.content)
    }
    expect(
        not full,
        f"storage is nearly full on {hypervisor}: {', '.join(full.values())}",
        evidence=states.source,
        fix="find the largest volumes: "
        + "".join(f"pvesm list {name}; " for name in full)
        + "move those volumes, or enlarge the storage",
    )
    require_storage_state_known(states)
    require_visible_to_token(proxmox, "/storage")


@pytest.mark.claim(severity="critical", breaks="data")
def test_thin_pools_have_room(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """LVM thin pools have free space for both data and metadata.

    A thin pool that runs out of either can damage its volumes (lvmthin(7)).

    Notes: The limit is 90% for both.
    """
    pools = node_facts(proxmox, hypervisor).thin_pools
    if not value_of(pools):
        pytest.skip(f"{hypervisor} has no LVM thin pool ({pools.source})")
    full = {
        pool.name: f"{pool.name} ({pool.used:.0%} of data, {pool.metadata_used:.0%} of metadata)"
        for pool in value_of(pools)
        if max(pool.used, pool.metadata_used) >= NEARLY_FULL
    }
    expect(
        not full,
        f"LVM thin pool nearly full on {hypervisor}: {', '.join(full.values())}; a full pool can "
        "damage its volumes",
        evidence=pools.source,
        fix=f"enlarge the data or the metadata of {', '.join(full)} (lvmthin(7))",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_zfs_pools_are_healthy(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """Every ZFS pool is ONLINE.

    A pool in any other state has lost disks. A degraded pool is imported again after a reboot, but
    another disk may fail at spin-up after a power cut.
    """
    pools = node_facts(proxmox, hypervisor).zfs_pools
    if not value_of(pools):
        pytest.skip(f"{hypervisor} has no ZFS pool ({pools.source})")
    unhealthy = {pool.name: pool.health for pool in value_of(pools) if pool.health != "ONLINE"}
    works = {*unhealthy.values()} == {"DEGRADED"}
    expect(
        not unhealthy,
        "degraded but still working: " * works
        + ", ".join(f"ZFS pool {name} is {health}" for name, health in unhealthy.items())
        + f" on {hypervisor}",
        evidence=pools.source,
        fix="zpool status -x  # replace the disk that it reports",
        harms=("cold-start",) if works else None,
    )


@pytest.mark.claim(
    severity="critical",
    breaks="data",
    incident="2026-04-13-nas-mounts-after-power-loss",
    harms=("cold-start",),
)
def test_directory_store_on_a_mount_says_so(
    hypervisor: str,
    proxmox: ProxmoxFacts,
    facts: SiteFacts,
    host_boot_facts: BootFactsByHost,
) -> None:
    """A directory storage on a separate mount has ``is_mountpoint`` set.

    Otherwise Proxmox VE writes into the empty mount point when the mount is missing. A mount that
    the boot requires is exempt.
    """
    host = facts.hosts.get(hypervisor)
    if host is None:
        raise Unproven(f"host {hypervisor} was not inspected")
    mounts, boot = value_of(host.mounts), host_boot_facts.get(hypervisor)
    certain = {"/", *(_mounts_required_at_boot(boot) if boot else ())}
    silent = [
        (store, mount.target)
        for store in _storages_of_node(proxmox, hypervisor)
        if store.kind in ("dir", "btrfs") and store.path and not store.mountpoint
        for mount in [mount_containing(mounts, store.path)]
        if mount is not None and mount.target not in certain and not _is_on_root_pool(mount, mounts)
    ]
    expect(
        not silent,
        "storage "
        + ", ".join(f"{store.name} ({store.path} is on {at})" for store, at in silent)
        + f" lacks is_mountpoint, so {hypervisor} would write to an empty directory if the mount "
        "fails",
        evidence=(proxmox.storages.source, host.mounts.source),
        fix=join_fixes(
            _require_mount_fix(proxmox, hypervisor, storage, path) for storage, path in silent
        ),
    )
    require_visible_to_token(proxmox, "/storage")


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_no_store_comes_from_a_guest(
    hypervisor: str, proxmox: ProxmoxFacts, facts: SiteFacts, inventory: Inventory
) -> None:
    """No storage is served by a guest.

    Such a storage is not available yet when the node starts its guests.

    Notes: The server of the mount under a directory storage counts too. Storage that holds only
    backups and templates is exempt.
    """
    serving = {str(guest.address): name for name, guest in inventory.guests.items()}
    serving |= {host: name for name, guest in inventory.guests.items() for host in guest.names}
    stores = _storages_of_node(proxmox, hypervisor)
    behind = {
        store.name: serving[server]
        for store in stores
        for server in map(canonical_address, store.servers)
        if server in serving and store.is_opened_by_starts
    }
    directories = [it for it in stores if it.kind == "dir" and it.path and it.is_opened_by_starts]
    sources = [proxmox.storages.source]
    if directories:
        host = facts.hosts.get(hypervisor)
        if host is None:
            raise Unproven(f"host {hypervisor} was not inspected")
        mounts = value_of(host.mounts)
        sources.append(host.mounts.source)
        for store in directories:
            mount = mount_containing(mounts, store.path or "/")
            server = (
                canonical_address(mount_server(mount.source, mount.fstype) or "") if mount else ""
            )
            if server in serving:
                behind[store.name] = serving[server]
    expect(
        not behind,
        f"{hypervisor} gets "
        + ", ".join(f"storage {store} from guest {guest}" for store, guest in behind.items())
        + ", so that storage is missing when guests start at boot",
        evidence=tuple(sources),
        fix="serve the storage from a machine that starts without the cluster",
        touches=tuple(behind.values()),
        harms=(
            "cold-start",
            *sorted({f"reboot:{inventory.guests[guest].node}" for guest in behind.values()}),
        ),
    )
    require_visible_to_token(proxmox, "/storage")


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_network_store_is_known_without_a_resolver(
    hypervisor: str,
    proxmox: ProxmoxFacts,
    host_boot_facts: BootFactsByHost,
    inventory: Inventory,
) -> None:
    """No storage needs DNS to reach its server.

    Otherwise the node needs DNS before the guests that provide DNS have started.

    Notes: A name in the node's /etc/hosts passes. Storage that holds only backups and templates is
    exempt.
    """
    named = {
        server: store.name
        for store in _storages_of_node(proxmox, hypervisor)
        for server in store.servers
        if store.is_opened_by_starts and not _ADDRESS.match(server)
    }
    names = node_facts(proxmox, hypervisor).etc_hosts_names
    unknown = [server for server in named if server.lower() not in value_of(names)] if named else []
    boot = host_boot_facts.get(hypervisor)
    expect(
        not unknown,
        f"{hypervisor} must resolve "
        + ", ".join(f"{server} for storage {named[server]}" for server in unknown)
        + " at boot, when DNS may still be down",
        evidence=(proxmox.storages.source, names.source),
        fix=f"add the storage server's name to /etc/hosts on {hypervisor} (the server of "
        "an existing storage "
        "cannot be changed)",
        harms=("cold-start",)
        if boot is not None and has_independent_resolver(boot, inventory, hypervisor)
        else None,
    )
    require_visible_to_token(proxmox, "/storage")


@pytest.mark.claim(
    severity="critical",
    breaks="boot",
    incident="2026-04-13-nas-mounts-after-power-loss",
    harms=("cold-start",),
)
def test_critical_guest_is_not_on_the_network(
    guest: str, proxmox: ProxmoxFacts, facts: SiteFacts, inventory: Inventory
) -> None:
    """Guests that other machines depend on are on local storage.

    Guests that provide DNS, DHCP or MAAS must be able to start before the NAS is up.

    Notes: Includes ``never_down`` guests, and images in their CD-ROM drives. The cluster's own Ceph
    also passes.
    """
    serves = service_by_critical_guest(inventory)
    if guest not in serves:
        pytest.skip(f"no other guest depends on {guest} (inventory)")
    row = find_proxmox_guest(proxmox, inventory, guest)
    used = volumes_needed_to_start(proxmox, row)
    wanted = {item.store for item in used}
    definitions = storage_definitions(proxmox, wanted)
    host = facts.hosts.get(row.node)
    remote: dict[str | None, str] = {}
    for store in (
        definitions[name] for name in sorted(filter(None, wanted)) if name in definitions
    ):
        if store.kind in ("rbd", "cephfs") and _is_cluster_ceph(store, proxmox, facts, inventory):
            continue
        if store.servers:
            remote[store.name] = f"{store.name} ({store.kind})"
        elif store.kind == "dir" and store.path:
            if host is None:
                raise Unproven(f"host {row.node} was not inspected")
            mount = mount_containing(value_of(host.mounts), store.path)
            if mount is not None and (
                is_network_fstype(mount.fstype) or mount_server(mount.source, mount.fstype)
            ):
                remote[store.name] = f"{store.name} ({mount.source})"
    expect(
        not remote,
        f"guest {guest} serves {serves[guest]}, but cannot start until its network storage is up: "
        f"{', '.join(remote.values())}",
        evidence=(proxmox.storages.source, *([host.mounts.source] if host else [])),
        fix=join_fixes(
            _move_to_local_storage_fix(row, item) for item in used if item.store in remote
        ),
    )


def _mounts_required_at_boot(boot: HostBootFacts) -> set[str]:
    """Return the mount points without which the boot stops, according to fstab or systemd units."""
    # Use fstab's current content, which systemd may not have loaded yet.
    units = [it for it in boot.units.value or () if it.source != "/etc/fstab"]
    required = {"local-fs.target", "sysinit.target", "basic.target"}
    while more := {it.name for it in units if required & {*it.required_by}} - required:
        required |= more
    lines = (
        it
        for it in boot.fstab.value or ()
        if is_required_for_boot(it) and not is_in_remote_fs_target(it)
    )
    return {it.path for it in lines} | {it.where for it in units if it.name in required}


def _require_mount_fix(
    proxmox: ProxmoxFacts, node: str, storage: ProxmoxStorageConfig, path: str
) -> Fix:
    """Return the fix that sets ``is_mountpoint``, or advice if it would affect other nodes."""
    fix = set_storage_option(storage.name, "is_mountpoint", path)
    if set(storage.nodes or proxmox.online.value or ()) == {node}:
        return fix
    return fix.as_advice(f"if {path} is a mount point on every node that has {storage.name}")


def _move_to_local_storage_fix(row: ProxmoxGuest, item: GuestVolume) -> Fix:
    """Return instructions for moving a guest's volume to local storage, or ejecting a CD-ROM."""
    if item.is_cloud_init:
        return Fix.advice(f"recreate the cloud-init drive {item.key} on local storage")
    if item.cdrom:
        eject = proxmox_guest_commands(row).set_option(item.key, "none,media=cdrom")
        return eject.as_advice("if the guest does not run from that image")
    if item.is_read:
        return Fix.advice(f"copy {item.volid} to local storage, and point the guest at the copy")
    condition = "" if row.kind == "qemu" else "with the container shut down, "
    return Fix.advice(f"{condition}move {item.key} of guest {row.vmid} to local storage")


def _storages_of_node(proxmox: ProxmoxFacts, node: str) -> list[ProxmoxStorageConfig]:
    """Return the storages that are enabled for this node. Raises ``Unproven`` if unavailable."""
    return [
        store
        for store in value_of(proxmox.storages)
        if not store.disabled and (not store.nodes or node in store.nodes)
    ]


def _is_cluster_ceph(
    store: ProxmoxStorageConfig, proxmox: ProxmoxFacts, facts: SiteFacts, inventory: Inventory
) -> bool:
    """Return whether all Ceph monitors of this storage are nodes of the cluster itself."""
    owners, members = (
        cluster_address_owners(inventory, facts, proxmox),
        {*(proxmox.online.value or ())},
    )
    found = (parse_ip_address(server) for server in store.servers)
    return all(it is not None and members & {*owners.get(it, ())} for it in found)


def _is_on_root_pool(mount: Mount, mounts: tuple[Mount, ...]) -> bool:
    """Return whether the mount is in the root's ZFS pool or btrfs, and so always present."""
    root = mount_containing(mounts, "/")
    if root is None or mount.fstype != root.fstype or mount.fstype not in ("zfs", "btrfs"):
        return False
    return mount.source.partition("/")[0] == root.source.partition("/")[0] and (
        mount.fstype == "zfs" or mount.source == root.source
    )
