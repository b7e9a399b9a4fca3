"""Nothing in the user's directory, settings or plugins removes a shipped check unnoticed."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from blackstart.runtime.invocation import pytest_command
from blackstart.ui import progress
from blackstart.verify.verification.checks import CHECKS, _pytest_settings
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import CONFTEST
from tests.support.verify.command_line import Home

STAYS_OFF = "guest_starts_with_its_node"
"""The shipped check that fails for the guest ``box`` on the site of these tests."""
ONE_FILE = """
import pathlib, blackstart.plugin.accounting, blackstart.runtime.shipped
glob = pathlib.Path.glob
def few(self, pattern):  # there are hundreds, which have tests of their own
    ours = self == blackstart.runtime.shipped.PACKAGE / "checks"
    return glob(self, "test_guest_boot.py" if ours else pattern)
pathlib.Path.glob = few
"""
IS_IT = f"'{STAYS_OFF}[box]' in item.name"
SUPPRESSING = {
    "removes all": "def pytest_collection_modifyitems(items):\n"
    "    items[:] = [it for it in items if 'blackstart' not in it.nodeid]",
    "removes one target": "def pytest_collection_modifyitems(items):\n"
    f"    items[:] = [item for item in items if not {IS_IT}]",
    "marks skip": "def pytest_collection_modifyitems(items):\n"
    f"    [item.add_marker(pytest.mark.skip('later')) for item in items if {IS_IT}]",
    "marks xfail": "def pytest_collection_modifyitems(items):\n"
    f"    [item.add_marker(pytest.mark.xfail(run=False)) for item in items if {IS_IT}]",
    "skips in a fixture": "@pytest.fixture(autouse=True)\ndef later(request):\n"
    f"    if '{STAYS_OFF}' in request.node.name: pytest.skip()",
    "does not call": "@pytest.hookimpl(tryfirst=True)\ndef pytest_pyfunc_call(): return True",
    "does not collect": "@pytest.hookimpl(wrapper=True)\ndef pytest_pycollect_makeitem(name):\n"
    f"    made = yield\n    return [] if '{STAYS_OFF}' in name else made",
    "sets an option": "def pytest_configure(config): config.option.shipped = 'none'",
}
HIDING = {
    "swallows the error": "@pytest.hookimpl(wrapper=True)\ndef pytest_runtest_call():\n"
    "    try: return (yield)\n    except Exception: return []",
    "replaces the function": "def pytest_collection_modifyitems(items):\n"
    "    for item in items: item.obj = lambda **_: None",
}
REGISTER = """
class Plugin:
    pass
def pytest_sessionstart(session):
    plugin = Plugin()
    vars(plugin).update({name: it for name, it in HOOKS.items() if name.startswith("pytest_")})
    session.config.pluginmanager.register(plugin)
"""


@pytest.fixture
def home(tmp_path: Path) -> Home:
    """A site on which only a shipped check fails, and a check of the user's that passes."""
    home = Home(tmp_path)
    home.site()
    site = CONFTEST.format(lies="not_onboot=frozenset({'box'})")
    (tmp_path / "conftest.py").write_text(site + ONE_FILE)
    (tmp_path / "checks").mkdir()
    (tmp_path / "checks/test_own.py").write_text("def test_own(): pass\ndef check_own(): pass\n")
    return home


def with_hooks(home: Home, code: str) -> None:
    """Add code to conftest.py. Hooks for single items become a plugin, which sees every item."""
    if any(word in code for word in ("pyfunc_call", "makeitem", "runtest_call")):
        code = f"HOOKS = {{'pytest': pytest}}\nexec({code!r}, HOOKS)\n{REGISTER}"
    with (home.path / "conftest.py").open("a") as conftest:
        conftest.write(f"\n{code}\n")


def verdicts(home: Home, *words: str) -> tuple[int, dict[tuple[str, str], str], str]:
    done = home.verify("--json", "out.json", *words)
    assert (home.path / "out.json").exists(), done.stderr
    findings = json.loads((home.path / "out.json").read_text())["findings"]
    found = {(it["check"], it["target"]): it["verdict"] for it in findings}
    return done.returncode, found, done.stdout


@pytest.mark.extended
@pytest.mark.parametrize(
    ("settings", "own"),
    [
        ("python_functions = check_*", "check_own"),
        ("python_files = test_own.py\npython_classes = *\nnorecursedirs = *", "own"),
        ("addopts = -x --lf --pdb --color=yes --ignore-glob=*guest* -m 'not slow'", "own"),
        ("addopts = -n 2", "own"),
    ],
)
def test_built_in_and_user_checks_both_run_despite_custom_pytest_collection_settings(
    home, monkeypatch, settings, own
):
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p no:hypothesispytest")
    (home.path / "pytest.ini").write_text(f"[pytest]\n{settings}\n")
    code, found, _ = verdicts(home)
    assert (code, found[STAYS_OFF, "box"], found[own, "lab"]) == (1, "fail", "pass")
    assert "unproven" not in found.values()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("how", SUPPRESSING)
