"""The agent finds out which files a process may read."""

import os
import stat

import pytest

from blackstart.observe.hoststate.agent.accounts import (
    READ,
    SEARCH,
    ProcessCredentials,
    credentials_of,
)

SERVICE = ProcessCredentials(33, frozenset({44}))


def file_status(mode, user=0, group=0):
    return os.stat_result((stat.S_IFREG | mode, 0, 0, 1, user, group, 0, 0, 0, 0))


@pytest.mark.parametrize(("user", "group", "shift"), [(33, 44, 6), (0, 44, 3), (0, 0, 0)])
@pytest.mark.parametrize("access", [READ, SEARCH])
def test_only_the_most_specific_class_of_a_mode_applies(host, user, group, shift, access):
    bit = access << shift
    assert SERVICE.allow(access, "/srv/file", file_status(bit, user, group))
    assert not SERVICE.allow(access, "/srv/file", file_status(0o777 ^ bit, user, group))


@pytest.mark.parametrize(
    ("attribute", "is_allowed"), [("system.posix_acl_access", True), ("security.selinux", False)]
)
def test_file_with_an_acl_is_presumed_readable(monkeypatch, attribute, is_allowed):
    monkeypatch.setattr(os, "listxattr", lambda _: ["user.comment", attribute])
    assert SERVICE.allow(READ, "/srv/file", file_status(0o600)) is is_allowed


def test_credentials_are_the_file_system_ids_and_supplementary_groups(host):
    host.write("/proc/20/status", "Uid:\t1\t2\t3\t4\nGid:\t5\t6\t7\t8\nGroups:\t9\nCapEff:\t09\n")
    assert credentials_of(20) == ProcessCredentials(4, frozenset({8, 9}))


def test_process_that_has_ended_has_no_credentials(host):
    assert credentials_of(20) is None
