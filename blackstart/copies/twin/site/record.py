"""Store a failed first boot of the twins as a failed cold start, so that reports show it."""

from collections.abc import Iterable, Mapping
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

from blackstart.drills.engine.preflight import STAND_INS
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.journal_steps import DrillBegin, DrillEnd, JudgementMade
from blackstart.drills.safety.options import unused_path
from blackstart.drills.safety.state_directory import user_at_host
from blackstart.drivers.time import SystemClock
from blackstart.model.results.fixes import Fix
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import DRILL_FORMAT, Judgement, Verdict
from blackstart.model.site.hosting import node_of
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill.files import write_files

SCENARIO = "test_cold_start"
"""The first boot is a cold start, so a later pass of this scenario closes its findings."""


def record_failed_boot(
    drills: Path,
    inventory: Inventory,
    failures: Iterable[tuple[str, str, str]],
    environment: Mapping[str, str],
) -> None:
    """Write a drill's directory below ``drills``; each failure is a machine, problem and fix.

    Raises ``JournalError`` or ``OSError`` if writing fails.
    """
    site = inventory.site
    directory = unused_path(drills / f"{datetime.now(UTC):%Y%m%d-%H%M%S}-{SCENARIO}-{site}")
    with closing(DrillJournal(directory, SystemClock())) as journal:
        DrillBegin(
            format=DRILL_FORMAT,
            scenario=f"{SCENARIO}[{site}]",
            site=SiteKind.TWIN.qualify(site),
            simulated=True,
            twin_of=site,
            targets=[site],
            fault="cold-start",
            budget_s=0.0,
            hold_s=inventory.hold,
            by=user_at_host(),
            parts={"real": [], "stand_in": [STAND_INS[SiteKind.TWIN]]},
            environment=dict(environment),
            subjects=[],
        ).write_to(journal)
        for machine, problem, fix in failures:
            judgement = Judgement(
                name=EngineVerdictReason.FIRST_BOOT,
                target=node_of(inventory, machine),
                verdict=Verdict.FAIL,
                reason=problem,
            ).with_fix(Fix.parse(fix).on(machine))
            JudgementMade(judgement=judgement).write_to(journal)
        DrillEnd(verdict=Verdict.FAIL).write_to(journal)
    write_files(directory, pictures=False)
