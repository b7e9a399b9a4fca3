"""A loss that several nodes see is reported once."""

from datetime import date

from blackstart.drills.invariants.came_back import HostStatesAroundFault, judge_hosts
from blackstart.model.results.verdict import Verdict
from blackstart.verify.verification.neighbours import without_repeated_losses
from blackstart.verify.verification.observation import HostObservation, came_back_finding
from tests.support.invariants.drill_evidence import site
from tests.support.states.kubernetes_cluster import Cluster


def test_drill_reports_a_cordoned_node_for_only_one_of_two_servers():
    cluster = Cluster()
    before = cluster.read()
    cluster.add_node("home", unschedulable=True)
    record = HostStatesAroundFault(before, cluster.read(before))
    first, second = (
        results for results, _ in judge_hosts(site(), {"a1": record, "a2": record}, date.min)
    )
    assert ([judgement.verdict for judgement in first], second) == ([Verdict.FAIL], [])


def test_verify_keeps_one_finding_for_all_nodes_and_each_hosts_own():
    def observed(host):
        paths = (f"hosts/{host}/{item}" for item in ("workloads/node/b", "units/k3s.service"))
        findings = (came_back_finding(host, Verdict.FAIL, "lost", path=path) for path in paths)
        return HostObservation.model_construct(findings=tuple(findings))

    hosts = without_repeated_losses({host: observed(host) for host in "ab"})
    assert [finding.touches for finding in hosts["a"].findings] == [("b",), ()]
    assert [finding.path for finding in hosts["b"].findings] == ["hosts/b/units/k3s.service"]
