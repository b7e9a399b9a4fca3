"""Find a node's credentials, and read from the API server with them.

The kubelet's credentials are sought only at their default paths, so an agent with another data
directory is not compared.
"""

from __future__ import annotations

import base64
import http.client
import json
import os
import re
import ssl
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

from blackstart.linux.memory_files import open_memory_file

Json = dict[str, Any]
PAGE_SIZE = 500
_NAMES_ONLY = "application/json;as=Table;g=meta.k8s.io;v=v1"


class KubernetesDistribution(NamedTuple):
    """The documented paths of a distribution's kubeconfigs, and its kubectl for root."""

    name: str
    admin: str
    kubelet: str
    kubectl: str


DISTRIBUTIONS = (
    KubernetesDistribution(
        "k3s",
        "/etc/rancher/k3s/k3s.yaml",
        "/var/lib/rancher/k3s/agent/kubelet.kubeconfig",
        "k3s kubectl",
    ),
    KubernetesDistribution(
        "RKE2",
        "/etc/rancher/rke2/rke2.yaml",
        "/var/lib/rancher/rke2/agent/kubelet.kubeconfig",
        "/var/lib/rancher/rke2/bin/kubectl --kubeconfig /etc/rancher/rke2/rke2.yaml",
    ),
    KubernetesDistribution(
        "k0s", "/var/lib/k0s/pki/admin.conf", "/var/lib/k0s/kubelet.conf", "k0s kubectl"
    ),
    KubernetesDistribution(
        "MicroK8s",
        "/var/snap/microk8s/current/credentials/client.config",
        "/var/snap/microk8s/current/credentials/kubelet.config",
        "microk8s kubectl",
    ),
    KubernetesDistribution(
        "kubeadm",
        "/etc/kubernetes/admin.conf",
        "/etc/kubernetes/kubelet.conf",
        "kubectl --kubeconfig /etc/kubernetes/admin.conf",
    ),
)


class KubernetesAuthError(OSError):
    """The API server does not accept the credentials for a request."""


def read_file(path: str) -> str:
    """Return the text of a file, or nothing if it cannot be read."""
    try:
        with open(path, errors="replace") as file:
            return file.read()
    except OSError:
        return ""


class Kubeconfig:
    """A kubeconfig with one cluster and one user, as distributions write it. Raises ``OSError``."""

    def __init__(self, path: str) -> None:
        self._directory = os.path.dirname(path)
        with open(path) as file:
            self._text = file.read()

    def value(self, key: str) -> str:
        """Return the first value of a key, in YAML of either style or in JSON."""
        match = re.search(rf"""(?<![\w-]){key}["']?:[ \t]*["']?([^\s"',}}]+)""", self._text)
        return match[1] if match else ""

    def pem(self, key: str) -> str:
        """Return a certificate or key, whether it is embedded or in a file."""
        if data := self.value(f"{key}-data"):
            return base64.b64decode(data).decode()
        path = self.value(key)
        return read_file(os.path.join(self._directory, path)) if path else ""

    @property
    def node_name(self) -> str:
        """Return the node for which the client certificate was issued, if it is a kubelet's."""
        body = re.search(r"BEGIN CERTIFICATE-+([^-]+)", self.pem("client-certificate"))
        der = base64.b64decode(body[1]) if body else b""
        start = der.find(b"system:node:")
        # In DER, the byte before a short string is its length.
        return der[start : start + der[start - 1]].decode()[12:] if start > 0 else ""


class KubernetesApi(ABC):
    """Read access to the API, over any transport. All methods raise ``OSError``."""

    @abstractmethod
    def text(self, path: str, accept: str = "*/*", **query: object) -> str:
        """Return the body of a response; nothing if the server has no such path."""

    def get(self, path: str) -> Json:
        """Return one object, or an empty one if it does not exist."""
        document: Json = json.loads(self.text(path, "application/json") or "{}")
        return document

    def items(self, path: str, **query: object) -> list[Json]:
        """Return all objects of a kind; none if the cluster does not have that kind."""
        pages = self._pages(path, "application/json", query)
        return [item for page in pages for item in page.get("items") or ()]

    def names(self, path: str, **query: object) -> set[str]:
        """Return the names of objects, from a table that has neither data nor annotations."""
        pages = self._pages(path, _NAMES_ONLY, {**query, "includeObject": "None"})
        return {row["cells"][0] for page in pages for row in page.get("rows") or ()}

    def _pages(self, path: str, accept: str, query: Json) -> Iterator[Json]:
        query = {**query, "limit": PAGE_SIZE}
        while text := self.text(path, accept, **query):
            page = json.loads(text)
            yield page
            query["continue"] = page["metadata"].get("continue")
            if not query["continue"]:
                return


class KubernetesApiConnection(KubernetesApi):
    """One connection from a node to the API server."""

    def __init__(self, config: Kubeconfig, timeout_s: float) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=config.pem("certificate-authority") or "none")
        if certificate := config.pem("client-certificate"):
            # The ssl module loads a key only from a path, and nothing may be written to a disk.
            with open_memory_file("identity", "w") as memory:
                print(certificate, config.pem("client-key"), sep="\n", file=memory, flush=True)
                context.load_cert_chain(f"/proc/self/fd/{memory.fileno()}")
        token = config.value("token")
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}
        server = urlsplit(config.value("server")).netloc
        self._connection = http.client.HTTPSConnection(server, timeout=timeout_s, context=context)

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def text(self, path: str, accept: str = "*/*", **query: object) -> str:
        """Return the body of a response; nothing if the server has no such path."""
        headers = {**self._headers, "Accept": accept, "User-Agent": "blackstart"}
        try:
            self._connection.request("GET", f"{path}?{urlencode(query)}", headers=headers)
            response = self._connection.getresponse()
            body = response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            reason = getattr(error, "strerror", None) or str(error) or type(error).__name__
            raise OSError(f"the API server does not answer: {reason}") from None
        if response.status in (200, 404):
            return body if response.status == 200 else ""
        message = response.reason
        with suppress(ValueError, LookupError):
            message = json.loads(body)["message"]
        kind = KubernetesAuthError if response.status in (401, 403) else OSError
        raise kind(f"the API server answered {response.status}: {message}")
