"""Summarise for the status page which hosts a cluster can lose."""

from dataclasses import dataclass

from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ClusterStatus
from blackstart.observe.clusters.rules import MemberLossOutcome, join_names

_LABELS = {
    MemberLossOutcome.SAFE: "Can lose",
    MemberLossOutcome.DEGRADED: "Cannot lose now",
    MemberLossOutcome.NOT_REDUNDANT: "Stops without",
    MemberLossOutcome.UNSEEN: "Not known for",
    MemberLossOutcome.UNKNOWN: "Unproven for",
}


@dataclass(frozen=True, slots=True)
class ClusterSummary:
    """One cluster's row. It fails only if the cluster has lost redundancy that it should have."""

    title: str
    verdict: Verdict
    lines: tuple[str, ...]


def summarise_cluster(cluster: ClusterStatus) -> ClusterSummary:
    """Return a line for each outcome, with its hosts and, unless it is safe, the first reason."""
    lines = []
    for outcome, label in _LABELS.items():
        if losses := [loss for loss in cluster.without if loss.outcome == outcome]:
            reason = "" if outcome is MemberLossOutcome.SAFE else f" ({losses[0].reason})"
            lines.append(f"{label}: {join_names(loss.host for loss in losses)}{reason}")
    outcomes = {loss.outcome for loss in cluster.without}
    verdict = Verdict.PASS if outcomes == {MemberLossOutcome.SAFE} else Verdict.UNPROVEN
    title = cluster.title.removeprefix("the ")
    return ClusterSummary(
        title, Verdict.FAIL if MemberLossOutcome.DEGRADED in outcomes else verdict, tuple(lines)
    )
