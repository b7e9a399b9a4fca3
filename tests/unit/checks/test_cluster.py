"""Every check of stores, memory and the cluster: green, red, unproven."""

import pytest

from blackstart.checking import Found
from blackstart.errors import Unproven
from blackstart.model.hypervisors.proxmox_facts import (
    ClusterVotes,
)
from blackstart.model.snapshots.readiness import HostPathFacts
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.cluster_cases import (
    HEALTHY,
    QUORUM,
    RED,
    UNCOUNTED,
    UNIT,
    away,
    device_at,
    units,
    votes,
)
from tests.support.checks.proxmox_cases import (
    Given,
    assert_red,
    assert_unproven,
    config,
    ha,
    node,
    nothing_seen,
    site,
    stores,
)
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites import appliance
from tests.support.sites.proxmox_site import (
    GIB,
    SERVICES,
    cluster,
    facts,
    plan,
    readiness,
    state,
)

FILES = ("test_storage", "test_memory_headroom", "test_cluster")


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize(("name", "given", "told"), RED, ids=[name for name, _, _ in RED])
def test_cluster_checks_fail_with_the_expected_message_on_a_misconfigured_cluster(
    name: str, given: Given, told: str
) -> None:
    assert_red(FILES, name, given, told)


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("name", sorted(checks_in(*FILES)))
def test_cluster_checks_pass_on_a_healthy_site(name: str) -> None:
    call(checks_in(*FILES)[name], HEALTHY.get(name) or site())


@pytest.mark.extended(keep=3)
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
        files = {"a1": seen(HostPathFacts(exists={}, arc_least=12 * GIB), "ssh a1")}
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

    def test_cluster_service_check_is_unproven_for_an_unreported_state(self) -> None:
        assert_unproven(FILES, UNIT, site(units(pvedaemon=("unknown", "unknown"))))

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
