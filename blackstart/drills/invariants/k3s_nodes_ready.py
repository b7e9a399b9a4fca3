"""The ``nodes-ready`` invariant: every k3s node and API server is ready at its old address.

A node whose address changed is not usable. Its peers connect to the address with which it joined,
and reject its certificate at any other.
"""

from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector, nothing_to_judge
from blackstart.model.results.verdict import Judgement
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.k3s_facts import K3sNode, K3sServer
from blackstart.model.values.observed import Observed
from blackstart.observe.clusters.compare import compare_cluster
from blackstart.observe.clusters.kinds import etcd

CLUSTER = "k3s"


@dataclass(frozen=True, slots=True)
class K3sNodesReadyInvariant:
    """Checks the k3s cluster's nodes and each declared k3s server."""

    name: str = "nodes-ready"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement for all k3s nodes together, and one for each server."""
        k3s = evidence.inventory.k3s
        if k3s is None:
            site = evidence.inventory.site
            return nothing_to_judge(self.name, site, "the inventory declares no k3s")
        servers = (self._judge_server(evidence, name) for name in k3s.servers)
        return (self._judge_nodes(evidence), *servers)

    def _judge_nodes(self, evidence: DrillEvidence) -> Judgement:
        findings = TargetFindingCollector(self.name, CLUSTER)
        was = findings.before(_k3s_nodes(evidence.before), "the k3s node list")
        seen = _k3s_nodes(evidence.after)
        now = findings.after(seen, "the k3s node list")
        if was is not None:
            self._check_ready_before(findings, was)
        if was is not None and now is not None and seen is not None:
            for node in was:
                self._check_node(findings, node, now, seen.source)
        return findings.judgement(
            f"{len(was or ())} k3s nodes are ready and have kept their addresses"
        )

    def _check_ready_before(
        self, findings: TargetFindingCollector, was: tuple[K3sNode, ...]
    ) -> None:
        if not was:
            findings.record_preexisting_problem("the cluster had no node before the fault")
        for node in was:
            if not node.ready:
                findings.record_preexisting_problem(
                    f"{node.name} was not ready before the fault: {node.why}"
                )

    def _check_node(
        self,
        findings: TargetFindingCollector,
        was: K3sNode,
        after: tuple[K3sNode, ...],
        source: str,
    ) -> None:
        now = next((node for node in after if node.name == was.name), None)
        if now is None:
            findings.failed(f"{was.name} has left the k3s cluster ({source})")
        elif not now.ready:
            findings.failed(f"{now.name} is not ready: {now.why} ({source})")
        elif now.addresses != was.addresses:
            findings.failed(
                f"k3s lists {now.name} at {_format_list(now.addresses)} ({source}); before the "
                "fault it "
                f"was at {_format_list(was.addresses)}"
            )

    def _judge_server(self, evidence: DrillEvidence, name: str) -> Judgement:
        findings = TargetFindingCollector(self.name, name)
        before, after = _server_facts(evidence.before, name), _server_facts(evidence.after, name)
        failed = findings.before(before.failing if before else None, f"the readiness of {name}")
        if failed:
            findings.record_preexisting_problem(
                f"{name} was not ready before the fault: {_format_list(failed)}"
            )
        fails = findings.after(after.failing if after else None, f"the readiness of {name}")
        if fails is not None and (problem := _new_etcd_problem(evidence, name)):
            findings.failed(problem)
            fails = tuple(check for check in fails if not check.startswith(etcd.NAME))
        if fails and after is not None:
            findings.failed(f"{name} is not ready: {_format_list(fails)} ({after.failing.source})")
        verified = findings.after(after.verified if after else None, f"the certificate of {name}")
        if verified is False and after is not None:
            findings.failed(
                f"the certificate of {name} failed verification ({after.verified.source})"
            )
        return findings.judgement("the k3s API server is ready and its certificate is valid")


def _new_etcd_problem(evidence: DrillEvidence, server: str) -> str:
    """Return what the comparison of clusters reports about a server's etcd member."""
    before = etcd.k3s_cluster(evidence.inventory, evidence.before)
    after = etcd.k3s_cluster(evidence.inventory, evidence.after)
    if before is None or after is None:
        return ""
    damage = compare_cluster(before, [after]).damage
    return "; ".join(item.text for item in damage if item.member and item.member.name == server)


def _k3s_nodes(facts: SiteFacts) -> Observed[tuple[K3sNode, ...]] | None:
    return facts.k3s.nodes if facts.k3s is not None else None


def _server_facts(facts: SiteFacts, server: str) -> K3sServer | None:
    return facts.k3s.servers.get(server) if facts.k3s is not None else None


def _format_list(items: tuple[str, ...]) -> str:
    return ", ".join(items) or "no address"


def k3s_nodes_ready() -> K3sNodesReadyInvariant:
    """Require that every k3s node is ready at its old address, and every API server is ready."""
    return K3sNodesReadyInvariant()
