"""Readable titles for scenarios."""

import re

import pytest

from blackstart.reports.titles import SCENARIOS, drill_title
from blackstart.runtime.shipped import PACKAGE


def test_every_shipped_scenario_has_a_title():
    sources = "".join(file.read_text() for file in (PACKAGE / "scenarios").glob("test_*.py"))
    assert set(re.findall(r"^def (test_\w+)", sources, re.MULTILINE)) == SCENARIOS.keys()


@pytest.mark.parametrize(
    ("scenario", "title"),
    [
        ("test_node_reboot[pve1]", "Reboot of pve1"),
        ("test_cold_start", "Cold start of a, b"),
        ("test_pihole_FTL_stops[dns1-30]", "Pihole FTL stops (dns1-30)"),
        ("test_node_reboot[{0}[x]]", "Reboot of {0}[x]"),
    ],
)
def test_drill_title_is_built_from_the_scenario_and_its_targets(scenario, title):
    assert drill_title(scenario, ("a", "b")) == title
