"""Describe the network path from the harness to its targets."""

from ipaddress import IPv4Address, IPv4Network
from typing import Any

from blackstart.model.snapshots.precondition_facts import LocalMachineFacts, LocalMount, LocalRoute
from blackstart.practice.simulation.snapshot import observed

LAN = IPv4Network("10.0.0.0/24")
ANYWHERE = IPv4Network("0.0.0.0/0")
HERE = LocalMachineFacts(
    boot_id="the harness",
    addresses=(IPv4Address("10.0.0.200"),),
    routes=(
        LocalRoute(network=LAN, gateway=None, metric=0),
        LocalRoute(network=ANYWHERE, gateway=IPv4Address("10.0.0.254"), metric=100),
    ),
    resolvers=("10.0.0.101", "10.0.0.103"),
    mounts=(LocalMount(path="/", server=None),),
)


def machine(**changes: Any) -> dict[str, Any]:
    return {"machine": observed(HERE.model_copy(update=changes))}


def through(gateway: str) -> LocalRoute:
    return LocalRoute(network=ANYWHERE, gateway=IPv4Address(gateway), metric=0)
