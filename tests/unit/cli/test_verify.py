"""``blackstart verify`` as a person types it, on simulated sites; and ``explain``."""

import json
import os
import re
import shutil
import subprocess
from contextlib import chdir
from pathlib import Path
from unittest.mock import patch

import pytest

from blackstart.cli.verify_twin import TwinResults
from blackstart.drills.faults.reboot import reboot
from blackstart.errors import UsageError
from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.files import write_files
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.verify.verification.checks import (
    CHECKS,
    _setup_errors,
    checks_directory,
    describe_own_checks,
    own_checks,
)
from tests import preloaded
from tests.support.common import inline_pytest
from tests.support.drills.harness import Harness
from tests.support.drills.plugin_runner import CONFTEST, inventory_text
from tests.support.paths import ROOT
from tests.support.sites.inventories import small_site
from tests.support.verify.command_line import Home

OWN = 'import pytest\n@pytest.mark.check\ndef test_own():\n    """Own."""\n'


@pytest.fixture
def home(tmp_path: Path) -> Home:
    checks = tmp_path / "checks"
    checks.mkdir()
    checks.joinpath("test_guest_boot.py").write_text(
        ROOT.joinpath("checks/test_guest_boot.py").read_text()
    )
    return Home(tmp_path)


def test_verify_is_go_on_a_healthy_site(home: Home) -> None:
    home.site()
    done = home.verify("--before", "reboot:a1")
    assert done.returncode == 0, done.stderr
    first, *rest = done.stdout.splitlines()
    assert first.startswith("GO        reboot of a1 on lab: 30 checks passed")
    assert first.endswith("; no known cause of failure was found, and nothing was booted")
    assert rest[-1].endswith(": blackstart verify --before reboot:a1 --twin --inventory lab.yaml")
    assert any(line.startswith("downtime ") for line in rest)


@pytest.mark.extended
def test_verify_writes_allure_results_and_keeps_its_exit_code_when_it_cannot(home: Home) -> None:
    home.site()
    assert home.verify("--alluredir", "results").returncode == 0
    assert [*home.path.glob("results/*-result.json")]
    done = home.verify("--alluredir", "lab.yaml/results")
    assert (done.returncode, "cannot write the Allure results" in done.stderr) == (0, True)


@pytest.mark.extended
def test_explain_command_without_an_inventory_uses_the_site_of_the_last_verify(home: Home) -> None:
    home.site()
    home.verify()
    explained = home.run("explain", "1").stdout.splitlines()
    assert explained[-2:] == ["site      lab", "next      blackstart verify --inventory lab.yaml"]


@pytest.mark.extended
def test_checks_directory_of_a_source_checkout_does_not_count_as_user_checks(home: Home) -> None:
    home.path.joinpath("blackstart").mkdir()
    home.path.joinpath("blackstart/checks").symlink_to("../checks")
    with chdir(home.path):
        assert own_checks(checks_directory(CHECKS)) is None


@pytest.mark.extended
def test_go_verdict_says_that_a_vm_copy_of_the_host_was_booted(home: Home) -> None:
    home.site()
    booted = TwinResults(lines=("a twin of a1 was booted",), booted=True)
    with patch("blackstart.cli.verify.boot_twins", return_value=booted):
        first, *rest = home.verify("--before", "reboot:a1", "--twin").stdout.splitlines()
    assert first.startswith("GO ")
    assert first.endswith(
        "was found, and a VM copy of the host was booted (hardware is not tested)"
    )
    assert "--twin" not in "".join(rest)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("arguments", "upgrade"),
    [
        ("--before upgrade --twin --release trixie", True),
        ("--after upgrade --twin", False),
    ],
)
def test_twin_is_upgraded_only_with_before_upgrade(
    home: Home, arguments: str, upgrade: bool
) -> None:
    home.site()
    failure = Finding(
        check="twin_upgrade_boots",
        target="a1",
        verdict=Verdict.FAIL,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim="The upgraded twin boots.",
    )
    with patch("blackstart.cli.verify.boot_twins", return_value=TwinResults((failure,))) as boot:
        output = " ".join(home.verify(*arguments.split()).stdout.split())
    assert boot.call_args.args[0].upgrade is upgrade
    assert (arguments in output) is upgrade  # a run without the twin could say GO


