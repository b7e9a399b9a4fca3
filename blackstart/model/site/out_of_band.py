"""A node's BMCs in the inventory, and the commands with which a person powers the node on."""

# Annotations are not postponed: pydantic would compile each of them again on import.
import posixpath
import shlex
from typing import Annotated
from urllib.parse import urlsplit

from pydantic import Field

from blackstart.model.site.sections import Address, FileReference, InventorySection, Port, Reference

IPMI_PORT = 623
OPERATOR = "OPERATOR"
"""The lowest IPMI privilege level that may switch power (IPMI 2.0, table G-1)."""


class Redfish(InventorySection):
    """A BMC that speaks Redfish (DMTF DSP0266)."""

    url: str
    """The BMC's base URL, such as ``https://192.0.2.21``."""
    system: str
    """The machine's name below ``/redfish/v1/Systems``, or the full path of its resource."""
    user: str
    """An account on the BMC that may switch the power."""
    password: Reference
    """A reference to the account's password."""
    ca: FileReference | None = None
    """A reference to the BMC's CA certificate, instead of the system's trust store."""

    @property
    def host(self) -> str:
        """The BMC's address or host name."""
        return urlsplit(self.url).hostname or ""

    def on_by_hand(self) -> str:
        """Return a command that switches the machine on. It prompts for the password."""
        path = posixpath.join("/redfish/v1/Systems", self.system)  # or the whole path
        url = f"{self.url.rstrip('/')}{path}/Actions/ComputerSystem.Reset"
        kind, _, file = (self.ca or "").partition(":")
        words = ["curl", "--user", self.user, *(["--cacert", file] if kind == "file" else [])]
        # Not --json: curl has it only from 7.82 on, and Debian 11 and RHEL 9 have older ones.
        words += ["-H", "Content-Type: application/json", "-d", '{"ResetType": "On"}', url]
        return shlex.join(words)


class Ipmi(InventorySection):
    """A BMC that speaks IPMI 2.0 (RMCP+).

    If the node also has ``out_of_band``, IPMI is used when Redfish does not respond or lacks a
    command. For example, iLO 5 has no Redfish command that cuts the power and restores it.
    """

    address: Address
    """The BMC's IP address."""
    port: Port = IPMI_PORT
    """The BMC's UDP port."""
    user: Annotated[str, Field(min_length=1, max_length=16)]
    """An account on the BMC with the privilege level Operator."""
    password: Reference
    """A reference to the account's password, which has at most 20 bytes."""

    @property
    def host(self) -> str:
        """The BMC's address."""
        return str(self.address)

    def on_by_hand(self) -> str:
        """Return a command that switches the machine on. It prompts for the password."""
        words = ["ipmitool", "-I", "lanplus", "-H", self.host, "-p", str(self.port)]
        words += ["-U", self.user, "-a", "-L", OPERATOR, "chassis", "power", "on"]
        return shlex.join(words)
