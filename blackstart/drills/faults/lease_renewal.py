"""The ``lease-renewal`` fault: make a host's DHCP client renew its lease.

A server that has lost its host entries still makes offers, but hands out a different address; only
a real request shows that. The client's renew command is used if it has one, because restarting
systemd-networkd would remove other programs' routes, rules and addresses (networkd.conf(5):
``ManageForeignRoutes=``). A guest that ends up at another address is a finding for
``addresses-stable``, not a failure of the fault. A node has no hypervisor through which to reach
it then, so its renewal counts as a network change, and a dead-man timer restores its address.
"""

import json
import re
import shlex
from dataclasses import dataclass, field, replace
from typing import Any

from pydantic import ValidationError

from blackstart.drills.faults.base import (
    DHCP_CLIENT_UNIT,
    Fault,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    FinalFaultConfirmation,
    manual_command,
    poll_until_proven,
)
from blackstart.drills.faults.on_host import run_guarded
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.model.faults.changes import RestartUnitStep
from blackstart.model.outages.subjects import MAAS_API, subject
from blackstart.model.site.hosting import hosts_renewing_after_restart
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.ip_addresses import addresses_of_mac
from blackstart.observe.collect.dhcp_clients import INFINITE_LIFETIME, READ_ADDRESSES
from blackstart.pace import paced
from blackstart.runtime.redaction import mask_and_shorten
lazy from blackstart.drills.faults.address_restore import ROUTE_AND_BOOT, RestoreAddressStep
lazy from blackstart.drills.faults.units import first_active_unit, read_invocation_id

# A DHCP client sets an address's lifetime to that of its lease (ip-address(8): ``valid_lft``),
# while a static address never expires. So the expiry time shows whether there is a lease, and
# whether it was renewed: only a server's reply extends it.

LOOK = READ_ADDRESSES
LOOK_TIMEOUT_S = paced(15.0)
FOR_EVER = INFINITE_LIFETIME


@dataclass(frozen=True, slots=True)
class HostDhcpLease:
    """A host's DHCP address, which expires at uptime ``ends_at``, in ``left_s`` seconds.

    ``device`` is its interface, and ``others`` are that interface's other IPv4 addresses.
    """

    address: str
    ends_at: float
    left_s: float
    device: str
    others: tuple[str, ...] = ()
    prefix: int = 32


def read_current_lease(site: SiteDrivers, guest: str) -> HostDhcpLease | None:
    """Return the longest-lasting lease on a host's NIC, or ``None``.

    For a guest, that is the NIC with the declared MAC address. For a node, it is the NIC with the
    declared address, or any NIC if none has it (the node is reached through NAT).

    Raises ``DriverError``.
    """
    return parse_lease(site, guest, site.runner.run(guest, LOOK, timeout_s=LOOK_TIMEOUT_S).stdout)


def parse_lease(site: SiteDrivers, guest: str, said: str) -> HostDhcpLease | None:
    """Parse a lease from the output of ``ip -j address``. Raises ``Rejected`` if it is invalid."""
    try:
        text, _, uptime = said.strip().rpartition("\n")
        now = float(uptime)
        held = [
            HostDhcpLease(
                address=str(item["local"]),
                ends_at=now + int(item["valid_life_time"]),
                left_s=item["valid_life_time"],
                device=str(card["ifname"]),
                prefix=int(item.get("prefixlen", 32)),
                others=tuple(
                    str(other["local"])
                    for other in card["addr_info"]
                    if other is not item and other.get("family") == "inet"
                ),
            )
            for card in _declared_nics(site.inventory, guest, json.loads(text))
            for item in card["addr_info"]
            if _is_expiring_ipv4(item)
        ]
    except (KeyError, TypeError, ValueError) as error:
        output = mask_and_shorten(said, 80)
        raise Rejected(f"the addresses of {guest} could not be read: {output!r}") from error
    return max(held, key=lambda lease: lease.ends_at, default=None)


