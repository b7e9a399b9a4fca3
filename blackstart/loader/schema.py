"""Generates the inventory's JSON schema, which editors use for completion and validation."""

from __future__ import annotations

from typing import Any

from blackstart.model.inventory import Inventory
from blackstart.model.parts import Part
from blackstart.model.quantities import PATTERN

_UNITS = {86400: "d", 3600: "h", 60: "m", 1: "s"}


def json_schema() -> dict[str, Any]:
    """Return the JSON schema of an inventory: its keys, types, defaults and descriptions.

    Rules that span the whole file (such as a guest on an undeclared node) are checked only by
    ``blackstart inventory check``.
    """
    for field in Inventory.model_fields.values():
        # older pydantic cannot serialise a model that is not built yet
        if isinstance(field.default, Part):
            field.default.model_rebuild()
    schema = Inventory.model_json_schema()
    _simplify_for_editors(schema)
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **schema}


def _simplify_for_editors(schema: Any) -> None:
    """Add units to the default durations in a schema, and drop titles, which repeat the keys."""
    if isinstance(schema, list):
        for item in schema:
            _simplify_for_editors(item)
    elif isinstance(schema, dict):
        if isinstance(schema.get("title"), str):
            del schema["title"]
        if schema.get("pattern") == PATTERN and "default" in schema:
            seconds = schema["default"]
            size = next(size for size in _UNITS if seconds % size == 0)
            schema["default"] = f"{seconds / size:g}{_UNITS[size]}"
        for item in schema.values():
            _simplify_for_editors(item)
