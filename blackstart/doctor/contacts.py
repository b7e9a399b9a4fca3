"""The drivers of every endpoint of an inventory, each by itself."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from blackstart.drivers.base import CommandRunner, K3sApi, NameLookup, PowerControl
from blackstart.drivers.maas.api import MaasApi
from blackstart.drivers.reach import Question
from blackstart.drivers.sudo import Privilege
from blackstart.model.inventory import Inventory


@dataclass(frozen=True, slots=True)
class Contacts:
    """Only declared endpoints are set."""

    inventory: Inventory
    runner: CommandRunner
    power: PowerControl
    names: NameLookup
    hypervisors: Mapping[str, Question]
    """The question to each endpoint of a hypervisor's API, by its name."""
    maas: MaasApi | None
    k3s: K3sApi | None
    privilege: Callable[[str], Privilege] | None = None
