"""What opens and closes a finding, as the commands and the views show it."""

import itertools
import json
import os
import re
import socket
import time
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest

from blackstart.checking import expect
from blackstart.checking.accepted_failures import deferring_accepted, omit_accepted_unless_all
from blackstart.errors import Found, UsageError
from blackstart.loader.inventory import load
from blackstart.model.results.finding import SERVICE_ANSWERS
from blackstart.model.results.verdict import Verdict
from blackstart.reports.findings.tracked_finding import id_of
from blackstart.runtime.directories import DRILLS
from blackstart.verify.automation.watch.state import read_state
from blackstart.verify.verification.evidence import VerifyEvidence
from blackstart.verify.verification.record import SiteStateStore
from tests.support.reports.drill_directory import Story, make
from tests.support.verify.scripted_host import ENABLED, NGINX, PHOTOS, finding


def decisions(home):
    return set(home.views().values())


def test_disabled_service_finding_is_not_reported_as_fixed_once_a_reboot_stops_the_service(home):
    home.disabled.add(NGINX)
    assert home.watch().startswith("NO-GO")
    home.reboot()
    text = home.watch()
    assert (text[:5], "Fixed" in text, decisions(home)) == ("NO-GO", False, {"no-go"})
    assert home.watch() == ""
    home.close_as_printed(text)
    assert decisions(home) == {"go"}
    text = home.watch()
    assert (text.startswith("GO rack: Closed by the owner"), "Fixed" in text) == (True, False)


def test_finding_that_a_running_service_is_not_enabled_stays_open_after_the_service_stops(home):
    home.disabled.add(NGINX)
    home.run("verify")
    home.running.remove(NGINX)
    done = home.run("verify")
    assert (done.exit_code, f"not known to be fixed: {NGINX}" in done.output) == (1, True)
    home.repair(NGINX)
    assert home.run("verify").exit_code == 0


@pytest.mark.extended
def test_host_level_finding_is_not_reported_fixed_while_a_service_is_down_after_a_reboot(home):
    home.more = [finding("by_hand", Verdict.FAIL, "port 8130 was opened by hand")]
    home.broken.add(NGINX)
    home.watch()
    home.reboot()
    home.more = [finding("by_hand")]
    assert "Fixed" not in home.watch()
    home.repair(NGINX)
    assert "Fixed: nas: port 8130" in home.watch()


def test_earlier_failure_stays_no_go_while_the_host_is_unreachable(home):
    home.disabled.add(NGINX)
    home.run("verify")
    home.reachable = False
    assert (home.run("verify").exit_code, decisions(home)) == (1, {"no-go"})


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("hosts", ["", "root@nas"])
@pytest.mark.parametrize("ending", ["twin", "reboot", "close"])
def test_failure_in_a_vm_clone_is_no_go_until_a_good_boot_or_the_owner_closes_it(
    home, hosts, ending
):
    def verify(options=""):
        return home.run(f"verify {hosts} {options}", named=bool(hosts))

    home.broken.add(NGINX)
    assert verify("--twin").exit_code == 1
    home.repair(NGINX)
    done = verify()
    assert done.exit_code == 1
    assert re.search(r"seen in a twin .*; test it again: blackstart verify .*--twin", done.output)
    if ending == "twin":
        verify("--twin")
    elif ending == "reboot":
        home.reboot()
    else:
        home.close_as_printed(done.output)
    assert verify().exit_code == 0


@pytest.mark.extended
def test_verify_is_no_go_until_a_service_broken_in_a_drill_is_fixed_even_if_a_rerun_passes(home):
    home.broken.add(NGINX)
    assert (home.drill(), home.drill()) == ([NGINX], [])
    done = home.run("verify --twin")
    assert (done.exit_code, "seen in a drill" in done.output) == (1, True)
    home.repair(NGINX)
    assert (home.run("verify --twin").exit_code, decisions(home)) == (0, {"go"})


