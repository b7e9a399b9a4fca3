"""A run that needs a site and has no ``--inventory`` ends with one line."""

import pytest

from blackstart.runtime.directories import SITE_SETTING, SITE_VARIABLE
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import SCENARIO

HEADER = "import pytest, blackstart\n"
TESTS = {
    "scenario with a target": SCENARIO,
    "scenario without a target": f"{HEADER}@pytest.mark.drill\ndef test_a(drill): pass",
    "check with a target": f"{HEADER}@pytest.mark.check\ndef test_a(machine): pass",
    "check without a target": f"{HEADER}@pytest.mark.check\ndef test_a(facts): pass",
}


@pytest.fixture(autouse=True)
def no_site_variable(monkeypatch):
    monkeypatch.delenv(SITE_VARIABLE, raising=False)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("source", TESTS.values(), ids=TESTS)
def test_run_ends_with_one_line_that_names_the_default_site(pytester, source):
    pytester.makepyfile(test_first=source, test_second=source)
    (pytester.path / SITE_SETTING).write_text("my home.yaml\n")
    result = inline_pytest.run(pytester, "-qq", "--plan")
    assert result.ret == 2
    (line,) = filter(None, result.outlines + result.errlines)
    assert "add --inventory 'my home.yaml'" in line


@pytest.mark.extended
def test_line_has_a_placeholder_without_a_default_site(pytester):
    pytester.makepyfile(test_first=SCENARIO)
    result = inline_pytest.run(pytester, "-qq")
    assert result.ret == 2
    (line,) = filter(None, result.outlines + result.errlines)
    assert "add --inventory FILE" in line


@pytest.mark.extended
@pytest.mark.parametrize("option", ["--simulated", "--twin"])
def test_option_that_needs_a_site_names_the_default_site(pytester, option):
    (pytester.path / SITE_SETTING).write_text("home.yaml\n")
    result = inline_pytest.run_forked(pytester, option)
    assert result.ret == 2
    result.stderr.fnmatch_lines([f"{option} needs --inventory home.yaml *"])
