"""Every invariant there is can pass, fail and be unproven; with less evidence it says no more."""

import inspect
import pkgutil
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from importlib import import_module

import pytest

import blackstart.drills.invariants as package
from blackstart.copies.rehearsal.file_invariants import FilesRestoredInvariant
from blackstart.copies.rehearsal.invariants import (
    GuestUpgradeInvariant,
    RestoreHealthInvariant,
    RestoreIsolationInvariant,
)
from blackstart.drills.invariants import (
    addresses_stable,
    boot_order_as_predicted,
    containers_run,
    dhcp_answers,
    dns_stays_available,
    guests_boot,
    hosts_without_guests_boot,
    k3s_nodes_ready,
    maas_answers,
    mounts_answer,
    names_resolve,
    no_oom_kills,
    nothing_else_changed,
    reservations_kept,
    services_answer,
    virtual_addresses_held,
)
from blackstart.drills.invariants.alert_fires import AlertFiresInvariant
from blackstart.drills.invariants.base import DrillEvidence, Invariant
from blackstart.drills.invariants.findings import PerTargetInvariant
from blackstart.drills.invariants.never_down import never_all_down
from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots import differences
from blackstart.model.snapshots.differences import ComparableFact
from blackstart.model.snapshots.facts import SiteFacts
from tests.support.checks.missing_facts import blinded, lessened
from tests.support.invariants import addresses_stable as addresses
from tests.support.invariants import boot_order_as_predicted as order
from tests.support.invariants import containers_run as containers
from tests.support.invariants import dhcp_answers as dhcp
from tests.support.invariants import dns_stays_available as others
from tests.support.invariants import guests_boot as guests
from tests.support.invariants import hosts_return as hosts
from tests.support.invariants import mounts_answer as mounts
from tests.support.invariants import names_resolve as names
from tests.support.invariants import never_down as never
from tests.support.invariants import no_oom_kills as killed
from tests.support.invariants import nodes_ready as nodes
from tests.support.invariants import nothing_else_changed as changed
from tests.support.invariants import reservations_kept as reserved
from tests.support.invariants import services_answer as services
from tests.support.invariants import virtual_addresses as virtual
from tests.support.invariants.drill_evidence import (
    BEGAN,
    good,
    put,
    series,
    with_series,
)
from tests.support.invariants.maas_answers import maas_drill

FAIL, PASS, UNPROVEN = Verdict.FAIL, Verdict.PASS, Verdict.UNPROVEN


@dataclass(frozen=True)
class Case:
    """An invariant, a drill of which it holds, and drills of which it does not."""

    invariant: Invariant
    well: DrillEvidence
    broken: tuple[DrillEvidence, ...]


def case(invariant: Invariant, well: DrillEvidence, broken: Iterable[DrillEvidence]) -> Case:
    return Case(invariant, well, tuple(broken))


RESERVING = reserved.server((reserved.CONFIGURED,))
DOWN = [series(name, (110.0, 140.0)) for name in never.MEMBERS]
CASES = {
    item.invariant.name: item
    for item in (
        case(addresses_stable(), good(), (it for it, _ in addresses.BROKEN.values())),
        case(
            boot_order_as_predicted(order.prediction()),
            order.drill(),
            (order.drill(guest__docker1=60.0), order.drill(guest__dns2=9999.0)),
        ),
        case(containers_run(), good(), (it for it, _ in containers.BROKEN.values())),
        case(dhcp_answers(), dhcp.drill(), (it for it, _ in dhcp.BROKEN.values())),
        case(guests_boot("a1"), good(), (it for it, _ in guests.BROKEN.values())),
        case(
            hosts_without_guests_boot(),
            hosts.drill(101.0, 135.0),
            (it for it, _ in hosts.BROKEN.values()),
        ),
        case(maas_answers(), maas_drill(None), (maas_drill((BEGAN, BEGAN + 9999)),)),
        case(
            reservations_kept(),
            reserved.drill(RESERVING, RESERVING),
            (reserved.drill(RESERVING, reserved.server()),),
        ),
        case(mounts_answer(), good(), (it for it, _ in mounts.BROKEN.values())),
        case(names_resolve(), good(), (it for it, _ in names.BROKEN.values())),
        case(
            never_all_down(),
            never.evidence(*(series(name) for name in never.MEMBERS)),
            (never.evidence(*DOWN),),
        ),
        case(no_oom_kills(), killed.one_boot(), (killed.with_lines(killed.BOX),)),
        case(k3s_nodes_ready(), nodes.drill(), (it for it, *_ in nodes.BROKEN.values())),
        case(
            nothing_else_changed(changed.TODAY),
            good(),
            (put(good(), "after", path, value) for path, value, _ in changed.CHANGES),
        ),
        case(
            dns_stays_available(),
            others.evidence(),
            (with_series(others.evidence(), series("dns/two", (BEGAN + 1, BEGAN + 20))),),
        ),
        case(services_answer(), good(), (it for it, _ in services.BROKEN.values())),
        case(virtual_addresses_held(), virtual.moved(), (it for it, _ in virtual.BROKEN.values())),
    )
}


