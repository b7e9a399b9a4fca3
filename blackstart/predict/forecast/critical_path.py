"""Find the critical path of an outage, and suggest changes that would shorten it.

Each change is tested against the forecast. Only a few paths are examined, so the work stays linear.
"""

from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from math import ceil
from statistics import median
from typing import cast

from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, hypervisor_of
from blackstart.model.hypervisors.incus_guests import DELAY, PRIORITY
from blackstart.model.outages.boot_graph import BootComponent, BootGraphPartKind
from blackstart.model.repairs.guests import GuestCommands
from blackstart.model.site.inventory import Guest, Node
from blackstart.model.values.durations import format_duration_compact
from blackstart.predict.forecast.drill_times import reached_shutdown_timeout
from blackstart.predict.forecast.journal_times import seconds_until_guests_start
from blackstart.predict.forecast.model import (
    CriticalPath,
    CriticalPathStep,
    ForecastBasis,
    ForecastOperation,
    ProposalKind,
    RecoveryForecast,
    SpeedupSuggestion,
)
from blackstart.predict.forecast.past_boots import BootTimings
from blackstart.predict.forecast.predict import (
    ForecastCalculation,
    ForecastInputs,
    calculations_per_reboot,
)
from blackstart.predict.forecast.timing import (
    STOP,
    Settings,
    name_of,
    parse_startup_options,
    stop_timeout_s,
)

LEAST_GAIN_S, LEAST_SHARE = 10.0, 0.05
"""The minimum gain, in seconds and as a share of the outage, that justifies a change."""
CHAINS, DELAYS = 4, 3
"""How many paths of DNS and DHCP servers are examined, and how many start delays on each."""
SHORT_TIMEOUT_S = 30
NETWORK_S = 3.0
"""The time that a host still needs to bring up its own address."""
INFRASTRUCTURE = (BootGraphPartKind.DNS, BootGraphPartKind.DHCP)
WAITS_ONLINE = {
    "systemd-networkd.service": "systemd-networkd-wait-online.service",
    "NetworkManager.service": "NetworkManager-wait-online.service",
}

# --- The critical path.


def longest_chain(
    sources: ForecastInputs, occasion: ForecastOperation, subject: str | None = None
) -> CriticalPath | None:
    """Return the critical path of ``subject``, or of the longest outage; ``None`` if unknown."""
    away = (
        (item, calculation)
        for calculation in calculations_per_reboot(sources, occasion)
        for item in _recoveries_with_interval(calculation)
        if subject in (None, item.subject)
    )
    longest = max(away, key=lambda pair: pair[0].likely_downtime_s or 0.0, default=None)
    return _build_critical_path(*longest) if longest else None


def _recoveries_with_interval(calculation: ForecastCalculation) -> list[RecoveryForecast]:
    """Return the recoveries that have an interval and a known path, longest outage first."""
    timed = (
        item
        for item in calculation.subject_forecasts
        if item.likely_downtime_s
        and item.subject in calculation.reliability_by_part
        and calculation.reliability_by_part[item.subject].basis is not ForecastBasis.BUDGET
    )
    return sorted(timed, key=lambda item: -(item.likely_downtime_s or 0.0))


def _wait_chain(calculation: ForecastCalculation, subject: str) -> list[str]:
    """Return the critical path to a subject: each part's slowest dependency, earliest first."""
    path = [subject]
    while (before := calculation.likely_times[path[-1]].by) is not None:
        path.append(before)
    return path[::-1]


def _build_critical_path(item: RecoveryForecast, calculation: ForecastCalculation) -> CriticalPath:
    """Break a subject's outage down into the steps of its critical path.

    Configured delays keep their exact length. The other steps are scaled so that all add up to the
    forecast downtime.
    """
    path, walk, away_s = (
        _wait_chain(calculation, item.subject),
        calculation.likely_times,
        item.likely_downtime_s or 0.0,
    )
    clock_s = (item.back.likely_s if item.back else 0.0) - away_s
    last_of_turns, last = {}, ""
    for part in reversed(path):
        last = last_of_turns[part] = (last or part) if walk[part].turn else ""
    steps: dict[tuple[str, bool], tuple[str, float]] = {}
    for part in path:
        reached = walk[part]
        seconds, clock_s = max(0.0, reached.at_s - clock_s), max(clock_s, reached.at_s)
        what = _describe_step(calculation, part)
        if turn := reached.turn:
            guest, delay_s = name_of(last_of_turns[part]), min(seconds, turn.delay_s)
            because = f"because {guest} starts after {turn.after} (`{turn.written}`)"
            steps[because, True] = part, delay_s
            what, seconds = f"while other guests start before {guest}", seconds - delay_s
        elif reached.by is None and (later_s := min(seconds, reached.fixed_s)):
            steps[f"while {name_of(part)} is kept switched off", True] = part, later_s
            seconds -= later_s
        steps[what, False] = part, steps.get((what, False), (part, 0.0))[1] + seconds
    fixed_s = sum(seconds for (_, fixed), (_, seconds) in steps.items() if fixed)
    rest_s = sum(seconds for _, seconds in steps.values()) - fixed_s
    scale = max(0.0, away_s - fixed_s) / rest_s if rest_s > 0 else 0.0
    every = [
        CriticalPathStep(
            part=part, seconds=round(seconds if fixed else seconds * scale, 1), what=what
        )
        for (what, fixed), (part, seconds) in steps.items()
    ]
    kept = tuple(step for step in every if step.seconds) or (every[-1],)
    return CriticalPath(subject=item.subject, away_s=round(away_s, 1), steps=kept)


