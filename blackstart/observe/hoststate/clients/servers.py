"""Check that the same service still serves each network on each of the host's ports.

The interfaces that a server binds inside a container are not compared.
"""

from collections.abc import Iterable, Sequence
from ipaddress import ip_interface

from blackstart.linux.networks import ENGINE_BRIDGE, TRANSIENT_INTERFACE, TUNNEL
from blackstart.model.hosts.service_units import MAAS_CONTROLLERS
from blackstart.observe.hoststate.changes import ANY_CONTAINER
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.clients import repairs
from blackstart.observe.hoststate.clients.model import PART, SERVER, SocketBinding
from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
from blackstart.observe.hoststate.model import HostState

MAX_SIDE_NETWORKS = 4
Network = tuple[str, str]
"""An interface, and an IPv4 network on it or ``IPv6``, whose prefix may change."""
_ANY_IPV4, _ANY = "0.0.0.0", "::"  # noqa: S104


def side_addresses(state: HostState) -> list[str]:
    """Return the host's IPv4 addresses on a few networks besides its uplink, with NICs first."""
    links = {
        link.name: address
        for text, link in reversed((state.addresses.value or {}).items())
        if "." in (address := text.partition("/")[0])
        if not (TRANSIENT_INTERFACE.match(link.name) or ENGINE_BRIDGE.match(link.name))
    }
    ranked = (
        links[name] for name in sorted(links, key=lambda name: (bool(TUNNEL.match(name)), name))
    )
    return [own for own in ranked if own not in state.uplink_addresses[:1]][:MAX_SIDE_NETWORKS]


def explain_refused_networks(comparison: HostStateChangesBuilder) -> None:
    """Name the network that a server has stopped answering, if it still answers the host itself."""
    exchanges = comparison.after.answers.value or {}
    lost = {problem.key for problem in comparison.lost}
    networks = _networks(comparison, comparison.after)
    for index, problem in enumerate(comparison.lost):
        exchange = exchanges.get(problem.subject) if problem.part == "answers" else None
        if exchange is None or not (address := exchange.question.side_address):
            continue
        refused = [network for network, addresses in networks.items() if address in addresses]
        if refused and problem.key.rpartition(" at ")[0] not in lost:
            name, network = refused[0]
            text = f"{problem.text}: it no longer serves {network} on {name}"
            fix = repairs.wait_for_networks(comparison, problem.owner, refused) or problem.fix
            comparison.lost[index] = problem.model_copy(update={"text": text, "fix": fix})


def compare_servers(host: ConnectivityBeforeAfter, ports: Iterable[str]) -> None:
    """Record each of these ports that is still open, but not as its clients knew it."""
    comparison = host.comparison
    before, after = (
        _networks(comparison, state) for state in (comparison.before, comparison.after)
    )
    for port in ports:
        old, new = host.earlier.bindings.get(port, ()), host.later.bindings.get(port, ())
        if not new or ({*old} == {*new} and before == after):
            continue
        for service in {binding.owner: binding for binding in old}.values():
            same = [binding for binding in new if _is_same_service(service, binding)]
            had = _served([binding for binding in old if binding.owner == service.owner], before)
            lost = sorted((had & after.keys()) - _served(same, after))
            # A server that binds every interface gets an engine's bridge only if that exists first.
            if any(name != "lo" and not ENGINE_BRIDGE.match(name) for name, _ in had):
                lost = [
                    (name, network)
                    for name, network in lost
                    if name != "lo" and not ENGINE_BRIDGE.match(name)
                ]
            usurpers = [
                binding
                for binding in new
                if binding not in old and _served([binding], after) & {*lost}
            ]
            if lost and (same or usurpers):
                _add_loss(comparison, port, service, lost, usurpers)
                _improve_port_loss(comparison, port, service, lost if same else ())


def _networks(comparison: HostStateChangesBuilder, state: HostState) -> dict[Network, set[str]]:
    """Return the host's addresses on each of its networks."""
    networks = {("lo", "127.0.0.0/8"): {"127.0.0.1"}}
    for text, link in (state.addresses.value or {}).items():
        own = ip_interface(text)
        if not (TRANSIENT_INTERFACE.match(link.name) or str(own.ip) in comparison.rules.floating):
            network = str(own.network) if own.version == 4 else "IPv6"
            networks.setdefault((link.name, network), set()).add(str(own.ip))
    return networks


def _served(bindings: Sequence[SocketBinding], networks: dict[Network, set[str]]) -> set[Network]:
    # A socket on `::` also accepts IPv4, unless the service has separate sockets for that.
    is_dual_stack = all(":" in binding.address for binding in bindings)
    wildcards = {_ANY_IPV4, _ANY} if is_dual_stack else {_ANY_IPV4}
    return {
        (name, network)
        for (name, network), addresses in networks.items()
        for binding in bindings
        if binding.interfaces is None or name in binding.interfaces
        if binding.address in addresses | ({_ANY} if network == "IPv6" else wildcards)
    }


def _is_same_service(old: SocketBinding, new: SocketBinding) -> bool:
    """Allow for a renamed program, a program that has got a unit, and socket activation."""
    return (
        old.owner == new.owner
        or old.program == new.program
        or "init.scope" in (old.owner, new.owner)
        or {old.owner, new.owner} == {*MAAS_CONTROLLERS}
    )


def _add_loss(
    comparison: HostStateChangesBuilder,
    port: str,
    service: SocketBinding,
    lost: Sequence[Network],
    usurpers: Sequence[SocketBinding],
) -> None:
    owner, where = service.owner, ", ".join(f"{network} on {name}" for name, network in lost)
    text = f"{display_name(owner)} no longer serves {where} at port {port}"
    fix: str = comparison.log_command(owner)
    if usurpers:
        text += f": {usurpers[0].program} ({display_name(usurpers[0].owner)}) has taken the port"
    elif wait := repairs.wait_for_networks(comparison, owner, lost):
        text, fix = f"{text}: it may have started before that interface was up", wait
    earlier = (
        problem.key
        for problem in comparison.lost
        if (problem.kind, problem.owner) == (SERVER, owner)
    )
    # A port that has only lost an address of the host does not explain another network.
    has_other_cause = any(f"ports/{port}" in problem.explains for problem in comparison.lost)
    of_ports = () if has_other_cause else (f"ports of {owner}", port)
    is_published = service.program in ("docker-proxy", "conmon")
    comparison.add_missing(
        PART,
        text,
        fix,
        f"servers/{port}",
        owner=owner,
        port=port,
        kind=SERVER,
        needs=(*of_ports, *earlier, ANY_CONTAINER if is_published else owner),
        explains=(f"answers/{port} *",),
        before=f"serves {where}",
    )


def _improve_port_loss(
    comparison: HostStateChangesBuilder, port: str, service: SocketBinding, lost: Sequence[Network]
) -> None:
    """Give the repair to the comparison of ports, if that has noticed the loss too."""
    if fix := repairs.wait_for_networks(comparison, service.owner, lost):
        for index, problem in enumerate(comparison.lost):
            if problem.key == f"ports/{port}":
                comparison.lost[index] = problem.model_copy(update={"fix": fix})