@pytest.fixture(autouse=True)
def flattened_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """A snapshot is flattened once, not again for each single thing less in the other one."""
    real, last = differences.flatten_facts, list[tuple[SiteFacts, dict[str, ComparableFact]]]()

    def fingerprint(facts: SiteFacts) -> dict[str, ComparableFact]:
        found = next((it for it in last if it[0] is facts), None)
        if found is None:
            found = (facts, real(facts))
        last[:] = [found, *(it for it in last if it is not found)][:3]
        return found[1]

    monkeypatch.setattr(differences, "flatten_facts", fingerprint)


def verdicts(invariant: Invariant, evidence: DrillEvidence) -> dict[str, Verdict]:
    return {item.target: item.verdict for item in invariant.judge(evidence)}


def poorer(evidence: DrillEvidence) -> Iterator[tuple[str, DrillEvidence]]:
    """The drill with each single fact less, and with each series of answers less."""
    yield from lessened(evidence)
    for turn, item in enumerate(evidence.probe_series):
        others = (*evidence.probe_series[:turn], *evidence.probe_series[turn + 1 :])
        yield f"{item.subject}: not asked", replace(evidence, probe_series=others)
        mute = item.model_copy(update={"samples": ()})
        yield f"{item.subject}: no answer", replace(evidence, probe_series=(*others, mute))


def test_every_post_fault_check_class_has_a_test_case() -> None:
    modules = [
        import_module(f"{package.__name__}.{it.name}")
        for it in pkgutil.iter_modules(package.__path__)
    ]
    written = {
        kind
        for module in modules
        for kind in vars(module).values()
        if inspect.isclass(kind) and kind.__module__ == module.__name__ and hasattr(kind, "judge")
    }
    # What was restored has answers of its own, and no evidence of the running site:
    # test_copies_well, test_files_restored, simulation/test_upgrade.
    own = {
        Invariant,
        PerTargetInvariant,
        GuestUpgradeInvariant,
        RestoreIsolationInvariant,
        RestoreHealthInvariant,
        FilesRestoredInvariant,
    }
    own.add(
        AlertFiresInvariant
    )  # it judges only the monitors: see observe/monitors/test_alerting.py
    assert {type(item.invariant) for item in CASES.values()} == written - own


@pytest.mark.parametrize("name", CASES)
def test_every_post_fault_check_passes_on_a_healthy_site_and_fails_on_a_broken_one(
    name: str,
) -> None:
    item = CASES[name]
    assert {*verdicts(item.invariant, item.well).values()} == {PASS}
    assert item.broken
    for evidence in item.broken:
        assert FAIL in verdicts(item.invariant, evidence).values()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", CASES)
def test_missing_probe_or_state_data_never_flips_a_post_fault_check_between_pass_and_fail(
    name: str,
) -> None:
    item = CASES[name]
    missed = {where: verdicts(item.invariant, less) for where, less in poorer(item.well)}
    assert [where for where, found in missed.items() if FAIL in found.values()] == []
    assert any(UNPROVEN in found.values() for found in missed.values())
    for evidence in item.broken:
        whole = verdicts(item.invariant, evidence)
        for where, less in poorer(evidence):
            left = verdicts(item.invariant, less)
            assert [it for it in whole if whole[it] is FAIL and left.get(it) is PASS] == [], where


@pytest.mark.parametrize("name", CASES)
def test_every_post_fault_check_is_unproven_when_all_evidence_is_missing(name: str) -> None:
    item = CASES[name]
    nothing = replace(blinded(item.well), probe_series=())
    assert {*verdicts(item.invariant, nothing).values()} == {UNPROVEN}
