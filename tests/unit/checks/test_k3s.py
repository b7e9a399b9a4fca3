"""Every check of k3s shown green, red, unproven, and not applicable."""

import json
from pathlib import Path
from typing import Any

import pytest

from blackstart.model.snapshots.facts import Observed
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode, K3sServer
from tests.support.checks.k3s_cases import CONFTEST, cluster, node, seen, server
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import inventory_text
from tests.support.paths import ROOT

WELL = cluster(
    [node("k1", "10.0.0.104"), node("k3s-vm-2", "10.0.0.9")],
    {"k1": server("10.0.0.104"), "10.0.0.9:6443": server("10.0.0.9")},
)


def check(
    pytester: pytest.Pytester, k3s: K3sFacts | None, servers: list[str] | None = None
) -> pytest.RunResult:
    document = json.loads(inventory_text())
    if servers is not None:
        document["k3s"] = {"servers": servers, "token": "env:T", "ca": "file:/etc/ca.pem"}
    pytester.makefile(".yaml", lab=json.dumps(document))
    facts = {"taken_at": 0.0, "k3s": k3s.model_dump(mode="json") if k3s is not None else None}
    pytester.makeconftest(CONFTEST.format(text=json.dumps(facts)))
    source = Path(ROOT / "checks" / "test_k3s.py").read_text()
    pytester.path.joinpath("test_k3s.py").write_text(source)
    return inline_pytest.run(pytester, "--inventory", "lab.yaml", "-rs", "--runxfail")


def test_k3s_checks_pass_for_servers_declared_by_name_or_address(pytester: pytest.Pytester) -> None:
    result = check(pytester, WELL, ["k1", "10.0.0.9:6443"])
    result.assert_outcomes(passed=7)
    assert result.ret == 0


ILL: list[tuple[K3sNode, K3sServer, str]] = [
    (
        node("silent", "10.0.0.1", ready=False, why="NodeStatusUnknown: no news"),
        server("10.0.0.1"),
        "*silent is not ready: NodeStatusUnknown: no news (api nodes); inspect: on 10.0.0.1:6443: "
        "journalctl -u k3s*",
    ),
    (
        node("alone", "10.0.0.2"),
        server("10.0.0.2", failing=seen(("etcd failed",), "readyz alone")),
        "*10.0.0.2:6443 fails these k3s readiness checks: etcd failed (readyz alone)*",
    ),
    (
        node("k1", "10.0.0.220"),
        server("10.0.0.104"),
        "*registered k1 with 10.0.0.220, but the inventory declares 10.0.0.104 (api nodes); *"
        "reserve 10.0.0.104 for the server's MAC*",
    ),
    (
        node("moved", "10.0.0.4"),
        server("10.0.0.4", carried=seen(("10.0.0.221",), "tls moved")),
        "*10.0.0.4:6443's certificate is for 10.0.0.221, not for 10.0.0.4 (tls moved); *reserve*",
    ),
    (
        node("late", "10.0.0.5"),
        server("10.0.0.5", verified=seen(False, "tls late: certificate has expired")),
        "*10.0.0.5:6443's certificate fails verification (tls late: certificate has expired)*",
    ),
]


@pytest.mark.extended
def test_k3s_checks_fail_with_details_and_a_fix_on_misconfigured_servers(
    pytester: pytest.Pytester,
) -> None:
    servers = {"k1" if item[0].name == "k1" else f"{item[1].address}:6443": item[1] for item in ILL}
    lines = [said for _, _, said in ILL]
    servers["10.0.0.6:6443"] = server("10.0.0.6")
    lines.append(
        "*no node named 10.0.0.6:6443 and no node with the address 10.0.0.6 (api nodes: silent, *)*"
    )
    ill = cluster([item[0] for item in ILL], servers)
    result = check(pytester, ill, list(servers))
    # The server without a node fails two of its three checks, every other one of its; and the
    # silent node is missing to the cluster.
    result.assert_outcomes(failed=len(ILL) + 3, passed=2 * len(ILL) + 1)
    assert result.ret == 1
    result.stdout.fnmatch_lines_random(lines)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("ill", "told"),
    [
        (
            {"cordoned": True},
            "*agent is cordoned and accepts no pods (api nodes); *once *: kubectl uncordon agent*",
        ),
        ({"ready": False, "why": "no news"}, "*agent is not ready: no news*or remove it*"),
    ],
)
def test_k3s_check_fails_for_a_cordoned_or_unready_agent_node(
    pytester: pytest.Pytester, ill: dict[str, Any], told: str
) -> None:
    agent = node("agent", "10.0.0.8", **ill)
    nodes = [*(WELL.nodes.value or ()), agent]
    result = check(pytester, cluster(nodes, WELL.servers), ["k1", "10.0.0.9:6443"])
    result.assert_outcomes(passed=6, failed=1)
    result.stdout.fnmatch_lines([told])


def lost(source: str) -> Observed[Any]:
    return Observed[Any](source=source, error="401 Unauthorized")


@pytest.mark.extended
def test_k3s_checks_are_unproven_when_the_api_is_unreadable(pytester: pytest.Pytester) -> None:
    dark = {name: lost(f"{name} of k1") for name in ("failing", "carried", "verified")}
    facts = cluster([], {"k1": server("10.0.0.104", **dark)})
    facts = facts.model_copy(update={"nodes": lost("api nodes")})
    result = check(pytester, facts, ["k1", "10.0.0.9:6443"])
    result.assert_outcomes(failed=7)
    assert result.ret == 3
    result.stdout.fnmatch_lines_random(
        [
            "*api nodes: 401 Unauthorized*",
            "*carried of k1: 401*",
            "*10.0.0.9:6443 was not inspected*",
        ]
    )


@pytest.mark.extended
def test_k3s_checks_are_skipped_without_k3s(pytester: pytest.Pytester) -> None:
    result = check(pytester, None)
    result.assert_outcomes(skipped=4)
    result.stdout.fnmatch_lines(["*declares no k3s server*"])
    assert result.ret == 3, "a run of skips alone proves nothing"
