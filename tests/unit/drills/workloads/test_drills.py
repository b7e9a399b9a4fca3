"""Whole drills with workloads and canaries, on a simulated site whose drills count as real."""

import json
import shutil
from contextlib import suppress
from dataclasses import replace

import pytest

from blackstart import guests_boot, reboot
from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drills.engine.context import FaultEnding
from blackstart.drills.engine.measurements.workloads import DrillWorkloads
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.workloads import canary, causes
from blackstart.drills.workloads.canary_scope import affected_canaries
from blackstart.drills.workloads.leftovers import find_leftover_canaries
from blackstart.drivers.base import CommandResult
from blackstart.errors import Refusal, ScenarioError
from blackstart.linux.mounts import parse_mountinfo
from blackstart.model.hosts.durability import UnsafeStorageSetting
from blackstart.model.site.canaries import Canary
from blackstart.practice.simulation.drivers import simulated_site
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.summary import summarise
from tests.support.drills.harness import Harness
from tests.support.drills.workloads import local_stream, use_virtual_clock
from tests.support.hosts.local_runner import ScriptedRunner
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of


class Shop:
    """An application on a1 that is down for 20 s from the injection of the fault."""

    def __init__(self, harness):
        self.harness = harness
        self.orders = {}
        self.lost_s = 0
        self.down_s = 20
        self.lag_s = 0

    @property
    def since_fault_s(self):
        injections = self.harness.journal().of("fault.injecting")
        return self.harness.world.clock.now - injections[0].at if injections else -1

    def view(self):
        if 0 <= self.since_fault_s < self.down_s:
            raise ConnectionRefusedError("the shop is down")

    def place(self, key):
        self.view()
        self.orders[key] = self.harness.world.clock.now

    def list(self):
        self.view()
        if self.since_fault_s < 0:
            return self.orders
        if self.since_fault_s < self.lag_s:
            return []
        fault_at = self.harness.world.clock.now - self.since_fault_s
        return [key for key, at in self.orders.items() if not 0 <= fault_at - at <= self.lost_s]


@pytest.fixture
def storage(tmp_path):
    (tmp_path / "storage").mkdir()
    return tmp_path / "storage"


@pytest.fixture
def harness(tmp_path, monkeypatch):
    use_virtual_clock(monkeypatch)
    world = SimulatedSiteState(small_site(), SimulatedFailures())
    return Harness(tmp_path, world, replace(site_of(world), stream=local_stream))


@pytest.fixture
def shop(harness):
    return Shop(harness)


@pytest.fixture
def with_canary(harness, storage):
    harness.world.inventory.canaries["data"] = Canary.model_construct(host="a1", path=str(storage))


def run(harness, declare=lambda drill: None, body=lambda: None, **options):
    drill = harness.drill(**{"budget_s": 120, **options})
    declare(drill)
    with suppress(DrillFailed, DrillUnproven), drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
        body()
    return summarise(harness.drills / "one")


def verdicts(summary):
    return {item.name: item.verdict for item in summary.invariants if item.target == "orders"}


def test_healthy_workloads_pass_and_count_towards_the_recovery_time(harness, shop):
    shop.down_s = 100

    def declare(drill):
        drill.writes("orders", shop.place, shop.list)
        drill.requests("basket", shop.view, max_outage="2m")

    summary = run(harness, declare)
    orders, basket = summary.workloads
    assert summary.verdict == "pass"
    assert (orders.data.acknowledged, orders.data.lost) == (len(shop.orders), 0)
    assert 90 < basket.failed <= 100 <= basket.outage_s
    assert 100 <= summary.marks.recovered_at - summary.marks.injected_at <= 102


@pytest.mark.extended
@pytest.mark.parametrize(("limit", "verdict"), [("0s", "fail"), ("5s", "fail"), ("10s", "pass")])
def test_lost_writes(harness, shop, limit, verdict):
    shop.lost_s = 8
    summary = run(
        harness, lambda drill: drill.writes("orders", shop.place, shop.list, max_data_loss=limit)
    )
    assert verdicts(summary) == {"data-survives": verdict, "writes-resume": "pass"}
    assert summary.verdict == verdict
    stored = json.loads((harness.drills / "one/writes.json").read_text())["orders"]
    assert {key for key, _, missing in stored if missing} == shop.orders.keys() - shop.list()
    assert sum(missing for *_, missing in stored) == summary.workloads[0].data.lost > 0


@pytest.mark.extended
def test_workload_outlasts_its_limit_so_that_a_total_loss_fails(harness, shop):
    shop.lost_s = 1000
    summary = run(
        harness, lambda drill: drill.writes("orders", shop.place, shop.list, max_data_loss="1m")
    )
    assert summary.verdict == "fail"


