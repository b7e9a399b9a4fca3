"""A guest logs in with the site's ssh settings, with its own, or not at all."""

import pytest

from blackstart.errors import BlackstartError
from blackstart.loader.inventory import parse

SITE = """
site: home
domain: home.arpa
ssh: {{user: root}}
nodes:
  pve: {{address: 192.0.2.10, api: proxmox}}
guests:
  web: {{node: pve, vmid: 100, kind: qemu, address: 192.0.2.20, mac: "bc:24:11:00:00:14", ssh: {}}}
"""
COMPOSE = "compose: {blog: {host: web, directory: /opt/blog, services: [app]}}"


@pytest.mark.parametrize(("value", "user"), [("true", "root"), ("{user: ubuntu}", "ubuntu")])
def test_guest_with_a_login(value, user):
    inventory = parse(SITE.format(value) + COMPOSE, "home.yaml")
    assert inventory.ssh_of("web").user == user
    assert inventory.ssh_of("pve").user == "root"


@pytest.mark.parametrize("value", ["false", "none"])
def test_guest_without_a_login(value):
    inventory = parse(SITE.format(value), "home.yaml")
    assert (inventory.guests["web"].ssh, inventory.ssh_of("web")) == (False, None)
    with pytest.raises(BlackstartError, match="containers are read over ssh"):
        parse(SITE.format(value) + COMPOSE, "home.yaml")


@pytest.mark.parametrize(("value", "problem"), [("ubuntu", "'ssh'"), ("{usr: ubuntu}", "'usr'")])
def test_invalid_login_of_a_guest_is_reported_with_its_line(value, problem):
    with pytest.raises(BlackstartError, match=f"home.yaml:8: .*{problem}"):
        parse(SITE.format(value), "home.yaml")
