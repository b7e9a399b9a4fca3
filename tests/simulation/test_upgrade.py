"""The shipped scenario of an upgrade on the simulated site, with copies whose insides are told.

``tests/machine/test_upgrade_jobs.py`` runs the scripts, and ``tests/rack`` has real copies.
"""

from __future__ import annotations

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

from blackstart.drill import DrillFailed, DrillUnproven
from blackstart.drivers.base import CommandResult, Site
from blackstart.drivers.time import wait_for
from blackstart.errors import Rejected, Unproven
from blackstart.hoststate.model import HostState
from blackstart.model.deadman import DeadMan
from blackstart.rehearsal import upgrade as copy_upgrade
from blackstart.rehearsal import upgrade_inspection, upgrade_session, upgrade_transfer
from blackstart.rehearsal.copy_inspection import RestoredGuestMonitor
from blackstart.rehearsal.copy_shell import NOT_SHUT_DOWN, NotOurs
from blackstart.rehearsal.invariants import restored_guests_survive_upgrade
from blackstart.rehearsal.model import RestoreBatch
from blackstart.rehearsal.report import Outcome, upgrade_outcomes
from blackstart.rehearsal.steps import NOT_STARTED
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.evidence.page import page
from blackstart.simulation.world import World
from blackstart.upgrades.jobs import SHELL
from blackstart.upgrades.model import Image, Package, Upgrade
from tests.support.drills.fault_families import copies, shared_site
from tests.support.drills.guest_copies import LiesOfCopies
from tests.support.drills.harness import Harness
from tests.support.paths import ROOT

SCENARIO = runpy.run_path(str(ROOT / "scenarios/test_upgrade.py"))
BOOT_S, UPGRADE_S = 60.0, 100.0
OLD, NEW = (f"sha256:{digit * 64}" for digit in "12")
APP = Package(
    name="app",
    version="2",
    architecture="all",
    file="app_2_all.deb",
    size=3,
    digest=NEW,
    urls=("http://example.org/app.deb",),
    replaces="1",
)
WEB = Image(
    project="web",
    services=("web",),
    reference="web:1",
    name="example.org/web:1",
    url="https://example.org/v2/web",
    manifest=NEW,
    config=NEW,
    size=3,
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
def tried(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., dict[str, Outcome]]:
    """Upgrades ``box`` and, if it is told, ``dns1``; ``drilled``: in a whole drill."""
    monkeypatch.setattr(RestoredGuestMonitor, "_mark_check_prefix", lambda *_: "")
    monkeypatch.setattr(upgrade_inspection, "StateReader", lambda told, *_: told)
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
    ) -> dict[str, Outcome]:
        site = shared_site()
        budgets = {"boot_budget": BOOT_S, "upgrade_budget": UPGRADE_S}
        site = site.model_copy(update={"rehearse": site.rehearse.model_copy(update=budgets)})
        harness = Harness(tmp_path, World(site, LiesOfCopies(**lies or {})))
        told = {"box": box} | ({"dns1": dns1} if dns1 else {})
        for inside in told.values():
            inside.world = harness.world
        monkeypatch.setattr(upgrade_session, "InsideCopy", lambda *it: told[it[2].point.guest])
        given = {"packages": (APP,), "installed": HAD} | due
        upgrades = {guest: Upgrade(guest=guest, **given) for guest in told}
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
        assert not harness.world.drill_leftovers()
        assert not harness.open()
        ended = upgrade_outcomes(upgrades, [read_directory(harness.drills / "one")])
        assert harness.verdict() == ended["box"].verdict
        return ended

    return run


def without_a_drill(site: Site, turn: RestoreBatch) -> dict[str, Outcome]:
    """In a tenth of the time."""
    drill: Any = SimpleNamespace(site=site, runner=site.runner, note=lambda *_, **__: None)
    with copy_upgrade.RestoredGuestUpgrader(drill, turn) as whole:
        guard = DeadMan("rehearsal", "a1", 3600)
        plan = replace(whole.rehearsal.plan(site), deadman=guard)
        site.deadmen.arm(guard, plan.undo)
        whole.rehearsal.inject(site, plan)
        assert wait_for(site.clock, lambda: whole.settled() or None, bound_s=whole.timeout_s)
    judged = restored_guests_survive_upgrade(turn, whole.trials).judge(drill)
    return {it.target: Outcome(it.verdict, it.reason, whole.trials[it.target]) for it in judged}


def said(outcome: Outcome) -> str:
    return f"{outcome.verdict}: {outcome.reason}"


def waited_s(told: Told) -> float:
    return told.done[-1][1] - (told.at("start") or 0.0)


