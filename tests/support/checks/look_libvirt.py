"""A libvirt host of a ``.look`` file: ``== libvirt.NAME`` is a section of ``ask_domains``.

A case that is not a whole host has one running domain with autostart; ``libvirt.devices`` is the
XML of its devices, and ``libvirt.networks`` that of the host's networks.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from blackstart.drivers.libvirt.domains import parse_domain_facts
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hypervisors.libvirt_guests import LXC, QEMU
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.observe.collect.host.capture import WHOLE
from tests.support.checks.proxmox_cases import mount, mounted
from tests.support.vendors.fake_virsh import INFO, UUID

LIBVIRT = "libvirt."


def site(parts: Mapping[str, str], boot: HostBootFacts) -> dict[str, Any]:
    """What the checks of libvirt ask for."""
    own = {key.removeprefix(LIBVIRT): it for key, it in parts.items() if key.startswith(LIBVIRT)}
    nothing = ScriptSectionOutput(error="not asked")
    if WHOLE not in parts:
        devices, networks = own.get("devices", ""), own.get("networks", "")
        xml = f"<domain><uuid>{UUID}</uuid><devices>{devices}</devices>\n</domain>\n{networks}"
        own, nothing = {"domains": INFO, "domain_xml": xml, **own}, ScriptSectionOutput()
    said: dict[str, ScriptSectionOutput] = defaultdict(lambda: nothing)
    for title, text in own.items():
        name, _, how = title.partition(" ")
        said[name] = (
            ScriptSectionOutput(error=text)
            if how == "!"
            else ScriptSectionOutput(tuple(text.splitlines()))
        )
    connection = LXC if '<domain type="lxc"' in own.get("domain_xml", "") else QEMU
    node = {"address": "192.0.2.11", "api": "libvirt", "libvirt_uri": connection.uri}
    mounts = [mount(it.target, it.source, it.fstype) for it in boot.mounted.value or ()]
    whole = {"site": "home", "domain": "lab.test", "nodes": {"a1": node}}
    return {
        "libvirt_host": "a1",
        "inventory": Inventory.model_validate(whole),
        "hypervisor_and_bmc_facts": HypervisorAndBmcFacts(
            libvirt={"a1": parse_domain_facts("a1", said, connection)}
        ),
        "host_boot_facts": {"a1": boot},
        "facts": mounted(*mounts) if mounts else SiteFacts(taken_at=0.0),
    }
