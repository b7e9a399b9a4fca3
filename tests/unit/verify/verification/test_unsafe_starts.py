"""A check's fix starts nothing on a host whose storage is missing, now or after the next boot."""

import pytest

from blackstart.model.repairs.containers import set_restart_policy
from blackstart.model.repairs.guests import GuestCommands
from blackstart.model.repairs.sysctl import allow_nonlocal_bind
from blackstart.model.results.finding import Finding
from blackstart.verify.verification.unsafe_starts import STORAGE_CHECKS, without_unsafe_starts
from tests.support.checks.check_runner import CHECKS, checks_in

POLICY = set_restart_policy("wiki")
PROBLEM = "mounted by hand: /srv/data"


def finding(check, target="nas", **fields):
    usual = {"verdict": "fail", "severity": "critical", "breaks": "boot", "claim": ""}
    return Finding(check=check, target=target, **usual | fields)


def fix_beside(storage, **fields):
    fixed = finding("containers_start_with_the_engine", **{"fix": POLICY} | fields)
    return without_unsafe_starts([fixed, storage])[0].fix


@pytest.mark.parametrize(
    "storage",
    [
        finding("what_is_mounted_comes_back", problem=PROBLEM),
        finding("host_came_back", problem=PROBLEM, path="hosts/nas/mounts/srv/data"),
    ],
)
def test_start_is_replaced_by_its_obstacle(storage):
    fix = fix_beside(storage)
    assert PROBLEM in fix
    assert "docker" not in fix


def test_guest_is_not_started_on_a_node_whose_storage_is_missing():
    start = GuestCommands("proxmox", 201, is_vm=False).start().on("nas")
    storage = finding("every_entry_is_mounted", problem=PROBLEM)
    assert "pct" not in fix_beside(storage, target="wiki", fix=start)


@pytest.mark.parametrize(
    ("storage", "fields"),
    [
        ({"target": "other"}, {}),
        ({"verdict": "pass"}, {}),
        ({"severity": "warning"}, {}),
        ({}, {"own": "checks/test_mine.py"}),
        ({}, {"fix": allow_nonlocal_bind()}),
    ],
)
def test_other_fixes_are_kept(storage, fields):
    mount = finding("what_is_mounted_comes_back", **storage)
    assert fix_beside(mount, **fields) == fields.get("fix", POLICY)


def test_storage_checks_exist():
    assert checks_in(*(path.stem for path in CHECKS.glob("test_*.py"))).keys() >= STORAGE_CHECKS