def _describe_step(calculation: ForecastCalculation, name: str) -> str:
    if name.startswith(STOP):
        return f"while {name_of(name.removeprefix(STOP))} shuts down"
    part, by = calculation.scene.down[name], calculation.likely_times[name].by or ""
    if part.kind is BootGraphPartKind.GUEST and by.startswith(f"{BootGraphPartKind.LEASE}/"):
        return f"until {part.label} has its DHCP lease"
    return {
        BootGraphPartKind.NODE: f"while {part.label} boots",
        BootGraphPartKind.GUEST: f"while {part.label} boots",
        BootGraphPartKind.BOOT: f"until {part.host} begins to start guests",
        BootGraphPartKind.START: f"until {part.host} starts {part.label}",
        BootGraphPartKind.MOUNT: f"until {part.guest or part.host} has mounted {part.label}",
    }.get(part.kind, f"until {name} responds")


# --- Changes that would shorten it.


@dataclass(frozen=True, slots=True)
class _CandidateSpeedup:
    """A configuration change that might shorten an outage, before its gain is calculated.

    Its effect is given as new ``settings`` by guest, and as ``saved_s``, the seconds saved by boot
    graph part.
    """

    kind: ProposalKind
    host: str
    text: str
    command: str
    undo: str
    caution: str
    settings: Settings = field(default_factory=dict)
    saved_s: Mapping[str, float] = field(default_factory=dict)


def suggest_speedups(
    sources: ForecastInputs, occasion: ForecastOperation
) -> tuple[SpeedupSuggestion, ...]:
    """Suggest changes that shorten the longest outage and those of DNS and DHCP, best first.

    Each gain is calculated for that change alone. A guest is never started earlier if it needs
    another machine or has unknown dependencies, because starting it too early would fail.
    """
    best: dict[str, SpeedupSuggestion] = {}
    for calculation in calculations_per_reboot(sources, occasion):
        timed, advisor = _recoveries_with_interval(calculation), _SpeedupAdvisor(calculation)
        servers = [it for it in timed if calculation.scene.down[it.subject].kind in INFRASTRUCTURE]
        tried: set[str] = set()
        for item in (*servers[:CHAINS], *timed[:1]):
            for change in advisor.changes(item.subject):
                if change.command not in tried and (
                    proposal := _evaluate_change(calculation, change, item)
                ):
                    tried.add(change.command)
                    best[f"{change.host} {change.command}"] = proposal
    return tuple(sorted(best.values(), key=lambda proposal: -proposal.gain_s))


def _overlay_settings(settings: Settings, changed: Settings) -> Settings:
    """Overlay changed settings on the current ones, without copying those of all guests."""
    return ChainMap(dict(changed), cast("dict[str, Mapping[str, str]]", settings))


def _evaluate_change(
    calculation: ForecastCalculation, change: _CandidateSpeedup, item: RecoveryForecast
) -> SpeedupSuggestion | None:
    settings = _overlay_settings(calculation.sources.layout.guest_boot_settings, change.settings)
    after = calculation.compute_recovery_times("likely_s", settings, change.saved_s)
    gains = {
        it.subject: round(calculation.likely_times[it.subject].at_s - after[it.subject].at_s, 1)
        for it in _recoveries_with_interval(calculation)
    }
    gain_s = gains[item.subject]
    if (
        gain_s < max(LEAST_GAIN_S, LEAST_SHARE * (item.likely_downtime_s or 0.0))
        or -min(gains.values()) > gain_s
    ):
        return None
    return SpeedupSuggestion(
        kind=change.kind,
        text=change.text,
        host=change.host,
        command=change.command,
        undo=change.undo,
        subject=item.subject,
        gain_s=gain_s,
        helps={name: seconds for name, seconds in gains.items() if seconds >= 1},
        delays={name: -seconds for name, seconds in gains.items() if seconds <= -1},
        caution=change.caution,
    )


