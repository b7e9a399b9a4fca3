"""What takes down what, and what pairs have in common."""

from dataclasses import replace

from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.site.redundancy import declared_guest_clusters
from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.predict.graph.failures import (
    FailureImpact,
    SharedFailurePoints,
    shared_failure_domains,
    single_points_of_failure,
)
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import by_name, inputs, seen, with_fstab, with_guest


def failing(given: BootGraphInputs) -> dict[str, FailureImpact]:
    found = single_points_of_failure(
        graph_sites.graph(given), declared_guest_clusters(given.inventory)
    )
    return {item.part: item for item in found}


def pairs(given: BootGraphInputs) -> dict[str, SharedFailurePoints]:
    return {
        item.name: item
        for item in shared_failure_domains(
            graph_sites.graph(given), declared_guest_clusters(given.inventory)
        )
    }


def test_node_failure_is_predicted_to_take_down_its_guests_and_their_services() -> None:
    found = failing(inputs(3))
    assert found["node/pve2"].takes == ("mount/pve2-vms", "guest/dns2", "dns/dns2")
    assert "guest/dns2" not in found, "a guest that takes only what it serves is no news"
    assert "store/local on pve1" not in found, "a disk of its machine is the machine"


def test_failure_of_the_only_dhcp_server_is_predicted_to_take_down_all_dhcp_guests() -> None:
    found = failing(inputs(7))["guest/maas"]
    assert {"guest/docker1", "guest/k3s1", "guest/k3s2", "guest/k3s3"} <= set(found.takes)
    assert found.groups == ("k3s",)


def test_nas_failure_is_predicted_to_take_down_only_guests_with_disks_on_the_nas() -> None:
    given = with_guest(inputs(3), "docker1", scsi0="nas-vms:1/x.raw")
    assert "guest/docker1" in failing(given)["node/nas1"].takes
    assert "guest/docker1" not in failing(inputs(3))["node/nas1"].takes


def test_dns_guest_is_a_single_point_of_failure_when_the_other_one_needs_it_to_boot() -> None:
    given = by_name(inputs(3), "pve1")
    names = replace(given.names["pve1"], resolvers=seen(("10.0.0.51",), "resolv.conf"))
    found = failing(replace(given, names={**given.names, "pve1": names}))
    assert "guest/maas" in found["guest/dns2"].takes
    assert found["guest/dns2"].groups == ("dns", "never-down/household-dns")


def test_dns_guests_on_two_hosts_share_no_single_point_of_failure() -> None:
    assert pairs(inputs(3))["dns"].domains == ()


def test_dns_guests_on_one_host_have_that_host_as_a_single_point_of_failure() -> None:
    given = with_guest(inputs(3), "dns2", node=seen("pve1", "api"))
    assert [item.part for item in pairs(given)["dns"].domains] == ["node/pve1"]


def test_single_point_of_failure_is_the_node_when_both_dns_guests_use_its_local_storage() -> None:
    disk = graph_sites.fstab(
        graph_sites.NOFAIL, graph_sites.NAS, ("UUID=2", "/srv/local", "ext4", "defaults")
    )
    store = ProxmoxStorageConfig(name="local", kind="dir", path="/srv/local")
    given = replace(with_fstab(inputs(3), pve1=disk), stores=seen((store,), "api GET storage"))
    given = with_guest(given, "dns2", node=seen("pve1", "api"))
    assert "store/local on pve1" in graph_sites.graph(given).behind("start/maas")
    assert [item.part for item in pairs(given)["dns"].domains] == ["node/pve1"]


def test_dns_guests_with_disks_on_one_nas_have_that_nas_as_a_single_point_of_failure() -> None:
    given = with_guest(inputs(3), "maas", scsi0="nas-vms:1/x.raw")
    given = with_guest(given, "dns2", scsi0="nas-vms:2/x.raw")
    (domain,) = pairs(given)["dns"].domains
    assert (domain.part, domain.takes) == ("node/nas1", ("guest/dns2", "guest/maas"))


def test_host_with_a_majority_of_k3s_servers_is_a_single_point_of_failure() -> None:
    (domain,) = pairs(inputs(7))["k3s"].domains
    assert (domain.part, domain.takes) == ("node/pve2", ("guest/k3s1", "guest/k3s3"))
    assert pairs(inputs(7, nodes=3))["k3s"].domains == ()


def test_dhcp_dependency_is_not_a_single_point_of_failure_for_running_dns_guests() -> None:
    given = with_guest(inputs(3), "dns2", ipconfig0="ip=dhcp")
    assert "guest/dns2" in failing(given)["guest/maas"].takes, "after a cold start it is"
    assert pairs(given)["dns"].domains == ()


def test_redundant_group_that_can_never_start_has_no_single_point_of_failure_listed() -> None:
    pair = pairs(by_name(inputs(3), "pve1", "pve2"))["dns"]
    assert (pair.starts, pair.domains) == (False, ())
