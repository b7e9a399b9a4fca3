"""The planner and the search, against a model of a host."""

import random
from dataclasses import replace

import pytest

from blackstart.copies.twin.races import report
from blackstart.copies.twin.races.model import DependentServiceFailure
from blackstart.copies.twin.races.search import StartupRaceSearch
from blackstart.model.hosts.races import NETWORK, RaceTestResult
from blackstart.observe.hoststate.startup.timeline import BootTimeline, ServiceStartAttempt
from tests.support.copies.boot_race_model import (
    APP,
    DISK,
    DNS,
    KINDS,
    POSTGRES,
    REDIS,
    VPN,
    World,
    home,
    pairs,
)

FAILED = {APP: DependentServiceFailure("app.service has failed", gave_up_s=1)}


def result(search, **attempts):
    return report.build(RaceTestResult(host="home"), search, BootTimeline(attempts))


def test_race_search_on_a_healthy_host_delays_every_dependency_within_four_boots():
    search = World(home({"umbrella.service": (POSTGRES,)}, helpers={"umbrella.service"})).search()
    assert len(search.rounds) == 4
    assert {name for plan in search.rounds for name in plan.held} == {*KINDS}
    assert (search.races, search.unproven, search.untested) == ([], [], [])


@pytest.mark.parametrize("stacks", [3, 40])
def test_race_search_needs_at_most_seven_boots_regardless_of_the_service_count(stacks):
    uses = [
        (f"{a}{n}", f"{b}{n}") for n in range(stacks) for a, b in (("web", "api"), ("api", "db"))
    ]
    search = World(home({name: (NETWORK,) for pair in uses for name in pair}, uses)).search()
    assert len(search.rounds) <= 7
    assert search.survived >= {*uses}


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("gave_up_s", [1, 70, None])
@pytest.mark.parametrize("is_observed", [True, False])
@pytest.mark.parametrize("provider", KINDS)
def test_race_search_identifies_the_late_dependency_and_confirms_a_fix(
    provider, is_observed, gave_up_s
):
    topology = home({APP: ()}, [(APP, provider)] if is_observed else [])
    search = World(topology, {(APP, provider)}, gave_up_s).search()
    assert pairs(search) == {(APP, provider)}
    assert search.races[0].is_fixed
    assert search.unproven == []
    assert not result(search).clears(APP, provider)


def test_race_search_finds_a_race_that_another_delayed_dependency_masks():
    needs = {("a.service", POSTGRES), ("b.service", REDIS)}
    topology = home({"a.service": (REDIS,), "b.service": (POSTGRES,)}, needs)
    assert pairs(World(topology, needs).search()) == needs


@pytest.mark.parametrize("needed", [[REDIS], [POSTGRES], [REDIS, POSTGRES]])
def test_race_search_reports_only_dependencies_whose_delay_breaks_the_service(needed):
    needs = {(APP, provider) for provider in needed}
    assert pairs(World(home(uses=[(APP, REDIS), (APP, POSTGRES)]), needs).search()) == needs


def test_race_search_reports_the_undetected_dependency_at_fault_not_a_harmless_known_one():
    search = World(home(uses=[(APP, REDIS)]), {(APP, POSTGRES)}).search()
    assert pairs(search) == {(APP, POSTGRES)}


def test_race_search_needs_fewer_boots_if_the_error_message_names_the_dependency():
    def name_redis(_plan, boot):
        failure = replace(FAILED[APP], mentions=frozenset({REDIS}))
        return replace(boot, failures=dict.fromkeys(boot.failures, failure))

    world = World(home(), {(APP, REDIS)})
    named = world.search(name_redis)
    assert pairs(named) == {(APP, REDIS)}
    assert len(named.rounds) < len(world.search().rounds)


def test_cascading_failure_of_a_client_is_not_reported_as_a_separate_race():
    def cascade(_plan, boot):
        more = {"web.service": DependentServiceFailure("web is down")} if boot.failures else {}
        return replace(boot, failures={**boot.failures, **more})

    topology = home({"web.service": (APP,)}, [("web.service", APP), (APP, REDIS)])
    search = World(topology, {(APP, REDIS)}).search(cascade)
    assert (pairs(search), search.unproven) == ({(APP, REDIS)}, [])


def test_no_race_is_reported_if_the_service_tolerates_the_configured_dependency_delay():
    def survive_exact_delay(plan, boot):
        return replace(boot, failures={}) if APP in plan.timed else boot

    search = World(home(uses=[(APP, REDIS)]), {(APP, REDIS)}, 90).search(survive_exact_delay)
    assert (search.races, search.unproven) == ([], [])
    assert (APP, REDIS) in search.survived


def test_race_search_is_unproven_when_a_service_failure_cannot_be_reproduced():
    once = [{APP: DependentServiceFailure("port 80 no longer listens")}]
    search = World(home({APP: ()})).search(
        lambda _plan, boot: replace(boot, failures=once.pop() if once else {})
    )
    assert search.races == []
    assert "did not happen again" in search.unproven[0]


