"""The outlets that a power cut switches: what is planned for each, and what has happened to it."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from blackstart.drills.faults.base import (
    BACK_ON_BY,
    NOTICES,
    SWITCHES,
    FaultPlan,
    FaultReversibility,
)
from blackstart.drills.faults.boot_state import try_read_boot
from blackstart.drivers.base import PowerControl, PowerState, SiteDrivers
from blackstart.drivers.switches.base import PowerOutletDriver, switch_of
from blackstart.errors import DriverError, Refusal, TimedOut, Unreachable
from blackstart.model.site.power_switch import PowerSwitch
lazy from blackstart.model.snapshots.readiness import PowerOnSetting

POWER_ON = "power_on_settings"
"""The plan parameter with the ``PowerOnSetting`` of each switch that reports one."""
MAINS_KINDS = ("shelly", "tasmota", "by_hand")
"""Kinds that certainly switch the mains. Others may act like the machine's power button."""


def uses_switches(plan: FaultPlan) -> bool:
    """Return whether a plan cuts the power through at least one power switch."""
    return SWITCHES in plan.parameters


def recorded_switch(plan: Mapping[str, Any], node: str) -> object:
    """Return the identity of a node's switch from a stored plan, if that has one."""
    return plan.get("parameters", {}).get(SWITCHES, {}).get(node)


def add_switches(
    site: SiteDrivers,
    plan: FaultPlan,
    off_s: Mapping[str, float],
    known_boot_ids: Mapping[str, str] | None = None,
) -> FaultPlan:
    """Add the power switches of the affected nodes to the plan of a power cut or cold start.

    ``off_s`` is each node's time without power. The plan also records the boot IDs of all other
    nodes, to detect a switch that feeds the wrong machine. ``known_boot_ids`` are those of nodes
    without a login. Raises ``Refusal`` if a switch is unusable.
    """
    nodes = site.inventory.nodes
    declared = {name: it for name in plan.nodes_down if (it := nodes[name].power_switch)}
    identities, back_on_by = {}, dict(plan.back_on_by)
    settings = {}
    for name in declared:
        switch = switch_of(site.power, name)
        try:
            identities[name], back_on_by[name] = switch.outlet_identity(), switch.back_on_by(name)
            if setting := switch.power_on_setting():
                settings[name] = setting.model_dump()
        except (Unreachable, TimedOut) as error:
            raise Refusal(
                [
                    f"power-switch: {error}; nothing was switched off. Check that the switch has "
                    f"power and network, or correct nodes.{name}.power_switch"
                ]
            ) from error
        except DriverError as error:
            raise Refusal(
                [f"power-switch: {error}; nothing was switched off (nodes.{name}.power_switch)"]
            ) from error
    boots = {name: try_read_boot(site, name) for name in nodes if site.inventory.ssh_of(name)}
    boot_ids = {name: boot.boot_id for name, boot in boots.items() if boot is not None}
    boot_ids |= known_boot_ids or {}
    if unread := [name for name in plan.nodes_down if name not in boot_ids]:
        raise Refusal([f"healthy: the boot ID of {', '.join(unread)} could not be read over ssh"])
    has_timers = all(back_on_by.get(name) == "timer" for name in plan.nodes_down)
    return replace(
        plan,
        reversibility=FaultReversibility.SELF_HEALING
        if has_timers
        else FaultReversibility.IRREVERSIBLE,
        parameters={
            **plan.parameters,
            SWITCHES: identities,
            POWER_ON: settings,
            BACK_ON_BY: back_on_by,
            "off_s": dict(off_s),
            "boot_budgets_s": {name: nodes[name].boot_budget for name in boot_ids},
            NOTICES: [_firmware_notice(", ".join(declared)), *_rescue_notices(declared)],
        },
        state_before={**plan.state_before, "boot_ids": boot_ids},
        planned_downtime_s=min(off_s.values()),
    )


def _firmware_notice(nodes: str) -> str:
    return (
        "restoring power at the outlet does not press the power button, so the "
        f"firmware of {nodes} must be set "
        'to start after a power loss ("Restore on AC Power Loss: Power On"), or the drill fails. '
        "Do not press the power button unless blackstart asks you to"
    )


def _rescue_notices(switches: Mapping[str, PowerSwitch]) -> Iterator[str]:
    for node, switch in switches.items():
        if switch.device is not None:
            yield f"if {node} stays without power, restore it by hand: {switch.on_by_hand(node)}"


# A dataclass evaluates its annotations. This alias keeps the import lazy.
type _PowerOn = PowerOnSetting


@dataclass(slots=True)
class PowerOutletState:
    """The power supply of one node during a cut. Times are seconds on the drill's clock.

    Attributes:
        kind: The key in ``power_switch``, or ``bmc``.
        cut_at: When the power was cut, or ``None`` if this process has not tried to cut it.
        due_at: When the power is to return.
        restored_at: The earliest time at which the power can have returned, once it has.
        power_on: What the switch does after an outage, if it reports that.
        timer_failed: The outlet's timer did not restore the power, so blackstart did.
        error: The last failure of a request to the switch.
    """

    node: str
    control: PowerControl
    kind: str
    has_timer: bool
    off_s: float
    power_on: _PowerOn | None = None
    cut_at: float | None = None
    due_at: float = 0.0
    restored_at: float | None = None
    seen_off: bool = False
    timer_failed: bool = False
    error: str = ""

    @property
    def label(self) -> str:
        """The name of the switch in messages."""
        return (
            self.control.label
            if isinstance(self.control, PowerOutletDriver)
            else f"the BMC of {self.node}"
        )

    @property
    def is_manual(self) -> bool:
        """Whether a person pulls the plug."""
        return self.kind == "by_hand"

    def try_read_state(self) -> PowerState | None:
        """Return the state that the switch reports, or record the error and return ``None``."""
        try:
            return self.control.state(self.node)
        except DriverError as error:
            self.error = str(error)
            return None

    def try_switch_on(self, now: float) -> bool:
        """Switch the outlet on, and return whether the switch accepted the command."""
        try:
            self.control.power_on(self.node)
        except DriverError as error:
            self.error = str(error)
            return False
        self.restored_at = now
        return True


def outlets_of(site: SiteDrivers, plan: FaultPlan) -> Iterator[PowerOutletState]:
    """Yield a ``PowerOutletState`` for each node that the plan takes down.

    A node is skipped if the inventory no longer declares a power switch or BMC for it.
    """
    for name in plan.nodes_down:
        node = site.inventory.nodes.get(name)
        if node is None or not (node.power_switch or node.controllers):
            continue
        setting = plan.parameters.get(POWER_ON, {}).get(name)
        yield PowerOutletState(
            node=name,
            control=switch_of(site.power, name) if node.power_switch else site.power,
            kind=node.power_switch.kind if node.power_switch else "bmc",
            has_timer=plan.back_on_by[name] == "timer",
            off_s=plan.parameters["off_s"][name],
            power_on=PowerOnSetting.model_validate(setting) if setting else None,
        )
