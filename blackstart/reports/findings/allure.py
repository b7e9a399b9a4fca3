"""Write the findings of ``verify`` as Allure results, one for each check and target."""

import uuid
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from pathlib import Path

from allure_commons.model2 import Attachment, Label, Status, StatusDetails, TestResult
from allure_commons.types import LabelType
from allure_commons.utils import md5

from blackstart.model.repairs.display import fix_fields
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.allure_logger import MaskingFileLogger
from blackstart.reports.drill.allure_results import STATUS


def write_findings(
    findings: Iterable[Finding],
    site: str,
    taken_at: datetime,
    directory: Path,
    screenshots: Mapping[str, Path],
) -> None:
    """Add a result for each finding to an Allure results directory. Raises ``OSError``.

    Args:
        screenshots: By host, the screen of a twin that got stuck. It is attached to each finding
            whose evidence names it.
    """
    logger = MaskingFileLogger(str(directory))
    by_key: dict[tuple[str, str], list[Finding]] = {}
    for finding in findings:
        by_key.setdefault(finding.key, []).append(finding)
    for (check, target), same in by_key.items():
        # Allure would show several results of one check and target as retries of the last.
        same.sort(key=lambda it: (it.verdict is not Verdict.FAIL, it.verdict is Verdict.PASS))
        worst = same[0]
        result = TestResult(uuid=str(uuid.uuid4()), name=f"{target}: {worst.claim}")
        result.fullName = f"verify.{site}#{check}[{target}]"
        result.historyId = result.testCaseId = md5(result.fullName)
        result.start = result.stop = round(taken_at.timestamp() * 1000)
        result.status = Status.SKIPPED if worst.not_applicable else STATUS[worst.verdict]
        result.statusDetails = StatusDetails(
            message="\n".join(filter(None, (it.problem or it.not_applicable for it in same))),
            trace="\n".join(line for it in same for line in _details(it)),
        )
        result.labels = [
            Label(name=LabelType.PARENT_SUITE, value=f"verify {site}"),
            Label(name=LabelType.SUITE, value=target),
            Label(name=LabelType.TAG, value=check),
        ]
        result.titlePath = [f"verify {site}", target]
        image = screenshots.get(target)
        if image is not None and any(str(image) in line for it in same for line in it.evidence):
            source = f"{uuid.uuid4()}-attachment.png"
            logger.report_attached_file(str(image), source)
            result.attachments = [Attachment(name="Screen", source=source, type="image/png")]
        logger.report_result(result)


def _details(finding: Finding) -> Iterator[str]:
    yield from finding.evidence
    if finding.fix:
        yield from (f"{label}: {text}" for label, text in fix_fields(finding.fix, detailed=True))
