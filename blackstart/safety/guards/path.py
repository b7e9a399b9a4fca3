"""Whether the harness can reach the target during the fault: out of band and by network."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import ip_address

from blackstart.errors import DriverError
from blackstart.model.census import is_undeclared
from blackstart.model.circumstances import Here
from blackstart.model.families import Ip, canonical
from blackstart.model.inventory import Inventory
from blackstart.model.ssh_access import JumpHost
from blackstart.model.subjects import behind_jump_hosts, hosts_with_login
from blackstart.safety.guards.base import Pass, Request, Said, unseen


class OutOfBandProven:
    """A fault that needs the management controller requires an answer from it first."""

    name = "out-of-band"

    def refuse(self, request: Request) -> Said:
        """Refuse when a controller is not declared, does not answer, or reports off."""
        plan = request.plan
        if not plan.needs_out_of_band:
            return Pass("it is not needed")
        for host in plan.nodes_down or (plan.target,):
            wrong = self._wrong(request, host)
            if wrong is not None:
                # Only a change of the network needs a controller and takes no node down.
                cut = f"; {self.name} is the only way in when the network of {host} is cut"
                return wrong if plan.nodes_down else f"{wrong}{cut}"
        return None

    def _wrong(self, request: Request, host: str) -> str | None:
        power = request.site.power
        if not power.supports(host):
            return f"{host} declares no management controller (out_of_band, ipmi)"
        try:
            state = power.state(host)
        except DriverError as error:
            return f"the management controller of {host} does not answer: {error}"
        return None if state == "on" else f"the controller says that {host} is {state}"


class OwnPathSurvives:
    """The harness must not run on what it breaks, nor reach it through that.

    It uses addresses, so a resolver may go down, unless a management controller is declared by name
    and every name server goes down with the fault.
    """

    name = "own-path"

    def refuse(self, request: Request) -> Said:
        """Refuse when the harness, or a gateway it needs, is within the blast radius."""
        seen = request.site.circumstances.here()
        if seen.value is None:
            return unseen("the network of this machine", seen)
        here, falling = seen.value, _addresses(request)
        return (
            self._runs_on(request, here)
            or self._jumps_through(request)
            or self._through(request.site.inventory, here, falling)
            or self._by_name(request, here, falling)
            or self._written_to(request, here)
            or Pass(f"from {', '.join(map(str, here.addresses)) or 'nowhere'}, by address")
        )

    def _runs_on(self, request: Request, here: Here) -> str | None:
        elsewhere = "run the harness on a machine that the fault does not touch"
        inventory = request.site.inventory
        for name in (*request.touched, *sorted(request.expected_down)):
            declared = inventory.nodes.get(name) or inventory.guests[name]
            if declared.address in here.addresses:
                return f"the harness runs on {name} itself ({declared.address}); {elsewhere}"
            facts = request.facts.hosts.get(name)
            if facts is not None and facts.boot_id.value == here.boot_id:
                return f"the harness runs in a container of {name} (same kernel); {elsewhere}"
        return None

    def _jumps_through(self, request: Request) -> str | None:
        """Refuse a fault that takes down a jump host: nothing behind it could be seen or undone."""
        inventory, circumstances = request.site.inventory, request.site.circumstances
        hops = _jump_hosts(inventory)
        cut_off = {request.plan.target} if request.plan.needs_out_of_band else set()
        of_all = _of_all(inventory)
        lost = sorted((request.expected_down | cut_off) & of_all.keys())
        if not hops or not lost:
            return None
        # The inventory may name a jump host by its outside address, and a node by its inside one.
        behind = [it for it in hosts_with_login(inventory) if _jumps_of(inventory, it)]
        for host, source in circumstances.login_sources(behind).items():
            if source.value is None:
                return unseen(f"the jump host of {host}", source)
            if not ip_address(source.value).is_loopback:
                hops.setdefault(source.value, host)
        for name in lost:
            for known_as in (str(of_all[name]), name, f"{name}.{inventory.domain}"):
                if known_as in hops:
                    return _loses_jump_host(name, "is", known_as, hops[known_as])
        addresses = [it for it in hops if (ip := _address(it)) and not ip.is_loopback]
        with_login = [it for it in lost if inventory.ssh_of(it) is not None]
        for name, carried in circumstances.carried(with_login, addresses).items():
            if carried.value is None:
                return unseen(f"whether {name} runs a jump host", carried)
            for address in carried.value:
                return _loses_jump_host(name, "is or runs", address, hops[address])
        return None

    def _through(self, inventory: Inventory, here: Here, falling: dict[Ip, str]) -> str | None:
        for name, address in _first_hops(inventory):
            try:
                gateway = here.gateway_to(address)
            except LookupError as error:
                return f"{error} ({name}); give it one"
            if gateway in falling:
                return (
                    f"the way to {name} leads through {falling[gateway]} ({gateway}), which goes "
                    f"down; run the harness in the same network as {name}"
                )
        return None

    def _by_name(self, request: Request, here: Here, falling: dict[Ip, str]) -> str | None:
        if not request.plan.needs_out_of_band:
            return None
        hosts = [_controllers(request.site.inventory, node) for node in request.plan.nodes_down]
        # One that is declared by address is reached without a resolver.
        names = [found[0] for found in hosts if found and not any(map(_address, found))]
        left = [
            it
            for it in map(_address, here.resolvers)
            if it and not it.is_loopback and not (it.version == 6 and it.is_link_local)
        ]
        if names and all(resolver in falling for resolver in left):
            return (
                f"the management controller {names[0]} is asked by name, and no name server "
                "is known to stay; write its address into out_of_band.url"
            )
        return None

    def _written_to(self, request: Request, here: Here) -> str | None:
        """A journal on a store that goes away would hang, and with it every renewal and revert."""
        going = {*request.expected_down, *request.touched}
        of_all = _of_all(request.site.inventory)
        staying = {str(address) for name, address in of_all.items() if name not in going}
        for path in (request.terms.drills, request.terms.directory, request.terms.leases):
            try:
                server = here.server_of(path.resolve())
            except LookupError as error:
                return f"{error}; give --drills a local directory"
            if server is not None and server not in staying:
                return (
                    f"{path} is on a file system of {server}, which is not known to stay; "
                    "give --drills and XDG_STATE_HOME local directories"
                )
        return None


def _jumps_of(inventory: Inventory, host: str) -> tuple[JumpHost, ...]:
    access = inventory.ssh_of(host)
    return access.jump if access is not None else ()


def _jump_hosts(inventory: Inventory) -> dict[str, str]:
    """Map the address or name of each jump host to one host that is reached through it."""
    return {
        canonical(hop.address.lower()): host
        for host in hosts_with_login(inventory)
        for hop in _jumps_of(inventory, host)
    }


def _loses_jump_host(name: str, relation: str, jump: str, behind: str) -> str:
    return (
        f"{name} goes down, and {relation} the jump host ({jump}) through which {behind} is "
        f"reached; run the harness where it reaches {behind} directly, or use another jump host"
    )


def _first_hops(inventory: Inventory) -> Iterator[tuple[str, Ip]]:
    """Yield the endpoints that this machine itself connects to: a jump host replaces its hosts."""
    behind = behind_jump_hosts(inventory)
    for name, address in _asked(inventory):
        if str(address) not in behind:
            yield name, address
        elif jump := _address(_jumps_of(inventory, behind[str(address)])[0].address):
            yield f"the jump host of {name}", jump


def _addresses(request: Request) -> dict[Ip, str]:
    """Names of what goes down, by address."""
    of_all = _of_all(request.site.inventory)
    return {address: name for name, address in of_all.items() if name in request.expected_down}


def _of_all(inventory: Inventory) -> dict[str, Ip]:
    nodes = {name: node.address for name, node in inventory.nodes.items()}
    return nodes | {name: guest.address for name, guest in inventory.guests.items()}


def _asked(inventory: Inventory) -> Iterator[tuple[str, Ip]]:
    """Every endpoint that a drill uses, by address."""
    for name, node in inventory.nodes.items():
        yield name, node.address
        for controller in map(_address, _controllers(inventory, name)):
            if controller is not None:
                yield f"the controller of {name}", controller
    for name, guest in inventory.guests.items():
        if not is_undeclared(guest):  # a drill never contacts those
            yield name, guest.address


def _controllers(inventory: Inventory, node: str) -> tuple[str, ...]:
    """The hosts of a node's management controllers, the preferred one first."""
    return tuple(access.host for access in inventory.nodes[node].controllers.values())


def _address(text: str) -> Ip | None:
    try:
        return ip_address(text)
    except ValueError:
        return None
