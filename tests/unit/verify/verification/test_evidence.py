"""Which results of a later run close a finding, and which leave it open."""

import pytest

from blackstart.model.hosts.races import (
    ConfirmedStartupRace,
    RaceTestResult,
    StartupRace,
    ToleratedBootDelays,
)
from blackstart.model.results.finding import CAME_BACK, SERVICE_ANSWERS, Severity
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.model import ContainerState, MountedFilesystemState
from blackstart.reports.findings.tracked_finding import NEWLY_HIDDEN
from blackstart.verify.verification.evidence import MAX_BOOTS, running_items
from blackstart.verify.verification.races import race_findings
from tests.support.common.matchers import Ending
from tests.support.states.host_states import state
from tests.support.states.subject_cases import engines, unit, units
from tests.support.verify.scripted_host import finding
from tests.support.verify.stored_findings import (
    FAIL,
    PASS,
    TWIN,
    UNPROVEN,
    A,
    B,
    accept,
    boot,
    day,
    failure,
    of_twin,
    recorded,
    run,
    running,
    stored,
)


def test_running_services_and_mounts_are_listed_without_failed_or_transient_ones():
    docker = {
        it: ContainerState(name=it, image="", image_id="", status=it) for it in ("running", "dead")
    }
    found = state(
        **units({A: unit(), B: unit("failed"), "c.scope": unit(file="transient")}),
        **engines(pod={}),
        mounts={"/srv": MountedFilesystemState(source="", type="xfs")},
        containers=docker,
    )
    assert running_items(found) == {A, "/srv", "running", "pod"}


PASSES = finding("check")
BOTH, ONLY_B = running(A, B), running(B)
PARTLY_READ = ONLY_B.model_copy(update={"ports": unknown_fact("ss", "exit 1")})
FAILS_FOR_A = run(failure(A), state=BOTH)
GONE = Ending("no longer running...: a.service")


@pytest.mark.parametrize(
    ("runs", "problem", "vanished"),
    [
        ([FAILS_FOR_A, run(PASSES, state=BOTH)], None, False),
        ([FAILS_FOR_A, run(PASSES, state=ONLY_B)], GONE, True),
        ([run(failure(problem=f"{A} is off"), state=BOTH), run(PASSES, state=ONLY_B)], GONE, True),
        ([FAILS_FOR_A, run(failure(B), state=ONLY_B)], Ending(f"wrong; {GONE}"), False),
        ([FAILS_FOR_A, run(failure(A), state=ONLY_B)], "wrong", False),
        ([FAILS_FOR_A, run(failure(A), state=ONLY_B), run(PASSES, state=ONLY_B)], GONE, True),
        ([FAILS_FOR_A, run(PASSES, state=ONLY_B), run(PASSES, state=BOTH)], None, False),
        ([FAILS_FOR_A, run(PASSES, state=None)], "wrong", False),
        ([FAILS_FOR_A, run(PASSES, state=PARTLY_READ)], "wrong", False),
        ([FAILS_FOR_A, run(failure(B, problem="new"), state=None)], "new", False),
        ([FAILS_FOR_A, run(finding("check", UNPROVEN), state=ONLY_B)], "wrong", False),
        ([FAILS_FOR_A, run(PASSES, state=ONLY_B, accept=[accept(A)])], None, False),
        ([FAILS_FOR_A, run(PASSES, state=ONLY_B, accept=[accept()])], None, False),
        ([FAILS_FOR_A, run(PASSES, state=ONLY_B, accept=[accept(B)])], GONE, True),
        ([run(failure(A), state=ONLY_B), run(PASSES)], None, False),
        ([run(failure(A, severity=Severity.WARNING), state=BOTH), run(PASSES)], None, False),
        ([run(failure(A, check=CAME_BACK), state=BOTH), run(finding(CAME_BACK))], None, False),
        ([run(failure(A, check=TWIN), state=BOTH), run(finding(TWIN))], "wrong", False),
    ],
)
def test_passing_check_closes_a_finding_only_if_the_affected_services_still_run(
    runs, problem, vanished
):
    (item,) = recorded(*runs).findings
    assert (None if item.closed else item.problem, item.details.vanished) == (problem, vanished)


@pytest.mark.parametrize(
    ("item", "fix"),
    [
        (A, "start a.service again, once its mounts"),
        ("/srv", "/srv is not mounted"),
        ("web", "start web again, once its mounts"),
    ],
)
def test_finding_for_a_vanished_service_advises_how_to_restore_it(item, fix):
    before = run(failure(item, claim="first"), failure(claim="second"), state=running(item))
    (result,) = recorded(before, run(PASSES)).findings[0].results
    assert (result.claim, result.fix) == ("first", Ending(f"{fix}..."))


def loss(verdict=FAIL, **more):
    return finding(CAME_BACK, verdict, "lost", items=(A,), **more)


