"""Put a fake host on a LAN with a router, and give it containers."""

import json
import os
import time

import pytest

from blackstart.observe.hoststate.agent import services
from blackstart.observe.hoststate.agent.clients import ConnectivityTestRunner
from blackstart.observe.hoststate.agent.containers import ContainerRecord
from blackstart.observe.hoststate.clients.model import HostConnectivityState
from tests.support.agent.fake_host import FakeHost, agent_request
from tests.support.agent.fake_kernel import FakeKernel, FakeNamespace, Route

ROUTER, HOST_ADDRESS, NAS, BRIDGE = "10.0.0.1", "10.0.0.2", "10.0.0.5", "172.18.0.1"
MIRROR, MIRROR_ADDRESS = "mirror.example.org", "198.51.100.80"
DOCKER_STUB, RESOLVED_STUB = "127.0.0.11", "127.0.0.53"
DOCKER_PID = 90


class ClientSite:
    """A host whose router is its gateway and its name server, and resolves the names in ``zone``.

    Attributes:
        lan: The host's network namespace.
        containers: The records that the container engine returns.
    """

    def __init__(self, host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
        self.host, self.kernel = host, FakeKernel(host, monkeypatch)
        self.zone = {MIRROR: [MIRROR_ADDRESS], "nas.lan": [NAS], "localhost": ["127.0.0.1"]}
        self.containers: dict[str, ContainerRecord] = {}
        self.lan = self.kernel.host_namespace
        self.lan.routes = {
            "0.0.0.0/0": Route("eth0", ROUTER, HOST_ADDRESS),
            "10.0.0.0/24": Route("eth0", source=HOST_ADDRESS),
            f"{HOST_ADDRESS}/32": Route("lo"),
        }
        self.lan.name_servers[ROUTER] = self.zone
        self.lan.pingable = {ROUTER, NAS}
        self.lan.open_ports = {(MIRROR_ADDRESS, 443)}
        host.write("/etc/resolv.conf", f"nameserver {ROUTER}\n")
        host.write("/etc/apt/sources.list", f"deb https://{MIRROR}/debian stable main\n")
        monkeypatch.setattr(services, "engine_jobs", lambda *_: {"docker": lambda: self.containers})

    def start_docker(self, settings=None, *, is_edited=False, command="dockerd") -> None:
        """Start the daemon after daemon.json was written, or before if that ``is_edited``."""
        daemon = self.host.start(DOCKER_PID, command, unit="docker.service")
        self.host.path("/etc/docker").mkdir(exist_ok=True)
        if settings is not None:
            self.host.write("/etc/docker/daemon.json", json.dumps(settings))
        started_s = time.clock_gettime(time.CLOCK_BOOTTIME) + (-3600 if is_edited else 3600)
        ticks = int(started_s * os.sysconf("SC_CLK_TCK"))
        status = f"{DOCKER_PID} ({daemon.name}) S 1 {'0 ' * 17}{ticks} 4096 1\n"
        self.host.write(f"/proc/{DOCKER_PID}/stat", status)

    def add_container(
        self, name, *, resolv_conf=f"nameserver {DOCKER_STUB}\n", environment=None, **changes
    ) -> FakeNamespace:
        """Start a container on the network ``app``. ``changes`` apply to its record."""
        number = len(self.containers) + 2
        pid, identifier, address = 100 + number, f"{number:02x}" * 32, f"172.18.0.{number}"
        self.host.start(pid, name, container=identifier, environment=environment)
        self.host.write(f"/proc/{pid}/root/etc/resolv.conf", resolv_conf)
        record = dict.fromkeys(ContainerRecord.__annotations__, ())
        record |= {"engine": "docker", "id": identifier, "name": name, "image": name, "pid": pid}
        record |= {"user": "", "one_off": False, "on_demand": False, "is_internal": False}
        record |= {"addresses": {address: BRIDGE}, "networks": ["app"], "aliases": [name]}
        self.containers[name] = record | {"published": {}, "volumes": {}} | changes
        namespace = self.kernel.namespace_of(pid)
        namespace.routes = {
            "0.0.0.0/0": Route("eth0", BRIDGE, address),
            "172.18.0.0/24": Route("eth0", source=address),
        }
        namespace.name_servers = {DOCKER_STUB: self.zone, ROUTER: self.zone}
        namespace.pingable = {ROUTER, NAS}
        return namespace

    def services(self, baseline=None, *, clients=None, **request) -> services.RunningServices:
        """Return the running services. ``clients`` changes that part of the request."""
        part = agent_request()["clients"] | {"networks": [f"{HOST_ADDRESS}/24"]}
        if baseline:
            part["earlier"] = baseline.model_dump(exclude={"bindings", "links"})
            part["refused"] = baseline.refused
        request = {"addresses": [HOST_ADDRESS, BRIDGE], "requests": True} | request
        return self.host.services(clients=part | (clients or {}), **request)

    def read(self, baseline=None, **request) -> HostConnectivityState:
        """Test the clients, and return the report as the controller parses it."""
        report = ConnectivityTestRunner(self.services(baseline, **request)).run()
        return HostConnectivityState.model_validate_json(json.dumps(report))
