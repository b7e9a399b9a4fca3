"""Ends a pytest run in which a scenario or check needs a site, but none is selected."""

import shlex
from contextlib import suppress
from typing import NoReturn

import pytest

from blackstart.model.values.printable import printable
from blackstart.runtime.directories import RACK_INVENTORY, default_site


def stop_without_site(config: pytest.Config) -> NoReturn:
    """Stop the run with exit code 2, and with one line that names the option to add."""
    message = f"no site is selected; add {suggest_inventory_option()}"
    if hasattr(config, "workerinput"):  # pytest-xdist drops the reason of a worker's interruption
        pytest.fail(message, pytrace=False)
    raise pytest.Session.Interrupted(message)


def suggest_inventory_option() -> str:
    """Return ``--inventory`` with the default site's file, or with a placeholder."""
    with suppress(OSError):
        if default := default_site():
            file = printable(shlex.quote(default.file))
            return f"--inventory {file} (pytest does not use the default site)"
    return f"--inventory FILE (for the built-in practice cluster: {RACK_INVENTORY})"
