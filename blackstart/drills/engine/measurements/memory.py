"""Sample a host's available memory and memory pressure while a drill fills it."""

import re
from contextlib import ExitStack
from dataclasses import dataclass, field

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.faults.memory_fill import UnmountMemoryFillerStep
from blackstart.drills.faults.memory_readings import MEMORY_AND_PRESSURE, parse_memory_use
from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drills.safety.journal_steps import MemorySampled
from blackstart.errors import DriverError
from blackstart.model.outages.memory_samples import MemorySample, MemorySeries
from blackstart.pace import paced

PERIOD_S = 2.0
TIMEOUT_S = paced(120.0)
"""Longer than a host stalls, because a timeout can close the connection that the drill shares."""
_PRESSURE = re.compile(r"^some avg10=([\d.]+) .*total=(\d+)$", re.MULTILINE)


@dataclass
class MemorySampler(Measurement):
    """Samples the host whose memory a plan fills; for any other plan, it does nothing."""

    _samples: list[MemorySample] = field(default_factory=list)
    _stalled_us: int = 0
    _running: ExitStack = field(default_factory=ExitStack)

    def start(self) -> None:
        """Take the first sample now, and the others in the background."""
        if any(isinstance(step, UnmountMemoryFillerStep) for step in self.drill.plan.undo):
            self._sample()
            self._running.callback(self._write)
            self._running.enter_context(self.site.every(PERIOD_S, self._sample))

    def close(self) -> None:
        """Stop sampling, and write the samples to the journal. Later calls do nothing."""
        self._running.close()

    on_probe_wait_end = close

    def _sample(self) -> None:
        host = undo_host(self.drill.plan)
        try:
            result = self.site.runner.run(host, MEMORY_AND_PRESSURE, timeout_s=TIMEOUT_S)
            available_mib = parse_memory_use(host, result.stdout).available_mib
        except DriverError:  # the report shows a gap
            return
        at = self.site.clock.monotonic()
        pressure = None
        if stall := _PRESSURE.search(result.stdout):
            pressure = float(stall[1])
            stalled_us = int(stall[2])
            if self._samples and at > self._samples[-1].at:
                share = (stalled_us - self._stalled_us) / 1e6 / (at - self._samples[-1].at)
                pressure = round(100 * min(max(share, 0.0), 1.0), 1)
            self._stalled_us = stalled_us
        self._samples.append(MemorySample(at=at, available_mib=available_mib, pressure=pressure))

    def _write(self) -> None:
        series = MemorySeries(
            host=undo_host(self.drill.plan),
            period_s=PERIOD_S,
            ended_at=self.site.clock.monotonic(),
            samples=tuple(self._samples),
        )
        MemorySampled(series=series).write_to(self.log)
