"""A finding forbids only an act that it harms: which one that is, and what else is told of it."""

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts, ProxmoxStorageConfig
from blackstart.model.network.dhcp_facts import DhcpAddressRange
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import Finding, decide
from blackstart.plugin.checks import finding_of
from blackstart.plugin.core import _skip_or_raise_without_guests
from tests.support.checks.check_cases import (
    EVERY,
    before_its_store,
    by_name,
    region,
    served,
    waiting,
)
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.cluster_cases import device_at
from tests.support.checks.host_boots import fstab, well
from tests.support.checks.maas_cases import DNS
from tests.support.checks.proxmox_cases import Given, config, ha, managing, stores
from tests.support.checks.proxmox_cases import site as cluster_site
from tests.support.invariants.drill_evidence import document, seen, site
from tests.support.sites import graph_sites
from tests.support.sites import guest_addresses as addresses
from tests.support.sites.guest_addresses import BOX_AT
from tests.support.sites.proxmox_site import STORES, cluster
from tests.support.verify.sample_findings import GUEST, INVENTORY, NODE, OTHER, TODAY, finding

COLD = ("cold-start",)
KINDS = {"cold-start", "reboot", "upgrade"}


def harmed(check: str, given: Given) -> tuple[str, ...] | None:
    """The acts that a finding names; ``None`` leaves them to its claim."""
    with pytest.raises(Found) as caught:
        call(EVERY[check], given)
    return caught.value.harms


class TestTheDecision:
    """A power cut's problem is a warning before a planned reboot."""

    @pytest.mark.parametrize(
        ("harms", "act", "word"),
        [
            ((), f"reboot:{NODE}", "no-go"),
            (COLD, f"reboot:{NODE}", "go"),
            (COLD, "upgrade", "go"),
            (COLD, "cold-start", "no-go"),
            (("cold-start", "upgrade"), "upgrade", "no-go"),
            (("reboot",), f"reboot:{NODE}", "no-go"),
            ((f"reboot:{NODE}",), f"reboot:{NODE}", "no-go"),
            ((f"reboot:{NODE}",), "upgrade", "no-go"),
            ((f"reboot:{OTHER}",), f"reboot:{NODE}", "go"),
        ],
    )
    def test_failed_check_blocks_only_the_planned_operations_that_it_endangers(
        self, harms: Any, act: str, word: str
    ) -> None:
        found = [finding(GUEST, "fail", harms=harms), finding(NODE)]
        decision = decide(found, parse_act(act, INVENTORY), INVENTORY, TODAY)
        assert decision.word == word
        assert len(decision.warnings) == (word == "go")

    def test_any_failed_check_gives_no_go_when_no_planned_operation_is_named(self) -> None:
        found = [finding(GUEST, "fail", harms=COLD), finding(NODE)]
        assert decide(found, None, INVENTORY, TODAY).word == "no-go"

    def test_unproven_cold_start_check_leaves_a_reboot_go_and_a_cold_start_unproven(self) -> None:
        found = [finding(GUEST, "unproven", harms=COLD), finding(NODE)]
        reboot = decide(found, parse_act(f"reboot:{NODE}", INVENTORY), INVENTORY, TODAY)
        assert (reboot.word, len(reboot.elsewhere)) == ("go", 1)
        assert (
            decide(found, parse_act("cold-start", INVENTORY), INVENTORY, TODAY).word == "unproven"
        )


def test_checks_declare_only_known_operation_types_as_endangered() -> None:
    for name, check in EVERY.items():
        marks = [mark for mark in check.pytestmark if mark.name == "claim"]  # type: ignore[attr-defined]
        assert {*marks[0].kwargs.get("harms", ())} <= KINDS, name


@pytest.mark.parametrize(("own", "told"), [(None, COLD), (("reboot",), ("reboot",))])
def test_endangered_operations_of_a_finding_override_the_defaults_of_its_check(
    own: Any, told: Any
) -> None:
    marker = SimpleNamespace(kwargs={"harms": COLD})
    item: Any = SimpleNamespace(
        name="test_x",
        nodeid="checks/test_own.py::test_x",
        path=Path("checks/test_own.py"),
        get_closest_marker=lambda name: marker if name == "claim" else None,
    )
    error = Found("x", evidence=(), fix="y", harms=own)
    made: Finding = finding_of(item, error, "home")
    assert made.harms == told


BY_NAME = "nas.example.net:/media /mnt/media nfs nofail,_netdev 0 0"
REQUIRED = "{}:/media /mnt/media nfs defaults 0 0"


def on_host(line: str, **changes: Any) -> Given:
    facts = fstab(line).model_copy(update=changes)
    return {"host": "a1", "host_boot_facts": {"a1": facts}, "inventory": site()}


