"""Nights of the watch, with scripted results of ``verify`` and real deliveries through Apprise."""

import fcntl
import json
import os
import threading
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from unittest.mock import Mock

import httpx
import pytest
from click.testing import CliRunner

from blackstart.cli.watch import watch
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers import notify
from blackstart.errors import Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import Finding, FindingImpact, Severity, decide
from blackstart.model.results.schedule_outlook import DrillPrecheckResult, RunRefusalReason
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.reports.findings.store import findings_file, update_under_lock, with_new_runs
from blackstart.reports.findings.tracked_finding import UNDECLARED, run_of_verify
from blackstart.verify.automation import systemd
from blackstart.verify.automation.notify import DRILLS
from blackstart.verify.automation.schedule import DrillSchedule, format_service
from blackstart.verify.automation.watch import run, schedules, verifying
from blackstart.verify.automation.watch.compare import compare_findings
from blackstart.verify.automation.watch.fingerprint import HostFingerprint
from blackstart.verify.automation.watch.run import WatchOptions, run_watch
from blackstart.verify.automation.watch.server import serving_status
from blackstart.verify.automation.watch.state import lock_state, read_state, state_file, write_state
from blackstart.verify.verification.evidence import VerifyEvidence
from blackstart.verify.verification.record import SiteStateStore
from tests.support.servers.notification_receiver import Receiver

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")


def finding(check, target, verdict=Verdict.FAIL, problem="", **more):
    fields = {
        "severity": Severity.CRITICAL,
        "breaks": FindingImpact.BOOT,
        "claim": "A claim.",
    } | more
    return Finding(check=check, target=target, verdict=verdict, problem=problem, **fields)


HEALTHY = [finding("units", host, Verdict.PASS) for host in ("nas", "pve")]
DISABLED = finding("units", "nas", problem="notes is not enabled", fix="systemctl enable notes")
WARNING = finding("disk", "nas", problem="/ is 91% full", severity=Severity.WARNING)
AWAY = FindingRootCause("nas", "nas does not respond")
DOWN = [finding(it, "nas", Verdict.UNPROVEN, "timed out", because=AWAY) for it in ("units", "x")]


@dataclass
class Site:
    """Two hosts. ``findings`` replace the passing ones of the same check and target."""

    file: Path
    receiver: Receiver
    inventory: dict
    findings: list[Finding] = field(default_factory=list)
    twin_verdict: Verdict | Exception = Verdict.PASS
    error: Exception | None = None
    parts: dict = field(default_factory=dict)
    commands: list[str] = field(default_factory=list)

    def declare(self, **keys):
        self.inventory |= keys
        self.file.write_text(json.dumps(self.inventory))

    def secret(self, name, text):
        (self.file.parent / name).write_text(text)
        (self.file.parent / name).chmod(0o600)
        return f"file:{self.file.parent / name}"

    def verify(self, file, options=()):
        self.commands.append(" ".join(options))
        if self.error is not None:
            raise self.error
        replaced = {it.key for it in self.findings}
        findings = [*self.findings, *(it for it in HEALTHY if it.key not in replaced)]
        booted = []
        if "--twin" in options:
            if isinstance(self.twin_verdict, Exception):
                raise self.twin_verdict
            booted = [options[0].split(":")[1]] if ":" in options[0] else ["nas", "pve"]
            for host in booted:
                verdict = self.twin_verdict if host == "nas" else Verdict.PASS
                findings.append(finding("twin_boots", host, verdict, "GRUB finds no kernel"))
        inventory, now = load(file), datetime.now(UTC)
        of_twins = VerifyEvidence(now, [it for it in findings if it.is_of_twin])
        recorded = SiteStateStore(inventory, DRILLS).add(of_twins, {})
        findings += [it for it in recorded if it.is_of_twin and it.notes]
        return VerifyResult(
            act=None,
            taken_at=now,
            decision=decide(findings, None, inventory, now.date()).word,
            findings=findings,
            twins={host: {"boots": ["power cut"]} for host in booted},
        )

    def fingerprints(self, _):
        usual = {"kernel": {"running": "6.1"}, "packages": {"nginx": "1"}, "files": {"/etc/a": "1"}}
        now = datetime.now(UTC)
        return {
            "nas": HostFingerprint(at=now, **usual | self.parts),
            "pve": HostFingerprint(at=now, **usual),
        }

    def night(self, *findings, **options):
        """Run the watch once, and return the notifications that it sent."""
        self.findings, self.commands = list(findings), []
        self.receiver.got.clear()
        run_watch(WatchOptions(self.file, **{"calendar": "04:30"} | options), self.fingerprints)
        return [body for method, body in self.receiver.got if method == "POST"]

    def titles(self, *findings, **options):
        return [it["title"] for it in self.night(*findings, **options)]

    def command(self, *arguments):
        return CliRunner().invoke(watch, [*arguments, f"--inventory={self.file}"])


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(notify, "ATTEMPTS", 1)
    monkeypatch.setattr(
        "blackstart.verify.automation.systemd.unit_directory", lambda: tmp_path / "units"
    )
    with Receiver() as receiver:
        threading.Thread(target=receiver.serve_forever, args=(0.01,), daemon=True).start()
        made = Site(tmp_path / "home.yaml", receiver, {"site": "home", "domain": "home.test"})
        made.declare(
            ssh={"user": "root", "known_hosts": f"file:{tmp_path}/known_hosts"},
            nodes={
                "nas": {"address": "127.0.0.8", "role": "host"},
                "pve": {"address": "127.0.0.9", "role": "host"},
            },
            notify={"to": [made.secret("to", receiver.url("json"))]},
        )
        monkeypatch.setattr(verifying, "run_verify", made.verify)
        yield made
        receiver.shutdown()


