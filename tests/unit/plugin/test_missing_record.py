"""A site without a record is never reported as one without findings."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.findings import findings
from blackstart.reports.findings.tracked_finding import run_of_verify
from blackstart.reports.findings.update import save_findings
from tests.support.drills.plugin_runner import inventory_text, run
from tests.support.sites.inventories import small_site

DRILL = ("--arm=lab", "-ktest_reboot[a1]")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("options", "has_record"), [(["--plan"], False), (["--unattended"], False), ([], True)]
)
def test_plans_and_refused_drills_are_not_a_record(pytester, options, has_record):
    run(pytester, *DRILL, *options)
    Path("lab.yaml").write_text(inventory_text())
    listing = CliRunner().invoke(findings, ["list", "--inventory=lab.yaml", "--json=list.json"])

    assert listing.exit_code == (0 if has_record else 3)
    assert ("0 open" if has_record else "no record") in listing.output
    assert json.loads(Path("list.json").read_text())["has_record"] is has_record


def test_verify_without_findings_is_a_record(pytester):
    verified = run_of_verify([], datetime.now(UTC))
    save_findings(small_site(), pytester.path / "reports/drills", verified)
    Path("lab.yaml").write_text(inventory_text())
    assert CliRunner().invoke(findings, ["list", "--inventory=lab.yaml"]).exit_code == 0
