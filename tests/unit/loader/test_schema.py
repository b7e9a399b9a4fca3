"""The JSON schema that editors use takes what the harness takes."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner
from jsonschema import Draft202012Validator
from ruamel.yaml import YAML

from blackstart.cli.inventory import inventory
from blackstart.loader.inventory import load
from blackstart.loader.schema import json_schema
from tests.support.docs.reference import inventory_page
from tests.support.paths import ROOT

SHIPPED = sorted([*ROOT.glob("inventory/*.yaml"), *ROOT.glob("tests/unit/inventories/*.yaml")])


def errors(document: Any) -> list[str]:
    """What an editor would mark; it reads a date as text."""
    schema = json.loads(CliRunner().invoke(inventory, ["schema"]).output)
    plain = json.loads(json.dumps(document, default=str))
    found = Draft202012Validator(schema).iter_errors(plain)
    return [f"{'.'.join(map(str, error.path))}: {error.message}" for error in found]


def read(path: Path) -> Any:
    return YAML(typ="safe", pure=True).load(path)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("path", SHIPPED, ids=[path.name for path in SHIPPED])
def test_shipped_inventory_is_valid_against_the_json_schema(path: Path) -> None:
    load(path)
    assert errors(read(path)) == []


def test_json_schema_rejects_wrong_types_and_unknown_keys() -> None:
    document = read(ROOT / "inventory/rack.yaml")
    document["dead_man"] = 60
    document["nodes"]["pve1"]["adress"] = "192.0.2.1"
    marked = errors(document)
    assert any(line.startswith("dead_man: ") for line in marked)
    assert any("adress" in line for line in marked)


def test_every_key_in_the_inventory_json_schema_has_a_description() -> None:
    schema = json_schema()
    missing = [
        f"{name}.{key}"
        for name, section in {**schema["$defs"], "Inventory": schema}.items()
        for key, value in section["properties"].items()
        if not value.get("description")
    ]
    assert missing == []


def test_inventory_reference_page_states_the_size_limit_and_describes_inherited_keys() -> None:
    page = inventory_page()
    assert "at most 256 KiB" in page
    assert "| `user` (`root`) | The user to log in as. |" in page
    assert "These keys are the same as in `ssh`: `user`, " in page