def move_back(days):
    """Make the stored times older, as if the last run had been that many days ago."""
    state, shift = read_state("home"), timedelta(days=days)
    twins = {
        k: it.model_copy(update={"booted": it.booted - shift}) for k, it in state.twins.items()
    }
    times = {name: getattr(state, name) - shift for name in ("due", "deadline", "last_run")}
    write_state(state.model_copy(update={"twins": twins, **times}))


def test_nightly_watch_notifies_once_when_a_check_starts_failing_and_once_when_it_is_fixed(site):
    assert site.night() == site.night() == []
    site.parts = {
        "files": {"/etc/b": "1"},
        "packages": {"nginx": "2"},
        "kernel": {"running": "6.2"},
    }
    (sent,) = site.night(DISABLED)
    assert (sent["title"], sent["type"]) == (
        "NO-GO home: New: nas: notes is not enabled",
        "failure",
    )
    lines = sent["message"].splitlines()
    assert lines[1:4] == [
        "  fix: systemctl enable notes",
        "  assumes: What this command changes was not set up on purpose.",
        "The result is NO-GO; it was GO.",
    ]
    assert lines[4].startswith("Changed on nas since the last good run (")
    assert lines[5:8] == [
        "  kernel: running 6.1 -> 6.2",
        "  files: /etc/a removed, /etc/b added",
        "  packages: nginx 1 -> 2",
    ]
    assert "pve" not in "".join(lines[:-1])
    assert site.night(DISABLED) == []
    assert site.titles() == ["GO home: Fixed: nas: notes is not enabled"]
    assert site.night() == []


def test_watch_notification_lists_host_changes_since_the_last_good_run_newest_first(site):
    site.night()
    site.parts = {"files": {"/etc/a": "2"}}
    site.night(DISABLED)
    site.parts = {"files": {"/etc/a": "2", "/etc/z": "1"}}
    (sent,) = site.night(DISABLED, finding("fstab", "nas", problem="a disk is missing"))
    assert "  files: /etc/z added, /etc/a modified" in sent["message"]
    assert "notes" not in sent["message"]


def test_nightly_watch_sends_nothing_when_a_package_changes_but_no_check_fails(site):
    site.night()
    site.parts = {"packages": {"nginx": "2"}}
    assert site.night() == []


def test_first_watch_run_notifies_of_existing_problems_unless_it_is_a_baseline_run(site):
    assert site.titles(WARNING) == ["GO home: New (warning): nas: / is 91% full"]
    state_file("home").unlink()
    assert site.night(WARNING, baseline=True) == site.night(WARNING) == []
    assert len(site.night(WARNING, DISABLED, baseline=True)) == 1, "only the very first is silent"


