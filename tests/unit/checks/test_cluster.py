"""Every check of stores, memory and the cluster: green, red, unproven."""

from __future__ import annotations

from typing import Any

import pytest

from blackstart.checking import Found
from blackstart.errors import Unproven
from blackstart.model.proxmox_facts import (
    ClusterVotes,
    NodeCertificate,
    NodeMemory,
    NodeService,
    Pool,
    ProxmoxFacts,
    QuorumDevice,
    Replication,
    ThinPool,
)
from blackstart.model.readiness import HostFiles
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.proxmox_cases import (
    Given,
    assert_red,
    assert_unproven,
    config,
    counted,
    ha,
    managing,
    mount,
    mounted,
    node,
    nothing_seen,
    site,
    stores,
)
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites import appliance
from tests.support.sites.proxmox_site import (
    DAY_S,
    GIB,
    NOW,
    SERVICES,
    cluster,
    facts,
    plan,
    readiness,
    state,
)

FILES = ("test_storage", "test_memory_headroom", "test_cluster")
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
    return node(replication=seen((Replication(**{**well, **changes}),), "api replication"))


def thin(used: float, metadata_used: float) -> ProxmoxFacts:
    pool = ThinPool(name="pve/data", used=used, metadata_used=metadata_used)
    return node(thin_pools=seen((pool,), "api lvmthin"))


