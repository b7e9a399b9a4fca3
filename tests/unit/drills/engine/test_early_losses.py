"""A drill reports a certain loss at once, and does not wait for the services that it took down."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.engine.steady_state import RecoveryWaiter
from blackstart.loader.inventory import parse
from blackstart.observe.hoststate.model import ListeningPort, ListeningPorts
from tests.support.drills.logs import log_without_files
from tests.support.drills.state_reader import Host
from tests.support.states.behaviour_states import APP, host
from tests.support.states.comparison_context import SITE
from tests.support.states.subject_cases import unit, units

BUDGET_S = 300
SERVICES = """services:
  app: {host: box, http: "http://192.0.2.10:8100/"}
  other: {host: box, tcp: "192.0.2.10:8200"}
"""
DISABLED = unit("inactive", "dead", file="disabled")


def wait_for_recovery(app, *, next_job_s=3600, others=(), silent=("service/app",)):
    """Return how long the probes were awaited, the notices about losses, and the progress."""

    def state(boot_id, own, listeners):
        parts = units({APP: own, **dict(others)}) | {"ports": ListeningPorts(listeners=listeners)}
        return host({}, boot_id, more={"upcoming": {"next_job_s": next_job_s}}, **parts)

    listener = ListeningPort(program="app", unit=APP, addresses=("0.0.0.0",))
    before, after = state("first", unit(), {"8100/tcp": listener}), state("second", app, {})
    box, notes, progress = Host([200]), [], []
    box.read = lambda baseline=None, **_: after if baseline else before
    site = SimpleNamespace(
        inventory=parse(SITE + SERVICES, "site"),
        clock=box,
        state_readers={"box": box},
        guest_readers={},
        kubernetes_reader=None,
        cluster_views=None,
        twin=False,
        poll_s=1,
    )
    log = log_without_files(lambda text: notes.append((box.now, text)))
    states = DrillHostStates(site, log)
    states.read_baselines()
    probes = SimpleNamespace(
        subjects=lambda: {"node/box", *silent},
        samples=lambda _: (),
        held=lambda name: None if name in silent else box.now,
    )
    find_lost = states.watch_for_losses(BUDGET_S).find_lost
    result = RecoveryWaiter(site, probes, 10, progress.append, find_lost=find_lost).run(BUDGET_S)
    assert result.missing == silent
    waited_s = box.now
    states.wait_until_back({"box": BUDGET_S}, print)
    return waited_s, [note for note in notes if note[1].startswith("lost on")], progress


def test_disabled_unit_is_reported_once_and_its_service_gets_only_the_settle_time():
    waited_s, [(reported_at, text)], _ = wait_for_recovery(DISABLED)
    assert (reported_at, waited_s) == (15, 45)
    assert f"systemctl enable --now {APP}" in text


def test_unrelated_service_keeps_its_budget_and_is_named_alone():
    waited_s, _, progress = wait_for_recovery(DISABLED, silent=("service/app", "service/other"))
    assert waited_s >= BUDGET_S
    assert "waiting for service/other (" in progress[-1]


@pytest.mark.parametrize(
    ("app", "more"),
    [
        pytest.param(unit("activating", "start"), {}, id="starting"),
        pytest.param(DISABLED, {"next_job_s": 0}, id="a cron job may start it"),
        pytest.param(DISABLED, {"others": {"maas-rackd.service": unit()}}, id="MAAS may start it"),
    ],
)
def test_service_that_may_return_keeps_its_budget(app, more):
    waited_s, notices, _ = wait_for_recovery(app, **more)
    assert waited_s >= BUDGET_S
    assert all(reported_at >= BUDGET_S for reported_at, _ in notices)
