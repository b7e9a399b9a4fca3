"""Hosts with addresses, NAT rules and UDP sockets, on which a server can be located."""

import json
import re
from dataclasses import dataclass, field

from blackstart.drivers.base import CommandResult
from tests.support.hosts.stock_host import Host, Runner, stock_host

POD_ID = "c" * 64
POD_UID = "1b4e28ba-2fa1-41d2-883f-0016d3cca427"


@dataclass
class ServerHost:
    """Builds the output of the scripts. A socket belongs to the process that was added last."""

    address: str
    services: Host = field(default_factory=stock_host)
    addresses: list[str] = field(default_factory=list)
    iptables: str = ""
    nft: str = ""
    sockets: dict[str, list[str]] = field(default_factory=dict)
    pod_labels: tuple[str, ...] = ("pod-template-hash",)

    def listen(self, local, *, namespace="1", with_systemd=False):
        pid = self.services.last_pid
        users = f'("x",pid={pid},fd=4)' + (',("systemd",pid=1,fd=9)' if with_systemd else "")
        self.sockets.setdefault(namespace, []).append(f"UNCONN 0 0 {local} *:* users:({users})")
        return self

    def unit(self, name, *sockets, program="dnsmasq"):
        self.services.unit(name, program)
        for local in sockets:
            self.listen(local)
        return self

    def isolate(self, address):
        """Give the last process a network namespace, in which it listens on port 53."""
        namespace = str(self.services.last_pid)
        self.addresses.append(f"{namespace} eth0 {address}/24")
        return self.listen("0.0.0.0:53", namespace=namespace)

    def container(self, name, address):
        self.services.container(name, "example/dns:1", "dnsmasq")
        return self.isolate(address)

    def pod(self, address):
        self.services.process(f"/kubepods.slice/cri-containerd-{POD_ID}.scope", "coredns")
        return self.isolate(address)

    def output(self, script):
        namespace = re.search(r"pid=(\d+)\n", script)
        sockets = self.sockets.get(namespace[1] if namespace else "", [])
        return self.services.output | {
            "addresses": ["1 lo 127.0.0.1/8", f"1 eth0 {self.address}/24", *self.addresses],
            "nft": [self.nft],
            "ip": self.iptables.splitlines(),
            "ip6": [],
            "sockets": [*sockets, "1/comm:systemd", *self.services.output["processes"]],
        }

    def crictl(self, command):
        if " pods " in command:
            return {"items": [{"labels": dict.fromkeys(self.pod_labels, "")}]}
        labels = {"container.name": "lan", "pod.namespace": "default", "pod.name": "lan-1"}
        labels["pod.uid"] = POD_UID
        container = {
            "podSandboxId": "d" * 64,
            "labels": {f"io.kubernetes.{key}": value for key, value in labels.items()},
            "annotations": {"io.kubernetes.pod.terminationGracePeriod": "3"},
        }
        return {"containers": [container]}


@dataclass
class ServerRunner:
    """Responds for ``hosts``. Every other command succeeds, and prints ``stdout``."""

    hosts: dict[str, ServerHost]
    stdout: str = ""

    def run(self, host, command, *, timeout_s, stdin=None):
        server = self.hosts[host]
        if stdin:
            runner = Runner({host: Host(server.output(stdin))})
            return runner.run(host, command, timeout_s=timeout_s, stdin=stdin)
        is_query = command.endswith("-o json")
        return CommandResult(0, json.dumps(server.crictl(command)) if is_query else self.stdout, "")
