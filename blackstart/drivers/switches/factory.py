"""Creates the driver for each power switch of an inventory."""

from collections.abc import Callable, Mapping

from blackstart.drivers.switches.base import PowerOutletDriver
from blackstart.drivers.switches.commands import CommandOutletDriver
from blackstart.drivers.switches.fence import FenceAgentOutletDriver
from blackstart.drivers.switches.manual import ManualOutletDriver
from blackstart.drivers.switches.shelly import ShellyOutletDriver
from blackstart.drivers.switches.tasmota import TasmotaOutletDriver
from blackstart.model.site.power_switch import PowerSwitch


def create_switch(
    node: str, declared: PowerSwitch, resolve: Callable[[str], str]
) -> PowerOutletDriver:
    """Return the driver for a node's switch. ``resolve`` turns a reference into its secret."""

    def resolve_all(references: Mapping[str, str]) -> dict[str, str]:
        return {name: resolve(reference) for name, reference in references.items()}

    if shelly := declared.shelly:
        return ShellyOutletDriver(node, shelly, shelly.password and resolve(shelly.password))
    if tasmota := declared.tasmota:
        return TasmotaOutletDriver(node, tasmota, tasmota.password and resolve(tasmota.password))
    if declared.fence:
        return FenceAgentOutletDriver(node, declared.fence, resolve_all(declared.fence.secrets))
    if declared.commands:
        return CommandOutletDriver(node, declared.commands, resolve_all(declared.commands.secrets))
    return ManualOutletDriver(node)
