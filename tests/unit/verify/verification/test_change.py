"""The result of a change on a twin is not the site's."""

from dataclasses import replace

import pytest

from blackstart.cli import verify
from blackstart.model.results.verdict import Verdict
from tests.support.verify.scripted_host import finding


def test_change_script_that_fails_in_a_vm_clone_is_no_go_without_affecting_later_runs(
    home, monkeypatch
):
    def boot_twins(*arguments):
        twins = home.boot_twins(*arguments)
        failure = finding("twin_change_boots", Verdict.FAIL, "ssh is lost")
        return replace(twins, findings=(*twins.findings, failure))

    assert home.run("verify --twin").exit_code == 0
    script = home.path / "change.sh"
    script.write_text("true\n")
    with monkeypatch.context() as patch:
        patch.setattr(verify, "boot_twins", boot_twins)
        result = home.run(f"verify --twin --change-script {script}")
    assert (result.exit_code, result.stdout.split()[:2]) == (1, ["NO-GO", "change"])
    assert set(home.views().values()) == {"go"}
    assert not home.needs_attention()
    assert home.run("verify").exit_code == 0


def test_explain_command_succeeds_after_a_change_script_was_tested_in_a_vm_clone(home):
    script = home.path / "change.sh"
    script.write_text("true\n")
    assert "apply the change" in home.run(f"verify --twin --change-script {script}").stdout
    assert home.run("explain 1").exit_code == 0


@pytest.mark.parametrize(("harms", "exit_code"), [("cold-start", 0), ("reboot:nas", 3)])
def test_verify_with_a_change_script_ignores_findings_that_affect_only_cold_starts(
    home, harms, exit_code
):
    script = home.path / "change.sh"
    script.write_text("true\n")
    home.more = [finding("power", Verdict.UNPROVEN, "no BMC", harms=(harms,))]
    assert home.run("verify --twin").exit_code == 3
    assert home.run(f"verify --twin --change-script {script}").exit_code == exit_code
