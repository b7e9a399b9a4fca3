"""Twins boot while the checks run, and a confirmed loss is printed before the verdict."""

import threading
import time
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.cli import verify, verify_twin
from blackstart.cli.twins import local, progress, trials
from blackstart.cli.twins.options import TwinOptions, take_twin_options
from blackstart.copies.twin.change.model import TwinChangeCommand
from blackstart.copies.twin.loss import SLOW, UNITS, TwinRegression
from blackstart.copies.twin.trial import READING, TwinBootTest
from blackstart.errors import Rejected, TimedOut, UsageError
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.census import (
    ActiveUndeclaredGuest,
    UndeclaredHostWorkloads,
    UndeclaredSiteWorkloads,
)
from blackstart.verify.verification import run
from tests.support.copies.twin_host import wait_until
from tests.support.verify.scripted_host import finding, scripted_home

TIMEOUT_S = 60
NGINX = TwinRegression(UNITS, "nginx.service", "nginx.service has failed", cause="bad directive")


@pytest.fixture
def home(tmp_path, monkeypatch):
    """A site whose trials run ``home.twin``, and whose checks call ``home.during_checks``."""

    def run_checks(*arguments, **keywords):
        return made.during_checks(made.run_checks(*arguments, **keywords))

    with scripted_home(tmp_path) as made, monkeypatch.context() as patch:
        made.during_checks = lambda results: results
        patch.setattr(verify, "boot_twins", verify_twin.boot_twins)
        patch.setattr(run, "run_checks", run_checks)
        patch.setattr(TwinBootTest, "_run", lambda trial: made.twin(trial))  # noqa: PLW0108
        patch.setattr(progress, "REDRAW_S", 0.01)
        yield made


def test_verify_runs_the_host_checks_once_and_concurrently_with_the_twin_boot(home):
    both, calls = threading.Barrier(2, timeout=TIMEOUT_S), []
    home.twin = lambda _: both.wait()
    home.during_checks = lambda results: calls.append(both.wait()) or results
    home.disabled.add("nginx.service")
    result = home.run("verify --twin")
    assert (result.exit_code, len(calls)) == (1, 1)
    assert "will not start at boot" in result.stdout


def test_verify_starts_the_host_checks_only_after_reading_the_host_state_for_the_twin(home):
    order = []

    def twin(trial):
        trial.stage = READING
        time.sleep(3 * local.POLL_S)
        order.append("read")
        trial.stage = "booting"

    home.twin, home.during_checks = twin, lambda results: order.append("checks") or results
    home.run("verify --twin")
    assert order == ["read", "checks"]


@pytest.mark.parametrize(
    ("error", "failing_runs", "runs", "exit_code"),
    [
        (TimedOut("any wording"), 1, 2, 0),
        (TimedOut("the command timed out"), 1, 2, 0),
        (TimedOut("the command timed out"), 2, 2, 3),
        (Rejected("the password has timed out"), 1, 1, 3),
    ],
)
def test_verify_with_a_twin_retries_host_checks_once_on_a_timeout_but_not_on_other_errors(
    home, error, failing_runs, runs, exit_code
):
    calls = []

    def during_checks(results):
        calls.append(results)
        unproven = finding("slow", Verdict.UNPROVEN, str(error), because=error.cause_for("ssh nas"))
        late = replace(results, findings=(*results.findings, unproven))
        return late if len(calls) <= failing_runs else results

    home.twin, home.during_checks = lambda trial: trial.boots.append("power cut"), during_checks
    assert (home.run("verify --twin").exit_code, len(calls)) == (exit_code, runs)


def test_verify_after_reboot_checks_the_real_host_before_booting_the_twin(home, monkeypatch):
    order = []

    def boot_twins(*arguments):
        order.append("twin")
        return home.boot_twins(*arguments)

    assert home.run("verify --before reboot:nas").exit_code == 0
    home.reboot()
    home.during_checks = lambda results: order.append("checks") or results
    monkeypatch.setattr(verify, "boot_twins", boot_twins)
    home.run("verify --twin --after reboot")
    assert order == ["checks", "twin"]


