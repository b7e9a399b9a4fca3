"""Guards that blackstart can reach the target during a fault: by network and by power control."""

from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_address

from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
    unreadable_refusal,
)
from blackstart.drills.safety.guards.internet import refuse_tunnelled_login
from blackstart.drills.safety.guards.leases import refuse_leased_undo
from blackstart.drills.safety.guards.undeclared import with_undeclared_guests
from blackstart.drills.safety.own_machine.position import OwnMachine, find_own_machine
from blackstart.drivers.switches.base import switch_of
from blackstart.errors import DriverError
from blackstart.model.network.address_map import address_map
from blackstart.model.outages.subjects import behind_jump_hosts, hosts_with_login
from blackstart.model.site.census import is_undeclared
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import JumpHost
from blackstart.model.snapshots.precondition_facts import LocalMachineFacts
from blackstart.model.values.ip_addresses import Ip, address_or_none, canonical_address
lazy from blackstart.drills.safety.own_machine.hazards import ELSEWHERE, find_hazards
lazy from blackstart.drills.safety.own_machine.unattended import find_obstacles


class PowerControlGuard:
    """Requires a response from the BMC or power switch, if the fault depends on it."""

    name = "out-of-band"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if the BMC or power switch is not declared, does not respond or reports off."""
        plan = request.plan
        if not plan.needs_out_of_band:
            return SafetyGuardApproval("this fault needs no BMC or power switch")
        for host in plan.nodes_down or (plan.target,):
            problem = self._find_problem(request, host)
            if problem is not None:
                # Only a network change needs a BMC without taking a node down.
                cut = (
                    f"; a BMC is the only way in if the network of {host} is cut. If you can reach "
                    f"its console, pass --waive {self.name}=REASON"
                )
                return problem if plan.nodes_down else f"{problem}{cut}"
        return None

    def _find_problem(self, request: SafetyGuardContext, host: str) -> str | None:
        power, device = request.site.power, "BMC"
        node = request.site.inventory.nodes.get(host)
        has_only_switch = node is not None and node.power_switch and not node.controllers
        if host in request.plan.power_switches:
            power, device = switch_of(power, host), "power switch"
        elif has_only_switch or not power.supports(host):
            return f"{host} declares no BMC (`out_of_band:` or `ipmi:`)"
        if request.is_outlook:
            return None
        try:
            state = power.state(host)
        except DriverError as error:
            return f"the {device} of {host} could not be read: {error}"
        return (
            None if state == "on" else f"the {device} of {host} reports that the power is {state}"
        )


class ControlPathSurvivesGuard:
    """Requires that blackstart neither runs on nor connects through what the fault takes down.

    blackstart connects by address, so name servers may go down. The exception is a BMC, or a power
    switch without a timer, that is declared by name. With ``--allow-self``, the fault may affect
    this machine if blackstart survives it.
    """

    name = "own-path"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if this machine, or a gateway that it needs, is within the blast radius."""
        seen = request.site.circumstances.describe_local_machine()
        if seen.value is None:
            return unreadable_refusal("the network of this machine", seen)
        here, falling = seen.value, _names_going_down(request)
        own = find_own_machine(request, here)
        is_login_local = own is not None and own.name == undo_host(request.plan)
        return (
            (self._check_own_machine(request, own, here, falling) if own else None)
            or refuse_leased_undo(request, here)
            or (None if is_login_local else refuse_tunnelled_login(request))
            or self._check_jump_hosts(request)
            or self._check_gateways(request.site.inventory, here, falling)
            or self._check_bmc_names(request, here, falling)
            or _check_switch_paths(request, here, falling)
            or self._check_journal_directories(request, here)
            or SafetyGuardApproval(
                "blackstart connects from "
                f"{', '.join(map(str, here.addresses)) or 'an unknown address'}"
            )
        )

    def _check_own_machine(
        self,
        request: SafetyGuardContext,
        own: OwnMachine,
        here: LocalMachineFacts,
        falling: dict[Ip, str],
    ) -> str | None:
        """Refuse a fault that affects this machine, unless blackstart may and can run it."""
        is_allowed = request.terms.allow_self
        try:
            hazard = next(find_hazards(request, own.name, here, falling), None)
        except (DriverError, LookupError) as error:
            hazard = f"the fault's effect on it is unknown ({error}); {ELSEWHERE}"
        if hazard is not None:
            return f"{own.evidence}, and {hazard}"
        if not is_allowed:
            return f"{own.evidence}; to drill it from inside, add --allow-self, or {ELSEWHERE}"
        is_rebooted = own.name in request.plan.nodes_down
        if obstacles := "; and ".join(find_obstacles(request, own.name) if is_rebooted else ()):
            return f"{own.evidence}, and could not finish the drill after the boot: {obstacles}"
        return None

    def _check_jump_hosts(self, request: SafetyGuardContext) -> str | None:
        """Refuse a fault that takes down a jump host, because that would prevent its undo."""
        inventory, circumstances = request.site.inventory, request.site.circumstances
        hops = _jump_hosts(inventory)
        cut_off = {request.plan.target} if request.plan.needs_out_of_band else set()
        by_name = _addresses_by_name(inventory)
        lost = sorted((request.expected_down | cut_off) & by_name.keys())
        if not hops or not lost:
            return None
        # The inventory may name a jump host by its outside address, and a node by its inside one.
        readable = () if request.is_outlook else hosts_with_login(inventory)
        behind = [host for host in readable if _jump_chain_of(inventory, host)]
        for host, source in circumstances.login_sources(behind).items():
            if source.value is None:
                return unreadable_refusal(f"the jump host of {host}", source)
            if not ip_address(source.value).is_loopback:
                hops.setdefault(source.value, host)
        machines = address_map(inventory, request.facts)
        for name in lost:
            names = (str(by_name[name]), name, f"{name}.{inventory.domain}")
            for known_as in (*names, *sorted(machines.addresses_of(name))):
                if known_as in hops:
                    return _describe_lost_jump_host(name, "is", known_as, hops[known_as])
        addresses = [it for it in hops if (ip := address_or_none(it)) and not ip.is_loopback]
        with_login = [name for name in lost if name in readable]
        for name, carried in circumstances.hosted_addresses(with_login, addresses).items():
            if carried.value is None:
                return unreadable_refusal(f"whether {name} runs a jump host", carried)
            for address in carried.value:
                return _describe_lost_jump_host(name, "is or runs", address, hops[address])
        return None

    def _check_gateways(
        self, inventory: Inventory, here: LocalMachineFacts, falling: dict[Ip, str]
    ) -> str | None:
        for name, address in _first_hops(inventory):
            try:
                gateway = here.gateway_to(address)
            except LookupError as error:
                return f"{error} ({name}); add a route"
            if gateway in falling:
                return (
                    f"the route to {name} leads through {falling[gateway]} ({gateway}), which goes "
                    f"down; run blackstart in the same network as {name}"
                )
        return None

    def _check_bmc_names(
        self, request: SafetyGuardContext, here: LocalMachineFacts, falling: dict[Ip, str]
    ) -> str | None:
        if not request.plan.needs_out_of_band:
            return None
        hosts = [_bmc_hosts(request.site.inventory, node) for node in request.plan.nodes_down]
        # A BMC that is declared by address needs no name server.
        names = [found[0] for found in hosts if found and not any(map(address_or_none, found))]
        if names and not _has_surviving_resolver(here, falling):
            return (
                f"the BMC {names[0]} is declared by name, and no name server "
                "is known to stay up; write the BMC's IP address into out_of_band.url"
            )
        return None

    def _check_journal_directories(
        self, request: SafetyGuardContext, here: LocalMachineFacts
    ) -> str | None:
        """Refuse a journal on storage that goes down: writing it would block the revert."""
        going = {*request.expected_down, *request.affected_nodes}
        by_name = _addresses_by_name(request.site.inventory)
        staying = {str(address) for name, address in by_name.items() if name not in going}
        for path in (request.terms.drills, request.terms.directory, request.terms.leases):
            try:
                server = here.server_of(path.resolve())
            except LookupError as error:
                return f"{error}; give --drills a local directory"
            if server is not None and server not in staying:
                return (
                    f"{path} is on a file system of {server}, which is not known to stay up; "
                    "set --drills and XDG_STATE_HOME to local directories"
                )
        return None


