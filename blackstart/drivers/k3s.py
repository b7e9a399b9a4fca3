"""Read the Kubernetes API of a k3s cluster over verified TLS, failing over between servers.

While a majority is up, any server can answer for the whole cluster. A server that is down, is
starting, or has lost its datastore is therefore skipped.
"""

import ssl
import threading
import time
from collections.abc import Callable, Container, Iterator, Mapping
from http import HTTPStatus
from pathlib import Path
from urllib.parse import urlencode

from pydantic import BaseModel, Field, ValidationError

from blackstart.drivers.https import (
    HttpResponse,
    HttpTimeouts,
    JsonApiClient,
    TlsVerifyOptions,
    validate_header_secret,
)
from blackstart.drivers.timeouts import combine_errors
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.model.results.cause import FindingRootCause, first_cause_if_all_known
from blackstart.model.snapshots.k3s_facts import K3sNode
from blackstart.model.values.ip_addresses import bracket_ipv6
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command

CONNECT_S = paced(5.0)
"""The timeout for a connection, including the TLS handshake."""
READ_S = paced(5.0)
CALL_S = paced(10.0)
LIST_S = paced(20.0)
"""The timeout for one page of any objects. A page of pods can have several megabytes."""
RETRY_PAUSES_S = (paced(0.5), paced(1.0), paced(1.5))
"""The pauses between attempts after an error that may be temporary."""
_CLIENT_ERRORS, _SERVER_ERRORS = range(400, 500), range(500, 600)
_MAY_BE_TEMPORARY = (HTTPStatus.FORBIDDEN, HTTPStatus.TOO_MANY_REQUESTS)
"""An apiserver that is starting returns 403 for a valid token until it has loaded the roles."""
_BUSY = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)


class _RetryableHttpError(Exception):
    """An HTTP error that may be temporary; ``error`` is raised if it persists."""

    def __init__(self, error: DriverError) -> None:
        super().__init__(error)
        self.error = error


def _attempts_until(deadline: float) -> Iterator[None]:
    """Drive a retry loop: yield at once, then after each pause, until ``deadline`` is too near."""
    yield
    for pause_s in RETRY_PAUSES_S:
        if time.monotonic() + pause_s >= deadline:
            return
        time.sleep(pause_s)
        yield


