"""The guards treat the clients whose leases end during an outage of DHCP as going down."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.drills.faults.service_stop import stop_service
from blackstart.drills.safety.guards import leases
from blackstart.drills.safety.guards.base import SafetyGuardContext
from blackstart.drivers.maas.responses import parse_machines
from blackstart.drivers.sections import shell_section
from blackstart.loader.inventory import load
from blackstart.model.network.dhcp_clients import (
    LEASE_CLIENTS,
    HostAddresses,
    NicAddress,
    hosts_losing_leases,
)
from blackstart.model.network.dhcp_facts import (
    DhcpAddressRange,
    DhcpFacts,
    DhcpFailoverState,
    DhcpHostEntry,
    DhcpLease,
)
from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.observe.collect.dhcp_clients import READ_MAAS_BACKENDS
from blackstart.practice.simulation.snapshot import observed, unavailable
from tests.support.drills.fault_families import CASES
from tests.support.drills.guard_inputs import (
    answer,
    cluster,
    managing,
    planned,
    refusal,
    request_for,
)
from tests.support.states import cluster_views

SITE = load(CASES / "with-dhcp.yaml")
BOX = "10.0.0.101"


def server(**fields):
    """Return a server with leases of ten minutes, a dynamic range and a reservation for box."""
    usual = {
        "configured_host_entries": (DhcpHostEntry(name="box", addresses=(BOX,), line=1),),
        "lease_file_host_entries": (),
        "leases": (),
        "ranges": (DhcpAddressRange(first="10.0.0.200", last="10.0.0.220"),),
        "failover_partners": (),
        "lease_s": 600,
    }
    return DhcpFacts(**{name: observed(value) for name, value in (usual | fields).items()})


def outage(directory, *clients):
    """Return the request to stop the DHCP server on dns1, which runs MAAS."""
    request = request_for(directory, inventory=SITE, fault=stop_service("dns1", "isc-dhcp-server"))
    request = replace(request, facts=request.facts.model_copy(update={"dhcp": {"dns1": server()}}))
    parameters = {**request.plan.parameters, LEASE_CLIENTS: clients}
    return planned(request, blast_radius=("dns1", *clients), parameters=parameters)


def partner(state):
    return {"failover": {"peer": DhcpFailoverState(mine=state, partner="normal")}}


LEASES = {
    "half a lease": ((BOX, 590), 300, {}, ["box"]),
    "shorter": ((BOX, 590), 299, {}, None),
    "overdue renewal": ((BOX, 50), 60, {}, ["box"]),
    "static": ((BOX, None), 630, {}, []),
    "no lifetime": (
        (BOX, None),
        630,
        {"leases": (DhcpLease(address=BOX, state="active"),)},
        ["box"],
    ),
    "another server": (("192.0.2.7", 590), 630, {}, []),
    "no login": (None, 630, {}, ["box"]),
    "working partner": ((BOX, 590), 630, partner("normal"), None),
    "lost partner": ((BOX, 590), 630, partner("communications-interrupted"), ["box"]),
}


@pytest.mark.parametrize(("nic", "outage_s", "fields", "expected"), LEASES.values(), ids=LEASES)
def test_hosts_that_lose_their_leases(nic, outage_s, fields, expected):
    readings = {"box": HostAddresses(0, 0, (NicAddress("eth0", "", *nic),))} if nic else {}
    assert hosts_losing_leases(SITE, server(**fields), readings, outage_s) == expected


def test_leased_nodes_lose_their_votes(tmp_path):
    assert answer("quorum", outage(tmp_path, "box", "k1")).refusal is None
    assert "a1" in refusal("quorum", outage(tmp_path, "a1", "a2"))


def test_leased_node_may_be_fenced_but_not_the_node_of_a_leased_guest(tmp_path):
    status = managing("vm:104", node="a2", maintenance=("a1",))
    guest, node = (
        cluster(outage(tmp_path, name), high_availability=status) for name in ("k1", "a2")
    )
    assert answer("ha-fencing", guest).refusal is None
    assert "fence a2" in refusal("ha-fencing", node)


def test_member_of_a_degraded_cluster_may_not_lose_its_lease(tmp_path, monkeypatch):
    members = (
        cluster_views.member("box"),
        cluster_views.member("nas1"),
        cluster_views.member("dns2", ClusterMemberHealth.UNHEALTHY),
    )
    monkeypatch.setattr(SafetyGuardContext, "clusters", (cluster_views.cluster(*members),))
    assert answer("redundancy", outage(tmp_path, "k1")).refusal is None
    assert "dns2" in refusal("redundancy", outage(tmp_path, "box"))


def machines(status):
    entry = {"system_id": "a", "hostname": "new", "fqdn": "new.maas", "interface_set": []}
    return observed(parse_machines([{**entry, "status_name": status}]))


def test_outage_is_refused_during_a_deployment(tmp_path):
    def with_nodes(nodes):
        request = outage(tmp_path)
        maas = request.facts.maas.model_copy(update={"nodes": nodes})
        return replace(request, facts=request.facts.model_copy(update={"maas": maas}))

    deploying = with_nodes(machines("Deploying"))
    assert "new has the status Deploying in MAAS" in refusal("busy", deploying)
    assert "whether MAAS is deploying" in refusal("busy", with_nodes(unavailable()))
    assert answer("busy", with_nodes(machines("Deployed"))).refusal is None
    assert answer("busy", planned(deploying, target="box", blast_radius=("box",))).refusal is None


def test_outage_is_refused_if_the_server_or_this_computer_has_a_lease(tmp_path):
    assert answer("own-path", outage(tmp_path, "box")).refusal is None
    assert "the undo needs dns1" in refusal("own-path", outage(tmp_path, "dns1"))
    here = SimpleNamespace(addresses=["10.0.0.201"])
    assert "needs this computer" in leases.refuse_leased_undo(outage(tmp_path), here)


@pytest.mark.parametrize(
    ("address", "is_refused"),
    [(BOX, True), ("10.0.0.210", True), ("10.0.0.103", False), ("127.0.0.1", False)],
)
def test_outage_is_refused_if_the_database_of_maas_has_a_lease(
    tmp_path, monkeypatch, address, is_refused
):
    monkeypatch.setattr(leases, "read_maas_backends", lambda *_: [("MAAS's database", address)])
    result = answer("own-path", outage(tmp_path, "box"))
    assert ("needs MAAS's database" in result.display_text) == result.blocks_drill == is_refused


def test_regions_and_database_are_read_without_the_password(tmp_path):
    files = {
        "etc/maas/rackd.conf": "maas_url:\n- http://10.0.0.5:5240/MAAS\n- http://10.0.0.6/MAAS\n",
        "var/snap/maas/current/regiond.conf": "database_host: 'db.lan'\ndatabase_pass: a://b\n",
    }
    getent = '[ "$2" = db.lan ] && echo "10.0.0.7  STREAM db.lan"'
    section = shell_section("maas", 60, READ_MAAS_BACKENDS)
    lines = cluster_views.run_section(section, tmp_path, files, getent=getent)
    assert list(lines) == ["region 10.0.0.5", "region 10.0.0.6", "database 10.0.0.7"]
