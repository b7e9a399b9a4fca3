"""A drill reads a host again until it is back, or until its budget has passed."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.engine.judging import InvariantEvaluator
from blackstart.errors import Unreachable
from blackstart.loader.inventory import parse
from blackstart.model.results.verdict import Verdict
from tests.support.drills.logs import log_without_files
from tests.support.drills.state_reader import Host
from tests.support.states.came_back import judge_host
from tests.support.states.comparison_context import SITE, TODAY
from tests.support.states.file_system_errors import CLEAN, errors
from tests.support.states.file_system_errors import read as read_mounts
from tests.support.states.host_states import page, state


@pytest.mark.parametrize(
    ("statuses", "verdict"),
    [
        ([200], Verdict.PASS),
        ([503, 503, 503, 200], Verdict.PASS),
        ([502], Verdict.FAIL),
        ([503, 200, 502], Verdict.FAIL),
        ([200, 502], Verdict.FAIL),
    ],
    ids=["healthy", "warms up", "broken", "answers only once", "fails within the hold time"],
)
def test_http_error_after_a_fault_fails_only_if_it_persists_until_the_recovery_deadline(
    statuses, verdict
):
    host, inventory = Host(statuses), parse(SITE, "site")
    site = SimpleNamespace(
        inventory=inventory,
        clock=host,
        state_readers={"box": host},
        guest_readers={},
        kubernetes_reader=None,
        cluster_views=None,
    )
    states = DrillHostStates(site, log_without_files())
    states.read_baselines()
    awaited = []
    states.wait_until_back({"box": 300}, awaited.append)
    assert any(text.startswith("nginx.service on box (") for text in awaited) is (statuses != [200])
    (result,), _ = judge_host(inventory, "box", states.records["box"], TODAY)
    assert result.verdict is verdict
    assert (host.now >= 300) is (verdict is Verdict.FAIL)


@pytest.mark.parametrize(("line", "failures"), [(errors(), 1), (CLEAN, 0)])
def test_drill_that_ends_early_reports_a_damaged_file_system_and_nothing_else(line, failures):
    host = Host([200])
    after = read_mounts(line).model_copy(update={"answers": state(**page(503)).answers})
    before = read_mounts(CLEAN).model_copy(update={"answers": state(**page(200)).answers})
    host.read = lambda baseline=None, **_: after if baseline else before
    site = SimpleNamespace(
        inventory=parse(SITE, "site"),
        clock=host,
        state_readers={"box": host},
        guest_readers={},
        kubernetes_reader=None,
        cluster_views=None,
    )
    reported = []
    log = log_without_files(verdicts=[], record_judgement=reported.append)
    states = DrillHostStates(site, log)
    states.read_baselines()
    InvariantEvaluator(site, log).judge_hosts_after_early_end(states)
    assert [item.verdict for item in reported] == [Verdict.FAIL] * failures
    assert all("/srv/ledger" in item.reason and "e2fsck" in item.reason for item in reported)


@pytest.mark.parametrize(("changed", "verdicts"), [((), []), (("box",), [Verdict.UNPROVEN])])
def test_unreadable_guest_is_unproven_only_if_the_fault_changes_it(changed, verdicts):
    def read(*_, **__):
        raise Unreachable("box: its node cannot run a command in this guest")

    guest, inventory = Host([200]), parse(SITE, "site")
    guest.read = read
    site = SimpleNamespace(
        inventory=inventory,
        clock=guest,
        state_readers={},
        guest_readers={"box": guest},
        kubernetes_reader=None,
        cluster_views=None,
    )
    states = DrillHostStates(site, log_without_files())
    states.read_baselines(changed=changed)
    results, _ = judge_host(inventory, "box", states.records["box"], TODAY)
    assert [result.verdict for result in results] == verdicts