CHANGED = """
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.services import ServiceWithChangedFiles
from blackstart.model.values.observed import Observed, unknown_record

@pytest.fixture(scope="session")
def host_boot_facts():
    facts = unknown_record(HostBootFacts, "ssh", "denied")
    web = ServiceWithChangedFiles(unit="nginx.service", files=("/etc/nginx/nginx.conf",))
    services = Observed(value=(web,), source="ssh")
    changed = facts.model_copy(update={"services_changed_since_start": services})
    return {"a1": changed, "box": facts, "a2": changed}
"""


@pytest.mark.extended
def test_go_verdict_lists_services_whose_config_files_changed_after_they_started(
    home: Home,
) -> None:
    home.site()
    with home.path.joinpath("conftest.py").open("a") as conftest:
        conftest.write(CHANGED)
    go, changed, *_ = home.verify("--before", "reboot:a1").stdout.splitlines()
    assert go.startswith("GO ")
    assert changed == "services  changed since they last started, so untested: nginx.service [a1]"
    everything = home.verify("--before", "reboot:a1", "--all", "--json", "out.json").stdout
    assert (
        "nginx.service [a1]: /etc/nginx/nginx.conf\n"
        "services  could not check for changed services on box\n" in everything
    )
    assert json.loads(home.path.joinpath("out.json").read_text())["changed_services"] == {
        "a1": [{"unit": "nginx.service", "files": ["/etc/nginx/nginx.conf"]}],
        "box": None,
    }


@pytest.mark.extended
def test_verify_forecasts_downtime_from_earlier_drills(home: Home) -> None:
    home.site()
    harness = Harness(home.path / "reports", SimulatedSiteState(small_site()))
    harness.run(reboot("a1"))
    write_files(harness.drills / "one", pictures=False)
    done = home.verify("--before", "reboot:a1", "--json", "out.json")
    expected = r"all 5 affected hosts and services expected back after \S+ to \S+"
    assert re.search(rf"\ndowntime  {expected} \(based on drills\)\n", done.stdout)
    assert "\nlongest   " in done.stdout
    returns = json.loads((home.path / "out.json").read_text())["outage"]["forecast"]["returns"]
    assert {"node/a1", "dns/dns1", "service/web"} <= {it["subject"] for it in returns if it["back"]}


@pytest.mark.extended
def test_crash_in_the_downtime_forecast_does_not_change_the_verify_verdict(home: Home) -> None:
    home.site()
    with home.path.joinpath("conftest.py").open("a") as conftest:
        conftest.write(
            "import blackstart.predict.forecast.collect as f\nf.forecast = lambda *_: 1/0\n"
        )
    done = home.verify("--before", "reboot:a1")
    assert (done.returncode, done.stdout[:2]) == (0, "GO")
    assert "no forecast could be made (ZeroDivisionError" in done.stdout
    assert "will go down: a1, dns1, box" in done.stdout


def test_verify_is_no_go_for_a_guest_without_onboot_and_prints_evidence_and_fix(home: Home) -> None:
    home.site("not_onboot=frozenset({'box'})")
    done = home.verify("--before", "reboot:a1")
    assert done.returncode == 1
    assert done.stdout.startswith("NO-GO")
    assert "no known cause" not in done.stdout
    assert "--twin" not in done.stdout
    assert "#1 guest_starts_with_its_node [box]: box would stay off" in done.stdout
    assert "fix: qm set 102 --onboot 1" in done.stdout
    elsewhere = home.verify("--before", "reboot:a2")
    assert (elsewhere.returncode, elsewhere.stdout[:2]) == (0, "GO")
    assert "unrelated 1 other finding with no effect on this operation" in elsewhere.stdout


