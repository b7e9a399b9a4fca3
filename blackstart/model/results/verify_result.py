"""The result of one run of ``verify``, as its readers parse it from JSON."""

from collections.abc import Iterable
from typing import Any, Literal

from pydantic import AwareDatetime, ConfigDict, Field, field_validator

from blackstart.model.outages.service_outages import HostOutages
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.finding import Finding
from blackstart.model.results.fix_record import FIX_DATA
from blackstart.model.results.monitor_results import MonitoringComparison
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import Record

RESULT_FORMAT = 2
"""Format 1 has no ``format`` key. Its fixes are only text, and may be withdrawn."""
VERDICTS = {"go": Verdict.PASS, "no-go": Verdict.FAIL, "unproven": Verdict.UNPROVEN}


class ObservedBoot(Record):
    """A real reboot of a host, judged against the state that an earlier run had kept.

    Attributes:
        state_at: When that state was read.
        clean: Whether an orderly shutdown preceded it; ``None`` if the journal does not say.
        started_later: The services that run, but may have been started by hand after the boot.
        coverage: What came back and what was not compared; ``neighbours`` has that for other hosts.
        accepted: The keys of the losses that the owner has accepted since.
        outages: When each service was back, in seconds since the boot began.
        brief: The part of ``summary`` that the rows and the warnings do not repeat.
        warnings: The differences that may be intended, with one entry for each service.
        drill: The drill that caused it, if one did.
    """

    host: str
    boot_id: str
    at: AwareDatetime
    state_at: AwareDatetime
    verdict: Verdict
    summary: str
    clean: bool | None = None
    started_later: tuple[str, ...] = ()
    coverage: ComparisonCoverage = Field(default_factory=ComparisonCoverage)
    neighbours: dict[str, ComparisonCoverage] = Field(default_factory=dict)
    accepted: tuple[str, ...] = ()
    outages: HostOutages | None = None
    brief: str = ""
    warnings: tuple[str, ...] = ()
    drill: str = ""
    monitors: MonitoringComparison | None = Field(
        default=None, exclude_if=lambda value: value is None
    )

    def with_accepted(self, keys: Iterable[str]) -> ObservedBoot:
        """Return this boot with more accepted losses. Its verdict stays."""
        return self.model_copy(update={"accepted": tuple(dict.fromkeys((*self.accepted, *keys)))})


class NodeLossImpact(Record):
    """What a cluster would do without one node. ``outcome`` is a ``MemberLossOutcome`` value."""

    host: str
    outcome: str
    reason: str


class ClusterStatus(Record):
    """A cluster, and what the loss of each node that carries a member would do to it."""

    name: str
    title: str
    without: tuple[NodeLossImpact, ...]


class VerifyResult(Record):
    """A decision with its findings, the most urgent first. Other keys of the JSON are kept.

    ``began_at`` is when the run started to read the site; results of earlier versions lack it.
    """

    model_config = ConfigDict(extra="allow")

    format: int = Field(default=RESULT_FORMAT, ge=1, le=RESULT_FORMAT)
    act: str | None
    taken_at: AwareDatetime
    began_at: AwareDatetime | None = None
    decision: Literal["go", "no-go", "unproven"]
    findings: tuple[Finding, ...] = ()
    twins: dict[str, dict[str, Any]] = Field(default_factory=dict)
    clusters: tuple[ClusterStatus, ...] = ()

    @field_validator("findings", mode="before")
    @classmethod
    def _drop_derived_keys(cls, findings: object) -> object:
        if not isinstance(findings, list):
            return findings
        known = {*Finding.model_fields, FIX_DATA}
        return [
            {key: it[key] for key in known & it.keys()} if isinstance(it, dict) else it
            for it in findings
        ]

    @property
    def verdict(self) -> Verdict:
        """The decision as a verdict."""
        return VERDICTS[self.decision]

    @property
    def booted(self) -> frozenset[str]:
        """The hosts whose twin was booted."""
        return frozenset(host for host, twin in self.twins.items() if twin.get("boots"))
