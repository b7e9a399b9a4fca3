"""A NAS with a UPS and two hypervisors that obey it, as their answers to the boot script."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.ups import read_power
from blackstart.predict.power.forecast import PowerForecast, calculate_power_forecast
from blackstart.predict.power.setup import build_power_setup
from blackstart.predict.power.topology import PowerSetup
from tests.support.checks.host_boots import but

NODES = {"nas1": "192.0.2.20", "pve1": "192.0.2.11", "pve2": "192.0.2.12"}
VALUES = {
    "ups.status": "OL",
    "battery.charge": "100",
    "battery.runtime": "1800",
    "battery.runtime.low": "300",
    "ups.delay.shutdown": "120",
    "ups.delay.start": "150",
}


@dataclass(frozen=True)
class Home:
    """Healthy as it is. ``values`` replace what the UPS says; ``None`` leaves a value out."""

    values: Mapping[str, str | None] = field(default_factory=dict)
    stops_s: Mapping[str, float] = field(default_factory=dict)
    cycles_on_mains: bool | None = True
    mounts: bool = False
    final_delay_s: int = 5
    """Of the NAS."""

    def document(self) -> dict[str, Any]:
        """The inventory as its owner writes it."""
        seen = {"until": "2099-12-31", "seen": "AC back: on"}
        nodes = {name: {"address": at, "power_returns": seen} for name, at in NODES.items()}
        nodes["nas1"]["role"] = "nas"
        supply: dict[str, Any] = {"host": "nas1", "name": "ups", "feeds": [*NODES]}
        if self.cycles_on_mains is not None:
            supply["cycles_on_mains"] = self.cycles_on_mains
        mount = {"host": "pve1", "server": "nas1", "export": "/vms", "path": "/mnt/vms"}
        return {
            "site": "home",
            "domain": "home.test",
            "nodes": nodes,
            "mounts": {"vms": mount} if self.mounts else {},
            "power": {"supplies": {"rack": supply}},
        }

    def hosts(self) -> dict[str, HostBootFacts]:
        """What each host says."""
        stops_s = {"nas1": 30.0, "pve1": 60.0, "pve2": 45.0, **self.stops_s}
        return {
            name: but(mounted=()).model_copy(
                update={
                    "ups_and_wake_on_lan": Observed(
                        source=f"ssh {name}", value=read_power(self._nut(name))
                    ),
                    "shutdown_durations_s": Observed(
                        source=f"ssh {name}: journalctl", value=(stops_s[name],)
                    ),
                }
            )
            for name in NODES
        }

    def _nut(self, name: str) -> list[str]:
        values = {**VALUES, **self.values}
        server = ["driver ups", "option driver = usbhid-ups", "watch ups localhost primary"]
        server.append(f"set FINALDELAY {self.final_delay_s}")
        return [
            "software nut /etc/nut",
            "flag clear /etc/killpower",
            "hook /usr/lib/systemd/system-shutdown/nutshutdown upsmon upsdrvctl POWEROFF_WAIT",
            "running",
            *(server if name == "nas1" else [f"watch ups {NODES['nas1']} secondary"]),
            *(f"value {key} {value}" for key, value in values.items() if value is not None),
            "commands shutdown.return",
            "version Network UPS Tools upsc 2.8.1",
            "command /sbin/shutdown -h +0",
        ]

    def setup(self) -> PowerSetup:
        """What the product makes of that."""
        return build_power_setup(Inventory.model_validate(self.document()), self.hosts(), {})


HEALTHY = Home()
DEAD_WINDOW = Home(cycles_on_mains=False)
SHORT_BATTERY = Home(values={"battery.runtime.low": "180"}, stops_s={"pve1": 233})
EARLY_CUT = Home(values={"ups.delay.shutdown": "20"}, stops_s={"pve1": 100})
NAS_FIRST = Home(mounts=True)
RED = {
    "power_failure_has_no_dead_window": DEAD_WINDOW,
    "battery_outlasts_the_shutdown": replace(SHORT_BATTERY, stops_s={"nas1": 233}),
    "outlets_stay_on_until_all_have_stopped": EARLY_CUT,
    "nas_stops_after_its_clients": NAS_FIRST,
}
NAS_LAST = replace(NAS_FIRST, stops_s={"pve1": 3}, final_delay_s=30)
UNREAD = Observed[Any](source="ssh", error="no answer")
_FORECASTS: dict[str, PowerForecast] = {}


def forecast(setup: PowerSetup) -> PowerForecast:
    """Each setup is played once."""
    key = setup.model_dump_json()
    if key not in _FORECASTS:
        _FORECASTS[key] = calculate_power_forecast("home", setup)
    return _FORECASTS[key]


UPS_NUMBERS = ("runtime_s", "low_s", "off_delay_s", "cycles_on_mains")


@dataclass(frozen=True)
class Lessened:
    """Stands for the forecast of a home, of whose ``numbers`` a test takes some away."""

    home: Home
    numbers: Mapping[str, Observed[Any]]

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._forecast, name)

    @cached_property
    def _forecast(self) -> Any:
        setup = self.home.setup()
        known = {
            key: fact if (fact := self.numbers.get(key)) and fact.known else UNREAD
            for key in (*UPS_NUMBERS, "stop_s")
        }
        pve1 = setup.machines["pve1"].model_copy(update={"stop_s": known.pop("stop_s")})
        ups = setup.supplies["rack"].model_copy(update=known)
        changes = {"supplies": {"rack": ups}, "machines": {**setup.machines, "pve1": pve1}}
        return forecast(setup.model_copy(update=changes))


def given(home: Home) -> dict[str, Any]:
    """What a check gets, for ``check_cases``."""
    setup = home.setup()
    numbers = {key: getattr(setup.supplies["rack"], key) for key in UPS_NUMBERS}
    return {"power_forecast": Lessened(home, {**numbers, "stop_s": setup.machines["pve1"].stop_s})}
