"""Read the nodes' interfaces for a command that takes no census."""

from functools import partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import run
from blackstart.drivers.timeouts import gather
from blackstart.model.network.site_network import HostNetwork, SiteNetwork
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.collect.host.addresses import saved_address_section
from blackstart.observe.collect.host.neighbours import (
    CACHED_NEIGHBOURS,
    parse_host_network,
    with_saved_address,
)
from blackstart.observe.collect.host.subject import FactParser
from blackstart.pace import paced

TIMEOUT_S = paced(25.0)


def collect_node_networks(
    runner: CommandRunner, inventory: Inventory, facts: SiteFacts
) -> SiteNetwork:
    """Read the network of each node that has answered for the facts. Failed reads are omitted."""

    def read(node: str) -> HostNetwork:
        saved = [saved_address_section(inventory, node)] if node in inventory.nodes else []
        sections = (CACHED_NEIGHBOURS, *saved)
        answers = run(runner, node, sections, timeout_s=TIMEOUT_S)
        network = parse_host_network(answers[CACHED_NEIGHBOURS.name].lines)
        return (
            with_saved_address(network, FactParser(node, sections, answers)) if saved else network
        )

    calls = {
        node: partial(read, node) for node, host in facts.hosts.items() if host.addresses.known
    }
    results = gather(calls, workers=AT_ONCE, timeout_s=2 * TIMEOUT_S * (len(calls) // AT_ONCE + 1))
    return SiteNetwork(
        hosts={node: result for node, result in results.items() if isinstance(result, HostNetwork)}
    )
