"""What holds of every site, however it is put together."""

from dataclasses import replace
from graphlib import TopologicalSorter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from blackstart.model.outages.boot_graph import BootDependencyKind
from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.predict.graph.cycles import find_boot_dependency_cycles, parts_that_never_start
from blackstart.predict.graph.outlook import predict_cold_start
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import (
    NAS,
    NAS_NAME,
    fstab,
    inputs,
    seen,
    with_fstab,
    with_guest,
)

pytestmark = pytest.mark.extended

OPTIONS = st.sampled_from(["_netdev", "_netdev,nofail", "noauto", "bg", "x-systemd.automount"])
SERVERS = st.sampled_from([NAS, NAS_NAME, "nas1", "10.0.0.50", "192.0.2.99"])


@st.composite
def made(draw: st.DrawFn, servers: st.SearchStrategy[str] = SERVERS) -> BootGraphInputs:
    """A site of some guests on some hosts, each host with its own fstab and resolvers."""
    nodes = draw(st.integers(1, 3))
    given_site = inputs(draw(st.integers(2, 12)), nodes)
    hosts = [host for host in given_site.inventory.nodes if host != "nas1"]
    given_site = with_fstab(
        given_site, **{host: fstab(draw(OPTIONS), draw(servers)) for host in hosts}
    )
    for name in given_site.inventory.guests:
        if draw(st.booleans()):
            store = draw(st.sampled_from(["local", "nas-vms"]))
            order = draw(st.integers(0, 5))
            given_site = with_guest(
                given_site,
                name,
                scsi0=f"{store}:1/x.raw",
                startup=f"order={order},up={draw(st.integers(0, 60))}",
                node=seen(draw(st.sampled_from(hosts)), "api GET cluster/resources"),
            )
    asked = draw(st.lists(st.sampled_from(["10.0.0.50", "10.0.0.51", "192.0.2.1"]), unique=True))
    names = {
        host: replace(found, resolvers=seen(tuple(asked), "resolv.conf"))
        for host, found in given_site.names.items()
    }
    return replace(given_site, names=names)


@given(made(st.just(NAS)))
def test_random_site_has_no_boot_cycle_when_mounts_use_ips_and_no_guest_serves_them(
    site: BootGraphInputs,
) -> None:
    graph = graph_sites.graph(site)
    order: TopologicalSorter[str] = TopologicalSorter()
    for link in graph.links:
        if link.kind is not BootDependencyKind.WANTS:
            order.add(link.after, link.before)
    order.prepare()  # raises for a cycle
    assert not find_boot_dependency_cycles(graph)
    assert not parts_that_never_start(graph)


@given(made())
def test_component_that_never_starts_is_in_a_boot_cycle_or_depends_on_one(
    site: BootGraphInputs,
) -> None:
    graph = graph_sites.graph(site)
    waiting, found = parts_that_never_start(graph), find_boot_dependency_cycles(graph)
    assert bool(waiting) == bool(found)
    roots = {part for cycle in found for part in cycle.parts}
    assert all(roots & graph.behind(part) for part in waiting)


@given(made())
def test_every_reported_boot_cycle_is_a_closed_loop_of_real_dependency_edges(
    site: BootGraphInputs,
) -> None:
    graph = graph_sites.graph(site)
    for cycle in find_boot_dependency_cycles(graph):
        ends = [link.after for link in cycle.links]
        assert ends == [*cycle.parts[1:], cycle.parts[0]]
        assert set(cycle.links) <= set(graph.links)
        assert cycle.evidence
        assert cycle.fix


@given(made())
def test_nofail_mounts_never_block_a_node_boot(site: BootGraphInputs) -> None:
    hosts = [host for host in site.inventory.nodes if host != "nas1"]
    given_site = with_fstab(site, **{host: fstab("nofail", NAS_NAME) for host in hosts})
    assert {f"boot/{host}" for host in hosts} <= graph_sites.graph(given_site).starting()


@given(
    made(),
    st.dictionaries(st.sampled_from(["node/pve1", "guest/maas", "dns/dns2"]), st.floats(0, 1000)),
)
def test_no_component_is_predicted_to_start_before_its_dependencies(
    site: BootGraphInputs, back_s: dict[str, float]
) -> None:
    graph = graph_sites.graph(site)
    found = predict_cold_start(graph, site.inventory, [("drill", back_s)]).expected()
    at = {item.part: item.at_s for item in found}
    assert set(at) == graph.starting()
    for part, at_s in at.items():
        needed = [link.before for link in graph.needs[part]]
        enough = graph.by_id[part].at_least or len(needed)
        there = [before for before in needed if at.get(before, float("inf")) <= at_s]
        assert len(there) >= enough


@given(made())
def test_failing_more_nodes_never_leaves_more_services_running_in_the_boot_graph(
    site: BootGraphInputs,
) -> None:
    graph = graph_sites.graph(site)
    one = graph.ready(gone=("node/pve1",))
    both = graph.ready(gone=("node/pve1", "node/nas1"))
    assert both <= one <= graph.ready()
