"""Find the services and containers of a host, with their listeners and configuration."""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from ipaddress import ip_address, ip_network
from typing import cast

from blackstart.observe.hoststate.agent.containers import ContainerRecord, engine_jobs
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex, read_disks
from blackstart.observe.hoststate.agent.dns_questions import MAX_FORWARDERS, maas_records
from blackstart.observe.hoststate.agent.dns_servers import read_dns_server
from blackstart.observe.hoststate.agent.jobs import Json, enter_root, run_jobs
from blackstart.observe.hoststate.agent.json_types import (
    AgentRequest,
    Question,
    ServiceConfiguration,
)
from blackstart.observe.hoststate.agent.listeners import questions_for, read_web_server
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.pods import is_pod, pod_containers
from blackstart.observe.hoststate.agent.pools import read_pools
from blackstart.observe.hoststate.agent.processes import (
    HostProcess,
    list_processes,
    listening_sockets,
)
from blackstart.observe.hoststate.agent.shares import read_ganesha_exports, read_smb_shares

LOOPBACK = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104
EPHEMERAL_PORTS = range(32768, 61000)
_INNER_LOOPBACK = ("127.0.0.1", "::1", "127.0.0.11")
_WEB_SERVERS = ("nginx", "apache2", "caddy")
_FORWARDERS = re.compile(r"docker-proxy|conmon|rootlessport.*|pasta.*|slirp4netns|exe")
_CONTAINER_INITS = re.compile(r"pause|catatonit|conmon|tini|(docker|dumb)-init|s6-.*|runc.*")


@dataclass
class ServiceEndpoint:
    """A listener. ``inner`` is its port as its process knows it, and ``port`` that on the host.

    Attributes:
        network: The LAN on which a container has its own address, as with macvlan.
        activated: The running service to which systemd has passed the socket.
    """

    key: str
    owner: str
    process: HostProcess
    inner: str
    port: int
    addresses: list[str] = field(default_factory=list)
    is_published: bool = True
    network: str = ""
    activated: ServiceEndpoint | None = None

    @property
    def address(self) -> str:
        """Return the address at which the host reaches it, preferring IPv4 and the loopback."""
        reachable = (LOOPBACK.get(it, it) for it in self.addresses)
        return min(reachable, key=lambda it: (":" in it, not it.startswith("127."), it))


