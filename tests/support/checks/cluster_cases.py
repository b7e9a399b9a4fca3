"""Cases for the checks of storage, memory and quorum."""

from typing import Any

from blackstart.model.hypervisors.proxmox_facts import (
    ClusterVotes,
    LvmThinPool,
    NodeCertificate,
    NodeMemory,
    ProxmoxFacts,
    ProxmoxNodeService,
    QuorumDevice,
    ReplicationJob,
    ZfsPool,
)
from tests.support.checks.proxmox_cases import (
    Given,
    config,
    counted,
    ha,
    managing,
    mount,
    mounted,
    node,
    site,
    stores,
)
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.proxmox_site import DAY_S, GIB, NOW, SERVICES, cluster, facts, state

NAS = "192.0.2.20:/export"
CRITICAL = "critical_guest_is_not_on_the_network"
QUORUM = "quorum_survives_without_it"
UNIT = "services_start_with_the_node"
UNCOUNTED = facts().model_copy(update={"proxmox_cluster": None})


def votes(state: str | None = None, algorithm: str = "", **nodes: int) -> ProxmoxFacts:
    """The cluster with these votes, all of them there, and a device in this state."""
    device = QuorumDevice(state=state, algorithm=algorithm) if state is not None else None
    counted = nodes or {"a1": 1, "a2": 1}
    return cluster(
        votes=seen(ClusterVotes(nodes=counted, device=device, links={}), "api votes"),
        online=seen(dict.fromkeys(counted, True), "api cluster/status"),
    )


def away(gone: str, **nodes: int) -> ProxmoxFacts:
    """The cluster of these votes, one node of which is offline."""
    online = seen({name: name != gone for name in nodes}, "api cluster/status")
    return votes(**nodes).model_copy(update={"online": online})


def device_at(host: str) -> ProxmoxFacts:
    """The cluster, whose quorum device is there."""
    device = QuorumDevice(state="Connected", algorithm="", host=host)
    return cluster(
        votes=seen(ClusterVotes(nodes={"a1": 1, "a2": 1}, device=device, links={}), "api votes")
    )


def linked(*links: str) -> ProxmoxFacts:
    """The cluster, whose first node has these links."""
    nodes = {"a1": 1, "a2": 1}
    return cluster(
        votes=seen(ClusterVotes(nodes=nodes, device=None, links={"a1": links}), "api votes")
    )


def replicated(**changes: Any) -> ProxmoxFacts:
    well: dict[str, Any] = {"id": "101-0", "last_sync": NOW, "failures": 0, "error": ""}
    return node(replication=seen((ReplicationJob(**{**well, **changes}),), "api replication"))


def thin(used: float, metadata_used: float) -> ProxmoxFacts:
    pool = LvmThinPool(name="pve/data", used=used, metadata_used=metadata_used)
    return node(thin_pools=seen((pool,), "api lvmthin"))


def units(**states: tuple[str, str]) -> ProxmoxFacts:
    found = [
        ProxmoxNodeService(name=it.name, enabled=states[it.name][0], active=states[it.name][1])
        if it.name in states
        else it
        for it in SERVICES
    ]
    return node(services=seen(tuple(found), "api services"))


def memory(total: int, merged: int = 0) -> ProxmoxFacts:
    return node(memory=seen(NodeMemory(total=total, used=0, merged=merged), "api status"))


def under_policy(policy: str, proxmox: ProxmoxFacts) -> ProxmoxFacts:
    return proxmox.model_copy(update={"ha_shutdown_policy": seen(policy, "api options")})


