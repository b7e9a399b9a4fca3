"""Observed dependencies in the boot graph, its text and its picture."""

from dataclasses import replace
from datetime import UTC, datetime

from blackstart.model.hosts.races import StartupRace, ToleratedBootDelays
from blackstart.model.results.verdict import Verdict
from blackstart.predict.graph.build import boot_graph
from blackstart.predict.graph.observed import ObservedServices
from blackstart.predict.graph.outlook import analyse_boot_graph
from blackstart.reports.boot_graph.outlook import outlook_lines
from blackstart.reports.boot_graph.picture import figure_of
from tests.support.sites.graph_sites import inputs
from tests.support.states.behaviour_states import APP, connected, host, service
from tests.support.states.startup_states import DISK, REDIS, VPN, ordering, server

GIVEN = inputs()
OBSERVED = ObservedServices(
    {"pve1": server(), "dns2": host({APP: service(**connected(6379, "192.0.2.10"))})},
    {"pve1": ordering({APP: DISK})},
    {"pve1": ToleratedBootDelays(at=datetime(2026, 1, 2, tzinfo=UTC), services={REDIS: (APP,)})},
)
RACES = [("pve1", StartupRace(consumer=APP, provider=VPN, delay_s=45))]


def analyse(observed):
    return analyse_boot_graph(boot_graph(GIVEN, observed), GIVEN.inventory)


def test_boot_analysis_shows_whether_each_dependency_has_a_start_order_or_was_race_tested():
    lines = outlook_lines(analyse(OBSERVED), None)
    assert [(label, text.partition(" (")[0]) for label, text, _ in lines if " uses " in text] == [
        ("unordered", "app on pve1 uses wg-quick@wg0"),
        ("unordered", "app on dns2 uses redis on pve1"),
        ("tested", "app on pve1 uses redis"),
        ("ordered", "app on pve1 uses /srv/data"),
    ]


def test_adding_observed_service_dependencies_does_not_change_the_boot_prediction():
    plain, observed = analyse(None), analyse(OBSERVED)
    assert observed.verdict is Verdict.PASS
    assert (observed.path, observed.failures) == (plain.path, plain.failures)
    assert observed.prediction.stages() == plain.prediction.stages()


def test_dependency_order_is_unknown_if_the_systemd_ordering_was_not_read():
    graph = boot_graph(GIVEN, ObservedServices({"pve1": server()}))
    assert {link.order for link in graph.uses} == {"unknown"}


def test_boot_race_fails_the_boot_analysis_unless_covered_by_a_risk_acceptance():
    assert analyse(replace(OBSERVED, races=RACES)).verdict is Verdict.FAIL
    assert analyse(replace(OBSERVED, races=RACES, accepted=RACES)).verdict is Verdict.PASS


def test_boot_graph_image_has_a_row_for_each_dependency():
    (axes,) = figure_of(analyse(replace(OBSERVED, races=RACES))).axes
    texts = {text.get_text() for text in axes.texts}
    assert {"✗ race", "unordered", "tested", "ordered", "redis on pve1", "app on dns2"} <= texts