def test_verify_json_contains_the_decision_and_finding_details(home: Home) -> None:
    home.site("not_onboot=frozenset({'box'})")
    document = home.document()
    assert document["decision"] == "no-go"
    (wrong,) = (item for item in document["findings"] if item["verdict"] == "fail")
    assert {
        **{"check": "guest_starts_with_its_node", "target": "box", "severity": "critical"},
        **{"blocks_boot": True, "incident": "2026-04-13-nas-mounts-after-power-loss"},
        **{"fix": "qm set 102 --onboot 1", "number": 1},
    }.items() <= wrong.items()
    assert wrong["evidence"]


@pytest.mark.extended
def test_unreadable_guest_makes_verify_unproven_only_for_a_reboot_of_its_own_node(
    home: Home,
) -> None:
    home.site("unreadable=frozenset({'box'})")
    done = home.verify("--before", "reboot:a1")
    assert (done.returncode, done.stdout.split()[0]) == (3, "UNPROVEN")
    assert home.verify("--before", "reboot:a2").returncode == 0


@pytest.mark.extended
def test_verify_reports_findings_that_are_new_since_the_last_run(home: Home) -> None:
    home.site()
    assert "first run" in home.verify().stdout
    home.site("not_onboot=frozenset({'box'})")
    news = "history   new findings since the last run: guest_starts_with_its_node [box]"
    assert news in home.verify().stdout
    assert "history   no new findings since the last run" in home.verify().stdout
    assert (home.path / "reports/verify/history/lab.json").exists()


@pytest.mark.extended
def test_verify_lists_an_accepted_failure_and_fails_again_once_the_acceptance_expires(
    home: Home,
) -> None:
    document = json.loads(inventory_text())
    entry = {"check": "guest_starts_with_its_node", "target": "box", "reason": "on loan"}
    document["accept"] = [{**entry, "until": "2099-12-31"}]
    home.site("not_onboot=frozenset({'box'})", json.dumps(document))
    done = home.verify()
    assert done.returncode == 0
    assert "accepted  guest_starts_with_its_node [box] (until 2099-12-31: on loan)" in done.stdout
    assert "no known cause of failure was found besides the accepted findings" in done.stdout
    document["accept"] = [{**entry, "until": "2020-12-31"}]
    home.site("not_onboot=frozenset({'box'})", json.dumps(document))
    late = home.verify()
    assert late.returncode == 1
    assert "acceptance_has_not_expired [box]" in late.stdout


@pytest.mark.extended
def test_verify_prints_a_problem_past_its_due_date_as_overdue_until_its_check_passes(
    home: Home,
) -> None:
    home.site("not_onboot=frozenset({'box'})")
    home.verify()
    known = json.loads(home.path.joinpath("reports/findings/lab.json").read_text())
    (found,) = (TrackedFinding.model_validate_json(json.dumps(it)) for it in known["findings"])
    given = ["assign", "anna", found.id, "--due", "2026-01-31", "--inventory", "lab.yaml"]
    assert home.run("findings", *given).returncode == 0
    line = "overdue   guest_starts_with_its_node [box]: anna, due 2026-01-31"
    assert line in home.verify().stdout.splitlines()
    home.site()
    assert "\noverdue" not in home.verify().stdout


def test_explain_command_prints_details_of_a_numbered_result_and_rejects_an_unknown_number(
    home: Home,
) -> None:
    home.site("not_onboot=frozenset({'box'})")
    home.verify()
    done = home.run("explain", "--inventory", "lab.yaml", "1")
    assert done.returncode == 0
    for word in (
        "FAIL",
        "check",
        "problem",
        "evidence",
        "fix",
        "assumes",
        "undo",
        "incident",
        "impact",
    ):
        assert any(line.startswith(word) for line in done.stdout.splitlines()), word
    missing = home.run("explain", "--inventory", "lab.yaml", "999")
    start, _, last = missing.stderr.rpartition(" ")
    assert (missing.returncode, start) == (
        2,
        "blackstart: there is no finding 999; the latest verify of lab has 1 to",
    )
    around_last = (str(int(last) + it) for it in (0, 1))
    codes = [home.run("explain", "--inventory", "lab.yaml", it).returncode for it in around_last]
    assert codes == [0, 2]


