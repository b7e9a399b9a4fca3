"""A node without a login refuses no drill of another host, and goes down only if that is safe."""

from dataclasses import replace

import pytest

from blackstart.drivers.time import SystemClock
from blackstart.errors import ProbeBroken
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    MachineClusterReport,
)
from blackstart.model.snapshots.facts import Mount
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.jump import BlockingProbe
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.practice.simulation.snapshot import observed, unavailable
from tests.support.drills.guard_inputs import answer, at, planned, refusal, refusals, request_for
from tests.support.sites.inventories import small_site
from tests.support.sites.k3s_site import LOGIN, k3s_facts

ROUTER = {"address": "10.0.0.1", "ssh": "none"}
TALOS = {f"talos{number}": f"10.0.0.3{number}" for number in (1, 2, 3)}


def request_with(tmp_path, nodes, target=None, **sections):
    """Return the request for a reboot of a1, or of ``target``, on a site with more nodes."""
    declared = small_site().model_dump(mode="json", exclude_defaults=True)["nodes"]
    declared = {name: {**node, "boot_budget": "90s"} for name, node in declared.items()}
    inventory = small_site(nodes=declared | nodes, **sections)
    request = request_for(tmp_path, inventory=inventory, cut=False)
    if target is None:
        return request
    return planned(request, target=target, nodes_down=(target,), blast_radius=(target,))


def with_facts(request, **facts):
    return replace(request, facts=request.facts.model_copy(update=facts))


def refusing_guards(request):
    return refusals(request).keys() - {"consent"}


@pytest.mark.parametrize("role", [{}, {"role": "host"}, {"role": "nas"}, {"role": "hypervisor"}])
def test_node_without_a_login_refuses_no_drill_of_another_host(tmp_path, role):
    assert not refusing_guards(request_with(tmp_path, {"router": ROUTER | role}))


@pytest.mark.parametrize("role", [{}, {"role": "host"}])
def test_appliance_may_be_the_target(tmp_path, role):
    assert not refusing_guards(request_with(tmp_path, {"router": ROUTER | role}, "router"))


def test_approval_names_only_an_affected_node_without_a_login(tmp_path):
    assert (
        "router" in answer("no-login", request_with(tmp_path, {"router": ROUTER}, "router")).because
    )
    assert not answer("no-login", request_with(tmp_path, {"router": ROUTER})).because


@pytest.mark.parametrize(("role", "reason"), [("nas", "storage"), ("hypervisor", "guests")])
def test_target_with_a_role_that_cannot_be_judged_is_refused(tmp_path, role, reason):
    request = request_with(tmp_path, {"router": ROUTER | {"role": role}}, "router")
    assert refusing_guards(request) == {"no-login"}
    assert reason in refusal("no-login", request)


def test_target_that_serves_an_undeclared_mount_is_refused(tmp_path):
    request = request_with(tmp_path, {"router": ROUTER}, "router")
    mount = Mount(source="10.0.0.1:/usb", target="/mnt/usb", fstype="nfs4", answers=True)
    client = request.facts.hosts["a2"].model_copy(update={"mounts": observed((mount,))})
    request = with_facts(request, hosts=request.facts.hosts | {"a2": client})
    assert "router serves storage" in refusal("no-login", request)


def with_probe_results(request, results):
    def send(result):
        if isinstance(result, Exception):
            raise result
        return ProbeResult(result, "" if result else "no reply")

    probes = [
        BlockingProbe(subject, subject, "tcp", lambda result=result: send(result), 30.0)
        for subject, result in results.items()
    ]
    return at(request, probes=lambda: ProbeRunner(probes, SystemClock(), 1.0))


@pytest.mark.parametrize(
    ("results", "problem"),
    [
        ({"node/router": True, "service/admin": True, "node/a2": False}, None),
        ({"node/router": ProbeBroken("no permission"), "service/admin": True}, None),
        ({"node/router": False, "service/admin": True}, "router does not answer a ping"),
        ({"node/router": True, "service/admin": False}, "service/admin is down"),
    ],
)
def test_failed_probe_of_a_node_without_a_login_refuses(tmp_path, monkeypatch, results, problem):
    monkeypatch.setattr("blackstart.observe.probes.runner.RETRY_PAUSES_S", (0.0,))
    services = {"admin": {"tcp": "10.0.0.1:443"}}
    request = request_with(tmp_path, {"router": ROUTER}, services=services)
    result = answer("healthy", with_probe_results(request, results))
    assert problem in result.refusal if problem else result.refusal is None


