"""Schedules as units of systemd: what is written is read back, whatever a path is called."""

import os
import shlex
import shutil
import subprocess
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from blackstart.cli import schedule as cli_schedule
from blackstart.cli.main import blackstart
from blackstart.drivers.time import SystemClock
from blackstart.errors import Refusal, Unproven, UsageError
from blackstart.model.results.schedule_outlook import DrillPrecheckResult, RunRefusalReason
from blackstart.reports.history.record import missed_runs
from blackstart.verify.automation import schedule_result, systemd
from blackstart.verify.automation.schedule import (
    DrillSchedule,
    SchedulePause,
    cron_command,
    format_service,
    format_timer,
    read_schedule,
)

ODD = "my $HOME 100% \"site\" 'x' \\ é"
REAL_NEXT_ELAPSE = systemd.next_elapse


def odd(tmp_path: Path) -> DrillSchedule:
    directory = tmp_path / ODD
    directory.mkdir()
    return DrillSchedule(
        name="weekly",
        site="home",
        inventory=str(directory / "home.yaml"),
        directory=str(directory),
        calendar="Sat 03:00",
        jitter_s=900,
        pauses=(SchedulePause.parse("2026-12-24..2027-01-06"), SchedulePause.parse("2027-05-01")),
        words=("-k", ODD),
    )


def test_schedule_written_as_systemd_units_reads_back_equal_and_passes_systemd_analyze(
    tmp_path: Path,
) -> None:
    wanted = odd(tmp_path)
    python = tmp_path / "my $HOME 100% é/python"  # systemd takes no quotes in a program's name
    python.parent.mkdir()
    python.write_text("#!/bin/sh\n")
    python.chmod(0o755)
    units = tmp_path / "blackstart-weekly.service", tmp_path / "blackstart-weekly.timer"
    units[0].write_text(format_service(wanted, str(python), str(tmp_path / ODD)))
    units[1].write_text(format_timer(wanted))
    assert read_schedule(units[0]) == wanted
    if shutil.which("systemd-analyze") is None:
        pytest.skip("no systemd-analyze to ask: apt install systemd")
    done = subprocess.run(
        ["systemd-analyze", "verify", *units],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    about_ours = [line for line in done.stderr.splitlines() if "weekly" in line]
    assert (done.returncode, about_ours) == (0, [])


def test_only_a_rehearsal_stores_its_command(tmp_path):
    drill = odd(tmp_path)
    assert "command" not in drill.model_dump()
    file = tmp_path / "blackstart-weekly.service"
    file.write_text(format_service(drill.model_copy(update={"command": "rehearse"}), "python"))
    assert read_schedule(file).drill_command("python")[3:5] == ["blackstart", "rehearse"]


def test_cron_command_quotes_every_argument(tmp_path: Path) -> None:
    wanted = odd(tmp_path)
    line = cron_command(wanted.directory, wanted.drill_command("printf '%s\\n' #")).replace(
        "\\%", "%"
    )
    shown = subprocess.run(
        ["sh", "-c", line.replace("'printf '\"'\"'%s\\n'\"'\"' #'", "printf '%s\\n'")],
        capture_output=True,
        text=True,
        timeout=10,
        check=True,
    )
    assert ODD in shown.stdout.splitlines()


@pytest.mark.parametrize(
    ("day", "paused"),
    [
        ("2026-12-23", False),
        ("2026-12-24", True),
        ("2027-01-06", True),
        ("2027-01-07", False),
        ("2027-05-01", True),
    ],
)
def test_schedule_pause_includes_its_first_and_last_day(
    tmp_path: Path, day: str, paused: bool
) -> None:
    assert (odd(tmp_path).pause_on(date.fromisoformat(day)) is not None) is paused


@pytest.mark.parametrize("text", ["2027-01-06..2026-12-24", "christmas", "2026-12-24..", "..", ""])
def test_invalid_date_range_for_a_schedule_pause_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=r"\S"):
        SchedulePause.parse(text)


