"""Generate the reference pages for inventory keys, commands and simulated failures."""

import re
from collections.abc import Iterator
from typing import Any

import click

from blackstart.cli.main import blackstart
from blackstart.loader.file import MAX_BYTES
from blackstart.loader.schema import json_schema
from blackstart.model.site.inventory import HOST_KEYS
from blackstart.model.values.durations import PATTERN
from blackstart.practice.simulation.failure_modes import SimulatedFailures

HEAD = """\
<!-- Generated: BLACKSTART_WRITE_GOLDEN=1 pytest tests/unit/docs/test_docs.py -->

"""
INVENTORY = f"""\
# Inventory reference

    blackstart inventory check inventory/home.yaml        # every problem, with its line and remedy
    blackstart inventory schema > inventory/schema.json   # for editors

An inventory is one YAML file that describes one site. `blackstart discover` writes a first one, and
`inventory/example-homelab.yaml` is a full example.

- Unknown keys are errors.
- Every duration needs a unit: `90s`, `5m`, `2h`, `8d`. `2m30s` and `5min` also work.
- Secrets and key files are given as references: `env:NAME` for an environment variable, or
  `file:/path` for a file.
- The file may be at most {MAX_BYTES // 1024} KiB, also with its aliases expanded. That is
  enough for about 2500 guests on one line each, and blackstart finds unlisted guests by itself.

Required keys are **bold**, and defaults are in parentheses. A key's type follows its name, unless
it is text, or the default or the meaning shows it. `NAME` stands for a name that you choose, and
`[]` for an entry of a list. Where a row has both `host` and `guest`, `guest` is the earlier name of
that key.

"""
COMMANDS = """\
# Command reference

    blackstart --help
    blackstart verify --help   # likewise for every command

Exit codes are 0 for pass, 1 for fail, 2 for a usage or inventory error, and 3 for unproven.
Without `--inventory`, a command uses the [default site](../how-to/sites.md#the-default-site).
`--drills` is where drills are kept, by default `reports/drills`. `--json -` writes to standard
output. `drill` passes other options to pytest, among them `-k`, `--plan`, `--set`, `--waive`,
`--attended`, `--unattended`, `--allow-self`, `--if-reboot-pending`, `--drills`,
[`--testinfra`](../how-to/monitors.md) and
[`--refuse-blockers`](guards.md).

| `blackstart ...` | purpose | options |
|---|---|---|
"""
WORLDS = """\
# Simulated failures

    echo 'node_moves: {nuc1: 192.0.2.99}' > world.yaml
    blackstart drill --simulated --world world.yaml

The file for a [simulated drill](../how-to/simulated.md) can have these keys. `NAME` is usually a
name from the inventory. A time is the number of seconds since the drill began, or a duration such
as `5m`.

| name | example | what goes wrong |
|---|---|---|
"""
WORLD_GROUPS = {
    "A node's reboot, a guest's reboot or the arming of a dead-man timer fails with an error.": (
        "reboot_refused",
        "guest_reboot_fails",
        "arm_refused",
    ),
    "A node's reboot or shutdown, a guest's reboot, a BMC's power cycle, an image import, the "
    "rack's power events or the arming of a dead-man timer is accepted, but has no effect.": (
        "reboot_swallowed",
        "guest_reboot_swallowed",
        "power_swallowed",
        "import_swallowed",
        "history_swallowed",
        "arm_swallowed",
    ),
}
"""The simulated failures that differ only in the operation, by their common description."""
EXPLAINED_AT_KEY = {"commands", "etc_pve", "jump", "may_break"}
EXPLAINED_AT_KEY |= {"power_returns", "power_switch", "reboot_command"}
"""The keys of sections whose description adds to that of the section, so that they need a row."""
SECTION_TYPES = {"section", "section for each name", "list of sections"}
Part = dict[str, Any]


def inventory_page() -> str:
    schema = json_schema()
    return HEAD + INVENTORY + "\n".join(_Sections(schema["$defs"]).lines("", schema))