def test_nightly_watch_notifies_of_a_new_disk_warning_but_not_when_only_disk_usage_changes(site):
    site.night(WARNING)
    assert site.night(WARNING.model_copy(update={"problem": "/ is 92% full"})) == []
    second = WARNING.model_copy(update={"problem": "/srv is 95% full"})
    assert site.titles(WARNING, second) == ["GO home: New (warning): nas: /srv is 95% full"]
    assert site.titles(second) == ["GO home: Fixed (warning): nas: / is 91% full"]
    critical = second.model_copy(update={"severity": Severity.CRITICAL})
    assert site.titles(critical) == ["NO-GO home: Changed: nas: /srv is 95% full"]


def test_nightly_watch_reports_a_down_host_once_and_does_not_mark_its_problems_as_fixed(site):
    of_guest = finding("onboot", "vm1", problem="vm1 does not start", touches=("nas",))
    site.night(DISABLED, of_guest)
    (sent,) = site.night(*DOWN)
    assert sent["title"] == "UNPROVEN home: Could not check: nas does not respond"
    assert sent["message"].count("does not respond") == 1
    assert "notes" not in sent["message"]
    assert "vm1" not in sent["message"]
    assert site.night(*(it.model_copy(update={"problem": "refused"}) for it in DOWN)) == []
    (sent,) = site.night(DISABLED, of_guest)
    assert sent["title"] == "NO-GO home: Still open: nas: notes is not enabled"
    assert "New" not in sent["message"]


def test_nightly_watch_reports_a_problem_of_a_removed_guest_as_obsolete_not_as_fixed(site):
    site.night(finding("onboot", "vm1", problem="vm1 does not start"))
    assert site.titles() == ["GO home: No longer applies: vm1 does not start"]


def test_nightly_watch_sends_nothing_for_an_accepted_problem_until_the_acceptance_expires(site):
    site.night(WARNING)
    entry = {"check": "disk", "target": "nas", "reason": "a new disk is ordered"}
    site.declare(accept=[entry | {"until": "2999-01-01"}])
    assert site.night(WARNING) == []
    site.declare(accept=[entry | {"until": "2020-01-01"}])
    assert len(site.night(WARNING)) == 1


def test_nightly_watch_notifies_of_an_overdue_finding_once_and_again_if_its_due_date_changes(site):
    def set_due(day):
        def update(book):
            book = with_new_runs(book, DRILLS, run_of_verify([DISABLED], datetime.now(UTC)))
            late = (it.model_copy(update={"due": day}) for it in book.findings)
            return book.model_copy(update={"findings": tuple(late)})

        update_under_lock(findings_file(DRILLS, "home"), update)

    site.night(DISABLED)
    for day in (date(2020, 1, 1), date(2020, 2, 1)):
        set_due(day)
        (title,) = site.titles(DISABLED)
        assert title.startswith("NO-GO home: Overdue: units [nas]")
        assert str(day) in title
        assert site.night(DISABLED) == []


@pytest.mark.extended
def test_undelivered_notifications_are_resent_in_order_and_no_heartbeat_is_sent_until_then(site):
    alive = site.secret("alive", site.receiver.url("http"))
    site.declare(notify=site.inventory["notify"] | {"alive": alive})
    site.night()
    assert site.receiver.got == [("GET", None)]
    site.receiver.refusing = 99
    site.night(DISABLED)
    site.night()
    assert [method for method, _ in site.receiver.got] == ["POST"], "no later one overtakes it"
    status = site.command("status")
    assert (status.exit_code, "could not deliver" in status.output) == (1, True)
    site.receiver.refusing = 0
    first, second = site.night()
    assert (first["title"][:5], second["title"][:2]) == ("NO-GO", "GO")
    assert first["message"].startswith("Delayed: ")
    assert site.receiver.got[-1] == ("GET", None)
    assert site.night() == []
    assert site.command("status").exit_code == 0


