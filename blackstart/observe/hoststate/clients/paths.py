"""Compare the routes that the kernel chooses for a client, whether they work, and their MTUs.

The path to the internet is looked up for one placeholder address, so the paths to single internet
addresses are not compared. IPv6 default routes are compared, but not tested.
"""

from collections.abc import Iterator
from glob import escape
from ipaddress import ip_address, ip_network

from blackstart.linux.networks import ENGINE_BRIDGE, TRANSIENT_INTERFACE, TUNNEL, is_address
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.agent.clients import GATEWAY, INTERNET, INTERNET_6
from blackstart.observe.hoststate.clients import repairs
from blackstart.observe.hoststate.clients.internet import is_internet_up
from blackstart.observe.hoststate.clients.model import MTU, PART, PATH, HostInterface, KernelRoute
from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
from blackstart.observe.hoststate.clients.routing_fixes import configuration_of, mtu_fix
from blackstart.observe.hoststate.clients.site import is_on_host
from blackstart.observe.hoststate.model import HostState


def routed_networks(state: HostState) -> list[str]:
    """Return the destinations of the host's own networks and static routes."""
    routes = {
        text: link.name for text, link in (state.addresses.value or {}).items() if ":" not in text
    }
    routes |= {route.split()[0]: name for route, name in (state.routes.value or {}).items()}
    return [
        str(ip_network(destination, strict=False))
        for destination, name in routes.items()
        if is_address(destination.partition("/")[0])
        if not (TRANSIENT_INTERFACE.match(name) or ENGINE_BRIDGE.match(name))
    ]


def compare_link_mtus(host: ConnectivityBeforeAfter) -> None:
    """Record each interface in use whose MTU has shrunk. One fix restores them all, in order."""
    old, new = host.earlier.links, host.later.links
    used = {link.name for link in (host.comparison.before.addresses.value or {}).values()}
    used |= {name for upper, link in old.items() if link.ports for name in (upper, *link.ports)}
    shrunk = [
        name for name, link in new.items() if name in used & old.keys() and link.mtu < old[name].mtu
    ]
    fix = mtu_fix(host.comparison.after, {name: old[name].mtu for name in shrunk})
    for name in shrunk:
        was, now = old[name].mtu, new[name].mtu
        text = f"the MTU of {name} was {was}, and is now {now}, so larger packets are lost"
        if host.comparison.rebooted and new[name].profile.startswith("/"):
            text += f": {new[name].profile} did not set it at boot"
        host.add_loss(
            f"{MTU}/{name}",
            text,
            fix,
            cause="link MTU",
            needs=(f"interface {name}",),
            before=str(was),
            after=str(now),
        )


def accept_replaced_routes(host: ConnectivityBeforeAfter) -> None:
    """Reduce a missing route to a warning if its destinations are reached in another way."""
    comparison = host.comparison
    for problem in [lost for lost in comparison.lost if lost.part == "routes"]:
        peers = [peer for peer, was in host.old.paths.items() if _uses_route(was, problem.before)]
        paths = [
            (host.old.paths[peer], host.new.paths[peer]) for peer in peers if peer in host.new.paths
        ]
        results = {now.works for _, now in paths} - {None}
        is_routed = bool(paths) and all(now.interface for _, now in paths)
        if is_routed and (
            results == {True} or all(was.next_hop == now.next_hop for was, now in paths)
        ):
            comparison.lost.remove(problem)
            text = f"{problem.text}, but its traffic now goes {paths[0][1].next_hop}"
            fix = "if you still need that route, add it to the network configuration"
            comparison.warnings.append(problem.model_copy(update={"text": text, "fix": fix}))
            host.causes[f"{paths[0][0].next_hop} {paths[0][1].next_hop}"] = problem.key


def _uses_route(path: KernelRoute, route: str) -> bool:
    """Return whether a path follows a route of the main table, such as ``default via ADDRESS``."""
    destination, _, gateway = route.partition(" via ")
    if " in table " in route or gateway != path.gateway or not path.interface:
        return False
    is_network = is_address(destination.partition("/")[0])
    return destination == "default" or (
        is_network and ip_address(path.address) in ip_network(destination)
    )