@pytest.mark.parametrize(
    ("check", "given", "acts"),
    [
        # A resolver outside answers while the host alone reboots.
        ("network_mount_names_its_server_by_address", lambda: on_host(BY_NAME), COLD),
        (
            "network_mount_names_its_server_by_address",
            lambda: on_host(BY_NAME, resolvers=seen(("192.0.2.61",))),
            None,
        ),
        # So does the server, unless it is the host's own guest.
        ("network_mount_is_not_required", lambda: on_host(REQUIRED.format("192.0.2.20")), COLD),
        ("network_mount_is_not_required", lambda: on_host(REQUIRED.format("192.0.2.61")), None),
        # A store from a guest is away while that guest's node reboots.
        (
            "no_store_comes_from_a_guest",
            lambda: cluster_site(stores(nas={"servers": ("192.0.2.61",)}), hypervisor="a2"),
            (*COLD, "reboot:a1"),
        ),
        # Nodes without quorum reset themselves only where high availability manages guests.
        (
            "quorum_device_is_no_guest",
            lambda: cluster_site(device_at("192.0.2.61")),
            (*COLD, "reboot:a1"),
        ),
        (
            "quorum_device_is_no_guest",
            lambda: cluster_site(
                device_at("192.0.2.61").model_copy(
                    update={"high_availability": ha(managed=()).high_availability}
                )
            ),
            COLD,
        ),
        # An address is given to another client while its owner is off.
        (
            "no_declared_address_is_in_a_dynamic_range",
            lambda: served(ranges=seen((DhcpAddressRange(first=BOX_AT, last=BOX_AT),))),
            (*COLD, "reboot:a1"),
        ),
        ("boot_does_not_wait_for_itself", lambda: waiting(by_name(), machine="pve1"), None),
        (
            "guest_start_does_not_wait_for_itself",
            lambda: waiting(before_its_store(), guest="docker1"),
            None,
        ),
    ],
)
def test_dependency_finding_blocks_cold_start_and_only_the_reboots_that_it_affects(
    check: str, given: Callable[[], Given], acts: tuple[str, ...] | None
) -> None:
    made = given()
    if "inputs" in made:
        made["boot_graph"] = graph_sites.graph(made["inputs"])
        hosts = {f"reboot:{made.get('machine', 'pve1')}"}
        assert {*(harmed(check, made) or ())} == {*COLD, *hosts}
    else:
        assert harmed(check, made) == acts


def test_dead_maas_service_blocks_a_cold_start_and_a_reboot_of_the_node_hosting_maas() -> None:
    rack = addresses.maas().racks.value
    assert rack is None or rack
    given = region(racks=seen((SimpleNamespace(hostname="m", system_id="r", services=DNS),)))
    assert harmed("maas_services_run", given) == (*COLD, "reboot:a2")


class TestUsualSites:
    """What a usual site has, and no check may take for a fault."""

    def test_proxmox_hostname_check_is_skipped_on_a_plain_host(self) -> None:
        nodes = {**document()["nodes"], "a1": {"address": "192.0.2.11"}}
        facts = well().model_copy(update={"unit_file_states": seen({"ssh.service": "enabled"})})
        given = {"machine": "a1", "host_boot_facts": {"a1": facts}, "inventory": site(nodes=nodes)}
        with pytest.raises(pytest.skip.Exception, match="not a Proxmox VE node"):
            call(EVERY["own_name_is_an_address_of_its_own"], given)

    def test_network_storage_check_passes_a_guest_on_local_ceph_and_fails_on_external_ceph(
        self,
    ) -> None:
        check = EVERY["critical_guest_is_not_on_the_network"]
        for servers, ends in (((), None), (("192.0.2.40",), Found)):
            ceph = ProxmoxStorageConfig(name="ceph", kind="rbd", shared=True, servers=servers)
            facts = config(scsi0="ceph:vm-101-disk-0", efidisk0=None, tpmstate0=None, ide3=None)
            facts = facts.model_copy(update={"storages": seen((*STORES, ceph))})
            given = cluster_site(facts)
            if ends is None:
                call(check, given)
            else:
                with pytest.raises(ends, match="ceph"):
                    call(check, given)

    def test_backup_freshness_is_skipped_for_a_guest_without_a_backup_job(self) -> None:
        content = {place: seen(()) for place in cluster().volumes_by_storage}
        bare = cluster(backup_jobs=seen((), "api backup"), volumes_by_storage=content)
        check = checks_in("test_backups")["backup_of_the_guest_is_fresh"]
        with pytest.raises(pytest.skip.Exception, match="see guest_is_in_a_backup_job"):
            call(check, cluster_site(bare))
        with pytest.raises(Found, match="there is no backup"):
            call(check, cluster_site(cluster(volumes_by_storage=content)))

    def test_guest_running_the_dhcp_server_passes_the_check_that_its_ip_survives_a_restart(
        self,
    ) -> None:
        facts = addresses.agreeing()
        far = addresses.with_guest("far", config=seen({"net0": f"virtio={addresses.FAR}"}))
        given = {"facts": far, "node_or_guest": "far", "inventory": addresses.inventory()}
        assert facts.dhcp
        call(EVERY["address_outlives_a_dhcp_restart"], given)

    @pytest.mark.parametrize(
        ("running", "ends"), [(False, pytest.skip.Exception), (True, Unproven)]
    )
    def test_undeclared_guests_make_guest_checks_unproven_only_if_running(
        self, running: bool, ends: type[Exception]
    ) -> None:
        rows = managing().guests.value or ()
        found: ProxmoxFacts = cluster(
            guests=seen(tuple(row.model_copy(update={"running": running}) for row in rows))
        )
        request: Any = SimpleNamespace(getfixturevalue=lambda name: found)
        with pytest.raises(ends):
            _skip_or_raise_without_guests(request, site())
