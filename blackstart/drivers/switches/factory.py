"""Creates the driver for each power switch of an inventory."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from blackstart.drivers.switches.base import OutletSwitch
from blackstart.drivers.switches.commands import CommandSwitch
from blackstart.drivers.switches.fence import FenceSwitch
from blackstart.drivers.switches.manual import ManualSwitch
from blackstart.drivers.switches.shelly import ShellySwitch
from blackstart.drivers.switches.tasmota import TasmotaSwitch
from blackstart.model.site.power_switch import PowerSwitch


def create_switch(node: str, declared: PowerSwitch, resolve: Callable[[str], str]) -> OutletSwitch:
    """Return the driver for a node's switch. ``resolve`` turns a reference into its secret."""

    def resolve_all(references: Mapping[str, str]) -> dict[str, str]:
        return {name: resolve(reference) for name, reference in references.items()}

    if shelly := declared.shelly:
        return ShellySwitch(node, shelly, shelly.password and resolve(shelly.password))
    if tasmota := declared.tasmota:
        return TasmotaSwitch(node, tasmota, tasmota.password and resolve(tasmota.password))
    if declared.fence:
        return FenceSwitch(node, declared.fence, resolve_all(declared.fence.secrets))
    if declared.commands:
        return CommandSwitch(node, declared.commands, resolve_all(declared.commands.secrets))
    return ManualSwitch(node)