class _Sections:
    """The parts of a schema, each described once, at the first key that has it."""

    def __init__(self, parts: dict[str, Part]) -> None:
        self._parts = parts
        self._places: dict[str, str] = {}
        self._place_by_row: dict[str, str] = {}

    def lines(self, place: str, part: Part) -> Iterator[str]:
        """Yield a section with a row for each key, then the sections within it."""
        known = set(self._places)
        rows, links = self._rows_and_links(place, part)
        yield f"## `{place}`\n" if place else "## Top level\n"
        yield part["description"].replace("``", "`") + "\n"
        if shared := self._shared_keys(place, rows):
            source = self._place_by_row[rows[shared[0]]]
            required = part.get("required", ())
            keys = ", ".join(_emphasised(f"`{key}`", is_required=key in required) for key in shared)
            yield f"These keys are the same as in `{source}`: {keys}.\n"
        if rows := {key: row for key, row in rows.items() if key not in shared}:
            yield from ("| key | meaning |", "| --- | --- |", *rows.values(), "")
        if links:
            yield f"Sections: {', '.join(links)}.\n"
        for name in [it for it in self._places if it not in known]:
            yield from self.lines(self._places[name], self._parts[name])

    def _rows_and_links(self, place: str, part: Part) -> tuple[dict[str, str], list[str]]:
        """Return a row for each key, or a link if the key only opens a section."""
        properties = dict(part["properties"])
        required = {key for it in (part, *part.get("anyOf", ())) for key in it.get("required", ())}
        host_key, earlier_key = HOST_KEYS
        has_earlier_key = host_key in properties and properties.pop(earlier_key, None)
        rows, links = {}, []
        for key, value in properties.items():
            kind = self._kind(value, f"{place}.{key}" if place else key)
            meaning = value["description"].replace("``", "`")
            cell = _emphasised(f"`{key}`", is_required=key in required)
            if kind in SECTION_TYPES:
                inner = [*self._places.values()][-1]
                link = f"[`{inner.removeprefix(f'{place}.')}`](#{re.sub(r'\W', '', inner).lower()})"
                cell = _emphasised(link, is_required=key in required)
                if key not in EXPLAINED_AT_KEY:
                    links.append(cell)
                    continue
            else:
                cell += _default_and_type(kind, _default(value.get("default")), meaning)
            if key == host_key and has_earlier_key:
                cell += f", `{earlier_key}`"
            rows[key] = f"| {cell} | {meaning} |"
        return rows, links

    def _shared_keys(self, place: str, rows: dict[str, str]) -> list[str]:
        """Return the keys that one earlier section describes identically, if there are several."""
        keys_by_place: dict[str, list[str]] = {}
        for key, row in rows.items():
            keys_by_place.setdefault(self._place_by_row.setdefault(row, place), []).append(key)
        keys_by_place.pop(place, None)
        keys = max(keys_by_place.values(), key=len, default=[])
        return keys if len(keys) > 2 else []

    def _kind(self, value: Part, where: str) -> str:  # noqa: PLR0911 - a kind of value each
        if "$ref" in value:
            first = self._places.setdefault(value["$ref"].rpartition("/")[2], where)
            return "section" if first == where else f"same keys as `{first}`"
        if choices := value.get("anyOf") or value.get("oneOf"):
            return " or ".join(self._kind(it, where) for it in choices if it.get("type") != "null")
        if "enum" in value:
            return ", ".join(f"`{item}`" for item in value["enum"])
        if "const" in value:
            return f"`{_as_yaml(value['const'])}`"
        match value.get("type"):
            case "object":
                inner = value.get("additionalProperties")
                return f"{self._kind(inner, f'{where}.NAME')} for each name" if inner else "mapping"
            case "array":
                item = self._kind(value["items"], f"{where}[]")
                return f"list of {'sections' if item == 'section' else item}"
            case "integer" | "number":
                least, most = value.get("minimum"), value.get("maximum")
                return "number" if least is None else f"{least} to {most}"
            case "boolean":
                return "boolean"
        if value.get("pattern") == PATTERN:
            return "duration"
        formats = {"ipv4": "IPv4 address", "ip": "IP address", "date": "date"}
        return formats.get(value.get("format", ""), "text")


def _emphasised(key: str, *, is_required: bool) -> str:
    return f"**{key}**" if is_required else key


def _default_and_type(kind: str, default: str, meaning: str) -> str:
    """Return what follows a key: its default, and its type unless that is evident."""
    is_evident = (
        kind == "text"
        or (default and kind in {"boolean", "duration"})
        or (kind.endswith(" address") and kind in meaning)
        or (kind == "1 to 65535" and "port" in meaning)
    )
    return default if is_evident else f"{default}: {kind}"


def _default(value: object) -> str:
    if value in (None, []) or isinstance(value, dict):
        return ""
    return f" (`{_as_yaml(value)}`)"


def _as_yaml(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def commands_page() -> str:
    return HEAD + COMMANDS + "".join(_command_rows(blackstart, []))


def _command_rows(command: click.Command, path: list[str]) -> Iterator[str]:
    context = click.Context(command)
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            inner = command.get_command(context, name)
            assert inner is not None
            yield from _command_rows(inner, [*path, name])
        return
    arguments = [piece for it in command.params for piece in it.get_usage_pieces(context)]
    usage = " ".join([*path, *arguments]).replace("|", "\\|")
    purpose = " ".join((command.help or "").split("\n\n")[0].replace("``", "`").split())
    options = [it for it in command.params if isinstance(it, click.Option) and not it.hidden]
    yield f"| `{usage}` | {purpose} | {' '.join(f'`{it.opts[0]}`' for it in options)} |\n"


def worlds_page() -> str:
    parts = SimulatedFailures.model_json_schema()["properties"]
    grouped = {name for names in WORLD_GROUPS.values() for name in names}
    rows = [
        f"| `{name}` | `{_example(part)}` | {' '.join(part['description'].split())} |\n"
        for name, part in parts.items()
        if name not in grouped
    ]
    for meaning, names in WORLD_GROUPS.items():
        (example,) = {_example(parts[name]) for name in names}
        rows.append(f"| {', '.join(f'`{name}`' for name in names)} | `{example}` | {meaning} |\n")
    return HEAD + WORLDS + "".join(rows)


def _example(value: dict[str, Any]) -> str:
    if "enum" in value:
        return str(value["enum"][-1])
    if value.get("format") == "ip":
        return "192.0.2.9"
    match next(iter(value.get("anyOf", [value])))["type"]:
        case "array" if "items" in value:
            return f"[{_example(value['items'])}]"
        case "object":
            return f"{{NAME: {_example(value['additionalProperties'])}}}"
        case "boolean":
            return str(not value["default"]).lower()
        case kind:
            examples = {"array": "[10, 60]", "integer": "2", "number": "90s"}
            return examples.get(str(kind), "NAME")
