"""Record a scenario that ended before any fault, so that no view shows its earlier pass."""

from collections.abc import Sequence
from contextlib import closing, nullcontext

import pytest

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.preflight import begin_entry
from blackstart.drills.engine.scenario_errors import judge_error
from blackstart.drills.engine.scenario_result import PendingDrill
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.journal_steps import DrillEnd
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drivers.time import SystemClock
from blackstart.errors import BlackstartError, Refusal, ScenarioError, UsageError
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.plugin.display import drill_observers
from blackstart.plugin.drill_options import named_options, site_kind_of
from blackstart.plugin.scenarios import DRILL
from blackstart.plugin.targets import lacks_target, target_of


def record_not_run(
    item: pytest.Item, inventory: Inventory, namesakes: Sequence[pytest.Item], error: BaseException
) -> list[PendingDrill]:
    """Write a journal with the reason, and return its drill.

    Nothing is written for a wrong command line or a test without a target, which say nothing about
    the scenario, or while another run has locked the site.
    """
    marker = item.get_closest_marker("drill")
    is_misuse = isinstance(error, UsageError) and not isinstance(error, ScenarioError)
    has_target = not lacks_target(item) and item.get_closest_marker("skip") is None
    if marker is None or is_misuse or not has_target:
        return []
    drill = item.stash.get(DRILL, None)
    kind = site_kind_of(item)
    clock = drill.site.clock if drill else SystemClock()
    fault = str(marker.kwargs.get("fault", "unknown"))
    targets = tuple(filter(None, [target_of(item)]))
    try:
        options = drill.options if drill else named_options(item, inventory.site, namesakes)
        lock = hold_site_lock(inventory.site, options.scenario, clock, options.leases)
        with (
            lock if kind is SiteKind.REAL else nullcontext(),
            closing(DrillJournal(options.directory, clock)) as journal,
        ):
            begin_entry(inventory, kind, options, fault, targets).write_to(journal)
            refused = error.reasons if isinstance(error, Refusal) else []
            reason = _describe(error)
            DrillEnd(verdict=Verdict.UNPROVEN, not_run=reason, refused=refused).write_to(journal)
    except BlackstartError, OSError, ValueError, TypeError:  # the test has failed in any case
        return []
    observer = drill_observers(item.config, clock, simulated=kind is SiteKind.SIMULATED)
    log = DrillLogWriter(journal, observer, options.directory)
    return [PendingDrill(log, fault, targets, clock, options.leases)]


def _describe(error: BaseException) -> str:
    if isinstance(error, BlackstartError):
        return str(error)
    judgement = judge_error(error, "")
    return ": ".join((*judgement.evidence[:1], judgement.reason))