def _declared_nics(
    inventory: Inventory, host: str, nics: list[dict[str, Any]]
) -> list[dict[str, Any]]:
    if host in inventory.guests:
        mac = inventory.guests[host].mac
        return [nic for nic in nics if str(nic.get("address", "")).lower() == mac]
    address = inventory.nodes[host].address
    own = [nic for nic in nics if any(it.get("local") == str(address) for it in nic["addr_info"])]
    return own if own and not address.is_loopback else nics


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
class DhcpRenewalFault:
    """Make the guest ``target`` renew its DHCP lease."""

    target: str
    name: str = "lease-renewal"
    _lease_at_injection: HostDhcpLease | None = field(default=None, init=False, repr=False)
    """The lease at the moment of injection; the guest may have renewed since the plan."""

    def adapt_to_target(self, site: SiteDrivers) -> Fault:
        """Return the variant for a node, or this fault for a guest."""
        return NodeDhcpRenewalFault(self.target) if self.target in site.inventory.nodes else self

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Record the client's invocation id and the current lease in a plan.

        Raises ``Rejected`` if no client is active, the address is static, or restarting the client
        would remove other programs' network settings.
        """
        guest = site.inventory.guests[self.target]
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
        return self._plan_renewal(site, held)

    def _plan_renewal(self, site: SiteDrivers, held: HostDhcpLease) -> FaultPlan:
        inventory, unit = site.inventory, _find_dhcp_client_unit(site, self.target, held)
        command = _renew_command(unit, held.device)
        servers = inventory.dhcp
        budgets = [server.budget for server in servers.values()]
        return FaultPlan(
            fault=self.name,
            target=self.target,
            reversibility=FaultReversibility.SELF_HEALING,
            blast_radius=(self.target,),
            manual_undo_commands=(
                f"# if {self.target} stays unreachable, restart {unit} from its console",
                manual_command(inventory, self.target, command),
            ),
            parameters={
                DHCP_CLIENT_UNIT: unit,
                "command": command,
                "bound_s": max(budgets, default=LEASE_S),
            },
            state_before={
                "invocation": read_invocation_id(site, self.target, unit),
                "address": held.address,
                "ends_at": held.ends_at,
            },
            # MAAS rewrites the configuration of dhcpd some time after its own start.
            waits_for_subjects=(
                *([MAAS_API] if inventory.maas else []),
                *(subject("dhcp", it) for it in servers),
            ),
        )

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Read the lease again and tell the client to renew; the ssh connection may drop.

        Raises ``Rejected`` if the command fails.
        """
        command = f"{LOOK} && {plan.parameters['command']}"
        try:
            result = site.runner.run(self.target, command, timeout_s=RESTART_TIMEOUT_S)
        except Unreachable, TimedOut:
            return
        if not result.ok:
            raise Rejected(
                f"{self.target}: the command to renew the DHCP lease failed: "
                f"{result.describe_failure()}"
            )
        self._lease_at_injection = parse_lease(site, self.target, result.stdout)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the renewal took place.

        It did if the lease now expires later, or the hypervisor sees a new address. It also counts
        as an effect if the guest has no address at all when the wait ends.
        """
        bound_s = float(plan.parameters["bound_s"])
        outside: FaultConfirmation | None = None

        def check_renewed() -> FaultConfirmation:
            nonlocal outside
            outside = None
            try:
                return self._confirm_over_ssh(site, plan)
            except DriverError as error:
                site.runner.forget(self.target)
                outside = self._confirm_via_hypervisor(site, plan)
                return (
                    outside if outside and outside.holds else FaultConfirmation(False, str(error))
                )

        late = f"{self.target} got no new DHCP lease within {bound_s:.0f} s"
        proof = poll_until_proven(site, check_renewed, bound_s=bound_s, otherwise=late)
        if not proof.holds and outside is not None:
            return FaultConfirmation(True, f"{outside.detail} after {bound_s:.0f} s")
        return proof

    def _confirm_over_ssh(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm the renewal over ssh. Raises ``DriverError``."""
        unit, before = plan.dhcp_client_unit, str(plan.state_before["invocation"])
        if unit not in RENEWS and read_invocation_id(site, self.target, unit) == before:
            return FaultConfirmation(
                False, f"{unit} has not restarted (its invocation id is still {before})"
            )
        held = read_current_lease(site, self.target)
        if held is None:
            return FaultConfirmation(
                False, f"{unit} was asked to renew the DHCP lease and has no lease yet"
            )
        ended_at = (
            self._lease_at_injection.ends_at
            if self._lease_at_injection
            else float(plan.state_before["ends_at"])
        )
        if held.address == plan.state_before["address"] and held.ends_at < ended_at + MOVED_S:
            return FaultConfirmation(
                False, f"{unit} was asked to renew but still has its old lease"
            )
        said = f"{self.target} renewed its lease: {held.address} for {held.left_s:.0f} s"
        return FaultConfirmation(True, f"{said} ({unit})")

    def _confirm_via_hypervisor(
        self, site: SiteDrivers, plan: FaultPlan
    ) -> FaultConfirmation | None:
        """Ask the hypervisor whether the guest's address has changed since the renewal.

        Returns ``None`` if it is unchanged or unknown, and a positive proof for a new address. If
        the guest has no address, the proof is negative; the caller accepts that only at its
        timeout.
        """
        seen = site.guests.observe()[self.target].interfaces
        if seen.value is None:
            return None
        addresses = addresses_of_mac(seen.value, site.inventory.guests[self.target].mac)
        said = (
            f"{self.target} requested a new lease and now has "
            f"{', '.join(addresses) or 'no address'}"
        )
        if plan.state_before["address"] in addresses:
            return None
        return FaultConfirmation(bool(addresses), f"{said} ({seen.source})")

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Do nothing: the drill tests whether the client gets a lease by itself."""

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the guest has a lease, or that its hypervisor reports an address for it."""
        bound_s = float(plan.parameters["bound_s"])

        def has_address() -> FaultConfirmation:
            try:
                held = read_current_lease(site, self.target)
                if first_active_unit(site, self.target, (plan.dhcp_client_unit,)) and held:
                    return FaultConfirmation(True, f"{self.target} has a lease for {held.address}")
                return FaultConfirmation(False, "the guest has no DHCP lease")
            except (Unreachable, TimedOut) as error:  # ssh fails if the address changed
                site.runner.forget(self.target)
                cards = site.guests.observe()[self.target].interfaces
                addresses = addresses_of_mac(
                    cards.value or {}, site.inventory.guests[self.target].mac
                )
                if not addresses:
                    return FaultConfirmation(False, str(error))
                return FaultConfirmation(
                    True, f"{self.target} has {', '.join(addresses)} ({cards.source})"
                )

        late = f"{self.target} got no address within {bound_s:.0f} s"
        return poll_until_proven(site, has_address, bound_s=bound_s, otherwise=late)