class RunningServices:
    """What runs on the host. An *owner* is a systemd unit, or ``container KEY``.

    Attributes:
        owners: The processes of each owner.
        configured: The questions, shares and web roots of each owner that listens.
        unreachable: The listeners in containers to which no route is known.
        gaps: The reason for each thing that is not read, by ``OWNER: ITEM`` or by item.
        failures: The error of each read that failed, and may succeed the next time.
    """

    def __init__(self, request: AgentRequest) -> None:
        self.request, self.timeout_s = request, request["timeout_s"]
        self._processes = list_processes()
        engines = run_jobs(engine_jobs(self._processes, request["containers"]), 4 * self.timeout_s)
        self.disks = self._read_disks()
        self.gaps: dict[str, str] = {}
        self.failures: dict[str, str] = {}
        self.containers: dict[str, ContainerRecord] = {}
        for engine, found in engines.items():
            if isinstance(found.get("failed"), str):
                self.failures[f"the inside of the containers of {engine}"] = found["failed"]
            else:
                self.containers |= found
        self.containers |= pod_containers(request.get("pods", {}), self._processes)
        self.owners = self._group_by_owner()
        listeners = self._endpoints()
        self.endpoints = [endpoint for endpoint in listeners if endpoint.addresses]
        self.unreachable = [endpoint for endpoint in listeners if not endpoint.addresses]
        if not (self.failures or os.geteuid()):
            self._record_other_containers()
        _name_random_ports(self.endpoints)
        jobs = {it.owner: partial(self._configure, it.owner) for it in self.endpoints}
        results = run_jobs(jobs, 4 * self.timeout_s)
        self.configured = cast("dict[str, ServiceConfiguration]", results)
        for owner, configuration in self.configured.items():
            if "failed" in configuration:
                self.failures[f"the configuration of {owner}"] = configuration["failed"]
            gaps = configuration.pop("gaps", {})
            self.gaps |= {f"{owner}: {item}": reason for item, reason in gaps.items()}
        if os.geteuid():
            self.gaps["the answers and data of other users' services"] = (
                "reading them requires root"
            )

    def container_of(self, owner: str) -> ContainerRecord | None:
        """Return the details of an owner that is a container; none for a unit."""
        return self.containers.get(owner[10:]) if owner.startswith("container ") else None

    def _read_disks(self) -> FilesystemDeviceIndex:
        disks = run_jobs({"disks": read_disks}, 2 * self.timeout_s)["disks"]
        pools: Json = {}
        if disks.get("asleep"):  # in a job of its own, because a suspended pool can hang it
            job = partial(read_pools, mounts_of("self"))
            pools = run_jobs({"pools": job}, 2 * self.timeout_s)["pools"]
        return FilesystemDeviceIndex(
            disks.get("uuids", {}), disks.get("asleep", []), pools, disks.get("root", "")
        )

    def _record_other_containers(self) -> None:
        """Add a gap for pods whose cluster was not read, and for containers of other engines."""
        listed = {"", *(container["id"] for container in self.containers.values())}
        for process in self._processes:
            if process.in_pod:
                if "pods" not in self.request:
                    self.gaps["the answers and data of pods"] = "their cluster could not be read"
            elif process.container not in listed and not _CONTAINER_INITS.fullmatch(process.name):
                listed.add(process.container)
                owner = f"container {process.container[:12]} ({process.name})"
                self.gaps[f"{owner}: its state, answers and data"] = (
                    "it is not a service of the system's Docker or of Podman"
                )

    def _group_by_owner(self) -> dict[str, list[HostProcess]]:
        """Group the processes by ``container KEY`` or by unit."""
        spaces = {
            _namespace(it["pid"]): key
            for key, it in self.containers.items()
            if _namespace(it["pid"]) not in ("", _namespace("self"))
        }
        owners: dict[str, list[HostProcess]] = {}
        for process in self._processes:
            key = spaces.get(process.link("ns/mnt"), "") if spaces else ""
            if key:
                process.container = self.containers[key]["id"]
            if key or not process.container:
                owners.setdefault(f"container {key}" if key else process.unit, []).append(process)
        return owners

    def _endpoints(self) -> list[ServiceEndpoint]:
        """Return the listeners on the host's network, and those inside containers."""
        here = os.readlink("/proc/self/ns/net")
        spaces = {here: list(listening_sockets("self"))}
        on_host: list[ServiceEndpoint] = []
        found: dict[str, ServiceEndpoint] = {}
        for owner, processes in sorted(self.owners.items(), key=lambda item: _boot_order(item[0])):
            container = self.container_of(owner)
            space = processes[0].link("ns/net")
            if space not in spaces:
                spaces[space] = list(listening_sockets(processes[0].pid)) if container else []
            held = {link: it for it in reversed(processes[:64]) for link in it.descriptors}
            for socket in (it for it in spaces[space] if it.inode in held):
                process, inner = held[socket.inode], f"{socket.port}/{socket.transport}"
                if space == here and not _FORWARDERS.fullmatch(process.name):
                    on_host.append(
                        ServiceEndpoint(inner, owner, process, inner, socket.port, [socket.address])
                    )
                elif container and space != here and socket.address not in _INNER_LOOPBACK:
                    endpoint = ServiceEndpoint(
                        f"{owner} {inner}", owner, process, inner, socket.port
                    )
                    found[endpoint.key] = self._publish(endpoint, container)
        return [*_merge_by_key(on_host, self.request["questions"] or {}), *found.values()]

    def _publish(self, endpoint: ServiceEndpoint, container: ContainerRecord) -> ServiceEndpoint:
        """Set the address at which the host reaches a listener in a container."""
        bindings = container["published"].get(endpoint.inner, ())
        if bindings:
            endpoint.port, endpoint.addresses = bindings[0][1], [at for at, _ in bindings]
        elif is_pod(container):
            endpoint.addresses, endpoint.is_published = [*container["addresses"]][:1], False
            return endpoint
        else:
            own = self.request["addresses"]
            endpoint.addresses = [at for at, via in container["addresses"].items() if via in own]
            endpoint.is_published = False
        for address in () if endpoint.addresses else container["addresses"]:
            length = container["prefix_lengths"][address] or 32
            network = ip_network(f"{address}/{length}", strict=False)
            if any(ip_address(uplink) in network for uplink in self.request["uplinks"]):
                endpoint.addresses, endpoint.network = [address], str(network)
        return endpoint

    def _configure(self, owner: str) -> ServiceConfiguration:
        """Read the configuration of one service, in a child process."""
        own = [it for it in self.endpoints if it.owner == owner]
        processes = list({it.process.pid: it.process for it in own}.values())
        for process in processes:  # /proc may be another one after entering the root
            _ = process.arguments, process.environment, process.program
        container = self.container_of(owner)
        image = container["image"] if container else ""
        awake = (it for it in self.containers.values() if not it["on_demand"])
        routes = [rule for it in awake for rule in it["routes"]]
        mounts = mounts_of(processes[0].pid)
        os.chdir(f"/proc/{processes[0].pid}/cwd")
        enter_root(processes[0].pid)
        config: ServiceConfiguration = {"questions": {}, "shares": {}, "roots": []}
        servers = {it.pid: read_web_server(it) for it in processes}
        dns_servers = {process.pid: read_dns_server(process) for process in processes}
        for endpoint in own:
            ports = sum(it.process is endpoint.process and "tcp" in it.inner for it in own)
            config["questions"][endpoint.key] = questions_for(
                endpoint.process,
                endpoint.inner,
                image=image,
                tcp_ports=ports,
                routes=routes,
                server=servers[endpoint.process.pid],
                dns=dns_servers[endpoint.process.pid],
            )
        for process in processes:
            server = servers[process.pid]
            config["roots"] += server.roots if server else []
            if dns := dns_servers[process.pid]:
                forwarders = dict.fromkeys([*config.get("forwarders", ()), *dns.forwarders])
                config["forwarders"] = [*forwarders][:MAX_FORWARDERS]
                config["maas_records"] = config.get("maas_records") or maas_records(dns)
                config["gaps"] = config.get("gaps", {}) | dns.gaps
            if process.name == "smbd":
                config["shares"] |= read_smb_shares(process)
            elif process.name == "ganesha.nfsd":
                config["shares"] |= read_ganesha_exports(process)
        # A request makes a web server read its root, which would wake what the agent spares.
        root_mounts = {root: mount_at(resolve(root, mounts), mounts) for root in config["roots"]}
        config["dormant"] = {
            root: reason
            for root, mount in root_mounts.items()
            if (reason := self.disks.reason_to_spare(mount))
        }
        return config


