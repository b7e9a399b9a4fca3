"""``blackstart verify HOST``: one command, without an inventory, says whether a host comes back."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.sites.loopback_site import LOCAL, Host, host
from tests.support.sites.plain_hosts import Owner, plain

pytestmark = pytest.mark.integration


@pytest.fixture
def web(tmp_path: Path) -> Iterator[Host]:
    """A Debian host that answers by ssh."""
    with host(tmp_path / "web1", 1, LOCAL) as machine:
        plain(machine, "web1")
        yield machine


@pytest.fixture
def owner(tmp_path: Path, web: Host) -> Owner:
    """Somebody with an empty folder, who has logged in there before."""
    (tmp_path / "home").mkdir()
    return Owner(tmp_path / "home")


def named(machine: Host, **changes: object) -> str:
    """The host as a person names it, with the options for its login."""
    access = {**machine.access, **changes}
    key, known = (str(access[it]).removeprefix("file:") for it in ("key", "known_hosts"))
    login = f"{access['user']}@{LOCAL}:{access['port']}"
    return f"{login} --ssh-key {key} --known-hosts {known}"


def test_one_command_answers_and_leads_on_to_a_drill(owner: Owner, web: Host) -> None:
    assert owner.types(f"verify {named(web)} --json out.json") == 0
    assert owner.said.startswith("GO        reboot of web1: ")
    assert owner.said.count("\nunproven ") == owner.said.count("(--no-state)") == 1
    document = json.loads((owner.home / "out.json").read_text())
    assert (document["decision"], document["act"]) == ("go", "reboot:web1")
    assert owner.goes_on() == 0  # the same with --save
    assert owner.goes_on() == 3  # drill --plan: nothing may be broken yet
    assert "inventory allow web1 reboot --until " in owner.said
    owner.allows()
    assert owner.types(owner.typed[-1]) == 0, "the same command again"
    assert "reboot web1" in owner.said


def test_what_prevents_a_boot_is_explained_without_an_inventory(owner: Owner, web: Host) -> None:
    mounted = (web.folder / "mounted").read_text().rstrip()
    web.says({"mounted": f"{mounted}\n/dev/sdz1 /srv/films ext4 rw 0 0\n"})
    assert owner.types(f"verify {named(web)}") == 1
    problem = "mounted by hand, and will not be mounted after a reboot: /srv/films"
    assert f"what_is_mounted_comes_back [web1]: {problem}" in owner.said
    assert owner.goes_on() == 0  # explain 1
    assert f"problem   {problem}" in owner.said
    assert owner.goes_on() == 1  # verify again, as typed
