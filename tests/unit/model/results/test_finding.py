"""Findings that an earlier version stored get the fields that it did not have."""

import pytest

from blackstart.model.results.finding import Finding, FindingOrigin

STORED = {
    "check": "twin_runs_units",
    "target": "nas",
    "verdict": "fail",
    "severity": "critical",
    "breaks": "boot",
    "claim": "Every unit runs.",
    "problem": "app.service has failed",
    "evidence": ["ssh nas", "if it is intended, add to `tolerate:` the path 'units/app.service'"],
}


def test_old_finding_gets_its_origin_path_and_services_from_its_text():
    finding = Finding.model_validate(STORED)
    assert finding.origin is FindingOrigin.TWIN
    assert (finding.path, finding.services) == ("units/app.service", ("app.service",))


@pytest.mark.parametrize("fields", [{"origin": FindingOrigin.CHECK}, {"own": "checks/test_own.py"}])
def test_no_fields_are_derived_for_a_current_finding_or_a_custom_check(fields):
    finding = Finding.model_validate(STORED | fields)
    assert (finding.origin, finding.path, finding.services) == (FindingOrigin.CHECK, None, ())
