"""The part of ``PowerControl`` that all power switches share."""

import hashlib
from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import ClassVar

from blackstart.drivers.base import BackOn, PowerControl, PowerState
from blackstart.errors import NotOffered, Rejected
from blackstart.model.site.sections import InventorySection
lazy from blackstart.model.snapshots.readiness import PowerOnSetting

CYCLE_S = 20.0
"""Seconds without power in a power cut. A power supply must drain before firmware sees a loss."""


class PowerOutletDriver(ABC):
    """A ``PowerControl`` for the outlet of one node.

    Unlike a BMC, a switch knows only the state of its outlet, and not that of the machine.
    ``kind`` is its key in ``power_switch``, and ``label`` names it in messages.
    """

    kind: ClassVar[str]

    def __init__(self, node: str, label: str) -> None:
        self.node = node
        self.label = label

    @abstractmethod
    def outlet_identity(self) -> str:
        """Return a text that changes when another outlet takes this one's place."""

    @abstractmethod
    def state(self, host: str) -> PowerState:
        """Return whether the outlet is on or off."""

    @abstractmethod
    def off(self, host: str) -> None:
        """Switch the outlet off until ``power_on`` is called."""

    @abstractmethod
    def power_on(self, host: str) -> None:
        """Switch the outlet on. Does nothing if it is already on."""

    def back_on_by(self, host: str) -> BackOn:  # noqa: ARG002
        """Return whether the switch's own timer or a second command restores the power."""
        return "command"

    def power_on_setting(self) -> PowerOnSetting | None:
        """Return what the outlet does after an outage, or ``None`` if this kind cannot tell.

        A drill cannot observe that, because the switch itself keeps its power.
        """
        return None

    def off_for(self, host: str, seconds: float) -> None:  # noqa: ARG002
        """Switch the outlet off, and start the timer that switches it on again."""
        raise NotOffered(f"{self.label} has no timer that restores the power")

    def power_cycle(self, host: str) -> None:
        """Cut the power and restore it with one command. Raises ``NotOffered`` without a timer."""
        self.off_for(host, CYCLE_S)

    def supports(self, host: str) -> bool:
        """Return whether this is the host's switch."""
        return host == self.node

    def by_protocol(self, host: str) -> Mapping[str, PowerControl]:
        """Return this driver under its kind, if it is the host's switch."""
        return {self.kind: self} if self.supports(host) else {}

    def restore_policy(self, host: str) -> str:
        """Raise ``NotOffered``, because a switch cannot read the machine's firmware settings."""
        raise NotOffered(f"a power switch cannot tell whether {host} starts after a power loss")


def switch_of(power: PowerControl, node: str) -> PowerOutletDriver:
    """Return the driver of a node's power switch. Raises ``Rejected`` if it declares none."""
    for driver in power.by_protocol(node).values():
        if isinstance(driver, PowerOutletDriver):
            return driver
    raise Rejected(f"the inventory declares no `power_switch:` for {node}")


def hash_declaration(declared: InventorySection) -> str:
    """Return a short hash of a switch's inventory entry, for devices that report no identity."""
    return hashlib.sha256(declared.model_dump_json().encode()).hexdigest()[:16]