def test_notification_is_resent_only_to_the_destination_where_delivery_failed(site):
    (working,) = site.inventory["notify"]["to"]
    site.declare(notify={"to": [working, f"file:{site.file.parent}/second"]})
    assert len(site.night(DISABLED)) == 1
    assert site.night(DISABLED) == []
    site.secret("second", site.receiver.url("json"))
    assert len(site.night(DISABLED)) == 1
    assert read_state("home").outbox == ()
    assert "s3cret" not in state_file("home").read_text()


def test_watch_notification_is_still_sent_when_the_disk_is_too_full_to_save_state(
    site, monkeypatch
):
    def full(_):
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(run, "write_state", full)
    with pytest.raises(OSError, match="No space"):
        site.night(DISABLED)
    assert len(site.receiver.got) == 1


@pytest.mark.extended
def test_missed_nightly_run_appears_on_the_status_page_and_is_notified_once(site, monkeypatch):
    published = {}
    monkeypatch.setattr(
        "blackstart.verify.automation.publish.publish",
        lambda _, messages: published.update(messages),
    )
    site.declare(metrics=str(site.file.parent / "home.prom"), mqtt=site.secret("mqtt", "mqtt://x"))
    site.night()
    deadline = read_state("home").deadline
    assert f'deadline_timestamp_seconds{{site="home"}} {deadline.timestamp()}' in (
        Path("home.prom").read_text()
    )
    state = published["blackstart/home/state"]
    assert (state["watch"], state["watch_deadline"]) == ("go", deadline.isoformat())
    assert "homeassistant/sensor/blackstart_home/watch_deadline/config" in published
    with serving_status("127.0.0.1:0", site.file) as url, httpx.Client(base_url=url) as client:
        assert client.get("health").status_code == 200
        assert "missed" not in client.get("").text
        move_back(days=2)
        assert client.get("health").status_code == 503
        assert "The watch missed its run on" in client.get("").text
    assert site.command("status").exit_code == 1
    (title,) = site.titles()
    assert title.startswith("GO home: The watch missed its run on ")
    assert site.night() == []
    assert "missed" not in Path("reports/watch/home.html").read_text()


def test_nightly_watch_reports_a_verify_timeout_once_and_keeps_the_known_problems(site):
    site.night(DISABLED)
    site.error = Unproven("the checks did not end within 600 s")
    (title,) = site.titles()
    assert title.startswith("UNPROVEN home: The watch could not run verify: the checks did not")
    assert "could not run verify" in Path("reports/watch/home.html").read_text()
    assert site.night() == []
    site.error = None
    (sent,) = site.night(DISABLED)
    assert "The watch can run verify again" in sent["message"]
    assert "New" not in sent["message"]


def test_nightly_watch_reports_a_broken_inventory_to_the_last_known_notification_targets(site):
    site.night()
    site.file.write_text("site: [")
    assert site.command("run").exit_code == 2
    ((_, sent),) = site.receiver.got
    assert sent["title"].startswith("UNPROVEN home: The watch could not run verify")
    assert site.night() == []
    state_file("home").unlink()
    with pytest.raises(UsageError, match=r"home\.yaml"):
        site.night()


def test_cause_that_also_blocks_a_schedule_is_sent_once_with_its_whole_fix(site, monkeypatch):
    lost = finding("units", "nas", problem=f"notes failed on nas: {'log ' * 90}")
    lost = lost.model_copy(update={"fix": "on nas: restart notes"})
    lines = [f"  blockers: finding 0123abcd: {lost.problem} (last read now); inspect: {lost.fix}"]
    monkeypatch.setattr(run, "track_schedules", lambda *_: ((), lines))
    options = WatchOptions(site.file)
    site.findings = [lost]
    body = run_watch(options, site.fingerprints).notification.body
    assert body.count("notes failed") == 1
    assert "  inspect: on nas: restart notes\n  blockers: finding 0123abcd: see above" in body


def test_finding_whose_declaration_was_removed_is_not_called_fixed():
    compared = compare_findings([DISABLED], [], (), date.min, {DISABLED.key: UNDECLARED})
    assert (compared.fixed, compared.gone) == ([], [DISABLED])


