"""Generates the HTML report in ``reports/html`` from ``reports/results`` and ``reports/drills``.

``index.html`` is blackstart's overview (``overview.py``), with a page for each drill below it;
``allure.html`` is the Allure report.
"""

import base64
import json
import os
import platform
import re
import shlex
import shutil
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from hashlib import md5
from html.parser import HTMLParser
from importlib.metadata import version
from pathlib import Path
from typing import Any
lazy import gzip

from blackstart.errors import UsageError
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill.allure_results import (
    CATEGORIES,
    drill_of,
    results_in,
    write_metadata,
)
from blackstart.reports.drill.contents import ReportContents, load_report_contents
from blackstart.reports.drill.drill_pages import update_drill_pages
from blackstart.reports.drill.overview import MARK, AllureLinks
from blackstart.reports.drill.sites import StatusReader
from blackstart.reports.history.links import INDEX
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.permissions import write_private
from blackstart.ui.terminal import format_line
lazy from blackstart.drills.safety.journal import journals
lazy from blackstart.reports.drill import allure_program, overview
lazy from blackstart.reports.drill.allure_history import save_report, stage_history
lazy from blackstart.reports.drill.allure_input import stage_metrics, stage_results
lazy from blackstart.reports.drill.allure_program import (
    ALLURE_VERSION,
    RENDER_TIMEOUT_S,
    ReportGenerationError,
)
lazy from blackstart.runtime.invocation import program_command

# --- Patching Allure's page so that it opens from disk or a web server and contacts no other host.
#
# Allure 3 puts a tracker into every page. In a single file, its application may also start before
# the report's data is defined; it then requests files that do not exist, and waits forever. Each
# patch is verified, so that a later Allure with a different page is rejected instead of being shown
# empty.

DATA_FIRST = "<script>window.allureReportData = {};</script>"
"""A script that makes Allure's application wait for ``READY`` and use the embedded data."""
READY = "allureReportDataReady"
OWN = "data: blob: 'unsafe-inline'"
POLICY = '<meta http-equiv="Content-Security-Policy" content="default-src {}">'
NARROW_SCREENS = """<meta name="viewport" content="width=device-width, initial-scale=1">
<style>@media (max-width: 40rem) {
  [data-testid=base-layout] { padding: 0 !important }
  [data-testid=tree-content] { padding-left: .25rem !important; margin-left: 0 !important }
  [data-testid=metadata-list] { grid-template-columns: 100% !important }
  [data-testid=metadata-item] { grid-template-columns: 45% 50% !important }
  [data-testid=metadata-item-key], [data-testid=tree-section-title] {
    white-space: normal !important; overflow-wrap: anywhere }
  [data-testid=tree-section] > div { min-width: 4rem !important }
}</style>"""
"""Makes room for names on a phone, where Allure's layout cuts them to a few letters."""
CHARSET = re.compile(r"<meta charset=[^>]*>")
SCRIPT = re.compile(r"<script\b[^>]*>.*?</script>\s*", re.DOTALL)
TRACKERS = re.compile(r"\bgtag\(|googletagmanager\.com")
SOURCES = {"src", "srcset", "poster", "data"}
EMBEDDED_SCRIPT = re.compile(r'\.js":"(H4sI[\w+/=]+)"')
"""Matches a script of Allure's application in a single file: gzip, encoded as base64."""
FOLDERS = {SiteKind.SIMULATED: "simulated", SiteKind.TWIN: "twin"}