LOST_S = paced(60.0)
"""Seconds after its renewal from which a node that does not answer has lost its address."""
VERDICT_S = paced(60.0)
"""Seconds that the dead-man timer waits beyond that, so that the drill records the loss first."""


@dataclass
class NodeDhcpRenewalFault(DhcpRenewalFault):
    """Make the node ``target`` renew its DHCP lease, with a dead-man timer for its address."""

    _injected_at: float = field(default=0.0, init=False, repr=False)
    _loss: str = field(default="", init=False, repr=False)
    """How the node was seen to lose its address, if it was."""

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the renewal as a network change whose undo restores the address and its route.

        Raises ``Rejected`` if the node has no lease, or renewing it would lose other settings.
        """
        held, declared = read_current_lease(site, self.target), site.inventory.nodes[self.target]
        if held is None or str(declared.address) in held.others:
            raise Rejected(
                f"{self.target} has no DHCP lease to renew: the address at which it is reached "
                "does not expire"
            )
        plan, undo = self._plan_renewal(site, held), self._plan_undo(site, held)
        return replace(
            plan,
            blast_radius=(self.target, *site.inventory.guests_of(self.target)),
            manual_undo_commands=(
                f"{undo.by_hand()}  # on the console of {self.target}",
                *plan.manual_undo_commands,
            ),
            needs_out_of_band=True,
            undo=(undo,),
            undo_host=self.target,
            unreachable_s=LOST_S + VERDICT_S,
        )

    def _plan_undo(self, site: SiteDrivers, held: HostDhcpLease) -> RestoreAddressStep:
        result = site.runner.run(self.target, ROUTE_AND_BOOT, timeout_s=LOOK_TIMEOUT_S)
        boot_id, _, routes = result.stdout.partition("\n")
        route = re.search(
            rf"^default via (\S+) dev {re.escape(held.device)}\s", routes, re.MULTILINE
        )
        try:
            return RestoreAddressStep(
                device=held.device,
                address=f"{held.address}/{held.prefix}",
                gateway=route[1] if route else "",
                boot_id=boot_id if result.ok else "",
            )
        except ValidationError as error:
            wrong = ", ".join(str(item["loc"][0]) for item in error.errors())
            raise Rejected(
                f"{self.target}: the address could not be restored after a failed renewal "
                f"(unusable: {wrong}) {result.stderr.strip()}".strip()
            ) from error

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Tell the client to renew while the dead-man timer is armed; the connection may drop."""
        self._loss, self._injected_at = "", site.clock.monotonic()
        command = f"{LOOK} && {plan.parameters['command']}"
        try:
            output = run_guarded(site, plan, command, "the renewal", timeout_s=RESTART_TIMEOUT_S)
        except Unreachable, TimedOut:
            return
        self._lease_at_injection = parse_lease(site, self.target, output)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the lease was renewed, or that the node has stopped answering."""
        address, answered_at = plan.state_before["address"], self._injected_at

        def check_renewed() -> FaultConfirmation:
            nonlocal answered_at
            try:
                proof = self._confirm_over_ssh(site, plan)
            except Unreachable, TimedOut:
                silent_s = site.clock.monotonic() - answered_at
                if silent_s < LOST_S:
                    raise
                self._loss = f"{self.target} did not answer at {address} for {silent_s:.0f} s"
                return FinalFaultConfirmation(True, f"{self._loss} after it asked for a new lease")
            answered_at = site.clock.monotonic()
            return proof

        bound_s = max(float(plan.parameters["bound_s"]), LOST_S + VERDICT_S)
        late = f"{self.target} got no new DHCP lease within {bound_s:.0f} s"
        return poll_until_proven(
            site, check_renewed, bound_s=bound_s, host=self.target, otherwise=late
        )

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the node has a lease for its old address, before the undo restores that."""
        address = plan.state_before["address"]
        if not self._loss:
            held = read_current_lease(site, self.target)
            if held is not None and held.address == address:
                return FaultConfirmation(True, f"{self.target} kept its address, {address}")
            self._loss = f"{self.target} has {held.address if held else 'no lease'}, not {address}"
        return FaultConfirmation(
            False, f"{self._loss}; reserve that address for it on the DHCP server"
        )

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Restore the address if the node has lost it and can still be reached."""
        UndoStepReverter().revert(site, plan)

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the node has its address, waiting for its dead-man timer if need be."""
        (undo,) = plan.undo
        assert isinstance(undo, RestoreAddressStep)

        def has_address() -> FaultConfirmation:
            if not site.runner.run(self.target, undo.proof(), timeout_s=LOOK_TIMEOUT_S).ok:
                return FaultConfirmation(False, f"{undo.device} does not have {undo.address}")
            held = read_current_lease(site, self.target)
            if held is not None and held.address == plan.state_before["address"]:
                return FaultConfirmation(True, f"{self.target} has a lease for {held.address}")
            return FaultConfirmation(
                True,
                f"{self.target} has {undo.address} again, but without a lease, and only until it "
                "reboots; fix the DHCP server, then restart the DHCP client",
            )

        bound_s = (plan.deadman.lease_s if plan.deadman else 0) + VERDICT_S
        late = f"{self.target} did not get its address back within {bound_s:.0f} s"
        return poll_until_proven(
            site, has_address, bound_s=bound_s, host=self.target, otherwise=late
        )


def _find_dhcp_client_unit(site: SiteDrivers, guest: str, held: HostDhcpLease) -> str:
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
                f"would lose these settings: {'; '.join(foreign) or seen.describe_failure()}; "
                "exclude this host, or switch it to systemd-networkd or dhcpcd, which can renew "
                "without a restart"
            )
    return unit


def _renew_command(unit: str, device: str) -> str:
    renews = RENEWS.get(unit)
    return f"{renews} {shlex.quote(device)}" if renews else RestartUnitStep(unit=unit).command()


def renew_lease(guest: str) -> DhcpRenewalFault:
    """Make the DHCP client of a guest or node renew its lease.

    On a node this is a network change: it needs a BMC or a waiver, and as a follow-up fault also
    ``after_restart: true`` in its consent.
    """
    return DhcpRenewalFault(guest)


def renew_all_leases(inventory: Inventory) -> tuple[DhcpRenewalFault, ...]:
    """Return a lease renewal for every host that has consented to one after a restart."""
    return tuple(map(renew_lease, hosts_renewing_after_restart(inventory)))
