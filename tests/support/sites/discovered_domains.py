"""Run discovery on a libvirt host with a fake virsh."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.hosts.survey import Domains
from blackstart.model.site.ssh_access import SshAccess
from blackstart.observe.collect.host.survey import parse_survey
from blackstart.observe.discover.document import render_hosts_inventory
from blackstart.observe.discover.hosts import DiscoveredHost, DiscoveredHosts
from tests.support.sites.discovered_hosts import plain
from tests.support.vendors.fake_virsh import ANSWERS, MAC, Host

KVM, GUEST = "192.0.2.11", "192.0.2.61"
LEASED = f"""\
 Name       MAC address          Protocol     Address
-------------------------------------------------------------------------------
 vnet0      {MAC}    ipv4         192.168.122.62/24

"""


def found(name: str, address: str, **more: str) -> DiscoveredHost:
    """A host that was read by ssh."""
    said = {
        key: ScriptSectionOutput(tuple(text.split("\n")))
        for key, text in plain(name, address).items()
    }
    said |= {key: ScriptSectionOutput(tuple(text.split("\n"))) for key, text in more.items()}
    return DiscoveredHost(name, address, SshAccess(user="root"), parse_survey(name, said))


def text(domains: Domains, *others: DiscoveredHost) -> str:
    """The inventory of a host with these guests."""
    carrier = replace(found("kvm1", KVM, kinds="libvirt"), domains=domains)
    return render_hosts_inventory(DiscoveredHosts((carrier, *others)), "today")


def virsh(root: Path, answers: Mapping[str, str] = {}) -> Host:
    """A host whose virsh knows one domain, ``web``."""
    return Host(root, {**ANSWERS, "domifaddr": LEASED, **answers})
