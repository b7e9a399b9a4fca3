"""Builders of inventories and facts for the k3s checks."""

import json
from typing import Any

from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import Observed
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode, K3sServer
from tests.support.drills.plugin_runner import inventory_text

CONFTEST = """
import pytest
from blackstart.model.snapshots.facts import SiteFacts

@pytest.fixture(scope="session")
def facts():
    return SiteFacts.model_validate_json({text!r})
"""


def seen(value: Any, source: str) -> Observed[Any]:
    return Observed[Any](value=value, source=source)


def server(address: str, **changes: Any) -> K3sServer:
    """A server of which all is well but for the facts in ``changes``."""
    made = K3sServer(
        address=address,
        failing=seen((), f"readyz {address}"),
        carried=seen((address, "127.0.0.1"), f"tls {address}"),
        verified=seen(True, f"tls {address}"),
    )
    return made.model_copy(update=changes)


def node(name: str, address: str, **changes: Any) -> K3sNode:
    made = K3sNode(name=name, ready=True, why="KubeletReady", addresses=(address,))
    return made.model_copy(update=changes)


def cluster(nodes: list[K3sNode], servers: dict[str, K3sServer]) -> K3sFacts:
    return K3sFacts(
        version=seen("v1.33.6+k3s1", "api"), nodes=seen(tuple(nodes), "api nodes"), servers=servers
    )


def declared() -> Inventory:
    """An inventory with k3s."""
    k3s = {"servers": ["k1"], "token": "env:T", "ca": "file:/etc/ca.pem"}
    return Inventory.model_validate({**json.loads(inventory_text()), "k3s": k3s})
