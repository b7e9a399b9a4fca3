"""Reads a user-written file up to a size limit, validates it, and reports problems by line."""

import json
import stat
from collections.abc import Iterable, Iterator
from pathlib import Path

from pydantic import BaseModel, ValidationError

from blackstart.loader.document import (
    MAX_BYTES,
    FileLineDiagnostic,
    UnreadableYamlError,
    YamlDocument,
)
from blackstart.model.site.document import InventoryProblem
from blackstart.model.values.encodings import decode, encoding_of
lazy from blackstart.loader.messages import describe_validation_error

"""The size limit of a file. It rejects a device or a log that was passed by mistake."""

_NO_KEYS = frozenset({"[key]", "[access]", "[flag]", "[none]"})
"""Parts of pydantic's error paths that are not keys in the file, such as union tags."""


def read_text_file(path: Path, remedy: str, *, too_large: str = "") -> str:
    """Return the text of a regular file. Raises ``UnreadableYamlError``.

    ``remedy`` tells the user which file to pass; ``too_large`` replaces it for a file over the size
    limit.
    """
    try:
        mode = path.stat().st_mode
        if stat.S_ISDIR(mode):
            raise UnreadableYamlError(1, f"this path is a directory; {remedy}")
        if not stat.S_ISREG(mode):
            raise UnreadableYamlError(1, f"this path is not a regular file; {remedy}")
        with path.open("rb") as file:
            content = file.read(MAX_BYTES + 1)
    except FileNotFoundError:
        raise UnreadableYamlError(1, f"there is no such file; {remedy}") from None
    except OSError as error:
        text = f"the file cannot be read ({error.strerror}); check its path and permissions"
        raise UnreadableYamlError(1, text) from None
    if len(content) > MAX_BYTES:
        limit = f"{MAX_BYTES // 1024} KiB ({MAX_BYTES} bytes)"
        raise UnreadableYamlError(
            1, f"the file exceeds the size limit of {limit}; {too_large or remedy}"
        )
    try:
        return decode(content)
    except UnicodeDecodeError as error:
        line = decode(content[: error.start], "replace").count("\n") + 1
        encoding = encoding_of(content).upper()
        text = f"byte {error.start} is not valid {encoding}; save the file as UTF-8"
        raise UnreadableYamlError(line, text) from None


def validate_document[M: BaseModel](
    document: YamlDocument, model: type[M]
) -> tuple[M | None, list[FileLineDiagnostic]]:
    """Validate a document against a model; return the instance (or ``None``) and all problems.

    Pydantic's strict JSON mode rejects a number as an address and text as a number, but accepts
    dates, addresses and lists as YAML writes them.
    """
    found = list(document.problems.values())
    try:
        return model.model_validate_json(json.dumps(document.data), strict=True), found
    except ValidationError as error:
        return None, [*found, *_validation_problems(document, error, model)]


def with_line_numbers(document: YamlDocument, problem: InventoryProblem) -> FileLineDiagnostic:
    """Attach line numbers to a problem: its own, and that of the conflicting entry, if any."""
    also = f" (line {document.line_of(problem.also)})" if problem.also is not None else ""
    return FileLineDiagnostic(
        document.line_of(problem.path), f"{problem.what}{also}; {problem.remedy}"
    )


def format_problems(name: str, found: Iterable[FileLineDiagnostic]) -> list[str]:
    """Format each problem as ``FILE:LINE: what is wrong; remedy``, sorted by line."""
    ordered = sorted(set(found), key=lambda problem: (problem.line, problem.text))
    return [_printable_single_line(f"{name}:{problem.line}: {problem.text}") for problem in ordered]


def _validation_problems(
    document: YamlDocument, error: ValidationError, model: type[BaseModel]
) -> Iterator[FileLineDiagnostic]:
    for detail in error.errors(include_url=False):
        path = tuple(step for step in detail["loc"] if step not in _NO_KEYS)
        if path not in document.problems:
            yield FileLineDiagnostic(
                document.line_of(path), describe_validation_error(detail, path, model)
            )


def _printable_single_line(text: str) -> str:
    return " ".join("".join(char if char.isprintable() else " " for char in text).split())
