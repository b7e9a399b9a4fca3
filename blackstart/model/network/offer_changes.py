"""Compare two offers of a DHCP server as its next client would experience them.

An option that has vanished or no longer works is a loss. A change that works is a warning.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from ipaddress import ip_address

from blackstart.model.network.dhcp_offer import DEFAULT_ROUTE, ON_LINK, PUBLIC_NAME, DhcpOffer
from blackstart.model.results.fixes import Fix
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.hosting import maas_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.differences import tolerates

NAME_SERVERS, ROUTER, MASK = "name_servers", "router", "mask"
SEARCH_DOMAINS, ROUTES = "search_domains", "routes"
_MAAS_SETTINGS = {
    NAME_SERVERS: "`dns_servers` and `allow_dns` of the subnet {network}",
    ROUTER: "`gateway_ip` of the subnet {network}",
    MASK: "`cidr` of the subnet {network}",
    SEARCH_DOMAINS: "the default domain",
    ROUTES: "the DHCP snippets of the subnet {network}",
}
_UNTESTED = "this computer cannot test {} from the clients' network"


@dataclass(frozen=True, slots=True)
class OfferChange:
    """A difference in one option. The verdict of a warning is ``PASS``.

    ``text`` follows the server's name in a sentence. ``is_same_value`` means that the option is
    unchanged, and that what it names has stopped working, which may be temporary.
    """

    option: str
    verdict: Verdict
    text: str
    is_same_value: bool = False

    def describe(self, server: str) -> str:
        """Return the change as a sentence about the declared server."""
        text = f"DHCP server {server} {self.text}"
        is_delayed = self.verdict is Verdict.FAIL and not self.is_same_value
        return f"{text}; each client gets this at its next renewal" if is_delayed else text


def offer_path(server: str, option: str) -> str:
    """Return the path for ``tolerate:`` of one option of a declared server."""
    return f"dhcp-offers/{server}/{option}"


def offer_changes(
    inventory: Inventory, server: str, old: DhcpOffer, new: DhcpOffer, wall: float
) -> list[OfferChange]:
    """Return the changes of a declared server's offer that the inventory does not tolerate."""
    machines = [str(machine.address) for machine in (inventory.nodes | inventory.guests).values()]
    changes = (
        *_name_server_changes(old, new),
        *_router_changes(old, new),
        *_mask_changes(old, new, machines),
        *_search_domain_changes(old, new),
        *_route_changes(old, new),
    )
    return [
        change
        for change in changes
        if not tolerates(inventory, wall, offer_path(server, change.option))
    ]


def offer_fix(inventory: Inventory, server: str, change: OfferChange, old: DhcpOffer) -> Fix:
    """Return advice that names the setting behind a loss."""
    if change.is_same_value:
        return Fix.advice("start the machine or service at that address, and make it start at boot")
    return _option_fix(inventory, server, change.option, old)


def name_server_option_fix(inventory: Inventory, server: str, offer: DhcpOffer) -> Fix:
    """Return advice that names the setting from which a DHCP server takes its name servers."""
    return _option_fix(inventory, server, NAME_SERVERS, offer)


def _option_fix(inventory: Inventory, server: str, option: str, offer: DhcpOffer) -> Fix:
    if inventory.dhcp[server].host in maas_hosts(inventory):
        setting = _MAAS_SETTINGS[option].format(network=offer.network or offer.address)
        return Fix.advice(
            f"in MAAS, correct {setting}; MAAS overwrites changes to dhcpd.conf whenever it starts"
        )
    return Fix.advice(
        f"correct the {option.replace('_', ' ')} in the configuration from which the DHCP "
        "server starts, then restart it"
    )


def _join(values: Iterable[str]) -> str:
    return ", ".join(values)


def _describe_change(noun: str, old: Collection[str], new: Collection[str]) -> str:
    if not new:
        return f"no longer offers the {noun} {_join(old)}"
    return f"now offers the {noun} {_join(new)} (before: {_join(old) or 'none'})"


def _name_server_changes(old: DhcpOffer, new: DhcpOffer) -> Iterator[OfferChange]:
    before, after = old.options.name_servers, new.options.name_servers
    if before == after:
        if stopped := [server for server in after if _has_stopped_answering(old, new, server)]:
            text = f"offers the name server {_join(stopped)}, which no longer answers"
            yield OfferChange(NAME_SERVERS, Verdict.FAIL, text, is_same_value=True)
        return
    text = _describe_change("name server", before, after)
    silent = {*new.silent_name_servers(after)} - {*old.silent_name_servers(before)}
    untested = [server for server in after if server not in new.name_server_tests]
    lost = [name for name in _expected_names(old, new) if name not in new.resolved_names]
    if not after:
        yield OfferChange(NAME_SERVERS, Verdict.FAIL, text)
    elif silent:
        text += f", and {_join(sorted(silent))} does not answer DNS queries"
        yield OfferChange(NAME_SERVERS, Verdict.FAIL, text)
    elif untested and not {*after} <= {*before}:
        text += f", and {_UNTESTED.format(_join(untested))}"
        yield OfferChange(NAME_SERVERS, Verdict.UNPROVEN, text)
    elif lost and not untested:
        text += f", with which a client cannot resolve {_join(lost)}"
        yield OfferChange(NAME_SERVERS, Verdict.FAIL, text)
    else:
        yield OfferChange(NAME_SERVERS, Verdict.PASS, text)


