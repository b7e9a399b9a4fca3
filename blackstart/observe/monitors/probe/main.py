"""Find the monitors on this machine, send requests to one, or resolve the names of its targets."""

from __future__ import annotations

import http.client
import ipaddress
import os
import re
import socket
import ssl
import struct
import time
from contextlib import suppress
from functools import partial
from urllib.parse import urlsplit

from blackstart.linux.virtualisation import PODMAN_MARKER
from blackstart.observe.hoststate.agent.jobs import (
    Json,
    describe_error,
    enter_network,
    read_text,
    run_jobs,
)
from blackstart.observe.hoststate.agent.processes import (
    HostProcess,
    list_processes,
    listening_sockets,
)
from blackstart.observe.hoststate.agent.web import open_response

MAX_BYTES = 16 << 20
LOOKUP_INTERVAL_S = 0.4
"""A lookup sends two queries, for IPv4 and IPv6."""
LOCAL = "local"
PROGRAMS = {
    "prometheus": "prometheus",
    "prometheus-aler": "alertmanager",
    "alertmanager": "alertmanager",
    "uptime-kuma": "uptime-kuma",
}
"""The kind of server by the name of its process, which the kernel cuts to 15 characters."""
_PORTS = {"prometheus": 9090, "alertmanager": 9093, "uptime-kuma": 3001}
_BRIDGE_ROUTE = re.compile(
    r"(?m)^(?:docker\d+|br-\w{12}|(?:cni-?|podman)\w+)\t(\w+)(?:\t\w+){5}\t(\w+)"
)


def read(request: Json) -> Json:
    """Perform the request's ``action``."""
    servers = _find_servers()
    if request["action"] == "find":
        return {kind: [process.unit for process in own] for kind, own in servers.items()}
    process = next(iter(servers.get(request["kind"], [])[request["index"] :]), None)
    if request["action"] == "resolve":
        starts, deadline = schedule(request["names"]), time.monotonic() + request["timeout_s"]
        jobs = {name: partial(_resolve, name, process, at, deadline) for name, at in starts.items()}
        return run_jobs(jobs, request["timeout_s"] / 4)

    def send() -> Json:
        if request["url"]:
            return send_requests(request)
        if process is None:
            return {"failed": "it is not running"}
        if not _shares_network(process):
            enter_network(process.pid)
        return send_requests({**request, "url": _url_of(process, request["kind"])})

    return run_jobs({"": send}, request["timeout_s"])[""]


def _shares_network(process: HostProcess) -> bool:
    space = process.link("ns/net")  # only root may read that of another user
    return space == os.readlink("/proc/self/ns/net") if space else not process.container


def _find_servers() -> dict[str, list[HostProcess]]:
    """Return the servers of each kind, in an order that a reboot does not change."""
    servers: dict[str, list[HostProcess]] = {}
    for process in list_processes():
        kind, directory = PROGRAMS.get(process.name), f"/proc/{process.pid}"
        if process.name == "node" and "server/server.js" in " ".join(process.arguments):
            is_kuma = '"uptime-kuma"' in read_text(f"{directory}/cwd/package.json", 200)
            kind = "uptime-kuma" if is_kuma else None
        if kind and (
            _shares_network(process)
            or process.container
            or os.path.exists(f"{directory}/root{PODMAN_MARKER}")
        ):
            servers.setdefault(kind, []).append(process)
    for processes in servers.values():
        processes.sort(key=lambda process: (process.arguments, process.container))
    return servers


