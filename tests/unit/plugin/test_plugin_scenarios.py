"""A scenario passes in pytest only when its drill did."""

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.engine.scenario_lint import lint_scenario
from blackstart.model.site.inventory import Inventory
from blackstart.practice.rack import enter
from tests.support.drills.plugin_runner import inventory_text, run
from tests.support.paths import ROOT
from tests.support.sites.inventories import small_site

pytestmark = pytest.mark.extended

HEAD = """
import pytest
from contextlib import suppress
from blackstart import Unproven, guests_boot, names_resolve, reboot

"""
MARK = '@pytest.mark.drill(fault="reboot", budget="5m")\n'
BEHIND = {
    "caught": (
        """def test_it(drill):
    try:
        with drill.fault(reboot("a1")):
            drill.recovers(guests_boot("a1"))
            raise Unproven("nothing")
    except Exception:
        pass
""",
        3,
        "*:8: the scenario caught this error, so it cannot pass*",
    ),
    "skipped meanwhile": (
        """def test_it(drill):
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
        pytest.skip("not today")
""",
        3,
        "*skipped after its fault, so it proves nothing: not today",
    ),
    "left active": (
        """def test_it(drill):
    drill.fault(reboot("a1")).__enter__()
    drill.recovers(guests_boot("a1"))
""",
        3,
        "*:7: this drill.fault was entered but never exited; write: with*",
    ),
    "no drill": (
        "def test_it(node): ...\n",
        3,
        "*marked as a drill but does not use the `drill` fixture*",
    ),
    "no targets": (
        """@pytest.mark.parametrize("name", [])
def test_it(drill, name):
    with drill.fault(reboot(name)):
        drill.recovers(guests_boot(name))
""",
        3,
        "got empty parameter set*, so nothing is proven; give the test a target*",
    ),
    "hidden": (
        """def test_it(drill):
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))

@pytest.mark.drill(fault="reboot", budget="5m")
def test_it(drill):
    with drill.fault(reboot("a2")):
        drill.recovers(names_resolve())
""",
        2,
        "*:6: test_it is defined again below, so this definition never runs; rename one of the two",
    ),
    "an unknown fault": (
        """def test_it(drill, node): ...

@pytest.mark.drill(fault="rebot", budget="5m")
def test_other(drill, node): ...
""",
        2,
        "*: there is no fault 'rebot'; use one of reboot, *",
    ),
    "too late": (
        """def test_it(drill):
    with drill.fault(reboot("a1")):
        drill.recovers(names_resolve())
    for name in ["a1"]:
        drill.recovers(guests_boot(name))
""",
        2,
        "*:10: drill.recovers after the block of drill.fault has no effect*",
    ),
}


@pytest.mark.parametrize("name", BEHIND)
def test_nothing_passes_behind_the_back_of_its_drill(pytester: pytest.Pytester, name: str) -> None:
    body, code, said = BEHIND[name]
    good = f"{MARK}def test_good(drill):\n    with drill.fault(reboot('a2')):\n"
    good += "        drill.recovers(guests_boot('a2'))\n"
    pytester.makepyfile(test_mine=f"{HEAD}{MARK}{body}\n{good}")
    result = run(pytester, "test_mine.py", "--arm", "lab")
    assert result.ret == code
    result.stdout.fnmatch_lines([said])
    journals = pytester.path.glob("reports/drills/*/journal.jsonl")
    assert all('"step": "drill.end"' in path.read_text() for path in journals)


def test_a_fixture_may_hold_the_fault(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        test_mine=f"""{HEAD}
@pytest.fixture
def rebooted(drill):
    with drill.fault(reboot("a1")) as plan:
        drill.recovers(guests_boot("a1"))
        yield plan

{MARK}def test_it(rebooted):
    assert rebooted.target == "a1"

@pytest.mark.xfail(strict=True)
{MARK}def test_expected(drill):
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
        assert not "the page is there"
"""
    )
    result = run(pytester, "test_mine.py", "--arm", "lab")
    result.assert_outcomes(passed=1, xfailed=1)
    assert result.ret == 0


def test_a_plan_without_a_rack_shows_what_is_wrong_with_its_scenarios(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(enter, "rack_home", lambda: None)
    pytester.makepyfile(
        test_mine=f"""{HEAD}
{MARK}def test_wrong(drill, node):
    with drill.fault(reboot("a9"), names_resolve):
        drill.recovers(guests_boot)

{MARK}def test_right(drill, node):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot(node))
"""
    )
    text = inventory_text().replace('"site": "lab"', '"site": "lab", "rack": "pve"')
    result = run(pytester, "test_mine.py", "--plan", "-k", "a1", inventory=text)
    result.assert_outcomes(errors=1, skipped=1)
    assert result.ret == 2
    result.stdout.fnmatch_lines(
        [
            "test_mine.py:8: reboot: 'a9' is not a node in the inventory; its nodes are: a1, a2",
            "test_mine.py:8: names_resolve is not a fault until it is called*",
            "test_mine.py:9: guests_boot is not an invariant until it is called*",
        ]
    )


def _shipped() -> dict[str, object]:
    """Every scenario that comes with blackstart."""
    root = ROOT / "scenarios"
    found: dict[str, object] = {}
    for path in sorted(root.glob("test_*.py")):
        names: dict[str, object] = {"__name__": path.stem}
        exec(compile(path.read_bytes(), str(path), "exec"), names)
        found |= {f"{path.stem}:{key}": it for key, it in names.items() if key[:5] == "test_"}
    return found


SHIPPED = _shipped()


@pytest.mark.parametrize("name", SHIPPED)
def test_nothing_is_wrong_with_what_is_shipped(name: str) -> None:
    site: Inventory = small_site()
    assert lint_scenario(SHIPPED[name], Drill, site, {"node": "a1", "target_guest": "box"}) == ()
