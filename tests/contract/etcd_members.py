"""Real etcd members on loopback, each of which is read as if it were alone on its machine."""

import json
import shutil
import subprocess
import urllib.request
from dataclasses import dataclass, field, replace
from pathlib import Path

import yaml

from blackstart.drivers import sections
from blackstart.model.snapshots.cluster import Cluster
from blackstart.observe.clusters.kinds import etcd
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.servers.sshd import free_port
from tests.support.servers.tls_server import Authority

ADDRESSES = {"a": "127.0.0.11", "b": "127.0.0.12", "c": "127.0.0.13", "d": "127.0.0.14"}


@dataclass
class EtcdMembers:
    """Members that get their settings by ``style``: flags, variables, a file, or as in k3s."""

    directory: Path
    style: str = "flags"
    has_tls: bool = False
    has_curl: bool = True
    processes: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._ports = {use: free_port() for use in ("peer", "client", "metrics")}
        self._authorities = {use: Authority.make(self.directory, use) for use in ("peer", "client")}
        self.tools = self.directory / "tools"
        self.tools.mkdir()
        tool(self.tools, "systemctl", '[ "$2 $3" = "is-enabled k3s.service" ]')

    def url(self, name: str, use: str) -> str:
        scheme = "https" if self.has_tls and use != "metrics" else "http"
        return f"{scheme}://{ADDRESSES[name]}:{self._ports[use]}"

    def start(self, name: str, cluster: str = "abc", **extra: object) -> None:
        root = self.directory / name
        root.mkdir(exist_ok=True)
        settings = {
            "name": name,
            "data-dir": f"{root}/data",
            "listen-peer-urls": self.url(name, "peer"),
            "initial-advertise-peer-urls": self.url(name, "peer"),
            "listen-client-urls": self.url(name, "client"),
            "advertise-client-urls": self.url(name, "client"),
            "initial-cluster": ",".join(f"{peer}={self.url(peer, 'peer')}" for peer in cluster),
            "initial-cluster-token": "Tr0ub4dor",
        } | {key.replace("_", "-"): value for key, value in extra.items()}
        if self.style == "k3s":
            settings["listen-metrics-urls"] = self.url(name, "metrics")
        for use, prefix in (("client", ""), ("peer", "peer-")) if self.has_tls else ():
            authority = self._authorities[use]
            pem = str(authority.issue(root, ADDRESSES[name], "127.0.0.1"))
            tls = {"cert-file": pem, "key-file": pem, "trusted-ca-file": str(authority.ca)}
            tls["client-cert-auth"] = True
            if self.style in ("file", "k3s"):
                settings[f"{use}-transport-security"] = tls
            else:
                settings |= {prefix + key: value for key, value in tls.items()}
        arguments, variables = self._pass(settings, root)
        with (root / "log").open("ab") as log:
            self.processes[name] = subprocess.Popen(
                [shutil.which("etcd"), *arguments], env=variables, stdout=log, stderr=log
            )

    def _pass(self, settings, root):
        """Return the arguments and the environment that give etcd these settings."""
        if self.style == "flags":
            pairs = (
                [f"--{key}", value] if "urls" in key else [f"--{key}={value}"]
                for key, value in settings.items()
            )
            return [word for pair in pairs for word in pair], {}
        if self.style == "variables":
            return [], {f"ETCD_{k.upper().replace('-', '_')}": str(v) for k, v in settings.items()}
        name = "var/lib/rancher/k3s/server/db/etcd/config" if self.style == "k3s" else "etcd.yaml"
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(yaml.safe_dump(settings))
        return ["--config-file", str(root / name)], {}

    def stop(self, *names: str) -> None:
        for name in names or [*self.processes]:
            process = self.processes.pop(name)
            process.kill()
            process.wait()

    def call(self, name: str, path: str, /, **body: object) -> dict:
        """Send a request to a member's gRPC gateway."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"{self.url(name, 'client')}/v3/{path}"
        with opener.open(url, json.dumps(body).encode(), timeout=20) as response:
            return json.load(response)

    def output(self, name: str) -> tuple[str, ...]:
        """Run the section for one member. k3s has no process of its own for etcd."""
        (section,) = etcd.KIND.sections
        is_visible = name in self.processes and self.style != "k3s"
        pid = self.processes[name].pid if is_visible else "none"
        line = section.line.replace("/proc/[0-9]*/", f"/proc/{pid}/")
        for path in ("/etc/", "/var/lib/rancher/"):
            line = line.replace(path, f"{self.directory / name}{path}")
        if not self.has_curl:
            line = line.replace("command -v curl", "false")
        runner = LocalRunner(self.tools)
        return sections.run_section(runner, name, replace(section, line=line), timeout_s=60)

    def read(self, name: str) -> Cluster:
        (report,) = etcd.KIND.parse({etcd.NAME: self.output(name)})
        return report