def test_service_failure_is_printed_exactly_once_and_before_the_twin_run_ends(home, monkeypatch):
    printed, echo = [], progress.TwinProgressDisplay.echo
    monkeypatch.setattr(
        progress.TwinProgressDisplay,
        "echo",
        lambda self, text: (echo(self, text), printed.append(text)),
    )

    def twin(trial):
        trial.losses = [
            NGINX,
            TwinRegression(UNITS, "cron.service", "cron.service is late", lack=SLOW),
        ]
        wait_until(lambda: any(it.startswith("lost") for it in printed), TIMEOUT_S)
        trial.losses = [replace(NGINX, power_cut_only=True), trial.losses[1]]

    home.twin = twin
    result = home.run("verify --twin")
    lost = [it for it in result.stderr.splitlines() if it.startswith("lost")]
    assert lost == ["lost      nas: nginx.service has failed (bad directive)"]
    assert (result.exit_code, result.stdout.split()[0]) == (1, "NO-GO")


def test_exception_in_the_verify_checks_propagates_without_waiting_for_the_twin_run(home):
    release, ended = threading.Event(), threading.Event()

    def fail(_results):
        raise UsageError("checks/test_own.py cannot be loaded")

    home.twin, home.during_checks = lambda _: (release.wait(TIMEOUT_S), ended.set()), fail
    with pytest.raises(UsageError, match="cannot be loaded"):
        verify_twin.boot_twins(
            take_twin_options({"twin": True, "shell": 0, "twin_limit": "", "twin_cache": ""}),
            verify.load(home.file),
            None,
            (),
            "verify",
            lambda: fail(None),
        )
    assert not ended.is_set()
    release.set()


def test_guest_twins_are_booted_for_the_guests_that_the_checks_discovered(home, monkeypatch):
    guest = ActiveUndeclaredGuest(id=101, name="web", kind="qemu", address="192.0.2.5")
    census = UndeclaredSiteWorkloads(
        hosts={"nas": UndeclaredHostWorkloads(api="proxmox", guests=(guest,))}
    )
    is_waiting, seen = threading.Event(), []

    def checks(results):
        assert is_waiting.wait(TIMEOUT_S)
        return replace(results, census=census)

    monkeypatch.setattr(trials, "boot_guests", lambda it: seen.extend(it.settings.inventory.guests))
    home.twin = lambda trial: (is_waiting.set(), trial.settings.boot_guests(trial))
    home.during_checks = checks
    home.run("verify --twin")
    assert seen == ["web"]


def test_exception_in_a_twin_run_propagates_after_the_verify_checks_have_run(home):
    checked = []
    home.twin = lambda _: 1 / 0
    with pytest.raises(ZeroDivisionError):
        verify_twin.boot_twins(
            TwinOptions(False, 1, None),
            inventory := verify.load(home.file),
            None,
            (),
            "verify",
            lambda: checked.append(True) or inventory,
        )
    assert checked == [True]


@pytest.mark.parametrize(
    ("option", "reason"),
    [
        ({"shell": True}, "--shell"),
        ({"cache": Path("blocks")}, "--twin-cache"),
        ({"change": TwinChangeCommand(command="true")}, "a change"),
        ({"suites": (Path("test_nas.py"),)}, "--testinfra"),
    ],
)
def test_twin_runs_locally_instead_of_on_dask_with_a_shell_cache_change_or_testinfra_option(
    home, capsys, option, reason
):
    options = replace(TwinOptions(False, 1, None, engine="dask://127.0.0.1:1"), **option)
    ran = []
    home.twin = lambda trial: ran.append(trial.name)
    verify_twin.boot_twins(options, verify.load(home.file), None, (), "verify")
    assert ran == ["nas"]
    assert f"on this computer, not on Dask workers: {reason}" in capsys.readouterr().err
