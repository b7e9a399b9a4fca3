"""Read a client's resolver settings, and look up names as its C library would.

Lookups in containers follow the rules of glibc, even if the image has another C library.
"""

from __future__ import annotations

import glob
import os
import re
import socket
import stat
import threading
from collections.abc import Sequence
from contextlib import suppress

from blackstart.linux.networks import is_address, is_loopback
from blackstart.linux.resolvers import RESOLV_CONF, parse_servers, upstream_servers
from blackstart.observe.hoststate.agent.client_network import NOT_SENT, NetworkNamespace
from blackstart.observe.hoststate.agent.jobs import (
    TIMED_OUT,
    Json,
    describe_error,
    enter_network,
    read_text,
)

DOCKER_RESOLVER = "127.0.0.11"
MAX_SERVERS = 3
"""The C library ignores any further ``nameserver`` line."""
NAME = re.compile(r"(?=.{1,200}$)(?:[a-z0-9_][a-z0-9_-]{0,62}\.)*[a-z][a-z0-9_-]{0,62}")
_BUILT_IN = re.compile(r"localhost|ip6-|[0-9a-f]{12}$")
_CONCLUSIVE = ("NOERROR", "NXDOMAIN")


def _read_file(root: str, path: str) -> str:
    """Read a client's file in /etc. A link in a container would lead to a file of the host."""
    if root and (os.path.islink(f"{root}/etc") or os.path.islink(root + path)):
        return ""
    return read_text(root + path, 1 << 16)


def read_settings(root: str = "") -> Json:
    """Return the resolver settings of the host, or of the container with this root directory."""
    text = _read_file(root, RESOLV_CONF)
    # The C library ignores an indented line, and an address before a carriage return.
    lines = (line for line in text.split("\n") if line[:1].strip() and not line.endswith("\r"))
    search = ["", *re.findall(r"(?m)^(?:search|domain)[ \t]+([^#;\n]*)", text)][-1].lower().split()
    sources = re.findall(r"(?m)^hosts:([^#\n]*)", _read_file(root, "/etc/nsswitch.conf"))
    settings: Json = {
        "servers": [*filter(is_address, parse_servers(lines))][:MAX_SERVERS],
        "search": [*filter(NAME.fullmatch, (domain.rstrip(".") for domain in search))],
        "ndots": int(["1", *re.findall(r"(?m)^options.*\bndots:(\d\d?)", text)][-1]),
        "sources": re.findall(r"[\w!=\[\]-]+", ["files dns", *sources][-1]),
    }
    with suppress(OSError):
        settings["is_private"] = not os.stat(root + RESOLV_CONF).st_mode & stat.S_IROTH
    # Since version 26, Docker lists the upstreams of its resolver in a comment.
    listed = re.findall(r"[\da-f.:]{3,}", "".join(re.findall(r"# ExtServers: \[(.*)\]", text)))
    upstreams = filter(is_address, listed if root else _host_upstreams(settings["servers"]))
    settings["upstreams"] = [server for server in upstreams if server not in settings["servers"]]
    return settings


def _host_upstreams(servers: Sequence[str]) -> list[str]:
    """Return the servers behind a stub, including those that resolved uses for one domain."""
    if not any(map(is_loopback, servers)):
        return []
    upstreams = [*upstream_servers(lambda path: read_text(path).splitlines())]
    for path in glob.glob("/run/systemd/resolve/netif/*"):
        upstreams += "".join(re.findall(r"(?m)^SERVERS=(.*)", read_text(path))).split()
    return [*dict.fromkeys(upstreams)]


def read_hosts(root: str = "", omit: Sequence[str] = ()) -> dict[str, list[str]]:
    """Return the addresses of each name in /etc/hosts, without blocked and built-in names."""
    hosts: dict[str, list[str]] = {}
    for address, names in re.findall(
        r"(?m)^[ \t]*([\w.:]+)[ \t]([^#\n]*)", _read_file(root, "/etc/hosts")
    ):
        for name in () if address in ("0.0.0.0", "::", *omit) else names.lower().split():  # noqa: S104
            if not _BUILT_IN.match(name) and NAME.fullmatch(name) and is_address(address):
                hosts.setdefault(name, []).append(address)
    return hosts


class ClientDnsResolver:
    """Resolves names with one client's settings, as nsswitch.conf(5) and resolv.conf(5) specify."""

    def __init__(
        self, namespace: NetworkNamespace, settings: Json, hosts: dict[str, list[str]]
    ) -> None:
        self.namespace, self.settings, self.hosts = namespace, settings, hosts
        self.servers: list[str] = settings["servers"] or ["127.0.0.1"]

    def candidates(self, name: str) -> list[str]:
        """Return the absolute names that a lookup tries, in their order."""
        searched = [f"{name}.{domain}" for domain in self.settings["search"]]
        return [name, *searched] if name.count(".") >= self.settings["ndots"] else [*searched, name]

    def query(self, server: str, name: str, *, is_local: bool = False) -> tuple[str, list[str]]:
        """Query one server. An engine's resolver does not forward an ``is_local`` name."""
        upstreams = self.settings["upstreams"]
        is_forwarded = not is_local and server not in upstreams
        return self.namespace.query(
            server, name, upstreams if is_forwarded else (), is_local=is_local
        )

    def look_up(self, name: str, *, is_local: bool = False) -> Json:
        """Return the ``addresses`` of a name, or the ``error``, from /etc/hosts and DNS."""
        result: Json = {"error": "not found"}
        for source in self.settings["sources"]:
            if source == "files" and name in self.hosts:
                return {"addresses": self.hosts[name], "is_from_file": True}
            if source == "dns":
                result = self._search(name, is_local=is_local)
                if "addresses" in result:
                    break
        return result

    def _search(self, name: str, *, is_local: bool) -> Json:
        for candidate in self.candidates(name):
            for server in self.servers:
                result, addresses = self.query(server, candidate, is_local=is_local)
                if addresses:
                    return {"addresses": addresses}
                if result.startswith((*_CONCLUSIVE, NOT_SENT)):
                    break
            if not result.startswith((*_CONCLUSIVE, "SERVFAIL")):
                break
        return {"error": result}


class HostDnsResolver(ClientDnsResolver):
    """Uses the host's C library if nsswitch.conf has other sources, such as resolved or mDNS."""

    def look_up(self, name: str, *, is_local: bool = False) -> Json:
        """Return the ``addresses`` of a name, or the ``error``."""
        sources, limits = self.settings["sources"], self.namespace.limits
        is_in_file = name in self.hosts and "files" in sources
        is_refused = any(name in limits.refused.get(server, ()) for server in self.servers)
        if {*sources} <= {"files", "dns"} or is_in_file or is_refused:
            return super().look_up(name, is_local=is_local)
        resolvers = [*self.servers, *self.settings["upstreams"]]
        if not all(limits.acquire(resolvers) for _ in self.candidates(name)):
            return {"error": NOT_SENT}
        results: list[Json] = [{"error": TIMED_OUT}]

        def call() -> None:
            try:
                enter_network(self.namespace.pid)
                entries = socket.getaddrinfo(name.encode(), None, socket.AF_INET)
                results.append({"addresses": sorted({entry[4][0] for entry in entries})})
            except OSError as error:
                results.append({"error": describe_error(error).lower()})

        os.environ["RES_OPTIONS"] = "timeout:1 attempts:1"
        thread = threading.Thread(target=call, daemon=True)
        thread.start()
        thread.join(limits.timeout_s + len(self.servers) - 1)
        return results[-1]
