"""Observed dependencies, declared orderings, and clients on other hosts."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.clients import describe_clients
from blackstart.errors import Unreachable
from blackstart.model.hosts.races import NETWORK
from blackstart.observe.hoststate.model import MountedFilesystemState
from blackstart.observe.hoststate.reading.dependency_survey import reuse_for_survey
from blackstart.observe.hoststate.startup.clients import clients_of
from blackstart.observe.hoststate.startup.dependencies import dependencies_of
from blackstart.observe.hoststate.startup.ordering import parse_ordering
from tests.support.sites.graph_sites import inputs
from tests.support.states.behaviour_states import APP, holding, host, service
from tests.support.states.startup_states import DISK, REDIS, VPN, client, ordering, server

INVENTORY = inputs().inventory
PVE1, MAAS = str(INVENTORY.nodes["pve1"].address), str(INVENTORY.guests["maas"].address)


def test_service_dependencies_are_derived_from_connections_open_files_and_bound_ips():
    assert [(it.consumer, it.provider, it.detail) for it in dependencies_of(server())] == [
        (APP, REDIS, "port 6379"),
        (APP, DISK, "/srv/data"),
        (APP, VPN, "198.51.100.1"),
    ]


def test_systemd_unit_ordering_is_transitive_only_through_started_units():
    after = {APP: "db.target", "db.target": REDIS}
    assert ordering(after).waits_for(APP, REDIS)
    assert not ordering(after).waits_for(REDIS, APP)
    assert not ordering(after, idle=["db.target"]).waits_for(APP, REDIS)


def test_container_inherits_the_boot_ordering_of_docker_but_waits_for_no_other_container():
    order = ordering({"docker.service": "network-online.target"})
    assert order.waits_for("container web", NETWORK)
    assert not order.waits_for("container web", "container db")


def test_unit_ordered_after_a_socket_counts_as_ordered_after_the_activated_service():
    order = ordering({APP: "redis.socket", REDIS: ""}, triggers={REDIS: "redis.socket"})
    assert (order.is_ordered(APP, REDIS), order.waits_for(APP, REDIS)) == (True, False)


def test_quoted_unit_name_is_parsed():
    lines = [f"Id={APP}", r'After="a\\x2db.mount"', "ActiveState=active", ""]
    lines += [r"Id=a\x2db.mount", "ActiveState=active"]
    assert parse_ordering(lines).waits_for(APP, r"a\x2db.mount")


@pytest.mark.parametrize(
    ("name", "state", "expected"),
    [
        ("pve2", client(6379, PVE1), ["app on pve2 uses redis"]),
        ("pve2", client(6379, "198.51.100.1"), ["app on pve2 uses redis"]),
        ("pve2", client(5240, MAAS), ["app on pve2 uses port 5240 on maas"]),
        ("pve2", client(6379, "203.0.113.9"), []),
        ("maas", client(6379, PVE1), []),
        (
            "pve2",
            host(
                {APP: service(**holding("/mnt/a/file"))},
                mounts={"/mnt/a": MountedFilesystemState(source=f"{PVE1}:/a", type="nfs4")},
            ),
            [f"app on pve2 uses {PVE1}:/a"],
        ),
    ],
)
def test_affected_clients_of_a_node_are_the_connected_services_on_hosts_that_stay_up(
    name, state, expected
):
    clients = clients_of({"pve1"}, INVENTORY, {"pve1": server(address=PVE1), name: state})
    assert [it.describe("pve1") for it in clients] == expected


def test_drill_plan_lists_affected_client_services_and_unreadable_hosts():
    states = {"pve1": server(), "pve2": client(6379, PVE1), "nas1": Unreachable("timed out")}
    site = SimpleNamespace(inventory=INVENTORY, state_readers=states, surveyed_states=states)
    assert [
        *describe_clients(
            site, SimpleNamespace(target="pve1", blast_radius=("pve1",), nodes_down=())
        )
    ] == [
        "also affected: app on pve2 uses redis",
        "could not read which services on nas1 use pve1",
    ]


@pytest.mark.parametrize(
    ("hosts", "guests", "is_reused"),
    [(["pve1"], [], True), (["pve1", "pve2"], [], False), (["pve1"], ["app"], False)],
)
def test_survey_reuses_baselines_only_if_they_are_complete(hosts, guests, is_reused):
    site = SimpleNamespace(state_readers=hosts, guest_readers=guests, surveyed_states={})
    baselines = {"pve1": server()}
    reuse_for_survey(site, baselines)
    assert site.surveyed_states == (baselines if is_reused else {})


@pytest.mark.parametrize("down", [(), ("pve1", "pve2")])
def test_drill_plan_lists_no_affected_clients_if_no_host_or_every_host_goes_down(down):
    site = SimpleNamespace(inventory=INVENTORY, state_readers={"pve1": None, "pve2": None})
    plan = SimpleNamespace(target="pve1", blast_radius=down, nodes_down=())
    assert [*describe_clients(site, plan)] == []
