"""Adds missing entries to the text of an inventory, without changing any existing line."""

import re
from collections.abc import Mapping
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap

from blackstart.errors import UsageError
from blackstart.observe.discover.compare import Entries
from blackstart.observe.discover.naming import dump_yaml


def add_missing_entries(text: str, new: Mapping[tuple[str, ...], Entries]) -> str:
    """Return an inventory's text with new entries added at the end of their sections.

    Raises ``UsageError`` for a section that is written in braces, to which no line can be added.
    """
    for keys, entries in new.items():
        text = _add_to_section(text, keys, entries)
    return text


def _add_to_section(text: str, keys: tuple[str, ...], entries: Entries) -> str:
    document: Any = YAML().load(text)
    lines = text.splitlines()
    section, at, indent = document, -1, 0
    for depth, key in enumerate(keys):
        if key not in section:
            missing: dict[str, Any] = dict(entries)
            for name in reversed(keys[depth:]):
                missing = {name: missing}
            return _insert_lines(
                lines, _find_section_end(lines, at, indent), dump_yaml(missing, indent)
            )
        at, _ = section.lc.key(key)
        section = section[key]
        if not isinstance(section, CommentedMap) or section.fa.flow_style() or not section:
            where = ".".join(keys[: depth + 1])
            raise UsageError(
                f"line {at + 1}: cannot add to `{where}:`, which is empty or written in braces; "
                "write its entries one per line, or paste the output of --compare"
            )
        indent = section.lc.col
    return _insert_lines(lines, _find_section_end(lines, at, indent), dump_yaml(entries, indent))


def _find_section_end(lines: list[str], at: int, indent: int) -> int:
    """Return the index after the last entry of the section whose key is in line ``at``.

    Trailing blank lines and comments belong to the next section.
    """
    end = at + 1
    for number in range(at + 1, len(lines)):
        line = lines[number]
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        if len(line) - len(line.lstrip()) < indent or re.match(r"---|\.\.\.", line):
            break
        end = number + 1
    return end


def _insert_lines(lines: list[str], at: int, more: str) -> str:
    return "\n".join([*lines[:at], *more.splitlines(), *lines[at:], ""])
