"""Forecasts the downtime of a drill from the facts that its guards have already read."""

import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from pydantic import TypeAdapter

from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import SystemClock
from blackstart.errors import Unproven
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.pace import paced
from blackstart.predict.forecast.collect import Boots, calculate_expectation, read_boots
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import ForecastOperation, ForecastScore, PastDrill
from blackstart.predict.graph.builder import BootGraphInputs, boot_inputs
from blackstart.reports.drill.previous_times import past_drills
from blackstart.reports.drill.scoring import score_so_far
from blackstart.runtime.permissions import write_private
lazy from blackstart.observe.collect.snapshots import HOSTS, READINESS, require_snapshots
lazy from blackstart.plugin.gate import planned_snapshots

PAST_BOOTS = "past-boots.json"
"""The file in a drill's directory that stores the past boots used for its forecast."""
BOOTS: TypeAdapter[Boots] = TypeAdapter(Boots)
JOURNALS_S, CALCULATION_S = paced(2.0), paced(3.0)
"""The timeouts for reading the hosts' boot journals and for computing the forecast."""
_OF_THE_RUN: pytest.StashKey[DrillForecaster] = pytest.StashKey()


def inputs_of_a_drill(inventory: Inventory, before: SiteFacts) -> BootGraphInputs:
    """Return the forecast's inputs, without slow-to-read data such as fstab."""
    return boot_inputs(inventory, before, {}, None)


@dataclass
class DrillForecaster:
    """The ``RecoveryForecaster`` for the drills of one pytest run.

    A site on a virtual clock has no boot journals, so no background thread is used for it.
    """

    site: SiteDrivers
    find_snapshots: Callable[[], Mapping[str, Any] | None] = lambda: None
    """Returns the snapshots that a plan has taken already, if there are any."""
    _looks: Mapping[str, Any] | None = None

    @classmethod
    def for_site(cls, config: pytest.Config, site: SiteDrivers) -> DrillForecaster:
        """Return the forecaster for this run and site; tests may use different sites."""
        if _OF_THE_RUN not in config.stash or config.stash[_OF_THE_RUN].site is not site:
            config.stash[_OF_THE_RUN] = cls(site, lambda: planned_snapshots(config))
        return config.stash[_OF_THE_RUN]

    def begin(
        self, terms: DrillOptions, occasion: ForecastOperation, before: SiteFacts
    ) -> Callable[[], ExplainedForecast]:
        """Start reading the hosts' boot journals, and return a function that makes the forecast."""
        inventory, earlier = self.site.inventory, partial(self._past_drills, terms)
        given = inputs_of_a_drill(inventory, before)
        if not isinstance(self.site.clock, SystemClock):
            return partial(
                calculate_expectation, given, occasion, earlier, {}, advise=terms.plan_only
            )
        if terms.plan_only:
            boots = read_boots(self.site, before, occasion)
            whole = self._read_boot_inputs(before) if occasion.nodes_down else None
            return partial(calculate_expectation, whole or given, occasion, earlier, boots)
        read: list[Boots] = []
        reader = threading.Thread(
            target=lambda: read.append(read_boots(self.site, before, occasion)), daemon=True
        )
        reader.start()

        def finish() -> ExplainedForecast:
            reader.join(JOURNALS_S)
            boots = read[0] if read else {}
            if boots:
                with suppress(OSError):
                    write_private(terms.directory / PAST_BOOTS, BOOTS.dump_json(boots))
            return calculate_expectation(
                given, occasion, earlier, boots, advise=False, bound_s=CALCULATION_S
            )

        return finish

    def score(self, directory: Path) -> ForecastScore | None:
        """Score the forecast of the drill in a directory; ``None`` if it cannot be scored."""
        return score_so_far(directory)

    def _past_drills(self, terms: DrillOptions) -> Sequence[PastDrill]:
        """Return the site's past drills; none for a simulated drill, which must be repeatable."""
        return () if self.site.simulated else past_drills(self.site.inventory.site, terms.drills)

    def _read_boot_inputs(self, before: SiteFacts) -> BootGraphInputs | None:
        """Read all inputs of the boot graph, once for all plans; ``None`` if that fails."""
        if self._looks is None:
            try:
                self._looks = self.find_snapshots() or require_snapshots(
                    self.site, (HOSTS, READINESS)
                )
            except Unproven:
                self._looks = {}
        if not self._looks:
            return None
        proxmox = self._looks[READINESS].proxmox if READINESS in self._looks else None
        return boot_inputs(self.site.inventory, before, self._looks[HOSTS], proxmox)
