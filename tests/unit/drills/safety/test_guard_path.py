"""The harness's own way to what it breaks, shown red."""

from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.model.network.site_network import HostNetwork, SiteNetwork
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import Observed
from blackstart.model.snapshots.precondition_facts import LocalMachineFacts, LocalMount, LocalRoute
from blackstart.practice.simulation.snapshot import unavailable
from tests.support.drills.guard_inputs import answer, planned, refusal, request_for, under
from tests.support.guards.network_path import HERE, LAN, machine, through
from tests.support.sites.inventories import small_site


def named_controllers(**also: Any) -> Inventory:
    nodes = small_site().model_dump(mode="json")["nodes"]
    for name, node in nodes.items():
        node["boot_budget"] = "90s"
        node["out_of_band"]["url"] = f"https://{name}-bmc.lab.test"
        node.update(also)
    return small_site(nodes=nodes)


def test_drill_is_allowed_when_blackstart_runs_on_a_machine_outside_the_site(
    tmp_path: Path,
) -> None:
    said = answer("own-path", under(request_for(tmp_path), **machine()))
    assert said.because == "blackstart connects from 10.0.0.200"


@pytest.mark.parametrize(("address", "name"), [("10.0.0.11", "a1"), ("10.0.0.102", "box")])
def test_drill_is_refused_when_blackstart_itself_runs_on_an_affected_host(
    tmp_path: Path, address: str, name: str
) -> None:
    asked = under(request_for(tmp_path), **machine(addresses=(IPv4Address(address),)))
    assert f"blackstart runs on {name} itself ({address})" in refusal("own-path", asked)


@pytest.mark.parametrize(("lan", "is_refused"), [("10.0.0.11/24", False), ("10.9.0.2/24", True)])
def test_shared_private_address_is_allowed_only_if_the_host_is_known_to_be_another_machine(
    tmp_path, lan, is_refused
):
    request = under(request_for(tmp_path), **machine(addresses=(IPv4Address("192.168.56.1"),)))
    interfaces = Observed(source="ip", value={"eth0": (lan,), "vboxnet0": ("192.168.56.1/24",)})
    host = request.facts.hosts["a1"].model_copy(update={"addresses": interfaces})
    facts = request.facts.model_copy(update={"hosts": request.facts.hosts | {"a1": host}})
    assert answer("own-path", replace(request, facts=facts)).blocks_drill is is_refused


def test_outlook_needs_a_declared_bmc_but_does_not_read_it(tmp_path):
    request = replace(request_for(tmp_path), is_outlook=True)
    for is_declared in (True, False):
        power = SimpleNamespace(supports=lambda _, result=is_declared: result)
        site = replace(request.site, power=power)
        assert answer("out-of-band", replace(request, site=site)).blocks_drill is not is_declared


def test_drill_is_allowed_when_blackstart_runs_on_an_unaffected_guest(tmp_path: Path) -> None:
    asked = under(request_for(tmp_path), **machine(addresses=(IPv4Address("10.0.0.103"),)))
    assert answer("own-path", asked).refusal is None


def test_drill_is_refused_when_blackstart_runs_in_a_container_on_the_target_host(
    tmp_path: Path,
) -> None:
    asked = under(request_for(tmp_path), **machine(boot_id="boot-1"))
    assert "runs in a container of a1 (same kernel)" in refusal("own-path", asked)


@pytest.mark.parametrize(("gateway", "name"), [("10.0.0.11", "a1"), ("10.0.0.101", "dns1")])
def test_drill_is_refused_when_the_route_to_the_target_uses_a_gateway_that_goes_down(
    tmp_path: Path, gateway: str, name: str
) -> None:
    asked = under(request_for(tmp_path), **machine(routes=(through(gateway),)))
    assert f"leads through {name} ({gateway}), which goes down" in refusal("own-path", asked)