def runs_inside(request: SafetyGuardContext) -> bool:
    """Return whether ``--allow-self`` applies: the fault affects the machine that runs it."""
    if not request.terms.allow_self or request.site.twin:
        return False
    here = request.site.circumstances.describe_local_machine().value
    return here is not None and find_own_machine(with_undeclared_guests(request), here) is not None


def _has_surviving_resolver(here: LocalMachineFacts, falling: dict[Ip, str]) -> bool:
    return any(
        it and not (it.is_loopback or (it.version == 6 and it.is_link_local) or it in falling)
        for it in map(address_or_none, here.resolvers)
    )


def _check_switch_paths(
    request: SafetyGuardContext, here: LocalMachineFacts, falling: dict[Ip, str]
) -> str | None:
    """Refuse a switch without a timer that could not be reached to restore the power."""
    plan = request.plan
    inventory = request.site.inventory
    for node in plan.power_switches:
        switch = inventory.nodes[node].power_switch
        if switch is None or plan.back_on_by[node] == "timer":
            continue
        lost = [name for name in switch.reached_through or () if name in request.expected_down]
        lost += (it for host in switch.hosts for it in _lost_hops(inventory, here, falling, host))
        if lost:
            return (
                f"the power switch of {node} has no timer and is reached through {lost[0]}, which "
                "goes down with this fault, so nothing could restore the power; use a plug with "
                "a timer, or reach the switch another way"
            )
    return None


