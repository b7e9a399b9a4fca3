"""An HTTPS client for the Proxmox VE API, with a token, verified TLS and failover between nodes.

proxmoxer makes the calls. Every node serves the API and forwards to the others, so any running node
will do, and a silent node delays only requests about itself. Error messages are in the HTTP reason
phrase. 595 and 596 are the proxy's own codes for a node that it cannot reach, and have no body
(pve-http-server, AnyEvent.pm).
"""

import queue
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import chain, zip_longest
from pathlib import Path
from typing import Any, Literal, Protocol

import requests
from proxmoxer import ProxmoxResource, ResourceException
from proxmoxer.backends.https import Backend
from urllib3.exceptions import ConnectTimeoutError, NewConnectionError, ReadTimeoutError

from blackstart.drivers.https import (
    ResponseTooLargeError,
    TlsVerifyOptions,
    describe_tls_failure,
    error_class_for,
    limit_response_size,
    pin_certificate,
    root_cause,
    trust_store,
    validate_header_secret,
)
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.timeouts import call_with_timeout, combine_errors, first_success
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable, UsageError
from blackstart.model.repairs.units import start_units
from blackstart.model.results.cause import PROXMOX_API
from blackstart.pace import paced, timeout_factor
from blackstart.runtime.redaction import mask_and_shorten

CONNECT_S = paced(2.0)
# A node waits up to 10 s for a guest's agent and then reports that itself.
READ_S = paced(12.0)
CALL_S = paced(24.0)
PROXY_FAILED = range(595, 600)
PEER_FAILED = 595
"""The status with which a node's proxy reports that it could not connect to its peer."""
NAME = PROXMOX_API
"""The name of the API in ``UnreachableEndpoints``, which cannot clash with a host name."""
DECLARED = "`{}:` of proxmox"
"""The inventory location of ``ca`` and ``fingerprint``, as a template for error messages."""
_DENIED = (
    "; check that /etc/default/pveproxy on that node allows this machine (ALLOW_FROM, DENY_FROM)"
)
"""A hint for closed connections: pveproxy drops disallowed clients silently (pveproxy(8))."""


class ProxmoxClientProtocol(Protocol):
    """The API of one cluster, over HTTPS or through pvesh. Methods raise ``DriverError``."""

    who: str
    """The token or user whose privileges apply."""
    nodes: tuple[str, ...]
    """The nodes that are expected in the cluster."""

    def get(self, path: str, /, **fields: Any) -> Any:
        """Return the data of ``GET path``."""

    def post(self, path: str, **fields: Any) -> Any:
        """Return the data of ``POST path``."""


@dataclass(frozen=True, slots=True)
class ProxmoxApiToken:
    """An API token, ``USER@REALM!ID=UUID``; its repr never shows the secret."""

    user: str
    name: str
    secret: str

    def __repr__(self) -> str:
        return f"ProxmoxApiToken({self.user}!{self.name})"


def parse_token(text: str) -> ProxmoxApiToken:
    """Parse ``USER@REALM!ID=UUID``. Raises ``UsageError`` without showing the token."""
    identity, equals, secret = text.strip().partition("=")
    user, mark, name = identity.partition("!")
    if not (equals and mark and "@" in user and name and secret):
        raise UsageError("the Proxmox API token is not of the form USER@REALM!ID=UUID")
    validate_header_secret(text.strip(), "the Proxmox API token")
    return ProxmoxApiToken(user, name, secret)


