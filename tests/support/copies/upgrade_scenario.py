"""Run the shipped upgrade scenario on a simulated site."""

import io
import json
import runpy
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.copies.rehearsal import upgrade as copy_upgrade
from blackstart.copies.rehearsal import upgrade_inspection, upgrade_session, upgrade_transfer
from blackstart.copies.rehearsal.copy_inspection import RestoredGuestMonitor
from blackstart.copies.rehearsal.invariants import restored_guests_survive_upgrade
from blackstart.copies.rehearsal.model import RestoreBatch
from blackstart.copies.rehearsal.report import GuestUpgradeOutcome, upgrade_outcomes
from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drivers.base import CommandResult, SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.observe.hoststate.model import HostState
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.predict.upgrades.jobs import SHELL
from blackstart.predict.upgrades.model import DebianPackage, PendingGuestUpgrade
from blackstart.reports.drill.directory import read_directory
from tests.support.drills.fault_families import copies, shared_site
from tests.support.drills.guest_copies import LiesOfCopies
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import drill_leftovers
from tests.support.paths import ROOT

SCENARIO = runpy.run_path(str(ROOT / "scenarios/test_upgrade.py"))
BOOT_S, UPGRADE_S = 60.0, 100.0
OLD, NEW = (f"sha256:{digit * 64}" for digit in "12")
APP = DebianPackage(
    name="app",
    version="2",
    architecture="all",
    file="app_2_all.deb",
    size=3,
    digest=NEW,
    urls=("http://example.org/app.deb",),
    replaces="1",
)
HAD = {"app:all": "1", "tool:all": "1"}
POSTGRES = {"owner": "app.service", "engine": "PostgreSQL"}
DATA = {"tables": 9, "filled": 9, "size": 1 << 20}
RUNNING = {"active": "active", "sub": "running", "file": "enabled"}


@dataclass
class Told:
    """The inside of a copy. ``after`` is how it is once a job has begun, ``job`` what that says."""

    after: dict[str, Any] = field(default_factory=dict)
    before: dict[str, Any] = field(default_factory=dict)
    job: str = "ended 0"
    log: str = ""
    reboot_says: tuple[str, ...] = ()
    boots_anew: bool = True
    on: dict[str, Callable[[], CommandResult]] = field(default_factory=dict)
    done: list[tuple[str, float]] = field(default_factory=list)
    world: Any = None

    def at(self, step: str) -> float | None:
        return next((at for name, at in self.done if name == step), None)

    def _now(self, key: str, old: Any, new: Any) -> Any:
        if self.at("start") is None:
            return self.before.get(key, old)
        value = self.after.get(key, new)
        return value(self.world.clock.now - self.at("start")) if callable(value) else value

    def run(self, script: str, *_: str, timeout_s: float = 0, **__: Any) -> CommandResult:
        part = "state" if script == "state" else "containers"
        for name, text in SHELL.parts.items():
            part = name if script.endswith(text) else part
        self.done.append((part, self.world.clock.now))
        if part in self.on:
            return self.on[part]()
        packages = self._now("packages", HAD, HAD | {"app:all": "2"})
        rows = [f"installed\t{key}\t{it}\tadmin\t, " for key, it in packages.items()]
        container = {"Status": "running", "ExitCode": 0} | self._now("container", {}, {})
        labels = ["/opt/web", "False", "web", "web", "/opt/web/compose.yaml", ""]
        row = [*labels, "id", self._now("image", OLD, NEW), self._now("restarts", 0, 0), container]
        said = {
            "packages": "\n".join([*rows, "tool"]),
            "containers": f"/opt/web\n{json.dumps(row)}",
            "state": json.dumps(self._state(packages)),
            "poll": self.job,
            "report": self.log,
            "logs": self.after.get("words", ""),
        }
        return CommandResult(0, said.get(part, ""), "")

    @property
    def guest_runner(self) -> Told:
        return self

    runner = guest_runner

    def read(self, *_: Any, **__: Any) -> HostState:
        return HostState.model_validate_json(self.run("state").stdout)

    def read_logs(self, _: str, owners: list[str], __: HostState) -> dict[str, list[str]]:
        return dict.fromkeys(owners, self.after.get("words", "").splitlines())

    def _state(self, packages: dict[str, str]) -> dict[str, Any]:
        rebooted = self.boots_anew and self.at("reboot") is not None
        parts = {
            "system": {"kernel": "6.1", "boot_id": "host", "container": True},
            "packages": {"versions": {key[:-4]: it for key, it in packages.items()}},
            "modules": {},
            "units": {
                "state": self._now("system", "running", "running"),
                "started": str(rebooted),
                "units": {"app.service": RUNNING | self._now("unit", {}, {})},
            },
            "ports": {"listeners": self._now("ports", {"80/tcp": {}}, {"80/tcp": {}})},
            "containers": {},
            "files": {},
            "databases": {"pg": POSTGRES | {"databases": {"app": self._now("data", DATA, DATA)}}},
        }
        return {name: {"source": "told", "value": it} for name, it in parts.items()}

    def start_reboot(self, _: int) -> None:
        self.done.append(("reboot", self.world.clock.now))

    def poll_reboot_output(self) -> list[str]:
        return list(self.reboot_says)