def test_next_run_time_from_systemd_analyze_is_parsed_as_utc_in_any_time_zone() -> None:
    at_home = "    Next elapse: Sat 2026-12-26 03:00:00 CET\n"
    at_home += "       (in UTC): Sat 2026-12-26 02:00:00 UTC\n"
    assert systemd.parse_next_elapse(at_home) == datetime(2026, 12, 26, 2, tzinfo=UTC)
    in_utc = "    Next elapse: Sat 2026-12-26 03:00:00 UTC\n       From now: 5 days left\n"
    assert systemd.parse_next_elapse(in_utc) == datetime(2026, 12, 26, 3, tzinfo=UTC)
    with pytest.raises(ValueError, match="never"):
        systemd.parse_next_elapse("    Next elapse: never\n")


def test_error_for_a_damaged_schedule_file_suggests_the_schedule_remove_command(
    tmp_path: Path,
) -> None:
    for text in ("", "Schedule={", 'Schedule={"name": "x"}', "Schedule=[]"):
        (tmp_path / "blackstart-x.service").write_text(text)
        with pytest.raises(UsageError, match="blackstart schedule remove x"):
            read_schedule(tmp_path / "blackstart-x.service")
    with pytest.raises(UsageError, match="there is no schedule 'y'"):
        read_schedule(tmp_path / "blackstart-y.service")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["Weekly", "--on", "Sat"], "name: "),
        (["weekly", "--on", "Sat", "--rehearse", "web", "--upgrade"], "cannot be scheduled"),
        (["x" * 60, "--on", "Sat"], "name: "),
        (["weekly", "--on", "Sat\nExecStart=x"], "calendar: "),
        (["weekly", "--on", "Sat", "--jitter", "15"], "15"),
        (["weekly", "--on", "Sat", "--jitter", "2d"], "jitter_s: "),
        (["weekly", "--on", "Sat", "--except", "christmas"], "christmas"),
    ],
)
def test_invalid_schedule_is_rejected_before_anything_is_written(
    words: list[str], said: str
) -> None:
    done = CliRunner().invoke(blackstart, ["schedule", "add", *words])
    assert isinstance(done.exception, UsageError)
    assert said in str(done.exception)


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Replace systemd and the guards, and return a function that adds a schedule."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(systemd, "is_running", lambda: True)
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    monkeypatch.setattr(systemd, "systemctl", lambda *_, **__: SimpleNamespace(returncode=0))
    monkeypatch.setattr(systemd, "next_elapse", lambda _, after: after + timedelta(days=1))
    monkeypatch.setattr(systemd, "logout_warning", lambda: "")
    monkeypatch.setattr(cli_schedule, "read_outlook", lambda *_: DrillPrecheckResult())

    def add(more="", *options):
        Path("home.yaml").write_text(
            f"site: home\ndomain: lan\nnodes: {{a: {{address: 192.0.2.1}}}}\n{more}"
        )
        arguments = ["schedule", "add", "weekly", "--on", "Sat", "--inventory", "home.yaml"]
        return CliRunner().invoke(blackstart, [*arguments, *options])

    return add


def test_read_only_unit_directory_gives_a_line_for_cron(home, monkeypatch):
    monkeypatch.setattr(systemd.os, "access", lambda path, _: path != Path.cwd())
    assert f"{Path.cwd()} is read-only; use this in cron" in str(home().exception)
    assert not systemd.is_installed("blackstart-weekly")


@pytest.mark.parametrize("is_truenas", [True, False])
def test_add_says_that_a_truenas_update_deletes_the_timer(home, tmp_path, monkeypatch, is_truenas):
    monkeypatch.setattr(systemd.os, "geteuid", lambda: 0)
    monkeypatch.setattr(systemd, "PACKAGED_UNITS", tmp_path)
    if is_truenas:
        (tmp_path / "middlewared.service").touch()
    assert ("Cron Jobs" in home().stdout) is is_truenas


