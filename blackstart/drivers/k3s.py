"""The Kubernetes API of a k3s cluster: verified TLS, a bearer token, several servers.

Three paths are read. Any server answers for the whole cluster while a majority is up, so one that
is down, is starting, or has lost its datastore, is skipped for the next.
"""

from __future__ import annotations

import ssl
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from http import HTTPStatus
from pathlib import Path
from typing import TypeVar

from pydantic import BaseModel, Field, ValidationError

from blackstart.drivers.bounded import combine_errors
from blackstart.drivers.https import Answer, Bounds, JsonApi, Trust, header_word
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.invocation import command_line
from blackstart.model.cause import Cause, common
from blackstart.model.families import in_url
from blackstart.model.k3s_facts import K3sNode
from blackstart.pace import paced

T = TypeVar("T")

CONNECT_S = paced(5.0)
"""Includes the TLS handshake."""
READ_S = paced(5.0)
CALL_S = paced(10.0)
RETRY_PAUSES_S = (paced(0.5), paced(1.0), paced(1.5))
"""Between the attempts after a refusal that may be temporary."""
_OUR_FAULT, _SERVERS_FAULT = range(400, 500), range(500, 600)
_MAY_BE_TEMPORARY = (HTTPStatus.FORBIDDEN, HTTPStatus.TOO_MANY_REQUESTS)
"""A starting apiserver answers 403 to a valid token until it has loaded the roles."""
_BUSY = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)


class _TryAgain(Exception):
    """A refusal that may be temporary; ``error`` is raised if it lasts."""

    def __init__(self, error: DriverError) -> None:
        super().__init__(error)
        self.error = error


def _attempts(deadline: float) -> Iterator[None]:
    """Yield at once, and again after each pause that ends before ``deadline``."""
    yield
    for pause_s in RETRY_PAUSES_S:
        if time.monotonic() + pause_s >= deadline:
            return
        time.sleep(pause_s)
        yield


class K3sServers:
    """The API of one cluster, through any server that answers. Thread-safe."""

    def __init__(
        self,
        servers: Mapping[str, tuple[str, int]],
        *,
        token: str,
        ca: Path,
        identity: ssl.SSLContext | None = None,
        source: str = "",
    ) -> None:
        """``servers`` maps names to address and port. ``token`` may be empty with an ``identity``,
        which has a client certificate. ``source`` is where token and CA were declared, if not in
        the inventory.

        Raises ``UsageError`` when the CA file does not exist, or a header cannot carry the token.
        """
        if token or identity is None:
            header_word(token, "the token of k3s")
        self.servers: Mapping[str, tuple[str, int]] = dict(servers)
        self.ca = ca
        self._source = source or "`token:` of k3s"
        self._login = "login" if source else "token"
        self._apis = {
            name: JsonApi(
                f"https://{in_url(address)}:{port}",
                name=name,
                declared=source.replace("{", "{{").replace("}", "}}") or "`{}:` of k3s",
                headers=lambda: {"Authorization": f"Bearer {token}"} if token else {},
                trust=Trust(ca, identity=identity),
            )
            for name, (address, port) in servers.items()
        }
        self._lock = threading.Lock()
        self._order = list(servers)

    def version(self) -> str:
        """The cluster's version, such as ``v1.33.6+k3s1``. Raises as ``nodes`` does."""
        return self._ask_around("/version/", _version)

    def nodes(self) -> tuple[K3sNode, ...]:
        """Every node, by name; after ``CALL_S`` seconds no further server is asked.

        Not from a cache: without a resource version the answer needs the datastore's quorum
        (Kubernetes API concepts, "Resource versions"), so that an isolated server cannot return
        stale data. Raises ``Unreachable`` or ``TimedOut`` when no server answered, ``Rejected``
        with the API's own message when a refusal outlasts the retries.
        """
        return self._ask_around("/api/v1/nodes", _nodes)

    def failing(self, server: str) -> tuple[str, ...]:
        """The checks that one server fails at ``/readyz``; none means that it is ready.

        Raises ``DriverError`` without an answer.
        """
        for _ in _attempts(time.monotonic() + CALL_S):
            try:
                return self._ask(server, "/readyz", _failing, ill=True)
            except _TryAgain as refusal:
                error = refusal.error
        raise error

    def close(self) -> None:
        """Close all idle connections."""
        for api in self._apis.values():
            api.close()

    def _ask_around(self, path: str, read: Callable[[Answer], T]) -> T:
        """Return the answer of the first server that gives one, and prefer that server from now on.

        The servers that refused are tried again after each pause. Their refusal is raised only if
        no server has answered by then.
        """
        deadline = time.monotonic() + CALL_S
        failures: dict[str, DriverError] = {}
        with self._lock:
            pending = list(self._order)
        for _ in _attempts(deadline):
            refusing = []
            for server in pending:
                if time.monotonic() >= deadline:
                    break
                try:
                    answer = self._ask(server, path, read)
                except _TryAgain as refusal:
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
        lost.because = common(failure.because for failure in failures.values())
        raise lost

    def _ask(self, server: str, path: str, read: Callable[[Answer], T], *, ill: bool = False) -> T:
        """Send one request and parse the response; with ``ill``, a 5xx response too.

        Raises ``_TryAgain`` or ``DriverError``.
        """
        bounds = Bounds(CONNECT_S, READ_S, CONNECT_S + READ_S)
        try:
            answer = self._apis[server].ask("GET", path, bounds)
            if answer.status in _MAY_BE_TEMPORARY:
                raise _TryAgain(self._refusal(server, answer))
            if answer.status != HTTPStatus.OK and not (ill and answer.status in _SERVERS_FAULT):
                raise self._refusal(server, answer)
            return read(answer)
        except (Unreachable, TimedOut) as error:
            said = str(error).removeprefix(f"{server}: ")
            fix = f"on it: systemctl status k3s; {command_line('doctor')} asks it again"
            error.because = Cause(server, f"{server} does not answer (k3s: {said})", fix)
            raise
        except ValidationError as error:
            first = error.errors(include_url=False)[0]
            words = ": ".join([*filter(None, [".".join(map(str, first["loc"]))]), first["msg"]])
            raise Rejected(f"{server}: the answer is not the API's JSON: {words}") from None

    def _refusal(self, server: str, answer: Answer) -> DriverError:
        """The meaning of an answer, with the API's own message where there is one."""
        kind = (
            Rejected if answer.status in _OUR_FAULT and answer.status not in _BUSY else Unreachable
        )
        words = f"{server}: {answer.status} {_own_words(answer)}"
        if answer.status == HTTPStatus.UNAUTHORIZED:
            words += f"; the {self._login} is wrong or has expired, see {self._source}"
        elif answer.status == HTTPStatus.FORBIDDEN:
            words += "; docs/k3s.md says what its role needs"
        return kind(words)


