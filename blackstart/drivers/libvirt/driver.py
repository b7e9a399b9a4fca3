"""The ``HypervisorDriver`` for libvirt."""

import re
from collections.abc import Mapping
from typing import get_args

from blackstart.drivers.base import CommandRunner, GuestControl
from blackstart.drivers.hypervisor import DISCOVERY_PATIENCE, SshHypervisorDriver
from blackstart.drivers.libvirt import domains
from blackstart.drivers.libvirt.guests import LibvirtGuestDriver
from blackstart.drivers.libvirt.needs import STATES
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.hosts.survey import Domains
from blackstart.model.hypervisors.domain_needs import Kind
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, libvirt_connection_of
from blackstart.model.hypervisors.libvirt_guests import (
    NOT_STARTED,
    TRUENAS_SOCKET,
    TRUENAS_URI,
    connection_for,
)
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.readiness import LibvirtFacts

_FIXES = {
    domains.NO_VIRSH: "the package libvirt-clients is missing",
    NOT_STARTED: "start libvirtd.service or virtqemud.service, which also starts the guests",
    "ermission denied": "add {user} to the group libvirt",
    "authentication": "add {user} to the group libvirt",
    "": "systemctl status libvirtd.service virtqemud.service",
}
_OWN_WORDS = frozenset(
    {
        *(*STATES, *get_args(Kind), "backing", "named", "makes", "unread", "default", "libvirt"),
        *("qemu", "lxc", "hooks", "images", "pool", "network", "bridge", "running", "shut", "off"),
        *("yes", "no", "enable", "name", "state", "active", "autostart", "persistent", "id"),
        *("boot", "dev", "etc", "run", "srv", "sys", "tmp", "usr", "var", "nfs", "zfs", "test"),
    }
)
"""Words that virsh's output uses itself; a guest or pool with such a name is not anonymised."""
_XML_WORD = re.compile(r'<(\w+)| (\w+)=(?=")|(?:(?<=type=)|(?<=mode=)|(?<=device=))"([\w-]+)"')


class LibvirtDriver(SshHypervisorDriver[LibvirtFacts]):
    """The hypervisor driver for libvirt, based on virsh(1)."""

    api = "libvirt"
    # The autostart links reveal a host whose daemon and sockets are stopped.
    signs = (
        "/run/libvirt/libvirt-sock",
        "/run/libvirt/virtqemud-sock",
        TRUENAS_SOCKET,
        "/etc/libvirt/qemu/autostart/*.xml",
    )
    facts = LibvirtFacts
    readiness_field = "libvirt"
    fixes = _FIXES
    program = "virsh"

    def build_guest_control(self, runner: CommandRunner, inventory: Inventory) -> GuestControl:
        return LibvirtGuestDriver(runner, inventory)

    def query_raw_output(
        self, runner: CommandRunner, inventory: Inventory, host: str
    ) -> Mapping[str, ScriptSectionOutput]:
        return domains.query_domains(runner, host, libvirt_connection_of(inventory, host))

    def read(self, runner: CommandRunner, inventory: Inventory, host: str) -> LibvirtFacts:
        return domains.collect_domains(runner, host, libvirt_connection_of(inventory, host))

    def check_connection(self, runner: CommandRunner, inventory: Inventory, host: str) -> str:
        uuids = domains.list_domains(runner, host, libvirt_connection_of(inventory, host))
        return f"libvirt, {len(uuids)} guests"

    def discover_guests(self, runner: CommandRunner, host: str) -> Domains:
        is_truenas = runner.run(host, f"test -e {TRUENAS_SOCKET}", timeout_s=domains.LIST_S).ok
        connection = connection_for(TRUENAS_URI if is_truenas else None)
        return domains.survey_domains(runner, host, connection, patience=DISCOVERY_PATIENCE)

    def read_undeclared_guests(
        self, runner: CommandRunner, inventory: Inventory, host: str
    ) -> Domains:
        declared = {guest_id_and_tool(inventory, name).id for name in inventory.guests_of(host)}
        return domains.survey_domains(
            runner, host, libvirt_connection_of(inventory, host), declared
        )

    def private_names(
        self, answers: Mapping[str, ScriptSectionOutput], generic: frozenset[str]
    ) -> set[str]:
        """Return the names of domains, networks and pools, and of files named after them."""

        def text_of(*sections: str) -> str:
            return "\n".join(
                line for it in sections for line in answers.get(it, ScriptSectionOutput()).lines
            )

        names = {*re.findall(r"^Name: +(.*\S)", text_of("domains", "needed"), re.MULTILINE)}
        names |= {*re.findall(r"\t(.+)", text_of("guest_ends"))}
        words = {
            word.lower() for found in _XML_WORD.findall(text_of("domain_xml")) for word in found
        }
        kept = words | generic | _OWN_WORDS
        names = {it for it in names if len(it) > 1 and not it.isdigit() and it.lower() not in kept}
        files = text_of("domain_xml", "disks", "needs", "need_makers", "hooks", "vlan_scripts")
        return names | {
            found
            for name in names
            for found in re.findall(
                rf"(?<=/)(?:[\w-]*[_-])?{re.escape(name)}(?![a-z])[\w-]*", files
            )
        }
