"""A node is this machine only if both its ID and its address match."""

import pytest

from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect import local_machine
from blackstart.observe.collect.local_machine import local_machine_id, local_nodes


@pytest.mark.parametrize(
    ("machine_id", "address", "expected"),
    [
        (local_machine_id(), "192.0.2.10", ("nas",)),
        (local_machine_id(), "192.0.2.11", ()),
        ("another-machine", "192.0.2.10", ()),
        (None, "192.0.2.10", ()),
    ],
    ids=["this-machine", "clone", "same-address", "no-id"],
)
def test_node_is_local_by_its_id_and_address(monkeypatch, machine_id, address, expected):
    monkeypatch.setattr(local_machine, "local_addresses", lambda: {"192.0.2.10"})
    node = {"address": address, "role": "host", "machine_id": machine_id}
    inventory = Inventory.model_validate({"site": "home", "domain": "test", "nodes": {"nas": node}})
    assert local_nodes(inventory) == expected


def test_id_does_not_expose_the_machine_id(tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/machine-id").write_text("0123456789abcdef" * 2)
    assert local_machine_id(tmp_path) not in "0123456789abcdef" * 2
