"""What one run of ``verify`` reads, stores and suggests for each of its options."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from blackstart.loader.inventory import load
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import CAME_BACK, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import NotApplicable
from blackstart.predict.upgrades.report import GUEST_RUNS
from blackstart.reports.findings.store import findings_file, read
from blackstart.reports.verify import explain_finding, lines
from blackstart.verify.verification import run as running
from blackstart.verify.verification.blockers import drill_blockers
from blackstart.verify.verification.checks import AFTER, BEFORE, CHECKS, VerifyTarget
from blackstart.verify.verification.request import TwinResults, VerifyRequest
from blackstart.verify.verification.run import run_verify, save_result
from blackstart.verify.verification.state_files import memory_file
from blackstart.verify.verification.status import read_site_status, result_file
from blackstart.verify.verification.stored_states import read_memory
from tests.support.common.matchers import Ending
from tests.support.states.startup_states import client
from tests.support.verify.scripted_host import SITE, finding

DRILLS, OWN = Path("drills"), Path("own")
FAILS = finding("extra", Verdict.FAIL, "wrong")
REBOOT, REBOOTED = {"before": "reboot:nas"}, {"after": "reboot:nas"}
WAITED = REBOOTED | {"waited": (finding(CAME_BACK, Verdict.FAIL, "away"),)}


def request_of(home, named=False, checks=CHECKS[1], **options):
    inventory = load(home.file)
    target = VerifyTarget(
        inventory, "" if named else str(home.file), (named and home.read_named()) or None
    )
    text = options.get("before") or options.get("after")
    return VerifyRequest(target, checks, DRILLS, text and parse_act(text, inventory), **options)


def verify(home, **options):
    return run_verify(request_of(home, **options))


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, {"own_checks": None, "beside": "", "after": False, "then": "", "down": ()}),
        ({}, {"with_twin": Ending("--twin..."), "inventory": Ending("home.yaml"), "hosts": ""}),
        ({"named": True}, {"inventory": "", "hosts": "root@nas"}),
        ({"checks": OWN}, {"own_checks": None, "beside": Ending("and yours...")}),
        ({"checks": OWN, "only_own": True}, {"own_checks": Ending("own"), "beside": ""}),
        ({"twin_arguments": ("--twin",)}, {"with_twin": ""}),
        ({"engine": "dask"}, {"with_twin": ""}),
        (REBOOT, {"with_twin": Ending("--before reboot:nas --twin..."), "down": ("nas",)}),
        (REBOOT, {"then": Ending("--after reboot:nas...")}),
        (REBOOTED, {"with_twin": "", "after": True}),
        ({"before": "upgrade", "upgrade_stage": BEFORE}, {"then": Ending("--after upgrade...")}),
        ({"after": "upgrade", "upgrade_stage": AFTER}, {"with_twin": Ending("--after upgrade...")}),
        ({"tries_change": True}, {"then": Ending("apply the change...blackstart verify...")}),
    ],
)
def test_follow_up_commands_suggested_by_verify_depend_on_its_command_line_options(
    home, options, expected
):
    report = verify(home, **options).report
    assert {name: getattr(report, name) for name in expected} == expected


def test_run_on_workers_names_the_declared_services_that_it_did_not_probe(home):
    home.declare(services={"wiki": {"host": "nas", "tcp": "127.0.0.1:9"}})
    report = verify(home, engine="dask", **REBOOT).report
    assert report.decision.verdict is Verdict.PASS
    assert any("`services:` were not probed" in line[1] for line in lines(report))


@pytest.mark.parametrize(("act", "is_offered"), [("reboot:closed", False), ("cold-start", True)])
def test_twin_run_is_suggested_only_if_an_affected_host_has_an_ssh_login(home, act, is_offered):
    home.declare(nodes=SITE["nodes"] | {"closed": {"address": "127.0.0.9", "ssh": "none"}})
    assert bool(verify(home, before=act).report.with_twin) is is_offered


@pytest.mark.parametrize(
    ("options", "decision", "act"),
    [
        ({}, "go", None),
        ({"only_own": True}, "unproven", None),
        ({"tries_change": True}, "go", "change"),
        (REBOOTED, "unproven", "reboot:nas"),
        (WAITED, "no-go", "reboot:nas"),
    ],
)
def test_only_a_verify_run_with_all_checks_can_be_go(home, options, decision, act):
    found = verify(home, **options).report.decision
    assert (found.word, found.act) == (decision, act)


def test_verify_with_only_custom_checks_is_no_go_when_one_fails(home):
    home.more = [FAILS]
    assert verify(home, only_own=True).report.decision.word == "no-go"


def test_a_blocker_from_an_earlier_verify_is_shown_to_a_drill_with_its_age(home):
    home.more = [FAILS]
    status = read_site_status(verify(home).inventory, DRILLS)
    later = replace(status, now=status.now + timedelta(minutes=20))
    (blocker,) = drill_blockers(later, "reboot", "nas")
    assert "(seen 20 min ago)" in blocker.text


COLD_ONLY = FAILS.model_copy(update={"harms": ("cold-start",)})


@pytest.mark.parametrize(
    ("more", "options", "possible"),
    [
        ([], {}, None),
        ([FAILS.model_copy(update={"target": "other"})], {}, None),
        ([COLD_ONLY], {}, "reboot:nas"),
        ([COLD_ONLY], {"before": "cold-start"}, None),
        ([COLD_ONLY], {"only_own": True}, None),
        ([finding("extra", Verdict.UNPROVEN, target="other")], {}, "reboot:nas"),
        ([finding("extra", Verdict.UNPROVEN)], {}, None),
    ],
)
def test_verify_suggests_a_host_reboot_as_safe_if_only_cold_starts_or_other_hosts_are_blocked(
    home, more, options, possible
):
    home.more = more
    assert verify(home, **options).report.possible == possible


@pytest.mark.parametrize(
    ("options", "keeps_state", "keeps_finding"),
    [
        ({}, True, True),
        ({"keeps_state": False}, False, True),
        ({"engine": "dask"}, False, True),
        ({"only_own": True}, False, True),
        ({"after": "upgrade", "upgrade_stage": AFTER}, False, True),
        ({"named": True}, False, False),
    ],
)
def test_verify_saves_host_state_by_default_but_not_with_options_such_as_after_upgrade(
    home, options, keeps_state, keeps_finding
):
    home.more = [FAILS, finding("twin_change_works", Verdict.FAIL, "only in this run")]
    found = verify(home, **options)
    assert memory_file(found.inventory, "nas").exists() is keeps_state
    claims = {it.claim for it in read(findings_file(DRILLS, "rack")).findings}
    assert claims == ({"extra"} if keeps_finding else set())
    assert "twin_change_works" in {it.check for it in found.report.findings}


@pytest.mark.parametrize(
    ("options", "is_planned"),
    [({}, False), (REBOOT, True), (REBOOT | {"is_unattended": True}, False)],
)
def test_reboot_is_recorded_as_planned_only_if_announced_with_verify_before(
    home, options, is_planned
):
    inventory = verify(home, **options).inventory
    assert bool(read_memory(memory_file(inventory, "nas")).planned) is is_planned


@pytest.mark.parametrize(
    ("options", "awaited", "is_forecast"),
    [(REBOOT, (), True), (REBOOTED, ("nas",), False), (WAITED, (), False)],
)
def test_verify_waits_for_a_rebooted_host_unless_an_earlier_wait_has_failed(
    home, monkeypatch, options, awaited, is_forecast
):
    calls = []

    def run_checks(*arguments, **keywords):
        calls.append((keywords["observe"].awaited, keywords["act"] is not None))
        return home.run_checks(*arguments, **keywords)

    monkeypatch.setattr(running, "run_checks", run_checks)
    assert ("outage" in verify(home, **options).document) is is_forecast
    assert calls == [(awaited, is_forecast)]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("broken", "options", "is_shown"),
    [
        (set(), {}, False),
        (set(), REBOOTED, True),
        (set(), WAITED, False),
        ({"nginx.service"}, REBOOTED, True),
    ],
)
def test_already_reported_reboot_is_shown_again_only_with_the_after_reboot_option(
    home, broken, options, is_shown
):
    verify(home)
    home.broken = broken
    home.reboot()
    assert len(verify(home).report.reboots) == 1
    assert len(verify(home, **options).report.reboots) == is_shown


@pytest.mark.parametrize(
    ("options", "keys"),
    [
        ({}, {"inventory"}),
        ({"named": True}, {"hosts"}),
        ({"before": "upgrade", "upgrade_stage": BEFORE}, {"inventory", "upgrade"}),
    ],
)
def test_verify_json_names_its_site_and_has_an_upgrade_section_only_on_request(home, options, keys):
    assert {"inventory", "hosts", "upgrade", "due"} & verify(
        home, **options
    ).document.keys() == keys


@pytest.mark.parametrize(
    ("options", "stored"),
    [
        ({}, {}),
        ({"only_own": True}, {"only_own": True}),
        ({"tries_change": True}, {"of_change": True}),
    ],
)
def test_verify_of_only_custom_checks_or_of_a_change_does_not_overwrite_the_full_result(
    home, monkeypatch, options, stored
):
    monkeypatch.setattr(running, "log_verification", lambda *_: "logged")
    request = request_of(home, **options)
    assert save_result(request, run_verify(request)) == ("" if options else "logged")
    assert result_file("rack", **stored).exists()
    assert result_file("rack").exists() is not bool(options)
    assert result_file("rack", only_own=True) != result_file("rack", of_change=True)


@pytest.mark.parametrize("tries_change", [False, True])
def test_verify_output_omits_the_history_line_when_testing_a_change_script(home, tries_change):
    labels = [label for label, _, _ in lines(verify(home, tries_change=tries_change).report)]
    assert ("history" in labels) is not tries_change


@pytest.mark.parametrize(
    ("check", "more", "options", "is_needless"),
    [
        ("other", [], {}, True),
        ("other", [], {"only_own": True}, False),
        ("twin_boots", [finding("twin_boots")], {}, False),
        (CAME_BACK, [finding(CAME_BACK)], {}, False),
        ("twin_boots", [finding("twin_boots", Verdict.UNPROVEN)], {}, False),
    ],
)
def test_exemption_for_a_check_that_runs_only_occasionally_is_not_reported_as_unused(
    home, check, more, options, is_needless
):
    home.more = more
    request = request_of(home, **options)
    entry = NotApplicable.model_construct(check=check, targets=("nas",), reason="known")
    inventory = request.target.inventory.model_copy(update={"not_applicable": (entry,)})
    decision = run_verify(replace(request, target=VerifyTarget(inventory))).report.decision
    assert [it.severity for it in decision.warnings] == [Severity.WARNING] * is_needless
    assert decision.unseen == ()


UPGRADE, UPGRADED = ({it: "upgrade", "upgrade_stage": it} for it in (BEFORE, AFTER))


@pytest.mark.parametrize(
    ("options", "stage", "severity"),
    [({}, None, "warning"), (UPGRADE, "before", "warning"), (UPGRADED, "after", "critical")],
)
def test_stopped_guest_finding_is_critical_after_an_upgrade_and_a_warning_otherwise(
    home, options, stage, severity
):
    home.more = [finding(GUEST_RUNS, Verdict.FAIL, severity=Severity.WARNING)]
    found = verify(home, **options)
    assert [it.severity for it in found.report.findings if it.check == GUEST_RUNS] == [severity]
    assert found.document.get("upgrade", {}).get("when") == stage


@pytest.mark.parametrize("options", [{}, REBOOTED])
def test_checks_that_the_twins_have_asked_for_are_not_repeated(home, monkeypatch, options):
    calls, seen = [], []

    def run_checks(*arguments, **keywords):
        calls.append(1)
        return home.run_checks(*arguments, **keywords)

    def boot_twins(*arguments):
        seen.append(arguments[-1]().inventory.site)
        return TwinResults()

    monkeypatch.setattr(running, "run_checks", run_checks)
    verify(home, boot_twins=boot_twins, **options)
    assert (seen, len(calls)) == (["rack"], 1)


@pytest.mark.parametrize("only_own", [True, False])
def test_only_a_run_of_all_checks_closes_a_warning_that_it_no_longer_reports(home, only_own):
    home.more = [finding("declaration_is_needed", Verdict.FAIL)]
    verify(home)
    home.more = []
    verify(home, only_own=only_own)
    assert bool(read(findings_file(DRILLS, "rack")).open_findings) is only_own


@pytest.mark.parametrize(("path", "is_offered"), [(None, True), ("hosts/nas/units/a", False)])
def test_explain_suggests_exempting_the_check_only_if_the_finding_cannot_be_allowlisted(
    path, is_offered
):
    stored = {"verdict": "fail", "check": "twin_runs_units", "target": "nas", "claim": ""}
    stored |= {"evidence": [], "path": path, "breaks": "boot", "severity": "critical"}
    assert ("accept" in dict(explain_finding(stored, "today"))) is is_offered


def test_verify_json_has_the_exact_start_time_and_the_result_time_in_whole_seconds(home):
    earliest = datetime.now(UTC)
    found = verify(home)
    began, taken = (datetime.fromisoformat(found.document[key]) for key in ("began_at", "taken_at"))
    assert earliest <= began <= found.at
    assert taken == found.at.replace(microsecond=0)


@pytest.mark.parametrize(
    ("options", "clients"),
    [(REBOOT, ("app on pi uses port 6379",)), (REBOOTED, ()), ({"before": "cold-start"}, ())],
)
def test_verify_report_lists_the_clients_of_a_host_only_if_its_reboot_is_planned(
    home, options, clients
):
    home.declare(nodes={"nas": {"address": "192.0.2.8", "role": "host"}})
    home.add_neighbour("pi").state = lambda: client(6379, "192.0.2.8")
    found = verify(home, **options)
    assert found.report.clients == found.document.get("clients", ()) == clients


@pytest.mark.parametrize(
    ("everything", "expected"),
    [
        (False, ("nas: only partly checked: smbd; nmbd",)),
        (True, ("nas: not compared: smbd: idle", "nas: not compared: nmbd: UDP")),
    ],
)
def test_report_lists_once_what_a_twin_did_not_compare_before_or_after_an_upgrade(
    home, everything, expected
):
    def stage(*gaps):
        return {"coverage": {"not_compared": gaps}}

    twin = stage("smbd: idle") | {"upgrade": stage("smbd: idle", "nmbd: UDP")}
    twins = TwinResults(document={"twins": {"nas": twin}})
    assert verify(home, boot_twins=lambda *_: twins, everything=everything).report.twins == expected


@pytest.mark.parametrize(
    ("check", "path", "is_offered"),
    [
        (CAME_BACK, "hosts/nas/ports", True),
        (CAME_BACK, None, False),
        ("twin_boots", "hosts/nas/ports", False),
    ],
)
def test_accept_option_is_suggested_only_for_a_named_item_of_a_real_reboot(
    home, check, path, is_offered
):
    home.more = [finding(check, Verdict.UNPROVEN, "unreadable", path=path)]
    (notes,) = (found.notes for found in verify(home).report.findings if found.check == check)
    assert notes == ((Ending(f"blackstart verify...--accept {path}"),) if is_offered else ())