@pytest.mark.parametrize(
    ("first", "later", "stays_open"),
    [
        (failure(), [run(PASSES, loss(), boot=boot())], True),
        (failure(), [run(PASSES, loss(UNPROVEN))], True),
        (failure(), [run(PASSES, loss(PASS), boot=boot())], False),
        (failure(), [run(PASSES, loss(severity=Severity.WARNING))], False),
        (failure(), [run(PASSES, loss(target="other"))], False),
        (failure(), [run(PASSES, loss(), accept=[accept(check=CAME_BACK)])], False),
        (failure(), [run(PASSES, loss(), boot=boot(at=0.5))], False),
        (failure(), [run(PASSES, loss(), boot=boot())] * 2, True),
        (failure(), [run(PASSES, loss(), boot=boot()), run(PASSES, boot=boot())], False),
        (failure(own="mine.py"), [run(PASSES, loss())], False),
        (failure(B), [run(PASSES, loss(), state=BOTH)], False),
    ],
)
def test_passing_check_does_not_close_a_finding_while_the_service_is_down_after_a_reboot(
    first, later, stays_open
):
    item = recorded(run(first, state=BOTH), *later).findings[0]
    assert (item.closed is None, item.details.vanished) == (stays_open, stays_open)


def test_finding_message_is_updated_even_if_the_same_run_reports_a_post_reboot_regression():
    book = recorded(run(failure()), run(failure(problem="new"), loss()))
    assert book.findings[0].problem == "new"


def test_failed_check_of_a_pending_package_upgrade_is_recorded_as_a_warning():
    due = "upgrade_keeps_a_kernel"
    found = (failure(check=due), failure(check=due, own="a.py", target="x"), failure())
    severities = [it.severity for it in recorded(run(*found)).findings]
    assert severities == [Severity.WARNING, Severity.CRITICAL, Severity.CRITICAL]


def hidden_by(*entries, first, second, repeats=2):
    book = recorded(run(first), *[run(second, accept=entries)] * repeats)
    return [it.results[0] for it in book.open_findings if it.claim == NEWLY_HIDDEN]


@pytest.mark.parametrize(
    ("entries", "first", "second", "hidden"),
    [
        ([accept()], failure(A), failure(A, B), [B]),
        ([accept()], failure(A, B), failure(A), []),
        ([accept()], failure(A), PASSES, []),
        ([accept(), accept(B)], failure(A), failure(A, B), []),
        ([accept(A)], failure(A), failure(A, B), []),
        ([], failure(A), failure(A, B), []),
        ([accept()], failure(problem="91% full"), failure(problem="95% full"), []),
        ([accept()], failure(problem="x"), failure(problem="x; y"), ["y"]),
        ([accept()], failure(problem="x"), failure(A, problem="x"), []),
        ([accept()], failure(problem="x; y"), failure(A, problem="x"), []),
        ([accept()], failure(problem="x"), failure(A, problem="x; y"), [A]),
        ([accept()], failure(problem=f"off ({A})"), failure(A, B, problem="both are off"), [B]),
    ],
)
def test_accepting_a_whole_check_warns_when_that_hides_a_new_failure(
    entries, first, second, hidden
):
    for repeats in (1, 2):
        found = hidden_by(*entries, first=first, second=second, repeats=repeats)
        assert [it.problem.rpartition(" ")[2] for it in found] == hidden


@pytest.mark.parametrize(("items", "fix"), [((B,), Ending("each `item:`")), ((), "own fix")])
def test_warning_about_failures_masked_by_risk_acceptance_suggests_the_item_key_if_applicable(
    items, fix
):
    second = failure(*items, problem="new", fix="own fix", touches=("x",))
    (found,) = hidden_by(accept(), first=failure(A), second=second)
    assert (found.fix, found.touches) == (fix, ("x",))


def test_risk_acceptance_for_a_check_causes_no_warning_when_the_checks_finding_is_closed():
    item = stored("verify", "check", known=()).model_copy(update={"closed": day(0)})
    assert recorded(run(accept=[accept()]), findings=[item]).open_findings == ()


def test_newly_suppressed_failure_is_detected_by_comparing_with_a_legacy_finding_message():
    earlier = [stored("verify", "check")]
    book = recorded(run(failure(A, B), accept=[accept()]), findings=earlier)
    assert book.findings[-1].problem == Ending(f"now also hides {B}")


def of_drill(claim="came-back", fault="reboot", targets=("nas",), **more):
    return stored("test_reboot", claim, fault=fault, targets=targets, **more)


