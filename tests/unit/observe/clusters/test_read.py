"""Reading the views of a site's machines."""

import re
import subprocess

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import Unreachable
from blackstart.model.site.compare_options import Comparing
from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.read import ClusterReportReader
from blackstart.observe.clusters.rules import MemberLossOutcome, rulings_for
from blackstart.observe.clusters.script import ABSENT, cluster_sections, parse_view
from tests.support.states.cluster_views import CONFIG, FLOATING, INVENTORY


def output(*, holds):
    lines = ["daemon running", "hostname x", *(f"config {line}" for line in CONFIG.splitlines())]
    return "\n".join([*lines, *([f"address {FLOATING}"] if holds else [])])


class Runner:
    """Hosts whose ``keepalived`` section gives these answers in turn; the last one repeats."""

    def __init__(self, **answers):
        self.answers, self.reads = answers, []

    def run(self, host, _command, *, stdin, timeout_s):
        self.reads.append(host)
        answers = self.answers.get(host, [ABSENT])
        answer = answers[min(self.reads.count(host), len(answers)) - 1]
        if isinstance(answer, Exception):
            raise answer
        mark, text = re.search(r"^mark='?(@@\w+)", stdin)[1], ""
        for name in re.findall(r"\nbegin (\w+)\n", stdin):
            own = answer if name == "keepalived" else ABSENT
            status, own = (own, "") if isinstance(own, int) else (0, own)
            text += f"{mark} begin {name}\n{own}\n\n{mark} end {name} {status}\n"
        return CommandResult(0, text, "")

    def forget(self, host):
        pass


def survey(runner, earlier=()):
    views, known = ClusterReportReader(INVENTORY, runner).survey(earlier=earlier)
    return [each for each in merge(INVENTORY, views, known) if not each.is_within_host]


def test_healthy_site_is_read_once():
    runner = Runner(a=[output(holds=True)], b=[output(holds=False)])

    assert [each.hosts for each in survey(runner)] == [("a", "b")]
    assert sorted(runner.reads) == ["a", "b", "c"]


def test_address_that_moved_between_two_reads_is_not_a_split_brain():
    runner = Runner(a=[output(holds=True), output(holds=False)], b=[output(holds=True)])

    (merged,) = survey(runner)

    assert [holder.host for holder in merged.holders(merged.resources[0])] == ["b"]


def test_earlier_member_is_remembered_only_while_its_host_is_unreachable():
    earlier = survey(Runner(a=[output(holds=True)], b=[output(holds=False)]))

    (with_b,) = survey(Runner(a=[output(holds=True)], b=[Unreachable("b: no route")]), earlier)
    (without_b,) = survey(Runner(a=[output(holds=True)]), earlier)

    assert [each.health for each in with_b.members] == [
        ClusterMemberHealth.HEALTHY,
        ClusterMemberHealth.UNHEALTHY,
    ]
    assert without_b.hosts == ("a",)


@pytest.mark.parametrize("options", [{"requests": False}, {"exclude_ports": (2379,)}])
def test_forbidden_requests_are_not_sent_and_are_a_gap(options):
    sections = cluster_sections({"etcd"}, Comparing(**options))
    (section,) = (each for each in sections if each.name == "etcd")
    output = subprocess.check_output(["sh", "-c", section.line], text=True)
    view = parse_view({"etcd": ScriptSectionOutput(tuple(output.splitlines()))})

    (ruling,) = rulings_for(merge(INVENTORY, {"a": view}), {"a"})

    assert "curl" not in section.line
    assert ruling.outcome is MemberLossOutcome.UNSEEN
    assert ruling.text.endswith("its status needs requests, which are turned off")


@pytest.mark.parametrize(("answer", "error"), [(124, "no answer within"), ("?", "could not parse")])
def test_failed_read_gives_a_cluster_with_an_error(answer, error):
    (merged,) = survey(Runner(a=[answer]))

    assert merged.error.startswith(f"a: {error}")