@pytest.mark.extended
def test_unreverted_injected_fault_is_no_go_even_with_a_risk_acceptance(home):
    home.run("verify")
    make(DRILLS, Story(node="nas", stops_after="fault.injected"))
    entry = {"check": "no_fault_is_open", "target": "nas", "reason": "x", "until": "2999-01-01"}
    home.declare(accept=[entry])
    assert decisions(home) == {"no-go"}
    done = home.run("verify")
    assert (done.exit_code, "fix: blackstart recover" in done.output) == (1, True)
    assert "has not been reverted" in home.run("findings list").output


def test_verify_is_no_go_while_a_service_in_the_inventory_is_down(home):
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        home.declare(
            services={"web": {"host": "nas", "tcp": f"127.0.0.1:{server.getsockname()[1]}"}}
        )
        assert "the declared service web is down" in home.run("verify").output
        assert decisions(home) == {"no-go"}
        server.listen()
        assert (home.run("verify").exit_code, decisions(home)) == (0, {"go"})


def test_suggested_risk_acceptance_entry_suppresses_only_the_unit_that_it_names(home):
    home.disabled.add(PHOTOS)
    home.accept_as_printed(home.run("verify").output)
    assert home.run("verify").exit_code == 0
    home.disabled.add(NGINX)
    assert home.run("verify").exit_code == 1


@pytest.mark.extended
def test_watch_notifies_when_a_check_wide_risk_acceptance_hides_a_newly_failing_unit(home):
    home.disabled.add(PHOTOS)
    home.accept(None)
    assert home.watch() == ""
    home.disabled.add(NGINX)
    done = home.run("verify")  # a run by hand must not use up the notification
    assert (done.exit_code, f"known): {NGINX}, {PHOTOS}" in done.output) == (0, True)
    assert f"now also hides {NGINX}" in home.watch()
    assert home.watch() == ""


@pytest.mark.extended
def test_risk_acceptance_for_one_unit_does_not_hide_a_failure_of_another_unit():
    def check(*later):
        with deferring_accepted({PHOTOS}):
            assert omit_accepted_unless_all([NGINX, PHOTOS], str) == [NGINX]
            expect(False, "disabled", evidence="", fix="", items=[PHOTOS])
            expect(not later, "cycle", evidence="", fix="", items=later)

    with pytest.raises(Found, match="disabled"):
        check()
    with pytest.raises(Found, match="cycle"):
        check(NGINX)


@pytest.mark.extended
def test_slow_verify_run_does_not_close_a_finding_that_a_newer_run_opened(home):
    slow = VerifyEvidence(datetime.now(UTC), [finding(ENABLED)], {"nas": home.state()})
    home.disabled.add(NGINX)
    home.run("verify")
    (result,) = SiteStateStore(load(home.file), DRILLS).add(slow, {})
    assert (result.verdict, decisions(home)) == (Verdict.FAIL, {"no-go"})


@pytest.mark.extended
@pytest.mark.parametrize("writer", ["reports.findings.store", "verify.verification.stored_states"])
def test_disk_full_error_neither_hides_a_failed_reboot_nor_duplicates_its_history_entry(
    home, writer
):
    def full(*_, **__):
        raise OSError(28, "No space left on device")

    home.run("verify")
    home.broken.add(NGINX)
    home.reboot()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(f"blackstart.{writer}.write_private", full)
        done = home.run("verify")
    assert (done.exit_code, "No space left" in done.output, decisions(home)) == (1, True, {"no-go"})
    assert home.run("verify").exit_code == 1
    assert len(json.loads(home.run("history --json -").stdout)["reboots"]) == 1


@pytest.mark.extended
@pytest.mark.parametrize("file", ["findings/rack.json", "verify/states/rack/nas.json"])
def test_corrupt_state_file_makes_verify_unproven_and_is_not_overwritten(home, file):
    home.run("verify")
    Path("reports", file).write_text("{")
    done = home.run("verify")
    assert (done.exit_code, file in done.output) == (3, True)
    assert Path("reports", file).read_text() == "{"


