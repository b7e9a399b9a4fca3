"""Inventory rules that find contradictions: entries that are valid alone but not together.

The rules are pure functions over the raw document, as in ``blackstart.model.site.references``.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from urllib.parse import urlsplit

from blackstart.model.hypervisors.guest_tools import hypervisor
from blackstart.model.site.document import (
    Document,
    InventoryProblem,
    Path,
    Rule,
    entries,
    guest_has_login,
    host_key,
    section,
    string_items,
    text,
)
lazy from blackstart.model.faults.undo import COMPOSE_PATH, SERVICE_NAME

_NO_UNDO = "no fault could be undone"


def _check_compose_paths(document: Document) -> Iterator[InventoryProblem]:
    for name, project in entries(document, "compose"):
        directory, sentinel = text(project, "directory"), text(project, "sentinel")
        if directory is None:
            continue
        root, file = posixpath.normpath(directory), sentinel and posixpath.normpath(sentinel)
        if not re.fullmatch(COMPOSE_PATH, directory) or root.strip("/") == "":
            what = f"directory '{directory}' is not the absolute path of a Compose project"
            yield InventoryProblem(("compose", name, "directory"), what, "write it as /opt/project")
        elif file is not None and not file.startswith(f"{root}/"):
            what = f"sentinel '{sentinel}' is not below '{root}'"
            remedy = "name a file in a volume of the project"
            yield InventoryProblem(("compose", name, "sentinel"), what, remedy)


def _check_compose_service_names(document: Document) -> Iterator[InventoryProblem]:
    for name, project in entries(document, "compose"):
        for index, service in string_items(project, "services"):
            if not re.fullmatch(SERVICE_NAME, service):
                what = f"{service!r} is not the name of a Compose service"
                remedy = "write it as `docker compose config --services` prints it, one per entry"
                yield InventoryProblem(("compose", name, "services", index), what, remedy)


def _check_compose_guests_have_ssh(document: Document) -> Iterator[InventoryProblem]:
    guests = section(document, "guests")
    for name, project in entries(document, "compose"):
        guest = text(project, key := host_key(project))
        if guest is None or guest not in guests:
            continue
        if not guest_has_login(section(guests, guest)):
            what = f"containers are read over ssh, but guest '{guest}' has no `ssh: true`"
            remedy = f"add that to guest '{guest}'"
            yield InventoryProblem(("compose", name, key), what, remedy, also=("guests", guest))


def _check_services_have_one_probe(document: Document) -> Iterator[InventoryProblem]:
    for name, service in entries(document, "services"):
        if ("http" in service) == ("tcp" in service):
            what = f"service '{name}' needs exactly one probe"
            yield InventoryProblem(("services", name), what, "give it either `http` or `tcp`")


def _check_no_probe_of_ssh_port(document: Document) -> Iterator[InventoryProblem]:
    """Report TCP probes of an ssh port: sshd blocks clients that connect without logging in."""
    logins = [body for kind in ("nodes", "guests") for _, body in entries(document, kind)]
    ports = {section(body, "ssh").get("port", 22) for body in (document, *logins)}
    for name, service in entries(document, "services"):
        port = (text(service, "tcp") or "").rpartition(":")[2]
        if port.isdecimal() and int(port) in {22, *ports}:
            what = f"port {port} is an ssh port, and sshd blocks clients that never log in"
            yield InventoryProblem(
                ("services", name, "tcp"), what, "probe another port of this service"
            )


def _check_all_urls(document: Document) -> Iterator[InventoryProblem]:
    for name, node in entries(document, "nodes"):
        url = text(section(node, "out_of_band"), "url")
        if url is not None:
            yield from _check_url(("nodes", name, "out_of_band", "url"), url, ("https",))
    for name, service in entries(document, "services"):
        url = text(service, "http")
        if url is not None:
            yield from _check_url(("services", name, "http"), url, ("http", "https"))
    url = text(section(document, "maas"), "url")
    if url is not None:
        yield from _check_url(("maas", "url"), url, ("http", "https"))
        yield from _check_maas_url(url, section(document, "maas"))


def _check_maas_url(url: str, maas: Document) -> Iterator[InventoryProblem]:
    """Report a MAAS URL that does not end with ``/MAAS``, and TLS settings on a plain http URL."""
    if not url.rstrip("/").endswith("/MAAS"):
        what = "the URL of MAAS must end with /MAAS"
        yield InventoryProblem(("maas", "url"), what, "write it as https://192.0.2.53:5443/MAAS")
    for key in ("ca", "fingerprint"):
        if url.startswith("http:") and key in maas:
            what = f"`{key}` has no effect on an http:// URL, which sends the API key unencrypted"
            remedy = f"use https://, or remove `{key}`"
            yield InventoryProblem(("maas", key), what, remedy, also=("maas", "url"))


def _check_url(path: Path, url: str, schemes: tuple[str, ...]) -> Iterator[InventoryProblem]:
    try:
        parts = urlsplit(url)
        sound = parts.scheme in schemes and bool(parts.hostname) and parts.port != 0
    except ValueError:
        yield InventoryProblem(
            path, "the URL is malformed", f"write it as {schemes[-1]}://192.0.2.10"
        )
        return
    if "@" in parts.netloc:
        remedy = "remove the credentials from the URL; an inventory may only refer to secrets"
        yield InventoryProblem(path, "the URL contains credentials", remedy)
    elif not sound:
        what = f"the URL must begin with {' or '.join(f'{scheme}://' for scheme in schemes)}"
        yield InventoryProblem(path, what, f"write it as {schemes[-1]}://192.0.2.10")


def _check_ca_or_fingerprint(document: Document) -> Iterator[InventoryProblem]:
    """Report ``ca`` together with ``fingerprint``, and a fingerprint on a node without an API."""
    one = "keep only one of these two entries"
    for name in ("proxmox", "maas"):
        access = section(document, name)
        if "ca" in access and "fingerprint" in access:
            what = f"{name} has both `ca` and `fingerprint`"
            yield InventoryProblem((name, "fingerprint"), what, one, also=(name, "ca"))
    for name, node in entries(document, "nodes"):
        path: Path = ("nodes", name, "fingerprint")
        if "fingerprint" not in node:
            continue
        if node.get("api") != "proxmox":
            what = f"`fingerprint` pins the Proxmox VE API, but node '{name}' has no such API"
            yield InventoryProblem(path, what, "add `api: proxmox`, or remove `fingerprint`")
        elif "ca" in section(document, "proxmox"):
            what = f"node '{name}' has a `fingerprint`, but proxmox already has `ca`"
            yield InventoryProblem(path, what, one, also=("proxmox", "ca"))


def _check_ssh_none_conflicts(document: Document) -> Iterator[InventoryProblem]:
    """Report entries that need ssh, to be read or undone, on a host with ``ssh: none``."""
    everywhere = document.get("ssh") == "none"
    closed = {
        name
        for name, node in entries(document, "nodes")
        if node.get("ssh", "none" if everywhere else None) == "none"
    }
    for name, guest in entries(document, "guests"):
        if guest.get("ssh") is True and everywhere:
            what = f"guest '{name}' has `ssh: true`, but the site has `ssh: none`"
            remedy = "declare `ssh:` for the site, or remove `ssh: true`"
            yield InventoryProblem(("guests", name, "ssh"), what, remedy)
        if section(guest, "may_break") and text(guest, "node") in closed:
            what = f"'{name}' has `may_break`, but its node has `ssh: none`, so {_NO_UNDO}"
            remedy = "declare `ssh:` for the node, or remove `may_break`"
            yield InventoryProblem(("guests", name, "may_break"), what, remedy)
    for name in closed:
        api = text(section(document, "nodes", name), "api")
        if hypervisor(api).over_ssh:
            what = f"`api: {api}` works over ssh, but node '{name}' has `ssh: none`"
            remedy = "declare `ssh:` for the node, or remove `api`"
            yield InventoryProblem(("nodes", name, "api"), what, remedy)
    places: list[Path] = [
        (key, name) for key in ("mounts", "canaries") for name, _ in entries(document, key)
    ]
    for place in (*places, ("backups", "etc_pve"), ("ups",)):
        host = text(section(document, *map(str, place)), "host")
        if host in closed:
            what = (
                f"{'.'.join(map(str, place))} is read over ssh, but node '{host}' has `ssh: none`"
            )
            remedy = "declare `ssh:` for the node, or remove this entry"
            yield InventoryProblem((*place, "host"), what, remedy)


def _check_libvirt_uri_has_api(document: Document) -> Iterator[InventoryProblem]:
    for name, node in entries(document, "nodes"):
        if "libvirt_uri" in node and node.get("api") != "libvirt":
            what = f"node '{name}' has `libvirt_uri`, but no `api: libvirt`"
            remedy = "add `api: libvirt`, or remove `libvirt_uri`"
            yield InventoryProblem(("nodes", name, "libvirt_uri"), what, remedy)


def _check_plain_hosts_have_no_api(document: Document) -> Iterator[InventoryProblem]:
    for name, node in entries(document, "nodes"):
        if node.get("role") == "host" and "api" in node:
            what = f"node '{name}' has an `api` for guests, but `role: host` means it has no guests"
            yield InventoryProblem(
                ("nodes", name, "role"), what, "remove one of these two settings"
            )


def _check_proxmox_login(document: Document) -> Iterator[InventoryProblem]:
    """Report Proxmox VE nodes that have neither an API token nor an ssh login for pvesh."""
    access = document.get("proxmox")
    if isinstance(access, Mapping) and access and access.get("token") is None:
        remedy = "add `token:`, or remove `proxmox:` to use pvesh over ssh"
        yield InventoryProblem(("proxmox", "token"), "'token' is missing in proxmox", remedy)
    members = {name: it for name, it in entries(document, "nodes") if it.get("api") == "proxmox"}
    logins = (node.get("ssh", document.get("ssh")) for node in members.values())
    if members and not access and all(login == "none" for login in logins):
        name = next(iter(members))
        what = f"node '{name}' has `api: proxmox`, but no login is declared for it"
        yield InventoryProblem(
            ("nodes", name, "api"), what, "add `proxmox:` with its `token`, or `ssh:`"
        )


def _check_required_sections(document: Document) -> Iterator[InventoryProblem]:
    yield from _check_proxmox_login(document)
    if "rack" not in document:
        for path in _find_rack_references(document, ()):
            what = (
                "secret references of the form rack:NAME work only in the inventory of the "
                "practice rack"
            )
            yield InventoryProblem(path, what, "write env:NAME or file:/path")


def _find_rack_references(value: object, path: Path) -> Iterator[Path]:
    if isinstance(value, str) and value.startswith("rack:"):
        yield path
    elif isinstance(value, Mapping):
        for key, item in value.items():
            yield from _find_rack_references(item, (*path, key))


def _check_power_network_names(document: Document) -> Iterator[InventoryProblem]:
    machines = {*section(document, "nodes"), *section(document, "guests")}
    named: set[str] = set()
    for index, name in string_items(section(document, "power"), "network"):
        path: Path = ("power", "network", index)
        if name in machines:
            what = f"device '{name}' has the name of a node or guest"
            yield InventoryProblem(
                path, what, "list only switches and routers that are not nodes or guests"
            )
        elif name in named:
            yield InventoryProblem(path, f"device '{name}' is listed twice", "remove one")
        named.add(name)


def _check_power_supplies_are_unique(document: Document) -> Iterator[InventoryProblem]:
    """Report a UPS that is declared twice, and a machine that is listed under more than one."""
    first: dict[tuple[str, str], Path] = {}
    ups = section(document, "ups")
    for label, supply in entries(document, "power", "supplies"):
        path: Path = ("power", "supplies", label)
        host, name = text(supply, "host"), text(supply, "name")
        if (other := first.setdefault(("ups", f"{name}@{host}"), path)) != path and host and name:
            what = (
                f"the power supplies {other[2]} and {label} describe the same UPS, {name} on {host}"
            )
            yield InventoryProblem(path, what, "merge them into one entry", also=other)
        if label == text(ups, "name") and (host, name) != (text(ups, "host"), label):
            what = f"supply {label} has the same name as `ups`, but describes another UPS"
            yield InventoryProblem(
                path, what, "give it another label, or remove `ups`", also=("ups",)
            )
        for key, verb in (("feeds", "fed by"), ("secondaries", "a secondary of")):
            for index, machine in string_items(supply, key):
                place = (*path, key, index)
                if key == "secondaries" and machine == host:
                    what = f"'{machine}' is both the primary of {label} and one of its secondaries"
                    yield InventoryProblem(
                        place, what, "remove this node from the UPS's secondaries"
                    )
                elif (other := first.setdefault((key, machine), place)) != place:
                    what = f"'{machine}' is already {verb} {other[2]}"
                    yield InventoryProblem(
                        place, what, "list it only once, under one UPS", also=other
                    )


RULES: tuple[Rule, ...] = (
    _check_compose_paths,
    _check_compose_service_names,
    _check_compose_guests_have_ssh,
    _check_services_have_one_probe,
    _check_no_probe_of_ssh_port,
    _check_all_urls,
    _check_ca_or_fingerprint,
    _check_ssh_none_conflicts,
    _check_libvirt_uri_has_api,
    _check_plain_hosts_have_no_api,
    _check_required_sections,
    _check_power_network_names,
    _check_power_supplies_are_unique,
)