@pytest.mark.extended
def test_obstacle_to_a_scheduled_drill_is_sent_once_and_again_after_it_returns(site, monkeypatch):
    units = site.file.parent
    for name, inventory in (("monthly", site.file), ("other", units / "other.yaml")):
        stored = DrillSchedule(
            name=name, site="home", inventory=str(inventory), directory="/", calendar="monthly"
        )
        (units / f"blackstart-{name}.service").write_text(format_service(stored, "python"))
        (units / f"blackstart-{name}.timer").touch()
    timer = {"ActiveState": "active"}
    monkeypatch.setattr(systemd, "unit_directory", lambda: units)
    monkeypatch.setattr(systemd, "read_properties", lambda *_: timer)
    monkeypatch.setattr(schedules, "next_drill_time", lambda _: datetime.now(UTC))

    def night(*texts, error=None, later=()):
        outlook = DrillPrecheckResult(
            obstacles=[RunRefusalReason(key="consent", text=text) for text in texts],
            later_obstacles=[RunRefusalReason(key="ends", text=text) for text in later],
        )
        monkeypatch.setattr(
            schedules, "read_outlook", Mock(return_value=outlook, side_effect=error)
        )
        return site.night()

    assert not night()
    earlier = json.loads(state_file("home").read_text()) | {"format": 3}
    del earlier["obstacles"]
    state_file("home").write_text(json.dumps(earlier))
    (sent,) = night("extend `until:`")
    assert "The drill monthly on " in str(sent)
    assert str(sent).count("extend `until:`") == 1
    assert not night(error=Unproven("a drill is running"))
    assert not night("the same, a day older")
    assert not night()
    assert "The drill monthly needs a longer consent" in str(night(later=["renew it"]))
    assert not night(later=["renew it, a day later"])
    assert night("extend `until:`")
    timer["ActiveState"] = "inactive"
    assert "start blackstart-monthly.timer" in str(night())


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("content", ["", "[]", '{"format": 1}', '{"format": "x"}', "\0"])
def test_damaged_watch_state_file_is_moved_aside_and_reported(site, content):
    site.night()
    state_file("home").write_text(content)
    (title,) = site.titles()
    assert "state file was damaged" in title
    assert Path("reports/watch/home.damaged").read_text() == content


def test_watch_state_file_from_a_newer_version_is_rejected_and_not_overwritten(site):
    site.night()
    state_file("home").write_text('{"format": 99}')
    with pytest.raises(UsageError, match="newer version"):
        site.night()
    assert state_file("home").read_text() == '{"format": 99}'


def test_second_watch_run_is_refused_while_one_is_already_running(site):
    with lock_state("home"), pytest.raises(Unproven, match="already running"):
        site.night()


def test_nightly_watch_waits_for_a_running_drill_instead_of_reporting_its_outage(site, monkeypatch):
    machine_directory().mkdir(parents=True, exist_ok=True)
    with (machine_directory() / "home.json").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        site.error = Unproven("a host is down")

        def end_drill(_):
            site.error = None
            fcntl.flock(lock, fcntl.LOCK_UN)

        monkeypatch.setattr(verifying.time, "sleep", end_drill)
        assert site.night() == []