def _lost_hops(
    inventory: Inventory, here: LocalMachineFacts, falling: dict[Ip, str], host: str
) -> Iterator[str]:
    """Yield the machines that a connection to ``host`` depends on and that the fault takes down.

    ``falling`` maps the address of each machine that goes down to its name.
    """
    literal, name = address_or_none(host), host.lower().rstrip(".")
    addresses = [literal] if literal else list(_declared_addresses(inventory, name))
    for address in addresses:
        if address in falling:
            yield falling[address]
        for virtual in inventory.virtual_addresses.values():
            if virtual.address == address and set(virtual.held_by) <= set(falling.values()):
                yield ", ".join(virtual.held_by)
        with suppress(LookupError):  # Without a route, the switch has already failed to respond.
            if not address.is_loopback and (gateway := here.gateway_to(address)) in falling:
                yield f"the gateway {falling[gateway]}"
    if literal is None and name != "localhost" and not _has_surviving_resolver(here, falling):
        yield f"the name server that resolves {host}"


def _declared_addresses(inventory: Inventory, name: str) -> Iterator[Ip]:
    """Yield the addresses that the inventory gives for a host name."""
    for machine, address in _addresses_by_name(inventory).items():
        aliases = inventory.guests[machine].names if machine in inventory.guests else ()
        if name in (machine, f"{machine}.{inventory.domain}", f"{machine}.local", *aliases):
            yield address
    if inventory.dns is not None and name in inventory.dns.names:
        yield from inventory.dns.names[name].addresses


def _jump_chain_of(inventory: Inventory, host: str) -> tuple[JumpHost, ...]:
    access = inventory.ssh_of(host)
    return access.jump if access is not None else ()


def _jump_hosts(inventory: Inventory) -> dict[str, str]:
    """Map the address or name of each jump host to one host that is reached through it."""
    return {
        canonical_address(hop.address.lower()): host
        for host in hosts_with_login(inventory)
        for hop in _jump_chain_of(inventory, host)
    }


def _describe_lost_jump_host(name: str, relation: str, jump: str, behind: str) -> str:
    return (
        f"{name} goes down, and {relation} the jump host ({jump}) through which {behind} is "
        f"reached; run blackstart where it reaches {behind} directly, or use another jump host"
    )


def _first_hops(inventory: Inventory) -> Iterator[tuple[str, Ip]]:
    """Yield the name and address of everything that this machine connects to directly.

    For a host behind a jump host, that is the jump host.
    """
    behind = behind_jump_hosts(inventory)
    for name, address in _endpoints(inventory):
        if str(address) not in behind:
            yield name, address
        elif jump := address_or_none(_jump_chain_of(inventory, behind[str(address)])[0].address):
            yield f"the jump host of {name}", jump


def _names_going_down(request: SafetyGuardContext) -> dict[Ip, str]:
    """Map the addresses of each node and guest that goes down to its name."""
    machines, down = address_map(request.site.inventory, request.facts), request.expected_down
    declared = _addresses_by_name(request.site.inventory).items()  # two may share an address
    return {address: name for name, address in declared if name in down} | {
        ip_address(address): name for name in down for address in machines.addresses_of(name)
    }


def _addresses_by_name(inventory: Inventory) -> dict[str, Ip]:
    nodes = {name: node.address for name, node in inventory.nodes.items()}
    return nodes | {name: guest.address for name, guest in inventory.guests.items()}


def _endpoints(inventory: Inventory) -> Iterator[tuple[str, Ip]]:
    """Yield the name and address of every endpoint that a drill contacts."""
    for name, node in inventory.nodes.items():
        yield name, node.address
        for controller in map(address_or_none, _bmc_hosts(inventory, name)):
            if controller is not None:
                yield f"the BMC of {name}", controller
    for name, guest in inventory.guests.items():
        if not is_undeclared(guest):  # a drill never contacts those
            yield name, guest.address


def _bmc_hosts(inventory: Inventory, node: str) -> tuple[str, ...]:
    """Return the addresses or names of a node's BMCs, the preferred one first."""
    return tuple(access.host for access in inventory.nodes[node].controllers.values())