@pytest.mark.extended
@pytest.mark.parametrize(("lag_s", "verdict"), [(110, "pass"), (200, "fail")])
def test_lagging_replica_has_until_the_end_of_the_budget(harness, shop, lag_s, verdict):
    shop.lag_s = lag_s
    summary = run(harness, lambda drill: drill.writes("orders", shop.place, shop.list))
    assert summary.verdict == verdict


@pytest.mark.extended
def test_workload_that_stays_down_fails_and_its_data_is_unproven(harness, shop):
    shop.down_s = 10_000
    summary = run(harness, lambda drill: drill.writes("orders", shop.place, shop.list))
    assert verdicts(summary) == {"data-survives": "unproven", "writes-resume": "fail"}
    assert summary.workloads[0].data is None


@pytest.mark.extended
def test_outage_over_the_limit_fails(harness, shop):
    summary = run(harness, lambda drill: drill.requests("orders", shop.view, max_outage="10s"))
    assert verdicts(summary) == {"requests-succeed": "fail"}


@pytest.mark.extended
def test_failed_assertion_in_the_block_does_not_hide_a_loss(harness, shop):
    shop.lost_s = 8
    summary = run(
        harness,
        lambda drill: drill.writes("orders", shop.place, shop.list),
        lambda: pytest.fail("no"),
    )
    assert verdicts(summary)["data-survives"] == "fail"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("write", "read", "problem"),
    [
        (int, list, "ValueError"),
        (str, list, "does not return the key"),
        (str, str, r"read\(\) returned a str"),
        (str, lambda: [("key",)], "returned a tuple as a key"),
    ],
)
def test_broken_workload_refuses_the_drill(harness, write, read, problem):
    keys = []
    with pytest.raises(Refusal, match=f"orders does not work before the fault.*{problem}"):
        run(
            harness,
            lambda drill: drill.writes("orders", lambda k: keys.append(k) or write(k), read),
        )
    assert "fault.planned" not in harness.steps()
    assert write is str or len(keys) == 3


@pytest.mark.extended
@pytest.mark.parametrize("mode", ["plan", "simulation", "unarmed"])
@pytest.mark.usefixtures("with_canary")
def test_nothing_runs_without_an_admitted_real_drill(harness, storage, mode):
    calls = []
    if mode == "simulation":
        harness.given = replace(simulated_site(harness.world), stream=local_stream)

    def declare(drill):
        if mode == "unarmed":
            drill.options = replace(drill.options, armed=None)
        drill.writes("orders", calls.append, lambda: calls)

    with suppress(Refusal):
        run(harness, declare, plan_only=mode == "plan")
    assert not calls
    assert "canary.planned" not in harness.steps()
    if mode != "simulation":
        (note,) = (note for note in harness.watcher.notes if note.startswith("canary data"))
        assert "backups and synchronisation" in note


@pytest.mark.extended
def test_workload_inside_the_block_is_rejected_before_the_fault(harness):
    drill = harness.drill()
    with pytest.raises(ScenarioError, match="before the block"), drill.fault(reboot("a1")):  # noqa: PT012
        drill.recovers(guests_boot("a1"))
        drill.requests("basket", print)
    assert not harness.drills.exists()


@pytest.mark.extended
def test_workload_after_the_last_block_is_an_error(harness):
    drill = harness.drill()
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
    drill.requests("basket", print)
    assert "never ran" in str(drill.blocks.unreported_error(over=True))
    with pytest.raises(ScenarioError, match="another workload"):
        drill.requests("basket", print)


@pytest.mark.extended
@pytest.mark.usefixtures("with_canary")
def test_healthy_canary_stays_within_its_size_and_leaves_nothing(harness, storage, monkeypatch):
    monkeypatch.setattr(canary, "MAX_FILES", 10)
    files = []
    summary = run(harness, body=lambda: files.extend(storage.glob("*/*")))
    assert summary.verdict == "pass"
    assert (summary.workloads[0].data.acknowledged, len(files)) == (10, 11)
    assert not [*storage.iterdir()]
    assert not [*harness.leases.glob("*.open")]


@pytest.mark.extended
@pytest.mark.usefixtures("with_canary")
def test_canary_names_its_loss_and_the_cause(harness, storage, monkeypatch):
    def read_settings(runner, host):
        mount_point = harness.journal().of("canary.planned")[0].data["file_system"].split()[0]
        return [
            UnsafeStorageSetting(kind="no-barriers", path=path, description=path, advice="flush")
            for path in (mount_point, "/other")
        ]

    monkeypatch.setattr(causes, "read_unsafe_settings", read_settings)
    summary = run(harness, body=lambda: next(storage.glob("*/*-1")).unlink())
    (failure,) = summary.judgements_with(summary.verdict)
    assert (failure.name, failure.verdict, failure.fix) == ("data-survives", "fail", "flush")
    assert failure.problem.startswith("1 of ")
    assert failure.problem.endswith(" on a1")
    assert "/other" not in failure.problem