class _SpeedupAdvisor:
    """Finds the changes to a critical path that are safe to suggest."""

    def __init__(self, calculation: ForecastCalculation) -> None:
        self._calculation, self._sources = calculation, calculation.sources
        self._layout, self._inventory = calculation.sources.layout, calculation.sources.inventory
        self._graph, self._settings = self._layout.graph, self._layout.guest_boot_settings
        self._foreign: dict[str, frozenset[str]] = {}

    def changes(self, subject: str) -> Iterator[_CandidateSpeedup]:
        path, walk = _wait_chain(self._calculation, subject), self._calculation.likely_times
        turns = [turn for part in path if (turn := walk[part].turn)]
        changes = [
            self._suggest_shorter_delay(turn.after)
            for turn in sorted(turns, key=lambda it: -it.delay_s)[:DELAYS]
        ]
        for part in path:
            kind, _, name = part.partition("/")
            if kind == BootGraphPartKind.START and self._hosts_dns_or_dhcp(name):
                changes.append(self._suggest_earlier_start(name))
            elif kind == BootGraphPartKind.BOOT:
                changes.append(self._suggest_shorter_network_wait(name))
            elif part.startswith(f"{STOP}node/"):
                changes.append(self._suggest_shorter_timeouts(name_of(name)))
        return filter(None, changes)

    # -- dependencies that must not break ---------------------------------------------

    def _hosts_dns_or_dhcp(self, guest: str) -> bool:
        return any(part.kind in INFRASTRUCTURE for part in self._layout.in_guest[guest])

    def _is_needed(self, guest: str) -> bool:
        clients = self._layout.needed_by.get(f"guest/{guest}", ())
        return any(part.guest != guest or part.kind in INFRASTRUCTURE for part in clients)

    def _may_start_sooner(self, guest: str) -> bool:
        start = self._graph.by_id[f"start/{guest}"]
        _, *stores = (link.before for link in self._graph.needs[start.id])
        return start.id not in self._layout.unreadable_parts and not any(
            map(self._external_dependencies, stores)
        )

    def _external_dependencies(self, name: str) -> frozenset[str]:
        """Return the dependencies of a storage or mount that its own node's boot does not cover.

        An example is the NAS behind a mount that the boot does not wait for. If the dependencies
        are unknown, the result is the part itself.
        """
        if name not in self._foreign:
            part = self._graph.by_id[name]
            awaited = {link.before for link in self._graph.needs.get(f"boot/{part.host}", ())}
            self._foreign[name] = frozenset()
            if name in self._layout.unreadable_parts or part.kind not in (
                BootGraphPartKind.STORE,
                BootGraphPartKind.MOUNT,
            ):
                self._foreign[name] = frozenset({name})
            elif name not in awaited:
                _, *needs = (link.before for link in self._graph.needs[name])
                self._foreign[name] = frozenset().union(*map(self._external_dependencies, needs))
        return self._foreign[name]

    # -- start order and start delays -------------------------------------------------

    def _node_of(self, guest: str) -> str:
        return self._graph.by_id[f"start/{guest}"].host or ""

    def _suggest_shorter_delay(self, guest: str) -> _CandidateSpeedup | None:
        """Suggest shortening the ``up`` delay that follows a guest's start, if that is safe.

        The new delay still lets this guest and all earlier ones respond in a slow boot, because
        later guests may depend on them in ways that the boot graph does not show.
        """
        calculation, node = self._calculation, self._node_of(guest)
        order = self._layout.start_order(node, self._settings)
        names = [*order]
        earlier, later = names[: names.index(guest) + 1], names[names.index(guest) + 1 :]
        parts = [part.id for name in earlier for part in self._layout.in_guest[name]]
        summed = calculation.reliability_by_part
        if not all(map(self._may_start_sooner, later)) or any(
            part not in summed or summed[part].basis is ForecastBasis.BUDGET for part in parts
        ):
            return None
        ready_s = max(calculation.slow_boot_times[part].at_s for part in parts)
        boot = f"{BootGraphPartKind.BOOT}/{node}"
        # Without a journal, time attributed to the node's boot may belong to the guest's.
        doubt_s = (
            0.0
            if boot in self._sources.journal_durations
            else calculation.estimates[boot].seconds.upper_s
        )
        delay_s = 5 * ceil(
            (ready_s - calculation.slow_boot_times[f"start/{guest}"].at_s + doubt_s) / 5
        )
        if delay_s >= order[guest].delay_s:
            return None
        return self._settings_change(
            "start-delay",
            {guest: self._with_startup_values(guest, up=delay_s)},
            f"wait {format_duration_compact(delay_s)} instead of "
            f"{format_duration_compact(order[guest].delay_s)} "
            f"after starting {guest}, which responds by then",
            f"keep the delay if later guests have an undeclared dependency on {guest}",
        )

    def _suggest_earlier_start(self, guest: str) -> _CandidateSpeedup | None:
        """Suggest moving a guest up in the start order, ahead of guests that nothing needs."""
        node = self._node_of(guest)
        order = self._layout.start_order(node, self._settings)
        if guest not in order or not self._may_start_sooner(guest):
            return None
        names = [*order]
        before = names[: names.index(guest)]
        place = max((at for at, name in enumerate(before, 1) if self._is_needed(name)), default=0)
        if place == len(before):
            return None
        first, others = before[place], [name for name in names if name != guest]
        wanted = [*others[:place], guest, *others[place:]]
        rank, previous = (int(order[it].place[0]) for it in (first, before[max(0, place - 1)]))
        attempts = (
            {guest: rank - 1 if self._has_order(first) else previous + 1 if place else 1},
            {guest: rank},
            {guest: rank, first: rank + 1},
        )
        for ranks in attempts:
            settings = {
                name: self._with_startup_values(name, order=it) for name, it in ranks.items()
            }
            if [
                *self._layout.start_order(node, _overlay_settings(self._settings, settings))
            ] == wanted:
                return self._settings_change(
                    "start-order",
                    settings,
                    f"start {guest} before {first}",
                    f"keep the current order if {guest} has an undeclared dependency",
                )
        return None

    def _is_incus(self, guest: str) -> bool:
        return guest_id_and_tool(self._inventory, guest).tool.name == "incus"

    def _has_order(self, guest: str) -> bool:
        return self._is_incus(guest) or "order" in parse_startup_options(self._settings[guest])

    def _with_startup_values(self, guest: str, **values: int) -> dict[str, str]:
        """Return a guest's settings with a new ``order``, ``up`` or ``down`` value."""
        settings = dict(self._settings[guest])
        if self._is_incus(guest):
            keys = {"order": (PRIORITY, -1), "up": (DELAY, 1)}
            return settings | {keys[key][0]: str(keys[key][1] * it) for key, it in values.items()}
        startup = parse_startup_options(settings) | {
            key: str(max(0, it)) for key, it in values.items()
        }
        keys_set = (key for key in ("order", "up", "down") if key in startup)
        return settings | {"startup": ",".join(f"{key}={startup[key]}" for key in keys_set)}

    def _settings_command(
        self, guest: str, before: Mapping[str, str], after: Mapping[str, str]
    ) -> str:
        target = guest_id_and_tool(self._inventory, guest)
        if self._is_incus(guest):
            commands = GuestCommands("incus", target.id)
            key = PRIORITY if before.get(DELAY) == after.get(DELAY) else DELAY
        else:
            commands = GuestCommands("proxmox", target.id, target.tool.name == "qm")
            key = "startup"
        return commands.set_option(key, after[key]) if key in after else commands.unset_option(key)

    def _settings_change(
        self,
        kind: ProposalKind,
        settings: Settings,
        text: str,
        caution: str,
        saved_s: Mapping[str, float] | None = None,
    ) -> _CandidateSpeedup:
        now = self._settings
        return _CandidateSpeedup(
            kind=kind,
            host=self._node_of(next(iter(settings))),
            text=text,
            command=" && ".join(
                self._settings_command(it, now[it], new) for it, new in settings.items()
            ),
            undo=" && ".join(
                self._settings_command(it, new, now[it]) for it, new in settings.items()
            ),
            caution=caution,
            settings=settings,
            saved_s=saved_s or {},
        )

    # -- the shutdown -----------------------------------------------------------------

    def _suggest_shorter_timeouts(self, node: str) -> _CandidateSpeedup | None:
        """Suggest a shorter timeout for guests that were killed in the most recent shutdowns."""
        if hypervisor_of(self._inventory, node).api != "proxmox":
            return None
        order = self._layout.start_order(node, self._settings)
        evidence = [{*replay.killed} for replay in self._calculation.replays[-2:]]
        if not evidence and node in self._sources.boots:
            evidence = [
                {
                    guest
                    for guest, span in shutdown.guests.items()
                    if guest in order
                    and reached_shutdown_timeout(span.done_s - span.begun_s, self._settings[guest])
                }
                for shutdown in self._sources.boots[node].shutdowns[-2:]
            ]
        killed = [it for it in order if evidence and all(it in each for each in evidence)]
        saved_s: dict[int | str, float] = {}
        for guest in killed:  # guests with the same order are stopped together
            place, timeout_s = order[guest].place[0], stop_timeout_s(self._settings[guest])
            saved_s[place] = max(saved_s.get(place, 0.0), timeout_s - SHORT_TIMEOUT_S)
        killed = [it for it in killed if stop_timeout_s(self._settings[it]) > SHORT_TIMEOUT_S]
        if not killed:
            return None
        names = ", ".join(killed)
        return self._settings_change(
            "stop-timeout",
            {guest: self._with_startup_values(guest, down=SHORT_TIMEOUT_S) for guest in killed},
            f"wait only {SHORT_TIMEOUT_S}s for {names} to shut down; {node} currently waits for "
            "the whole shutdown timeout",
            f"{names} will still be killed, only sooner; a guest agent or acpid allows a clean "
            "shutdown, and a guest that is merely slow needs a longer timeout instead",
            {f"{STOP}node/{node}": sum(saved_s.values())},
        )

    # -- the boot of a node -----------------------------------------------------------

    def _suggest_shorter_network_wait(self, node: str) -> _CandidateSpeedup | None:
        """Suggest that a node's wait-online unit wait for its address, not for all interfaces."""
        past = self._sources.boots.get(node)
        waits = [_wait_online_delay(boot) for boot in (past.typical_boots[-2:] if past else ())]
        if not waits or waits[-1] is None:
            return None
        unit, address = waits[-1][0], self._inventory.nodes[node].address
        parts = self._layout.on_host[node]
        mounts = [
            it
            for it in parts
            if it.guest is None and it.kind in (BootGraphPartKind.MOUNT, BootGraphPartKind.STORE)
        ]
        if not self._are_servers_on_subnet(mounts, str(address)):
            return None
        idle_s = min(waits[-1][1], median(it[1] for it in waits if it))
        return _CandidateSpeedup(
            kind="slow-unit",
            host=node,
            text=f"make {unit} on {node} wait only for {address}; the unit now delays the guests "
            f"by {format_duration_compact(idle_s)}",
            command="",
            undo="",
            caution=f"keep the wait if a service on {node} needs another interface when it starts",
            saved_s=dict.fromkeys((f"boot/{node}", *(it.id for it in mounts)), idle_s - NETWORK_S),
        )

    def _are_servers_on_subnet(self, mounts: Iterable[BootComponent], address: str) -> bool:
        """Return whether the mounts' servers are all known and probably in the address's subnet."""
        near = ip_network((address, 24 if ip_address(address).version == 4 else 64), strict=False)
        machines: Mapping[BootGraphPartKind, Mapping[str, Node | Guest]] = {
            BootGraphPartKind.NODE: self._inventory.nodes,
            BootGraphPartKind.GUEST: self._inventory.guests,
        }
        for mount in mounts:
            if mount.id in self._layout.unreadable_parts:
                return False
            for server in (self._graph.by_id[it.before] for it in self._graph.needs[mount.id]):
                if server.kind is BootGraphPartKind.OUTSIDE:
                    return False
                declared = machines.get(server.kind)
                if declared and ip_address(str(declared[server.label].address)) not in near:
                    return False
        return True


def _wait_online_delay(boot: BootTimings) -> tuple[str, float] | None:
    """Return a boot's wait-online unit, and the seconds by which it alone delayed the boot.

    A unit that timed out is not logged as started, so the time of ``network-online.target`` is used
    instead.
    """
    waited = [name for name in boot.units if name.endswith("wait-online.service")]
    unit = max(waited, key=lambda name: boot.units[name].done_s, default=None)
    done_s = boot.ready_s(unit or "network-online.target")
    unit = unit or next((it for owner, it in WAITS_ONLINE.items() if owner in boot.units), None)
    guests_s = seconds_until_guests_start(boot)
    if unit is None or done_s is None or guests_s is None or guests_s < done_s:
        return None
    begun_s = boot.units[unit].begun_s if unit in boot.units else 0.0
    others = (span.done_s for span in boot.units.values() if span.done_s < done_s - 1)
    return unit, done_s - max(begun_s, *others, 0.0)
