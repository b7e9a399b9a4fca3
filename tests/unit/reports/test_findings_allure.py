"""The findings of verify as Allure results."""

from datetime import UTC, datetime

from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.allure_results import results_in
from blackstart.reports.findings.allure import write_findings


def finding(check, verdict, **more):
    kind = {"severity": Severity.CRITICAL, "breaks": FindingImpact.BOOT}
    return Finding(check=check, target="nas", verdict=verdict, claim=check, **kind, **more)


def test_allure_report_shows_the_worst_result_of_each_check_with_evidence_and_screenshot(tmp_path):
    image = tmp_path / "nas.png"
    image.write_bytes(b"\x89PNG")
    findings = [
        finding("boots", Verdict.UNPROVEN, problem="too slow"),
        finding("boots", Verdict.FAIL, problem="panic", evidence=(f"screen: {image}",), fix="redo"),
        finding("mounts", Verdict.PASS),
        finding("zfs", Verdict.PASS, not_applicable="no pool"),
        finding("ports", Verdict.UNPROVEN, problem="no login"),
    ]
    write_findings(findings, "home", datetime.now(UTC), tmp_path / "results", {"nas": image})
    results = {it["name"].removeprefix("nas: "): it for it in results_in(tmp_path / "results")}
    assert {name: it["status"] for name, it in results.items()} == {
        "boots": "failed",
        "mounts": "passed",
        "zfs": "skipped",
        "ports": "broken",
    }
    assert results["boots"]["statusDetails"] == {
        "message": "panic\ntoo slow",
        "trace": f"screen: {image}\ninspect: redo",
    }
    (attached,) = (it for result in results.values() for it in result.get("attachments", ()))
    assert (tmp_path / "results" / attached["source"]).read_bytes() == b"\x89PNG"
