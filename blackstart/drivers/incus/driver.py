"""The ``HypervisorDriver`` for Incus."""

import re
from collections.abc import Mapping

from blackstart.drivers.base import CommandRunner, GuestControl
from blackstart.drivers.hypervisor import DISCOVERY_PATIENCE, SshHypervisorDriver
from blackstart.drivers.incus import guests
from blackstart.drivers.incus import host as incus_host
from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.errors import DriverError
from blackstart.model.hosts.survey import Domains
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.hypervisors.incus_guests import (
    CLUSTERED,
    INCUS_DAEMON_UNIT,
    NO_ACCESS,
    NOT_RUNNING,
    IncusFacts,
    IncusInstance,
    IncusManagedNetwork,
    IncusStoragePool,
)
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import unknown_record

_FIXES = {
    NOT_RUNNING: f"start {INCUS_DAEMON_UNIT}, which also starts its networks and instances",
    NO_ACCESS: "add {user} to the group incus-admin",
    CLUSTERED: (
        "see `incus cluster list`; remove `api: incus` and the node's guests from the inventory"
    ),
    "": f"systemctl status {INCUS_DAEMON_UNIT}",
}
_OWN_WORDS = frozenset(
    {
        *(*incus_host.DEVICE_KEYS, *IncusInstance.model_fields, *IncusStoragePool.model_fields),
        *(
            "default",
            "disk",
            "nic",
            "lxc",
            "qemu",
            "running",
            "stopped",
            "created",
            "true",
            "false",
        ),
        *(
            "bridge",
            "bridged",
            "macvlan",
            "physical",
            "dir",
            "zfs",
            "btrfs",
            "lvm",
            "ceph",
            "incus",
        ),
        *("yes", "no", "hidden", "autostart", "priority", "delay", "power", "address", "service"),
        *(
            "dev",
            "etc",
            "lib",
            "mnt",
            "run",
            "srv",
            "tmp",
            "usr",
            "var",
            "test",
            "target",
            "listens",
            "id",
        ),
    }
)
"""Words that Incus' output uses itself; an instance or pool with such a name is not anonymised."""
_INTERFACE = re.compile(r"(eth|en|br|bond|vlan|incusbr)\w*\d")


class IncusDriver(SshHypervisorDriver[IncusFacts]):
    """The hypervisor driver for Incus, based on incus(1)."""

    api = "incus"
    # The socket is no sign: it exists even where Incus is installed but has never been used.
    signs = tuple(
        f"/var/lib/incus/{path}" for path in ("guestapi/sock", "containers/*", "virtual-machines/*")
    )
    facts = IncusFacts
    readiness_field = "incus"
    fixes = _FIXES
    program = "incus"

    def build_guest_control(self, runner: CommandRunner, inventory: Inventory) -> GuestControl:
        return guests.IncusGuestDriver(runner, inventory)

    def query_raw_output(
        self, runner: CommandRunner, _: Inventory, host: str, /
    ) -> Mapping[str, ScriptSectionOutput]:
        return incus_host.query_host(runner, host)

    def read(self, runner: CommandRunner, _: Inventory, host: str, /) -> IncusFacts:
        try:
            return incus_host.parse_facts(host, incus_host.query_host(runner, host))
        except DriverError as error:
            return unknown_record(IncusFacts, f"ssh {host}: incus", error)

    def check_connection(self, runner: CommandRunner, _: Inventory, host: str, /) -> str:
        answers = incus_host.reduce_to_records(
            run(runner, host, incus_host.OF_GUESTS, timeout_s=guests.STEP_S)
        )
        answers["instances"].raise_for_error(f"incus on {host}")
        return f"Incus {answers['server'].lines[0]}, {len(answers['instances'].lines)} guests"

    def discover_guests(self, runner: CommandRunner, host: str) -> Domains:
        return guests.survey_instances(runner, host, patience=DISCOVERY_PATIENCE)

    def read_undeclared_guests(
        self, runner: CommandRunner, inventory: Inventory, host: str
    ) -> Domains:
        declared = {guest_id_and_tool(inventory, name).id for name in inventory.guests_of(host)}
        return guests.survey_instances(runner, host, declared)

    def private_names(
        self, answers: Mapping[str, ScriptSectionOutput], generic: frozenset[str]
    ) -> set[str]:
        """Return the names of instances, projects, devices, volumes, pools and networks."""
        names: set[str] = set()
        for instance in (
            incus_host.parse_records("", answers, "instances", IncusInstance).value or ()
        ):
            names |= {instance.name, instance.project, instance.id, *instance.devices}
            names |= {it.get("source", "") for it in instance.devices.values() if "pool" in it}
        names |= {
            it.name
            for it in incus_host.parse_records("", answers, "pools", IncusStoragePool).value or ()
        }
        for network in (
            incus_host.parse_records("", answers, "networks", IncusManagedNetwork).value or ()
        ):
            names |= {network.name, network.project}
        kept = generic | _OWN_WORDS
        return {
            name
            for name in names
            if len(name) > 1 and name.lower() not in kept and not _INTERFACE.fullmatch(name)
        }