def _has_stopped_answering(old: DhcpOffer, new: DhcpOffer, server: str) -> bool:
    """Return whether a name server has stopped altogether. DNS checks report single names."""
    before, after = old.name_server_tests.get(server), new.name_server_tests.get(server)
    if before is None or after is None:
        return False
    return before.responds and not after.responds


def _expected_names(old: DhcpOffer, new: DhcpOffer) -> list[str]:
    """Return the names that resolved before, and the public one if a former server resolves it."""
    tests = map(new.name_server_tests.get, old.options.name_servers)
    has_internet = any(test is not None and PUBLIC_NAME in test.resolved for test in tests)
    names = [name for name in old.resolved_names if name != PUBLIC_NAME]
    return [*names, PUBLIC_NAME] if has_internet else names


def _judge_gateways(option: str, text: str, gateways: Iterable[str], new: DhcpOffer) -> OfferChange:
    """Judge a change by whether the gateways that it introduces answer."""
    results = {gateway: new.gateway_tests.get(gateway) for gateway in gateways}
    if silent := [gateway for gateway, answers in results.items() if answers is False]:
        return OfferChange(option, Verdict.FAIL, f"{text}, and {_join(silent)} does not answer")
    if untested := [gateway for gateway, answers in results.items() if answers is None]:
        text += f", and {_UNTESTED.format(_join(untested))}"
        return OfferChange(option, Verdict.UNPROVEN, text)
    return OfferChange(option, Verdict.PASS, text)


def _stopped_gateways(old: DhcpOffer, new: DhcpOffer, gateways: Iterable[str]) -> str:
    return _join(
        gateway
        for gateway in dict.fromkeys(gateways)
        if old.gateway_tests.get(gateway) and new.gateway_tests.get(gateway) is False
    )


def _router_changes(old: DhcpOffer, new: DhcpOffer) -> Iterator[OfferChange]:
    before, after = old.options.default_gateways, new.options.default_gateways
    text = _describe_change("router", before, after)
    if before == after:
        if stopped := _stopped_gateways(old, new, after):
            text = f"offers the router {stopped}, which no longer answers"
            yield OfferChange(ROUTER, Verdict.FAIL, text, is_same_value=True)
    elif after:
        added = (gateway for gateway in after if gateway not in (*before, ON_LINK))
        yield _judge_gateways(ROUTER, text, added, new)
    else:
        reason = ", because its static routes replace it" if new.options.routers else ""
        yield OfferChange(ROUTER, Verdict.FAIL, text + reason)


def _mask_changes(old: DhcpOffer, new: DhcpOffer, machines: list[str]) -> Iterator[OfferChange]:
    before, after = old.options.mask, new.options.mask
    if before == after:
        return
    text = _describe_change("subnet mask", [before] if before else [], [after] if after else [])
    old_network, new_network = old.network, new.network
    if old_network is None or new_network is None:
        yield OfferChange(MASK, Verdict.FAIL if new_network is None else Verdict.PASS, text)
        return
    # A gateway must stay on the link, and an address behind it must not appear to be on the link.
    unreachable = [
        gateway
        for gateway in new.options.gateways
        if ip_address(gateway) in old_network and ip_address(gateway) not in new_network
    ]
    unreachable += (
        address
        for address in dict.fromkeys((*old.options.name_servers, *machines))
        if ip_address(address) in new_network and ip_address(address) not in old_network
    )
    if unreachable:
        text += f", with which a client cannot reach {_join(unreachable)}"
    yield OfferChange(MASK, Verdict.FAIL if unreachable else Verdict.PASS, text)


def _short_names(offer: DhcpOffer) -> set[str]:
    """Return the host names that a client resolves through its search domains."""
    parts = (name.partition(".") for name in offer.resolved_names)
    return {host for host, _, domain in parts if domain in offer.options.search_domains}


def _search_domain_changes(old: DhcpOffer, new: DhcpOffer) -> Iterator[OfferChange]:
    before, after = old.options.search_domains, new.options.search_domains
    if before == after:
        return
    text = _describe_change("search domain", before, after)
    lost = sorted(_short_names(old) - _short_names(new))
    if after and lost and not {*before} <= {*after}:
        text += f", with which a client cannot resolve {_join(lost)}"
        yield OfferChange(SEARCH_DOMAINS, Verdict.FAIL, text)
    else:
        yield OfferChange(SEARCH_DOMAINS, Verdict.PASS if after else Verdict.FAIL, text)


def _static_routes(offer: DhcpOffer) -> dict[str, str]:
    routes = offer.options.routes.items()
    return {destination: gateway for destination, gateway in routes if destination != DEFAULT_ROUTE}


def _route_changes(old: DhcpOffer, new: DhcpOffer) -> Iterator[OfferChange]:
    before, after = _static_routes(old), _static_routes(new)
    if lost := [destination for destination in before if destination not in after]:
        yield OfferChange(ROUTES, Verdict.FAIL, f"no longer offers a route to {_join(lost)}")
        return
    changed = {
        destination: gateway
        for destination, gateway in after.items()
        if before.get(destination) != gateway
    }
    if changed:
        routes = _join(f"{destination} via {gateway}" for destination, gateway in changed.items())
        gateways = (gateway for gateway in changed.values() if gateway != ON_LINK)
        yield _judge_gateways(ROUTES, f"now offers a route to {routes}", gateways, new)
    elif stopped := _stopped_gateways(
        old, new, {*after.values()} - {*new.options.default_gateways}
    ):
        text = f"offers a route via {stopped}, which no longer answers"
        yield OfferChange(ROUTES, Verdict.FAIL, text, is_same_value=True)
