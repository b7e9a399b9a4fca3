"""Messages about unattended drills, sent by Apprise to a receiver on this computer."""

import json
import threading
from collections.abc import Iterator
from contextlib import nullcontext
from datetime import date
from pathlib import Path
from typing import Any

import pytest
from apprise import Apprise

from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers import notify
from blackstart.drivers.time import SystemClock
from blackstart.loader.inventory import load
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.model.results.questions import PriorFailure, VerdictCategory
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Notify
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.findings.store import (
    FindingStore,
    findings_file,
    update_under_lock,
    with_new_runs,
)
from blackstart.runtime.redaction import mask, quote_log, register_secret
from blackstart.runtime.shipped import resolve_shipped
from blackstart.verify.automation import notify as telling
from blackstart.verify.automation.drill_run import print_overdue_findings
from blackstart.verify.automation.message import (
    Notification,
    compose_drill_message,
    compose_message,
)
from blackstart.verify.automation.publish import render_mqtt_messages
from tests.support.reports.drill_directory import REBOOT_OF_PVE1, Story, make
from tests.support.servers.notification_receiver import Receiver

NEVER = 1e9
# Apprise loads all of its services, and one imports a module that Python is about to drop.
pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")


@pytest.fixture
def receiver(monkeypatch: pytest.MonkeyPatch) -> Iterator[Receiver]:
    monkeypatch.setattr(notify, "PAUSE_S", 0.01)
    with Receiver() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def told(tmp_path: Path, *stories: Story, more: tuple[str, ...] = ()) -> Any:
    made = [make(tmp_path, story, number) for number, story in enumerate(stories)]
    return compose_drill_message("home", [read_directory(path) for path in made], more)


def failed(name: str, target: str, reason: str) -> Judgement:
    return Judgement(name=name, target=target, verdict=Verdict.FAIL, reason=reason)


def test_title_has_the_failure_of_a_host_rather_than_that_of_its_service(tmp_path: Path) -> None:
    gone = dict.fromkeys(("icmp docker1", "http web"), (3.0, NEVER))
    wrong = (failed("services", "web", "no answer"), failed("guests-boot", "docker1", "it is off"))
    message = told(tmp_path, Story(downs={**REBOOT_OF_PVE1, **gone}, extra=wrong))
    assert message.title == (
        "FAIL home: test_node_reboot[pve1]: guests-boot [docker1]: it is off (and 1 more)"
    )
    assert "  services [web]: no answer" in message.body.splitlines()


def test_title_of_a_passed_rehearsal_names_its_guests(tmp_path):
    restored = Judgement(name="copies-well", target="web", verdict=Verdict.PASS, reason="it booted")
    assert told(tmp_path, Story(extra=(restored,))).title.endswith(": restored and tested web")


def test_title_does_not_blame_a_silent_probe_that_no_judgement_blames(tmp_path: Path) -> None:
    wrong = (failed("scenario", "pve1", "orders were lost"),)
    message = told(tmp_path, Story(downs={"icmp pve2": (3.0, NEVER)}, extra=wrong))
    assert message.title.endswith(": scenario [pve1]: orders were lost")


@pytest.mark.extended
def test_drills_of_one_run_are_sent_in_one_notification_with_the_worst_result_first(
    tmp_path: Path,
) -> None:
    late = failed("addresses_stable", "pve2", "k3s2 has another address")
    found = told(
        tmp_path,
        Story(),
        Story(node="pve2", extra=(late,)),
        Story(refused=("window: it is closed",)),
        more=("slower: test_node_reboot[pve1]: guest/maas after 3m00s, usually 58s",),
    )
    assert found.verdict is Verdict.FAIL
    assert found.title.startswith(
        "FAIL home: test_node_reboot[pve2]: addresses_stable [pve2]: k3s2"
    )
    assert found.title.endswith("(and 2 more drills)")
    heads = [line.split(":")[0] for line in found.body.splitlines() if not line.startswith(" ")]
    assert heads == [
        "FAIL test_node_reboot[pve2]",
        "REFUSED test_node_reboot[pve1]",
        "PASS test_node_reboot[pve1]",
        "slower",
    ]


