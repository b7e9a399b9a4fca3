"""The output of ``systemctl show``, and units whose names look like options."""

import doctest
import re

import pytest

from blackstart.drivers.sections import HIDDEN, ShellScriptFile
from blackstart.linux import systemd
from blackstart.observe.collect.host import services
from blackstart.observe.collect.host.units import UNITS
from tests.support.hosts.local_runner import LocalRunner, tool

(SHOW_UNITS,) = (section.line for section in UNITS.sections if section.name == "units")
LOAD_UNITS = HIDDEN + ShellScriptFile(services.__file__)("loading")


def test_examples_in_the_docstrings_are_true():
    result = doctest.testmod(systemd)
    assert result.attempted
    assert not result.failed


def test_blank_lines_and_messages_are_no_properties():
    assert systemd.parse_blocks(["", "Warning", "A=b=c", "", "", "A="]) == [{"A": "b=c"}, {"A": ""}]
    assert systemd.parse_properties([]) == {}


def test_listed_units_are_unquoted_and_distinct():
    unit = {"Requires": r'a.service "b\\x2dc.mount"', "BindsTo": "a.service"}
    listed = systemd.listed_units(unit, "Requires", "BindsTo", "PartOf")
    assert listed == ("a.service", r"b\x2dc.mount")


@pytest.mark.parametrize(
    ("script", "program"),
    [(SHOW_UNITS, "systemctl"), (LOAD_UNITS, "systemd-analyze")],
    ids=["show", "verify"],
)
def test_host_script_passes_a_name_with_a_leading_dash_as_an_operand(tmp_path, script, program):
    (tmp_path / "systemd/system").mkdir(parents=True)
    (tmp_path / "systemd/system/-dash.service").touch()
    tool(tmp_path, "systemctl", "echo '-dash.service loaded active running'")
    tool(tmp_path, program, f'echo "$@" >>{tmp_path}/arguments')

    script = re.sub(r"/(etc|run|lib|usr)/", f"{tmp_path}/", script)
    LocalRunner(tmp_path).run("here", script, timeout_s=60)

    options, _, operands = (tmp_path / "arguments").read_text().partition(" -- ")
    assert "-dash.service" in operands
    assert "-dash.service" not in options


def test_last_value_of_an_ordinary_property_counts():
    assert systemd.parse_properties(["Type=simple", "Type=oneshot"]) == {"Type": "oneshot"}
