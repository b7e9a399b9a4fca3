"""The inventory refuses Compose names that a drill could not use."""

import json

import pytest

from blackstart.errors import InventoryError
from blackstart.loader.inventory import load
from tests.support.drills.plugin_runner import inventory_text


def load_with(tmp_path, **changes):
    document = json.loads(inventory_text())
    document["guests"]["box"]["ssh"] = True
    project = {"guest": "box", "directory": "/opt/a", "services": ["web"], "sentinel": "/opt/a/x"}
    document["compose"] = {"a": project | changes}
    (tmp_path / "lab.yaml").write_text(json.dumps(document))
    return load(tmp_path / "lab.yaml")


@pytest.mark.parametrize("name", ["my app", "web,db", "--all", ""])
def test_inventory_with_an_invalid_compose_service_name_is_rejected(tmp_path, name):
    with pytest.raises(InventoryError, match=f"{name!r} is not the name of a Compose service"):
        load_with(tmp_path, services=["web", name])


def test_inventory_accepts_a_compose_service_name_with_an_underscore_dot_and_digit(tmp_path):
    assert load_with(tmp_path, services=["_db.2"]).compose["a"].services == ("_db.2",)
