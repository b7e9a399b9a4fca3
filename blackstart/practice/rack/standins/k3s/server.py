"""The API over HTTPS: the paths that drills and other members use."""

from __future__ import annotations

import hmac
import json
import ssl
import sys
import time
from collections.abc import Iterable, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, cast
from urllib.parse import urlsplit

from .cluster import FakeK3sServerConfig
from .members import K3sMembershipTracker, K3sNodeStatus

# --- Answers of the API in the form of k3s v1.33: Status, NodeList, version, health checks.
#
# Fields that are not used here are left out: capacity, images, ``nodeInfo``, most of the API
# server's post-start hooks.

VERSION = {
    "major": "1",
    "minor": "33",
    "emulationMajor": "1",
    "emulationMinor": "33",
    "minCompatibilityMajor": "1",
    "minCompatibilityMinor": "32",
    "gitVersion": "v1.33.6+k3s1",
    "gitCommit": "b5847677",
    "gitTreeState": "clean",
    "buildDate": "2025-11-14T21:08:03Z",
    "goVersion": "go1.24.9",
    "compiler": "gc",
    "platform": "linux/amd64",
}
LOST_QUORUM = "etcdserver: request timed out"
"""etcd's error for a read that no leader confirmed. The real one answers only after its request
timeout (5 s and two elections of 5 s each), the stand-in at once."""