def compare_paths(pair: ConnectivityBeforeAfter) -> None:
    """Record each peer that a client no longer reaches, or reaches in another way."""
    for peer, was in pair.old.paths.items():
        now = pair.new.paths.get(peer)
        if now is None or not was.interface or _is_irrelevant(pair, peer, was, now):
            continue
        if cause := _why_lost(pair, peer, was, now):
            text = f"{pair.label} can no longer reach {_describe(pair, peer)}: {cause}"
            pair.add_loss(
                f"{PATH}/{peer}",
                text,
                _repair(pair, peer, was, now),
                cause=cause,
                needs=tuple(_explanations(pair, peer, was)),
                explains=(f"behaviour/*{escape(was.address)}:*",),
            )
        elif 0 < now.mtu < was.mtu:
            _add_smaller_mtu(pair, peer, was, now)
        elif not pair.owner and peer != GATEWAY and (change := _describe_change(pair, was, now)):
            is_reported = any(
                lost.subject.startswith(f"{was.interface}/") for lost in pair.problems
            )
            if (
                not is_reported
                and pair.causes.setdefault(f"{was.next_hop} {now.next_hop}", peer) == peer
            ):
                text = f"the host has another path to {_describe(pair, peer)}: {change}"
                is_harmless = now.works and was.source == now.source
                pair.add_warning(
                    f"{PATH}/{peer}", text, "" if is_harmless else f"ip route get {now.address}"
                )
        elif was.works and now.works is False:
            pair.comparison.add_note("silent, and perhaps switched off", [_describe(pair, peer)])


def _is_irrelevant(
    pair: ConnectivityBeforeAfter, peer: str, was: KernelRoute, now: KernelRoute
) -> bool:
    """Return whether a path is local, leads to a former resolver, or depends on a provider."""
    is_former = peer in pair.old.settings.all_servers and peer not in pair.new.settings.all_servers
    is_local = "lo" in (was.interface, now.interface) and not peer.startswith("container ")
    if pair.owner:
        return is_former or is_local or TUNNEL.match(was.interface) is not None
    # The comparison of routes judges what IPv6 routers advertise.
    is_advertised = ":" in was.address and not now.interface
    return is_former or is_local or is_advertised or bool(TRANSIENT_INTERFACE.match(was.interface))


def _describe(pair: ConnectivityBeforeAfter, peer: str) -> str:
    if peer == GATEWAY:
        return f"the gateway {pair.describe(pair.new.paths[peer].address)}"
    return f"the {peer}" if peer in (INTERNET, INTERNET_6) else pair.describe(peer)


def _describe_change(pair: ConnectivityBeforeAfter, was: KernelRoute, now: KernelRoute) -> str:
    """Describe how a route of the host differs. IPv6 sources and routers change by themselves."""
    is_ipv4 = "." in was.address
    if was.interface != now.interface or (is_ipv4 and was.gateway != now.gateway):
        return f"its route is now `{now.next_hop}` instead of `{was.next_hop}`"
    if is_ipv4 and was.source != now.source and is_on_host(pair.comparison.after, was.source):
        return f"its source address is now {now.source} instead of {was.source}"
    return ""


def _why_lost(pair: ConnectivityBeforeAfter, peer: str, was: KernelRoute, now: KernelRoute) -> str:
    """Return why a path no longer works; nothing if it does, or if its peer may just be off."""
    if now.works or pair.new.is_answered_by(now.address):
        return ""
    was_answered = pair.old.is_answered_by(peer) and peer in pair.new.replies
    if was.works is False and not was_answered:
        return _describe_overlap(pair, was, now)
    is_silent = now.works is False or (was_answered and not pair.comparison.rules.isolated)
    if peer == INTERNET and pair.is_newly_filtered(peer, "tcp", 443):
        return (
            f"the host's firewall now drops its {'forwarded' if pair.owner else 'outgoing'} traffic"
        )
    if pair.owner:
        return (
            _why_container_is_cut_off(pair, peer, now)
            if now.works is False or not now.interface
            else ""
        )
    if not now.interface:
        return f"it has no route there; it had `{was.next_hop}`"
    return _describe_overlap(pair, was, now) or (
        _why_silent(pair, peer, was, now) if is_silent else ""
    )


def _describe_overlap(pair: ConnectivityBeforeAfter, was: KernelRoute, now: KernelRoute) -> str:
    if pair.owner or ENGINE_BRIDGE.match(was.interface) or not ENGINE_BRIDGE.match(now.interface):
        return ""
    own = (
        text
        for text in pair.comparison.after.addresses.value or ()
        if text.startswith(f"{now.source}/")
    )
    subnet = ip_network(next(own, now.address), strict=False)
    return f"the subnet {subnet} of the bridge {now.interface} overlaps it, and takes its route"


