"""Decide what an isolated copy can show about its clients, and list the rest as gaps.

A copy has its own settings, routes and firewall. Of the other machines it has only a gateway, which
answers echo requests, offers the host's present lease, and replays the host's DNS replies.

A lookup that fails with unchanged settings, as through a recursive or validating resolver, is not
compared. Neither are the routes over an interface that the copy lacks, such as Wi-Fi or a VPN.
"""

from collections.abc import Sequence

from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.agent.clients import GATEWAY
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.clients.model import (
    ClientConnectivity,
    HostConnectivityState,
    KernelRoute,
)
from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
from blackstart.observe.hoststate.clients.site import is_on_host
from blackstart.observe.hoststate.model import HostState


def restrict_to_copy(
    comparison: HostStateChangesBuilder, old: HostConnectivityState, new: HostConnectivityState
) -> HostConnectivityState:
    """Return the copy's state without the results that its isolation may have caused."""
    comparison.add_gap("", "replies of other machines", "the copy is isolated from them")
    if leased := _leased_interfaces(comparison.before):
        reason = "the copy is offered the host's present address and name servers, and no MTU"
        comparison.add_gap("", f"DHCP options of {', '.join(sorted(leased))}", reason)
    # The MTU of a leased interface may come from the DHCP server, and its ports follow it.
    with_offered_mtu = {*leased}
    for _ in old.links:
        with_offered_mtu |= {
            port for name in with_offered_mtu & old.links.keys() for port in old.links[name].ports
        }
    links = {name: link for name, link in new.links.items() if name not in with_offered_mtu}
    for name in sorted(with_offered_mtu & old.links.keys() & new.links.keys()):
        was, now = old.links[name].mtu, new.links[name].mtu
        links[name] = new.links[name].model_copy(update={"mtu": was})
        if now < was:
            text = f"the MTU of {name} is {now} instead of {was}, unless the DHCP server sets it"
            fix = f"if it does not, set the MTU {was} in the configuration of {name}"
            comparison.add_warning("clients", text, f"{HOST}/mtu/{name}#changed", fix=fix)

    def restrict(key: str, client: ClientConnectivity) -> ClientConnectivity:
        paths = {}
        for peer, path in client.paths.items():
            was = old.clients.get(key, client).paths.get(peer, path)
            if key == HOST and was.interface and not _has_interface(comparison, was):
                comparison.add_gap("", f"routes over {was.interface}", "the copy lacks its address")
                continue
            is_inner = key != HOST and (peer == GATEWAY or peer.startswith("container "))
            has_offered_mtu = key == HOST and path.interface in leased
            paths[peer] = path.model_copy(
                update={
                    "works": path.works if is_inner else None,
                    "mtu": was.mtu if has_offered_mtu else path.mtu,
                }
            )
        return client.model_copy(update={"paths": paths})

    clients = {key: restrict(key, client) for key, client in new.clients.items()}
    return new.model_copy(update={"clients": clients, "links": links, "reaches_mirror": None})


def _leased_interfaces(state: HostState) -> set[str]:
    addresses = (state.addresses.value or {}).items()
    return {link.name for address, link in addresses if link.dynamic and ":" not in address}


def _has_interface(comparison: HostStateChangesBuilder, path: KernelRoute) -> bool:
    """Return whether the copy has an address on the interface that the host uses for a path."""
    had, has = (
        {link.name for link in (state.addresses.value or {}).values()}
        for state in (comparison.before, comparison.after)
    )
    return path.interface in has or path.interface not in had


def is_configurable_in_copy(comparison: HostStateChangesBuilder, server: str) -> bool:
    """Return whether a healthy copy gets a name server. It has no IPv6 router, Wi-Fi or VPN."""
    survey = comparison.before.clients.value
    if is_on_host(comparison.before, server):
        return True
    path = survey.host.paths.get(server) if survey else None
    return ":" not in server and (path is None or _has_interface(comparison, path))


def has_conclusive_settings(pair: ConnectivityBeforeAfter) -> bool:
    """Return whether a client's changed resolver settings in a copy would fail on the host too.

    They would not if it has other name servers, which may answer outside the copy.
    """
    old, new = pair.old.settings, pair.new.settings
    former = old.upstreams or old.servers
    if not any(is_configurable_in_copy(pair.comparison, server) for server in former):
        return False
    has_lost_upstreams = old.upstreams and not new.upstreams and old.servers == new.servers
    if old.all_servers == new.all_servers or has_lost_upstreams or not new.servers:
        return True
    return not pair.owner and all(
        is_on_host(pair.comparison.after, server) and not pair.new.is_answered_by(server)
        for server in new.all_servers
    )


def add_lookup_gap(pair: ConnectivityBeforeAfter, names: Sequence[str]) -> None:
    """Record the lookups that fail in a copy for no reason in its settings."""
    item = f"lookups of {join_first_names(names, 3)}" if names else "lookups"
    pair.comparison.add_gap(pair.owner, item, "they need a name server that the copy lacks")
