"""Check that all k3s nodes accept pods, and that each server has its declared address."""

import pytest

from blackstart.checking import Unproven, expect, k3s_facts, value_of
from blackstart.facts import Inventory, K3sNode, K3sServer, SiteFacts
from blackstart.helpers.findings import Fix, join_fixes
from blackstart.helpers.kubernetes import uncordon_node

pytestmark = pytest.mark.check

FIX = "reserve {address} for the server's MAC address in DHCP, and renew its lease"


def _get_k3s_server(facts: SiteFacts, name: str) -> K3sServer:
    return k3s_facts(facts, name).servers[name]


def _find_k3s_node(facts: SiteFacts, name: str) -> K3sNode:
    """Return the k3s node with this name, or else the one with the server's declared address."""
    k3s, address = k3s_facts(facts, name), _get_k3s_server(facts, name).address
    nodes = value_of(k3s.nodes)
    found = [node for node in nodes if node.name == name]
    found += [node for node in nodes if address in node.addresses]
    names = ", ".join(node.name for node in nodes) or "none"
    expect(
        bool(found),
        f"k3s has no node named {name} and no node with the address {address}",
        evidence=f"{k3s.nodes.source}: {names}",
        fix="join the server to the cluster again, or correct k3s.servers in the inventory",
    )
    return found[0]


@pytest.mark.claim(severity="critical", breaks="boot")
def test_k3s_node_is_ready(k3s_server: str, facts: SiteFacts) -> None:
    """The k3s server is ready.

    A reboot does not repair a node that is not ready.
    """
    failing = _get_k3s_server(facts, k3s_server).failing
    look = f"on {k3s_server}: journalctl -u k3s"
    problem = f"{k3s_server} fails these k3s readiness checks: {', '.join(value_of(failing))}"
    expect(not value_of(failing), problem, evidence=failing.source, fix=look)
    node, source = _find_k3s_node(facts, k3s_server), k3s_facts(facts, k3s_server).nodes.source
    expect(node.ready, f"k3s node {node.name} is not ready: {node.why}", evidence=source, fix=look)
    expect(
        not node.full,
        f"k3s node {node.name} is short of disk space: it evicts pods, and will accept none after "
        "a reboot",
        evidence=source,
        fix=f"on {node.name}: df -h /var/lib/rancher  # free some space; unused images can go",
    )


@pytest.mark.claim(severity="warning", breaks="redundancy")
def test_every_k3s_node_takes_pods(facts: SiteFacts, inventory: Inventory) -> None:
    """No k3s node, server or agent, is cordoned or down.

    A cordon (``kubectl cordon``) persists across reboots, so the pods of a rebooting node may have
    nowhere to go.
    """
    if inventory.k3s is None:
        pytest.skip("the inventory does not declare k3s")
    if facts.k3s is None:
        raise Unproven("k3s was not queried")
    nodes = value_of(facts.k3s.nodes)
    away = [f"k3s node {node.name} is not ready: {node.why}" for node in nodes if not node.ready]
    cordoned = [node.name for node in nodes if node.cordoned]
    expect(
        not away and not cordoned,
        "; ".join(
            [*away, *(f"k3s node {name} is cordoned and accepts no pods" for name in cordoned)]
        ),
        evidence=facts.k3s.nodes.source,
        fix=join_fixes(
            [
                *(
                    uncordon_node("kubectl", name).as_advice("once the maintenance is over")
                    for name in cordoned
                ),
                *(Fix.advice("start the node that is down, or remove it") for _ in away),
            ]
        ),
    )


@pytest.mark.claim(severity="critical", breaks="address", incident="2025-07-27-addresses-moved")
def test_k3s_node_is_known_at_its_declared_address(k3s_server: str, facts: SiteFacts) -> None:
    """k3s has registered the server under its declared address.

    A member of embedded etcd cannot change its address (k3s-io/k3s issue 11778).
    """
    node, address = _find_k3s_node(facts, k3s_server), _get_k3s_server(facts, k3s_server).address
    source = k3s_facts(facts, k3s_server).nodes.source
    expect(
        address in node.addresses,
        f"k3s has registered {node.name} with {', '.join(node.addresses) or 'no address'}, but "
        f"the inventory declares {address}",
        evidence=source,
        fix=FIX.format(address=address),
    )


@pytest.mark.claim(severity="critical", breaks="address", incident="2025-07-27-addresses-moved")
def test_k3s_certificate_is_for_its_declared_address(k3s_server: str, facts: SiteFacts) -> None:
    """The k3s server's certificate is valid for its declared address.

    Peers reject a server whose certificate lists only other addresses.
    """
    server = _get_k3s_server(facts, k3s_server)
    carried, address = value_of(server.carried), server.address
    expect(
        address in carried,
        f"{k3s_server}'s certificate is for {', '.join(carried) or 'no address'}, "
        f"not for {address}",
        evidence=server.carried.source,
        fix=FIX.format(address=address),
    )
    expect(
        value_of(server.verified),
        f"{k3s_server}'s certificate fails verification",
        evidence=server.verified.source,
        fix="renew the certificate, or correct k3s.ca in the inventory",
    )
