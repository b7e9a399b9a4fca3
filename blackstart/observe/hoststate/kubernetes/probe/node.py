"""Read what the node itself shows: its kubelet, its containers and their logs."""

from __future__ import annotations

import glob
import os
import re
import socket
from contextlib import suppress
from typing import NamedTuple

from blackstart.linux.mounts import may_hang, parse_mounts
from blackstart.observe.hoststate.kubernetes.probe.api import read_file

_KUBELETS = re.compile(r"k3s(-server|-agent)?|kubelet|kubelite|k0s|rke2")
_TUNNELS = re.compile(r"flannel[.-].*|vxlan\.calico|tunl0|cilium_(vxlan|geneve|wg0)|tun-.*")
_SETTINGS = (
    "/etc/rancher/*/config.yaml",
    "/etc/rancher/*/config.yaml.d/*",
    "/var/snap/microk8s/current/args/kubelet",
)
_NAME_SETTING = re.compile(r"(?im)^[^#\n]*(node[-_]name|hostname-override|with-node-id)")
LOG_BYTES = 4096


class KubernetesNodeProcesses(NamedTuple):
    """The ids of the running containers, and the directories in /proc of the kubelet's programs."""

    containers: set[str]
    kubelets: list[str]

    @property
    def unit(self) -> str:
        """Return the systemd service that runs the kubelet."""
        groups = "".join(read_file(f"{process}/cgroup") for process in self.kubelets[:1])
        return "".join(re.findall(r"[^/\n]+\.service", groups)[-1:])

    @property
    def started_at(self) -> float:
        """Return the Unix time at which the kubelet's first program started."""
        booted_at = int(re.findall(r"btime (\d+)", read_file("/proc/stat"))[0])
        ticks = int(read_file(f"{self.kubelets[0]}/stat").rpartition(") ")[2].split()[19])
        return booted_at + ticks / os.sysconf("SC_CLK_TCK")

    @property
    def is_name_fixed(self) -> bool:
        """Return whether a setting gives the node its name, which is otherwise the host's."""
        files = [
            f"{process}/{name}" for process in self.kubelets for name in ("cmdline", "environ")
        ]
        files += (path for pattern in _SETTINGS for path in glob.glob(pattern))
        return any(_NAME_SETTING.search(read_file(path).replace("\0", "\n")) for path in files)


def read_processes() -> KubernetesNodeProcesses:
    """Find the kubelet and the pods' containers, but not those of a cluster in a guest."""
    processes = KubernetesNodeProcesses(set(), [])
    own_namespace = os.readlink("/proc/self/ns/pid")
    for process in sorted(glob.glob("/proc/[0-9]*"), key=lambda path: int(path[6:])):
        processes.containers.update(re.findall(r"[0-9a-f]{64}", read_file(f"{process}/cgroup")))
        with suppress(OSError):
            is_kubelet = _KUBELETS.fullmatch(read_file(f"{process}/comm").strip())
            if is_kubelet and os.readlink(f"{process}/ns/pid") == own_namespace:
                processes.kubelets.append(process)
    return processes


def host_names() -> list[str]:
    """Return the host's present name, and the one that it will have after a boot."""
    static = re.findall(r"(?m)^[\w.-]+", read_file("/etc/hostname"))
    present = socket.gethostname()
    return [name.lower() for name in (present, *(static[:1] or [present]))]


def tunnels() -> list[str]:
    """Return the interfaces through which the pod network reaches other nodes."""
    return sorted(filter(_TUNNELS.fullmatch, (name for _, name in socket.if_nameindex())))


def log_directory(namespace: str, pod: str, uid: str, container: str) -> str:
    """Return the directory in which the kubelet keeps a container's logs."""
    return f"/var/log/pods/{namespace}_{pod}_{uid}/{container}"


def last_log_lines(directory: str) -> list[str]:
    """Return the end of the latest log in a container's directory that is not empty."""
    with suppress(OSError):
        for path in sorted(glob.glob(f"{directory}/*.log"), key=os.path.getmtime, reverse=True):
            with open(path, "rb") as file:
                file.seek(max(os.path.getsize(path) - LOG_BYTES, 0))
                text = file.read().decode(errors="replace")
            if lines := re.findall(r"(?m)^\S+ std(?:out|err) [FP] (.*\S)", text):
                return lines
    return []


def is_missing(path: str) -> bool:
    """Return whether a path is known not to exist. One on a network mount is not read."""
    for mount in parse_mounts(read_file("/proc/self/mounts").split("\n")):
        if may_hang(mount.type) and f"{path}/".startswith(f"{mount.path}/"):
            return False
    return not os.geteuid() and not os.path.exists(path)
