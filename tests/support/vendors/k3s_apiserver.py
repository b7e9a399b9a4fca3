"""A real kube-apiserver and etcd on loopback, with the authentication settings of k3s."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from blackstart.drivers.k3s import K3sClient
from tests.support.servers.sshd import free_port
from tests.support.servers.tls_server import Authority
from tests.support.vendors.k3s_cluster import await_that

PROGRAMS = ("kube-apiserver", "etcd", "kubectl")
ADMIN_TOKEN = "token-of-the-administrator"
START_S = 180.0


@dataclass
class ControlPlane:
    """One etcd and one apiserver; every process keeps its log in ``directory``."""

    directory: Path
    authority: Authority
    port: int = field(default_factory=free_port)
    etcd_url: str = field(default_factory=lambda: f"http://127.0.0.1:{free_port()}")
    processes: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    def start_etcd(self) -> None:
        peers = f"http://127.0.0.1:{free_port()}"
        self._start(
            "etcd",
            "--data-dir=etcd",
            "--unsafe-no-fsync",
            f"--listen-client-urls={self.etcd_url}",
            f"--advertise-client-urls={self.etcd_url}",
            f"--listen-peer-urls={peers}",
            f"--initial-advertise-peer-urls={peers}",
            f"--initial-cluster=default={peers}",
        )

    def start_apiserver(self) -> None:
        pem = self.authority.issue(self.directory, "127.0.0.1")
        (self.directory / "tokens.csv").write_text(f"{ADMIN_TOKEN},admin,1,system:masters\n")
        self._start(
            "kube-apiserver",
            f"--etcd-servers={self.etcd_url}",
            "--bind-address=127.0.0.1",
            f"--secure-port={self.port}",
            "--advertise-address=192.0.2.1",  # required, and unused without a reconciler
            "--endpoint-reconciler-type=none",
            f"--tls-cert-file={pem}",
            f"--tls-private-key-file={pem}",
            f"--client-ca-file={self.authority.ca}",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=Node,RBAC",
            "--anonymous-auth=false",
            f"--service-account-key-file={pem}",
            f"--service-account-signing-key-file={pem}",
            "--service-account-issuer=https://issuer.test",
            "--service-cluster-ip-range=10.43.0.0/16",
        )

    def _start(self, program: str, *options: str) -> None:
        with (self.directory / f"{program}.log").open("ab") as log:
            self.processes[program] = subprocess.Popen(
                [program, *options], cwd=self.directory, stdout=log, stderr=log
            )

    def stop(self, program: str) -> None:
        process = self.processes.pop(program)
        process.kill()
        process.wait()

    def kubectl(self, *arguments: str, stdin: str = "", kubeconfig: str = "admin.yaml") -> str:
        done = subprocess.run(
            ["kubectl", f"--kubeconfig={kubeconfig}", "--cache-dir=cache", *arguments],
            cwd=self.directory,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=START_S,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def write_kubeconfig(self, name: str, *credentials: str) -> Path:
        """Have kubectl itself write a kubeconfig with an embedded CA."""
        server = f"--server=https://127.0.0.1:{self.port}"
        ca = f"--certificate-authority={self.authority.ca}"
        for step in (
            ("set-cluster", "test", server, ca, "--embed-certs"),
            ("set-credentials", "user", *credentials),
            ("set-context", "test", "--cluster=test", "--user=user"),
            ("use-context", "test"),
        ):
            self.kubectl("config", *step, kubeconfig=name)
        return self.directory / name

    @contextmanager
    def api(self, token: str, **first: int) -> Iterator[K3sClient]:
        """Yield the driver; ``first`` has the ports of servers to try before the real one."""
        ports = {**first, "k3s1": self.port}
        servers = {name: ("127.0.0.1", port) for name, port in ports.items()}
        driver = K3sClient(servers, token=token, ca=self.authority.ca)
        try:
            yield driver
        finally:
            driver.close()

    def wait_until_ready(self) -> None:
        def is_ready() -> bool:
            for program, process in self.processes.items():
                log = self.directory / f"{program}.log"
                assert process.poll() is None, log.read_text()[-2000:]
            return driver.failing("k3s1") == ()

        with self.api(ADMIN_TOKEN) as driver:
            await_that(is_ready, START_S)


@contextmanager
def control_plane(directory: Path) -> Iterator[ControlPlane]:
    """Yield a control plane that is ready; skip the test if its programs are not installed."""
    if missing := [it for it in PROGRAMS if shutil.which(it) is None]:
        pytest.skip(f"needs {', '.join(missing)} on PATH; see docs/development/testing.md")
    plane = ControlPlane(directory, Authority.make(directory))
    try:
        plane.start_etcd()
        plane.start_apiserver()
        plane.write_kubeconfig("admin.yaml", f"--token={ADMIN_TOKEN}")
        plane.wait_until_ready()
        yield plane
    finally:
        for program in tuple(plane.processes):
            plane.stop(program)
