"""pytest's part in a reboot of this machine: run that drill last, and end the run with it."""

from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import NoReturn

import pytest

from blackstart.drills.safety.options import RunSettings
from blackstart.errors import BlackstartError, Unproven
from blackstart.model.site.inventory import Inventory
from blackstart.plugin.outcome import EXIT_CODES
from blackstart.plugin.publishing import PUBLISHING
from blackstart.plugin.removed_services import removed_services
from blackstart.plugin.scenarios import DRILL
from blackstart.plugin.targets import target_of
from blackstart.reports.drill.allure_logger import discard_further_results
from blackstart.runtime.invocation import inventory_file
from blackstart.runtime.shipped import is_source_copy, shipped_module_name
lazy from blackstart.observe.collect.local_machine import local_addresses
lazy from blackstart.verify.automation.own_reboot import announce_reboot

SCENARIO = "test_node_reboot"


def is_resumable(item: pytest.Item) -> bool:
    """Return whether a test is the shipped reboot drill, whose invariants need no variables."""
    is_shipped = shipped_module_name(item.path) is not None or is_source_copy(item.path)
    return is_shipped and getattr(item, "originalname", "") == SCENARIO


def move_own_reboot_last(items: list[pytest.Item], inventory: Inventory) -> None:
    """Reorder the tests, because none can run after the reboot of this machine."""
    addresses = local_addresses()

    def reboots_this_machine(item: pytest.Item) -> bool:
        node = inventory.nodes.get(target_of(item)) if is_resumable(item) else None
        return node is not None and (node.address.is_loopback or str(node.address) in addresses)

    items.sort(key=reboots_this_machine)


@dataclass(frozen=True)
class PytestHandOver:
    """The ``RebootHandOver`` of one test."""

    item: pytest.Item

    @property
    def settings(self) -> RunSettings:
        """The settings of this run."""
        config = self.item.config
        publisher = config.stash[PUBLISHING]
        allure_directory = publisher.users_allure_directory
        return RunSettings(
            directory=Path.cwd(),
            inventory=Path(inventory_file() or ""),
            drills_option=publisher.drills_in_commands,
            reports=publisher.reports.absolute(),
            allure_directory=Path(allure_directory).absolute() if allure_directory else None,
            schedule=config.getoption("of_schedule"),
            is_unattended=config.getoption("unattended"),
            is_published=not config.getoption("no_report"),
            removed=removed_services(config),
        )

    def announce(self, node: str, due: datetime) -> list[str]:
        """Send the notification, and return an error for each failed delivery."""
        inventory = self.item.stash[DRILL].inventory
        return announce_reboot(inventory, node, due) if self.settings.is_published else []

    def end_run(self) -> NoReturn:
        """End pytest as unproven, or as failed if an earlier test has failed."""
        discard_further_results()
        has_failed = self.item.config.stash[EXIT_CODES].failed
        exit_code = BlackstartError.exit_code if has_failed else Unproven.exit_code
        pytest.exit("this machine is rebooting, and the drill continues after the boot", exit_code)
