"""The ``lease-renewal`` fault: make a guest's DHCP client renew its lease.

A server that has lost its host entries still makes offers, but hands out a different address; only
a real request shows that. The client's renew command is used if it has one, because restarting
systemd-networkd would remove other programs' routes, rules and addresses (networkd.conf(5):
``ManageForeignRoutes=``). A guest that ends up at another address is a finding for
``addresses-stable``, not a failure of the fault.
"""

from __future__ import annotations

import json
import shlex
from dataclasses import dataclass, field
from typing import Any

from blackstart.drivers.base import Site
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.faults.base import Plan, Proof, Reversibility, manual_command, poll_until_proven
from blackstart.faults.service import first_active_unit, read_invocation_id
from blackstart.model.changes import RestartUnit
from blackstart.model.inventory import Inventory
from blackstart.model.subjects import subject
from blackstart.pace import paced

# A DHCP client sets an address's lifetime to that of its lease (ip-address(8): ``valid_lft``),
# while a static address never expires. So the expiry time shows whether there is a lease, and
# whether it was renewed: only a server's reply extends it.

LOOK = "ip -j address show && cut -d' ' -f1 /proc/uptime"
LOOK_TIMEOUT_S = paced(15.0)
FOR_EVER = 0xFFFFFFFF
"""The lifetime of a static address (``INFINITY_LIFE_TIME`` in linux/if_addr.h)."""


@dataclass(frozen=True, slots=True)
class Lease:
    """A guest's DHCP address, which expires at uptime ``ends_at``, in ``left_s`` seconds.

    ``device`` is its interface, and ``others`` are that interface's other IPv4 addresses.
    """

    address: str
    ends_at: float
    left_s: float
    device: str
    others: tuple[str, ...] = ()


def read_current_lease(site: Site, guest: str) -> Lease | None:
    """Return the longest-lasting lease on the guest's declared NIC, or ``None``.

    Raises ``DriverError``.
    """
    return parse_lease(site, guest, site.runner.run(guest, LOOK, timeout_s=LOOK_TIMEOUT_S).stdout)


def parse_lease(site: Site, guest: str, said: str) -> Lease | None:
    """Parse a lease from the output of ``ip -j address``. Raises ``Rejected`` if it is invalid."""
    mac = site.inventory.guests[guest].mac
    try:
        text, _, uptime = said.strip().rpartition("\n")
        now = float(uptime)
        held = [
            Lease(
                address=str(item["local"]),
                ends_at=now + int(item["valid_life_time"]),
                left_s=item["valid_life_time"],
                device=str(card["ifname"]),
                others=tuple(
                    str(other["local"])
                    for other in card["addr_info"]
                    if other is not item and other.get("family") == "inet"
                ),
            )
            for card in json.loads(text)
            if str(card.get("address", "")).lower() == mac
            for item in card["addr_info"]
            if _is_expiring_ipv4(item)
        ]
    except (KeyError, TypeError, ValueError) as error:
        raise Rejected(f"the addresses of {guest} could not be read: {said[:80]!r}") from error
    return max(held, key=lambda lease: lease.ends_at, default=None)


def _is_expiring_ipv4(item: dict[str, Any]) -> bool:
    return item.get("family") == "inet" and int(item["valid_life_time"]) < FOR_EVER


NETWORKD, IFUPDOWN = "systemd-networkd.service", "networking.service"
DHCP_CLIENT = (
    *("guest-network.service", NETWORKD, "dhcpcd.service"),
    *("NetworkManager.service", IFUPDOWN),
)
"""The units that may run a DHCP client. ``networking`` (ifupdown(8)) is last, because it is also
active when another client manages the NIC.
"""
RENEWS = {NETWORKD: "networkctl renew", "dhcpcd.service": "dhcpcd --renew"}
"""The renew command of each client that has one (networkctl(1), dhcpcd(8)). The others are
restarted: NetworkManager keeps its interfaces up meanwhile, while ifupdown takes them down,
together with dhclient(8) or udhcpc.
"""
FOREIGN = """\
ip -4 rule show | grep -vE '^(0|32766|32767):'
ip -4 route show | grep -E ' proto ' | grep -vE ' proto (kernel|boot|dhcp|ra)'
true"""
"""A script that lists other programs' routing rules and routes, which ifupdown would lose."""
RESTART_TIMEOUT_S = paced(20.0)
LEASE_S = 120.0
"""Seconds to wait for a lease if no DHCP server declares a budget."""
MOVED_S = 2.0
"""Seconds by which the expiry must move to count as a renewal; lifetimes are whole seconds."""


