"""Past outages on real machines: foreseen, drilled, mended; and how well, in one table.

All of them: ``pytest tests/rack -m incident``; one: ``-k efi-file-gone``; a third: ``--shard 1/3``.
A drift whose record is as expected, by this very code, is not replayed again unless ``--again``
is given; records lie below ``--incidents`` (``reports/incidents``), one file a drift.
"""

from collections.abc import Iterator
from io import StringIO

import pytest
from rich.console import Console

from blackstart.cli.incidents import IncidentReplaySession, combine_scores
from blackstart.model.results.verdict import Verdict
from blackstart.practice.replay.loading import IncidentReplayCase
from blackstart.practice.replay.rack_control import DRILL_S, VERIFY_S
from blackstart.practice.replay.report import print_score
from blackstart.practice.replay.run import IncidentReplayRunner
from blackstart.reports.addresses import WIDE
from tests.support.paths import ROOT
from tests.support.rack.drills import INVENTORY

CASE_S = DRILL_S + 2 * VERIFY_S + 1800.0
"""Each command of a replay has its own bound; this is for what does not keep its bound."""

pytestmark = [pytest.mark.incident, pytest.mark.timeout(CASE_S)]


def replays_of(config: pytest.Config) -> IncidentReplaySession:
    return IncidentReplaySession.from_inventory_file(
        str(INVENTORY), ROOT / str(config.getoption("incidents"))
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """The drifts of this shard, dealt out like cards."""
    shard, _, shards = str(metafunc.config.getoption("shard")).partition("/")
    cases = replays_of(metafunc.config).cases[int(shard) - 1 :: int(shards)]
    metafunc.parametrize("case", cases, ids=[case.id for case in cases])


@pytest.fixture(scope="module")
def replays(pytestconfig: pytest.Config) -> Iterator[IncidentReplaySession]:
    """All of them; the table is told at the end."""
    replays = replays_of(pytestconfig)
    yield replays
    score = combine_scores([replays.load_outcomes(replays.cases)], replays.records)
    reporter = pytestconfig.pluginmanager.get_plugin("terminalreporter")
    assert reporter is not None
    reporter.section("incidents")
    text = StringIO()
    print_score(Console(file=text, highlight=False, width=WIDE), score)
    for line in text.getvalue().splitlines():
        reporter.write_line(line.rstrip())


@pytest.fixture(scope="module")
def replay(replays: IncidentReplaySession) -> Iterator[IncidentReplayRunner]:
    """The rack is as new and verified before, and nobody else replays on it meanwhile."""
    with replays.locked_replay() as replay:
        yield replay


@pytest.mark.sweep(1)
def test_replayed_incident_is_predicted_by_checks_fails_its_drill_and_passes_once_fixed(
    case: IncidentReplayCase,
    replays: IncidentReplaySession,
    replay: IncidentReplayRunner,
    request: pytest.FixtureRequest,
) -> None:
    """Named checks red before, named promises broken by the drill, all green after the fix."""
    earlier, _ = replays.load_outcomes((case,))
    good = [item.verdict for item in earlier] == [Verdict.PASS]
    if good and not request.config.getoption("again"):
        pytest.skip(f"as expected before: {replays.records.path(case.id)}")
    replay.replay_case(case)
    (outcome,), _ = replays.load_outcomes((case,))
    assert outcome.verdict is Verdict.PASS, "; ".join((*outcome.reasons, *outcome.gaps))