@pytest.fixture
def tried(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Callable[..., dict[str, GuestUpgradeOutcome]]:
    """Upgrades ``box`` and, if it is told, ``dns1``; ``drilled``: in a whole drill."""
    monkeypatch.setattr(RestoredGuestMonitor, "_mark_check_prefix", lambda *_: "")
    monkeypatch.setattr(upgrade_inspection, "HostStateReader", lambda told, *_: told)
    monkeypatch.setattr(upgrade_inspection, "read_logs", Told.read_logs)
    monkeypatch.setattr(upgrade_transfer, "fetch_package", lambda _: io.BytesIO(b"deb"))
    monkeypatch.setattr(upgrade_transfer, "fetch_image", lambda _: io.BytesIO(b"tar"))

    def run(
        box: Told,
        dns1: Told | None = None,
        *,
        lies: Any = None,
        needs: bool = False,
        drilled: bool = False,
        **due: Any,
    ) -> dict[str, GuestUpgradeOutcome]:
        site = shared_site()
        budgets = {"boot_budget": BOOT_S, "upgrade_budget": UPGRADE_S}
        site = site.model_copy(update={"rehearse": site.rehearse.model_copy(update=budgets)})
        harness = Harness(tmp_path, SimulatedSiteState(site, LiesOfCopies(**lies or {})))
        told = {"box": box} | ({"dns1": dns1} if dns1 else {})
        for inside in told.values():
            inside.world = harness.world
        monkeypatch.setattr(
            upgrade_session, "RestoredGuestShell", lambda *it: told[it[2].point.guest]
        )
        given = {"packages": (APP,), "installed": HAD} | due
        upgrades = {guest: PendingGuestUpgrade(guest=guest, **given) for guest in told}
        first, second = (
            it.model_copy(update={"upgrade": upgrades.get(it.point.guest)})
            for it in copies("box", "dns1")
        )
        second = second.model_copy(update={"needs": ("box",) * needs})
        turn = RestoreBatch(host="a1", copies=(first, second))
        if not drilled:
            return without_a_drill(harness.site, turn)
        with suppress(DrillFailed, DrillUnproven):
            SCENARIO["test_upgrade"](harness.drill(), turn)
        assert not drill_leftovers(harness.world)
        assert not harness.open()
        ended = upgrade_outcomes(upgrades, [read_directory(harness.drills / "one")])
        assert harness.verdict() == ended["box"].verdict
        return ended

    return run


def without_a_drill(site: SiteDrivers, turn: RestoreBatch) -> dict[str, GuestUpgradeOutcome]:
    """In a tenth of the time."""
    drill: Any = SimpleNamespace(site=site, runner=site.runner, note=lambda *_, **__: None)
    with copy_upgrade.RestoredGuestUpgrader(drill, turn) as whole:
        guard = DeadManTimer("rehearsal", "a1", 3600)
        plan = replace(whole.rehearsal.plan(site), deadman=guard)
        site.deadmen.arm(guard, plan.undo)
        whole.rehearsal.inject(site, plan)
        assert wait_for(site.clock, lambda: whole.settled() or None, bound_s=whole.timeout_s)
    judged = restored_guests_survive_upgrade(turn, whole.trials).judge(drill)
    return {
        it.target: GuestUpgradeOutcome(it.verdict, it.reason, whole.trials[it.target])
        for it in judged
    }