class _ProxmoxNodeClient:
    """The API of one node, with a pool of sessions, each used by one thread at a time."""

    def __init__(
        self, node: str, url: tuple[str, int], token: ProxmoxApiToken, trust: TlsVerifyOptions
    ) -> None:
        self.node = node
        self.declared = DECLARED
        self._url = url
        self._token = token
        self._trust = trust
        self._idle: queue.LifoQueue[tuple[Backend, requests.Session]] = queue.LifoQueue()

    def send_request(
        self, method: str, path: str, fields: Mapping[str, Any], timeout_s: float
    ) -> Any:
        """Send one request. Raises the exceptions of proxmoxer and requests."""
        try:
            backend, session = self._idle.get_nowait()
        except queue.Empty:
            backend, session = self._new_session()
        factor = timeout_factor(self.node)
        backend.auth.timeout = (min(CONNECT_S * factor, timeout_s), min(READ_S * factor, timeout_s))
        root = ProxmoxResource(
            base_url=backend.get_base_url(), session=session, serializer=backend.get_serializer()
        )
        resource = root(path)
        try:
            answer = resource.get(**fields) if method == "GET" else resource.post(**fields)
        except BaseException:
            session.close()
            raise
        self._idle.put((backend, session))
        if isinstance(answer, dict) and isinstance(answer.get("errors"), bytes):
            # This is how proxmoxer returns a body that is not JSON.
            raise TypeError(mask_and_shorten(repr(answer["errors"]), 80))
        return answer

    def close(self) -> None:
        """Close the idle sessions."""
        with suppress(queue.Empty):
            while True:
                self._idle.get_nowait()[1].close()

    def _new_session(self) -> tuple[Backend, requests.Session]:
        (address, port), token, fingerprint = self._url, self._token, self._trust.fingerprint
        backend = Backend(
            address,
            user=token.user,
            token_name=token.name,
            token_value=token.secret,
            port=port,
            verify_ssl=False if fingerprint else trust_store(self._trust.ca),
        )
        session = backend.get_session()
        limit_response_size(session)
        if fingerprint:
            pin_certificate(session, fingerprint)
        session.max_redirects = 0  # the token is not sent to other servers
        # Take no proxy and no credentials from the environment: the token goes only to the node.
        session.trust_env = False
        return backend, session


class ProxmoxApiClient:
    """A thread-safe client for a cluster's API, which uses any node that answers."""

    def __init__(
        self,
        nodes: Mapping[str, str],
        *,
        token: ProxmoxApiToken,
        ca: Path | None,
        port: int = 8006,
        fingerprints: Mapping[str, str] | None = None,
    ) -> None:
        """Create a client; ``nodes`` maps the names of the cluster's nodes to their addresses.

        ``fingerprints`` holds, by node, the SHA-256 of the only accepted certificate. Other nodes
        are verified against ``ca``.
        """
        if not nodes:
            raise UsageError("no node of the inventory has `api: proxmox`")
        pinned = fingerprints or {}
        self._endpoints = [
            _ProxmoxNodeClient(node, (address, port), token, TlsVerifyOptions(ca, pinned.get(node)))
            for node, address in nodes.items()
        ]
        self._lock = threading.Lock()
        self.nodes = tuple(nodes)
        self.reachability = UnreachableEndpoints()
        """No request is sent while this marks the API (``NAME``) as down; snapshots set that."""
        self.who = f"{token.user}!{token.name}"

    def set_inventory_keys(self, places: Mapping[str, str]) -> None:
        """Set, by node name, the inventory key that certificate errors for that node refer to."""
        for endpoint in self._endpoints:
            endpoint.declared = places.get(endpoint.node, endpoint.declared)

    def get(self, path: str, /, **fields: Any) -> Any:
        """Return the ``data`` of ``GET path``, trying each node in turn until ``CALL_S`` is over.

        Raises ``Unreachable`` or ``TimedOut`` if no node answered, and ``Rejected`` with the
        vendor's message if one refused.
        """
        return self._request_with_timeout("GET", path, fields)

    def post(self, path: str, **fields: Any) -> Any:
        """Return the ``data`` of ``POST path``. A request that may have arrived is not repeated."""
        return self._request_with_timeout("POST", path, fields)

    def check_reachable(self, *nodes: str) -> None:
        """Test that at least one of the given nodes (default: all) answers within 14 s.

        All are tried at once, and a refusal counts as an answer. Raises ``DriverError`` if none
        answers.
        """
        asked = [it for it in self._endpoints if not nodes or it.node in nodes]
        first_success(
            {it.node: partial(_probe_endpoint, it) for it in asked}, timeout_s=READ_S + CONNECT_S
        )

    def close(self) -> None:
        """Close all idle connections."""
        for endpoint in self._endpoints:
            endpoint.close()

    def _request_with_timeout(
        self, method: Literal["GET", "POST"], path: str, fields: Mapping[str, Any]
    ) -> Any:
        self.reachability.raise_if_down(NAME)
        self.reachability.raise_if_down(endpoint_name(node_in_path(path)))
        # requests limits each read, not their sum, so a total timeout is needed too.
        return call_with_timeout(
            lambda: self._try_endpoints(method, path, fields),
            timeout_s=(CALL_S + READ_S) * timeout_factor(),
            what=f"api {method} {path}",
        )

    def _try_endpoints(self, method: str, path: str, fields: Mapping[str, Any]) -> Any:
        deadline = time.monotonic() + CALL_S * timeout_factor()
        failures: list[DriverError] = []
        for endpoint in self._endpoints_for(path):
            left = deadline - time.monotonic()
            if left <= 0:
                break
            try:
                answer = _request_with_retry(endpoint, method, path, fields, left)
            except (ResourceException, requests.RequestException, KeyError, TypeError) as error:
                failure = to_driver_error(endpoint, path, error)
                if isinstance(failure, Rejected) or (method != "GET" and _may_have_arrived(error)):
                    raise failure from error
                failures.append(failure)
                if isinstance(failure, TimedOut) and endpoint.node == node_in_path(path):
                    break  # any other endpoint would wait for the same node
                continue
            self._move_to_front(endpoint)
            return answer
        raise combine_errors(failures)

    def _endpoints_for(self, path: str) -> list[_ProxmoxNodeClient]:
        """Return the nodes' API endpoints in the order in which to try them for a path.

        The node that the path names comes first, because any other would only forward to it. Nodes
        that are known to be down come last.
        """
        about = node_in_path(path)
        with self._lock:
            return sorted(
                self._endpoints,
                key=lambda it: (
                    self.reachability.is_down(endpoint_name(it.node)),
                    it.node != about,
                ),
            )

    def _move_to_front(self, endpoint: _ProxmoxNodeClient) -> None:
        """Move an endpoint that answered to the front, so a dead node costs only one timeout."""
        with self._lock:
            if self._endpoints[0] is not endpoint:
                self._endpoints.remove(endpoint)
                self._endpoints.insert(0, endpoint)