def test_passed_upgrade_rehearsal_reports_times_changes_and_debconf_questions(
    tried: Any, tmp_path: Path
) -> None:
    ended = tried(Told(log="file /etc/app.conf\nquestion app/port"), drilled=True, images=(WEB,))
    assert list(ended) == ["box"], "dns1 only comes along"
    trial = ended["box"].trial
    assert said(ended["box"]) == "pass: the copy recovered after the upgrade (1 package, 1 image)"
    assert trial.came_back is True
    assert {"fetch", "restore", "boot", "install packages", "install images"} < {*trial.took}
    assert trial.changed == ("packages upgraded (1): app 1 → 2",)
    assert trial.asked == (
        "replace /etc/app.conf? Your version was kept",
        "debconf question app/port: the default was used",
    )
    recorded = read_directory(tmp_path / "drills/one")
    report = page(recorded, summary_of(recorded))
    assert all(
        it in report for it in ("The upgrade of box", "took: ", *trial.changed, *trial.asked)
    )


SETTING_UP = "step Setting up app (2) ...\n"
FAILED = SETTING_UP + "error {}\nerror dpkg: error processing package app (--configure):"
FULL = CommandResult(1, "", "dd: error writing 'app_2_all.deb': No space left on device")
IMAGES = {"packages": (), "images": (WEB,)}


def silent() -> CommandResult:
    raise Rejected("QEMU guest agent is not running")


def taken() -> CommandResult:
    raise NotOurs("9000 on a1 is no longer our copy")


