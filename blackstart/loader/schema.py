"""Generates the inventory's JSON schema, which editors use for completion and validation."""

import ast
import inspect
import sys
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from typing import Any, get_args

from blackstart.model.site.inventory import HOST_KEYS, Inventory
from blackstart.model.site.sections import InventorySection
from blackstart.model.values.durations import PATTERN

_UNITS = {86400: "d", 3600: "h", 60: "m", 1: "s"}


def json_schema() -> dict[str, Any]:
    """Return the JSON schema of an inventory: its keys, types, defaults and descriptions.

    Rules that span the whole file (such as a guest on an undeclared node) are checked only by
    ``blackstart inventory check``.
    """
    for field in Inventory.model_fields.values():
        # older pydantic cannot serialise a model that is not built yet
        if isinstance(field.default, InventorySection):
            field.default.model_rebuild()
    schema = Inventory.model_json_schema()
    _simplify_for_editors(schema)
    sections = {**schema["$defs"], Inventory.__name__: schema}
    for model in _section_models(Inventory):
        _describe_keys(sections[model.__name__], model)
        if "host" in model.model_fields and model.model_fields["host"].validation_alias:
            _allow_earlier_host_key(sections[model.__name__])
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **schema}


def _allow_earlier_host_key(section: dict[str, Any]) -> None:
    """Add ``guest`` as another name of ``host``; pydantic lists only the first name of a key."""
    key, earlier = HOST_KEYS
    properties = section["properties"]
    properties[earlier] = properties[key] | {"description": f"The earlier name of ``{key}``."}
    if key in section.get("required", ()):
        section["required"].remove(key)
        section["anyOf"] = [{"required": [name]} for name in HOST_KEYS]


def _section_models(annotation: object) -> Iterator[type[InventorySection]]:
    """Yield every inventory section that a type annotation contains, at any depth."""
    inner = get_args(annotation)
    if not inner and isinstance(annotation, type) and issubclass(annotation, InventorySection):
        yield annotation
        inner = tuple(field.annotation for field in annotation.model_fields.values())
    for item in inner:
        yield from _section_models(item)


def _describe_keys(section: dict[str, Any], model: type[InventorySection]) -> None:
    """Copy the docstring below each field of a model into its section of the schema.

    pydantic's ``use_attribute_docstrings`` would do this, but on every load of an inventory.
    """
    for base in reversed(model.__mro__):
        if issubclass(base, InventorySection):
            for key, text in _field_docstrings(base).items():
                section["properties"][key]["description"] = text


@cache
def _class_definitions(module: str) -> dict[str, ast.ClassDef]:
    tree = ast.parse(inspect.getsource(sys.modules[module]))
    return {node.name: node for node in tree.body if isinstance(node, ast.ClassDef)}


def _field_docstrings(model: type[InventorySection]) -> dict[str, str]:
    """Return the docstring of each field that a class defines itself, by field name."""
    found = {}
    for pair in pairwise(_class_definitions(model.__module__)[model.__name__].body):
        match pair:
            case ast.AnnAssign(target=ast.Name(id=key)), ast.Expr(ast.Constant(str(text))):
                found[key] = " ".join(text.split())
    return {key: text for key, text in found.items() if key in model.model_fields}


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
            size = next(size for size in _UNITS if seconds % size == 0) if seconds else 1
            schema["default"] = f"{seconds / size:g}{_UNITS[size]}"
        for item in schema.values():
            _simplify_for_editors(item)