def _why_silent(
    pair: ConnectivityBeforeAfter, peer: str, was: KernelRoute, now: KernelRoute
) -> str:
    """Return what has changed on the host's side of a peer that has stopped answering."""
    if peer in (INTERNET, GATEWAY) and is_internet_up(pair):
        return ""
    if change := _describe_change(pair, was, now):
        return change
    had, has = (
        survey.links.get(was.interface, HostInterface()).ports
        for survey in (pair.earlier, pair.later)
    )
    if had and not {*had} & {*has}:
        return f"{was.interface} no longer has its port {', '.join(had)}"
    if peer == GATEWAY and not now.is_neighbour and not TUNNEL.match(now.interface):
        return f"it does not answer on {now.interface}"
    return ""


def _why_container_is_cut_off(pair: ConnectivityBeforeAfter, peer: str, now: KernelRoute) -> str:
    for key in (pair.key, peer):
        if detached := repairs.detached_networks(pair, key):
            return f"{key} is no longer attached to the network {', '.join(detached)}"
    if not now.interface:
        return "its network namespace has no route there"
    if peer.startswith("container "):
        return "the host no longer passes traffic between the containers of that network"
    if pair.old.paths[peer].gateway and not now.gateway:
        return "the subnet of its own network now overlaps that address"
    # If any other machine answers the container, only echo requests are filtered.
    others = (
        server for server in pair.new.replies if not is_on_host(pair.comparison.after, server)
    )
    if now.works_for_host and not (peer == GATEWAY and any(map(pair.new.is_answered_by, others))):
        return "the host reaches it, but no longer forwards or masquerades the container's traffic"
    return ""


def _explanations(pair: ConnectivityBeforeAfter, peer: str, was: KernelRoute) -> Iterator[str]:
    """Yield the losses of the host that would explain a lost path."""
    yield from pair.forwarding_losses()
    if pair.owner:
        yield from (peer, f"{PART}/{HOST}/{PATH}/{peer}", f"{PART}/{pair.key}/{PATH}/{INTERNET}")
        return
    yield f"interface {was.interface}"
    for problem in pair.problems:
        if problem.part == "routes" and (
            " table " in problem.before or _uses_route(was, problem.before)
        ):
            yield problem.key
    if peer == GATEWAY:
        yield f"{PART}/{HOST}/{PATH}/{INTERNET}"


def _repair(pair: ConnectivityBeforeAfter, peer: str, was: KernelRoute, now: KernelRoute) -> str:
    after, inspect = pair.comparison.after, f"ip route get {now.address} && ip rule && ip route"
    if pair.owner:
        fix = repairs.reattach(pair, pair.key) or repairs.reattach(pair, peer)
        return fix or (
            repairs.LIST_RULES
            if now.interface
            else pair.comparison.container_command(pair.owner, "inspect")
        )
    if ENGINE_BRIDGE.match(now.interface):
        return f"give the network of {now.interface} a subnet that the site does not use"
    if was.next_hop == now.next_hop:
        return repairs.LIST_RULES if pair.is_newly_filtered(peer, "tcp", 443) else inspect
    if peer == INTERNET and now.interface not in ("", was.interface):
        note = f"give the default route {now.next_hop} a higher metric than that of {was.interface}"
        return Fix.advice(
            f"{note}, in {configuration_of(after, now.interface)}", "ip route", needs_root=False
        )
    return inspect


def _add_smaller_mtu(
    pair: ConnectivityBeforeAfter, peer: str, was: KernelRoute, now: KernelRoute
) -> None:
    if pair.causes.setdefault(f"MTU of {pair.key} {was.interface}", peer) != peer:
        return
    link = f"{PART}/{HOST}/{MTU}/{was.interface}"
    if not pair.owner and any(lost.key == link for lost in pair.problems):
        return
    text = (
        f"the MTU from {pair.label} to {_describe(pair, peer)} was {was.mtu}, and is now {now.mtu}"
    )
    if pair.owner:
        text += f": its network {', '.join(pair.new.networks)} has a smaller one"
        fix = repairs.restore_container_mtu(pair, was.mtu)
    else:
        text += f": {_describe_change(pair, was, now) or 'its route sets that MTU'}"
        fix = f"ip route get {now.address}"
    cause = f"MTU {now.mtu} on {pair.new.networks}"
    pair.add_loss(f"{MTU}/{peer}", text, fix, cause=cause, before=str(was.mtu), after=str(now.mtu))
