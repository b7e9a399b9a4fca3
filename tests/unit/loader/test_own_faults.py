"""Faults that an owner brings along: found, consented to, planned; and what is wrong with them."""

import sys
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import pytest

from blackstart.drills.faults.custom import custom_fault
from blackstart.errors import InventoryError
from blackstart.loader.inventory import load
from blackstart.model.faults import table
from blackstart.model.faults.table import faults, kind_of
from tests.support.hosts.scripted_runner import scripted

SITE = """\
site: home
domain: home.example
nodes:
  a1: {address: 192.0.2.1, may_break: {quiet-log: {until: 2099-12-31}}}
"""
FAULT = """\
from blackstart import custom_fault

quiet_log = custom_fault(
    "quiet-log",
    inject="systemctl stop rsyslog.service",
    active_if="! systemctl is-active --quiet rsyslog.service",
    undo="systemctl start rsyslog.service",
    undone_if="systemctl is-active --quiet rsyslog.service",
)
"""


@pytest.fixture(autouse=True)
def _as_before() -> Iterator[None]:
    """What a test registers or imports is gone after it."""
    path, modules = list(sys.path), set(sys.modules)
    with patch.dict(table._own):
        yield
    sys.path[:] = path
    for name in set(sys.modules) - modules:
        if name.split(".")[0] in {"faults", "brought"}:
            del sys.modules[name]


@pytest.fixture
def home(tmp_path: Path) -> Path:
    """An owner's folder, with the inventory in a folder of its own."""
    for folder in ("inventory", "scenarios", "faults"):
        (tmp_path / folder).mkdir()
    (tmp_path / "inventory/home.yaml").write_text(SITE)
    (tmp_path / "faults/quiet_log.py").write_text(FAULT)
    return tmp_path


def test_inventory_can_opt_in_to_a_custom_fault_defined_in_the_faults_directory(home: Path) -> None:
    site = load(home / "inventory/home.yaml")
    assert list(site.may_break("a1")) == ["quiet-log"]


def test_duplicate_custom_fault_name_is_reported_with_its_location(home: Path) -> None:
    (home / "faults/other.py").write_text(FAULT.replace("rsyslog", "cron"))
    with pytest.raises(InventoryError, match=r"quiet_log.py:3: .*are called 'quiet-log'"):
        load(home / "inventory/home.yaml")


def test_inventory_naming_a_custom_fault_is_rejected_when_there_is_no_scenarios_directory(
    home: Path,
) -> None:
    (home / "scenarios").rmdir()
    with pytest.raises(InventoryError, match=r"home.yaml:4: 'quiet-log' is not one of reboot, "):
        load(home / "inventory/home.yaml")


def test_custom_fault_is_found_through_an_entry_point(home: Path) -> None:
    (home / "faults/quiet_log.py").unlink()
    package = home / "site-packages"
    metadata = package / "brought-1.0.dist-info"
    metadata.mkdir(parents=True)
    (package / "brought.py").write_text(FAULT)
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: brought\nVersion: 1.0\n")
    (metadata / "entry_points.txt").write_text("[blackstart.faults]\nlog = brought\n")
    sys.path.insert(0, str(package))
    assert "quiet-log" in load(home / "inventory/home.yaml").may_break("a1")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("def broken(:\n", r"faults/quiet_log.py:1: SyntaxError"),
        ("\n\nimport there_is_none\n", r"faults/quiet_log.py:3: ModuleNotFoundError: .*there_is"),
        (FAULT.replace('"quiet-log"', '"reboot"'), r"quiet_log.py:3: ValueError: 'reboot' is a f"),
        (
            FAULT.replace('"quiet-log"', '"Quiet Log"'),
            r"ValueError: 'Quiet Log' is not a valid fault name",
        ),
        (FAULT.replace("stop rsyslog", r"stop\nrsyslog"), "must each be one line of shell"),
    ],
)
def test_custom_fault_import_error_is_reported_with_its_line(
    home: Path, text: str, said: str
) -> None:
    (home / "faults/quiet_log.py").write_text(text)
    with pytest.raises(InventoryError, match=said):
        load(home / "inventory/home.yaml")


def test_loading_an_inventory_with_custom_faults_disabled_runs_no_user_code(home: Path) -> None:
    (home / "faults/quiet_log.py").write_text("raise SystemExit('never')\n")
    site = load(home / "inventory/home.yaml", own_faults=False)
    assert "quiet-log" in site.may_break("a1")


def test_custom_fault_plan_uses_the_users_shell_commands_for_undo_and_its_verification() -> None:
    make = custom_fault("mine", inject="b 'x'", active_if="a", undo="u", undone_if="d", on=["node"])
    site, asked = scripted({"sh -c d": 0})
    plan = make("a1").plan(site)
    assert asked.asked == [("a1", "sh -c d")]
    (undo,) = plan.undo
    assert (undo.command(), undo.proof(), undo.by_hand()) == ("sh -c u", "sh -c d", "u")
    assert (kind_of("mine").applies_to, "mine" in faults()) == (("nodes",), True)


def test_custom_fault_is_not_confirmed_when_its_verification_command_exits_nonzero() -> None:
    make = custom_fault("mine", inject="b", active_if="a", undo="u", undone_if="d")
    site, _ = scripted({"sh -c a": 1, "sh -c d": 0})
    fault = make("a1")
    proof = fault.prove_active(site, fault.plan(site))
    assert (proof.holds, proof.detail) == (
        False,
        "a1: the fault did not take effect within 60 s: 'a' exited with 1",
    )