def test_systemd_executes_only_a_shell_because_selinux_forbids_files_in_a_home(tmp_path):
    service = format_service(odd(tmp_path), "/root/python")
    (start,) = (line for line in service.splitlines() if line.startswith("ExecStart="))
    assert shlex.split(start)[:5] == ["ExecStart=/bin/sh", "-c", 'exec "$$@"', "sh", "/root/python"]


def test_environment_secret_installs_nothing_but_everything_is_listed(home, monkeypatch):
    refusals = [RunRefusalReason(key=text, text=text) for text in ("first", "second")]
    outlook = DrillPrecheckResult(obstacles=refusals)
    monkeypatch.setattr(cli_schedule, "read_outlook", lambda *_: outlook)
    monkeypatch.setattr(systemd, "logout_warning", lambda: "no lingering")
    result = home("mqtt: env:BROKER")
    assert "cannot read your shell's variables: env:BROKER" in str(result.exception)
    assert "WOULD BE REFUSED:\n  first\n  second\n  warning: no lingering\n  note:" in result.stdout
    assert not systemd.is_installed("blackstart-weekly")


@pytest.mark.parametrize(
    ("name", "is_named"), [("blackstart/sudo/a.home@192.0.2.1", True), ("own-secret", False)]
)
def test_remove_names_only_a_password_that_blackstart_saved(
    home, tmp_path, monkeypatch, name, is_named
):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    password = tmp_path / name
    password.parent.mkdir(parents=True, exist_ok=True)
    password.write_text("correct horse")
    home(f"ssh: {{user: alice, sudo_password: 'file:{password}'}}")

    result = CliRunner().invoke(blackstart, ["schedule", "remove", "weekly"])

    assert (result.exit_code, str(password) in result.stdout) == (0, is_named)
    assert password.exists()
    assert not systemd.is_installed("blackstart-weekly")


def test_schedule_is_removed_although_its_inventory_is_gone(home):
    home()
    Path("home.yaml").unlink()

    assert CliRunner().invoke(blackstart, ["schedule", "remove", "weekly"]).exit_code == 0
    assert not systemd.is_installed("blackstart-weekly")


@pytest.mark.extended
@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")
@pytest.mark.parametrize(
    ("url", "ending"),
    [("json://127.0.0.1/", "has no known obstacle"), ("no-service", "ntfys://HOST/TOPIC")],
)
def test_unusable_notification_url_is_listed(home, tmp_path, url, ending):
    (tmp_path / "url").write_text(url)
    (tmp_path / "url").chmod(0o600)
    result = home(f"notify: {{to: ['file:{tmp_path}/url']}}")
    assert (result.exit_code, result.stdout.endswith(f"{ending}\n")) == (0, True), result.stdout


@pytest.mark.parametrize(
    ("code", "output"), [(0, "the timer's next run has no known obstacle\n"), (1, "")]
)
def test_attended_pass_is_followed_by_the_outlook(home, monkeypatch, code, output):
    assert "watch test --inventory" in home().stdout
    monkeypatch.setattr(cli_schedule, "run_forwarding_signals", lambda _: code)
    result = CliRunner().invoke(blackstart, ["schedule", "run", "weekly"])
    assert (result.exit_code, result.stdout) == (code, output)


def test_replacement_command_adds_the_same_schedule_with_the_option(home, tmp_path, monkeypatch):
    old = odd(tmp_path).model_copy(update={"refuses_blockers": True})
    Path(old.inventory).write_text("site: home\ndomain: lan\nnodes: {a: {address: 192.0.2.1}}")
    service = tmp_path / "blackstart-weekly.service"
    service.write_text(format_service(old, "python"))
    change, *commands = map(shlex.split, old.replacement_command("--allow-self").split(" && "))
    monkeypatch.chdir(change[1])
    for command in commands:
        assert CliRunner().invoke(blackstart, command[1:]).exit_code == 0
    assert read_schedule(service) == old.model_copy(update={"words": ("--allow-self", *old.words)})


