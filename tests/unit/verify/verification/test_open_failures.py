"""How stored failures, open faults and host states return in a later run or status."""

import json
import os
from datetime import date, timedelta
from pathlib import Path

import pytest

from blackstart.drills.safety.open_drills import register_open_drill
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.model.hosts.races import RACES, StartupRace
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import (
    CAME_BACK,
    OPEN_FAULT,
    FindingImpact,
    Severity,
    decide,
    deduplicate_findings,
    expired_acceptance_findings,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.model.site.inventory import Acceptance, Inventory
from blackstart.reports.findings.store import findings_file, read, update_under_lock
from blackstart.reports.findings.tracked_finding import NEWLY_HIDDEN, OWNER
from blackstart.runtime.directories import VERIFIED, site_path
from blackstart.verify.verification import open_failures
from blackstart.verify.verification.evidence import VerifyEvidence
from blackstart.verify.verification.record import (
    HOST_FINDINGS,
    SiteStateStore,
    findings_file_of_host,
)
from blackstart.verify.verification.state_files import memory_file, named_hosts_directory
from blackstart.verify.verification.status import read_site_status, result_file
from blackstart.verify.verification.stored_states import (
    NeighbourReboot,
    PlannedReboot,
    PreRebootBaseline,
    StoredHostRecord,
    read_memory,
)
from tests.support.common.matchers import Ending
from tests.support.drills.journals import planned, write
from tests.support.verify.rebooting_host import snapshot
from tests.support.verify.scripted_host import SITE, finding
from tests.support.verify.stored_findings import TWIN, boot, day, failure, of_twin, stored

INVENTORY, DRILLS = Inventory.model_validate(SITE), Path("drills")


def races(*consumers):
    lost = tuple(StartupRace(consumer=name, provider="db", delay_s=45) for name in consumers)
    return stored("verify", RACES, races=lost)


@pytest.mark.parametrize(
    ("item", "hosts", "notes"),
    [
        (stored("verify", NEWLY_HIDDEN), "", []),
        (stored("verify", "check"), "", ["^last seen 2 days ago...findings close ..."]),
        (stored("verify", "check", vanished=True), "", ["^open since 2 days ago; if this is..."]),
        (stored("verify", CAME_BACK), "me@nas", ["^open since...all losses...--host nas"]),
        (of_twin(), "", ["a twin...--twin --before reboot:nas...", "close ..."]),
        (of_twin(), "me@nas", ["verify me@nas --twin", "--host nas"]),
        (races("a"), "", ["--twin --races...", "close it: ..."]),
        (races("a", "b"), "", ["--twin --races...", "close all races of this host: ..."]),
        (
            stored("test_a", "b", options=("-x",)),
            "",
            ["a drill 2...--arm rack -k test_a -x...", "findings repaired ...", ""],
        ),
        (stored("test_a on twins", "b"), "", ["a drill on twins...--twin -k test_a...", "", ""]),
        (stored("test_upgrade[a]", "b"), "", ["rehearse --arm rack --upgrade --all...", "", ""]),
    ],
)
def test_failure_from_an_earlier_run_lists_commands_to_rerun_the_check_and_close_the_finding(
    item, hosts, notes
):
    (found,) = open_failures.with_open_failures([], [item], INVENTORY, day(2), hosts)
    assert found.notes == tuple(map(Ending, notes))


@pytest.mark.parametrize(("minutes", "has_age"), [(10, False), (90, True)])
def test_age_of_a_loss_is_omitted_if_the_current_run_may_have_found_it(minutes, has_age):
    now = day(0) + timedelta(minutes=minutes)
    (found,) = open_failures.with_open_failures([], [stored("verify", CAME_BACK)], INVENTORY, now)
    assert found.notes[0].startswith("open since") is has_age


@pytest.mark.parametrize(
    ("check", "current", "expected"),
    [
        ("check", finding("check"), [("fail", True)]),
        ("check", finding("other"), [("pass", False), ("fail", True)]),
        ("check", failure(), [("fail", False)]),
        ("check", failure(problem="new"), [("fail", False), ("fail", True)]),
        ("check", finding("check", problem="wrong", not_applicable="a"), [("pass", False)]),
        (
            "check",
            finding("check", Verdict.UNPROVEN, "wrong"),
            [("unproven", False), ("fail", True)],
        ),
        (CAME_BACK, failure(check=CAME_BACK), [("fail", True)]),
        (CAME_BACK, finding(CAME_BACK, Verdict.UNPROVEN), [("unproven", False), ("fail", True)]),
    ],
)
def test_unresolved_failure_from_an_earlier_run_is_reported_once_even_if_the_check_now_passes(
    check, current, expected
):
    item = stored("verify", check, results=(failure(check=check),))
    found = open_failures.with_open_failures([current], [item], INVENTORY, day(1))
    assert [(it.verdict, bool(it.notes)) for it in found] == expected


@pytest.mark.parametrize(
    ("changes", "inventory", "count"),
    [
        ({}, "other.yaml", 1),
        ({"ssh": {"port": 2222}}, "other.yaml", 0),
        ({"ssh": "none"}, "other.yaml", 0),
        ({}, "missing.yaml", 0),
        ({}, None, 0),
    ],
)
def test_unreverted_fault_is_found_from_another_inventory_with_the_same_ssh_host(
    home, changes, inventory, count
):
    for folder in ("scenarios", "faults"):
        Path(folder).mkdir()
    Path("faults/broken.py").write_text("raise ValueError('must not hide the open fault')")
    Path("other.yaml").write_text(json.dumps(SITE | changes))
    journal = write(
        home.path / "a", ("drill.begin", {"site": "rack", "inventory": inventory}), planned()
    )
    machine_directory().mkdir(parents=True, exist_ok=True)
    register_open_drill(machine_directory(), "rack", journal, ())
    assert [it.check for it in open_failures.open_faults_on_hosts(INVENTORY, DRILLS)] == [
        OPEN_FAULT
    ] * count


def test_check_for_unreverted_faults_is_unproven_when_a_drill_log_is_corrupt(home):
    write(DRILLS / "a", planned())
    assert [it.verdict for it in open_failures.open_fault_findings(INVENTORY, DRILLS)] == [
        "unproven"
    ]


def store(file, *findings):
    update_under_lock(file, lambda it: it.model_copy(update={"findings": findings}))


def closed(item, number, by=OWNER):
    return item.closed_at(day(number), by)


LOSS, CHECK = stored("verify", CAME_BACK), stored("verify", "check")


@pytest.mark.parametrize(
    ("item", "judged_at", "is_kept"),
    [
        (closed(LOSS, 2), day(1), False),
        (closed(LOSS, 2), day(2), False),
        (closed(LOSS, 2), day(3), True),
        (closed(LOSS, 2), None, True),
        (closed(LOSS, 2, "verify"), day(1), True),
        (closed(CHECK, 2), day(1), True),
    ],
)
def test_old_baseline_is_discarded_once_the_owner_has_closed_the_related_finding(
    home, item, judged_at, is_kept
):
    memory = StoredHostRecord(good=[PreRebootBaseline(snapshot=snapshot(), judged_at=judged_at)])
    SiteStateStore(INVENTORY, DRILLS).add(VerifyEvidence(day(0), []), {"nas": memory})
    store(findings_file(DRILLS, "rack"), item)
    assert len(SiteStateStore(INVENTORY, DRILLS).read_memories()["nas"].good) == is_kept


def test_closing_a_finding_accepts_only_the_reported_losses_of_the_hosts_own_reboot(home):
    def lost(key, judged, **more):
        return PreRebootBaseline(snapshot=snapshot(), judged_at=day(judged), missing=(key,), **more)

    good = [
        lost("units/later", 3),
        lost("units/client", 1, beside=NeighbourReboot(host="app", at=day(1))),
        lost("units/own", 1, confirm_at=day(4)),
    ]
    record = SiteStateStore(INVENTORY, DRILLS)
    record.add(VerifyEvidence(day(0), []), {"nas": StoredHostRecord(good=good, boot=boot())})
    store(findings_file(DRILLS, "rack"), closed(LOSS, 2))
    memory = record.read_memories()["nas"]
    assert memory.boot.accepted == ("units/own",)
    assert [(kept.missing, kept.confirm_at) for kept in memory.good] == [
        (("units/later",), None),
        ((), day(4)),
    ]


def test_damaged_state_of_one_host_does_not_hide_that_of_the_next(home):
    home.declare(nodes=SITE["nodes"] | {"next": {"address": "127.0.0.9"}})
    inventory = load(home.file)
    memory_file(inventory, "nas").parent.mkdir(parents=True)
    memory_file(inventory, "nas").write_text("damaged")
    assert [*SiteStateStore(inventory, DRILLS).read_memories()] == ["next"]


@pytest.mark.parametrize(
    ("first", "second", "kept"), [(1, 2, "second"), (2, 1, "first"), (1, 1, "second")]
)
def test_concurrent_verify_runs_keep_the_host_state_that_was_read_last(home, first, second, kept):
    for name, number in (("first", first), ("second", second)):
        plan = PlannedReboot(at=day(9), boot_id="plan") if name == "first" else None
        memory = StoredHostRecord(at=day(number), latest=snapshot(boot_id=name), planned=plan)
        SiteStateStore(INVENTORY, DRILLS).add(VerifyEvidence(day(0), []), {"nas": memory})
    found = read_memory(memory_file(INVENTORY, "nas"))
    assert (found.latest.boot_id, found.planned.boot_id) == (kept, "plan")


def test_per_host_findings_file_stores_only_the_reboot_and_twin_failures_of_that_host(home):
    found = [
        failure(),
        failure(check=TWIN),
        failure(check=CAME_BACK),
        failure(check=TWIN, target="x"),
    ]
    SiteStateStore(INVENTORY, DRILLS, "nas").add(VerifyEvidence(day(0), found), {})
    book = read(findings_file_of_host("nas", ""))
    assert [it.key[1:] for it in book.findings] == [(TWIN, "nas"), (CAME_BACK, "nas")]


def named_file(address="127.0.0.8:22"):
    return named_hosts_directory() / f"nas@{address}" / HOST_FINDINGS


@pytest.mark.parametrize(
    ("own", "named", "problem"),
    [
        ([], of_twin(), "named"),
        ([], closed(of_twin(), 1), None),
        ([], CHECK, None),
        ([of_twin()], of_twin(), "own"),
        ([closed(of_twin(), 1)], of_twin(), "own"),
        ([of_twin()], closed(of_twin(), 1), "named"),
    ],
)
def test_merging_host_findings_into_site_findings_keeps_the_newer_record_of_a_twin_failure(
    home, own, named, problem
):
    store(findings_file(DRILLS, "rack"), *(it.model_copy(update={"problem": "own"}) for it in own))
    store(named_file(), named.model_copy(update={"problem": "named"}))
    SiteStateStore(INVENTORY, DRILLS).add(VerifyEvidence(day(2), []), {"nas": StoredHostRecord()})
    found = read(findings_file(DRILLS, "rack")).findings
    assert [it.problem for it in found] == ([problem] if problem else [])


def test_unwritable_findings_file_of_a_host_gives_a_warning(home):
    named_hosts_directory().parent.mkdir(parents=True, exist_ok=True)
    named_hosts_directory().touch()
    record = SiteStateStore(INVENTORY, DRILLS)
    record.add(VerifyEvidence(day(0), [failure(check=TWIN)]), {"nas": StoredHostRecord()})
    assert record.warnings == [Ending("could not be saved: ...")]


def test_finding_id_is_looked_up_on_the_most_recently_verified_host_with_that_name(home):
    for number, address in enumerate("bca"):
        store(named_file(address), LOSS if address != "a" else CHECK)
        os.utime(named_file(address), (number, number))
    assert findings_file_of_host("nas", LOSS.id[:4]) == named_file("c")
    with pytest.raises(UsageError, match="no open finding"):
        findings_file_of_host("nas", "x")


def save_result(*findings, **more):
    result = VerifyResult(act=None, taken_at=day(3), decision="go", findings=findings, **more)
    result_file("rack").parent.mkdir(parents=True, exist_ok=True)
    result_file("rack").write_text(result.model_dump_json())


@pytest.mark.parametrize(
    ("last", "began_at", "item", "problems"),
    [
        (failure(), day(2), closed(CHECK, 1), ["wrong"]),
        (failure(), day(2), closed(CHECK, 2), []),
        (failure(), day(2), closed(CHECK, 4), []),
        (failure(), None, closed(CHECK, 2), ["wrong"]),
        (finding("check", problem="fine"), day(2), closed(CHECK, 4), ["fine"]),
        (failure(check=OPEN_FAULT), day(2), closed(CHECK, 1), []),
        (failure(), day(2), CHECK, ["wrong", CHECK.problem]),
        (failure(notes=("recalled",)), day(2), CHECK, [CHECK.problem]),
        (failure(notes=("recalled",)), day(2), closed(CHECK, 1), ["wrong"]),
    ],
)
def test_status_omits_failures_of_the_last_run_that_newer_findings_supersede(
    home, last, began_at, item, problems
):
    save_result(last, began_at=began_at)
    store(findings_file(DRILLS, "rack"), item)
    assert [it.problem for it in read_site_status(INVENTORY, DRILLS).findings] == problems


@pytest.mark.parametrize("damaged", [result_file, lambda site: findings_file(DRILLS, site)])
def test_site_status_is_unproven_when_the_result_file_or_findings_file_is_corrupt(home, damaged):
    save_result(finding("check"))
    store(findings_file(DRILLS, "rack"))
    damaged("rack").write_text("damaged")
    status = read_site_status(INVENTORY, DRILLS)
    assert (status.decide().word, len(status.errors)) == ("unproven", 1)


def test_blockers_and_warnings_are_listed_with_the_most_urgent_first():
    found = [
        failure(check="a", breaks=FindingImpact.DATA, harms=("cold-start",)),
        failure(check="b", severity=Severity.WARNING),
        failure(check="c", harms=("cold-start",)),
    ]
    decision = decide(found, parse_act("reboot:nas", INVENTORY), INVENTORY, date.min)
    assert [it.check for it in decision.warnings] == ["c", "b", "a"]


OWN, EXEMPT = finding("check", own="a.py"), finding("check", not_applicable="nothing")


@pytest.mark.parametrize(
    ("found", "kept"),
    [
        ([OWN, finding("check")], [finding("check")]),
        ([EXEMPT, OWN], [OWN]),
        ([EXEMPT.model_copy(update={"own": "a.py"}), EXEMPT], [EXEMPT]),
        ([finding("check"), failure(own="a.py"), failure()], [failure()]),
        ([failure(), failure(problem="other")], [failure(), failure(problem="other")]),
    ],
)
def test_custom_check_that_duplicates_a_built_in_one_is_kept_only_if_it_adds_information(
    found, kept
):
    assert [*deduplicate_findings(found)] == kept


@pytest.mark.parametrize(
    ("today", "is_expired"), [(date(2030, 1, 1), False), (date(2030, 1, 2), True)]
)
def test_risk_acceptance_is_still_valid_on_the_expiry_date(today, is_expired):
    entry = Acceptance(check="check", target="nas", reason="known", until=date(2030, 1, 1))
    inventory = INVENTORY.model_copy(update={"accept": (entry,)})
    assert len(expired_acceptance_findings(inventory, today)) == is_expired
    assert (failure().accepted_by([entry], today) is None) is is_expired


@pytest.mark.parametrize("found", [finding("check"), failure(check=OPEN_FAULT)])
def test_acceptance_never_applies_to_a_passing_check_or_an_unreverted_fault(found):
    entry = Acceptance.model_construct(check=found.check, target="nas", item=None, until=date.max)
    assert found.accepted_by([entry], date.min) is None


def test_verify_result_is_stored_at_the_same_path_as_in_earlier_versions(home):
    assert result_file("rack") == site_path(VERIFIED) / "rack.json"


def test_host_state_is_not_replaced_while_the_findings_cannot_be_saved(home, monkeypatch):
    def refuse(*_):
        raise OSError("disk full")

    monkeypatch.setattr("blackstart.verify.verification.record.update_under_lock", refuse)
    SiteStateStore(INVENTORY, DRILLS).add(VerifyEvidence(day(0), []), {"nas": StoredHostRecord()})
    assert not memory_file(INVENTORY, "nas").exists()
