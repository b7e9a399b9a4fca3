"""The plugin is active in projects that use blackstart, and changes nothing in others."""

import re

import pytest

from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import SCENARIO, inventory_text

OPTIONS = """
def pytest_addoption(parser):
    for name in ("--engine", "--inventory", "--plan"):
        parser.addoption(name)
"""
UNRELATED = """
import signal, warnings, pytest

@pytest.fixture(params=[1])
def node(): return "mine"
@pytest.fixture
def guest(): return "mine"
@pytest.fixture
def pending_upgrades(): return "mine"

@pytest.mark.drill
def test_drill(node, pending_upgrades): print(node, signal.getsignal(signal.SIGTERM))
@pytest.mark.check
def test_check(guest): assert guest == "other"
@pytest.mark.check
def test_warning(): warnings.warn("old")
def test_missing_fixtures(site, inventory): pass
@pytest.mark.skip
def test_gpu(): pass
"""
ANSIBLE = """
def pytest_addoption(parser):
    parser.getgroup("pytest-ansible").addoption(
        "--inventory", "--ansible-inventory", dest="ansible_inventory", default=["hosts"]
    )
"""
ANSIBLE_HOSTS = "site: {hosts: {a: {domain: lan}}}\nnodes: {}\ndomain: {}\n"


def assert_unaffected(pytester, *arguments):
    def outcome(*options):
        result = inline_pytest.run(pytester, "-s", *options, *arguments)
        return result.ret, re.sub(r"in [\d.]+s|=+", "", f"{result.stdout}{result.stderr}")

    assert outcome() == outcome("-p", "no:blackstart")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "arguments", ["", "-k gpu", "-k nothing", "missing.py", "--plan", "--help", "--markers"]
)
def test_unrelated_project_is_unaffected(pytester, monkeypatch, arguments):
    monkeypatch.setenv("BLACKSTART_INVENTORY", str(pytester.makefile(".yaml", inventory_text())))
    pytester.makeini("[pytest]\nfilterwarnings = error\nmarkers =\n  drill\n  check")
    pytester.makepyfile(**{"scenarios/test_unrelated": UNRELATED})
    assert_unaffected(pytester, *arguments.split())


@pytest.mark.extended
@pytest.mark.parametrize(
    ("module", "arguments"),
    [
        ("conftest", "--inventory hosts.yaml --plan a --engine b"),
        ("deep/er/conftest", ""),
        ("deep/er/conftest", f"deep/er --inventory {'x' * 300}"),
        ("options", "-p options --inventory=hosts.yaml"),
    ],
    ids=["root", "nested", "long value", "plugin"],
)
def test_unrelated_project_keeps_its_options(pytester, module, arguments):
    pytester.makefile(".yaml", hosts=ANSIBLE_HOSTS)
    pytester.makepyfile(**{module: OPTIONS, "deep/er/test_a": "def test_a(): pass"})
    pytester.syspathinsert()
    assert_unaffected(pytester, *arguments.split())


@pytest.mark.extended
@pytest.mark.parametrize("directory", ["scenarios", "deep/er"])
def test_scenario_without_a_site_is_a_usage_error(pytester, directory):
    pytester.makepyfile(**{f"{directory}/test_own": SCENARIO})
    result = inline_pytest.run(pytester, "--strict-markers")
    assert result.ret == 2
    result.stdout.fnmatch_lines(["*no site is selected*"])


@pytest.mark.extended
@pytest.mark.parametrize("file", ["scenarios/test_own.py", "inventory/lab.yaml"])
def test_help_lists_the_options_in_a_blackstart_project(pytester, file):
    pytester.mkdir(file.partition("/")[0])
    (pytester.path / file).write_text(SCENARIO if file.endswith(".py") else inventory_text())
    inline_pytest.run(pytester, "--help").stdout.fnmatch_lines(["*--arm=SITE*"])


@pytest.mark.extended
def test_invalid_inventory_is_reported_outside_a_project(pytester):
    pytester.makefile(".yaml", lab="site: [")
    result = inline_pytest.run_forked(pytester, "--inventory", "lab.yaml")
    assert result.ret == 2
    result.stderr.fnmatch_lines(["lab.yaml:*"])


@pytest.mark.extended
def test_plugin_from_the_environment_overrides_fixtures(pytester, monkeypatch):
    pytester.makepyfile(
        override="import pytest\n@pytest.fixture\ndef site(): return 'mine'",
        test_a="import blackstart\ndef test_a(site): assert site == 'mine'",
    )
    pytester.syspathinsert()
    monkeypatch.setenv("PYTEST_PLUGINS", "override")
    assert inline_pytest.run(pytester).ret == 0


@pytest.mark.extended
@pytest.mark.parametrize(
    "plugins",
    [
        "testinfra.plugin,blackstart.plugin,pytest_ansible",
        "pytest_ansible,blackstart.plugin,testinfra.plugin",
    ],
)
@pytest.mark.parametrize(
    ("file", "test"),
    [
        ("hosts.yaml", "(pytestconfig): assert pytestconfig.option.ansible_inventory != ['hosts']"),
        ("lab.yaml", "(inventory, host): assert inventory.site == 'lab'"),
    ],
    ids=["ansible", "blackstart"],
)
@pytest.mark.filterwarnings("ignore::pytest.PytestAssertRewriteWarning")
def test_inventory_goes_to_the_plugin_that_can_read_it(pytester, monkeypatch, plugins, file, test):
    pytester.makefile(".yaml", hosts=ANSIBLE_HOSTS, lab=inventory_text())
    pytester.makepyfile(pytest_ansible=ANSIBLE, test_a=f"def test_a{test}")
    pytester.syspathinsert()
    monkeypatch.setenv("PYTEST_PLUGINS", plugins)
    assert pytester.runpytest_inprocess("--disable-plugin-autoload", "--inventory", file).ret == 0


@pytest.mark.extended
def test_import_in_a_docstring_does_not_activate_the_plugin(pytester):
    test = '"""An example:\n\nfrom blackstart import reboot\n"""\ndef test_a(): pass'
    pytester.makepyfile(conftest=OPTIONS, test_a=test)
    assert_unaffected(pytester, "--engine", "b")
