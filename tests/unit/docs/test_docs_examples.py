"""Parse the manual's commands, inventory excerpts and Python examples with the real parsers."""

import ast
import json
import re
import shlex
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click
import pytest

from blackstart.cli.main import blackstart
from blackstart.errors import InventoryError
from blackstart.loader.document import read_yaml
from blackstart.loader.inventory import parse
from blackstart.practice.replay.model import Incident
from tests.support.docs.pages import PAGES
from tests.support.paths import ROOT

FENCE = re.compile(r"(?ms)^ *```(\w*)\n(.*?)^ *```")
SHELL_OPERATORS = {"&&", "||", "|", ";", ">", ">>", "<"}
NODES = ("nas", "nas1", "pve1", "pve2", "docker1", "homeassistant", "dns-1", "dns-2")
GUESTS = ("maas", "k3s-1", "k3s-2")
SITE = {
    "site": "home",
    "domain": "home.arpa",
    "nodes": {
        name: {"address": f"198.51.100.{number}"} | ({"api": "proxmox"} if "pve" in name else {})
        for number, name in enumerate(NODES, 1)
    },
    "guests": {
        name: {
            "node": "pve1",
            "vmid": number,
            "kind": "qemu",
            "address": f"198.51.100.{number}",
            "mac": f"bc:24:11:00:00:{number:x}",
        }
        for number, name in enumerate(GUESTS, 100)
    },
}
"""An inventory with the hosts that the excerpts refer to."""


def code_blocks(text: str, language: str) -> list[str]:
    return [textwrap.dedent(code) for name, code in FENCE.findall(text) if name == language]


def invocations(line: str) -> Iterator[list[str]]:
    """Yield the arguments of each call of blackstart in a shell line."""
    lexer = shlex.shlex(line, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    commands: list[list[str]] = [[]]
    for token in lexer:
        if token in SHELL_OPERATORS:
            commands.append([])
        else:
            commands[-1].append(token)
    for command in filter(None, commands):
        if Path(command[0]).name == "blackstart":
            yield command[1:]
        elif "blackstart" in command and (command[0] == "sudo" or command[:2] == ["docker", "run"]):
            yield command[command.index("blackstart") + 1 :]


def commands_in(text: str) -> list[list[str]]:
    """Return the calls of blackstart in a page's shell blocks and inline code."""
    prose = FENCE.sub("", text).replace("\\\n", "")
    lines = re.findall(r"(?m)^ {4,}(.*blackstart .*)", prose)
    lines += re.findall(r"`(blackstart [a-z-][^`]*)`", prose)
    lines += re.findall(r"(?m)^blackstart .*", "".join(code_blocks(text, "sh")))
    return [arguments for line in lines for arguments in invocations(line)]


@pytest.fixture(scope="module")
def pytest_parser(pytestconfig: pytest.Config) -> pytest.Parser:
    """Return the parser of this run, which pytest also passes to a plugin that registers late."""
    parsers = []

    class Plugin:
        def pytest_addoption(self, parser: pytest.Parser) -> None:
            parsers.append(parser)

    pytestconfig.pluginmanager.register(plugin := Plugin())
    pytestconfig.pluginmanager.unregister(plugin)
    return parsers[0]


def parse_command(arguments: list[str], pytest_parser: pytest.Parser) -> None:
    """Raise ``UsageError`` unless click, and pytest for a drill, accept the arguments.

    Values are not converted, because they name files and hosts that do not exist here.
    """
    command: click.Command | None = blackstart
    while isinstance(command, click.Group) and arguments and not arguments[0].startswith("-"):
        _, command, arguments = command.resolve_command(click.Context(command), arguments)
    assert command is not None
    context = click.Context(command, **command.context_settings)
    values, extra, _ = command.make_parser(context).parse_args(list(arguments))
    if isinstance(passed_on := values.get("drill_args"), tuple):
        parse_command(["drill", *passed_on], pytest_parser)
    if isinstance(passed_on := values.get("pytest_args"), tuple):
        options, extra = pytest_parser.parse_known_and_unknown_args(passed_on)
        own_scenario = "scenarios/test_mine.py"
        extra += [
            path for path in {*options.file_or_dir} - {own_scenario} if not (ROOT / path).exists()
        ]
    if extra:
        raise click.UsageError(f"unexpected arguments: {extra}")
    for parameter in command.params:
        is_given = isinstance(values.get(parameter.name), str | tuple | list)
        if arguments and parameter.required and not is_given:
            raise click.MissingParameter(param=parameter)


def merge(base: Any, excerpt: Any) -> Any:
    if isinstance(base, dict) and isinstance(excerpt, dict):
        return base | {key: merge(base.get(key), value) for key, value in excerpt.items()}
    return excerpt


def parse_excerpt(text: str) -> None:
    """Validate an incident, or an excerpt as part of a complete inventory."""
    excerpt = read_yaml(text).data
    if "drifts" in excerpt:
        Incident.model_validate(excerpt)
        return
    if "power_switch" in excerpt:
        excerpt = {"nodes": {"pve1": excerpt}}
    parse(json.dumps(merge(SITE, excerpt), default=str), "excerpt")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_examples_on_the_page_are_valid(page: Path, pytest_parser: pytest.Parser) -> None:
    text = page.read_text()
    for arguments in commands_in(text):
        parse_command(arguments, pytest_parser)
    for excerpt in code_blocks(text, "yaml"):
        # test_ci_workflow.py runs the workflow, and test_k3s_apiserver.py applies the role.
        if "\njobs:\n" not in excerpt and not excerpt.startswith("apiVersion:"):
            parse_excerpt(excerpt)
    for source in code_blocks(text, "python"):
        ast.parse(source)


def test_examples_are_found_in_blocks_cron_lines_and_sentences() -> None:
    text = (
        "    blackstart verify \\\n        nas  # comment\n"
        "    0 3 * * *  cd lab && bin/blackstart watch run >/dev/null\n"
        "Run `blackstart halt`.\n"
        "```sh\nblackstart resume\n```\n"
        "   ```yaml\n   hold: 5s\n   ```\n"
    )
    assert commands_in(text) == [["verify", "nas"], ["watch", "run"], ["halt"], ["resume"]]
    assert code_blocks(text, "yaml") == ["hold: 5s\n"]


@pytest.mark.parametrize(
    "command",
    [
        "verfy",
        "verify --befor reboot",
        "verify --before",
        "halt now",
        "drill --no-such-option",
        "drill scenarios/test_missing.py",
        "schedule add monthly --inventory home.yaml",
        "schedule add monthly --inventory home.yaml --on daily -- --no-such-option",
    ],
)
def test_invalid_command_is_rejected(command: str, pytest_parser: pytest.Parser) -> None:
    with pytest.raises(click.UsageError):
        parse_command(command.split(), pytest_parser)


@pytest.mark.parametrize("excerpt", ["holt: 5s", "hold: 5", "tolerate: [{path: hosts/nas}]"])
def test_invalid_inventory_excerpt_is_rejected(excerpt: str) -> None:
    with pytest.raises(InventoryError):
        parse_excerpt(excerpt)