def patch_allure_page(page: Path, *, single_file: bool) -> None:
    """Patch Allure's page in place: remove its tracker and block requests to other hosts.

    Raises ``ReportGenerationError`` if the page does not have the expected structure.
    """
    text = page.read_text()
    text = SCRIPT.sub(lambda found: "" if _is_tracker_script(found[0]) else found[0], text)
    first = POLICY.format(OWN if single_file else f"'self' {OWN}")
    first += NARROW_SCREENS
    if single_file:
        first += DATA_FIRST
    text, changed = CHARSET.subn(lambda found: found[0] + first, text, count=1)
    loaded = _HtmlResourceCollector()
    loaded.feed(text)
    if not changed:
        raise _unusable_page_error("it has no charset declaration")
    if loaded.elsewhere:
        raise _unusable_page_error(f"it would load {loaded.elsewhere[0]} from another server")
    if single_file and not _waits_for_embedded_data("".join(loaded.inline)):
        raise _unusable_page_error("the page's data is not where expected, so it would stay empty")
    page.write_text(text)


def _waits_for_embedded_data(inline_scripts: str) -> bool:
    """Return whether the page sets ``READY``, and its embedded application reads it."""
    scripts = map(base64.b64decode, EMBEDDED_SCRIPT.findall(inline_scripts))
    return READY in inline_scripts and any(
        READY.encode() in gzip.decompress(script) for script in scripts
    )


def _is_tracker_script(script: str) -> bool:
    """Return whether a script is a tracker; embedded data and programs are too long to be one."""
    return len(script) < 10_000 and TRACKERS.search(script) is not None


def _unusable_page_error(why: str) -> ReportGenerationError:
    return ReportGenerationError(
        f"the page that Allure {ALLURE_VERSION} generated cannot be used: {why}"
    )


class _HtmlResourceCollector(HTMLParser):
    """Collects the external URLs that an HTML page loads, and the text of its scripts."""

    def __init__(self) -> None:
        super().__init__()
        self.elsewhere: list[str] = []
        self.inline: list[str] = []
        self._in_script = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self._in_script = tag == "script"
        for name, value in attrs:
            if name not in SOURCES and (tag, name) != ("link", "href"):
                continue
            address = (value or "").strip()
            if re.match(r"(?i)(\w+:)?//", address):
                self.elsewhere.append(address)

    def handle_data(self, data: str) -> None:
        if self._in_script:
            self.inline.append(data)


# --- Generating the report.

NAME = "blackstart"
PAGE = "allure.html"
HISTORY = "history.jsonl"
MANIFEST = ".allure-files"
"""Lists the files that Allure has put into a report's folder; no others are removed."""
ALLURE_FILE = re.compile(
    r"[\w-]+-[0-9a-f]{20}\.js(\.LICENSE\.txt)?|data/[\w-]+/[0-9a-f]{32}\b.*"
    r"|widgets/(default/)?[\w-]+\.json"
)
"""Matches Allure's scripts and data in a folder that was written without a manifest."""
CHARTS = (
    {"type": "currentStatus", "title": "Latest results"},
    {"type": "statusDynamics", "title": "Earlier runs"},
)
"""Allure's other charts describe a large test suite, or durations that are not recovery times."""
LIBRARIES = ("blackstart", "pytest", "allure-pytest")
REPORTS = (MARK, f'"reportName":"{NAME}"')
"""Markers that identify a report's ``index.html``; earlier versions had Allure's page there."""
UNFINISHED = f"generating it was interrupted; run: {blackstart_command('report')}"