def test_boot_race_is_unproven_unless_the_failed_service_started_before_its_dependency():
    world = World(home(uses=[(APP, REDIS)]), {(APP, REDIS)})
    search = world.search(lambda _plan, boot: replace(boot, early=boot.early - {*boot.failures}))
    assert search.races == []
    assert "app.service has failed" in search.unproven[-1]


def test_race_search_is_unproven_if_the_injected_delay_had_no_effect():
    search = World(home()).search(lambda _plan, boot: replace(boot, late=boot.late - {REDIS}))
    assert f"does not show that {REDIS} was held" in search.unproven[0]
    assert REDIS not in result(search).survived


@pytest.mark.parametrize("waiting", [frozenset(), frozenset({APP})])
def test_race_is_unproven_if_the_client_neither_started_nor_queued_during_the_injected_delay(
    waiting,
):
    search = World(home(uses=[(APP, REDIS)])).search(
        lambda _plan, boot: replace(boot, early=boot.early - {APP}, waiting=waiting)
    )
    assert result(search).clears(APP, REDIS) == bool(waiting)
    assert bool(search.unproven) != bool(waiting)


@pytest.mark.parametrize("uses", [[], [(APP, REDIS)]])
def test_boot_race_is_still_found_when_the_dependent_service_starts_late_in_one_test_boot(uses):
    slow = [frozenset({APP})]

    def stall_once(plan, boot):
        if REDIS not in plan.held or not slow:
            return boot
        return replace(boot, early=boot.early - {APP}, waiting=slow.pop(), failures={})

    assert pairs(World(home(uses=uses), {(APP, REDIS)}).search(stall_once)) == {(APP, REDIS)}


def test_boot_race_fix_falls_back_to_restart_always_when_unit_ordering_does_not_help():
    def fail_despite_order(plan, boot):
        is_ordered = any(fix.orderings for fix in plan.fixes) and REDIS in plan.held
        return replace(boot, failures=FAILED) if is_ordered else boot

    search = World(home(uses=[(APP, REDIS)]), {(APP, REDIS)}).search(fail_despite_order)
    (race,) = result(search).confirmed
    assert "Restart=always" in race.fix
    assert race.evidence[-1].startswith("did not help: ")


def test_fix_that_does_not_help_is_not_offered():
    search = World(home(uses=[(APP, REDIS)])).search(
        lambda plan, boot: replace(boot, failures=FAILED if REDIS in plan.held else {})
    )
    (race,) = result(search).confirmed
    assert "did not help" in race.outcome
    assert "systemctl" not in race.fix


def test_race_finding_includes_the_timing_margin_measured_in_the_real_boot():
    search = World(home(uses=[(APP, REDIS)]), {(APP, REDIS)}).search()
    (entry,) = result(
        search, **{REDIS: [ServiceStartAttempt(2, 3)], APP: [ServiceStartAttempt(7, 7)]}
    ).confirmed
    assert (entry.race.delay_s, entry.race.margin_s) == (45, 4)


@pytest.mark.parametrize("provider", [NETWORK, DNS, VPN, DISK, REDIS])
def test_earlier_race_is_cleared_once_the_service_is_ordered_after_the_dependency(provider):
    assert result(World(home({APP: (provider,)})).search()).clears(APP, provider)


def test_boot_race_search_injects_no_delay_into_a_mount_ordered_before_basic_target():
    search = World(home({"basic.target": (DISK,), APP: ("basic.target",)})).search()
    assert all(DISK not in plan.held for plan in search.rounds)
    assert result(search).clears(APP, DISK)


def test_boot_error_makes_the_race_search_unproven_and_untested_dependencies_are_listed():
    search = StartupRaceSearch(home())
    search.next_round()
    search.record_error("ssh fails")
    assert NETWORK not in search.next_round().held
    assert search.unproven == ["in a boot that delayed the network, ssh fails"]
    assert any(line.endswith("before the network") for line in result(search).evidence)


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("seed", [*range(60), 80, 249, 478, 664])
def test_race_search_on_random_unit_graphs_fixes_every_race_without_false_positives(seed):
    chance = random.Random(seed)
    after, uses = {}, []
    for name in (f"s{number}.service" for number in range(6)):
        earlier = [*KINDS, *after]
        after[name] = tuple(chance.sample(earlier, chance.randint(0, 1)))
        uses += [(name, provider) for provider in chance.sample(earlier, chance.randint(0, 2))]
    needs = {pair for pair in uses if chance.random() < 0.4}
    search = World(home(after, uses), needs, chance.choice([1, None])).search()
    assert search.unproven == []
    assert pairs(search) <= needs
    assert all(provider in search.topology.predecessors(consumer) for consumer, provider in needs)