_NEEDS_ETCD = {"etcd", "etcd-readiness"}
_CHECKS = (
    *("ping", "log", "etcd", "etcd-readiness", "informer-sync"),
    *("poststarthook/rbac/bootstrap-roles", "autoregister-completion", "shutdown"),
)
_KUBELET = (
    (
        "MemoryPressure",
        "False",
        "KubeletHasSufficientMemory",
        "kubelet has sufficient memory available",
    ),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
    ("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
)
_SILENT = ("Unknown", "NodeStatusUnknown", "Kubelet stopped posting node status.")


def error_status_object(
    code: int, message: str, reason: str = "", **details: str
) -> dict[str, Any]:
    """Build a Kubernetes ``Status`` error. Leave ``reason`` empty for an error of the datastore."""
    whole: dict[str, Any] = {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": message,
    }
    if reason:
        whole["reason"] = reason
    if reason == "Forbidden":
        whole["details"] = details
    return {**whole, "code": code}


def unauthorized() -> dict[str, Any]:
    """Build the 401 Status for a request without a known user."""
    return error_status_object(401, "Unauthorized", "Unauthorized")


def forbidden(user: str, path: str) -> dict[str, Any]:
    """Build the 403 Status for a user who may not list a resource or read a path."""
    prefix, _, resource = path.partition("/api/v1/")
    if not prefix and resource and "/" not in resource:
        words = (
            f'{resource} is forbidden: User "{user}" cannot list resource "{resource}" '
            'in API group "" at the cluster scope'
        )
        return error_status_object(403, words, "Forbidden", kind=resource)
    return error_status_object(
        403, f'forbidden: User "{user}" cannot get path "{path}"', "Forbidden"
    )


def readyz_response(*, quorate: bool) -> tuple[int, str]:
    """Return the HTTP status and text of ``readyz``, which lists its checks when one fails."""
    if quorate:
        return 200, "ok"
    lines = [
        f"[-]{check} failed: reason withheld" if check in _NEEDS_ETCD else f"[+]{check} ok"
        for check in _CHECKS
    ]
    return 500, "\n".join([*lines, "readyz check failed", ""])


def node_list_object(views: Iterable[K3sNodeStatus]) -> dict[str, Any]:
    """Return the list of nodes. Its resource version is the time, as there is no datastore."""
    return {
        "kind": "NodeList",
        "apiVersion": "v1",
        "metadata": {"resourceVersion": str(int(time.time()))},
        "items": [_node_object(view) for view in views],
    }


def _node_object(view: K3sNodeStatus) -> dict[str, Any]:
    roles = ("control-plane", "etcd", "master")
    labels = {f"node-role.kubernetes.io/{role}": "true" for role in roles}
    return {
        "metadata": {
            "name": view.name,
            "labels": {
                "kubernetes.io/hostname": view.name,
                "kubernetes.io/os": "linux",
                "node.kubernetes.io/instance-type": "k3s",
                **labels,
            },
            "annotations": {
                "alpha.kubernetes.io/provided-node-ip": view.address,
                "etcd.k3s.cattle.io/node-address": view.address,
                "k3s.io/hostname": view.name,
                "k3s.io/internal-ip": view.address,
            },
        },
        "spec": {"providerID": f"k3s://{view.name}"},
        "status": {
            "conditions": _conditions(view),
            "addresses": [
                {"type": "InternalIP", "address": view.address},
                {"type": "Hostname", "address": view.name},
            ],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
        },
    }


def _conditions(view: K3sNodeStatus) -> list[dict[str, str]]:
    """Return a node's Kubernetes conditions; the kubelet's are ``Unknown`` if it is not ready."""
    voter = (
        "EtcdIsVoter",
        "True",
        "MemberNotLearner",
        "Node is a voting member of the etcd cluster",
    )
    told = [voter]
    told += [item if view.ready else (item[0], *_SILENT) for item in _KUBELET]
    times = {
        "lastHeartbeatTime": _format_timestamp(view.heard),
        "lastTransitionTime": _format_timestamp(view.since),
    }
    return [
        {"type": kind, "status": value, **times, "reason": reason, "message": message}
        for kind, value, reason, message in told
    ]


def _format_timestamp(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


# --- Bearer tokens, and the roles that a k3s has from the start.
#
# k3s runs its API server with ``--anonymous-auth=false``: without a known token every path of the
# API gives 401, even the health endpoints (k3s-io/k3s issue 3576). Every authenticated user has
# ``system:public-info-viewer`` (Kubernetes, "Using RBAC authorization", discovery roles).

PUBLIC = frozenset({"/readyz", "/version", "/version/"})
"""Exact paths of ``system:public-info-viewer``: ``/readyz/etcd`` is not among them."""


class K3sTokenAccounts:
    """Users by their tokens, and which of them may list nodes."""

    def __init__(self, tokens: Mapping[str, str], readers: Iterable[str]) -> None:
        self._tokens = dict(tokens)
        self._readers = frozenset(readers)

    @classmethod
    def read(cls, configuration: FakeK3sServerConfig) -> K3sTokenAccounts:
        """Load the accounts from a static token file with one ``TOKEN,USER,UID`` on each line."""
        lines = configuration.tokens.read_text("utf-8").splitlines()
        pairs = ((line.split(",")[0], line.split(",")[1]) for line in lines if line)
        return cls(dict(pairs), configuration.readers)

    def user_for_token(self, authorization: str | None) -> str | None:
        """Return the user of the token in the header ``Authorization``; ``None`` for an unknown
        one.
        """
        kind, _, given = (authorization or "").partition(" ")
        if kind.lower() != "bearer":
            return None
        found = None
        for token, user in self._tokens.items():  # always all of them, for constant time
            if hmac.compare_digest(token.encode(), given.strip().encode()):
                found = user
        return found

    def may_list_nodes(self, user: str) -> bool:
        """Return whether a role lets the user list nodes, over the whole cluster."""
        return user in self._readers


# --- The API over HTTPS: the paths that drills and other members use.

REQUEST_LIMIT_S = 10.0
WAITING = 64
"""Connections that may wait: probes open a new one ten times a second."""


class FakeK3sHttpsServer(ThreadingHTTPServer):
    """An HTTPS server that does each TLS handshake in the request's thread, with a timeout."""

    daemon_threads = True
    request_queue_size = WAITING

    def __init__(
        self,
        configuration: FakeK3sServerConfig,
        members: K3sMembershipTracker,
        accounts: K3sTokenAccounts,
    ) -> None:
        self.members, self.accounts = members, accounts
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._context.load_cert_chain(configuration.certificate, configuration.key)
        super().__init__((configuration.bind, configuration.port), FakeK3sRequestHandler)

    def finish_request(self, request: Any, client_address: Any) -> None:
        """Do the TLS handshake, then answer; a client that disconnects is not logged."""
        request.settimeout(REQUEST_LIMIT_S)
        try:
            with self._context.wrap_socket(request, server_side=True) as secure:
                super().finish_request(secure, client_address)
        except (ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionError, TimeoutError):
            return
        except OSError as error:
            print(f'level=info msg="{client_address[0]}: {error}"', file=sys.stderr)


class FakeK3sRequestHandler(BaseHTTPRequestHandler):
    """Handles the API requests of one connection."""

    protocol_version = "HTTP/1.1"
    timeout = REQUEST_LIMIT_S

    def do_GET(self) -> None:
        """Answer one request; the name is fixed by `http.server`."""
        asked = urlsplit(self.path)
        server = cast(FakeK3sHttpsServer, self.server)
        if asked.path == "/ping":  # k3s' supervisor: needs no token
            self._send_text(200, "pong")
            return
        user = server.accounts.user_for_token(self.headers.get("Authorization"))
        if user is None:
            self._send_json(unauthorized())
        elif asked.path in PUBLIC:
            self._send_public_endpoint(asked.path.strip("/"))
        elif asked.path == "/api/v1/nodes" and server.accounts.may_list_nodes(user):
            self._send_node_list()
        else:
            self._send_json(forbidden(user, asked.path))

    def _send_public_endpoint(self, endpoint: str) -> None:
        if endpoint == "version":
            self._send_json(VERSION)
            return
        quorate = cast(FakeK3sHttpsServer, self.server).members.quorate()
        self._send_text(*readyz_response(quorate=quorate))

    def _send_node_list(self) -> None:
        members = cast(FakeK3sHttpsServer, self.server).members
        if not members.quorate():
            self._send_json(error_status_object(500, LOST_QUORUM))
            return
        self._send_json(node_list_object(members.node_statuses()))

    def _send_json(self, content: dict[str, Any]) -> None:
        self._send(content.get("code", 200), "application/json", json.dumps(content).encode())

    def _send_text(self, status: int, content: str) -> None:
        self._send(status, "text/plain; charset=utf-8", content.encode())

    def _send(self, status: int, kind: str, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Log nothing, because probes send several requests a second."""
