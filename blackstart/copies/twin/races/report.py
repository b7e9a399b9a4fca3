"""Turn the state of a search into the result that ``verify`` reports and records."""

from collections.abc import Iterable, Iterator

from blackstart.copies.twin.races.model import DELAY_S, Pair
from blackstart.copies.twin.races.planner import precedes_all_services
from blackstart.copies.twin.races.search import StartupRaceInvestigation, StartupRaceSearch
from blackstart.copies.twin.races.survey import ENGINES
from blackstart.model.hosts.races import NETWORK, ConfirmedStartupRace, RaceTestResult, StartupRace
from blackstart.model.results.coverage import count_items
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.startup.dependencies import address_providers
from blackstart.observe.hoststate.startup.timeline import BootTimeline

NOT_TESTED = "not tested for races: "


def build(
    empty: RaceTestResult,
    search: StartupRaceSearch,
    real_boot: BootTimeline,
    suspected: Iterable[str] = (),
) -> RaceTestResult:
    """Fill in a result. Its evidence is a summary, followed by each thing that was not tested."""
    topology = search.topology
    # Such a provider needs no boot. Listing it closes a race that was fixed by removing `nofail`.
    first = [name for name in topology.providers if precedes_all_services(topology, name)]
    ordered = {
        (consumer, name)
        for name in first
        for consumer in topology.consumers
        if consumer != name and name in topology.predecessors(consumer)
    }
    fields = {
        "confirmed": tuple(_confirmed(empty.host, case, real_boot) for case in search.confirmed),
        "survived": _by_provider(search.survived | ordered),
        "suspected": tuple(sorted({*suspected})),
        "unproven": tuple(dict.fromkeys(search.unproven)),
        "evidence": (_summary(empty.host, search), *(NOT_TESTED + gap for gap in _gaps(search))),
    }
    return empty.model_copy(update=fields)


def summary_lines(test: RaceTestResult) -> Iterator[str]:
    """Yield what was tested and what was not, for the verdict."""
    yield from test.evidence[:1]
    if names := join_first_names(test.only_suspected):
        yield f"{test.host}: still ran, but may have lost a race: {names} (--all shows why)"
    if gaps := [line.removeprefix(NOT_TESTED) for line in test.evidence[1:]]:
        more = f"; and {len(gaps) - 3} more (--json lists all)" if gaps[3:] else ""
        yield f"{test.host}: {NOT_TESTED}{'; '.join(gaps[:3])}{more}"


def remote_name_servers(servers: Iterable[str], state: HostState) -> Iterator[str]:
    """Yield a gap if the host resolves names through other machines."""
    own = {"::1", *address_providers(state)}
    if remote := [name for name in servers if name not in own and not name.startswith("127.")]:
        yield f"name servers on other machines ({', '.join(remote)})"


def _confirmed(
    host: str, case: StartupRaceInvestigation, real_boot: BootTimeline
) -> ConfirmedStartupRace:
    # network-online.target does not show when the link or the lease really came.
    margin_s = (
        None if case.provider == NETWORK else real_boot.margin_s(case.consumer, case.provider)
    )
    failure = case.failure
    delay_s = DELAY_S if failure.is_prompt else max(DELAY_S, round(failure.lead_s))
    race = StartupRace(
        consumer=case.consumer, provider=case.provider, delay_s=delay_s, margin_s=margin_s
    )
    fix = f"make {case.consumer} retry until {case.provider} is available"
    if case.fix is not None:
        fix, outcome = case.fix.command.on(host), "the fix could not be tested"
        if case.is_fixed:
            outcome = "with the fix, the twin recovered from the same delay"
        if any(unit in ENGINES for unit, _ in case.fix.orderings):
            outcome += " (it makes all containers wait)"
    else:
        outcome = "the fixes that were tried in the twin did not help" if case.fixes else ""
    evidence = (
        f"in the twin, {failure.text}",
        f"journal: {case.consumer} started {failure.lead_s:.0f} s before the delay ended",
        *(f"log: {line}" for line in failure.evidence),
        *(f"did not help: {tried.command}" for tried in case.fixes[: case.failed_fixes]),
    )
    return ConfirmedStartupRace(race=race, fix=fix, outcome=outcome, evidence=evidence)


def _summary(host: str, search: StartupRaceSearch) -> str:
    held = sorted({name for plan in search.rounds for name in plan.held})
    if not held:
        return f"no provider of {host} was delayed"
    return (
        f"{count_items('boot', len(search.rounds))} of the twin of {host} delayed "
        f"{join_first_names(held)}: {len(search.pairs) - len(search.untested)} of "
        f"{len(search.pairs)} pairs of a service and a provider were tested"
    )


def _gaps(search: StartupRaceSearch) -> Iterator[str]:
    yield from search.topology.gaps
    for provider, consumers in _by_provider(search.untested).items():
        yield f"{', '.join(consumers)} before {provider}"


def _by_provider(pairs: Iterable[Pair]) -> dict[str, tuple[str, ...]]:
    consumers: dict[str, tuple[str, ...]] = {}
    for consumer, provider in sorted(pairs):
        consumers[provider] = (*consumers.get(provider, ()), consumer)
    return consumers