@pytest.mark.extended
def test_verify_is_unproven_when_a_check_crashes(home: Home) -> None:
    home.site()
    home.path.joinpath("checks/test_own.py").write_text(
        "import pytest\n@pytest.mark.check\ndef test_own():\n    '''Own.'''\n    1 / 0\n"
    )
    done = home.verify()
    assert done.returncode == 3
    assert "own [lab]: the check crashed: ZeroDivisionError" in done.stdout


@pytest.mark.extended
def test_verify_is_unproven_when_pytest_exits_early(home: Home) -> None:
    home.site()
    home.path.joinpath("checks/test_an_early_one.py").write_text(
        "import pytest\n@pytest.mark.check\ndef test_own():\n"
        '    """Own."""\n    pytest.exit(\'enough\', returncode=0)\n'
    )
    done = home.verify()
    assert (done.returncode, "pytest did not run all checks" in done.stderr) == (3, True), (
        done.stdout
    )


@pytest.mark.extended
def test_verify_is_unproven_when_checks_are_deselected(
    home: Home, monkeypatch: pytest.MonkeyPatch
) -> None:
    home.site("not_onboot=frozenset({'box'})")
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k uefi")
    done = home.verify()
    assert (done.returncode, "deselected" in done.stderr) == (3, True), done.stdout


@pytest.mark.extended
@pytest.mark.parametrize("text", ["", "[]", "{}", '{"findings": 1}'])
def test_explain_command_exits_2_for_a_damaged_verify_result_file(home: Home, text: str) -> None:
    kept = home.path / "reports/verify/lab.json"
    kept.parent.mkdir(parents=True)
    kept.write_text(text)
    home.site()
    done = home.run("explain", "--inventory", "lab.yaml", "1")
    assert (done.returncode, "lab.json is damaged" in done.stderr) == (2, True), done.stderr
    assert done.stderr.endswith("; delete it and verify again\n")


@pytest.mark.extended
@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--before", "reboot:zz"), "there is no node 'zz'; write reboot: and one of a1, a2"),
        (("--before", "lunch"), "'lunch' is not a known operation"),
    ],
)
def test_verify_before_option_with_an_unknown_node_or_operation_is_a_usage_error(
    home: Home, words: tuple[str, ...], said: str
) -> None:
    home.site()
    done = home.verify(*words)
    assert (done.returncode, said in done.stderr) == (2, True)


@pytest.mark.extended
def test_check_declared_not_applicable_is_shown_and_does_not_block(home: Home) -> None:
    entry = {
        "check": "guest_starts_with_its_node",
        "targets": ["box"],
        "reason": "somebody starts it by hand",
    }
    document = json.loads(inventory_text()) | {"not_applicable": [entry]}
    home.site("not_onboot=frozenset({'box'})", json.dumps(document))
    done = home.verify()
    assert done.returncode == 0, done.stdout + done.stderr
    line = "n/a       guest_starts_with_its_node [box]: somebody starts it by hand"
    assert line in done.stdout.splitlines()


@pytest.mark.extended
def test_local_checks_directory_is_used_when_it_exists_and_the_built_in_one_otherwise(
    tmp_path: Path,
) -> None:
    own, shipped = tmp_path / "checks", ROOT / "checks"
    assert checks_directory((own, *CHECKS[1:])).resolve() == shipped
    own.mkdir()
    assert checks_directory((own, *CHECKS[1:])) == own


