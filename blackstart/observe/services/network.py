"""Decide whether stopping some services could cut a host's network, or blackstart's login."""

import shlex
from collections.abc import Collection

from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.service_target import service_key, split_service_key
from blackstart.observe.services import names
from blackstart.observe.services.collect import services_of
from blackstart.observe.services.model import HostService, HostServices
from blackstart.observe.services.protected import names_of
from blackstart.pace import paced

READ_S = paced(30.0)
_NETWORK = f"{names.PROTECTED[names.NETWORK]}|{names.PROTECTED[names.TUNNEL]}"
_ADDRESSES = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{.GlobalIPv6Address}} {{end}}"


def may_cut_network(site: SiteDrivers, host: str, keys: Collection[str]) -> bool:
    """Return whether the host may need one of these services to stay reachable.

    A container with a network namespace of its own counts only if the login passes through it.
    Raises ``DriverError``.
    """
    services = services_of(site, host) if site.lists_services else HostServices(host, {})
    for key in sorted(keys):
        service = services.by_key.get(key)
        if service is None or service.kind == "unit":
            if names.matches(_NETWORK, [split_service_key(key)[0]]):
                return True
        elif service.carries_login or _is_needed_tunnel(site, services, service):
            return True
    return False


def _is_needed_tunnel(site: SiteDrivers, services: HostServices, container: HostService) -> bool:
    if "/dev/net/tun" not in container.files and not names.matches(_NETWORK, names_of(container)):
        return False
    owner = container
    while parent := dict(owner.joins).get("net"):
        owner = services.by_key[service_key(parent, owner.manager)]
    return owner.uses_host_network or _may_route_login(site, services.host, owner)


def _may_route_login(site: SiteDrivers, host: str, container: HostService) -> bool:
    """Return whether the login comes from a container's address, or is routed through that."""
    source = site.circumstances.login_sources([host])[host].value
    if source is None:
        return True
    inspect = [container.manager, "inspect", "--type", "container", "--format", _ADDRESSES]
    commands = (shlex.join([*inspect, container.name]), f"ip route get {shlex.quote(source)}")
    addresses, route = (site.runner.run(host, command, timeout_s=READ_S) for command in commands)
    if not (addresses.ok and route.ok):
        return True
    return not {*addresses.stdout.split()}.isdisjoint(route.stdout.split())
