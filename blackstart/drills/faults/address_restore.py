"""The undo of a lease renewal on a node: restore the address that the node had."""

from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.faults.steps import LeftoverCheck, UndoStep
from blackstart.model.values.shell import to_shell

_IPV4 = r"[0-9]{1,3}(\.[0-9]{1,3}){3}"
Device = Annotated[str, Field(pattern=r"^[A-Za-z0-9_][A-Za-z0-9_.@-]{0,14}$")]
AddressWithPrefix = Annotated[str, Field(pattern=rf"^{_IPV4}/[0-9]{{1,2}}$")]
Gateway = Annotated[str, Field(pattern=rf"^({_IPV4})?$")]
BootId = Annotated[str, Field(pattern=r"^[a-z0-9-]{1,40}$")]

ROUTE_AND_BOOT = "cat /proc/sys/kernel/random/boot_id && ip -4 route show default"
"""A command that prints what the undo needs besides the address."""


class RestoreAddressStep(UndoStep):
    """Undo step: add an address and its default route again, if the interface has lost them.

    The address is static, so that the owner can log in until the DHCP server is fixed. The step
    does nothing after a reboot, where it would race with the DHCP client.
    """

    is_replaced_by_reboot = True
    kind: Literal["restore-address"] = "restore-address"
    device: Device
    address: AddressWithPrefix
    gateway: Gateway
    boot_id: BootId

    def command(self) -> str:
        """Return the command that restores the address; it changes nothing if that is present."""
        return f"{self.proof()} || {{ {self.by_hand()}; }}"

    def by_hand(self) -> str:
        device = to_shell(t"dev {self.device}")
        route = to_shell(
            t"[ -z {self.gateway} ] || ip -4 route show default | grep -q . || "
            t"ip -4 route add default via {self.gateway} {device:raw}"
        )
        return (
            f"ip link set {device} up; {self._has_address} || "
            f"ip -4 address add {self.address} brd + {device}; {route}"
        )

    def proof(self) -> str:
        """Return a test that the interface has the address, or that the node has rebooted."""
        return (
            f"{{ {self._has_address} || "
            f'[ "$(cat /proc/sys/kernel/random/boot_id)" != {self.boot_id} ]; }}'
        )

    def leftover_check(self) -> LeftoverCheck:
        """Search for the address without a lifetime; before the fault, it had one."""
        address = f" {self.address} "
        return LeftoverCheck(
            to_shell(t"ip -4 -o address show dev {self.device} permanent | grep -oF {address}"),
            f"the undo added {{}} to {self.device}; that address has no lease, and lasts only "
            "until the next boot",
            "reserve it on the DHCP server; before the retest, renew the lease as root: {command}",
        )

    @property
    def _has_address(self) -> str:
        address = f" {self.address} "
        return to_shell(t"ip -4 -o address show dev {self.device} | grep -qF {address}")