@pytest.mark.extended
def test_verify_still_runs_built_in_checks_when_user_checks_have_the_same_names(home: Home) -> None:
    """Neither a check in a file of the same name, nor an old copy, nor settings of pytest."""
    home.path.joinpath("checks/test_last_boot.py").write_text(OWN)
    home.site()
    home.path.joinpath("conftest.py").write_text(CONFTEST.format(lies=""))
    home.path.joinpath("pytest.ini").write_text("[pytest]\naddopts = --shipped=none\n")
    document = home.document("--all", "--before", "upgrade")  # the act that has every check
    asked = {item["check"] for item in document["findings"]}
    written = "\n".join(path.read_text() for path in ROOT.glob("checks/test_*.py"))
    assert asked > set(re.findall(r"^def test_(\w+)", written, re.MULTILINE))
    (own,) = (item for item in document["findings"] if item["check"] == "own")
    assert own["own"] == "checks/test_last_boot.py"
    keys = [(item["check"], item["target"]) for item in document["findings"]]
    assert len(keys) == len(set(keys)), "the copy of test_guest_boot.py is not counted again"
    assert document["own_checks"] is None


@pytest.mark.extended
def test_verify_says_that_user_checks_ran_and_names_those_that_duplicate_built_in_ones() -> None:
    shipped = Finding(
        check="starts",
        target="a1",
        verdict=Verdict.PASS,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim="It starts.",
    )
    own = shipped.model_copy(update={"check": "own", "own": "checks/test_own.py"})
    copied = shipped.model_copy(update={"own": "checks/test_old.py"})
    assert (
        describe_own_checks([shipped, own])
        == "ran the built-in checks and yours in checks/ (1 result)"
    )
    assert describe_own_checks([shipped, own, copied]).endswith(
        "can be deleted (checks/test_old.py)"
    )


@pytest.mark.extended
def test_verify_with_only_user_checks_is_unproven_even_when_they_pass(home: Home) -> None:
    own = home.path / "checks"
    own.joinpath("test_guest_boot.py").unlink()
    own.joinpath("test_own.py").write_text(OWN)
    elsewhere = {"check": "clock_is_in_sync", "targets": ["a1"], "reason": "it has none"}
    document = json.loads(inventory_text()) | {"not_applicable": [elsewhere]}
    home.site("not_onboot=frozenset({'box'})", json.dumps(document))  # which they do not look for
    done = home.verify("--json", "out.json", "--only-own")
    assert done.returncode == 3
    assert done.stdout.startswith("UNPROVEN  any reboot or cold start on lab: 1 check passed\n")
    line = f"checks    only your checks in {own} ran, so the result is at best UNPROVEN"
    assert line in done.stdout.splitlines()
    assert "next      blackstart verify --inventory lab.yaml" in done.stdout.splitlines()
    told = json.loads(home.path.joinpath("out.json").read_text())
    assert (told["decision"], told["own_checks"]) == ("unproven", str(own))
    explained = home.run("explain", "--inventory", "lab.yaml", "1").stdout
    assert "own [lab]" in explained
    assert "file      checks/test_own.py" in explained.splitlines()
    assert not home.path.joinpath("reports/verify/lab.json").exists(), "the site's own decision"


@pytest.mark.extended
def test_verify_only_own_option_is_a_usage_error_when_there_are_no_user_checks(home: Home) -> None:
    shutil.rmtree(home.path / "checks")
    home.site()
    done = home.verify("--only-own")
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    assert "--only-own needs your own checks" in done.stderr


def test_verify_runs_a_user_test_without_the_check_marker_and_reports_its_failure(
    home: Home,
) -> None:
    home.site()
    home.path.joinpath("checks/test_own.py").write_text(
        "def test_the_lamp_is_on():\n    assert 0, 'it is off'\n"
    )
    done = home.verify()
    assert done.returncode == 1
    assert "#1 the_lamp_is_on [lab]: it is off" in done.stdout


@pytest.mark.extended
def test_verify_names_a_check_file_that_fails_to_import_together_with_the_error(home: Home) -> None:
    home.site()
    home.path.joinpath("checks/test_own.py").write_text("import pytest\nimport no_such_module\n")
    home.path.joinpath("checks/test_typo.py").write_text("def test_own(:\n")
    done = home.verify()
    assert done.returncode == 2
    remedy = "correct the file, or remove it from checks/\n"
    missing = "ModuleNotFoundError: No module named 'no_such_module'"
    assert done.stderr == (
        f"blackstart: checks/test_own.py:2: {missing}; {remedy}"
        f"checks/test_typo.py:1: SyntaxError: invalid syntax; {remedy}"
    )