REBOOT, BY_TWIN = "an observed reboot", "a twin"
GOOD_BOOT, TWIN_PASSES = run(boot=boot()), run(finding("twin_boots"))
WEB = of_drill("services-answer", target="web")


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize(
    ("item", "later", "closed_by"),
    [
        (of_twin(), GOOD_BOOT, REBOOT),
        (of_twin(), run(), ""),
        (of_twin(), run(boot=boot(), at=day(0)), ""),
        (of_twin(), run(boot=boot(), at=day(-1)), ""),
        (of_twin(), run(boot=boot(at=-1)), ""),
        (of_twin(), run(boot=boot(at=0)), ""),
        (of_twin(), run(boot=boot(verdict=UNPROVEN)), ""),
        (of_twin(), run(boot=boot(boot_id="recorded")), ""),
        (of_twin(), run(boot=boot(), state=None), ""),
        (of_twin(), run(loss(), boot=boot()), ""),
        (of_twin(services=(A,)), run(boot=boot(started_later=(A,))), ""),
        (of_twin(services=(B,)), run(boot=boot(started_later=(A,))), REBOOT),
        (of_twin(path="hosts/nas/ports/80/tcp"), run(boot=boot(started_later=(B,))), ""),
        (of_twin(), run(boot=boot(started_later=("nas.service",))), ""),
        (of_twin(), run(boot=boot(started_later=(B,))), REBOOT),
        (of_twin(), TWIN_PASSES, ""),
        (of_twin(harms=("cold-start",)), GOOD_BOOT, ""),
        (of_twin(harms=("cold-start",)), run(boot=boot(clean=True)), ""),
        (of_twin(harms=("cold-start",)), run(boot=boot(clean=False)), REBOOT),
        (stored("verify", TWIN, running=(A,)), GOOD_BOOT, ""),
        (stored("verify", "check"), GOOD_BOOT, ""),
        (of_drill(), GOOD_BOOT, REBOOT),
        (of_drill(), TWIN_PASSES, BY_TWIN),
        (of_drill(), run(finding("twin_boots"), finding(TWIN, UNPROVEN)), ""),
        (of_drill(), run(finding("twin_boots"), failure(check=TWIN, severity="warning")), BY_TWIN),
        (of_drill(), run(finding("twin_boots", target="other"), PASSES), ""),
        (of_drill(), run(boot=boot(), state=None), ""),
        (of_drill(targets=("nas", "other")), GOOD_BOOT, REBOOT),
        (of_drill(targets=()), GOOD_BOOT, ""),
        (of_drill(fault="power-cut"), GOOD_BOOT, ""),
        (of_drill(fault="service-stop"), TWIN_PASSES, ""),
        (of_drill("mounts-answer"), GOOD_BOOT, ""),
        (WEB, run(finding(SERVICE_ANSWERS, target="web"), boot=boot()), REBOOT),
        (WEB, run(finding(SERVICE_ANSWERS, UNPROVEN, target="web"), boot=boot()), ""),
        (WEB, GOOD_BOOT, ""),
        (stored("verify", CAME_BACK), run(observed=["nas"]), "verify"),
        (stored("verify", CAME_BACK), run(PASSES, observed=["nas"]), "verify"),
        (stored("verify", CAME_BACK), run(), ""),
        (stored("verify", CAME_BACK), run(loss(UNPROVEN), observed=["nas"]), ""),
        (stored("verify", CAME_BACK, results=(loss(),)), run(observed=["nas"]), ""),
        (stored("verify", "check"), run(observed=["nas"]), ""),
        (of_drill().closed_at(day(0), "the owner"), GOOD_BOOT, "the owner"),
    ],
)
def test_twin_or_drill_finding_is_closed_only_by_a_later_boot_that_proves_the_fix(
    item, later, closed_by
):
    book = recorded(later, findings=[item], boots=[boot(boot_id="recorded")])
    assert book.findings[0].closed_by == closed_by


def test_findings_file_keeps_a_bounded_deduplicated_boot_list_and_the_newest_verify_timestamp():
    boots = [boot(boot_id=str(it)) for it in range(MAX_BOOTS)]
    book = recorded(run(boot=boot()), run(boot=boot()), run(at=day(0)), boots=boots)
    assert (book.boots, book.verified) == ((*boots[1:], boot()), day(2))


@pytest.mark.parametrize(("whole", "is_closed"), [(True, True), (False, False)])
def test_finding_that_is_no_longer_reported_is_closed_by_a_full_run_but_not_a_partial_run(
    whole, is_closed
):
    book = recorded(run(failure(check="declaration_is_needed")), run(whole=whole))
    assert bool(book.findings[0].closed) is is_closed


LOST_RACE = ConfirmedStartupRace(
    race=StartupRace(consumer=A, provider="db", delay_s=45), fix="order them"
)


@pytest.mark.parametrize(
    ("result", "survivors"),
    [
        ({"survived": {"db": (B,)}}, {"db": (B,)}),
        ({"confirmed": (LOST_RACE,)}, {}),
        ({"unproven": ("db was not late",)}, {"db": (A,)}),
    ],
)
def test_recorded_survivors_of_boot_races_are_replaced_only_by_a_test_with_a_result(
    result, survivors
):
    test = RaceTestResult(host="nas", **result)
    earlier = {"nas": ToleratedBootDelays(at=day(0), services={"db": (A,)})}
    book = recorded(run(*race_findings(test), races={"nas": test}), survived=earlier)
    assert book.survived["nas"].services == survivors
