"""Administrators, and the files that a service may read."""

import os

import pytest

from blackstart.observe.hoststate.agent import accounts
from blackstart.observe.hoststate.agent.accounts import ProcessCredentials
from blackstart.observe.hoststate.agent.walk import count_files
from tests.support.states.subject_cases import case, lost, table, warning


def test_admins_are_the_members_of_sudo_wheel_and_admin(tmp_path, monkeypatch):
    (tmp_path / "group").write_text("sudo:x:27:ann,bob\nadmin:x:9:\nmedia:x:5:cy\nwheel:x:1:dee\n")
    monkeypatch.setattr(accounts, "GROUPS", f"{tmp_path}/group")
    assert accounts.read_admins() == {"ann": "sudo", "bob": "sudo", "dee": "wheel"}


ADMIN, NO_ADMIN = {"admins": {"pi": "sudo"}}, {"admins": {}}


@table(
    case("removed", ADMIN, NO_ADMIN, lost("in the group sudo", final=True)),
    case("backup", ADMIN, NO_ADMIN, warning("no longer in the group sudo"), older=True),
    case("moved to wheel", ADMIN, {"admins": {"pi": "wheel"}}),
)
def test_user_who_is_no_longer_an_administrator_is_a_regression_except_in_a_backup(row):
    row.check()


@pytest.mark.parametrize(
    ("directory", "file", "is_member", "unreadable"),
    [
        (0o755, 0o644, False, 0),
        (0o755, 0o640, False, 1),
        (0o700, 0o644, False, 1),
        (0o750, 0o640, True, 0),
    ],
)
def test_file_is_unreadable_if_its_mode_or_that_of_a_parent_directory_denies_access(
    tmp_path, directory, file, is_member, unreadable
):
    script = tmp_path / "assets/app.js"
    script.parent.mkdir()
    script.touch()
    for path, mode in ((tmp_path, 0o755), (script.parent, directory), (script, file)):
        path.chmod(mode)
    reader = ProcessCredentials(os.geteuid() + 1, frozenset([script.stat().st_gid] * is_member))
    assert count_files(str(tmp_path), lambda _: False, reader=reader)["unreadable"] == unreadable


@pytest.mark.parametrize(
    ("capabilities", "expected"),
    [
        ("0000000000000400", ProcessCredentials(33, frozenset({33, 4, 44}))),
        ("000001ffffffffff", None),
    ],
)
def test_process_uid_and_groups_are_omitted_if_a_capability_overrides_file_permissions(
    monkeypatch, capabilities, expected
):
    status = f"Uid:\t0\t33\t0\t33\nGid:\t0\t33\t0\t33\nGroups:\t4 44 \nCapEff:\t{capabilities}\n"
    monkeypatch.setattr(accounts, "read_text", lambda _: status)
    assert accounts.credentials_of(1) == expected
