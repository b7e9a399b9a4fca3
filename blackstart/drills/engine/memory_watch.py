"""Sample a host's available memory and memory pressure while a drill fills it."""

from __future__ import annotations

import re
from contextlib import ExitStack

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.memory_fill import UnmountMemoryFillerStep
from blackstart.drills.faults.memory_readings import MEMORY_AND_PRESSURE, parse_memory_use
from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.outages.memory_samples import STEP, MemorySample, MemorySeries
from blackstart.pace import paced

PERIOD_S = 2.0
TIMEOUT_S = paced(120.0)
"""Longer than a host stalls, because a timeout can close the connection that the drill shares."""
_PRESSURE = re.compile(r"^some avg10=([\d.]+) .*total=(\d+)$", re.MULTILINE)


class MemorySampler:
    """Samples the host whose memory a plan fills; for any other plan, it does nothing."""

    def __init__(self, site: SiteDrivers, plan: FaultPlan, log: DrillLogWriter) -> None:
        self._site, self._log, self._host = site, log, undo_host(plan)
        self._fills_memory = any(
            isinstance(action, UnmountMemoryFillerStep) for action in plan.undo
        )
        self._samples: list[MemorySample] = []
        self._stalled_us = 0
        self._running = ExitStack()

    def start(self) -> None:
        """Take the first sample now, and the others in the background."""
        if self._fills_memory:
            self._sample()
            self._running.callback(self._write)
            self._running.enter_context(self._site.every(PERIOD_S, self._sample))

    def stop(self) -> None:
        """Stop sampling, and write the samples to the journal. Later calls do nothing."""
        self._running.close()

    def _sample(self) -> None:
        try:
            result = self._site.runner.run(self._host, MEMORY_AND_PRESSURE, timeout_s=TIMEOUT_S)
            available_mib = parse_memory_use(self._host, result.stdout).available_mib
        except DriverError:  # the report shows a gap
            return
        at, pressure = self._site.clock.monotonic(), None
        if stall := _PRESSURE.search(result.stdout):
            pressure, stalled_us = float(stall[1]), int(stall[2])
            if self._samples and at > self._samples[-1].at:
                share = (stalled_us - self._stalled_us) / 1e6 / (at - self._samples[-1].at)
                pressure = round(100 * min(max(share, 0.0), 1.0), 1)
            self._stalled_us = stalled_us
        self._samples.append(MemorySample(at=at, available_mib=available_mib, pressure=pressure))

    def _write(self) -> None:
        series = MemorySeries(
            host=self._host,
            period_s=PERIOD_S,
            ended_at=self._site.clock.monotonic(),
            samples=tuple(self._samples),
        )
        self._log.write(STEP, **series.model_dump(mode="json"))
