"""The base of the journal's typed steps, which ``journal_steps.py`` declares.

A field is parsed only when it is read. So a field that another version has stored differently
cannot keep ``recover`` from reading the others, and writing never fails on a validation.
"""

from annotationlib import Format, get_annotations
from dataclasses import MISSING, dataclass
from enum import EnumType
from functools import cache
from typing import Any, ClassVar, Protocol, Self, dataclass_transform, get_type_hints

from pydantic import BaseModel, TypeAdapter

_hints, _adapter = cache(get_type_hints), cache(TypeAdapter)


class JournalWriter(Protocol):
    """Anything that records journal entries: a ``DrillJournal`` or a ``DrillLogWriter``."""

    def write(self, step: str, **data: Any) -> object:
        """Record one journal entry. Raises ``JournalError`` if that fails."""


@dataclass
class _Field:
    """Reads one key. Raises ``KeyError`` if that is required and missing, or ``ValueError``."""

    default: object
    is_omitted_if_empty: bool = False
    is_inline: bool = False
    name: str = ""

    def __get__(self, view: JournalData, owner: type) -> object:
        try:
            value = view.document() if self.is_inline else view.document()[self.name]
        except KeyError:
            if self.default is MISSING:
                raise
            return self.default
        hint = _hints(owner)[self.name]
        if isinstance(hint, type) and issubclass(hint, JournalData):
            return hint.from_document(value)
        needs_parsing = isinstance(value, dict | list) or isinstance(hint, EnumType)
        return _adapter(hint).validate_python(value) if needs_parsing else value


def optional[T](default: T) -> T:
    """Declare a field that is not stored while it is empty or has its default."""
    return _Field(default, is_omitted_if_empty=True)  # type: ignore[return-value]


def inline() -> Any:
    """Declare the only field of a step, a record whose keys are stored directly in the entry."""
    return _Field(MISSING, is_inline=True)


@dataclass_transform(frozen_default=True, kw_only_default=True)
class JournalData:
    """A typed view of stored data. A field's default applies to journals that lack its key."""

    at: float = 0.0
    """When a step that was read had been written, in seconds on the drill's clock."""
    wall: float = 0.0
    """The same moment, in seconds since the epoch."""
    step: str = ""
    omits_nested_defaults: ClassVar[bool] = False
    declared: ClassVar[list[Any]] = []
    """The types of all steps."""
    _fields: ClassVar[dict[str, _Field]] = {}

    def __init_subclass__(cls, step: str = "") -> None:
        cls.step = step
        cls.declared.extend([cls] if step else [])
        cls._fields = dict(cls._fields)
        for name in get_annotations(cls, format=Format.STRING):  # this keeps imports lazy
            default = vars(cls).get(name, MISSING)
            cls._fields[name] = default if isinstance(default, _Field) else _Field(default)
            cls._fields[name].name = name
            setattr(cls, name, cls._fields[name])

    def __init__(self, **values: object) -> None:
        self._document: dict[str, Any] = {}
        for name, value in values.items():
            field = self._fields[name]
            if field.is_inline:
                self._document |= self._dump(value)
            elif not field.is_omitted_if_empty or (value and value != field.default):
                self._document[name] = self._dump(value)

    @classmethod
    def from_document(cls, document: Any) -> Self:
        """Return a view of data from a journal."""
        view = cls()
        view._document = document
        return view

    def document(self) -> dict[str, Any]:
        """Return the data as a journal stores it."""
        return self._document

    def _dump(self, value: object) -> Any:
        if isinstance(value, JournalData):
            return value.document()
        if isinstance(value, BaseModel):
            return value.model_dump(mode="json", exclude_defaults=self.omits_nested_defaults)
        return [*map(self._dump, value)] if isinstance(value, list | tuple) else value


class JournalStep(JournalData):
    """One entry of a journal. A step without a type of its own is read as this class."""

    def write_to(self, writer: JournalWriter, /, **extra: object) -> None:
        """Append this step to a journal. Raises what the writer raises."""
        writer.write(self.step, **extra, **self.document())
