"""Build a collector of the facts that only checks use."""

from dataclasses import dataclass, field
from typing import Any, Literal

from blackstart.drivers.base import BackOn, CommandResult
from blackstart.errors import Unreachable
from blackstart.observe.collect.readiness import HypervisorAndBmcCollector
from tests.support.hosts.local_runner import ScriptedRunner
from tests.support.sites import proxmox_site as well


@dataclass
class Controllers:
    """Controllers by host: what each raises, or well."""

    raises: dict[str, Exception] = field(default_factory=dict)
    policies: dict[str, Exception] = field(default_factory=dict)

    def supports(self, host: str) -> bool:
        return host in ("a1", "a2")

    def by_protocol(self, host: str) -> dict[str, Any]:
        return {"redfish": self} if self.supports(host) else {}

    def state(self, host: str) -> Literal["on", "off"]:
        if host in self.raises:
            raise self.raises[host]
        return "on"

    def restore_policy(self, host: str) -> str:
        if host in self.policies:
            raise self.policies[host]
        return "AlwaysOn"

    def power_cycle(self, host: str) -> None:
        raise AssertionError("a look changes nothing")

    def back_on_by(self, host: str) -> BackOn:
        raise AssertionError("not asked")

    off = power_on = power_cycle

    def off_for(self, host: str, seconds: float) -> None:
        raise AssertionError("a look changes nothing")


def unreachable(_: str) -> CommandResult:
    raise Unreachable("no route to host")


DARK = ScriptedRunner(dict.fromkeys(("a1", "a2", "nas"), unreachable))


def collector(power: Controllers | None = None, **changes: Any) -> HypervisorAndBmcCollector:
    made: dict[str, Any] = {
        "inventory": well.inventory(),
        "runner": DARK,
        "power": power or Controllers(),
        "proxmox": well.cluster,
    }
    return HypervisorAndBmcCollector(**{**made, **changes})