CASES: dict[str, tuple[dict[str, Any], dict[str, Any], str]] = {
    "failed unit": (
        {"after": {"unit": {"active": "failed"}, "words": "bad option password=hunter22"}},
        {},
        "fail: app.service has failed: bad option password=<secret>",
    ),
    "failed unit without an error in its log": (
        {"after": {"unit": {"active": "failed"}, "words": "old format"}},
        {},
        "fail: app.service has failed; its log ends with: old format",
    ),
    "emptied database": (
        {"after": {"data": {}}},
        {},
        "fail: app: the PostgreSQL database app had data in 9 of 9 tables",
    ),
    "late port": (
        {"after": {"ports": lambda age_s: {"80/tcp": {}} if age_s > 40 else {}}},
        {},
        "pass",
    ),
    "lost port": ({"after": {"ports": {"81/tcp": {}}}}, {}, "fail: port 80/tcp no longer listens"),
    "endless boot": ({"after": {"system": "starting"}}, {}, "fail: the system is still booting"),
    "failed script": (
        {"job": "ended 100", "log": FAILED.format("no such user")},
        {},
        "fail: the upgrade failed in app: no such user",
    ),
    "script that downloads": (
        {"job": "ended 100", "log": FAILED.format("curl: (6) Could not resolve host")},
        {},
        "unproven: the upgrade needs network access",
    ),
    "script that reads": (
        {"job": "reading 9", "log": f"{SETTING_UP}last Go on? [y/N]"},
        {},
        "fail: app is waiting for terminal input: Go on? [y/N]",
    ),
    "script that hangs": ({"job": "running 9", "log": SETTING_UP}, {}, "fail: app hangs"),
    "apt refuses": (
        {"job": "ended 100", "log": "last E: Unmet dependencies"},
        {},
        "unproven: the copy was not upgraded as planned: apt failed before upgrading "
        "any package: E: "
        "Unmet",
    ),
    "nothing installed": (
        {"after": {"packages": HAD}},
        {},
        "unproven: the copy was not upgraded as planned: app is 1, not 2",
    ),
    "removed by hand": (
        {"after": {"packages": {"app:all": "2"}}},
        {"removed": ("tool",)},
        "fail: tool was installed manually, and the upgrade removes it",
    ),
    "removed, and something is lost": (
        {"before": {"packages": HAD | {"lib:all": "1"}}, "after": {"ports": {}}},
        {"removed": ("lib",), "installed": HAD | {"lib:all": "1"}},
        "fail: port 80/tcp no longer listens (the upgrade removes lib)",
    ),
    "old backup": (
        {"before": {"packages": HAD | {"app:all": "0"}}},
        {},
        "unproven: the backup has different packages than box has now (app:all); make a new one on "
        "a1: vzdump 101 --storage pbs --remove 0",
    ),
    "backup old in others": ({}, {"installed": HAD | {"tool:all": "5"}}, "pass"),
    "no room": ({"on": {"receive": lambda: FULL}}, {}, "unproven: the copy has no disk space"),
    "damaged": ({"job": "ended 90"}, {}, "unproven: files were corrupted"),
    "killed": ({"job": "lost"}, {}, "unproven: the upgrade was interrupted"),
    "silent agent": ({"on": {"poll": silent}}, {}, "unproven: the copy stopped responding"),
    "another's guest": ({"on": {"receive": taken}}, {}, "unproven: 9000 on a1 is no longer our"),
    "no shutdown": (
        {"reboot_says": ("VM quit/powerdown failed", NOT_SHUT_DOWN)},
        {},
        "fail: the copy did not shut down: VM quit/powerdown failed",
    ),
    "locked on its host": (
        {"reboot_says": ("can't lock file 'lock-9000.conf' - got timeout", NOT_SHUT_DOWN)},
        {},
        "unproven: could not reboot the copy",
    ),
    "no memory to start": (
        {"reboot_says": ("kvm: cannot allocate memory", NOT_STARTED)},
        {},
        "unproven: the restored copy does not start",
    ),
    "same boot": ({"boots_anew": False}, {}, "unproven: the copy's reboot could not be confirmed"),
    "old data": (
        {"after": {"container": {"Status": "exited", "ExitCode": 1}, "words": "old format"}},
        IMAGES,
        "fail: compose/web: web has exited with status 1: old format",
    ),
    "flapping": (
        {"after": {"restarts": lambda age_s: int(age_s // 4)}},
        IMAGES,
        "fail: compose/web: web keeps restarting",
    ),
    "archive refused": ({"job": "ended 91"}, IMAGES, "unproven: docker load failed"),
    "not made anew": ({"job": "ended 1"}, IMAGES, "fail: docker compose up failed"),
    "one restart": ({"after": {"restarts": 1}}, IMAGES, "pass"),
    "unhealthy": (
        {"after": {"container": {"Health": {"Status": "unhealthy"}}}},
        IMAGES,
        "fail: compose/web: web is unhealthy",
    ),
    "other Compose file": ({"after": {"image": OLD}}, IMAGES, "unproven: the backup has a Compose"),
    "broken before": (
        {"before": {"container": {"Status": "exited", "ExitCode": 1}}},
        {},
        "unproven: upgrade not attempted, because the restored copy was already unhealthy: "
        "compose/web",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_upgrade_rehearsal_reports_the_specific_cause_when_an_upgrade_does_not_pass(
    tried: Any, case: str
) -> None:
    inside, due, expected = CASES[case]
    told = Told(**inside)
    assert said(tried(told, drilled=case == "failed unit", **due)["box"]).startswith(expected)
    if case in ("failed unit", "script that reads", "old data"):
        assert waited_s(told) < BOOT_S / 2, "it is final"
    if case in ("old backup", "broken before", "another's guest"):
        assert told.at("start") is None


def test_upgrade_rehearsal_skips_an_already_unhealthy_guest_copy_and_upgrades_the_others(
    tried: Any,
) -> None:
    dns1 = Told()
    ended = tried(Told(), dns1, lies={"never_answers": frozenset({"dns1"})})
    assert said(ended["dns1"]).endswith("already unhealthy: dns/dns1: nothing listens on port 53")
    assert (ended["box"].verdict, dns1.done) == ("pass", [])


def test_upgrade_rehearsal_upgrades_the_guest_copies_concurrently(tried: Any) -> None:
    box, dns1 = Told(job="running 9", log=SETTING_UP), Told()
    ended = tried(box, dns1)
    assert [it.verdict for it in ended.values()] == ["fail", "pass"]
    assert dns1.done[-1][1] < box.at("report")


def test_failing_guest_copy_is_unproven_when_its_dependency_failed_the_test_upgrade(
    tried: Any,
) -> None:
    box, dns1 = (Told(after={"unit": {"active": "failed"}}) for _ in range(2))
    ended = tried(box, dns1, needs=True)
    assert ended["box"].verdict == "fail"
    assert said(ended["dns1"]) == (
        "unproven: app.service has failed; the guest depends on box, whose copy did "
        "not recover after the test upgrade"
    )
    assert dns1.at("reboot") >= box.done[-1][1]


def test_upgrade_rehearsal_restores_nothing_when_a_download_fails(
    tried: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def refuse(_: Package) -> None:
        raise Unproven("app has another digest")

    monkeypatch.setattr(upgrade_transfer, "fetch_package", refuse)
    with pytest.raises(Unproven, match="box: could not download the upgrade: app has another"):
        tried(Told(), drilled=True)
    assert not list(tmp_path.rglob("journal.jsonl"))


def test_slow_upgrade_commands_do_not_make_the_deadman_fire(tried: Any, monkeypatch: Any) -> None:
    """Each takes most of a step's time, and one look has several."""
    box, run = Told(), Told.run

    def slowly(self: Told, *words: str, **options: Any) -> CommandResult:
        courses[0].site.runner.run("a1", "true", timeout_s=100)
        self.world.clock.sleep(100 * (self.at("start") is None))
        return run(self, *words, **options)

    courses: list[copy_upgrade.RestoredGuestUpgrader] = []
    enter = copy_upgrade.RestoredGuestUpgrader.__enter__
    monkeypatch.setattr(
        copy_upgrade.RestoredGuestUpgrader, "__enter__", lambda it: courses.append(it) or enter(it)
    )
    monkeypatch.setattr(Told, "run", slowly)
    assert tried(box, drilled=True)["box"].verdict == "pass"
