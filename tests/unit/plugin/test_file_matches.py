"""``-k`` selects no other kind of fault by the name of a file."""

import pytest

from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import inventory_text

SCENARIO = """
import pytest

@pytest.mark.drill(fault="{}", budget="5m")
def {}(node): ...
"""
REBOOT, CUT, UNPLUG = "test_node_reboot", "test_power_cut", "test_unplug"


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["-k", "test_node_reboot"], {REBOOT}),
        (["-k", "REBOOT and a1"], {REBOOT}),
        (["-k", "test_node_reboot or test_power_cut"], {REBOOT, CUT}),
        (["-k", "test_node_reboot.py"], {REBOOT, CUT}),
        (["-k", "more"], {UNPLUG}),
        (["-k", "not test_node_reboot"], set()),
        (["test_node_reboot.py::test_power_cut[a1]"], {CUT}),
    ],
)
def test_selection(pytester, arguments, expected):
    pytester.makefile(".yaml", lab=inventory_text())
    pytester.makepyfile(
        test_node_reboot=SCENARIO.format("reboot", REBOOT) + SCENARIO.format("power-cut", CUT),
        test_node_reboot_more=SCENARIO.format("power-cut", UNPLUG),
    )
    result = inline_pytest.run(pytester, "--inventory", "lab.yaml", "--co", "-q", *arguments)
    names = (line.partition("::")[2] for line in result.outlines if ".py::" in line)
    assert {name.partition("[")[0] for name in names} == expected
