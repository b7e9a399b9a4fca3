"""Every flag, inventory key and public name is listed in ``surface.txt``.

Users may rely on each of them in all later versions. No option regenerates the list, so that each
addition is deliberate.
"""

from pathlib import Path

import click
import pytest

from blackstart.cli.main import blackstart
from blackstart.loader.schema import json_schema
from blackstart.plugin import core
from tests.support.docs.public_api import MODULES, exported_names


def command_flags(command, path):
    context = click.Context(command)
    options = [option for option in command.params if isinstance(option, click.Option)]
    yield path, [flag for option in options for flag in (*option.opts, *option.secondary_opts)]
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            yield from command_flags(command.get_command(context, name), f"{path} {name}")


def plugin_flags():
    parser = pytest.Parser(_ispytest=True)
    core.pytest_addoption(parser)
    return [flag for option in parser.getgroup("blackstart").options for flag in option.names()]


def inventory_keys():
    schema = json_schema()
    for name, section in {"Inventory": schema, **schema["$defs"]}.items():
        if "properties" in section:
            yield f"inventory {name}", list(section["properties"])


def present_surface():
    return {
        **dict(command_flags(blackstart, "blackstart")),
        "pytest": plugin_flags(),
        **dict(inventory_keys()),
        **{f"import {module}": exported_names(module) for module in MODULES},
    }


def entries(surface):
    return {f"{group}: {name}" for group, names in surface.items() for name in ("", *names)}


def test_surface_changes_only_deliberately():
    lines = Path(__file__).with_name("surface.txt").read_text().splitlines()
    listed = {group: names.split() for group, _, names in (line.partition(":") for line in lines)}
    expected, present = entries(listed), entries(present_surface())
    assert sorted(expected - present) == [], "these were released, and must keep working"
    assert sorted(present - expected) == [], "if users need these, add them to surface.txt"