def test_verify_is_unproven_when_a_user_hook_keeps_a_built_in_check_from_running(home, how):
    with_hooks(home, SUPPRESSING[how])
    code, found, output = verdicts(home, "--before", "reboot:a2")
    assert code == 3
    assert "unproven" in {verdict for (check, _), verdict in found.items() if check == STAYS_OFF}
    assert "kept shipped checks from running" in output


@pytest.mark.extended
@pytest.mark.parametrize("how", HIDING)
def test_user_pytest_hook_cannot_turn_a_failing_built_in_check_into_a_pass(home, how):
    with_hooks(home, HIDING[how])
    code, found, _ = verdicts(home)
    assert (code, found[STAYS_OFF, "box"]) == (1, "fail")


@pytest.mark.extended
@pytest.mark.parametrize(
    "options", ["-k own", "--co", "--setup-only", "-p no:blackstart-own", "-p no:blackstart"]
)
def test_verify_is_unproven_when_pytest_addopts_keeps_checks_from_running(
    home, monkeypatch, options
):
    monkeypatch.setenv("PYTEST_ADDOPTS", " ".join((*inline_pytest.UNUSED, options)))
    assert home.verify().returncode == 3


def test_verify_runs_no_scenario(home):
    scenario = (
        "import pathlib, pytest\n"
        "@pytest.mark.drill(fault='reboot', budget='5m')\n"
        "def test_drill(drill): pathlib.Path('touched').touch()\n"
    )
    (home.path / "checks/test_misplaced.py").write_text(scenario)
    (home.path / "test_added.py").write_text(scenario)
    (home.path / "pytest.ini").write_text("[pytest]\naddopts = --arm=lab test_added.py\n")
    assert home.verify().returncode == 1
    assert not (home.path / "touched").exists()


@pytest.mark.extended
def test_syntax_error_in_a_user_check_exits_2_despite_continue_on_collection_errors(home):
    (home.path / "pytest.ini").write_text("[pytest]\naddopts = --continue-on-collection-errors\n")
    (home.path / "checks/test_typo.py").write_text("def test_own(:\n")
    done = home.verify()
    assert (done.returncode, "test_typo.py:1" in done.stderr) == (2, True)


@pytest.mark.extended
def test_plain_pytest_is_unproven_when_a_hook_removes_shipped_checks(home, pytester):
    with_hooks(home, SUPPRESSING["removes all"])
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(home.path)
        result = inline_pytest.run_forked(pytester, "checks", "--inventory", "lab.yaml")
    assert result.ret == 3
    assert "kept shipped checks from running" in result.stdout.str()


@pytest.mark.integration
def test_python_files_in_the_working_directory_do_not_shadow_modules_that_verify_imports(home):
    for name in ("secrets", "typing", "json", "pytest", "click", "statistics", "checks/ipaddress"):
        (home.path / f"{name}.py").write_text("open('shadowed', 'a').write(__name__)\n")
    (home.path / "helper.py").write_text("ANSWER = 42\n")
    (home.path / "checks/test_helped.py").write_text(
        "import helper, secrets\ndef test_helped(): assert helper.ANSWER and secrets.token_hex()\n"
    )
    done = home.run_apart("verify", "--inventory", "lab.yaml", "--all")
    assert "shadowed" not in os.listdir(home.path)  # noqa: PTH208
    assert (done.returncode, "helped" in done.stdout) == (1, False), done.stdout + done.stderr


@pytest.mark.extended
def test_slow_verify_prints_the_name_of_the_running_check_on_stderr(home, monkeypatch):
    monkeypatch.setattr(progress, "LINE_S", 0.05)
    (home.path / "checks/test_slow.py").write_text("import time\ndef test_slow(): time.sleep(1)\n")
    done = home.run("verify", "--inventory", "lab.yaml")
    # The owner's other check is named too if a poll happens to see it.
    assert done.stderr.replace("running test_own", "").count("blackstart: running test_") == 1
    assert "blackstart: running test_slow (" in done.stderr
    assert done.stdout.startswith("NO-GO")


def test_verify_timeout_exits_3_and_names_the_step_that_was_running(home, monkeypatch):
    monkeypatch.setattr("blackstart.verify.verification.checks.BOUND_S", 0.001)
    done = home.verify()
    assert (done.returncode, done.stderr.endswith(", while loading checks\n")) == (3, True)


@pytest.mark.extended
def test_strict_ini_file_may_name_the_plugins_that_verify_leaves_out(tmp_path, monkeypatch):
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    settings = "[pytest]\nstrict = true\nlog_cli = true\nrequired_plugins = allure-pytest\n"
    (tmp_path / "pytest.ini").write_text(settings)
    options = _pytest_settings(CHECKS[1], str(tmp_path))
    assert "-pno:logging" in options
    result = subprocess.run(
        pytest_command(*options), cwd=tmp_path, capture_output=True, check=False
    )
    assert b"no tests ran" in result.stdout
    assert not result.stderr
