"""Following the advice for a network mount that the host needs satisfies every related check.

One that bounds the mount below the boot time of its NAS would turn another check red, and back.
"""

import re

import pytest

from blackstart.errors import Found
from blackstart.model.hosts.boot import HostBootFacts
from tests.support.checks.host_boots import ask, checks, fstab, saying
from tests.support.invariants.drill_evidence import document, site

CHECKS = (
    "network_mount_is_not_required",
    "network_mount_is_bounded",
    "network_mount_outlasts_the_boot_of_its_server",
)
NAS = {"address": "192.0.2.20", "role": "nas", "boot_budget": "10m"}
INVENTORY = site(nodes={**document()["nodes"], "nas": NAS})
MOUNTS = [
    "192.0.2.20:/e /home nfs defaults 0 0",
    "192.0.2.20:/e /home nfs nofail,x-systemd.mount-timeout=15 0 0",
    "192.0.2.20:/e /home nfs4 _netdev,nofail,x-systemd.mount-timeout=15 0 0",
    "//192.0.2.20/e /home cifs credentials=/root/.smb,_netdev 0 0",
]


def remedies(facts: HostBootFacts) -> list[str]:
    """The fix of each check that is red."""
    found = []
    for name in CHECKS:
        given = {"host": "a1", "host_boot_facts": {"a1": facts}, "inventory": INVENTORY}
        try:
            checks()[name](**given)
        except Found as error:
            found.append(error.fix)
    return found


def applied(line: str, fix: str) -> str:
    """The line of fstab as its owner writes it then."""
    added = re.match(r"add (\S+) to its options in /etc/fstab", fix)
    assert added is not None, fix
    spec, path, kind, options, *rest = line.split()
    kept = options.split(",")
    gone = re.search(r"remove (\S+), then", fix)
    if gone is not None:
        kept = [option for option in kept if not option.startswith(gone[1])]
    return " ".join([spec, path, kind, ",".join([*kept, added[1]]), *rest])


def in_container(line: str) -> HostBootFacts:
    return fstab(line).model_copy(
        update={"container_type": saying("container", "container lxc").container_type}
    )


@pytest.mark.parametrize("line", MOUNTS)
def test_applying_the_network_mount_fix_satisfies_all_mount_checks(line: str) -> None:
    told = remedies(fstab(line))
    assert told
    assert len({*told}) == 1
    after = fstab(applied(line, told[0]))
    assert remedies(after) == []
    assert [ask(name, after, INVENTORY).verdict for name in CHECKS] == ["pass"] * 3


@pytest.mark.parametrize("line", MOUNTS[:3])
def test_network_mount_fix_in_a_container_does_not_use_automount(line: str) -> None:
    told = remedies(in_container(line))
    assert {*told} == {told[0]}
    assert "automount" not in told[0]
    assert remedies(in_container(applied(line, told[0]))) == []


def test_fix_for_an_lxc_network_mount_that_cannot_retry_suggests_a_host_bind_mount() -> None:
    (told, *_) = remedies(in_container(MOUNTS[3]))
    assert "bind mount" in told