@pytest.mark.extended
def test_built_in_checks_directory_does_not_count_as_user_checks() -> None:
    assert [own_checks(directory) for directory in CHECKS[1:]] == [None]


@pytest.mark.extended
def test_checks_directory_in_the_package_is_a_link_to_the_one_in_the_repository() -> None:
    """The package links to them, and the wheel has what the link leads to."""
    assert CHECKS[1].resolve() == ROOT / "checks"


@pytest.mark.integration
def test_installed_package_runs_its_checks_without_a_checkout(home: Home, tmp_path: Path) -> None:
    """From an empty folder, and without any conftest.py from above the installation."""
    installed = tmp_path / "site-packages" / "blackstart"
    compiled = shutil.ignore_patterns("__pycache__")
    shutil.copytree(ROOT / "blackstart", installed, ignore=compiled)
    shutil.rmtree(installed / "checks")
    home.site()
    home.path.joinpath("checks").rename(installed / "checks")
    home.path.joinpath("conftest.py").rename(installed / "checks" / "conftest.py")
    home.path.joinpath("lab.yaml").rename(tmp_path / "site.yaml")
    for directory in (tmp_path, installed.parent):
        (directory / "conftest.py").write_text("raise SystemExit('a foreign conftest.py ran')")
    empty = tmp_path / "empty"
    empty.mkdir()
    done = Home(empty, installed.parent).run_apart("verify", "--inventory", "../site.yaml")
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.startswith("GO        any reboot or cold start on lab: 28 checks passed")
    assert "\nchecks " not in done.stdout


@pytest.mark.extended
def test_missing_checks_directory_is_a_usage_error(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="no checks/ directory was found"):
        checks_directory((tmp_path / "checks", tmp_path / "elsewhere"))


REFERENCE = """
from blackstart.errors import UsageError
from blackstart.model.results.finding import FindingImpact, Finding, Severity
from blackstart.model.results.verdict import Verdict

@pytest.fixture(scope="session")
def site(inventory):
    raise UsageError("env:NO_SUCH is not set; export the environment variable NO_SUCH")
"""


@pytest.mark.extended
def test_setup_error_shared_by_all_checks_is_printed_once(home: Home) -> None:
    home.site()
    with home.path.joinpath("conftest.py").open("a") as conftest:
        conftest.write(REFERENCE)
    done = home.verify()
    assert done.returncode == 2
    assert done.stderr == (
        "blackstart: env:NO_SUCH is not set; export the environment variable NO_SUCH\n"
    )


@pytest.mark.extended
def test_setup_errors_are_deduplicated_for_test_names_of_any_length() -> None:
    """pytest fills up to the width of the screen, so that a long name leaves a single line."""
    names = ["test_short", "test_somebody_can_log_in_when_a_mount_fails[store-local]"]
    heads = [f" ERROR at setup of {name} ".center(80, "_") for name in names]
    said = "\n".join(f"{head}\nwrong; do this\nand that" for head in heads)
    assert _setup_errors(f"{said}\n=== short test summary info ===") == "wrong; do this\nand that"


@pytest.mark.extended
def test_verify_with_json_on_stdout_prints_its_summary_on_stderr(home: Home) -> None:
    home.site()
    done = home.verify("--json", "-")
    assert json.loads(done.stdout)["decision"] == "go"
    assert done.stderr.startswith("GO")
    assert not home.path.joinpath("-").exists()


@pytest.mark.extended
def test_verify_writes_json_even_when_the_reports_directory_is_unusable(home: Home) -> None:
    home.site()
    home.path.joinpath("reports").write_text("a file, where a directory is to be made")
    done = home.verify("--json", "out.json")
    assert (done.returncode, done.stdout[:8], done.stderr.count("\n")) == (2, "UNPROVEN", 1)
    document = json.loads(home.path.joinpath("out.json").read_text())
    assert document["findings"][0]["check"] == "record_is_readable"


