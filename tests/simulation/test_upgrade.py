"""The shipped scenario of an upgrade on the simulated site, with copies whose insides are told.

``tests/machine/test_upgrade_jobs.py`` runs the scripts, and ``tests/rack`` has real copies.
"""

from pathlib import Path
from typing import Any

import pytest

from blackstart.copies.rehearsal import upgrade as copy_upgrade
from blackstart.copies.rehearsal import upgrade_transfer
from blackstart.copies.rehearsal.copy_shell import NOT_SHUT_DOWN, UnmarkedGuestError
from blackstart.copies.rehearsal.report import GuestUpgradeOutcome
from blackstart.copies.rehearsal.steps import NOT_STARTED
from blackstart.drivers.base import CommandResult
from blackstart.errors import Rejected, Unproven
from blackstart.predict.upgrades.model import ContainerImage, DebianPackage
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from tests.support.copies.upgrade_scenario import (
    BOOT_S,
    HAD,
    NEW,
    OLD,
    Told,
    tried,
)
from tests.support.reports.page_text import drill_page

pytestmark = pytest.mark.extended

__all__ = ["tried"]  # fixtures


WEB = ContainerImage(
    project="web",
    services=("web",),
    reference="web:1",
    name="example.org/web:1",
    url="https://example.org/v2/web",
    manifest=NEW,
    config=NEW,
    size=3,
)


def said(outcome: GuestUpgradeOutcome) -> str:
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
    report = drill_page(recorded, summary_of(recorded))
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
    raise UnmarkedGuestError("9000 on a1 is no longer our copy")


CASES: dict[str, tuple[dict[str, Any], dict[str, Any], str]] = {
    "failed unit": (
        {"after": {"unit": {"active": "failed"}, "words": "bad option password=hunter22"}},
        {},
        "fail: app.service has failed: “bad option password=<secret>”",
    ),
    "failed unit without an error in its log": (
        {"after": {"unit": {"active": "failed"}, "words": "old format"}},
        {},
        "fail: app.service has failed; its log ends with: “old format”",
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
        "a1: vzdump 101 --storage pbs --mode snapshot --remove 0 --prune-backups keep-all=1",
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
        "fail: compose/web: web has exited with status 1: “old format”",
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
    def refuse(_: DebianPackage) -> None:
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