@pytest.mark.extended
def test_drill_finding_stored_in_the_old_file_format_still_blocks_a_reboot(home):
    home.broken.add(NGINX)
    home.drill()
    home.run("verify")
    file = Path("reports/findings/rack.json")
    book = json.loads(file.read_text()) | {"format": 1}
    del book["boots"], book["findings"][0]["details"]
    file.write_text(json.dumps(book))
    assert home.run("verify --before reboot:nas").exit_code == 1
    assert json.loads(file.read_text())["findings"][0]["details"]["targets"] == ["nas"]


@pytest.mark.extended
def test_status_page_is_not_green_while_a_service_is_down_even_if_the_risk_is_accepted(home):
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{server.getsockname()[1]}"
        home.declare(services={"web": {"host": "nas", "tcp": address}})
        home.run("verify")
        close = f"findings close {id_of(('verify', SERVICE_ANSWERS, 'web'))}"
        with pytest.raises(UsageError, match="still under `services:`"):
            home.run(close)
        entry = {"check": SERVICE_ANSWERS, "target": "web", "reason": "x", "until": "2999-01-01"}
        home.declare(accept=[entry])
        assert (home.run("verify").exit_code, home.views()["page"]) == (0, "unproven")
    home.declare(services={}, accept=[])
    assert home.run(close).exit_code == 0


@pytest.mark.extended
@pytest.mark.parametrize("first", ["", "root@nas"])
def test_failure_in_a_vm_clone_is_no_go_whether_hosts_come_from_inventory_or_arguments(home, first):
    def verify(hosts, options=""):
        return home.run(f"verify {hosts} {options}", named=bool(hosts)).exit_code

    second = "" if first else "root@nas"
    home.broken.add(NGINX)
    assert (verify(first, "--twin"), verify(second)) == (1, 1)
    home.repair(NGINX)
    assert (verify(second, "--twin"), verify(first)) == (0, 0)


@pytest.mark.extended
def test_slow_verify_run_does_not_reopen_a_finding_that_a_newer_run_saw_fixed(home, monkeypatch):
    def slow_checks(*arguments, **options):
        monkeypatch.setattr("blackstart.verify.verification.run.run_checks", home.run_checks)
        result = home.run_checks(*arguments, **options)
        home.repair(NGINX)
        assert home.run("verify").exit_code == 0
        time.sleep(1)  # ``taken_at`` has whole seconds
        return result

    home.disabled.add(NGINX)
    home.run("verify")
    monkeypatch.setattr("blackstart.verify.verification.run.run_checks", slow_checks)
    home.run("verify")
    assert decisions(home) == {"go"}


@pytest.mark.extended
def test_verify_reports_an_edited_service_config_as_untested_unless_run_with_a_twin(home):
    home.changed = {"nas": [{"unit": NGINX, "files": ["/etc/nginx/nginx.conf"]}]}
    assert "so untested" in home.run("verify").output
    assert "so untested" not in home.run("verify --twin").output


@pytest.mark.extended
def test_watch_status_shows_no_go_when_a_later_manual_verify_failed(home, monkeypatch):
    monkeypatch.setattr("blackstart.verify.automation.systemd.is_installed", lambda _: False)
    home.watch()
    home.disabled.add(NGINX)
    home.run("verify")
    assert re.search(r"^now +NO-GO", home.run("watch status").output, re.MULTILINE)


@pytest.mark.extended
@pytest.mark.parametrize("completed_writes", range(6))
def test_watch_killed_between_file_writes_still_reports_a_failed_service_by_its_next_run(
    home, completed_writes
):
    class Killed(BaseException):
        pass

    def replace(source, target):
        if next(writes) >= completed_writes:
            raise Killed
        original(source, target)

    home.watch()
    home.broken.add(NGINX)
    home.reboot()
    writes, original = itertools.count(), os.replace
    with pytest.MonkeyPatch.context() as patch, suppress(Killed):
        patch.setattr(os, "replace", replace)
        assert NGINX in home.watch()
    is_recorded = read_state("rack").verdict is Verdict.FAIL
    assert (NGINX in home.watch()) is not is_recorded
    assert decisions(home) == {"no-go"}
    assert len(json.loads(home.run("history --json -").stdout)["reboots"]) == 1
