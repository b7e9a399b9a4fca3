"""Turns pydantic's validation errors into messages of the form ``what is wrong; remedy``."""

import re
import types
from collections.abc import Callable, Iterator, Mapping
from ipaddress import AddressValueError
from typing import Annotated, Any, TypeGuard, Union, get_args, get_origin

from pydantic import BaseModel
from pydantic_core import ErrorDetails

from blackstart.loader.document import format_value_for_error
from blackstart.model.site.document import Path, did_you_mean
from blackstart.model.site.inventory import ComposeProject, Hosted, Inventory
from blackstart.model.site.sections import InvalidIpAddressError


def describe_validation_error(
    detail: ErrorDetails, path: Path, root: type[BaseModel] = Inventory
) -> str:
    """Describe a validation error as ``what is wrong; remedy``, without quoting possible secrets.

    ``root`` is the model of the whole document, from which valid keys are suggested.
    """
    write = _FORMATTERS.get(detail["type"], _describe_other_error)
    return write(_ValidationIssue(detail, path, root))


class _ValidationIssue:
    """One of pydantic's errors, with the context that messages need."""

    def __init__(self, detail: ErrorDetails, path: Path, root: type[BaseModel]) -> None:
        self.root = root
        self.message = detail["msg"]
        self.path = path
        self.key = str(path[-1]) if path else "the document"
        self.value = detail["input"]
        self.quoted = format_value_for_error(self.value, path)
        self.context: Mapping[str, Any] = detail.get("ctx", {})

    @property
    def secret(self) -> bool:
        return self.quoted != format_value_for_error(self.value, ())


def _describe_unknown_key(finding: _ValidationIssue) -> str:
    models = _models_at(finding)
    if finding.key == "guest" and models and issubclass(models[0], Hosted | ComposeProject):
        return "'guest' is the earlier name of 'host', and both are given; remove 'guest'"
    return f"unknown key '{finding.key}'; {did_you_mean(finding.key, _valid_keys_at(finding))}"


def _valid_keys_at(finding: _ValidationIssue) -> tuple[str, ...]:
    """Return the keys that are valid in the section where the error occurred."""
    models = _models_at(finding)
    return tuple(models[0].model_fields) if models else ()


def _models_at(finding: _ValidationIssue) -> list[type[BaseModel]]:
    kind: object = finding.root
    for step in finding.path[:-1]:
        kind = next(_child_types(kind, step), None)
    return [option for option in _union_members(kind) if _is_model(option)]


def _is_model(kind: object) -> TypeGuard[type[BaseModel]]:
    return isinstance(kind, type) and issubclass(kind, BaseModel)


def _union_members(kind: object) -> Iterator[object]:
    """Yield the members of a union type, with ``Annotated`` removed."""
    if get_origin(kind) is Annotated:
        yield from _union_members(get_args(kind)[0])
    elif get_origin(kind) in {Union, types.UnionType}:
        for option in get_args(kind):
            yield from _union_members(option)
    else:
        yield kind


def _child_types(kind: object, step: str | int) -> Iterator[object]:
    for option in _union_members(kind):
        if _is_model(option) and step in option.model_fields:
            yield option.model_fields[str(step)].annotation
        elif get_origin(option) is dict:
            yield get_args(option)[1]
        elif get_origin(option) is tuple:
            yield get_args(option)[0]


def _describe_missing_key(finding: _ValidationIssue) -> str:
    if isinstance(finding.path[-1], int):
        named = next((step for step in reversed(finding.path) if isinstance(step, str)), "a list")
        return f"'{named}' needs more than {finding.path[-1]} values; add the missing one"
    where = f" in {'.'.join(map(str, finding.path[:-1]))}" if len(finding.path) > 1 else ""
    return f"'{finding.key}' is missing{where}; add it"


def _describe_value_error(finding: _ValidationIssue) -> str:
    error = finding.context.get("error")
    if isinstance(error, InvalidIpAddressError):
        return f"{finding.quoted} is not an IP address; write it as 192.0.2.10 or 2001:db8::10"
    if isinstance(error, AddressValueError):
        return f"{finding.quoted} is not an IPv4 address; write it as 192.0.2.10"
    return str(error)


