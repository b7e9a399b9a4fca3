"""Fault parameters: their values on the command line and in a consent, and how they compare."""

from textwrap import dedent

import pytest

from blackstart.errors import InventoryError
from blackstart.loader.inventory import parse
from blackstart.model.faults.parameters import BY_NAME
from blackstart.model.faults.settings import check_settings_apply, parse_settings
from blackstart.model.faults.strength import FaultStrength


def site(line):
    text = """
        site: home
        domain: home.test
        ssh: {user: root, key: "file:/key", known_hosts: "file:/known"}
        nodes:
          box:
            address: 192.0.2.10
            LINE
    """
    return parse(dedent(text).replace("LINE", line), "home.yaml")


@pytest.mark.parametrize(
    ("option", "value"),
    [
        ("duration=5m", 300),
        ("duration=90s", 90),
        ("duration=1500ms", 1.5),
        ("delay=100ms", 0.1),
        ("share=90%", 90),
        ("protocols=nfs,smb", ("nfs", "smb")),
        ("units=postgresql@15-main", ("postgresql@15-main",)),
    ],
)
def test_setting_is_formatted_as_it_was_written(option, value):
    name, _, text = option.partition("=")
    assert parse_settings([option]) == {name: value}
    assert BY_NAME[name].format(value) == text


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["duration"], "write NAME=VALUE"),
        (["duraton=5m"], "did you mean 'duration'"),
        (["duration=300"], "from 1s to 1h"),
        (["duration=0s"], "from 1s to 1h"),
        (["duration=2h"], "from 1s to 1h"),
        (["share=0.9"], "from 1% to 100%"),
        (["protocols=afp"], "one or more of nfs, smb"),
        (["protocols="], "one or more of nfs, smb"),
        (["units=a';reboot"], "names of units or containers"),
        (["duration=1m", "duration=2m"], "given twice"),
    ],
)
def test_invalid_setting_is_rejected_with_the_allowed_values(options, message):
    with pytest.raises(ValueError, match=message):
        parse_settings(options)


def test_setting_must_fit_each_selected_fault_that_takes_it():
    check_settings_apply(["reboot", "disk-fill"], {"share": 99.0})
    with pytest.raises(ValueError, match="for memory; write a value from 1% to 95%"):
        check_settings_apply(["disk-fill", "memory"], {"share": 99.0})
    with pytest.raises(ValueError, match=r"not a parameter of the selected faults \(reboot\)"):
        check_settings_apply(["reboot"], {"share": 50.0})


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ("reboot: {until: 2030-01-01, max_duration: 1m}", "does not apply to reboot"),
        ("reboot: {until: 2030-01-01, exclude_units: [redis]}", "does not apply to reboot"),
        ("memory: {until: 2030-01-01, max_duration: 600}", "from 1s to 1h"),
        ("memory: {until: 2030-01-01, max_share: 200%}", "from 1% to 100%"),
        ("memory: {until: 2030-01-01, units: []}", "not a list of services"),
        ("memory: {until: 2030-01-01, units: ['a b']}", "not the name of a unit or container"),
    ],
)
def test_invalid_limit_in_a_consent_is_reported_with_its_line(entry, message):
    with pytest.raises(InventoryError, match=f"(?s)home.yaml:8.*{message}"):
        site(f"may_break: {{{entry}}}")


def nas(duration, *protocols):
    defaults = {"duration": 20, "protocols": ("nfs",)}
    return FaultStrength(values={"duration": duration, "protocols": protocols}, defaults=defaults)


@pytest.mark.parametrize(
    ("one", "other", "expected"),
    [
        (nas(300, "nfs"), nas(300, "nfs"), True),
        (nas(20, "nfs"), nas(300, "nfs"), False),
        (nas(300, "nfs"), nas(20, "nfs", "smb"), False),
        (nas(300, "nfs", "smb"), nas(20, "smb"), True),
        (FaultStrength(), nas(20, "nfs"), True),
        (FaultStrength(), nas(120, "nfs"), False),
        (nas(20, "nfs"), FaultStrength(), True),
        (nas(5, "nfs"), FaultStrength(), False),
        (FaultStrength(), FaultStrength(values={"duration": 5}), False),
    ],
)
def test_strength_covers_only_what_is_weaker_in_every_parameter(one, other, expected):
    assert one.covers(other) is expected


def test_options_repeat_only_the_values_that_differ_from_the_defaults():
    assert nas(300, "nfs").options() == ["--set", "duration=5m"]