def endpoint_name(node: str) -> str:
    """Return the name of one node's API endpoint in ``UnreachableEndpoints``."""
    return f"{NAME} of {node}"


def _request_with_retry(
    endpoint: _ProxmoxNodeClient,
    method: str,
    path: str,
    fields: Mapping[str, Any],
    timeout_s: float,
) -> Any:
    """Repeat a GET once if the proxy lost its connection to pvedaemon, as it may under load."""
    try:
        return endpoint.send_request(method, path, dict(fields), timeout_s)
    except ResourceException as error:
        if (method, error.status_code, str(error.content).strip()) != ("GET", 596, "Broken pipe"):
            raise
    return endpoint.send_request(method, path, dict(fields), timeout_s)


def _probe_endpoint(endpoint: _ProxmoxNodeClient) -> None:
    try:
        endpoint.send_request("GET", "version", {}, READ_S)
    except (ResourceException, requests.RequestException, KeyError, TypeError) as error:
        failure = to_driver_error(endpoint, "version", error)
        if not isinstance(failure, Rejected):
            raise failure from error


def _may_have_arrived(error: Exception) -> bool:
    if isinstance(error, ResourceException):
        return bool(error.status_code != PEER_FAILED)
    cause = getattr(error.args[0], "reason", None) if error.args else None
    # In urllib3 2, a refused connection is a ConnectTimeoutError too, and a slow TLS handshake
    # raises a read timeout.
    return not isinstance(cause, NewConnectionError | ConnectTimeoutError)