@dataclass
class LeaseRenewal:
    """Make the guest ``target`` renew its DHCP lease."""

    target: str
    name: str = "lease-renewal"
    _lease_at_injection: Lease | None = field(default=None, init=False, repr=False)
    """The lease at the moment of injection; the guest may have renewed since the plan."""

    def plan(self, site: Site) -> Plan:
        """Record the client's invocation id and the current lease in a plan.

        Raises ``Rejected`` if no client is active, the address is static, or restarting the client
        would remove other programs' network settings.
        """
        guest, inventory = site.inventory.guests[self.target], site.inventory
        if not guest.ssh:
            raise Rejected(
                f"cannot make {self.target} renew its DHCP lease without a login; set `ssh: true` "
                "for this guest"
            )
        held = read_current_lease(site, self.target)
        if held is None:
            raise Rejected(
                f"{self.target} has no DHCP lease to renew: no address on {guest.mac} has a "
                "limited lifetime"
            )
        unit = _find_dhcp_client_unit(site, self.target, held)
        command = _renew_command(unit, held.device)
        servers = inventory.dhcp
        budgets = [server.budget for server in servers.values()]
        return Plan(
            fault=self.name,
            target=self.target,
            reversibility=Reversibility.SELF_HEALING,
            blast_radius=(self.target,),
            rescue=(
                f"# if {self.target} stays unreachable, restart {unit} from its console",
                manual_command(inventory, self.target, command),
            ),
            parameters={
                "unit": unit,
                "command": command,
                "bound_s": max(budgets, default=LEASE_S),
            },
            prior={
                "invocation": read_invocation_id(site, self.target, unit),
                "address": held.address,
                "ends_at": held.ends_at,
            },
            needs=tuple(subject("dhcp", name) for name in servers),
        )

    def inject(self, site: Site, plan: Plan) -> None:
        """Read the lease again and tell the client to renew; the ssh connection may drop.

        Raises ``Rejected`` if the command fails.
        """
        command = f"{LOOK} && {plan.parameters['command']}"
        try:
            result = site.runner.run(self.target, command, timeout_s=RESTART_TIMEOUT_S)
        except (Unreachable, TimedOut):
            return
        if not result.ok:
            raise Rejected(
                f"{self.target}: the command to renew the DHCP lease failed: "
                f"{result.stderr.strip()}"
            )
        self._lease_at_injection = parse_lease(site, self.target, result.stdout)

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Confirm that the renewal took place.

        It did if the lease now expires later, or the hypervisor sees a new address. It also counts
        as an effect if the guest has no address at all when the wait ends.
        """
        bound_s = float(plan.parameters["bound_s"])
        outside: Proof | None = None

        def check_renewed() -> Proof:
            nonlocal outside
            outside = None
            try:
                return self._confirm_over_ssh(site, plan)
            except DriverError as error:
                site.runner.forget(self.target)
                outside = self._confirm_via_hypervisor(site, plan)
                return outside if outside and outside.holds else Proof(False, str(error))

        late = f"{self.target} got no new DHCP lease within {bound_s:.0f} s"
        proof = poll_until_proven(site, check_renewed, bound_s=bound_s, otherwise=late)
        if not proof.holds and outside is not None:
            return Proof(True, f"{outside.detail} after {bound_s:.0f} s")
        return proof

    def _confirm_over_ssh(self, site: Site, plan: Plan) -> Proof:
        """Confirm the renewal over ssh. Raises ``DriverError``."""
        unit, before = str(plan.parameters["unit"]), str(plan.prior["invocation"])
        if unit not in RENEWS and read_invocation_id(site, self.target, unit) == before:
            return Proof(False, f"{unit} has not restarted (its invocation id is still {before})")
        held = read_current_lease(site, self.target)
        if held is None:
            return Proof(False, f"{unit} was asked to renew the DHCP lease and has no lease yet")
        ended_at = (
            self._lease_at_injection.ends_at
            if self._lease_at_injection
            else float(plan.prior["ends_at"])
        )
        if held.address == plan.prior["address"] and held.ends_at < ended_at + MOVED_S:
            return Proof(False, f"{unit} was asked to renew but still has its old lease")
        said = f"{self.target} renewed its lease: {held.address} for {held.left_s:.0f} s"
        return Proof(True, f"{said} ({unit})")

    def _confirm_via_hypervisor(self, site: Site, plan: Plan) -> Proof | None:
        """Ask the hypervisor whether the guest's address has changed since the renewal.

        Returns ``None`` if it is unchanged or unknown, and a positive proof for a new address. If
        the guest has no address, the proof is negative; the caller accepts that only at its
        timeout.
        """
        seen = site.guests.observe()[self.target].interfaces
        if seen.value is None:
            return None
        addresses = _addresses_of_mac(seen.value, site.inventory.guests[self.target].mac)
        said = (
            f"{self.target} requested a new lease and now has "
            f"{', '.join(addresses) or 'no address'}"
        )
        if plan.prior["address"] in addresses:
            return None
        return Proof(bool(addresses), f"{said} ({seen.source})")

    def revert(self, site: Site, plan: Plan) -> None:
        """Do nothing: the drill tests whether the client gets a lease by itself."""

    def prove_reverted(self, site: Site, plan: Plan) -> Proof:
        """Confirm that the guest has a lease, or that its hypervisor reports an address for it."""
        bound_s = float(plan.parameters["bound_s"])

        def has_address() -> Proof:
            try:
                held = read_current_lease(site, self.target)
                if first_active_unit(site, self.target, (plan.parameters["unit"],)) and held:
                    return Proof(True, f"{self.target} has a lease for {held.address}")
                return Proof(False, "the guest has no DHCP lease")
            except (Unreachable, TimedOut) as error:  # ssh fails if the address changed
                site.runner.forget(self.target)
                cards = site.guests.observe()[self.target].interfaces
                addresses = _addresses_of_mac(
                    cards.value or {}, site.inventory.guests[self.target].mac
                )
                if not addresses:
                    return Proof(False, str(error))
                return Proof(True, f"{self.target} has {', '.join(addresses)} ({cards.source})")

        late = f"{self.target} got no address within {bound_s:.0f} s"
        return poll_until_proven(site, has_address, bound_s=bound_s, otherwise=late)


def _find_dhcp_client_unit(site: Site, guest: str, held: Lease) -> str:
    """Return the unit that manages the lease. Raises ``Rejected`` if restarting it is unsafe."""
    units: tuple[str, ...] = DHCP_CLIENT
    managed = f"networkctl --no-legend list {shlex.quote(held.device)} | grep -q configur"
    if not site.runner.run(guest, managed, timeout_s=RESTART_TIMEOUT_S).ok:
        units = tuple(unit for unit in units if unit != NETWORKD)
    unit = first_active_unit(site, guest, units)
    if unit == IFUPDOWN:
        seen = site.runner.run(guest, FOREIGN, timeout_s=RESTART_TIMEOUT_S)
        foreign = [*held.others, *(" ".join(line.split()) for line in seen.stdout.splitlines())]
        if foreign or not seen.ok:
            raise Rejected(
                f"{guest} can renew its lease only by restarting all networking ({unit}), which "
                f"would lose these settings: {'; '.join(foreign) or seen.stderr.strip()}; exclude "
                "this guest, or switch it to systemd-networkd or dhcpcd, which can renew without "
                "a restart"
            )
    return unit


def _renew_command(unit: str, device: str) -> str:
    renews = RENEWS.get(unit)
    return f"{renews} {shlex.quote(device)}" if renews else RestartUnit(unit=unit).command()


def _addresses_of_mac(interfaces: dict[str, Any], mac: str) -> tuple[str, ...]:
    found = [item for key, items in interfaces.items() if key.lower() == mac for item in items]
    return tuple(str(address).partition("/")[0] for address in found)


def renew_lease(guest: str) -> LeaseRenewal:
    """Make a guest's DHCP client renew its lease."""
    return LeaseRenewal(guest)


def everyone_renews(inventory: Inventory) -> tuple[LeaseRenewal, ...]:
    """Return a lease renewal for every guest that should be running and has consented to it."""
    return tuple(
        renew_lease(name)
        for name, guest in inventory.guests.items()
        if guest.running and "lease-renewal" in guest.may_break
    )
