"""Generate the reference pages for inventory keys, commands and simulated failures."""

from collections.abc import Iterator
from typing import Any

import click

from blackstart.cli.main import blackstart
from blackstart.loader.file import MAX_BYTES
from blackstart.loader.schema import json_schema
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
  enough for about 2500 guests on one line each.
  blackstart finds unlisted guests by itself.

In the tables, required keys are **bold** and defaults are in parentheses. `NAME` stands for a name
that you choose, and `[]` for an entry of a list.

"""
COMMANDS = """\
# Command reference

    blackstart --help
    blackstart verify --help   # likewise for every command

Exit codes are 0 for pass, 1 for fail, 2 for a usage or inventory error, and 3 for unproven.
Without `--inventory`, a command uses the [default site](../how-to/sites.md#the-default-site).
`--drills` is where drills are kept, by default `reports/drills`. `--json -` writes to standard
output. `drill` passes other options to pytest, among them `-k`, `--plan`, `--waive`, `--attended`,
`--unattended`, `--drills`, [`--testinfra`](../how-to/monitors.md) and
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
Part = dict[str, Any]


def inventory_page() -> str:
    schema = json_schema()
    return HEAD + INVENTORY + "\n".join(_Sections(schema["$defs"]).lines("", schema))


class _Sections:
    """The parts of a schema, each described once, at the first key that has it."""

    def __init__(self, parts: dict[str, Part]) -> None:
        self._parts = parts
        self._places: dict[str, str] = {}

    def lines(self, place: str, part: Part) -> Iterator[str]:
        """Yield a section with a row for each key, then the sections within it."""
        known = set(self._places)
        rows = []
        for key, value in part["properties"].items():
            kind = self._kind(value, f"{place}.{key}" if place else key)
            shown = f"**`{key}`**" if key in part.get("required", ()) else f"`{key}`"
            meaning = value.get("description", "").replace("``", "`")
            rows.append((shown + _default(value.get("default")), kind, meaning))
        columns = 3 if any(meaning for *_, meaning in rows) else 2
        yield f"## `{place}`\n" if place else "## Top level\n"
        yield part["description"].replace("``", "`") + "\n"
        for row in (("key", "value", "meaning"), ("---",) * 3, *rows):
            yield f"| {' | '.join(row[:columns])} |"
        yield ""
        for name in [it for it in self._places if it not in known]:
            yield from self.lines(self._places[name], self._parts[name])

    def _kind(self, value: Part, where: str) -> str:  # noqa: PLR0911 - a kind of value each
        if "$ref" in value:
            first = self._places.setdefault(value["$ref"].rpartition("/")[2], where)
            return "section" if first == where else f"same keys as `{first}`"
        if choices := value.get("anyOf") or value.get("oneOf"):
            return " or ".join(self._kind(it, where) for it in choices if it.get("type") != "null")
        if "enum" in value:
            return ", ".join(f"`{item}`" for item in value["enum"])
        if "const" in value:
            return f"`{value['const']}`"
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


def _default(value: object) -> str:
    if value in (None, []) or isinstance(value, dict):
        return ""
    return f" (`{str(value).lower() if isinstance(value, bool) else value}`)"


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
    rows = [
        f"| `{name}` | `{_example(part)}` | {' '.join(part['description'].split())} |\n"
        for name, part in parts.items()
    ]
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
