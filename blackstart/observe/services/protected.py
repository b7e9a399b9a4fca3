"""Recognise the services that a fault may break only if the owner has named them."""

import re

from blackstart.linux.databases import is_database_file, suggests_database
from blackstart.observe.services import names
from blackstart.observe.services.model import HostService

_PROTECTED_FILES = {
    names.WATCHDOG: r"/dev/watchdog\d*",
    names.GUESTS: r"/dev/(kvm|vhost-.*|vboxdrv.*|xen/.*)",
    names.TUNNEL: r"/dev/(net/tun|ppp)",
    names.STORAGE: r"/dev/(fuse|nbd\d+|ublk.*|autofs|zfs|mapper/control|drbd.*)",
    names.MAINTENANCE: r"/var/(lib/(dpkg|apt/lists)|cache/apt/archives)/lock.*|.*/\.rpm\.lock",
}


def names_of(service: HostService) -> list[str]:
    """Return the names of a service, of its image and of its processes."""
    image = service.image.partition("@")[0].rpartition("/")[2].partition(":")[0]
    return [service.short_name, image, *sorted(service.programs)]


def protected_class(service: HostService) -> str | None:
    """Return the protected class to which a service belongs, if any."""
    if service.name.endswith((".mount", ".automount", ".swap")) and service.kind == "unit":
        return names.STORAGE
    # The service's own name is the most specific evidence.
    for candidates in ([service.short_name], names_of(service)):
        for label, pattern in names.PROTECTED.items():
            if names.matches(pattern, candidates):
                return label
    for label, pattern in _PROTECTED_FILES.items():
        if any(re.fullmatch(pattern, path) for path in service.files):
            return label
    is_timed = any(name.endswith(".timer") for name in service.triggers)
    evidence = {
        names.TUNNEL: service.carries_login,
        names.NETWORK: service.administers_network,
        names.CLUSTER: bool(service.controller),
        names.GUESTS: service.hosts_guests,
        names.WATCHDOG: service.ends_host,
        names.MAINTENANCE: is_timed or (service.is_oneshot and service.state == "activating"),
    }
    return next((label for label, applies in evidence.items() if applies), None)


def is_database(service: HostService) -> bool:
    """Return whether a service is a database server, or has a database file open for writing."""
    has_file = any(map(is_database_file, service.files))
    return has_file or any(map(suggests_database, names_of(service)))


def holds_containers(service: HostService) -> bool:
    """Return whether a unit is a container engine, or runs containers through one."""
    return service.kind == "unit" and names.matches(names.ENGINE, names_of(service))
