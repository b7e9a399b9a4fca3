"""How a service that could not be tested is reported and accepted."""

from types import SimpleNamespace

import pytest

from blackstart.copies.twin.coverage import assess_twin
from blackstart.copies.twin.findings import findings, summary
from blackstart.copies.twin.loss import CLAIMS, COMPLETE
from tests.support.copies.twin_decision import decision
from tests.support.copies.twin_states import FAILED, RUNNING, SITE, UNITS, baseline, snapshot
from tests.unit.copies.twin.blame.twin import NAS, Program, connect

NODES = SITE["nodes"] | {"broker": {"address": NAS}}
MQTT, BACKUP, BROKEN = "mqtt.service", "backup.service", "broken.service"
PROGRAMS = {
    MQTT: Program(packets=connect(NAS, 1883)),
    BACKUP: Program(packets=connect("203.0.113.5", 443)),
    BROKEN: Program(),
}


def trial_of(twin, *names):
    expected = baseline(snapshot(UNITS | dict.fromkeys(names, RUNNING)), nodes=NODES)
    _, assessment = expected.compare(snapshot(UNITS | dict.fromkeys(names, FAILED), boot_id="twin"))
    return SimpleNamespace(
        name="nas",
        losses=twin.explain({it: PROGRAMS[it] for it in names}),
        expected=SimpleNamespace(baseline=expected),
        settings=SimpleNamespace(inventory=expected.inventory),
        assessment=assessment,
        compared={*CLAIMS},
        logged_in=True,
        boots=["power cut"],
        seconds=61,
        tolerated=(),
        cache=SimpleNamespace(fetched=0),
        **dict.fromkeys(("screenshot", "kernel", "guests", "booted_guests")),
    )


def accept(*items):
    entry = {"check": COMPLETE, "target": "nas", "reason": "isolated", "until": "2031-01-01"}
    return [entry | {"item": it} for it in items]


def test_decision_is_go_only_when_every_unproven_service_has_a_risk_acceptance(twin):
    found = [*findings(trial_of(twin, MQTT, BACKUP), "blackstart verify --twin")]
    assert decision(found, accept=accept(MQTT)) == "unproven"
    assert decision(found, accept=accept(MQTT, BACKUP)) == "go"
    assert decision(found, accept=accept(None)) == "go"


def test_decision_is_no_go_when_a_service_accepted_as_untested_fails_in_the_twin(twin):
    found = [*findings(trial_of(twin, BROKEN), "blackstart verify --twin")]
    assert decision(found, accept=accept(None, BROKEN)) == "no-go"


@pytest.mark.extended
def test_twin_report_counts_recovered_units_and_lists_untestable_services_as_not_compared(twin):
    trial = trial_of(twin, *PROGRAMS)
    assert "; 2 of 5 units, " in summary(trial)
    gaps = assess_twin(trial).coverage.not_compared
    assert {gap.partition(": ")[0] for gap in gaps} == {MQTT, BACKUP}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("unit", "command", "has_fix"),
    [
        (MQTT, "blackstart verify --twin", True),
        (BACKUP, "blackstart verify --twin", False),
        (MQTT, "blackstart verify root@nas --twin", False),
    ],
    ids=["declared machine", "undeclared machine", "no inventory file"],
)
def test_finding_suggests_a_two_twin_drill_only_if_the_remote_dependency_is_in_the_inventory(
    twin, unit, command, has_fix
):
    (finding,) = (it for it in findings(trial_of(twin, unit), command) if it.check == COMPLETE)
    assert ("drill --twin --twin-of nas --twin-of broker" in finding.fix) == has_fix


@pytest.mark.extended
@pytest.mark.parametrize(("unit", "names_drill"), [(BACKUP, True), (MQTT, False)])
def test_finding_names_the_offline_drill_only_for_a_public_peer(twin, unit, names_drill):
    results = findings(trial_of(twin, unit), "blackstart verify root@nas --twin")
    (finding,) = (result for result in results if result.check == COMPLETE)
    assert ("test_restart_without_internet" in finding.fix) is names_drill
