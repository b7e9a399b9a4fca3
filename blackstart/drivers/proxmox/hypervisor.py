"""The ``HypervisorDriver`` for Proxmox VE.

It imports the rest of the package, and with it an HTTP library, only for a site with ``proxmox:``.
"""

from collections.abc import Mapping

from blackstart.drivers.endpoint_results import Question
from blackstart.drivers.hypervisor import DriverDependencies, HypervisorDriver, HypervisorDriverSet
lazy from blackstart.drivers.proxmox.driver import build_doctor_tests, connect_cluster


class ProxmoxDriver(HypervisorDriver):
    """The hypervisor driver for Proxmox VE, based on its API."""

    api = "proxmox"
    signs = ("/usr/bin/pveversion", "/usr/bin/pvesh")  # nothing below /etc/pve: that may hang

    def connect(self, wires: DriverDependencies) -> HypervisorDriverSet | None:
        """Build the drivers, if the inventory has ``proxmox:``."""
        access = wires.inventory.proxmox
        if access is None:
            return None
        return connect_cluster(wires, access)

    def doctor_tests(self, wires: DriverDependencies) -> Mapping[str, Question]:
        """Return the doctor's tests: one for each node's API, and one for the token."""
        return build_doctor_tests(wires)
