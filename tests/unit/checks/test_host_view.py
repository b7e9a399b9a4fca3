"""``HostBootView``: facts as plain values, with the evidence that follows from reading them."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.checking import HostBootView
from blackstart.errors import Found, Unproven
from blackstart.model.values.observed import Observed
from blackstart.plugin.checks import finding_of
from tests.support.checks.host_boots import saying, well


def test_reading_an_unavailable_host_value_in_a_check_raises_unproven() -> None:
    missing = Observed[Any](source="ssh a1: lsblk", error="no answer")
    boot = HostBootView({"a1": well().model_copy(update={"devices": missing})}, "a1")
    assert boot.units == well().units.value
    with pytest.raises(Unproven, match="ssh a1: lsblk: no answer"):
        _ = boot.devices


def test_reading_a_misspelled_host_value_in_a_check_raises_attribute_error() -> None:
    with pytest.raises(AttributeError, match="no fact 'unit'"):
        _ = HostBootView({"a1": well()}, "a1").unit


def test_failed_host_check_cites_config_lines_and_each_command_that_it_read_once() -> None:
    boot = HostBootView({"a1": well()}, "a1")
    boot.skip_in_container()
    shares = [line for line in boot.fstab if line.fstype == "nfs"]
    assert all((boot.units, boot.devices, boot.units, boot.facts.nics))
    boot.expect(True, "nothing", fix="nothing")
    with pytest.raises(Found) as caught:
        boot.expect(False, "wrong", lines=iter(shares), fix="repair it")
    assert caught.value.evidence == (
        "ssh a1: /etc/fstab:6",
        "ssh a1: systemctl show",
        "ssh a1: lsblk",
    )


def test_skipped_host_check_cites_the_command_whose_output_it_read_last() -> None:
    boot = HostBootView({"a1": well()}, "a1")
    with pytest.raises(pytest.skip.Exception, match=r"^no disk$"):
        boot.skip("no disk")
    assert all((boot.devices, boot.units, boot.devices))
    with pytest.raises(pytest.skip.Exception, match=r"^no disk \(ssh a1: lsblk\)$"):
        boot.skip("no disk")


def test_hardware_only_host_check_is_skipped_inside_a_container() -> None:
    with pytest.raises(pytest.skip.Exception, match="a container"):
        HostBootView({"a1": saying("container", "container lxc")}, "a1").skip_in_container()


def test_finding_description_omits_the_notes_section_of_the_check_docstring() -> None:
    item: Any = SimpleNamespace(
        name="test_x",
        nodeid="checks/test_own.py::test_x",
        path=Path("checks/test_own.py"),
        function=SimpleNamespace(__doc__="A claim.\n\n    Why.\n\n    Notes: details.\n    "),
        get_closest_marker=lambda name: None,
    )
    assert finding_of(item, None, "home").claim == "A claim. Why."