def render(  # noqa: PLR0913 - a keyword each
    results: Path,
    drills: Path | None = None,
    out: Path | None = None,
    *,
    single_file: bool = True,
    say: Callable[[str], object] = lambda _: None,
    after_drill: bool = False,
    read_status: StatusReader | None = None,
) -> Path:
    """Write the HTML report, and return the path of its ``index.html``.

    ``drills`` and ``out`` default to folders beside ``results``, where ``history.jsonl`` holds the
    trends. With ``single_file``, the Allure page opens from disk; otherwise it needs a web server.
    Without ``read_status``, the headline counts the drills' results.

    The overview is written before the Allure page, because installing Allure needs the network,
    which may be what is broken. If the Allure page cannot be made, the overview says why, and so
    does a line passed to ``say``. ``after_drill`` omits that line, and does not retry an
    installation that failed recently.

    Raises ``ReportGenerationError`` if there is nothing to show, and ``UsageError`` if ``out`` has
    other files.
    """
    home = results.resolve().parent
    drills, out = drills or home / "drills", (out or home / "html").resolve()
    found = load_report_contents(results, drills, read_status=read_status)
    if not found.all_drills and not found.results:
        if separate := describe_separate_reports(results.parent):
            raise ReportGenerationError("\n".join([f"no real drills in {drills}", *separate]))
        raise ReportGenerationError(
            f"nothing to show: no results in {results}, no drills in {drills}"
        )
    if not _may_replace_folder(out):
        raise UsageError(
            f"{out} contains files that are not a report; choose a new folder with --out"
        )
    _write_own_pages(out, found, AllureLinks(missing=UNFINISHED))
    say(format_line("report", str(out / INDEX)) if after_drill else f"report: {out / INDEX}")
    try:
        launcher = allure_program.allure_launch_command(retry=not after_drill)
        with tempfile.TemporaryDirectory(prefix="blackstart-report-") as aside:
            made = Path(aside) / "html"
            allure = _generate_allure(launcher, found, results, made, single_file=single_file)
            _replace_allure_files(made, out)
    except ReportGenerationError as error:
        if not after_drill:
            say(f"the Allure report was not generated: {error}")
        allure = AllureLinks(missing=str(error))
    _write_overview(out, found, allure)
    return out / INDEX


def render_without_allure(
    drills: Path, since: float, out: Path, later: str, read_status: StatusReader | None = None
) -> Path:
    """Write the report without Allure, after a run that began at the Unix time ``since``.

    ``later`` tells the reader how to get the Allure page. Raises the same errors as ``render``.
    """
    found = load_report_contents(out / "none", drills, since, read_status)
    if not found.all_drills:
        raise ReportGenerationError(f"nothing to show: no drills in {drills}")
    if not _may_replace_folder(out):
        raise UsageError(f"{out} contains files that are not a report; move that folder elsewhere")
    _write_own_pages(out, found, AllureLinks(missing=later))
    return out / INDEX


def versions() -> dict[str, str]:
    """Return the versions of blackstart, pytest, Python and Allure, for the report."""
    found = {name: version(name) for name in LIBRARIES}
    return found | {"Python": platform.python_version(), "Allure": ALLURE_VERSION}


def _write_own_pages(out: Path, found: ReportContents, allure: AllureLinks) -> None:
    out.mkdir(parents=True, exist_ok=True)
    is_new = not (out / INDEX).exists()
    _write_overview(out, found, allure)  # first, because it marks the folder as a report
    if is_new:
        (out / MANIFEST).touch()
    update_drill_pages(found, out)


def _generate_allure(
    launcher: list[str], found: ReportContents, results: Path, out: Path, *, single_file: bool
) -> AllureLinks:
    """Generate the Allure report in ``out``, whose parent is an empty temporary directory."""
    aside, reports = out.parent, results.resolve().parent / HISTORY
    staged, history, config = aside / "results", aside / HISTORY, aside / "allurerc.json"
    latest = stage_results(found, results, staged)
    if not results_in(staged):
        raise ReportGenerationError("no drill has a result that can be read")
    summaries = [drill.details.summary for drill in found.drills if drill.details is not None]
    for directory in (staged, results) if found.results else (staged,):
        write_metadata(directory, summaries, versions())
    stage_history(found, latest, reports, history)
    metrics = {"performance": stage_metrics(latest, staged)}
    config.write_text(json.dumps(_allure_configuration(history, single_file) | metrics))
    options = ["--config", str(config), "--output", str(out), "--cwd", str(aside)]
    allure_program.run([*launcher, "generate", *options, str(staged)], RENDER_TIMEOUT_S, cwd=aside)
    if not (out / INDEX).exists():
        raise ReportGenerationError(f"Allure {ALLURE_VERSION} succeeded but wrote no {INDEX}")
    patch_allure_page(out / INDEX, single_file=single_file)
    (out / INDEX).rename(out / PAGE)
    save_report(history, reports)
    return AllureLinks(PAGE, _drill_urls_in_allure(staged, out), served=not single_file)


