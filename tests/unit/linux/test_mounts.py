"""Every feature reads the mount table, and classifies file systems, in the same way."""

import os

import pytest

from blackstart.model.hosts.fstab import is_network_fstype
from blackstart.observe.hoststate.kubernetes.probe import node


@pytest.mark.parametrize(
    ("fstype", "is_accessed"),
    [
        *[("nfs4", False), ("lustre", False), ("virtiofs", False), ("9p", False)],
        *[("fuse.mergerfs", False), ("autofs", False), ("ext4", True)],
    ],
)
@pytest.mark.parametrize("name", ["films", "our films"])
def test_node_probe_accesses_no_path_that_may_hang(
    tmp_path, monkeypatch, name, fstype, is_accessed
):
    point = str(tmp_path / name).replace(" ", r"\040")
    monkeypatch.setattr(node, "read_file", lambda _: f"nas:/a {point} {fstype} rw 0 0\n")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    assert node.is_missing(str(tmp_path / name / "absent")) is is_accessed


@pytest.mark.parametrize(
    ("fstype", "expected"),
    [("fuse.ceph-fuse", True), ("juicefs", True), ("lustre", True), ("9p", False), ("nfsd", False)],
)
def test_checks_know_which_types_need_the_network(fstype, expected):
    assert is_network_fstype(fstype) is expected
