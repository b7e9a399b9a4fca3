"""What ``docs/how-to/write.md`` shows to authors works as it stands there."""

import re
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants.base import Invariant
from blackstart.errors import Found
from blackstart.model.faults import table
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.checks.host_boots import fstab
from tests.support.docs.authoring import PAGE
from tests.support.drills.bench import Bench
from tests.support.drills.plugin_runner import run
from tests.support.sites.inventories import small_site

pytestmark = pytest.mark.extended

BLOCKS = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)


def block(word: str) -> str:
    """The one example that has this word."""
    (found,) = (text for text in BLOCKS if word in text)
    return str(found)


def test_the_first_scenario_passes_on_every_node(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(test_mine=block("def test_reboot"))
    result = run(pytester, "test_mine.py", "--arm", "lab")
    result.assert_outcomes(passed=2)
    assert result.ret == 0


def test_the_fault_can_be_consented_to() -> None:
    with patch.dict(table._own):
        exec(block("custom_fault("), {})
        assert table.faults()["hidden-page"].applies_to == ("guests",)


def test_the_invariant_judges_every_node(tmp_path: Path) -> None:
    names: dict[str, type[Invariant]] = {}
    exec(block("class SameKernel"), names)
    bench = Bench(tmp_path, SimulatedSiteState(small_site()))
    drill = bench.drill()
    with drill.fault(reboot("a1")):
        drill.recovers(names["SameKernel"]())
    judged = [it.data for it in bench.journal.of("judgement") if it.data["name"] == "same-kernel"]
    assert [(it["target"], it["verdict"]) for it in judged] == [("a1", "pass"), ("a2", "pass")]


def test_the_check_of_a_host_names_the_line() -> None:
    names: dict[str, Any] = {}
    exec(block("HostBootView("), names)
    check = names["test_no_share_is_mounted_soft"]
    check("a1", {"a1": fstab("nas:/srv /mnt/nas nfs hard 0 0")})
    with pytest.raises(Found) as caught:
        check("a1", {"a1": fstab("nas:/srv /mnt/nas nfs soft 0 0")})
    assert caught.value.evidence == ("ssh a1: /etc/fstab:1",)
