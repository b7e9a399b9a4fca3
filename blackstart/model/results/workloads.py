"""What a drill's workloads have measured: lost writes and failed requests."""

from collections.abc import Iterator
from typing import Literal

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import Record

SUBJECT = "workload/"
"""With a workload's name, the subject of its samples."""
DATA_SURVIVES, WRITES_RESUME = "data-survives", "writes-resume"
REQUESTS_SUCCEED = "requests-succeed"
INVARIANTS = (DATA_SURVIVES, WRITES_RESUME, REQUESTS_SUCCEED)
"""The names of the judgements. Their target is the workload's name."""
FIGURES = {
    "acknowledged_writes": "acknowledged writes",
    "lost_writes": "lost writes",
    "data_loss_seconds": "seconds of lost writes",
    "requests": "requests",
    "failed_requests": "failed requests",
    "outage_seconds": "outage in seconds (upper bound)",
}
"""The name of each figure in JUnit and the metrics, with its meaning."""


class DataLoss(Record):
    """The acknowledged writes that a final read did not return.

    Attributes:
        seconds: The time from the oldest lost write to the fault, or to the newest lost write.
        span: When those two were acknowledged, on the drill's clock; ``None`` without a loss.
    """

    acknowledged: int
    lost: int = 0
    seconds: float = 0.0
    span: tuple[float, float] | None = None


class WorkloadResult(Record):
    """The result of one workload.

    Attributes:
        text: The result in a phrase, such as "30 of 515 writes lost".
        calls: The number of calls that have a result, of which ``failed`` raised or timed out.
        outage_s: The upper bound of all outages; ``None`` if the workload did not recover.
        data: What a write workload has lost; ``None`` if that was not measured.
    """

    name: str
    kind: Literal["writes", "requests"]
    verdict: Verdict
    text: str
    calls: int
    failed: int
    outage_s: float | None
    data: DataLoss | None = None

    def __str__(self) -> str:
        return f"{self.name}: {self.text}"

    @property
    def harm(self) -> tuple[str, int] | None:
        """The figure that trends show: the lost writes or the failed requests, if measured."""
        if self.kind == "requests":
            return "failed requests", self.failed
        return None if self.data is None else ("lost writes", self.data.lost)

    def figures(self) -> Iterator[tuple[str, float]]:
        """Yield the name and value of each of the ``FIGURES`` that was measured."""
        if self.data is not None:
            yield "acknowledged_writes", self.data.acknowledged
            yield "lost_writes", self.data.lost
            yield "data_loss_seconds", self.data.seconds
        if self.kind == "requests":
            yield "requests", self.calls
            yield "failed_requests", self.failed
        if self.outage_s is not None:
            yield "outage_seconds", self.outage_s