def units(**states: tuple[str, str]) -> ProxmoxFacts:
    found = [
        NodeService(name=it.name, enabled=states[it.name][0], active=states[it.name][1])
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
        site(node(zfs_pools=seen((Pool(name="tank", health="DEGRADED"),), "api zfs"))),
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
    (QUORUM, site(votes(), facts=UNCOUNTED), "may then reset the other nodes.*pvecm qdevice setup"),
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


@pytest.mark.parametrize(("name", "given", "told"), RED, ids=[name for name, _, _ in RED])
def test_cluster_checks_fail_with_the_expected_message_on_a_misconfigured_cluster(
    name: str, given: Given, told: str
) -> None:
    assert_red(FILES, name, given, told)


@pytest.mark.parametrize("name", sorted(checks_in(*FILES)))
def test_cluster_checks_pass_on_a_healthy_site(name: str) -> None:
    call(checks_in(*FILES)[name], HEALTHY.get(name) or site())


@pytest.mark.parametrize("name", sorted(checks_in(*FILES)))
def test_cluster_checks_are_unproven_when_no_host_or_api_responds(name: str) -> None:
    assert_unproven(FILES, name, nothing_seen())


class TestWhatIsNotApplicable:
    """Skipped with how its absence was seen."""

    @pytest.mark.parametrize(
        ("name", "given", "why"),
        [
            ("thin_pools_have_room", site(node(thin_pools=seen((), "api lvmthin"))), "api lvmthin"),
            ("zfs_pools_are_healthy", site(node(zfs_pools=seen((), "api zfs"))), "api zfs"),
            (QUORUM, site(votes(a1=1)), "api votes"),
            ("quorum_device_is_connected", site(votes()), "api votes"),
            ("guests_of_a_lost_node_fit_elsewhere", site(ha(managed=())), "api ha"),
            ("high_availability_is_at_work", site(ha(managed=())), "api ha"),
            ("managed_guest_can_move", site(), "api ha"),
            ("replication_is_fresh", site(node(replication=seen((), "api r"))), "api r"),
        ],
    )
    def test_cluster_check_is_skipped_with_a_reason_when_not_applicable(
        self, name: str, given: Given, why: str
    ) -> None:
        with pytest.raises(pytest.skip.Exception, match=why):
            call(checks_in(*FILES)[name], given)


class TestMemory:
    """What counts, and what does not."""

    def test_memory_check_counts_a_ballooning_guest_at_its_minimum(self) -> None:
        call(
            checks_in(*FILES)["guests_fit_their_host"],
            site(config(memory="15360", balloon="2048")),
        )

    def test_memory_check_fails_when_the_zfs_cache_leaves_too_little_for_the_guests(self) -> None:
        files = {"a1": seen(HostFiles(exists={}, arc_least=12 * GIB), "ssh a1")}
        given = site(hypervisor_and_bmc_facts=readiness(host_paths_of_guests=files))
        assert_red(FILES, "guests_fit_their_host", given, "only 2.4 GiB is available")

    def test_memory_check_is_unproven_when_the_zfs_cache_limit_is_unreadable(self) -> None:
        given = site(
            hypervisor_and_bmc_facts=readiness(host_paths_of_guests={"a1": lost("ssh a1")})
        )
        assert_unproven(FILES, "guests_fit_their_host", given, "its cache could not be read")

    def test_memory_check_ignores_guests_that_do_not_autostart(self) -> None:
        plans = {**cluster().next_start_configs, "qemu/103": plan({"memory": "99999"})}
        given = site(cluster(next_start_configs=plans), hypervisor="a2")
        call(checks_in(*FILES)["guests_fit_their_host"], given)


class TestClusters:
    """Shapes of votes."""

    def test_quorum_check_passes_with_a_qdevice_that_uses_the_last_man_standing_algorithm(
        self,
    ) -> None:
        lms = votes("Connected", "LMS", a1=1, a2=1, a3=1)
        call(checks_in(*FILES)[QUORUM], site(lms, facts=UNCOUNTED))

    def test_quorum_check_does_not_subtract_an_already_offline_node_twice(self) -> None:
        call(checks_in(*FILES)[QUORUM], site(away("a1", a1=1, a2=1, a3=1), facts=UNCOUNTED))

    def test_quorum_check_is_unproven_when_node_status_is_unreadable(self) -> None:
        unknown = votes(a1=1, a2=1, a3=1).model_copy(update={"online": lost("api status")})
        assert_unproven(FILES, QUORUM, site(unknown, facts=UNCOUNTED), "api status: no answer")

    def test_quorum_check_is_unproven_for_a_node_without_listed_votes(self) -> None:
        assert_unproven(FILES, QUORUM, site(votes(b1=1, b2=1)), "no quorum votes are listed for a1")

    def test_cluster_service_check_passes_on_a_standalone_node_with_corosync_disabled(self) -> None:
        alone = units(corosync=("disabled", "inactive"))
        given = site(
            alone.model_copy(
                update={"votes": seen(ClusterVotes(nodes={}, device=None, links={}), "api")}
            )
        )
        call(checks_in(*FILES)[UNIT], given)

    def test_cluster_service_check_is_unproven_when_the_api_does_not_list_pve_cluster(self) -> None:
        given = site(node(services=seen(SERVICES[:1], "api services")))
        assert_unproven(FILES, UNIT, given, "does not list pve-cluster")

    def test_storage_check_is_unproven_for_an_empty_storage_list(self) -> None:
        given = site(node(storages=seen((), "api a1 storage")))
        assert_unproven(
            FILES, "every_enabled_store_is_active", given, "every node has at least one"
        )


@pytest.mark.parametrize("name", ["every_enabled_store_is_active", "stores_have_room"])
def test_storage_checks_are_unproven_when_storage_is_unknown_or_hidden(name: str) -> None:
    doubted = (state("local"), state("nas", active=None))
    told = "whether storage nas is usable: api a1 storage"
    assert_unproven(FILES, name, site(node(storages=seen(doubted, "api a1 storage"))), told)
    hidden = cluster(
        paths_hidden_from_token=seen({"/storage/x": "pveum acl delete /storage/x"}, "api acl")
    )
    assert_unproven(FILES, name, site(hidden), "no permission to see /storage/x: pveum")


def test_an_inactive_scheduler_is_excused_only_while_the_node_waits_for_quorum() -> None:
    check, given = checks_in(*FILES)[UNIT], site(units(pvescheduler=("enabled", "inactive")))
    with pytest.raises(Found, match="pvescheduler"):
        call(check, given)
    status = facts().proxmox_cluster.model_copy(update={"quorate": seen(False, "api status")})
    call(check, {**given, "facts": facts().model_copy(update={"proxmox_cluster": status})})


def test_storage_dns_dependency_check_passes_when_the_server_is_in_etc_hosts() -> None:
    well = stores(nas={"servers": ("NAS.lab.test",)})
    hosts = node(etc_hosts_names=seen(("nas.lab.test",), "api hosts")).hypervisors
    given = site(well.model_copy(update={"hypervisors": hosts}))
    call(checks_in(*FILES)["network_store_is_known_without_a_resolver"], given)


def test_quorum_device_in_a_guest_without_an_agent_is_found_by_its_mac_address() -> None:
    def check(*lines: str) -> None:
        given = site(device_at(appliance.ADDRESS))
        inventory = appliance.with_pihole(given["inventory"], *lines)
        call(checks_in(*FILES)["quorum_device_is_no_guest"], {**given, "inventory": inventory})

    with pytest.raises(Found, match=r"which is pihole.*without a1, only 1 vote remains"):
        check(appliance.NEIGHBOUR)
    with pytest.raises(Unproven, match=r"may be in a guest whose address is unknown .pihole"):
        check()
    check(appliance.NEIGHBOUR.replace(appliance.MAC, "b8:27:eb:00:00:01"))