def test_notification_has_each_cause_once_with_its_fix_and_absolute_paths(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("home.yaml").touch()
    reason = f"wiki no longer runs: {'log ' * 90}; on pve1: docker start wiki"
    evidence = ("if it is intended, add to `tolerate:` the path 'hosts/pve1/containers/wiki'",)
    loss = failed("came-back", "pve1", reason).model_copy(update={"evidence": evidence})
    row = failed("containers-run", "on pve1", "lost: wiki")
    refused = Story(refused=("not-halted: run: blackstart resume --inventory home.yaml",))
    body = told(Path("drills"), Story(extra=(row, loss)), refused, refused).body
    assert (body.count("wiki no longer runs"), body.count("lost: wiki")) == (1, 0)
    assert "    fix: docker start wiki  # on pve1" in body.splitlines()
    assert body.count(f"resume --inventory {tmp_path}/home.yaml") == 1
    assert body.count(f"evidence: {tmp_path}/drills/") == 3


def test_notification_names_the_cause_without_its_log_line(tmp_path: Path) -> None:
    reason = f"wiki has failed: {quote_log('no “zq” zq' * 40)}; as a result, port 80 is closed"
    message = told(tmp_path, Story(extra=(failed("came-back", "pve1", reason),)))
    for text in (message.title, message.body):
        assert "wiki has failed: <left out>; as a result, port 80 is closed" in text


@pytest.mark.extended
@pytest.mark.parametrize("text", ["wiki: “zq”", "wiki: “zq, cut", "wiki: token: “zq42 a! zq”"])
def test_no_log_line_is_sent_even_if_it_was_cut_or_masked(receiver, monkeypatch, text) -> None:
    monkeypatch.setenv("TO", receiver.url("json"))
    telling.send_message(["env:TO"], Notification(Verdict.FAIL, mask(text), f"{text}\nfix"))
    ((_, sent),) = receiver.got
    assert "zq" not in str(sent)
    assert sent["title"].startswith("wiki: ")
    assert sent["message"].endswith("fix")


def test_mqtt_state_has_no_log_line(tmp_path: Path) -> None:
    site = load(resolve_shipped("inventory/rack.yaml"))
    loss = failed("came-back", "pve1", f"wiki has failed: {quote_log('zq')}")
    make(tmp_path / "drills", Story(extra=(loss,)))
    payloads = str(render_mqtt_messages(site, tmp_path / "drills"))
    assert "wiki has failed: <left out>" in payloads
    assert "zq" not in payloads


def test_notification_title_puts_an_unreverted_fault_first(tmp_path: Path) -> None:
    found = told(tmp_path, Story(stops_after="fault.injected"))
    assert found.title.startswith(
        "UNPROVEN home: test_node_reboot[pve1]: NOT REVERTED: reboot on pve1"
    )
    assert "blackstart recover" in found.body


@pytest.mark.extended
def test_notification_is_truncated_and_its_secrets_are_redacted(receiver: Receiver) -> None:
    register_secret("hunter2-hunter2")
    said = f"password=abcdefgh\nhunter2-hunter2 {'x' * 999}"
    made = compose_message(Verdict.FAIL, "home", said, ["hunter2-hunter2", "y" * 999])
    assert (len(made.title), [len(line) for line in made.body.splitlines()]) == (150, [8, 300])
    assert notify.send({"a": receiver.url("json")}, made.title, made.body, good=False) == {}
    ((_, sent),) = receiver.got
    assert "hunter2" not in str(sent)
    assert "abcdefgh" not in str(sent)
    assert "\n" not in sent["title"]


@pytest.mark.extended
def test_notification_is_delivered_and_the_heartbeat_monitor_pinged(
    receiver: Receiver, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    wanted = {
        "ntfy": receiver.url("json"),
        "alive": receiver.url("http"),
        "bad": "no-service",
    }
    for name, text in wanted.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o600)
    site = load(resolve_shipped("inventory/rack.yaml"))
    to = tuple(f"file:{tmp_path / name}" for name in ("ntfy", "bad", "missing"))
    receiver.refusing = 1  # it is tried again
    given = Notify(to=to, alive=f"file:{tmp_path / 'alive'}")
    odd = "<b>a_b*c</b>"
    telling.send_with_heartbeat(
        site.model_copy(update={"notify": given}),
        compose_message(Verdict.FAIL, "home", odd, ["line"]),
    )
    (_, first), (_, sent), (how, _) = receiver.got
    assert (first, how) == (sent, "GET")
    assert (sent["title"], sent["message"], sent["type"]) == (
        "FAIL home: <b>a_b*c</b>",
        "line",
        "failure",
    )
    said = capsys.readouterr().err
    assert said.count("could not notify") == 2
    assert "Apprise does not recognise this URL" in said
    assert "s3cret" not in said


@pytest.mark.extended
def test_failed_notification_delivery_returns_an_error_without_raising(
    receiver: Receiver, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    receiver.refusing = 99
    assert notify.send({"a": receiver.url("json")}, "t", "b", good=True) == {
        "a": "delivery failed after 3 attempts"
    }
    assert (
        notify.ping_monitors({"a": receiver.url("http"), "b": "http://[::bad"})["b"]
        == "the heartbeat URL is not a valid URL"
    )


@pytest.mark.parametrize(
    ("location", "is_followed"),
    [("/moved", True), ("http://localhost:{port}/moved", False), ("/s3cret-path", False)],
    ids=["same-host", "other-host", "loop"],
)
def test_heartbeat_follows_a_redirect_only_on_the_same_host(receiver, location, is_followed):
    receiver.redirects["/s3cret-path"] = location.format(port=receiver.server_port)

    errors = notify.ping_monitors({"a": receiver.url("http")})

    assert len(receiver.got) == is_followed
    assert ("308" in errors.get("a", "")) is not is_followed
    assert "s3cret" not in str(errors)


@pytest.mark.extended
def test_only_unattended_drills_send_notifications(receiver: Receiver, tmp_path: Path) -> None:
    (tmp_path / "ntfy").write_text(receiver.url("json"))
    (tmp_path / "ntfy").chmod(0o600)
    given = Notify(to=(f"file:{tmp_path / 'ntfy'}",))
    site = load(resolve_shipped("inventory/rack.yaml")).model_copy(update={"notify": given})
    drills = tmp_path / "drills"
    make(drills, Story(), 1)
    with telling.notifying_about_drills(site, ["--drills", str(drills)]):
        make(drills, Story(), 2)
    assert receiver.got == []
    with telling.notifying_about_drills(site, [f"--drills={drills}", "--unattended"]):
        make(drills, Story(refused=("window: closed",)), 3)
        other = make(drills, Story(refused=("x",), site="home"), 4)
    (entry,) = read_directory(drills / "20260101-030000-test_node_reboot-pve1").journal.of(
        "people.told"
    )
    assert entry.data["title"].startswith("REFUSED rack: test_node_reboot[pve1]: ")
    assert entry.data["to"] == [{"service": "JSON", "arrived": True, "why": ""}]
    assert "s3cret" not in json.dumps(entry.data)
    assert read_directory(other).journal.of("people.told") == (), (
        "another site has its own messages"
    )
    with (
        pytest.raises(KeyboardInterrupt),
        telling.notifying_about_drills(site, ["--drills", str(drills), "--unattended"]),
    ):
        raise KeyboardInterrupt
    titles = [sent["title"] for _, sent in receiver.got]
    assert titles[0] == entry.data["title"]
    assert titles[1].startswith("UNPROVEN rack: no drill was run")


def test_run_without_a_drill_names_its_schedule_a_running_drill_and_its_log(receiver, tmp_path):
    (tmp_path / "ntfy").write_text(receiver.url("json"))
    (tmp_path / "ntfy").chmod(0o600)
    destinations = Notify(to=(f"file:{tmp_path / 'ntfy'}",))
    site = load(resolve_shipped("inventory/rack.yaml")).model_copy(update={"notify": destinations})
    arguments = [f"--drills={tmp_path / 'drills'}", "--unattended", "--of-schedule=monthly"]
    for lock in nullcontext(), hold_site_lock("rack", "test", SystemClock(), machine_directory()):
        with lock, telling.notifying_about_drills(site, arguments):
            pass

    (_, idle), (_, busy) = receiver.got
    assert idle["title"] == "UNPROVEN rack: no drill was run by the schedule monthly"
    assert busy["title"] == f"{idle['title']}, because another one was running"
    assert "-u blackstart-monthly" in busy["message"]


def test_notification_of_a_pass_names_what_did_not_work_before(tmp_path, monkeypatch):
    recorded = read_directory(make(tmp_path, Story()))
    failure = PriorFailure(question=VerdictCategory.DNS, name="lookups")
    host = HostStateDiff(host="nas", coverage=ComparisonCoverage(prior_failures=(failure,)))
    summary = summary_of(recorded).model_copy(update={"hosts": (host,)})
    monkeypatch.setattr("blackstart.verify.automation.message.summary_of", lambda _: summary)

    message = compose_drill_message("home", [recorded])
    assert message.verdict is Verdict.PASS
    assert "not working before the drill, on nas: lookups" in message.body


def late_finding(drills: Path, site: str) -> None:
    """A drill that found something, with an owner and a date that has passed."""
    make(drills, Story(extra=(failed("services", "web", "no answer"),)), 1)

    def owned(book: FindingStore) -> FindingStore:
        late = {"owner": "anna", "due": date(2026, 1, 31)}
        found = (item.model_copy(update=late) for item in with_new_runs(book, drills).findings)
        return book.model_copy(update={"findings": tuple(found)})

    update_under_lock(findings_file(drills, site), owned)


@pytest.mark.extended
def test_drill_notification_lists_overdue_action_items_on_its_last_line(tmp_path: Path) -> None:
    site, drills = load(resolve_shipped("inventory/rack.yaml")), tmp_path / "drills"
    late_finding(drills, site.site)
    with pytest.MonkeyPatch.context() as patched:
        told: list[Notification] = []
        patched.setattr(
            telling, "send_with_heartbeat", lambda _, message: told.append(message) or ()
        )
        given = site.model_copy(update={"notify": Notify()})
        with telling.notifying_about_drills(given, [f"--drills={drills}", "--unattended"]):
            make(drills, Story(node="pve2"), 2)
    line = "overdue: services [web], test_node_reboot[pve1]: anna, due 2026-01-31"
    assert told[0].body.splitlines()[-1] == line


@pytest.mark.extended
@pytest.mark.parametrize(("exit_code", "verdict"), [(0, "pass"), (1, "fail")])
def test_failed_test_without_a_drill_fails_the_notification(
    tmp_path, monkeypatch, exit_code, verdict
):
    site = load(resolve_shipped("inventory/rack.yaml")).model_copy(update={"notify": Notify()})
    sent = []
    monkeypatch.setattr(
        telling, "send_with_heartbeat", lambda _, message: sent.append(message) or ()
    )
    arguments = [f"--drills={tmp_path}/drills", "--unattended"]
    with telling.notifying_about_drills(site, arguments) as report_exit_code:
        make(tmp_path / "drills", Story(), 1)
        report_exit_code(exit_code)
    assert [message.verdict for message in sent] == [verdict]


@pytest.mark.extended
def test_overdue_findings_are_printed_with_owner_and_due_date(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    site, drills = load(resolve_shipped("inventory/rack.yaml")), tmp_path / "drills"
    late_finding(drills, site.site)
    print_overdue_findings(site, drills)
    line = "overdue: services [web], test_node_reboot[pve1]: anna, due 2026-01-31\n"
    assert capsys.readouterr() == (line, "")
    findings_file(drills, site.site).write_text("{")
    print_overdue_findings(site, drills)
    assert capsys.readouterr().err.startswith("the findings could not be saved: ")


@pytest.mark.extended
@pytest.mark.parametrize(
    ("words", "where"),
    [
        ((), "reports/drills"),
        (("scenarios/test_node_reboot.py",), "reports/drills"),
        (("--drills", "mine", "-q"), "mine"),
        (("-q", "--drills=mine"), "mine"),
        (("--drills",), "."),
    ],
)
def test_drill_results_directory_comes_from_the_drills_option_or_defaults_to_reports(
    words: tuple[str, ...], where: str
) -> None:
    assert telling.drills_directory(words) == Path(where)


@pytest.mark.parametrize("scheme", ["ntfy://127.0.0.1/a", "gotify://127.0.0.1/a", "pover://a@b"])
def test_failure_has_a_higher_priority_unless_the_url_sets_one(monkeypatch, scheme):
    services = []
    monkeypatch.setattr(
        notify, "_send_to_url", lambda url, *_: services.append(Apprise.instantiate(url))
    )
    for query, verdict in ("", Verdict.PASS), ("", Verdict.FAIL), ("?priority=low", Verdict.FAIL):
        monkeypatch.setenv("TO", scheme + query)
        telling.send_message(["env:TO"], Notification(verdict, "title", "body"))
    usual, high, low = (
        Apprise.instantiate(scheme + query).priority
        for query in ("", "?priority=high", "?priority=low")
    )
    assert [service.priority for service in services] == [usual, high, low]
    assert usual != high