def test_drill_is_allowed_when_the_default_gateway_goes_down_but_the_target_is_on_the_lan(
    tmp_path: Path,
) -> None:
    routes = (LocalRoute(network=LAN, gateway=None, metric=0), through("10.0.0.101"))
    asked = under(request_for(tmp_path), **machine(routes=routes))
    assert answer("own-path", asked).refusal is None


def test_drill_is_refused_when_this_machine_has_no_route_to_the_target(tmp_path: Path) -> None:
    asked = under(request_for(tmp_path), **machine(routes=()))
    assert "this machine has no route to 10.0.0.11" in refusal("own-path", asked)


def test_gateway_lookup_for_loopback_returns_none_even_with_an_empty_routing_table() -> None:
    here = LocalMachineFacts(boot_id="one", addresses=(), routes=(), resolvers=(), mounts=())
    assert here.gateway_to(IPv4Address("127.0.0.1")) is None


def test_drill_is_refused_when_the_network_configuration_of_this_machine_is_unreadable(
    tmp_path: Path,
) -> None:
    asked = under(request_for(tmp_path), machine=unavailable("no /proc"))
    assert "could not determine the network of this machine" in refusal("own-path", asked)


class TestNames:
    """A resolver that goes down is no matter, unless a controller is asked by name."""

    @pytest.mark.parametrize("left", [("10.0.0.101",), (), ("127.0.0.53",), ("fe80::1",)])
    def test_drill_is_refused_when_the_bmc_has_a_hostname_and_no_dns_resolver_stays_up(
        self, tmp_path: Path, left: tuple[str, ...]
    ) -> None:
        asked = request_for(tmp_path, inventory=named_controllers())
        said = refusal("own-path", under(asked, **machine(resolvers=left)))
        assert "BMC a1-bmc.lab.test is declared by name" in said

    def test_drill_is_allowed_when_the_bmc_has_a_hostname_and_one_dns_resolver_stays_up(
        self, tmp_path: Path
    ) -> None:
        asked = request_for(tmp_path, inventory=named_controllers())
        both = machine(resolvers=("10.0.0.101", "10.0.0.103"))
        assert answer("own-path", under(asked, **both)).refusal is None

    def test_drill_is_allowed_without_dns_when_the_bmc_is_declared_by_ip_address(
        self, tmp_path: Path
    ) -> None:
        asked = under(request_for(tmp_path), **machine(resolvers=()))
        assert answer("own-path", asked).refusal is None

    def test_drill_is_allowed_without_dns_when_a_second_bmc_is_declared_by_ip_address(
        self, tmp_path: Path
    ) -> None:
        ipmi = {"address": "10.0.0.211", "user": "ops", "password": "env:BMC"}
        asked = request_for(tmp_path, inventory=named_controllers(ipmi=ipmi))
        assert answer("own-path", under(asked, **machine(resolvers=()))).refusal is None

    def test_drill_is_allowed_without_dns_when_the_fault_needs_no_bmc(self, tmp_path: Path) -> None:
        asked = request_for(tmp_path, inventory=named_controllers())
        told = under(planned(asked, needs_out_of_band=False), **machine(resolvers=()))
        assert answer("own-path", told).refusal is None


class TestTheFirstHop:
    """The longest prefix decides, then the lowest metric (ip-route(8))."""

    def here(self, *routes: LocalRoute) -> LocalMachineFacts:
        return HERE.model_copy(update={"routes": routes})

    def test_gateway_lookup_prefers_the_longest_prefix(self) -> None:
        here = self.here(through("10.0.0.1"), LocalRoute(network=LAN, gateway=None, metric=9))
        assert here.gateway_to(IPv4Address("10.0.0.11")) is None
        assert here.gateway_to(IPv4Address("10.9.0.1")) == IPv4Address("10.0.0.1")

    def test_gateway_lookup_prefers_the_lowest_metric(self) -> None:
        slow = through("10.0.0.2").model_copy(update={"metric": 600})
        here = self.here(slow, through("10.0.0.1"))
        assert here.gateway_to(IPv4Address("10.9.0.1")) == IPv4Address("10.0.0.1")

    def test_gateway_lookup_returns_none_for_a_local_address(self) -> None:
        assert self.here().gateway_to(IPv4Address("10.0.0.200")) is None


