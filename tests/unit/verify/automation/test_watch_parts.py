"""The watch's timing, unit files, fingerprints and subprocess handling."""

import subprocess
import sys
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import Unproven, Unreachable, UsageError
from blackstart.model.results.verdict import Verdict
from blackstart.verify.automation import systemd
from blackstart.verify.automation.schedule import list_timer_files
from blackstart.verify.automation.watch import verifying
from blackstart.verify.automation.watch.compare import compare_findings, mask_measurements
from blackstart.verify.automation.watch.fingerprint import (
    HostFingerprint,
    describe_changes,
    read_fingerprints,
)
from blackstart.verify.automation.watch.timer import (
    format_watch_service,
    installed_directory,
    watch_unit,
)
from blackstart.verify.automation.watch.timing import due_and_deadline, next_run
from tests.support.verify.scripted_host import finding


@pytest.fixture
def central_europe():
    with pytest.MonkeyPatch.context() as patched:
        patched.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize(
    ("calendar", "after", "expected"),
    [
        ("04:30", "2027-01-10 03:29", "2027-01-10 03:30"),
        ("4:30", "2027-01-10 03:30", "2027-01-11 03:30"),
        ("04:30", "2027-03-27 12:00", "2027-03-28 02:30"),  # summer time begins
        ("02:30", "2027-10-31 00:31", "2027-11-01 01:30"),  # 02:30 occurs twice, and runs once
    ],
)
def test_scheduled_time_of_day_is_interpreted_in_the_local_time_zone(
    central_europe, calendar, after, expected
):
    due = next_run(calendar, datetime.fromisoformat(f"{after}Z"))
    assert due == datetime.fromisoformat(f"{expected}Z")


def test_nightly_run_counts_as_missed_twelve_hours_after_it_was_due():
    due, deadline = due_and_deadline("04:30", datetime(2027, 1, 10, tzinfo=UTC))
    assert deadline - due == timedelta(hours=12)


@pytest.mark.parametrize(
    ("one", "other", "same"),
    [
        ("expires in 3 days", "expires in 1 day", True),
        ("is 2h03m old, since Sat Dec 26 04:30:01", "is 1d old, since Sun Jan 3 04:31:00", True),
        ("900 MiB are free", "1.2 GiB are free", True),
        ("container 3f2a0c1e91ad exited", "container ab2a0c1e91ad exited", True),
        ("the clock is off by -0.4 s", "the clock is off by 12 s", True),
        ("port 8100 is closed", "port 8101 is closed", False),
        ("VM 101 is locked", "VM 102 is locked", False),
        ("/dev/sdb1 is missing", "/dev/sdb2 is missing", False),
        ("php8.2-fpm is disabled", "php8.3-fpm is disabled", False),
        ("192.0.2.7 is not configured", "192.0.2.8 is not configured", False),
        ("ports 80 and 443 are closed", "ports 80, 443 and 53 are closed", False),
    ],
)
def test_problem_messages_compare_equal_when_measurements_differ_but_not_when_ids_do(
    one, other, same
):
    assert (mask_measurements(one) == mask_measurements(other)) is same


def test_watch_systemd_unit_escapes_special_paths_and_is_not_listed_as_a_drill_schedule(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    directory = Path("/srv/my $HOME 100%")
    service, timer = systemd.unit_files(watch_unit("home"))
    service.write_text(format_watch_service("home", directory, ["/py", f"--x={directory}"]))
    timer.touch()
    assert ' sh /py "--x=/srv/my $$HOME 100%%"\n' in service.read_text()
    assert installed_directory("home") == directory
    assert list_timer_files() == []
    with pytest.raises(UsageError, match="control character"):
        format_watch_service("home", Path("/srv\nUser=root"), ["/py"])


class ShellWithOwnEtc:
    """Runs the script in a real shell, with a test directory in place of /etc."""

    def __init__(self, etc):
        self.etc = etc

    def run(self, host, command, *, timeout_s, stdin):
        if host == "down":
            raise Unreachable("down: no route")
        script = stdin.replace("/etc/", f"{self.etc}/").replace("/var/lib/dpkg/", "/nonexistent/")
        done = subprocess.run(
            ["sh", "-c", command], input=script, capture_output=True, text=True, check=False
        )
        return CommandResult(
            done.returncode, done.stdout.replace(str(self.etc), "/etc"), done.stderr
        )


def test_host_change_detection_reports_content_mode_and_symlink_changes_but_not_cache_files(
    tmp_path,
):
    for name in ("fstab", "key", "same", "my file", "ld.so.cache", "gravity.db", "shadow"):
        (tmp_path / name).write_text("one")
    for name in ("notes.service", "default.target"):
        (tmp_path / name).symlink_to("/one")
    fingerprints = read_fingerprints(ShellWithOwnEtc(tmp_path), ["nas", "down"])
    assert list(fingerprints) == ["nas"]
    for name in ("fstab", "my file", "new", "ld.so.cache", "gravity.db", "shadow"):
        (tmp_path / name).write_text("two")
    (tmp_path / "same").write_text("one")
    (tmp_path / "key").chmod(0o400)
    (tmp_path / "notes.service").unlink()
    (tmp_path / "default.target").unlink()
    (tmp_path / "default.target").symlink_to("/two")
    after = read_fingerprints(ShellWithOwnEtc(tmp_path), ["nas"])["nas"]
    assert after.kernel["running"] == Path("/proc/sys/kernel/osrelease").read_text().strip()
    assert describe_changes(fingerprints["nas"], after)["files"] == [
        "/etc/default.target modified",
        "/etc/fstab modified",
        "/etc/key modified",
        "/etc/my file modified",
        "/etc/new added",
        "/etc/notes.service removed",
    ]


def test_unreadable_package_list_is_not_reported_as_a_host_change():
    now = datetime.now(UTC)
    before, after = HostFingerprint(at=now, packages={"nginx": "1"}), HostFingerprint(at=now)
    assert describe_changes(before, after)["packages"] == []
    assert after.filled_from(before).digest == before.digest


@pytest.mark.parametrize(
    ("script", "timeout_s", "error"),
    [
        (
            "echo 'blackstart: no key' >&2; echo >&2; exit 2",
            60,
            "code 2 without a decision: no key",
        ),
        ("exit 0", 60, "code 0 without a decision"),
        ("exec sleep 60", 0.05, "killed by signal 9"),
    ],
)
def test_watch_run_is_unproven_when_the_verify_subprocess_exits_without_a_verdict(
    monkeypatch, script, timeout_s, error
):
    monkeypatch.setattr(verifying, "module_command", lambda *_: ["sh", "-c", script])
    monkeypatch.setattr(verifying, "VERIFY_TIMEOUT_S", timeout_s)
    with pytest.raises(Unproven, match=error):
        verifying.run_verify(Path(sys.prefix))


@pytest.mark.parametrize(
    ("severity", "items", "is_news"),
    [
        ("warning", ("news",), False),
        ("warning", ("feeds", "news"), True),
        ("critical", ("news",), True),
    ],
)
def test_warning_that_only_names_another_container_is_not_sent_again(severity, items, is_news):
    old, new = (
        finding("some_check", Verdict.FAIL, f"{names} may fail", severity=severity, items=names)
        for names in (("feeds",), items)
    )
    changes = compare_findings([old], [new], (), datetime.now(UTC).date())
    assert (changes.has_news, changes.problems) == (is_news, [new])
