"""Keep the fields of a ``Fix`` in a record, and in that record's JSON."""

from collections.abc import Mapping
from functools import cache
from typing import Any

from pydantic import (
    SerializerFunctionWrapHandler,
    TypeAdapter,
    ValidatorFunctionWrapHandler,
    field_validator,
    model_serializer,
    model_validator,
)

from blackstart.model.values.observed import Record
lazy from blackstart.model.results.fixes import Fix, FixData

FIX_DATA = "fix_data"


@cache
def _adapter() -> TypeAdapter[FixData]:
    return TypeAdapter(FixData)


def dump_fix_data(fix: str) -> dict[str, Any]:
    """Return the ``fix_data`` key that is stored beside a fix; a plain string has none."""
    if not (isinstance(fix, Fix) and fix):
        return {}
    return {FIX_DATA: _adapter().dump_python(fix.data, mode="json", exclude_defaults=True)}


def load_fix(fields: Mapping[str, Any]) -> str:
    """Return the fix of a record's JSON, with its data if that was stored."""
    if FIX_DATA in fields:
        return Fix(_adapter().validate_python(fields[FIX_DATA]))
    return str(fields.get("fix", ""))


def with_loaded_fix(data: Any) -> Any:
    """Replace the ``fix`` and ``fix_data`` of a record's JSON with a ``Fix``."""
    if not isinstance(data, dict) or FIX_DATA not in data:
        return data
    return {key: value for key, value in data.items() if key != FIX_DATA} | {"fix": load_fix(data)}


class RecordWithFix(Record):
    """A record whose ``fix`` may be a ``Fix``. Its JSON then has ``fix_data`` beside the text."""

    @model_validator(mode="before")
    @classmethod
    def _load_fix_data(cls, data: Any) -> Any:
        return with_loaded_fix(data)

    @field_validator("fix", mode="wrap", check_fields=False)
    @classmethod
    def _keep_fix(cls, value: Any, validate: ValidatorFunctionWrapHandler) -> Any:
        return value if isinstance(value, Fix) else validate(value)

    @model_serializer(mode="wrap")
    def _add_fix_data(self, serialize: SerializerFunctionWrapHandler) -> dict[str, Any]:
        fields: dict[str, Any] = serialize(self)
        return fields | dump_fix_data(self.__dict__["fix"]) if "fix" in fields else fields