class K3sClient:
    """A thread-safe client that reads one cluster's API from any server that responds."""

    def __init__(
        self,
        servers: Mapping[str, tuple[str, int]],
        *,
        token: str,
        ca: Path,
        identity: ssl.SSLContext | None = None,
        source: str = "",
    ) -> None:
        """Create the client. Raises ``UsageError`` for a missing CA file or a malformed token.

        Args:
            servers: The address and port of each server, by name.
            token: The bearer token; it may be empty if ``identity`` is given.
            identity: A TLS context with a client certificate.
            source: Where the token and CA came from, if not from the inventory; used in errors.
        """
        if token or identity is None:
            validate_header_secret(token, "the token of k3s")
        self.servers: Mapping[str, tuple[str, int]] = dict(servers)
        self.ca = ca
        self._source = source or "`token:` of k3s"
        self._login = "login" if source else "token"
        self._apis = {
            name: JsonApiClient(
                f"https://{bracket_ipv6(address)}:{port}",
                name=name,
                declared=source.replace("{", "{{").replace("}", "}}") or "`{}:` of k3s",
                headers=lambda: {"Authorization": f"Bearer {token}"} if token else {},
                trust=TlsVerifyOptions(ca, identity=identity),
            )
            for name, (address, port) in servers.items()
        }
        self._lock = threading.Lock()
        self._order = list(servers)

    def version(self) -> str:
        """Return the cluster's version, such as ``v1.33.6+k3s1``. Raises the same errors as
        ``nodes``.
        """
        return self._get_from_any_server("/version/", _parse_version)

    def nodes(self) -> tuple[K3sNode, ...]:
        """Return all nodes, sorted by name. No further server is tried after ``CALL_S`` seconds.

        The request has no resource version, so it needs the datastore's quorum (Kubernetes API
        concepts, "Resource versions") and an isolated server cannot return stale data. Raises
        ``Unreachable`` or ``TimedOut`` if no server responds, and ``Rejected`` with the API's
        message if the request is still refused after the retries.
        """
        return self._get_from_any_server("/api/v1/nodes", _parse_nodes)

    def boot_id(self, name: str, address: str) -> str | None:
        """Return the boot ID of the Node with this address, or else with this name.

        It is ``None`` if there is no such Node. After a reboot, the API has the old ID until the
        kubelet has reported. Raises the same errors as ``nodes``.
        """
        nodes = self._get_from_any_server("/api/v1/nodes", _parse_node_resources)
        matches = [node for node in nodes if address in node.addresses()]
        matches = matches or [node for node in nodes if node.metadata.name == name]
        if not matches:
            return None
        # A renamed machine leaves its old Node behind, with the same address.
        newest = max(matches, key=lambda node: node.metadata.created)
        return (newest.status.node_info.boot_id or None) if newest.status else None

    def get(self, path: str, query: Mapping[str, object]) -> str:
        """Return the body of any resource; nothing if the cluster does not have it.

        Raises ``PermissionError`` at once if the account may not read it, and otherwise the same
        errors as ``nodes``.
        """
        answer = self._get_from_any_server(
            f"{path}?{urlencode(query)}",
            lambda response: response,
            accepted=(HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND),
            read_s=LIST_S,
        )
        if answer.status == HTTPStatus.FORBIDDEN:
            raise PermissionError(_error_message(answer))
        return answer.text if answer.status == HTTPStatus.OK else ""

    def failing(self, server: str) -> tuple[str, ...]:
        """Return the ``/readyz`` checks that a server fails; the result is empty if it is ready.

        Raises ``DriverError`` if the server does not respond.
        """
        for _ in _attempts_until(time.monotonic() + CALL_S):
            try:
                return self._get_from_server(
                    server, "/readyz", _parse_failed_checks, accepted=_SERVER_ERRORS
                )
            except _RetryableHttpError as refusal:
                error = refusal.error
        raise error

    def close(self) -> None:
        """Close all idle connections."""
        for api in self._apis.values():
            api.close()

    def _get_from_any_server[T](
        self,
        path: str,
        read: Callable[[HttpResponse], T],
        *,
        accepted: Container[int] = (),
        read_s: float | None = None,
    ) -> T:
        """Request a path from each server in turn, until one responds.

        That server is tried first in later calls. Servers that answer with a temporary error are
        retried after a pause, and their error is raised only if no server has responded in the end.
        """
        deadline = time.monotonic() + CALL_S
        failures: dict[str, DriverError] = {}
        with self._lock:
            pending = list(self._order)
        for _ in _attempts_until(deadline):
            refusing = []
            for server in pending:
                if time.monotonic() >= deadline:
                    break
                try:
                    answer = self._get_from_server(
                        server, path, read, accepted=accepted, read_s=read_s
                    )
                except _RetryableHttpError as refusal:
                    failures[server] = refusal.error
                    refusing.append(server)
                except Rejected:
                    raise
                except DriverError as error:
                    failures[server] = error
                else:
                    with self._lock:
                        self._order.remove(server)
                        self._order.insert(0, server)
                    return answer
            if not (pending := refusing):
                break
        if rejected := [it for it in failures.values() if isinstance(it, Rejected)]:
            raise rejected[0]
        lost = combine_errors(list(failures.values()))
        lost.because = first_cause_if_all_known(failure.because for failure in failures.values())
        raise lost

    def _get_from_server[T](
        self,
        server: str,
        path: str,
        read: Callable[[HttpResponse], T],
        *,
        accepted: Container[int] = (),
        read_s: float | None = None,
    ) -> T:
        """Send one request and parse the response; also that of an ``accepted`` error status.

        Raises ``_RetryableHttpError`` or ``DriverError``.
        """
        read_s = read_s or READ_S
        bounds = HttpTimeouts(CONNECT_S, read_s, CONNECT_S + read_s)
        try:
            answer = self._apis[server].request("GET", path, bounds)
            if answer.status == HTTPStatus.OK or answer.status in accepted:
                return read(answer)
            if answer.status in _MAY_BE_TEMPORARY:
                raise _RetryableHttpError(self._http_error(server, answer))
            raise self._http_error(server, answer)
        except (Unreachable, TimedOut) as error:
            reason = str(error).removeprefix(f"{server}: ")
            doctor = blackstart_command("doctor")
            fix = f"check that Kubernetes runs on {server}; then test it with: {doctor}"
            error.because = FindingRootCause(
                server, f"{server} does not respond (k3s: {reason})", fix
            )
            raise
        except ValidationError as error:
            first = error.errors(include_url=False)[0]
            text = ": ".join([*filter(None, [".".join(map(str, first["loc"]))]), first["msg"]])
            raise Rejected(f"{server}: the response is not Kubernetes API JSON: {text}") from None

    def _http_error(self, server: str, answer: HttpResponse) -> DriverError:
        """Return the exception for an HTTP error response, with the API's message if it has one."""
        kind = (
            Rejected
            if answer.status in _CLIENT_ERRORS and answer.status not in _BUSY
            else Unreachable
        )
        text = f"{server}: {answer.status} {_error_message(answer)}"
        if answer.status == HTTPStatus.UNAUTHORIZED:
            text += f"; the {self._login} is wrong or has expired, see {self._source}"
        elif answer.status == HTTPStatus.FORBIDDEN:
            text += "; see docs/how-to/kubernetes.md for the permissions that the account needs"
        return kind(text)


