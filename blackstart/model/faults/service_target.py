"""The target of a fault that breaks one service."""

from dataclasses import dataclass
from typing import Literal, get_args

ServiceKind = Literal["unit", "container", "podman", "pod"]
Manager = Literal["systemd", "docker", "podman", "kubelet"]
ServerProtocol = Literal["dns", "dhcp"]
Namespace = Literal["net", "pid", "ipc"]
_KEY_PREFIXES = {"systemd": "", "docker": "container ", "podman": "podman ", "kubelet": "pod "}
_MANAGERS = {"unit": "systemd", "container": "docker", "podman": "podman", "pod": "kubelet"}
_LABELS = {
    "systemd": "{}",
    "docker": "the container {}",
    "podman": "the Podman container {}",
    "kubelet": "the Kubernetes container {}",
}


def service_key(name: str, manager: str) -> str:
    """Return the name that identifies a unit or container among all services of its host.

    Examples are ``nginx.service``, ``container wiki`` for Docker, and ``podman wiki``.
    """
    return _KEY_PREFIXES[manager] + name


def service_label(key: str) -> str:
    """Return the name of a service in a sentence."""
    name, manager = split_service_key(key)
    return _LABELS[manager].format(name)


def split_service_key(key: str) -> tuple[str, Manager]:
    """Return the name and the manager in a key of ``service_key``."""
    name = key.rpartition(" ")[2]
    return name, next(item for item in get_args(Manager) if service_key(name, item) == key)


@dataclass(frozen=True, slots=True)
class ServiceTarget:
    """A systemd unit or a container on a node or guest.

    Attributes:
        host: The name of the node or guest in the inventory.
        name: The full name of the unit, such as ``nginx.service``, or the name of the container.
            That of a pod's container is ``CONTAINER.NAMESPACE``.
        kind: ``container`` is Docker's. Only DNS and DHCP drills use ``podman`` and ``pod``.
    """

    host: str
    name: str
    kind: ServiceKind

    @property
    def key(self) -> str:
        """The name that is unique among the services of the host."""
        return service_key(self.name, _MANAGERS[self.kind])

    @property
    def short_name(self) -> str:
        """The name without ``.service``."""
        return self.name.removesuffix(".service") if self.kind == "unit" else self.name

    @property
    def consent_name(self) -> str:
        """The name in ``units:``, such as ``nginx``, or ``podman:wiki`` with its prefix."""
        return f"{self.kind}:{self.name}" if self.kind in ("podman", "pod") else self.short_name

    def as_parameter(self) -> dict[str, str]:
        """Return the value that a fault stores under ``SERVICE`` in the parameters of its plan."""
        return {"name": self.name, "kind": self.kind}
