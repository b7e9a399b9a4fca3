"""A failure states its onset on the drill's clock, whatever the host's clock shows."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.fault_windows import clock_offset
from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.loader.inventory import parse
from blackstart.observe.hoststate.model import ContainerState, HostState
from blackstart.observe.hoststate.waiting.waiter import TimestampedHostState
from tests.support.drills.logs import log_without_files
from tests.support.drills.state_reader import Host
from tests.support.states.came_back import judge_host
from tests.support.states.comparison_context import SITE, TODAY
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units

BEGAN_AT, FAILED_AT, ENDED_AT = 10, 40.5, 130
CONTAINERS_DELAY_S = 7


class FailingHost(Host):
    """Loses a unit and a container during the fault. Its clock is ``offset`` ahead."""

    offset = 1_700_000_000

    def read_baseline(self, first):
        return self.read()

    def read(self, baseline=None, **_):
        ended_s = int(self.now - FAILED_AT + 0.5)
        ledger = unit("failed", "failed", ended_s=ended_s) if baseline else unit(age_s=900)
        status = {"status": "exited", "ended_s": ended_s + CONTAINERS_DELAY_S}
        fields = status if baseline else {"status": "running", "age_s": 900}
        player = ContainerState(name="player", image="a", image_id="1", restart="always", **fields)
        built = state(**units({"ledger.service": ledger}), containers={"player": player})
        taken_at = int(self.now + self.offset)
        times = {"taken_at": taken_at, "containers_read_at": taken_at + CONTAINERS_DELAY_S}
        return built.model_copy(update=times)


def failures(reversibility, clock_step_s=0, **fields):
    host, inventory = FailingHost([200]), parse(SITE, "site")
    readers = {
        "state_readers": {"box": host},
        "guest_readers": {},
        "kubernetes_reader": None,
        "cluster_views": None,
    }
    site = SimpleNamespace(inventory=inventory, clock=host, **readers)
    states = DrillHostStates(site, log_without_files())
    states.read_baselines()
    host.now, host.offset = ENDED_AT, host.offset + clock_step_s
    states.record_fault(FaultPlan("nas-stop", "nas", reversibility, (), (), **fields), BEGAN_AT)
    states.wait_until_back({"box": 0}, print)
    return " ".join(j.reason for j in judge_host(inventory, "box", states.records["box"], TODAY)[0])


@pytest.mark.parametrize("clock_step_s", [0, 3600, -3600])
def test_failure_states_how_far_into_the_outage_the_loss_began(clock_step_s):
    text = failures(FaultReversibility.REVERSIBLE, clock_step_s)
    assert "; ledger gave up after 30 s of the outage; inspect: on box: " in text
    assert "; container player gave up after 30 s of the outage; inspect: on box: " in text


@pytest.mark.parametrize("kind", [FaultReversibility.SELF_HEALING, FaultReversibility.IRREVERSIBLE])
def test_fault_that_the_drill_did_not_hold_has_no_onset(kind):
    assert "gave up" not in failures(kind)


def test_slow_login_does_not_move_the_clock_offset():
    slow_read = TimestampedHostState(100, HostState(taken_at=1108), 112)
    assert clock_offset(slow_read, earlier=1000.5) == 1000.5


def test_context_of_the_fault_follows_each_onset_once():
    context = "nas takes 95s to reboot"
    text = failures(FaultReversibility.REVERSIBLE, parameters={"strength": {"context": context}})
    assert text.count(context) == text.count(f" of the outage; {context}; inspect: on box: ") == 2