def _url_of(process: HostProcess, kind: str) -> str:
    """Return a server's base URL. Only a port that its own process listens on gets a request."""
    port = int(process.option("--web.listen-address").rpartition(":")[2] or _PORTS[kind])
    held = set(filter(None, process.descriptors))
    listeners = [
        listener
        for listener in listening_sockets(process.pid)
        if listener.transport == "tcp" and (listener.inode in held or not held)
        if listener.port == port or (held and kind == "uptime-kuma")
    ]
    if not listeners:
        raise OSError("it is not listening")
    address, port = listeners[0].address, listeners[0].port
    if ipaddress.ip_address(address).is_unspecified:
        address = "127.0.0.1"
    external = urlsplit(process.option("--web.external-url")).path
    prefix = (process.option("--web.route-prefix") or external).strip("/")
    host = f"[{address}]" if ":" in address else address
    return f"http://{host}:{port}/{prefix}".rstrip("/")


def send_requests(request: Json) -> Json:
    """Send the requests in order, and stop at the first that fails. No redirect is followed."""
    url = urlsplit(request["url"])
    port = url.port or (443 if url.scheme == "https" else 80)
    if port in request["exclude_ports"]:
        return {"failed": f"port {port} is in `compare.exclude_ports`", "is_excluded": True}

    def connect() -> socket.socket:
        connection = socket.create_connection((url.hostname, port), request["timeout_s"])
        if url.scheme == "http":
            return connection
        context = ssl.create_default_context(cadata=request["ca"])
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # many private CAs lack its extensions
        return context.wrap_socket(connection, server_hostname=url.hostname)

    bodies = {}
    for key, path in request["paths"].items():
        arguments = request["url"] + path, request["headers"], request["method"], request["body"]
        try:
            with open_response(connect, *arguments) as response:
                body = response.read(MAX_BYTES + 1)
        except (OSError, ValueError, http.client.HTTPException) as error:
            return {"failed": describe_error(error)}
        if response.status != 200:
            return {
                "failed": f"{path.partition('?')[0]} returned HTTP {response.status}",
                "status": response.status,
                "tls_url": url._replace(scheme="https").geturl() if b"HTTPS" in body[:200] else "",
            }
        if len(body) > MAX_BYTES:
            return {"failed": f"its response is larger than {MAX_BYTES >> 20} MiB"}
        bodies[key] = body.decode(errors="replace")
    return {"bodies": bodies}


def schedule(hosts: list[str]) -> dict[str, float]:
    """Return when to look up each host, so that a resolver gets five queries a second at most."""
    addresses = [host for host in hosts if ":" in host or host.replace(".", "").isdigit()]
    names, now = sorted({*hosts} - {*addresses}), time.monotonic()
    starts = {name: now + number * LOOKUP_INTERVAL_S for number, name in enumerate(names)}
    return {**dict.fromkeys(addresses, now), **starts}


def lookup(name: str, start_at: float) -> list[str]:
    """Return a name's addresses; none if it does not resolve."""
    time.sleep(max(start_at - time.monotonic(), 0))
    with suppress(OSError, ValueError):
        return sorted({str(entry[4][0]) for entry in socket.getaddrinfo(name, None)})
    return []


def _resolve(name: str, server: HostProcess | None, start_at: float, deadline: float) -> Json:
    """Return a name's addresses, with ``LOCAL`` for those of this machine and its containers."""
    if max(time.monotonic(), start_at) > deadline:
        return {}
    hosts = read_text(f"/proc/{server.pid}/root/etc/hosts") if server else ""
    entries = (line.partition("#")[0].split() for line in hosts.splitlines())
    addresses = [entry[0] for entry in entries if name in entry[1:]] or lookup(name, start_at)
    if server and not addresses and "." not in name and not _shares_network(server):
        return {"addresses": [], "may_be_container": True}
    return {"addresses": [LOCAL if _is_local(address) else address for address in addresses]}


def _is_local(address: str) -> bool:
    parsed = ipaddress.ip_address(address)
    if parsed.is_loopback or parsed.version == 6:
        return parsed.is_loopback
    (number,) = struct.unpack("=I", parsed.packed)
    routes = _BRIDGE_ROUTE.findall(read_text("/proc/net/route"))
    return any(int(mask, 16) and number & int(mask, 16) == int(net, 16) for net, mask in routes)
