"""The page in an evidence pack: a drill's page, with what a reader without blackstart needs."""

from collections.abc import Sequence
from xml.etree.ElementTree import Element, SubElement

from blackstart.model.repairs.display import Step
from blackstart.reports.drill.directory import RecordedDrill
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.evidence.page import SCOPE, TO_DO, build_page
from blackstart.reports.findings.card import list_events
from blackstart.reports.findings.tracked_finding import VERIFY, TrackedFinding
from blackstart.reports.history.record import MissedScheduledRun
from blackstart.ui.web import add_steps, bullet_list, paragraph, serialise_page, table

CHECKS = (
    Step(
        "With blackstart",
        "check the signature and every file, and recompute the results from the journal",
        "blackstart evidence verify pack.zip --signers allowed_signers",
    ),
    Step(
        "Without it",
        "unzip the pack, and check the signature of the signer NAME",
        "ssh-keygen -Y verify -f allowed_signers -I NAME -n blackstart "
        "-s manifest.json.sig < manifest.json",
    ),
    Step("", "Then compare each file's SHA-256 with manifest.json", "sha256sum report.html"),
)


def pack_page(  # noqa: PLR0913
    recorded: RecordedDrill,
    summary: DrillSummary,
    *,
    origin: str,
    standing: str,
    findings: Sequence[TrackedFinding],
    missed: Sequence[MissedScheduledRun],
) -> str:
    """Render a pack's page. ``origin`` says who made the pack and when."""
    root = build_page(recorded, summary, standing)
    body, about, section = root[1], Element("p", {"class": "faint"}), Element("section")
    machines = f"copies of the machines of {summary.site}" if summary.twin else summary.site
    about.text = (
        f"Evidence of a recovery drill on {machines}. In a drill, the program blackstart causes a "
        f"fault on purpose, and checks that everything recovers. {origin}"
    )
    body.insert(1, about)
    related = [finding for finding in findings if concerns(finding, summary.id)]
    to_do = body.find(f"*[@id='{TO_DO}']")
    is_fixed = related and all(finding.closed for finding in related)
    if to_do is not None and is_fixed and not summary.open_faults:
        body.remove(to_do)
    _add_findings(section, "Findings of this drill", related)
    others = [finding for finding in findings if finding not in related]
    _add_findings(section, "Other open findings of the site", others)
    if not findings:
        SubElement(section, "h2").text = "Findings"
        paragraph(section, "None is recorded for this drill, and the site has no open one.")
    SubElement(section, "h2").text = "How to check this pack"
    paragraph(
        section,
        "This page alone proves nothing. A pack is signed only if it has manifest.json.sig. Get "
        "allowed_signers, a file with the signer's name and public ssh key, separately from it.",
    )
    add_steps(section, CHECKS)
    body.insert(next(n for n, part in enumerate(body) if part.text == SCOPE), section)
    rows = ((run.schedule, f"{run.seen:%Y-%m-%d %H:%M} UTC", run.why) for run in missed)
    table(body, "Missed scheduled runs", ("schedule", "noticed", "why"), rows)
    return serialise_page(root)


def concerns(finding: TrackedFinding, drill: str) -> bool:
    """Return whether a finding has failed in a drill, or was closed by it."""
    return drill in (*finding.failed_in, finding.found_by, finding.closed_by)


def _add_findings(section: Element, title: str, findings: Sequence[TrackedFinding]) -> None:
    if findings:
        SubElement(section, "h2").text = title
    for finding in findings:
        name = " on ".join(dict.fromkeys((finding.subject, finding.target)))
        SubElement(section, "h3").text = f"{name}: {finding.state.label}"
        paragraph(section, finding.problem)
        events = [
            text if drill in ("", VERIFY) else f"{text} ({drill})"
            for text, drill in list_events(finding)
        ]
        owner = f"Owner: {finding.owner or 'none'}; due: {finding.due or 'no date'}"
        bullet_list(section, [*events, owner])
