"""Sets or deletes one value in the text of a YAML document, and leaves the rest as it is.

A YAML library would reformat the document, so new text is inserted at the parser's positions.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import reduce
from operator import getitem
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.events import AliasEvent, CollectionEndEvent, CollectionStartEvent, NodeEvent

from blackstart.loader.document import UnreadableYamlError, read_yaml
from blackstart.model.site.document import section

Keys = tuple[str, ...]
_PLAIN = re.compile(r"(?!(yes|no|on|off|y|n)$)\w[\w.@%-]*", re.IGNORECASE | re.ASCII)


class UnsupportedLayoutError(Exception):
    """Raised if an edit would not have exactly the intended effect."""


@dataclass(slots=True, eq=False)
class _Node:
    """A scalar, alias or collection with its data and position; ``event`` is its first event."""

    event: Any
    data: Any
    start: int
    end: int
    keys: list[_Node] = field(default_factory=list)
    values: list[_Node] = field(default_factory=list)

    def walk(self) -> Iterator[_Node]:
        yield self
        for child in (*self.keys, *self.values):
            yield from child.walk()


def set_value(text: str, path: Keys, value: object) -> str:
    """Return a valid document's text with ``value`` at ``path``, whose last keys may be new.

    ``None`` deletes the key, and a section that is then empty. A list that only gains items is
    extended in place. Whatever shares an edited value through an anchor keeps the old value.
    Raises ``UnsupportedLayoutError``.
    """
    data = read_yaml(text).data
    while value is None and len(path) > 1 and len(section(data, *path[:-1])) == 1:
        path = path[:-1]
    if (expected := _with_value(data, path, value)) == data:
        return text
    try:
        edited = _edit(text, path, value)
        document = read_yaml(edited)
    except UnreadableYamlError:
        raise UnsupportedLayoutError from None
    if document.problems or document.data != expected:
        raise UnsupportedLayoutError
    return edited


def format_flow(value: object) -> str:
    """Format plain data as one line of YAML."""
    if isinstance(value, dict):
        entries = (f"{format_flow(key)}: {format_flow(item)}" for key, item in value.items())
        return f"{{{', '.join(entries)}}}"
    if isinstance(value, list):
        return f"[{', '.join(map(format_flow, value))}]"
    if isinstance(value, str) and _PLAIN.fullmatch(value):
        document = read_yaml(value)
        if document.data == value and not document.problems:
            return value
    return json.dumps(value, ensure_ascii=False)


def _with_value(data: object, path: Keys, value: object) -> object:
    if not path:
        return value
    mapping = data if isinstance(data, dict) else {}
    if value is None and len(path) == 1:
        return {key: item for key, item in mapping.items() if key != path[0]}
    return {**mapping, path[0]: _with_value(mapping.get(path[0]), path[1:], value)}


def _edit(text: str, path: Keys, value: object) -> str:
    node = root = _parse(text)
    rest = path
    while not (separated := _separate(text, root, node)):
        if not rest or not isinstance(node.data, dict):
            break
        key, rest = rest[0], rest[1:]
        if value is None and not rest:
            return _delete(text, node, list(node.data).index(key))
        if key not in node.data:
            added = _with_value(None, rest, value)
            entry = f"{format_flow(key)}: {format_flow(added)}"
            if rest and not node.event.flow_style:  # a new section gets a line for each entry
                entry = f"{format_flow(key)}:\n  {format_flow(added)[1:-1]}"
            elif node is root and isinstance(added, list) and added and not node.event.flow_style:
                entry = "\n  - ".join([f"{format_flow(key)}:", *map(format_flow, added)])
            return _append(text, node, [entry])
        node = node.values[list(node.data).index(key)]
    else:
        return _edit(separated, path, value)
    value = _with_value(None, rest, value)
    if isinstance(value, list) and (edited := _edit_item(text, node, value)):
        return set_value(edited, path, value)
    if isinstance(value, list) and node.data == value[: len(node.values)]:
        return _append(text, node, list(map(format_flow, value[len(node.values) :])))
    old, new = text[node.start : node.end], format_flow(value)
    if not old:
        new = f" {new}"
    elif new == value and old[0] in "'\"":
        new = f"{old[0]}{new}{old[0]}"
    elif old[0] == "&" and not node.values:
        new = f"&{node.event.anchor} {new}"
    return text[: node.start] + new + old[len(old.rstrip()) :] + text[node.end :]


def _separate(text: str, root: _Node, node: _Node) -> str | None:
    """Return the text in which a node shares its value with no other; ``None`` if it already does.

    An alias is replaced by a copy. An anchor moves to its first alias, which becomes a copy.
    """
    copy, anchor = format_flow(node.data), node.event.anchor
    if isinstance(node.event, AliasEvent):
        return text[: node.start] + copy + text[node.end :]
    aliases = [
        other
        for other in root.walk()
        if isinstance(other.event, AliasEvent) and other.event.anchor == anchor
    ]
    if not aliases:
        return None
    first = min(aliases, key=lambda alias: alias.start)
    before, between = text[: node.start], text[node.start + len(f"&{anchor}") : first.start]
    if re.match(r" *[#\r\n]", between):
        before = before.rstrip(" ")
    else:
        between = between.lstrip(" ")
    return f"{before}{between}&{anchor} {copy}{text[first.end :]}"


def _append(text: str, node: _Node, entries: list[str]) -> str:
    """Add items to a list, or ``KEY: VALUE`` to a mapping, after the last one."""
    if node.event.flow_style:
        at = node.values[-1].end if node.values else node.end - 1
        return text[:at] + ", " * bool(node.values) + ", ".join(entries) + text[at:]
    newline = "\r\n" if "\r\n" in text else "\n"
    first_line = text[text.rfind("\n", 0, (node.keys or node.values)[0].start) + 1 :]
    indent: str = re.findall(r"^ *(?:- +)?", first_line)[0]
    lines = newline.join(indent + line for entry in entries for line in entry.split("\n"))
    if at := text.find("\n", node.end - 1) + 1:
        return text[:at] + lines + newline + text[at:]
    return text + newline + lines


def _edit_item(text: str, node: _Node, items: list[object]) -> str | None:
    """Remove or replace the first item of a block list that differs, so that comments stay."""
    if not isinstance(node.data, list) or node.event.flow_style or not items:
        return None
    for index, child in enumerate(node.values):
        if items[index : index + 1] == [child.data]:
            continue
        if len(items) < len(node.values) or node.data[index + 1 : index + 2] == [items[index]]:
            return _delete_lines(text, child.start, child.end)
        return text[: child.start] + format_flow(items[index]) + text[child.end :]
    return None


def _delete_lines(text: str, start: int, end: int) -> str:
    return text[: text.rfind("\n", 0, start) + 1] + text[end - 1 :].partition("\n")[2]


def _delete(text: str, node: _Node, index: int) -> str:
    """Remove one of several entries from a mapping."""
    start, end = node.keys[index].start, node.values[index].end
    if not node.event.flow_style:
        return _delete_lines(text, start, end)
    if index:
        return text[: node.values[index - 1].end] + text[end:]
    return text[:start] + text[node.keys[1].start :]


def _parse(text: str) -> _Node:
    data = read_yaml(text).data
    events = iter(YAML(typ="safe", pure=True).parse(text))

    def build(event: Any, path: tuple[str | int, ...] | None) -> _Node:
        """Read the node that begins with this event; a key has no path."""
        value: Any = None if path is None else reduce(getitem, path, data)  # type: ignore[arg-type]
        node = _Node(event, value, event.start_mark.index, event.end_mark.index)
        if path is None or not isinstance(event, CollectionStartEvent):
            return node
        for step in value if isinstance(value, dict) else range(len(value)):
            if isinstance(value, dict):
                node.keys.append(build(next(events), None))
            child = build(next(events), (*path, step))
            if child.start == child.end and node.keys:  # an empty value has no reliable position
                child.start = child.end = text.find(":", node.keys[-1].end) + 1
            node.values.append(child)
        last = next(events)
        assert isinstance(last, CollectionEndEvent)
        node.end = last.end_mark.index if event.flow_style else node.values[-1].end
        return node

    return build(next(event for event in events if isinstance(event, NodeEvent)), ())