class _K3sVersionResponse(BaseModel):
    git_version: str = Field(alias="gitVersion")


class _K3sNodeCondition(BaseModel):
    type: str
    status: str
    reason: str | None = None
    message: str | None = None


class _K3sNodeAddress(BaseModel):
    type: str
    address: str


class _K3sNodeInfo(BaseModel):
    boot_id: str = Field(default="", alias="bootID")


class _K3sNodeStatus(BaseModel):
    node_info: _K3sNodeInfo = Field(default_factory=_K3sNodeInfo, alias="nodeInfo")
    conditions: tuple[_K3sNodeCondition, ...] | None = None
    addresses: tuple[_K3sNodeAddress, ...] | None = None


class _K3sNodeMetadata(BaseModel):
    name: str = Field(min_length=1)
    labels: dict[str, str] | None = None
    created: str = Field(default="", alias="creationTimestamp")


class _K3sNodeSpec(BaseModel):
    unschedulable: bool | None = None


class _K3sNodeResource(BaseModel):
    metadata: _K3sNodeMetadata
    spec: _K3sNodeSpec | None = None
    status: _K3sNodeStatus | None = None

    def addresses(self) -> set[str]:
        entries = (self.status.addresses if self.status else None) or ()
        return {entry.address for entry in entries}


class _K3sNodeList(BaseModel):
    items: tuple[_K3sNodeResource, ...]


def _parse_version(answer: HttpResponse) -> str:
    return _K3sVersionResponse.model_validate_json(answer.body).git_version


def _parse_node_resources(answer: HttpResponse) -> tuple[_K3sNodeResource, ...]:
    return _K3sNodeList.model_validate_json(answer.body).items


def _parse_nodes(answer: HttpResponse) -> tuple[K3sNode, ...]:
    listed = _parse_node_resources(answer)
    return tuple(sorted((_convert_node(item) for item in listed), key=lambda node: node.name))


def _parse_failed_checks(answer: HttpResponse) -> tuple[str, ...]:
    if answer.status == HTTPStatus.OK:
        return ()
    lines = answer.text.splitlines()
    failed = [line.removeprefix("[-]") for line in lines if line.startswith("[-]")]
    return tuple(failed) or (f"{answer.status} {''.join(lines[:1])}",)


def _convert_node(item: _K3sNodeResource) -> K3sNode:
    conditions = (item.status.conditions if item.status else None) or ()
    addresses = (item.status.addresses if item.status else None) or ()
    found = next((condition for condition in conditions if condition.type == "Ready"), None)
    full = any(item.type == "DiskPressure" and item.status == "True" for item in conditions)
    parts = [found.reason, found.message] if found else ["the node has no Ready condition"]
    labels = (label.partition("/") for label in item.metadata.labels or ())
    return K3sNode(
        name=item.metadata.name,
        ready=found is not None and found.status == "True",
        why=": ".join(part for part in parts if part) or "no reason given",
        addresses=tuple(sorted(item.address for item in addresses if item.type == "InternalIP")),
        cordoned=bool(item.spec and item.spec.unschedulable),
        full=full,
        roles=tuple(sorted(role for kind, _, role in labels if kind == "node-role.kubernetes.io")),
    )


def _error_message(answer: HttpResponse) -> str:
    """Return the message of the API's Status object, or else the HTTP reason phrase."""
    try:
        status = answer.json()
    except ValueError:
        status = None
    message = status.get("message") if isinstance(status, dict) else None
    return str(message or answer.reason)