class _Version(BaseModel):
    git_version: str = Field(alias="gitVersion")


class _Condition(BaseModel):
    type: str
    status: str
    reason: str | None = None
    message: str | None = None


class _Address(BaseModel):
    type: str
    address: str


class _Status(BaseModel):
    conditions: tuple[_Condition, ...] | None = None
    addresses: tuple[_Address, ...] | None = None


class _Metadata(BaseModel):
    name: str = Field(min_length=1)
    labels: dict[str, str] | None = None


class _Spec(BaseModel):
    unschedulable: bool | None = None


class _Node(BaseModel):
    metadata: _Metadata
    spec: _Spec | None = None
    status: _Status | None = None


class _Nodes(BaseModel):
    items: tuple[_Node, ...]


def _version(answer: Answer) -> str:
    return _Version.model_validate_json(answer.body).git_version


def _nodes(answer: Answer) -> tuple[K3sNode, ...]:
    listed = _Nodes.model_validate_json(answer.body).items
    return tuple(sorted((_node(item) for item in listed), key=lambda node: node.name))


def _failing(answer: Answer) -> tuple[str, ...]:
    if answer.status == HTTPStatus.OK:
        return ()
    lines = answer.text.splitlines()
    failed = [line.removeprefix("[-]") for line in lines if line.startswith("[-]")]
    return tuple(failed) or (f"{answer.status} {''.join(lines[:1])}",)


def _node(item: _Node) -> K3sNode:
    conditions = (item.status.conditions if item.status else None) or ()
    addresses = (item.status.addresses if item.status else None) or ()
    found = next((condition for condition in conditions if condition.type == "Ready"), None)
    full = any(item.type == "DiskPressure" and item.status == "True" for item in conditions)
    words = [found.reason, found.message] if found else ["no condition Ready"]
    labels = (label.partition("/") for label in item.metadata.labels or ())
    return K3sNode(
        name=item.metadata.name,
        ready=found is not None and found.status == "True",
        why=": ".join(word for word in words if word) or "no reason given",
        addresses=tuple(sorted(item.address for item in addresses if item.type == "InternalIP")),
        cordoned=bool(item.spec and item.spec.unschedulable),
        full=full,
        roles=tuple(sorted(role for kind, _, role in labels if kind == "node-role.kubernetes.io")),
    )


def _own_words(answer: Answer) -> str:
    """The message of the API's Status object, or the reason phrase."""
    try:
        status = answer.json()
    except ValueError:
        status = None
    message = status.get("message") if isinstance(status, dict) else None
    return str(message or answer.reason)