@pytest.mark.extended
@pytest.mark.usefixtures("with_canary")
def test_canary_without_its_path_refuses_the_drill(harness, storage):
    storage.rmdir()
    with pytest.raises(Refusal, match=r"the canary data cannot use .* No such file"):
        run(harness)
    assert not storage.exists()


@pytest.fixture
def leftovers(harness, storage, with_canary, monkeypatch):
    """Leave a canary's directory, and return a function that lists what is still open."""
    run(harness, lambda _: None, lambda: monkeypatch.setattr(DrillWorkloads, "close", abandon))
    monkeypatch.undo()
    assert [*storage.iterdir()]
    return lambda drills=harness.drills: [*find_leftover_canaries(drills, "lab", harness.leases)]


def abandon(workloads, close=DrillWorkloads.close):
    workloads.drill.ending = FaultEnding.ABANDONED
    return close(workloads)


@pytest.mark.extended
def test_recover_removes_a_leftover_from_any_directory(harness, storage, leftovers, tmp_path):
    before = summarise(harness.drills / "one")
    assert len(leftovers()) == len(leftovers(tmp_path / "elsewhere")) == 1
    assert not harness.open()
    harness.recover()
    assert not [*storage.iterdir(), *leftovers(), *harness.leases.glob("*.open")]
    assert summarise(harness.drills / "one") == before


@pytest.mark.extended
def test_leftover_on_lost_storage_stays_open_until_its_entry_is_deleted(
    harness, storage, leftovers
):
    shutil.rmtree(storage)
    harness.recover()
    assert leftovers()
    harness.world.inventory.canaries.clear()
    harness.recover()
    assert not leftovers()


MOUNTS = {"nas": {"host": "a1", "path": "/mnt/nas", "server": "a2", "export": "/export"}}
CANARIES = {
    "local": {"host": "a1", "path": "/srv"},
    "share": {"host": "a1", "path": "/mnt/nas/photos"},
    "undeclared": {"host": "a1", "path": "/mnt/films"},
    "guest": {"host": "box", "path": "/srv"},
}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("target", "names"),
    [
        ("a1", {*CANARIES}),
        ("a2", {"share", "undeclared", "guest"}),
        ("box", {"guest"}),
        ("dns2", set()),
    ],
)
def test_canary_runs_only_if_its_host_or_storage_is_affected(harness, target, names):
    table = CommandResult(0, "nas:/films /mnt/films nfs4 rw,addr=10.0.0.12 0 0\n", "")
    runner = ScriptedRunner({"a1": lambda _: table, "box": lambda _: CommandResult(0, "", "")})
    inventory = small_site(mounts=MOUNTS, canaries=CANARIES)
    plan = FaultPlan("memory", target, FaultReversibility.REVERSIBLE, (), ())
    site = replace(harness.site, inventory=inventory, runner=runner)
    assert affected_canaries(site, [plan]).keys() == names
    assert not affected_canaries(site, [replace(plan, fault="rehearsal")])


SHARE = "1 1 0:1 / /mnt/nas rw - nfs4 nas:{} rw,addr=10.0.0.12"
DISK = "1 1 0:1 / /mnt/nas rw - ext4 /dev/sdb rw"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("owner", "mount", "host", "setting", "is_cause"),
    [
        ("a1", SHARE.format("/export/a"), "a2", {"path": "/export/a"}, True),
        ("a1", SHARE.format("/a"), "a2", {"path": "/export/a"}, True),
        ("a1", SHARE.format("/export/a"), "a2", {"path": "/export", "kind": "zfs-sync"}, True),
        ("a1", SHARE.format("/export/a"), "a2", {"path": "/export/b"}, False),
        ("a1", SHARE.format("/export/a"), "a1", {"path": "/export/a"}, False),
        ("a1", DISK, "a1", {"path": "/mnt/nas"}, False),
        ("a1", DISK, "a1", {"path": "/", "kind": "no-barriers"}, False),
        ("box", DISK, "a1", {"guest": "102", "kind": "unsafe-cache"}, True),
        ("box", DISK, "a1", {"guest": "101", "kind": "unsafe-cache"}, False),
    ],
)
def test_only_a_setting_of_the_canarys_storage_is_its_cause(owner, mount, host, setting, is_cause):
    location = canary.CanaryLocation(name="a", host=owner, path="/mnt/nas/x", directory="d")
    client = canary.CanaryClient(None, location)
    (client.mount,) = parse_mountinfo([mount])
    fields = {"kind": "async-export", "description": "", "advice": "", **setting}
    setting = UnsafeStorageSetting(**fields)
    assert causes.holds_canary(small_site(), client, host, setting) == is_cause
