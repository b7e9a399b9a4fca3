"""Incus in the inventory, discovery, the doctor and the boot graph, on its recorded answers."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.faults.running_guests import running_guests
from blackstart.drivers.incus.driver import IncusDriver
from blackstart.drivers.incus.guests import IncusGuestDriver, survey_instances
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import InventoryError, Rejected
from blackstart.loader.inventory import parse
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.hypervisors.incus_guests import CLUSTERED
from blackstart.model.outages.boot_graph import BootDependencyKind, BootGraph
from blackstart.model.results.reachability import ConnectivityResult, ConnectivityState
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts, SiteFacts
from blackstart.observe.collect.host.capture import build_pseudonyms, format_capture
from blackstart.observe.collect.readiness import HypervisorAndBmcCollector
from blackstart.observe.discover.document import render_hosts_inventory
from blackstart.observe.discover.hosts import DiscoveredHosts
from blackstart.observe.doctor import run
from blackstart.predict.graph.build import boot_graph
from blackstart.predict.graph.builder import boot_inputs
from tests.support.checks.host_boots import answers
from tests.support.checks.look_files import Look
from tests.support.sites.discovered_domains import found
from tests.support.sites.doctor_site import NoPower, contacts
from tests.support.vendors.fake_virsh import Host
from tests.support.vendors.incus_recordings import NODE, SECRET, declared, mac, recorded, site

VERSION = "6.0.4"
NO_SYSTEMD = "! Error: Command not found\n= 127"
IN_A_CLUSTER = ('"server_clustered": false', '"server_clustered": true')


def host_with(root: Path, *changes: tuple[str, str]) -> Host:
    return recorded(root, VERSION, *changes)


class TestInventory:
    """How an instance is declared."""

    def parsed(self, api: str = "incus", name: str = "web", **guest: Any) -> Inventory:
        guests = {name: {"node": NODE, "address": "192.0.2.61", "mac": mac("web"), **guest}}
        nodes = {NODE: {"address": "192.0.2.11", "api": api}}
        whole = {"site": "lab", "domain": "lab.test", "nodes": nodes, "guests": guests}
        return parse(json.dumps(whole), "lab.yaml")

    @pytest.mark.parametrize(
        ("guest", "arguments"),
        [
            ({}, "web"),
            ({"instance": "default_Web2", "kind": "qemu"}, "Web2"),
            ({"instance": "media_db"}, "db --project media"),
        ],
    )
    def test_incus_start_command_names_the_instance_and_project(
        self, guest: dict[str, str], arguments: str
    ) -> None:
        own = guest_id_and_tool(self.parsed(**guest), "web")
        assert own.tool.start.format(id=own.id) == f"incus --force-local start {arguments}"

    @pytest.mark.parametrize(
        ("given", "problem"),
        [
            ({"instance": "a; reboot"}, "is not a valid Incus instance"),
            ({"instance": "--all"}, "is not a valid Incus instance"),
            ({"vmid": 100}, "`vmid` applies to Proxmox VE"),
            ({"domain": "web"}, "`domain` applies to libvirt"),
            ({"api": "libvirt", "instance": "web"}, "`instance` applies to Incus"),
            ({"name": "12"}, "is a number"),
        ],
    )
    def test_invalid_incus_guest_is_rejected_by_the_inventory(
        self, given: dict[str, Any], problem: str
    ) -> None:
        with pytest.raises(InventoryError, match=problem):
            self.parsed(**given)


class TestBooted:
    """By what the instance answers from inside."""

    def web(self, root: Path, *changes: tuple[str, str]) -> GuestFacts:
        return IncusGuestDriver(host_with(root, *changes), declared()).observe()["web"]

    @pytest.mark.parametrize(
        ("answer", "booted"),
        [
            ("running\n= 0", True),
            ("degraded\n= 1", True),
            ("starting\n= 1", False),
            ("maintenance\n= 1", False),
            ("! Failed to connect to bus: No such file or directory\n= 1", None),
        ],
    )
    def test_incus_guest_counts_as_booted_only_when_systemd_has_finished_starting(
        self, tmp_path: Path, answer: str, booted: bool | None
    ) -> None:
        assert self.web(tmp_path, (NO_SYSTEMD, answer)).booted.value is booted

    def test_incus_guest_without_systemd_is_not_booted_until_it_has_an_address(
        self, tmp_path: Path
    ) -> None:
        assert self.web(tmp_path, ('"192.0.2.61"', '"fe80::1"')).booted.value is False

    def test_incus_vm_without_a_running_agent_is_not_booted_and_has_no_addresses(
        self, tmp_path: Path
    ) -> None:
        facts = self.web(
            tmp_path,
            ('"type": "container"', '"type": "virtual-machine"'),
            (NO_SYSTEMD, "! Error: VM agent isn't currently running\n= 1"),
        )
        assert (facts.booted.value, facts.interfaces.value) == (False, None)

    def test_deleted_incus_instance_has_unknown_status(self, tmp_path: Path) -> None:
        facts = self.web(tmp_path, ('"name": "web"', '"name": "other"'))
        assert facts.status.error == "Incus has no instance web"

    def test_incus_instance_status_is_unknown_when_the_incus_output_cannot_be_parsed(
        self, tmp_path: Path
    ) -> None:
        facts = self.web(tmp_path, ('"expanded_config"', '"'))
        assert str(facts.status.error).startswith("the output could not be parsed")


class TestDoctor:
    """Its question, after the login."""

    def ask(self, host: Host) -> ConnectivityResult:
        return run.check_host(contacts(declared(), host), NODE)[1]

    def test_doctor_command_reports_the_incus_version_and_guest_count(self, tmp_path: Path) -> None:
        reach = self.ask(host_with(tmp_path))
        assert (reach.state, reach.said) == (ConnectivityState.REACHED, "Incus 6.0.4, 5 guests")

    def test_stopped_incus_daemon_is_not_started_by_queries(self, tmp_path: Path) -> None:
        host = host_with(tmp_path)
        host.program("systemctl", "exit 3")
        host.program("incus", f"touch {tmp_path}/woken")
        assert self.ask(host).fix.startswith("on box1: start incus.service")
        IncusDriver().read(host, declared(), NODE)
        IncusGuestDriver(host, declared()).observe()
        with pytest.raises(Rejected, match="is not running"):
            running_guests(site(host), NODE)
        assert not (tmp_path / "woken").exists()

    def test_incus_host_in_cluster_mode_is_rejected_as_unsupported(self, tmp_path: Path) -> None:
        host = host_with(tmp_path, IN_A_CLUSTER)
        assert (self.ask(host).state, CLUSTERED in self.ask(host).said) == (
            ConnectivityState.WRONG,
            True,
        )
        assert IncusGuestDriver(host, declared()).observe()["web"].status.error == CLUSTERED
        with pytest.raises(Rejected, match=CLUSTERED):
            running_guests(site(host), NODE)


class TestDiscovery:
    """A first inventory."""

    def text(self, root: Path, kinds: str) -> str:
        carrier = found(NODE, "192.0.2.11", kinds=kinds)
        carrier = replace(carrier, domains=survey_instances(host_with(root), NODE))
        return render_hosts_inventory(DiscoveredHosts((carrier,)), "today")

    def test_discover_adds_incus_instances_with_an_ip_address_to_the_inventory(
        self, tmp_path: Path
    ) -> None:
        text = self.text(tmp_path, "incus")
        inventory = parse(text, "written")
        assert inventory.nodes[NODE].api == "incus"
        assert {name: it.instance for name, it in inventory.guests.items()} == {
            **dict.fromkeys(("web", "manual", "fleeting")),
            "db": "media_db",
        }
        db = inventory.guests["db"]
        assert (str(db.address), db.mac, db.kind) == ("192.0.2.62", mac("db"), "lxc")
        assert "# left out: old (an instance of box1): it is off" in text

    def test_discover_asks_the_user_to_choose_between_libvirt_and_incus(
        self, tmp_path: Path
    ) -> None:
        assert "# decide: box1 also runs Incus" in self.text(tmp_path, "libvirt\nincus")


class TestStartOrder:
    """In the boot graph."""

    def graph(self, root: Path, *changes: tuple[str, str]) -> BootGraph:
        kept = ('"ephemeral": true', '"ephemeral": false')
        guests = IncusGuestDriver(host_with(root, kept, *changes), declared()).observe()
        facts = SiteFacts(taken_at=0.0, guests=dict(guests))
        return boot_graph(boot_inputs(declared(), facts, {}, None))

    def turns(self, graph: BootGraph) -> list[tuple[str, str, float]]:
        links = (it for it in graph.links if it.kind is BootDependencyKind.AFTER)
        return [(it.before, it.after, it.delay_s) for it in links if it.before.startswith("start/")]

    def test_incus_instances_start_by_priority_then_name(self, tmp_path: Path) -> None:
        assert self.turns(self.graph(tmp_path)) == [
            ("start/db", "start/fleeting", 1.0),
            ("start/fleeting", "start/web", 0.0),
        ]

    @pytest.mark.parametrize("version", ["6.0.6", "6.21", "7.0.1"])
    def test_incus_6_0_6_and_later_impose_no_start_order_without_autostart_settings(
        self, tmp_path: Path, version: str
    ) -> None:
        assert self.turns(self.graph(tmp_path, (f'"{VERSION}"', f'"{version}"'))) == []

    def test_incus_instance_without_autostart_never_starts_in_the_boot_graph(
        self, tmp_path: Path
    ) -> None:
        graph = self.graph(tmp_path, ('"boot.autostart.delay": "1"', '"boot.autostart": "false"'))
        assert [it.id for it in graph.parts if it.never] == ["start/db"]


def test_captured_incus_output_is_anonymised_and_reproduces_the_check_failure(
    tmp_path: Path,
) -> None:
    asked = IncusDriver().query_raw_output(host_with(tmp_path), declared(), NODE)
    whole: dict[str, ScriptSectionOutput] = {
        **answers(),
        **{f"incus.{key}": it for key, it in asked.items()},
    }
    text = format_capture(whole, build_pseudonyms(whole, [NODE], "lab.test"))
    assert [it for it in ("fleeting", "films", mac("db"), SECRET) if it in text] == []
    file = tmp_path / "host.look"
    file.write_text(f"what: it\ncheck: instances_start_with_their_host\nright: fail\n{text}")
    verdict, problem = Look.read(file).answer()
    assert (verdict, "is ephemeral" in problem) == ("fail", True)


def test_incus_facts_are_collected_only_for_nodes_that_declare_incus(tmp_path: Path) -> None:
    host, power = host_with(tmp_path), NoPower()
    assert HypervisorAndBmcCollector(declared(), host, power)().incus[NODE].instances.known
    whole = {"site": "lab", "domain": "lab.test", "nodes": {NODE: {"address": "192.0.2.11"}}}
    assert HypervisorAndBmcCollector(Inventory.model_validate(whole), host, power)().incus == {}
