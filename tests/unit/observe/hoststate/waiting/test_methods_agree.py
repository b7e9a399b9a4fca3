"""Every method gives the same verdict for the same recovery, on a virtual clock."""

import random
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from types import SimpleNamespace

import pytest

from blackstart.copies.rehearsal import copy_state
from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.model.results.verdict import worst
from blackstart.model.site.inventory import Guest, Inventory
from blackstart.model.snapshots.cluster import (
    ClusterMemberHealth,
    ClusterReportOrigin,
    HostClusters,
)
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.diagnosing.assessment import assess_in_place
from blackstart.observe.hoststate.model import OsVersion, SystemdState, SystemdUnit
from blackstart.observe.hoststate.waiting.waiter import LoginLost
from blackstart.predict.upgrades.collect_states import _read_after_upgrade
from blackstart.predict.upgrades.comparison import comparison_findings
from blackstart.verify.verification import reboots
from blackstart.verify.verification.current_boot import CurrentBoot
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.stored_states import HostStateSnapshot, StoredHostRecord
from tests.support.copies.scripted_twin import (
    ScriptedTwin,
    run,  # noqa: F401
)
from tests.support.copies.twin_states import SITE, snapshot
from tests.support.drills.logs import log_without_files
from tests.support.states.came_back import judge_host
from tests.support.states.cluster_views import LEADER, cluster, member

BOOTED, TODAY, BUDGET_S = datetime(2030, 1, 1, tzinfo=UTC), date(2030, 1, 1), 180
LIMITS = {"hold": "60s", "settle": "60s"}
NODE = SITE["nodes"]["nas"] | {"boot_budget": f"{BUDGET_S}s"}
INVENTORY = Inventory.model_validate(SITE | LIMITS | {"nodes": {"nas": NODE}})
NAMES = ("a.service", "b.service")


def unit(active="active", sub="running", **more):
    return SystemdUnit(active=active, sub=sub, file="enabled", **more)