@pytest.mark.extended
def test_verify_saves_its_result_when_the_json_file_is_unwritable(home: Home) -> None:
    home.site()
    done = home.verify("--json", "missing/out.json")
    assert (done.returncode, done.stdout[:2], done.stderr.count("\n")) == (2, "GO", 1)
    assert home.path.joinpath("reports/verify/lab.json").exists()


@pytest.mark.extended
def test_verify_saves_its_result_when_stdout_is_a_closed_pipe(home: Home) -> None:
    home.site("not_onboot=frozenset({'box'})")
    reading, writing = os.pipe()
    os.close(reading)
    with os.fdopen(writing, "wb") as pipe:
        words = [preloaded.executable(), "-m", "blackstart", "verify", "--inventory", "lab.yaml"]
        place = {"cwd": home.path, "env": home.environment()}
        subprocess.run(words, stdout=pipe, timeout=inline_pytest.BOUND_S, check=False, **place)
    assert "box would stay off" in home.run("explain", "--inventory", "lab.yaml", "1").stdout


TOO_FEW_VOTES = """
import pytest
from blackstart.checking import expect
@pytest.mark.check
@pytest.mark.claim(severity="critical", breaks="redundancy", harms=("cold-start",))
def test_votes(hypervisor):
    "As on a cluster of two."
    expect(False, "one vote is left", evidence="votes", fix="add one")
"""


@pytest.mark.extended
def test_verify_suggests_checking_a_single_reboot_when_only_a_cold_start_would_fail(
    home: Home,
) -> None:
    home.site()
    home.path.joinpath("checks/test_votes.py").write_text(TOO_FEW_VOTES)
    done = home.verify()
    assert done.stdout.startswith(
        "NO-GO     any reboot or cold start on lab: 2 blockers (cold start only)"
    ), done.stdout
    assert done.stdout.endswith("verify --inventory lab.yaml --before reboot:a1\n")


DUE = """
import pytest
@pytest.mark.check
def test_what_is_due(pending_upgrades):
    pass
"""


@pytest.mark.extended
def test_pending_package_upgrades_are_checked_before_an_upgrade_but_not_after_it(
    home: Home,
) -> None:
    home.site()
    home.path.joinpath("checks/test_due.py").write_text(DUE)
    planned = home.document("--before", "upgrade")
    assert {turn["node"] for turn in planned["upgrade"]["order"]} <= planned["due"].keys()
    assert "what_is_due" in {item["check"] for item in planned["findings"]}
    compared = home.document("--after", "upgrade")
    assert (compared["decision"], "due" in compared) == ("unproven", False)
    assert "what_is_due" not in {item["check"] for item in compared["findings"]}


TWO_FAILURES = """
from blackstart.checking import expect
def test_own():
    expect(False, "a is off", evidence="", fix="", items=["a"])
    expect(False, "b is off", evidence="", fix="", items=["b"])
"""


@pytest.mark.extended
def test_user_check_run_from_another_directory_fails_on_an_item_that_was_not_accepted(
    home: Home, tmp_path_factory: pytest.TempPathFactory
) -> None:
    entry = {"check": "own", "target": "lab", "item": "a", "reason": "x", "until": "2999-01-01"}
    home.site(inventory=json.dumps(json.loads(inventory_text()) | {"accept": [entry]}))
    home.path.joinpath("checks/test_own.py").write_text(TWO_FAILURES)
    elsewhere = Home(tmp_path_factory.mktemp("elsewhere"))
    done = elsewhere.run("verify", f"--inventory={home.path / 'lab.yaml'}")
    assert (done.returncode, "b is off" in done.stdout) == (1, True), done.stdout + done.stderr
    assert home.path.joinpath("reports/verify/lab.json").exists()
    assert not [*elsewhere.path.iterdir()]
