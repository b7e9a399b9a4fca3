"""A made-up site that goes down and comes back by rules of its own, to forecast against."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from blackstart.predict.forecast.model import (
    ForecastOperation,
    MeasuredOutage,
    MeasuredOutages,
    PastDrill,
)
from blackstart.predict.forecast.past_boots import BootTimings, PastBoots, ShutdownTimings, TimeSpan
from blackstart.predict.forecast.predict import ForecastInputs
from blackstart.predict.graph.builder import BootGraphInputs
from tests.support.sites import graph_sites

SITE = graph_sites.inputs(10, 2)
"""pve1 starts maas (``up=30``), docker1, k3s2, vault, app2; pve2 dns2, k3s1, k3s3, app1, app3."""
REBOOT = ForecastOperation(fault="reboot", target="pve1", scenario="test_node_reboot")
OTHER_REBOOT = ForecastOperation(fault="reboot", target="pve2", scenario="test_node_reboot")
POWER_CUT = ForecastOperation(fault="power-cut", target="pve2", scenario="test_power_cut")
COLD_START = ForecastOperation(
    fault="cold-start", target="lab", scenario="test_cold_start", off_s=20
)
GUEST_STOP = ForecastOperation(
    fault="guest-stop", target="app1", scenario="test_guest_stop", held=True
)
PERIOD_S = 0.5


def sources(given: BootGraphInputs = SITE, drills: Sequence[PastDrill] = (), **boots: PastBoots):
    return ForecastInputs(
        given.inventory, graph_sites.graph(given), given.facts, tuple(drills), boots
    )


def with_startup(given: BootGraphInputs = SITE, **startup: str) -> BootGraphInputs:
    for guest, text in startup.items():
        given = graph_sites.with_guest(given, guest, startup=text)
    return given


def thin(given: BootGraphInputs) -> BootGraphInputs:
    """As a drill has it: without fstab, stores and high availability."""
    return replace(given, fstab={}, names={}, stores=graph_sites.lost(), high_availability=None)


def drill(
    occasion: ForecastOperation,
    given: BootGraphInputs = SITE,
    took: Callable[[float], float] = lambda seconds: seconds,
    *,
    held_s: float = 40.0,
    deaf: str = "",
) -> PastDrill:
    """``took`` turns the usual seconds of a step into this drill's; ``deaf`` does not shut down."""
    configs = {name: facts.config.value for name, facts in given.facts.guests.items()}
    placed = {name: facts.node.value for name, facts in given.facts.guests.items()}
    startup = {
        name: {
            key: int(it) for key, it in (word.split("=") for word in config["startup"].split(","))
        }
        for name, config in configs.items()
    }
    gone, back, starts = {}, {}, {}
    nodes = {"cold-start": [*given.inventory.nodes], "guest-stop": []}
    for node in nodes.get(occasion.fault, [occasion.target]):
        guests = sorted(
            (it for it in placed if placed[it] == node), key=lambda it: startup[it]["order"]
        )
        at_s = 0.0
        if occasion.fault == "reboot":
            for guest in reversed(guests):
                at_s += startup[guest].get("down", 180) if guest == deaf else took(4)
                gone[guest] = at_s
            at_s = gone[node] = at_s + took(5)
        at_s = back[f"node/{node}"] = at_s + occasion.later_s.get(f"node/{node}", 0) + took(50)
        if guests:
            back[f"mount/{node}-vms"] = at_s + took(4)
        at_s += took(16)
        for guest in guests:
            starts[guest] = at_s
            at_s += startup[guest].get("up", 3)
    if occasion.fault == "guest-stop":
        starts[occasion.target] = 0.0
    for guest in sorted(starts, key=lambda it: it != "maas"):
        lease_s = back.get("dhcp/maas", 0.0) + 2 if "ipconfig0" in configs[guest] else 0.0
        at_s = back[f"guest/{guest}"] = max(starts[guest] + took(16), lease_s)
        kinds = {"maas": ("dns", "dhcp"), "dns2": ("dns",)}.get(guest, ())
        for kind in ("service",) if guest.startswith("app") else kinds:
            back[f"{kind}/{guest}"] = at_s + took(6)
    held_s = held_s if occasion.held else occasion.off_s
    seen = {}
    for name, at_s in back.items():
        lower_s = held_s + at_s // PERIOD_S * PERIOD_S
        gone_s = gone.get(name.partition("/")[2], 0.0)
        seen[name] = MeasuredOutage(gone_s=gone_s, lower_s=lower_s, upper_s=lower_s + PERIOD_S)
    return PastDrill(
        id=f"a-{occasion.scenario}",
        occasion=occasion,
        measured=MeasuredOutages(held_s=held_s, seen=seen),
        placed=placed,
        settings={name: {"startup": config["startup"]} for name, config in configs.items()},
    )


def at(done_s: float, begun_s: float | None = None) -> TimeSpan:
    return TimeSpan(begun_s=done_s if begun_s is None else begun_s, done_s=done_s)


def journal_of_pve1(count: int = 4, waits_s: float = 0.0, **units: TimeSpan) -> PastBoots:
    """The boots of the same site's pve1; ``waits_s`` holds up its guests."""
    offsets = {"maas": 0, "docker1": 30, "k3s2": 33, "vault": 36, "app2": 39}
    stops = {name: at(20 - 4 * place, 16 - 4 * place) for place, name in enumerate(offsets)}
    boots = [
        BootTimings(
            began_at=1e5 * number,
            gap_s=40.0 if number else None,
            finished_s=70 + waits_s,
            units={"network.target": at(10), "mnt-nas-vms.mount": at(14 + waits_s), **units},
            guests={name: at(26 + waits_s + it) for name, it in offsets.items()},
            shutdown=ShutdownTimings(took_s=25, guests=stops) if number < count - 1 else None,
        )
        for number in range(count)
    ]
    return PastBoots(boots=tuple(boots))


def journal_of_maas(count: int = 4) -> PastBoots:
    units = {"network.target": at(11), "named.service": at(17), "maas-dhcpd.service": at(17)}
    return PastBoots(
        boots=tuple(
            BootTimings(began_at=1e5 * it + 31, finished_s=20, units=units) for it in range(count)
        )
    )