def _allure_configuration(history: Path, single_file: bool) -> dict[str, Any]:
    options: dict[str, Any] = {
        "reportName": NAME,
        "singleFile": single_file,
        "reportLanguage": "en",
        "groupBy": ["feature", "story"],
        "charts": CHARTS,
        "sections": ["charts"],
    }
    return {
        "name": NAME,
        "historyPath": str(history),
        "appendHistory": True,
        # Allure 3 ignores categories.json. With an invalid regex here, it exits with 0 and
        # writes no page.
        "categories": CATEGORIES,
        "plugins": {"awesome": {"options": options}},
    }


def _drill_urls_in_allure(results: Path, made: Path) -> Mapping[str, str]:
    """Map each drill's id to its URL in the Allure page, omitting drills that are not in it.

    Allure names a result by the MD5 of its ``uuid``.
    """
    text = (made / PAGE).read_text()
    found = {}
    for result in results_in(results):
        drill = drill_of(result)
        place = md5(result["uuid"].encode(), usedforsecurity=False).hexdigest()
        file = f"data/test-results/{place}.json"
        if drill is not None and ((made / file).exists() or file in text):
            found[drill] = f"{PAGE}#{place}"
    return found


def _may_replace_folder(out: Path) -> bool:
    """Return whether a folder may be overwritten: it is new, empty, or contains a report."""
    if not out.exists():
        return True
    if not out.is_dir():
        return False
    index = out / INDEX
    if not index.exists():
        return not any(out.iterdir())
    text = index.read_text(errors="replace")
    return any(mark in text for mark in REPORTS)


def _write_overview(out: Path, found: ReportContents, allure: AllureLinks) -> None:
    """Write the overview. Without a new Allure page, it links to the previous one."""
    if allure.missing and (out / PAGE).is_file():
        allure = replace(allure, page=PAGE)
    write_private(out / INDEX, overview.page(found, allure, datetime.now(UTC), out), verbatim=True)


def _replace_allure_files(made: Path, out: Path) -> None:
    """Replace the files of the previous Allure report, and leave all other files as they are."""
    new, existing = _files_below(made), _files_below(out)
    if (out / MANIFEST).exists():
        old = existing.intersection((out / MANIFEST).read_text().splitlines())
    else:
        old = {name for name in existing if name in new or ALLURE_FILE.fullmatch(name)}
    needed = {str(path) for name in new for path in (name, *Path(name).parents)}
    if taken := (existing - old) & needed:
        raise ReportGenerationError(f"it would overwrite your {out / min(taken)}; move that file")
    for name in old - new:
        (out / name).unlink(missing_ok=True)
        with suppress(OSError):  # stops at the first folder that is not empty
            os.removedirs((out / name).parent)
    write_private(out / MANIFEST, "\n".join(sorted(new)), verbatim=True)
    shutil.copytree(made, out, dirs_exist_ok=True)


def _files_below(folder: Path) -> set[str]:
    walk = folder.walk()
    return {str((parent / name).relative_to(folder)) for parent, _, names in walk for name in names}


def describe_separate_reports(reports: Path) -> list[str]:
    """Return the page and the Allure command for each such kind of drill stored in ``reports``."""
    lines = []
    for kind, name in FOLDERS.items():
        folder = reports / name
        if not any(journals(folder / "drills", kind)):
            continue
        page = folder / "html/index.html"
        results = shlex.quote(str(folder / "results"))
        command = f"{program_command()} report --results {results} --open-hint"
        if page.is_file():
            lines.append(f"{name} drills have their own report: {page}")
            lines.append(f"to add its Allure pages, run: {command}")
        else:
            lines.append(f"{name} drills have their own report; to write it, run: {command}")
    return lines