def to_driver_error(endpoint: _ProxmoxNodeClient, path: str, error: Exception) -> DriverError:
    """Convert an endpoint's exception to a ``DriverError``, with the vendor's message if any."""
    kind: type[DriverError] = Unreachable
    node = endpoint.node
    match error:
        case ResourceException() if error.status_code in PROXY_FAILED:
            words = f"via {node}: {error.status_code} {error.content}"
            if error.status_code == PEER_FAILED and "refused" in str(error.content):
                words += f"; {_describe_stopped_services(node, node_in_path(path) or node)}"
        case ResourceException():
            kind, words = Rejected, f"{error.status_code} {_api_error_message(error)}"
        case requests.exceptions.SSLError():
            cause = root_cause(error)
            kind = error_class_for(cause)
            words = f"{node}: {describe_tls_failure(error, endpoint.declared)}"
            words += _DENIED if cause.code == "closed" else ""
        case ResponseTooLargeError():
            kind, words = Rejected, f"{node}: {error}"
        case requests.exceptions.TooManyRedirects():
            kind = Rejected
            words = f"{node}: the server redirects; the API token is not sent to redirect targets"
        case requests.exceptions.ConnectTimeout():
            words = f"{node}: no connection within {CONNECT_S * timeout_factor(node):.0f} s"
        case requests.exceptions.Timeout() | requests.ConnectionError(args=(ReadTimeoutError(),)):
            kind, words = (
                TimedOut,
                f"{node}: no answer within {READ_S * timeout_factor(node):.0f} s",
            )
        case requests.RequestException():
            words = f"{node}: {root_cause(error)}"
        case _:
            kind, words = (
                Rejected,
                (f"{node}: the response is not the JSON of the Proxmox VE API: {error!r}"),
            )
    return kind(words)


def _describe_stopped_services(asked: str, about: str) -> str:
    """Return a message that names the services to start after a "connection refused" error.

    The request went to the node ``asked`` and concerned the node ``about``. If they are the same,
    pvedaemon is down. Otherwise it is pveproxy or pvedaemon on ``about``, because the proxy passes
    the error on unchanged (pveproxy(8)).
    """
    units = "pvedaemon" if asked == about else "pveproxy or pvedaemon"
    names = units.replace(" or", "")
    start = start_units(*names.split())
    return f"{units} is not running on {about}: systemctl status {names}; {start}"


def _api_error_message(error: ResourceException) -> str:
    """Return the API's reason phrase and, for status 400, the error of each parameter."""
    words = [str(error.content).strip()]
    if error.status_code == 400 and isinstance(error.errors, Mapping):
        words += [f"{name}: {text}" for name, text in error.errors.items()]
    return " ".join(words)


_NODES = "nodes/"


def node_in_path(path: str) -> str:
    """Return the node that an API path refers to; empty for cluster-wide paths."""
    return path.removeprefix(_NODES).split("/")[0] if path.startswith(_NODES) else ""


class CircuitBreaker:
    """Skips further requests to a node that has timed out, for the rest of one snapshot.

    A node that has answered any request is never skipped. Timeouts of requests about storage or
    disks are ignored, because a dead NAS causes them on a healthy node. Thread-safe.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._answered = {""}
        self._silent: dict[str, DriverError] = {}

    def wrap_request[T](self, path: str, ask: Callable[[], T]) -> Callable[[], T]:
        """Wrap the request ``ask`` so that it fails at once if its node has already timed out."""
        node = node_in_path(path)
        about_disks = path.startswith((f"{_NODES}{node}/storage", f"{_NODES}{node}/disks/"))

        def guarded_request() -> T:
            with self._lock:
                if node in self._silent and node not in self._answered:
                    raise self._silent[node]
            try:
                answer = ask()
            except (TimedOut, Unreachable) as error:
                if not about_disks:
                    with self._lock:
                        self._silent.setdefault(node, error)
                raise
            except DriverError:
                self._record_answer(node)
                raise
            self._record_answer(node)
            return answer

        return guarded_request

    def _record_answer(self, node: str) -> None:
        with self._lock:
            self._answered.add(node)


def interleave_by_node(paths: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Order the keys of (key, path) pairs round-robin by node, to spread the load."""
    lines: dict[str, list[str]] = {}
    for key, path in paths:
        lines.setdefault(node_in_path(path), []).append(key)
    return (key for key in chain.from_iterable(zip_longest(*lines.values())) if key is not None)
