"""Every view that shows a ``fix:`` also shows what it assumes, outside the command."""

import html
import io
import re
from datetime import UTC, datetime

import pytest
from rich.console import Console

from blackstart.errors import Found
from blackstart.model.repairs.catalogue import kinds_by_name
from blackstart.model.repairs.display import DEFAULT_ASSUMPTION, append_fix, fix_lines
from blackstart.model.repairs.guests import START_GUEST
from blackstart.model.results.finding import decide
from blackstart.model.results.fixes import FIX, label_of
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.reports import verify
from blackstart.reports.drill import allure_results, drill_pages, terminal
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.findings.allure import write_findings
from blackstart.reports.reboot_verdict import fit_verdict
from blackstart.verify.automation.message import compose_drill_message
from blackstart.verify.automation.publish import render_page
from blackstart.verify.automation.watch.report import _list_findings
from tests.support.paths import ROOT
from tests.support.reports.drill_directory import Story, make
from tests.support.verify.sample_findings import INVENTORY, NODE, TODAY, finding

COMMAND = "chmod 600 /srv/key"
KINDS = [START_GUEST, *(kind for kind in kinds_by_name().values() if kind is not START_GUEST)]
FIX_KINDS = [kind for kind in KINDS if label_of(kind.fix(COMMAND)) == FIX]


def failure(fix):
    return finding(NODE, Verdict.FAIL, problem="it is off", fix=fix)


def drill(fix, directory):
    loss = Judgement(name="services", target="web", verdict=Verdict.FAIL, reason="it is off")
    return make(directory / "drills", Story(extra=(loss.with_fix(fix),)))


def messages(directory):
    details = (result["statusDetails"] for result in allure_results.results_in(directory))
    return "\n".join(text for fields in details for text in map(str, fields.values()))


def text_of(page):
    return html.unescape(re.sub(r"<[^>]+>", "\n", page))


def verify_output(fix, directory):
    decision = decide([failure(fix)], None, INVENTORY, TODAY)
    forecast = ExplainedForecast(error="no answer")
    report = verify.VerifyReport(decision, decision.blockers, "home", forecast, frozenset())
    output = io.StringIO()
    verify.show(Console(file=output), report, everything=False)
    return output.getvalue()


def explain_output(fix, directory):
    fields = verify.explain_finding(failure(fix).model_dump(mode="json", exclude_none=True), "now")
    return "\n".join(text for _, text in fields)


def verify_allure(fix, directory):
    write_findings([failure(fix)], "home", datetime.now(UTC), directory, {})
    return messages(directory)


def watch_notification(fix, directory):
    return "\n".join(_list_findings("New", [failure(fix)], with_fix=True))


def pytest_failure(fix, directory):
    return str(Found("it is off", evidence=(), fix=fix))


def drill_output(fix, directory):
    path = drill(fix, directory)
    return "\n".join(line.text for line in terminal.lines(summary_of(read_directory(path)), path))


def drill_notification(fix, directory):
    return compose_drill_message("home", [read_directory(drill(fix, directory))]).body


def drill_allure(fix, directory):
    allure_results.write_result(drill(fix, directory), directory / "results")
    return messages(directory / "results")


def drill_page(fix, directory):
    path = drill(fix, directory)
    drill_pages.update_drill_pages(
        load_report_contents(directory / "results", path.parent), directory
    )
    return text_of(path.with_name(f"{path.name}.html").read_text())


def status_page(fix, directory):
    path = drill(fix, directory)
    inventory = INVENTORY.model_copy(update={"site": summary_of(read_directory(path)).site})
    return text_of(render_page([inventory], path.parent))


VIEWS = [
    *(verify_output, explain_output, verify_allure, watch_notification, pytest_failure),
    *(drill_output, drill_notification, drill_allure, drill_page, status_page),
]


@pytest.mark.extended(keep=1, per=lambda view, **_: view)
@pytest.mark.parametrize("kind", FIX_KINDS, ids=lambda kind: kind.name)
@pytest.mark.parametrize("view", VIEWS, ids=lambda view: view.__name__)
@pytest.mark.usefixtures("without_pictures")
def test_view_shows_the_assumption_and_ends_a_line_with_the_command(view, kind, tmp_path):
    text = view(kind.fix(COMMAND), tmp_path)
    assert kind.assumes[1:-1] in text
    assert set(re.findall(f"{COMMAND}.*", text)) == {COMMAND}


@pytest.mark.parametrize("kind", FIX_KINDS, ids=lambda kind: kind.name)
def test_assumption_of_a_fix_is_one_short_sentence(kind):
    assert fix_lines(kind.fix(COMMAND), "") == [f"fix: {COMMAND}", f"assumes: {kind.assumes}"]
    assert len(kind.assumes) <= 120
    assert ". " not in kind.assumes


def test_fix_without_a_kind_has_the_default_assumption():
    assert fix_lines(COMMAND, "") == [f"fix: {COMMAND}", f"assumes: {DEFAULT_ASSUMPTION}"]
    assert fix_lines("blackstart recover", "") == ["fix: blackstart recover"]
    assert append_fix("it is off", "") == "it is off"


def test_shortened_verdict_omits_an_assumption_together_with_its_fix():
    warning = [("warning", "it is off", ""), *(("", line, "") for line in fix_lines(COMMAND))]
    assert fit_verdict(warning * 9, Verdict.FAIL) == (("warning", "it is off (see --all)", ""),) * 9


def test_no_view_formats_a_fix_itself():
    pattern = re.compile(r"""\b(label_of|for_pasting)\(|\bfix: \{|print\(\s*"fix\"""")
    package = ROOT / "blackstart"
    files = (file for file in package.rglob("*.py") if pattern.search(file.read_text()))
    assert {str(file.relative_to(package)) for file in files} == {
        "model/results/fixes.py",
        "model/repairs/display.py",
        "reports/verify.py",  # fix_label in the JSON
        "reports/history/verifications.py",  # stores the text
        "practice/rack/errors.py",  # errors of the practice cluster, not findings
        "practice/replay/run.py",
    }, "use blackstart.model.repairs.display"