def talos_request(tmp_path, broken=None, version="v1.34.1", members=TALOS):
    nodes = {name: {"address": address, "ssh": "none"} for name, address in members.items()}
    servers = {f"{address}:6443": address for address in members.values()}
    request = request_with(tmp_path, nodes, "talos1", k3s={"servers": [*servers], **LOGIN})
    facts = k3s_facts(servers, broken)["k3s"]
    control_plane = tuple(
        node.model_copy(update={"roles": ("control-plane",)}) for node in facts.nodes.value
    )
    update = {"nodes": observed(control_plane), "version": observed(version)}
    return with_facts(request, k3s=facts.model_copy(update=update))


def test_talos_node_may_go_down_while_the_other_voters_are_healthy(tmp_path):
    request = talos_request(tmp_path)
    assert not refusing_guards(request)
    assert "2 of 3 members" in answer("redundancy", request).because


def test_only_talos_node_may_go_down(tmp_path):
    assert not refusing_guards(talos_request(tmp_path, members={"talos1": TALOS["talos1"]}))


def test_talos_node_whose_vote_is_needed_is_refused(tmp_path):
    request = talos_request(tmp_path, broken=TALOS["talos3"])
    assert refusing_guards(request) == {"redundancy"}
    assert "talos3" in refusal("redundancy", request)


def test_control_plane_of_k3s_with_an_external_database_has_no_votes(tmp_path):
    assert not refusing_guards(talos_request(tmp_path, TALOS["talos3"], "v1.33.6+k3s1"))


def test_talos_node_is_refused_while_kubernetes_cannot_be_read(tmp_path):
    request = talos_request(tmp_path)
    facts = request.facts.k3s.model_copy(update={"nodes": unavailable("401 Unauthorized")})
    assert "401 Unauthorized" in refusal("no-login", with_facts(request, k3s=facts))


class PeerReader:
    """Reports, from a2, an etcd whose members are a2, the router and a third machine."""

    machines = ("a1", "a2")

    def __init__(self, inventory, third_member):
        self.inventory = inventory
        healthy = ClusterMemberHealth.HEALTHY
        members = (
            ClusterMember(is_local=True, health=healthy),
            ClusterMember(addresses=("10.0.0.1",), health=healthy),
            ClusterMember(addresses=("10.0.0.99",), health=third_member),
        )
        cluster = Cluster(kind="etcd", title="etcd", noun="member", members=members, needed=2)
        self.views = {"a1": MachineClusterReport(), "a2": MachineClusterReport(clusters=(cluster,))}

    def read(self, machines, known=()):
        return {name: view for name, view in self.views.items() if name in machines}


@pytest.mark.parametrize(
    ("third_member", "guards"),
    [
        (ClusterMemberHealth.HEALTHY, set()),
        (ClusterMemberHealth.UNHEALTHY, {"redundancy"}),
        (ClusterMemberHealth.UNKNOWN, {"no-login"}),
    ],
)
def test_vote_of_a_node_without_a_login_is_read_from_its_peers(tmp_path, third_member, guards):
    request = request_with(tmp_path, {"router": ROUTER}, "router")
    reader = PeerReader(request.site.inventory, third_member)
    assert refusing_guards(at(request, cluster_views=reader)) == guards


@pytest.mark.parametrize(("has_login", "is_refused"), [(True, False), (False, True)])
def test_simulation_warns_of_a_fault_inside_a_guest_without_a_login(
    tmp_path, has_login, is_refused
):
    inventory = small_site()
    guest = inventory.guests["box"].model_copy(update={"ssh": has_login})
    inventory = inventory.model_copy(update={"guests": inventory.guests | {"box": guest}})
    request = planned(request_for(tmp_path, inventory=inventory), target="box", undo_host="box")
    result = answer("no-login", at(request, simulated=True))
    assert (result.refusal is not None) is is_refused
    assert not result.blocks_drill


@pytest.mark.parametrize(
    ("keys", "is_refused"),
    [({"role": "nas"}, True), ({"role": "nas", "ssh": True}, False), ({}, False)],
)
def test_nas_guest_needs_a_login_or_a_declared_mount(tmp_path, keys, is_refused):
    inventory = small_site()
    guest = inventory.guests["box"].model_copy(update={"ssh": False} | keys)
    inventory = inventory.model_copy(update={"guests": inventory.guests | {"box": guest}})
    request = planned(request_for(tmp_path, inventory=inventory), target="box", nodes_down=())
    assert answer("no-login", request).blocks_drill is is_refused