def _boot_order(owner: str) -> tuple[bool, bool]:
    """Sort systemd and its resolver first, as after a boot, even if they were restarted since."""
    return owner != "init.scope", owner != "systemd-resolved.service"


def _merge_by_key(
    sockets: Sequence[ServiceEndpoint], earlier: Mapping[str, Question]
) -> list[ServiceEndpoint]:
    """Join the sockets on the host's network, which have one address each, into listeners.

    Two servers may share a port. The first has the key ``53/udp``, and the other ``53/udp on
    ADDRESS``. A server keeps the key of its ``earlier`` questions, whichever starts first now.
    """
    owners = {question["endpoint"]: question["owner"] for question in earlier.values()}
    holders = {own.inner: own.owner for own in sockets if owners.get(own.inner) == own.owner}
    listeners: dict[str, ServiceEndpoint] = {}
    for socket in sockets:
        at_address = f"{socket.inner} on {socket.addresses[0]}"
        if at_address not in owners:
            holders.setdefault(socket.inner, socket.owner)
        is_first = holders.get(socket.inner) in (socket.owner, "init.scope")
        if not is_first or owners.get(at_address) == socket.owner:
            socket.key = at_address
        listener = listeners.setdefault(socket.key, socket)
        if listener is not socket:
            listener.addresses += socket.addresses
            if listener.owner == "init.scope" != socket.owner:
                listener.activated = socket
    return [*listeners.values()]


def _name_random_ports(endpoints: Sequence[ServiceEndpoint]) -> None:
    """Name each port that the kernel may have chosen after its owner, so that a boot keeps it."""
    numbers: Counter[str] = Counter()
    for endpoint in sorted(endpoints, key=lambda it: it.port):
        port, _, transport = endpoint.inner.partition("/")
        process = endpoint.process
        if int(port) in EPHEMERAL_PORTS and transport == "tcp" and process.name not in _WEB_SERVERS:
            given = " ".join([*process.arguments, *process.environment.values()])
            if not re.search(rf"\b{port}\b", given):
                numbers[endpoint.owner] += 1
                endpoint.key = f"{endpoint.owner} random port {numbers[endpoint.owner]}"


def _namespace(pid: int | str) -> str:
    try:
        return os.readlink(f"/proc/{pid}/ns/mnt")
    except OSError:
        return ""
