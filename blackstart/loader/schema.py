"""The inventory as a JSON schema, for editors that complete keys and mark mistakes."""

from __future__ import annotations

from typing import Any

from blackstart.model.inventory import Inventory
from blackstart.model.parts import Part
from blackstart.model.quantities import PATTERN

_UNITS = {86400: "d", 3600: "h", 60: "m", 1: "s"}


def json_schema() -> dict[str, Any]:
    """Keys, types, defaults and descriptions, as written in YAML.

    Rules that need the whole file (such as a guest on an undeclared node) are checked only by
    ``blackstart inventory check``.
    """
    for field in Inventory.model_fields.values():
        if isinstance(field.default, Part):  # older pydantic cannot write one that is not built yet
            field.default.model_rebuild()
    schema = Inventory.model_json_schema()
    _as_written(schema)
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **schema}


def _as_written(schema: Any) -> None:
    """Defaults of durations with their unit; titles are dropped, as they repeat the keys."""
    if isinstance(schema, list):
        for item in schema:
            _as_written(item)
    elif isinstance(schema, dict):
        if isinstance(schema.get("title"), str):
            del schema["title"]
        if schema.get("pattern") == PATTERN and "default" in schema:
            seconds = schema["default"]
            size = next(size for size in _UNITS if seconds % size == 0)
            schema["default"] = f"{seconds / size:g}{_UNITS[size]}"
        for item in schema.values():
            _as_written(item)
