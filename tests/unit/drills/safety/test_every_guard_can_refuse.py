"""Every guard there is refuses what it is for, and refuses where it cannot see."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from blackstart.drills.safety.guard import GUARDS
from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.practice.simulation.drivers import SimulatedDeadManTimers
from blackstart.practice.simulation.snapshot import unavailable
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.checks.missing_facts import lessened
from tests.support.drills.guard_inputs import (
    answer,
    at,
    damaged,
    drifted,
    request_for,
    restarting_maas,
    under,
)
from tests.support.guards.open_writes import outage
from tests.support.guards.refusal_cases import (
    REFUSED,
    WITH_UPS,
    Asked,
    Dead,
    after_unattended_outage,
    alone,
    among,
    clustered,
    halted,
    monitored,
    of_a_guest,
    told,
)
from tests.support.sites.inventories import small_site
from tests.support.states import cluster_views


class Silent(SimulatedDeadManTimers):
    """No host answers."""

    def traces(self, host: str) -> tuple[str, ...]:
        raise Unreachable(f"{host}: no route to host")

    def storage_problems(self, host, actions):
        return self.traces(host)


UNSEEN: Mapping[str, Asked] = {
    "not-halted": lambda drills: halted(drills, "{"),
    "practised": lambda drills: alone(drills, damaged=3),
    "rested": lambda drills: after_unattended_outage(drills, "{"),
    "nothing-open": damaged,
    "alerts": monitored(error="no answer within 5 s"),
    "redundancy": clustered(
        cluster_views.cluster(
            cluster_views.member("a1", ClusterMemberHealth.UNKNOWN), error="no answer within 5 s"
        )
    ),
    "survivor-memory": told(high_availability=unavailable()),
    "etc-pve-backup": among(backup=unavailable()),
    "busy": told(running_tasks=unavailable()),
    "storage": told(stores=unavailable()),
    "open-writes": lambda drills: outage(drills, a1=unavailable()),
    "ha-fencing": told(high_availability=unavailable()),
    "ups": lambda drills: under(request_for(drills, inventory=WITH_UPS), supply=unavailable()),
    "leftovers": lambda drills: at(
        request_for(drills), deadmen=Silent(SimulatedSiteState(small_site()))
    ),
    "dead-man": lambda drills: at(
        REFUSED["dead-man"](drills), deadmen=Silent(SimulatedSiteState(small_site()))
    ),
    "out-of-band": lambda drills: at(
        request_for(drills), power=Dead(SimulatedSiteState(small_site()))
    ),
    "maas-config": lambda drills: restarting_maas(
        drills, Mock(side_effect=Unreachable("no route"))
    ),
    "own-path": among(machine=unavailable()),
    "no-login": REFUSED["no-login"],
    "drift": lambda drills: drifted(request_for(drills), CommandResult(1, "", "I/O error")),
}
"""What those that ask somebody themselves cannot see; the others judge the site's facts."""
OF_FACTS = frozenset({"guest-identity", "healthy", "quorum", "guest-locks"})
TOLD = frozenset({"armed", "consent", "window", "never-down", "witness", "blockers"})
"""They look at nothing but the terms, the plan and the inventory, which are always there."""


def test_every_safety_guard_has_a_test_case_in_which_it_refuses_the_drill() -> None:
    names = {guard.name for guard in GUARDS}
    assert {*REFUSED} == names
    assert {*UNSEEN, *OF_FACTS, *TOLD} == names


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("name", REFUSED)
def test_every_safety_guard_allows_a_healthy_site_and_refuses_the_hazard_it_checks_for(
    name: str, tmp_path: Path
) -> None:
    assert answer(name, request_for(tmp_path / "well")).refusal is None
    assert answer(name, REFUSED[name](tmp_path / "ill")).refusal is not None


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("name", UNSEEN)
def test_safety_guards_refuse_the_drill_when_the_data_they_check_is_unreadable(
    name: str, tmp_path: Path
) -> None:
    assert answer(name, UNSEEN[name](tmp_path)).refusal is not None


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize("name", REFUSED)
def test_removing_collected_data_never_turns_a_safety_guard_refusal_into_a_pass(
    name: str, tmp_path: Path
) -> None:
    asked = REFUSED[name](tmp_path)
    passed = [
        where
        for where, facts in lessened(asked.facts, "facts")
        if answer(name, replace(asked, facts=facts)).refusal is None
    ]
    assert passed == []


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("name", sorted(OF_FACTS | TOLD))
def test_missing_site_data_causes_a_refusal_only_in_the_safety_guards_that_read_site_data(
    name: str, tmp_path: Path
) -> None:
    asked = of_a_guest(tmp_path) if name == "guest-identity" else request_for(tmp_path)
    refused = [
        where
        for where, facts in lessened(asked.facts, "facts")
        if answer(name, replace(asked, facts=facts)).refusal is not None
    ]
    assert bool(refused) is (name in OF_FACTS)


def test_unattended_drill_requires_three_attended_passes_of_the_same_scenario(
    tmp_path: Path,
) -> None:
    def refusal(case: str, **given: Any) -> str | None:
        return answer("practised", alone(tmp_path / case, **given)).refusal

    assert refusal("three", passed=3) is None
    assert "passed 2 of the required 3 times" in (refusal("two") or "")
    assert "passed 0 of the required 3" in (
        refusal("another", passed=3, scenario="test_other[a1]") or ""
    )
    assert "passed 0 of the required 3" in (refusal("elsewhere", passed=3, site="home") or "")
    assert "passed 0 of the required 3" in (refusal("unwatched", passed=3, unattended=True) or "")
