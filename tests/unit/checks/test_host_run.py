"""The checks of hosts as pytest runs them: once a host, on what one look at the site gave."""

import json
import shutil

import pytest

from blackstart.model.outages.subjects import hosts_with_ssh_login
from blackstart.plugin.checks import FINDINGS
from tests.support.checks.host_boots import SUBJECTS, checks, well
from tests.support.checks.host_conftest import CONFTEST
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import inventory_text
from tests.support.invariants.drill_evidence import document
from tests.support.paths import ROOT
from tests.support.sites.inventories import small_site

pytestmark = pytest.mark.extended


def test_every_host_check_produces_one_finding_per_host(pytester: pytest.Pytester) -> None:
    guests = document()["guests"]
    guests["box"]["ssh"] = True
    pytester.makefile(".yaml", lab=json.dumps(document(guests=guests)))
    pytester.makeconftest(CONFTEST.format(facts=well().model_dump_json()))
    for subject in SUBJECTS:
        shutil.copy(ROOT / "checks" / f"{subject}.py", pytester.path)
    pytester.syspathinsert(ROOT)
    words = ("--inventory", "lab.yaml", "--findings", "found.json", "-q")
    result = inline_pytest.run(pytester, *words)
    assert result.ret == 3  # the others of the site were not looked at
    found = FINDINGS.validate_json((pytester.path / "found.json").read_bytes())
    by_target: dict[str, set[str]] = {}
    for item in found:
        by_target.setdefault(item.target, set()).add(item.check)
        assert item.claim.endswith(".")
        looked_at = item.target == "a1" or item.not_applicable is not None
        assert item.verdict == ("pass" if looked_at else "unproven"), item
    assert by_target["a1"] == {*checks()}
    assert by_target["a2"] == by_target["nas"] == {*checks()}
    assert by_target["box"] < {*checks()}
    assert "lab" not in by_target


LAST_INSTALLED = """
import pytest
import testinfra.plugin

def pytest_configure(config):
    # What was registered last stands last, and is called first.
    called = config.hook.pytest_generate_tests._hookimpls
    called.sort(key=lambda implementation: implementation.plugin is testinfra.plugin)
"""


def test_host_parameter_comes_from_the_inventory_even_when_testinfra_loads_last(
    pytester: pytest.Pytester,
) -> None:
    """testinfra gives a parameter of its own to whatever asks for ``host``."""
    hosts = [*hosts_with_ssh_login(small_site())]
    pytester.makefile(".yaml", lab=inventory_text())
    pytester.makeconftest(LAST_INSTALLED)
    pytester.makepyfile(
        "import pytest\n@pytest.mark.check\ndef test_own(host):\n    '''Own.'''\n    assert host\n"
    )
    words = ("--inventory", "lab.yaml", "--findings", "found.json", "-v")
    result = inline_pytest.run_forked(pytester, *words)
    result.stdout.fnmatch_lines([f"*test_own[[]{hosts[0]}[]]*"])
    found = FINDINGS.validate_json((pytester.path / "found.json").read_bytes())
    assert [item.target for item in found] == hosts