HEALTHY = {
    "managed_guest_can_move": site(guest="far"),
    "guests_of_a_lost_node_fit_elsewhere": site(hypervisor="a2"),
    "managed_guests_can_migrate": site(
        under_policy("migrate", config(102, scsi0="nas:102/vm-102-disk-0.raw")), hypervisor="a2"
    ),
    "reboot_starts_no_replica": site(under_policy("failover", managing())),
}
"""The checks that do not apply to the usual target, each with a site on which it passes."""
RED: list[tuple[str, Given, str]] = [
    (
        "quorum_device_is_no_guest",
        site(device_at("192.0.2.61")),
        "the quorum device is on 192.0.2.61, which is box",
    ),
    ("quorum_device_is_no_guest", site(device_at("box.lab.test")), "which is box"),
    (
        "cluster_links_are_addresses",
        site(linked("192.0.2.11", "a1.lab.test")),
        "corosync reaches a1 by name.*: a1.lab.test",
    ),
    (
        "every_enabled_store_is_active",
        site(node(storages=seen((state("nas", active=False),), "api a1 storage"))),
        "nas is not active on a1",
    ),
    (
        "stores_have_room",
        site(node(storages=seen((state("nas", used=91 * GIB),), "api a1 storage"))),
        r"nearly full on a1: nas \(91%\)",
    ),
    ("thin_pools_have_room", site(thin(0.95, 0.1)), "nearly full on a1: pve/data"),
    ("thin_pools_have_room", site(thin(0.1, 0.95)), "95% of metadata"),
    (
        "zfs_pools_are_healthy",
        site(node(zfs_pools=seen((ZfsPool(name="tank", health="DEGRADED"),), "api zfs"))),
        "tank is DEGRADED",
    ),
    (
        "directory_store_on_a_mount_says_so",
        site(stores(local={"mountpoint": None}), facts=mounted(mount("/"), mount("/srv"))),
        r"local \(/srv/vz is on /srv\) lacks is_mountpoint",
    ),
    (
        "no_store_comes_from_a_guest",
        site(stores(nas={"servers": ("192.0.2.62",)})),
        "nas from guest far",
    ),
    (
        "no_store_comes_from_a_guest",
        site(facts=mounted(mount("/"), mount("/srv/vz", "192.0.2.62:/export", "nfs4"))),
        "local from guest far",
    ),
    (
        "network_store_is_known_without_a_resolver",
        site(stores(nas={"servers": ("nas.lab.test",)})),
        "a1 must resolve nas.lab.test for storage nas.*/etc/hosts on a1",
    ),
    (
        CRITICAL,
        site(facts=mounted(mount("/"), mount("/srv/vz", NAS, "nfs4"))),
        r"box serves DNS, .*storage is up: local \(192.0.2.20:/export\)",
    ),
    (
        CRITICAL,
        site(stores(local={"kind": "nfs", "servers": ("192.0.2.20",)})),
        r"storage is up: local \(nfs\)",
    ),
    (
        "guests_fit_their_host",
        site(config(memory="15360")),
        r"a1 \(1 in total\) need 15.0 GiB of memory, but only 13.4 GiB",
    ),
    (
        "guests_fit_their_host",
        site(memory(4 * GIB, GIB)),
        "need 4.0 GiB.*KSM saves 1.0 GiB now",
    ),
    (
        "guests_of_a_lost_node_fit_elsewhere",
        site(config(memory="12288"), hypervisor="a2"),
        r"if a2 is lost, no other node has enough memory for qemu/102 \(2.0 GiB\)",
    ),
    (QUORUM, site(facts=counted(2)), "the QDevice on 192.0.2.20 provides no vote, so without a1"),
    (
        "quorum_outlives_the_loss_of_a_node",
        site(votes(), facts=counted(2)),
        "if a1 does not come back, .*1 of 2 members left and needs 2",
    ),
    (QUORUM, site(votes(), facts=UNCOUNTED), "may then reset the other nodes.*set up a QDevice"),
    (QUORUM, site(votes("Disconnected"), facts=UNCOUNTED), "repair QDevice first"),
    (
        QUORUM,
        site(votes("Connected", "Fifty-Fifty split", a1=2, a2=1), facts=UNCOUNTED),
        "without a1, .* 2 of 4 votes left and needs 3",
    ),
    (QUORUM, site(away("a3", a1=1, a2=1, a3=1), facts=UNCOUNTED), "a3 is offline.*repair a3 first"),
    (
        "managed_guests_can_migrate",
        site(under_policy("migrate", managing())),
        "cannot migrate vm:101: it uses the local device hostpci0",
    ),
    (
        "reboot_starts_no_replica",
        site(under_policy("failover", cluster()), hypervisor="a2"),
        "would start vm:102 from a replica.*ha-manager migrate vm:102",
    ),
    ("quorum_device_is_connected", site(votes("Connect failed")), "its state is Connect failed"),
    ("node_is_online", site(cluster(online=seen({"a1": False}, "api"))), "a1 is offline"),
    ("node_is_online", site(cluster(online=seen({"b": True}, "api"))), "a1 is not a member"),
    (
        "certificates_outlive_the_window",
        site(
            node(
                certificates=seen(
                    (NodeCertificate(file="pve-ssl.pem", expires_at=NOW + 3 * DAY_S),), "api"
                )
            )
        ),
        r"pve-ssl.pem \(3 days left\)",
    ),
    ("clock_is_right", site(node(clock_ahead_s=seen(-30.0, "api time"))), "by -30 s"),
    ("clock_is_right", site(node(clock_ahead_s=seen(3.0, "api time"))), r"by \+3 s"),
    (UNIT, site(units(corosync=("masked", "active"))), r"corosync \(masked, active\)"),
    (UNIT, site(units(pvescheduler=("disabled", "active"))), r"pvescheduler \(disabled, active\)"),
    (UNIT, site(units(pvestatd=("enabled", "failed"))), r"pvestatd \(enabled, failed\)"),
    ("high_availability_is_at_work", site(ha(disarmed=True)), "disarmed"),
    ("high_availability_is_at_work", site(ha(maintenance=("a1",))), "a1 is in maintenance"),
    (
        "managed_guest_can_move",
        site(managing()),
        r"box cannot fail over: it is tied to a1 by .*scsi0 on local.*hostpci0.*policy conditional",
    ),
    (
        "replication_is_fresh",
        site(replicated(failures=3, error="no route")),
        "101-0 on a1 failed 3 times: no route",
    ),
    (
        "replication_is_fresh",
        site(replicated(last_sync=NOW - 2 * DAY_S)),
        "101-0 on a1 is overdue",
    ),
    (
        "replication_is_fresh",
        site(cluster(disabled_replication=seen(("102-0",), "api jobs"))),
        "102-0 on a1 is disabled",
    ),
]