class TestTheJournal:
    """A journal that hangs with the store it is on: nobody renews, nobody reverts."""

    def on(self, path: Path, server: str | None) -> dict[str, Any]:
        root = LocalMount(path="/", server=None)
        return machine(mounts=(root, LocalMount(path=str(path), server=server)))

    @pytest.mark.parametrize("server", ["10.0.0.11", "nas.elsewhere", "192.0.2.7"])
    def test_drill_is_refused_when_its_journal_is_on_a_file_server_that_may_go_down(
        self, tmp_path: Path, server: str
    ) -> None:
        asked = under(request_for(tmp_path), **self.on(tmp_path, server))
        assert f"is on a file system of {server}, which is not known to stay" in refusal(
            "own-path", asked
        )

    def test_nas_stop_is_refused_when_the_drill_journal_is_stored_on_that_nas(
        self, tmp_path: Path
    ) -> None:
        asked = under(request_for(tmp_path), **self.on(tmp_path, "10.0.0.12"))
        assert answer("own-path", asked).refusal is None
        stopped = planned(asked, target="a2", undo_host="a2", nodes_down=(), fault="nas-stop")
        assert "a file system of 10.0.0.12" in refusal("own-path", stopped)

    @pytest.mark.parametrize("name", ["drills", "directory", "leases"])
    def test_drill_is_refused_when_any_state_directory_is_mounted_from_the_target_host(
        self, tmp_path: Path, name: str
    ) -> None:
        request = request_for(tmp_path / "local")
        away = replace(request.terms, **{name: tmp_path / "away"})  # type: ignore[arg-type]
        asked = under(replace(request, terms=away), **self.on(tmp_path / "away", "10.0.0.11"))
        assert f"{tmp_path / 'away'} is on a file system of 10.0.0.11" in refusal("own-path", asked)

    def test_drill_is_allowed_when_its_journal_is_on_a_local_mount_inside_a_network_mount(
        self, tmp_path: Path
    ) -> None:
        over = self.on(tmp_path.parent, "10.0.0.11")["machine"].value
        local = LocalMount(path=str(tmp_path), server=None)
        asked = under(request_for(tmp_path), **machine(mounts=(*over.mounts, local)))
        assert answer("own-path", asked).refusal is None

    def test_journal_location_check_uses_the_later_of_two_mounts_at_the_same_path(
        self, tmp_path: Path
    ) -> None:
        local = LocalMount(path=str(tmp_path), server=None)
        hidden = local.model_copy(update={"server": "10.0.0.11"})
        asked = under(request_for(tmp_path), **machine(mounts=(hidden, local)))
        assert answer("own-path", asked).refusal is None
        asked = under(request_for(tmp_path), **machine(mounts=(local, hidden)))
        assert refusal("own-path", asked)

    def test_drill_is_refused_when_no_known_mount_contains_the_journal_directory(
        self, tmp_path: Path
    ) -> None:
        asked = under(request_for(tmp_path), **machine(mounts=()))
        assert "no mount on this machine contains" in refusal("own-path", asked)


def test_drill_is_refused_when_the_gateway_is_a_second_address_of_a_guest(tmp_path: Path) -> None:
    request = under(request_for(tmp_path), **machine(routes=(through("10.0.9.1"),)))
    assert answer("own-path", request).refusal is None
    inventory = request.site.inventory
    network = HostNetwork(neighbours={"10.0.9.1": inventory.guests["box"].mac})
    inventory = inventory.with_observed_network(SiteNetwork(hosts={"a1": network}))
    request = replace(request, site=replace(request.site, inventory=inventory))
    assert "leads through box (10.0.9.1)" in refusal("own-path", request)