@dataclass
class Service:
    """A service that starts at ``start_s``, and has ``crashes`` runs of ``run_s`` each."""

    start_s: int = 0
    run_s: int = 1
    crashes: int = 0
    end: str = "restart"
    waits_as: str = "inactive"

    def at(self, seconds):
        age_s = int(seconds) - self.start_s
        crashes = min(age_s // self.run_s, self.crashes)
        if age_s < 0:
            return unit(self.waits_as, "dead")
        if crashes and self.end in ("failed", "inactive"):
            return unit(self.end, "dead", age_s=age_s, ended_s=age_s - self.run_s)
        counted = crashes if self.end == "restart" else 0
        return unit(age_s=age_s - crashes * self.run_s, restarts=counted)


def host_state(units, boot_id, age_s):
    system = OsVersion(kernel="6.1.0", boot_id=boot_id)
    units = SystemdState(state="running", units=dict(zip(NAMES, units, strict=True)), age_s=age_s)
    found = snapshot(listeners={}, system=system)
    return found.model_copy(update={"units": Observed(source="test", value=units)})


BEFORE = host_state([unit(age_s=900_000)] * 2, "old", 900_000)


class Host:
    """The host since its boot, with its reader, its runner and the clock."""

    host = "nas"

    def __init__(self, services, login_ends_s=9999):
        self.services, self.login_ends_s, self.now, self.retries = services, login_ends_s, 0.0, 0
        self.runner = self.clock = self
        self.inventory, self.latest_baseline = INVENTORY, BEFORE
        self.state_readers, self.guest_readers = {"nas": self}, {}
        self.kubernetes_reader = None
        self.cluster_views = None

    def state_at(self, seconds):
        if seconds >= self.login_ends_s:
            raise Unreachable("nas: connection refused")
        return host_state([service.at(seconds) for service in self.services], "new", int(seconds))

    def read(self, baseline=None, *, last=False):
        if baseline is None:
            return BEFORE
        self.retries += last
        self.sleep(1)
        return self.state_at(self.now - 1)

    def read_baseline(self, first=None):
        self.now = 0.0
        return BEFORE

    def run(self, *_, **__):
        return CommandResult(1, "", "")

    def sleep(self, seconds):
        self.now += seconds

    def monotonic(self):
        return self.now

    forget, wall = run, monotonic


def drill(host, _monkeypatch):
    states = DrillHostStates(host, log_without_files())
    states.read_baselines()
    states.wait_until_back({"nas": BUDGET_S}, host.run)
    judgements, _ = judge_host(INVENTORY, "nas", states.records["nas"], TODAY)
    return worst(judgement.verdict for judgement in judgements)


def after_reboot(host, monkeypatch, option="is_awaited"):
    for name, value in {
        "datetime": SimpleNamespace(now=lambda _: BOOTED + timedelta(seconds=host.now)),
        "time": host,
        "read_boot": lambda *_: CurrentBoot("new", BOOTED),
        "read_previous_boot": lambda *_: PreviousBoot(),
    }.items():
        monkeypatch.setattr(reboots, name, value)
    memory = StoredHostRecord(latest=HostStateSnapshot(at=BOOTED, boot_id="old", state=BEFORE))
    seen = reboots.HostObserver(INVENTORY, host, **{option: True}).observe(memory, BEFORE)
    return worst(finding.verdict for finding in seen.findings)


def watch(host, monkeypatch):
    return after_reboot(host, monkeypatch, "is_unattended")


def after_upgrade(host, _monkeypatch):
    after, _ = _read_after_upgrade(host, host, BEFORE, host.run)
    result = assess_in_place(INVENTORY, "nas", BEFORE, after, TODAY)
    return worst(finding.verdict for finding in comparison_findings(result, (), "verify"))


def rehearsal(host, monkeypatch):
    monkeypatch.setattr(copy_state, "HostStateReader", lambda *_: host)
    guest = Guest.model_construct(budget=BUDGET_S, address="192.0.2.10", node="a", mac="")
    host.inventory = INVENTORY.model_copy(update={"guests": {"nas": guest}})
    point = SimpleNamespace(guest="nas", made_at=0, left_out=())
    shell = SimpleNamespace(
        copy=SimpleNamespace(point=point, tool="pct"), guest_runner=host, run=host.run
    )
    comparison = copy_state.RestoredGuestComparer(host, shell)
    while not comparison.is_done:
        comparison.poll("")
        host.sleep(1)
    result = comparison.result
    return "fail" if result.failed else "unproven" if result.unproven else "pass"


@pytest.fixture
def verdicts(monkeypatch, run):  # noqa: F811
    def judge(*services):
        found = {}
        for method in (drill, after_reboot, watch, after_upgrade, rehearsal):
            found[method.__name__] = method(host := Host(services), monkeypatch)
            assert host.retries <= 1, f"{method.__name__} repeats refused requests"
        _, findings = run(ScriptedTwin(Host(services).state_at), BEFORE, **LIMITS)
        critical = (finding.verdict for finding in findings if finding.severity == "critical")
        return found | {"twin": worst(critical)}

    return judge


def random_service(draw):
    """Return a service, and whether it recovers. No event is within a poll of a limit."""
    start_s, run_s = draw.choice([0, draw.randint(1, 60)]), draw.randint(5, 50)
    if draw.random() < 0.65:
        late = Service(draw.randint(0, 150), waits_as=draw.choice(["inactive", "activating"]))
        stumbles = Service(start_s, draw.randint(1, 12), draw.randint(1, 7))
        return draw.choice([Service(), late, stumbles]), True
    end = draw.choice(["failed", "inactive", "restart", "recreate", "never starts"])
    return Service(9999 if end == "never starts" else start_s, run_s, 9999, end), False


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("seed", range(40))
def test_drill_verify_and_twin_give_the_correct_verdict_for_a_random_recovery_timeline(
    verdicts, seed
):
    draw = random.Random(seed)
    services, recovered = zip(random_service(draw), random_service(draw), strict=True)
    found = verdicts(*services)
    assert found == dict.fromkeys(found, "pass" if all(recovered) else "fail"), services


@pytest.mark.extended
@pytest.mark.parametrize(
    ("service", "verdict"),
    [(Service(0, 20, 1, "failed"), "fail"), (Service(40), "pass"), (Service(0, 45, 999), "fail")],
    ids=["crashes after 20 s", "starts after 40 s", "restarts every 45 s"],
)
def test_drill_verify_and_twin_agree_on_a_late_crash_a_late_start_and_a_slow_restart_loop(
    verdicts, service, verdict
):
    assert {*verdicts(service, Service()).values()} == {verdict}


@pytest.mark.extended
def test_service_still_starting_at_the_deadline_fails_a_drill_but_is_unproven_in_a_twin(verdicts):
    assert verdicts(Service(9999, waits_as="activating"), Service()) == {
        **dict.fromkeys(["drill", "after_reboot", "watch"], "fail"),
        **dict.fromkeys(["after_upgrade", "rehearsal", "twin"], "unproven"),
    }


def test_host_never_passes_if_its_ssh_login_is_lost_during_the_stability_period(monkeypatch):
    def judge(method):
        return method(Host([Service()] * 2, login_ends_s=20), monkeypatch)

    assert (judge(drill), judge(rehearsal)) == ("fail", "unproven")
    for method in (after_reboot, watch, after_upgrade):
        with pytest.raises(LoginLost, match="connection refused"):
            judge(method)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("method", [drill, after_reboot, watch, after_upgrade, rehearsal])
def test_recovery_wait_passes_at_once_for_stable_services_and_fails_after_60s_if_one_exited(
    method, monkeypatch
):
    healthy = Host([Service(-900)] * 2)
    exited = Host([Service(-900), Service(-900, 5, 1, "inactive")])
    assert (method(healthy, monkeypatch), method(exited, monkeypatch)) == ("pass", "fail")
    assert healthy.now <= 2
    assert 60 <= exited.now <= 65


class ClusterHost(Host):
    """A healthy host, whose cluster is ``timeline(seconds)`` and was ``timeline(None)``."""

    def __init__(self, timeline):
        super().__init__([Service()] * 2)
        self.timeline = timeline

    def read(self, baseline=None, *, last=False):
        seconds = None if baseline is None else self.now
        return with_cluster(super().read(baseline, last=last), self.timeline(seconds))

    def read_baseline(self, first=None):
        return with_cluster(super().read_baseline(first), self.timeline(None))


def with_cluster(state, merged):
    merged = merged.model_copy(update={"viewers": (ClusterReportOrigin(name="nas"),)})
    value = HostClusters(machines=("nas",), clusters=(merged,))
    return state.model_copy(update={"clusters": Observed(source="test", value=value)})


def pair(*leaders, health=ClusterMemberHealth.HEALTHY):
    nas, other = ({"holds": ("leader",) * (name in leaders)} for name in ("nas", "other"))
    return cluster(member("nas", health, **nas), member("other", **other), resources=(LEADER,))


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("method", [drill, after_reboot, watch, after_upgrade])
@pytest.mark.parametrize(
    ("after", "verdict"),
    [
        (lambda _: pair("other"), "pass"),
        (lambda _: pair("nas", "other"), "fail"),
        (
            lambda at: pair(
                "other",
                health=ClusterMemberHealth.RECOVERING if at < 150 else ClusterMemberHealth.HEALTHY,
            ),
            "pass",
        ),
        (lambda _: pair("other", health=ClusterMemberHealth.RECOVERING), "unproven"),
    ],
    ids=["failover", "split brain", "replica catches up", "replica never catches up"],
)
def test_methods_agree_on_the_recovery_of_a_cluster(method, after, verdict, monkeypatch):
    host = ClusterHost(lambda at: pair("nas") if at is None else after(at))
    monkeypatch.setitem(globals(), "BEFORE", host.read())

    assert method(host, monkeypatch) == verdict