def _describe_non_string(finding: _ValidationIssue) -> str:
    if finding.value is None:
        return _describe_empty_value(finding)
    if finding.secret:
        return (
            f"'{finding.key}' must refer to a secret, not contain it; "
            "write env:NAME, file:/path or rack:NAME"
        )
    if isinstance(finding.value, bool | int | float):
        return f"YAML does not read {finding.quoted} as text; quote the value of '{finding.key}'"
    return f"'{finding.key}' must be text; write a single value"


def _describe_empty_value(finding: _ValidationIssue) -> str:
    return f"'{finding.key}' has no value; give the key a value, or remove it"


def _wrong_type_formatter(
    kind: str, example: str, unquoted: str = ""
) -> Callable[[_ValidationIssue], str]:
    """Return a function that words the error for a value that should be of type ``kind``.

    A string that matches the regex ``unquoted`` gets the hint that its quotes are the problem.
    """

    def write(finding: _ValidationIssue) -> str:
        if finding.value is None:
            return _describe_empty_value(finding)
        if unquoted and isinstance(finding.value, str) and re.fullmatch(unquoted, finding.value):
            return f"'{finding.key}' must be {kind}, but quotes make it text; write {example}"
        return f"'{finding.key}' must be {kind}; write {example}"

    return write


def _describe_invalid_choice(finding: _ValidationIssue) -> str:
    options = re.findall(r"'([^']*)'", str(finding.context.get("expected", "")))
    near = did_you_mean(str(finding.value), options)
    return f"{finding.quoted} is not one of {', '.join(options)}; {near}"


def _describe_out_of_range(finding: _ValidationIssue) -> str:
    limits = {"ge": "at least", "gt": "more than", "le": "at most", "lt": "less than"}
    given = finding.context
    said = [f"{words} {given[key]:.15g}" for key, words in limits.items() if key in given]
    return f"{finding.quoted} is out of range; write {' and '.join(said)}"


def _describe_too_short(finding: _ValidationIssue) -> str:
    return f"'{finding.key}' is empty; give it at least one entry"


def _describe_too_long(finding: _ValidationIssue) -> str:
    most = finding.context.get("max_length")
    count = finding.context.get("actual_length")
    return f"'{finding.key}' has {count} entries; write at most {most}"


def _describe_invalid_date(finding: _ValidationIssue) -> str:
    return f"{finding.quoted} is not a date; write it as 2026-12-31"


def _describe_other_error(finding: _ValidationIssue) -> str:
    return f"'{finding.key}' is invalid: {finding.message}; correct it"


_MAPPING = _wrong_type_formatter("a mapping", "keys below it, indented")
_LIST = _wrong_type_formatter("a list", "its entries as [one, two]")

_FORMATTERS: dict[str, Callable[[_ValidationIssue], str]] = {
    "extra_forbidden": _describe_unknown_key,
    "missing": _describe_missing_key,
    "value_error": _describe_value_error,
    "string_type": _describe_non_string,
    "int_type": _wrong_type_formatter("a whole number", "digits without quotes", "-?[0-9]+"),
    "float_type": _wrong_type_formatter(
        "a number", "digits without quotes", r"-?[0-9]+(\.[0-9]+)?"
    ),
    "bool_type": _wrong_type_formatter(
        "true or false", "one of the two without quotes", "[Tt]rue|[Ff]alse"
    ),
    "dict_type": _MAPPING,
    "model_type": _MAPPING,
    "tuple_type": _LIST,
    "frozen_set_type": _LIST,
    "literal_error": _describe_invalid_choice,
    "greater_than": _describe_out_of_range,
    "greater_than_equal": _describe_out_of_range,
    "less_than": _describe_out_of_range,
    "less_than_equal": _describe_out_of_range,
    "too_short": _describe_too_short,
    "too_long": _describe_too_long,
    "date_type": _describe_invalid_date,
    "date_parsing": _describe_invalid_date,
    "date_from_datetime_parsing": _describe_invalid_date,
    "date_from_datetime_inexact": _describe_invalid_date,
}