def test_failed_weekly_boot_test_of_a_host_clone_stays_failed_until_the_next_weekly_run(site):
    site.twin_verdict = Verdict.FAIL
    assert site.titles(twin="weekly") == ["NO-GO home: New: nas: GRUB finds no kernel"]
    assert site.commands == ["--twin"]
    site.twin_verdict = Verdict.PASS
    assert site.night(twin="weekly") == site.night(calendar=None) == []
    assert (site.commands, read_state("home").verdict) == ([""], Verdict.FAIL)
    move_back(days=7)
    assert site.titles(twin="weekly") == ["GO home: Fixed: nas: GRUB finds no kernel"]
    assert site.commands == ["--twin"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("part", ["kernel", "packages", "files"])
@pytest.mark.parametrize(
    ("policy", "verdict", "commands"),
    [
        ("changed", Verdict.PASS, ["--before=reboot:nas --twin", ""]),
        ("weekly", Verdict.PASS, [""]),
        ("weekly", Verdict.FAIL, ["--before=reboot:nas --twin", ""]),
    ],
)
def test_nightly_watch_boot_tests_a_clone_only_of_the_host_that_changed(
    site, part, policy, verdict, commands
):
    site.twin_verdict = verdict
    site.night(twin=policy)
    site.parts = {part: {"other": "1"}}
    site.night(twin=policy)
    assert site.commands == commands
    site.night(twin=policy)
    assert site.commands == [""]


def test_nightly_watch_boot_tests_a_clone_weekly_when_changes_to_the_host_are_unreadable(site):
    site.parts = {"files": None}
    site.night(twin="changed")
    move_back(days=7)
    site.night(twin="changed")
    assert site.commands == ["--before=reboot:nas --twin", ""]


def test_watch_does_not_report_an_earlier_twin_failure_as_fixed_when_the_next_twin_run_crashes(
    site,
):
    site.twin_verdict = Verdict.FAIL
    site.night(twin="always")
    site.twin_verdict = Unproven("verify was killed by signal 9")
    (sent,) = site.night(WARNING, twin="always")
    assert sent["title"] == "NO-GO home: New (warning): nas: / is 91% full"
    assert "Could not check: the twin of nas has no result" in sent["message"]
    assert "Fixed" not in sent["message"]


def test_turning_off_clone_boot_tests_drops_their_old_results_from_the_watch_verdict(site):
    site.twin_verdict = Verdict.UNPROVEN
    site.night(twin="weekly")
    site.night()
    assert read_state("home").verdict is Verdict.PASS


def test_watch_notification_escapes_control_characters_and_keeps_a_long_fix_command(site):
    odd = finding("units", "nas", problem="nas: \x1b[2J\nFixed: all", fix="echo " + "x" * 400)
    (sent,) = site.night(odd)
    assert sent["message"].splitlines()[0] == "New: nas: \\x1b[2J; Fixed: all"
    assert odd.fix in sent["message"]


def test_watch_status_server_serves_no_files_and_rejects_unknown_host_headers(site):
    site.night()
    with serving_status("127.0.0.1:0", site.file, ["status.home.test"]) as url:
        with httpx.Client(base_url=url) as client:
            assert "blackstart_watch_decision" in client.get("metrics").text
            for path in ("home.yaml", "to", "reports/watch/home.json"):
                assert client.get(path).status_code == 404
            for name, code in (("localhost:1", 200), ("status.home.test", 200), ("x.test", 421)):
                assert client.get("", headers={"Host": name}).status_code == code
            site.file.write_text("site: [")
            assert client.get("").status_code == 503
        with pytest.raises(UsageError, match="in use"), serving_status(url[7:-1], site.file):
            pass


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["enable", "--on", "25:00"], "--on '25:00'"),
        (["enable", "--on", "04:30\nExecStart=x"], "time of day"),
        (["enable", "--twin-limit", "1G"], "--twin"),
        (["enable", "--races"], "--races needs a twin"),
        (["enable", "--twin", "--twin-limit", "much"], "much"),
        (["serve", "--listen", "8080"], "an IP address and a port"),
        (["serve", "--listen", "127.0.0.1:99999"], "an IP address and a port"),
        (["disable"], "is not enabled"),
    ],
)
def test_watch_command_rejects_invalid_options_before_running_or_installing_anything(
    site, arguments, error
):
    done = site.command(*arguments)
    assert isinstance(done.exception, UsageError)
    assert error in str(done.exception)
    assert (site.commands, os.path.lexists("units")) == ([], False)


def test_watch_enable_rejects_a_notification_url_that_apprise_does_not_recognise(site):
    site.declare(notify={"to": [site.secret("to", "no-such-service")]})
    assert "Apprise" in str(site.command("enable").exception)


def test_watch_test_command_exits_0_when_the_notification_is_delivered_and_1_otherwise(site):
    assert site.command("test").exit_code == 0
    assert site.receiver.got[0][1]["title"].startswith("TEST home")
    site.receiver.refusing = 99
    assert site.command("test").exit_code == 1


def test_watch_disable_prints_undelivered_notifications_and_removes_its_state(site):
    site.receiver.refusing = 99
    site.night(DISABLED)
    assert "notes is not enabled" in site.command("disable").output
    assert list(Path("reports/watch").iterdir()) == []
    assert isinstance(site.command("status").exception, Unproven)
