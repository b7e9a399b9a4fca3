"""From ``blackstart discover`` to the plan of a reboot drill, on two plain hosts without an API."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from ruamel.yaml import YAML

from tests.support.sites.loopback_site import LOCAL, host
from tests.support.sites.plain_hosts import Owner, plain

pytestmark = pytest.mark.integration

SECOND = "127.0.0.2"
STORE = "127.0.0.3"
MOST = 10
"""Commands from nothing to the drill; the drill itself is one of them."""


@pytest.fixture
def owner(tmp_path: Path) -> Iterator[Owner]:
    """Two hosts in an Ansible inventory."""
    home = tmp_path / "home"
    home.mkdir()
    with host(tmp_path / "web1", 1, LOCAL) as first, host(tmp_path / "web2", 2, SECOND) as second:
        lines = ["[web]"]
        for name, machine, address in (("web1", first, LOCAL), ("web2", second, SECOND)):
            plain(machine, name)
            access = machine.access
            key = str(access["key"]).removeprefix("file:")
            lines.append(
                f"{name} ansible_host={address} ansible_port={machine.port}"
                f" ansible_user={access['user']} ansible_ssh_private_key_file={key}"
            )
        (home / "hosts.ini").write_text("\n".join(lines) + "\n")
        keys = first.known_hosts.read_text() + second.known_hosts.read_text()
        (home / "known_hosts").write_text(keys)
        yield Owner(home)


@pytest.fixture
def beside_a_nas(owner: Owner) -> Owner:
    """The same owner, whose first host mounts from a NAS into which nobody logs in."""
    answers = owner.home.parent / "web1" / "answers"
    table = (answers / "files").read_text()
    (answers / "files").write_text(table.replace("# 192.0.2.20:/export", f"{STORE}:"))
    for section, line in {
        "mounted": f"{STORE}:/media /mnt/media nfs4 rw 0 0",
        "mounts": f"yes nfs4 {STORE}:/media /mnt/media",
    }.items():
        file = answers / section
        file.write_text(f"{file.read_text().rstrip()}\n{line}\n")
    return owner


def test_a_nas_without_a_login_is_written_and_prevents_no_drill(beside_a_nas: Owner) -> None:
    test_what_is_printed_leads_to_the_plan_of_a_drill(beside_a_nas)
    declared = YAML().load(beside_a_nas.home / "home.yaml")
    nas = declared["nodes"]["nas1"]
    assert (nas["address"], nas["role"], nas["ssh"]) == (STORE, "nas", "none")
    assert declared["mounts"]["web1-media"]["server"] == "nas1"
    assert beside_a_nas.types(f"{beside_a_nas.typed[-1]} -v") == 0
    assert "the mounts from nas1 respond: /mnt/media on web1" in beside_a_nas.said


def test_what_is_printed_leads_to_the_plan_of_a_drill(owner: Owner) -> None:
    assert owner.types("discover --ansible hosts.ini --known-hosts known_hosts -o home.yaml") == 0
    assert "may_break" not in (owner.home / "home.yaml").read_text()
    assert owner.goes_on() == 0  # doctor
    assert owner.goes_on() == 3  # verify
    assert owner.goes_on() == 0  # verify --before reboot:web1
    assert owner.said.startswith("GO ")
    assert owner.goes_on() == 3  # drill --plan: nothing may be broken yet
    assert "inventory allow web1 reboot --until " in owner.said
    owner.allows()
    assert owner.types(owner.typed[-1]) == 0, "the same command again"
    assert "reboot web1" in owner.said
    assert len(owner.typed) < MOST