def test_scheduled_run_that_ends_before_any_drill_is_recorded_as_missed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Such as one whose scenario was renamed: nothing else would show that it proves nothing."""
    wanted = odd(tmp_path).model_copy(update={"jitter_s": 0, "pauses": ()})
    (tmp_path / "blackstart-weekly.service").write_text(format_service(wanted, "python"))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    monkeypatch.setattr(systemd, "next_elapse", lambda _, since: since)
    monkeypatch.setattr(cli_schedule, "run_forwarding_signals", lambda _: 2)
    for words in (["--timed"], []):
        done = CliRunner().invoke(blackstart, ["schedule", "run", "weekly", *words])
        assert done.exit_code == 2
    (missed,) = missed_runs(Path(wanted.directory, "reports/drills"), "home")
    assert missed.why == "the run ended with exit code 2 before any drill started"


@pytest.mark.parametrize(("installed_days_ago", "missed_count"), [(1, 0), (3, 1), (-365, 1)])
def test_run_is_missed_only_once_and_only_if_it_was_due_since_the_installation(
    tmp_path, monkeypatch, installed_days_ago, missed_count
):
    schedule = odd(tmp_path).model_copy(update={"jitter_s": 0, "pauses": ()})
    Path(schedule.inventory).write_text("site: home\ndomain: lan\nnodes: {a: {address: 192.0.2.1}}")
    service = tmp_path / "blackstart-weekly.service"
    service.write_text(format_service(schedule, "python"))
    now = datetime.now(UTC)
    os.utime(service, (0, (now - timedelta(days=installed_days_ago)).timestamp()))
    due = now - timedelta(days=2)
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    monkeypatch.setattr(systemd, "elapsed_between", lambda _, start, end: start < due <= end)
    for _ in range(2):
        result = CliRunner().invoke(blackstart, ["schedule", "run", "weekly", "--timed"])
    assert isinstance(result.exception, Refusal)
    assert str(result.exception).endswith("schedule run weekly")
    assert len(missed_runs(Path(schedule.directory, "reports/drills"), "home")) == missed_count


@pytest.mark.parametrize(
    ("zone", "hour"), [("GMT0", 3), ("<-00>0", 3), ("UTC", 3), ("CET-1", 2), ("<-01>1", 4)]
)
def test_next_scheduled_run_is_correct_in_time_zones_equal_to_utc_under_another_name(
    zone: str, hour: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    if shutil.which("systemd-analyze") is None:
        pytest.skip("no systemd-analyze to ask: apt install systemd")
    monkeypatch.setenv("TZ", zone)
    due = systemd.next_elapse("Sat 03:00", datetime(2026, 12, 24, tzinfo=UTC))
    assert due == datetime(2026, 12, 26, hour, tzinfo=UTC)


@pytest.mark.parametrize(
    ("result", "status", "recorded", "outcome"),
    [
        (
            "success",
            "0",
            None,
            "result unknown, none was recorded for this drill before the last boot",
        ),
        ("success", "0", "exit 2", "exit 2"),
        ("success", "0", "pass", "pass"),
        ("exit-code", "203", "pass", "exit 203"),
        ("signal", "1", None, "did not finish (signal)"),
        ("resources", "0", None, "did not finish (resources)"),
    ],
)
def test_schedule_status_shows_the_recorded_drill_result_or_unknown_when_systemd_reports_exit_0(
    result: str, status: str, recorded: str | None, outcome: str
) -> None:
    shown = {"Result": result, "ExecMainStatus": status}
    assert cli_schedule._describe_last_run("Sat", shown, recorded) == f"last Sat: {outcome}"


def test_scheduled_run_on_an_excluded_date_is_recorded_as_skipped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    always = SchedulePause.parse("2000-01-01..2999-01-01")
    wanted = odd(tmp_path).model_copy(update={"pauses": (always,)})
    (tmp_path / "blackstart-weekly.service").write_text(format_service(wanted, "python"))
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    began = datetime.now(UTC)
    assert CliRunner().invoke(blackstart, ["schedule", "run", "weekly", "--timed"]).exit_code == 0
    assert schedule_result.outcome_since(wanted, began) == f"skipped (--except {always})"
    assert schedule_result.outcome_since(wanted, began + timedelta(days=7)) is None


@pytest.mark.parametrize(
    ("uptime_s", "jitter_s", "is_started"), [(20, 0, False), (20, 3600, False), (40, 0, True)]
)
def test_run_that_was_due_before_the_boot_is_missed(
    tmp_path, monkeypatch, uptime_s, jitter_s, is_started
):
    schedule = odd(tmp_path).model_copy(update={"jitter_s": jitter_s, "pauses": ()})
    Path(schedule.inventory).write_text("site: home\ndomain: lan\nnodes: {a: {address: 192.0.2.1}}")
    service = tmp_path / "blackstart-weekly.service"
    service.write_text(format_service(schedule, "python"))
    os.utime(service, (0, 0))
    due = datetime.now(UTC) - timedelta(seconds=30)
    drill = Mock(return_value=0)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    monkeypatch.setattr(systemd, "elapsed_between", lambda _, start, end: start < due <= end)
    monkeypatch.setattr(
        cli_schedule, "read_boot_start_s", lambda: SystemClock().monotonic() - uptime_s
    )
    monkeypatch.setattr(cli_schedule, "run_forwarding_signals", drill)

    result = CliRunner().invoke(blackstart, ["schedule", "run", "weekly", "--timed"])

    assert (drill.called, isinstance(result.exception, Unproven)) == (is_started, not is_started)


def test_result_that_is_dated_ahead_does_not_stop_a_schedule(home, monkeypatch):
    home("", "--", "--allow-self")
    result_file = Path("reports/schedules/weekly.json")
    result_file.write_text('{"written": "2999-01-01T00:00:00Z", "outcome": "pass"}')
    drill = Mock(return_value=0)
    monkeypatch.setattr(systemd, "next_elapse", lambda _, after: after)
    monkeypatch.setattr(cli_schedule, "run_forwarding_signals", drill)

    CliRunner().invoke(blackstart, ["schedule", "run", "weekly", "--timed"])

    assert drill.called


@pytest.mark.parametrize(
    ("options", "takes_host_down", "is_added"),
    [
        (["--on", "Sat 12,13:*"], True, False),
        (["--on", "Sat 12,13:*"], False, True),
        (["--on", "*-*-01,31 01,23:00"], True, False),
        (["--on", "03,15:00 UTC"], True, False),
        (["--on", "daily", "--jitter", "13h"], True, False),
        (["--on", "daily", "--jitter", "1h"], True, True),
    ],
)
def test_calendar_must_keep_outages_apart(home, monkeypatch, options, takes_host_down, is_added):
    if shutil.which("systemd-analyze") is None:
        pytest.skip("no systemd-analyze to ask: apt install systemd")
    outlook = DrillPrecheckResult(takes_host_down=takes_host_down)
    monkeypatch.setattr(systemd, "next_elapse", REAL_NEXT_ELAPSE)
    monkeypatch.setattr(cli_schedule, "read_outlook", lambda *_: outlook)

    result = home("", *options)

    assert systemd.is_installed("blackstart-weekly") is is_added
    assert isinstance(result.exception, UsageError) is not is_added
    assert result.stdout.count(" UTC") == 3 * is_added


def test_schedule_of_the_same_name_is_replaced_but_not_that_of_another_site(home, tmp_path):
    service = tmp_path / "blackstart-weekly.service"
    assert (home().exit_code, home("", "--on", "Sun").exit_code) == (0, 0)
    assert read_schedule(service).calendar == "Sun"

    service.write_text(service.read_text().replace('"site":"home"', '"site":"office"'))
    assert isinstance(home().exception, UsageError)
    assert read_schedule(service).site == "office"
