"""The key points at the top of a drill's report agree with its verdict."""

import pytest

from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.summary import summarise
from tests.support.reports.drill_directory import Story, make


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("verdict", [Verdict.PASS, Verdict.FAIL])
def test_summary_says_everything_recovered_only_if_every_host_came_back(tmp_path, verdict):
    judgement = Judgement(name="came-back", target="pve1", verdict=verdict, reason="compared")
    directory = make(tmp_path, Story(extra=(judgement,)))
    recovery = key_points_of(read_directory(directory), summarise(directory)).recovery
    assert " recovered in " in recovery
    assert recovery.startswith("everything") is (verdict is Verdict.PASS)
