"""Samples of a host's memory during a drill that fills it, and their summary."""

from pydantic import BaseModel, ConfigDict


class _MemoryRecordBase(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid")


class MemorySample(_MemoryRecordBase):
    """One reading; ``at`` is when it arrived, in seconds on the drill's clock.

    ``pressure`` is the percentage of the time since the previous sample in which some process was
    waiting for memory, or ``None`` if the kernel has no /proc/pressure/memory.
    """

    at: float
    available_mib: int
    pressure: float | None = None


class MemorySeries(_MemoryRecordBase):
    """The samples of one host, requested every ``period_s`` seconds until ``ended_at``."""

    host: str
    period_s: float
    ended_at: float
    samples: tuple[MemorySample, ...]


class MetricBeforeAndDuring(_MemoryRecordBase):
    """The worst value before and during the fault; ``None`` if there was no sample."""

    before: float | None = None
    during: float | None = None


class MemoryPressureImpact(_MemoryRecordBase):
    """How a shortage of memory affected a host and its users.

    Attributes:
        probe: The probe of the host with the slowest response during the fault.
        requests: How many requests all of the host's probes sent during the fault.
        unsampled_s: The longest gap in the memory samples during the fault; 0 if there was none.
    """

    host: str
    available_mib: MetricBeforeAndDuring
    pressure: MetricBeforeAndDuring
    probe: str
    response_s: MetricBeforeAndDuring
    requests: int
    failed_requests: int
    unsampled_s: float

    def describe(self) -> str:
        """Return one line with the worst values before and during the fault."""
        return f"{self.describe_memory()}; {self.describe_requests()}"

    def describe_memory(self) -> str:
        """Return the least available memory and the highest pressure, before and in the fault."""
        parts = [f"available {_format_change(self.available_mib, '{:.0f} MiB')}"]
        if self.pressure == MetricBeforeAndDuring():
            parts.append("pressure not reported")
        else:
            parts.append(f"pressure {_format_change(self.pressure, '{:.0f}%')}")
        if self.unsampled_s:
            parts.append(f"no sample for {self.unsampled_s:.0f} s")
        return f"{self.host} at worst: {'; '.join(parts)}"

    def describe_requests(self) -> str:
        """Return how many of the probes' requests failed, and how much slower they became."""
        failed = f"{self.failed_requests} of {self.requests} requests failed"
        change = _format_change(self.response_s, "{:.0f} ms", scale=1000)
        return f"{failed}; slowest response {change} ({self.probe})" if self.probe else failed


def _format_change(values: MetricBeforeAndDuring, template: str, scale: float = 1) -> str:
    return " -> ".join(
        "unknown" if value is None else template.format(value * scale)
        for value in (values.before, values.during)
    )
