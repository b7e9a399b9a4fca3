"""Resolve the option names that blackstart and testinfra share with pytest-ansible."""

from functools import partial
from importlib.util import find_spec
from typing import Any

import pytest

from blackstart.plugin.detection import site_arguments

PREFIXED_INVENTORY = "--blackstart-inventory"
"""The name of blackstart's ``--inventory`` if another plugin has that option."""
ANSIBLE_INVENTORY = "--ansible-inventory"


def is_defined(parser: pytest.Parser, option: str) -> bool:
    """Return whether a plugin has added this option, which takes a value."""
    _, unknown = parser.parse_known_and_unknown_args([f"{option}=."])
    return not unknown


def claim_inventory(config: pytest.Config, args: list[str]) -> None:
    """Redirect each ``--inventory`` that names a site from the other plugin to blackstart."""
    config.option.ansible_inventory = None  # testinfra fails on pytest-ansible's default, a list
    for index in site_arguments(args):
        args[index] = args[index].replace("--inventory", PREFIXED_INVENTORY, 1)


def share_ansible_options(parser: pytest.Parser, manager: pytest.PytestPluginManager) -> None:
    """Let both testinfra and pytest-ansible add ``--ansible-inventory``, which pytest rejects.

    They store it under the same name, so one definition serves both. This must be called before
    the second of them is loaded.
    """
    if manager.is_blocked("pytest-ansible") or find_spec("pytest_ansible") is None:
        return

    def add_option(group: pytest.OptionGroup, *names: str, **attributes: Any) -> None:
        if ANSIBLE_INVENTORY in names and is_defined(parser, ANSIBLE_INVENTORY):
            names = tuple(name for name in names if name != ANSIBLE_INVENTORY)
            if "default" in attributes:
                manager.getplugin("pytestconfig").option.ansible_inventory = attributes["default"]
        if names:
            pytest.OptionGroup.addoption(group, *names, **attributes)

    for group in map(parser.getgroup, ("testinfra", "pytest-ansible")):
        vars(group)["addoption"] = partial(add_option, group)
