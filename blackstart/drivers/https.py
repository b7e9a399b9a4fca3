"""HTTPS for every API: a small JSON client, which certificates to trust, what an error means.

``requests`` by default trusts the bundle of its ``certifi`` package, which lacks a CA that the
owner installed on the machine, and lets ``REQUESTS_CA_BUNDLE`` override it; so a path is always
given.

requests and urllib3 read a body until the server ends it. If it never does (a streaming device, a
broken proxy), the call's bound releases the caller, but the abandoned thread would go on and fill
the memory of the machine that runs the drill. So a body has a maximum size.

HTTP libraries refuse characters that are not allowed in a header (RFC 9110, 5.5), and quote the
whole header in the error; so it is checked before.
"""

from __future__ import annotations

import json
import re
import ssl
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, NamedTuple, Self

import requests
import urllib3
from requests.adapters import HTTPAdapter

from blackstart.drivers.bounded import call_with_timeout
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable, Untrusted, UsageError
from blackstart.model.parts import with_colons

# urllib3.util.ssl_.assert_fingerprint
_ANOTHER = re.compile(r'^Fingerprints did not match\. .* got "([0-9a-f]{64})"$')

# What OpenSSL says of a first answer that is not of TLS; the second from version 3.2 on, which
# Python does not know by a name.
_NOT_OF_TLS = ("wrong version number", "record layer failure")

VERIFY_FAILED = "certificate verify failed"
CLOSED = "the connection was closed during the TLS handshake"
NO_TLS = "this port does not speak TLS; use the server's TLS port"
BROKE = "the connection was closed before the response arrived"
_PRESENTED = "the server's certificate is not the pinned one: its fingerprint is "

MAX_BYTES = 64 << 20
"""Maximum size of an unpacked answer; a machine takes about 40 KiB in MAAS' ``machines/``."""
CHUNK = 1 << 16
_CONNECTIONS = 32
"""So many idle connections to a server are kept."""
_ReadTimeout = urllib3.exceptions.ReadTimeoutError


class NoTls(Unreachable):
    """The port answers, but not with TLS; nothing was sent."""


class ConnectionBroken(Unreachable):
    """The server closed the connection instead of responding."""


CauseCode = Literal["unverified", "not_pinned", "no_tls", "closed", "other"]


class RootCause(str):
    """The text of a low-level connection error, with a ``code`` that classifies it."""

    code: CauseCode

    def __new__(cls, text: str, code: CauseCode = "other") -> Self:
        cause = super().__new__(cls, text)
        cause.code = code
        return cause


class TooLarge(requests.RequestException):
    """The body is larger than ``MAX_BYTES``; its connection cannot be reused."""


def read_body(chunks: Iterable[bytes]) -> bytes:
    """The complete body. Raises ``TooLarge``."""
    parts: list[bytes] = []
    size = 0
    for chunk in chunks:
        parts.append(chunk)
        size += len(chunk)
        if size > MAX_BYTES:
            raise TooLarge(f"the response is larger than {MAX_BYTES >> 20} MiB")
    return b"".join(parts)


def for_private_cas(context: ssl.SSLContext) -> ssl.SSLContext:
    """Have a context verify signatures, names and dates as curl and Python 3.12 do.

    Python 3.13 also demands extensions that many private CAs lack, among them those that older
    releases of Proxmox VE made for a cluster.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


class Limited(HTTPAdapter):
    """Connections that read a whole answer, up to the maximum size.

    With a ``fingerprint`` only the certificate with this SHA-256 is accepted: urllib3 compares it
    on every new connection after the handshake, before anything is sent. An ``identity`` has the
    client's own certificate.
    """

    def __init__(
        self, fingerprint: str | None = None, identity: ssl.SSLContext | None = None
    ) -> None:
        self._tls: dict[str, Any] = (
            {"ssl_context": for_private_cas(identity or urllib3.util.create_urllib3_context())}
            if fingerprint is None
            else {"ssl_context": identity, "assert_fingerprint": fingerprint}
        )
        super().__init__(pool_maxsize=_CONNECTIONS)

    def init_poolmanager(self, *args: Any, **settings: Any) -> None:
        """As in ``requests``, with the fingerprint and the identity added."""
        super().init_poolmanager(*args, **self._tls | settings)

    def send(self, *args: Any, **settings: Any) -> requests.Response:
        """As in ``requests``, but with the body read. Also raises ``TooLarge``."""
        response = super().send(*args, **settings)
        try:
            response._content = read_body(response.iter_content(CHUNK))
        except BaseException:
            response.close()
            raise
        return response


def limit(session: requests.Session) -> None:
    """Limit the size of every answer to a session."""
    for scheme in ("https://", "http://"):
        session.mount(scheme, Limited())


def pin(session: requests.Session, fingerprint: str) -> None:
    """Have a session accept only the certificate with this SHA-256.

    Its issuer, names and dates are then not checked.
    """
    session.verify = False  # against any CA
    session.mount("https://", Limited(fingerprint))


@dataclass(frozen=True, slots=True)
class Trust:
    """How a server's certificate is verified: by a pinned SHA-256, else with a CA file.

    With neither, with the system's own store. ``identity`` has the client's own certificate, if the
    server wants one.
    """

    ca: Path | None = None
    fingerprint: str | None = None
    identity: ssl.SSLContext | None = None


class Bounds(NamedTuple):
    """Seconds for a connection with its TLS handshake, for each wait for bytes, for all of it."""

    connect_s: float
    read_s: float
    call_s: float


class Answer(NamedTuple):
    """A server's response, whatever its status. ``location`` is the target of a redirect."""

    status: int
    reason: str
    body: bytes
    location: str = ""

    @property
    def text(self) -> str:
        """The body as text."""
        return self.body.decode(errors="replace")

    def json(self) -> Any:
        """The body read as JSON. Raises ``ValueError`` for anything else."""
        try:
            return json.loads(self.body)
        except RecursionError:
            raise ValueError("the JSON is nested too deeply") from None


class JsonApi:
    """The API of one server. Thread-safe; connections are kept and used again.

    A request goes to this server alone: no redirect is followed, and neither a proxy nor
    credentials are taken from the environment. A GET whose connection broke is sent once more,
    because a server may close an idle connection at any time; nothing else is ever sent twice.
    """

    def __init__(
        self,
        url: str,
        *,
        name: str,
        declared: str,
        headers: Callable[[], Mapping[str, str]],
        trust: Trust,
    ) -> None:
        """``name`` begins every error; ``declared`` says where the inventory has ``ca`` and
        ``fingerprint``, with ``{}`` for either. ``headers``, with the login, are made anew for
        each request.

        Raises ``UsageError`` when there is nothing to verify TLS against.
        """
        self._url = url.rstrip("/")
        self._name = name
        self._declared = declared
        self._headers = headers
        verified = url.startswith("https:") and trust.fingerprint is None
        self._verify: str | bool = trust_store(trust.ca) if verified else False
        self._trust = trust
        self._kept = Limited(trust.fingerprint, trust.identity)

    def ask(
        self,
        method: Literal["GET", "POST"],
        path: str,
        bounds: Bounds,
        *,
        query: Mapping[str, Any] | None = None,
        body: object = None,
    ) -> Answer:
        """The answer to one request, also when it is a refusal. ``body`` is sent as JSON.

        Raises ``Unreachable``, ``Untrusted`` or ``TimedOut`` without an answer, and ``Rejected``
        for one that is too large.
        """

        def send(*, again: bool) -> Answer:
            try:
                url = f"{self._url}/{path.lstrip('/')}"  # what follows a host without / is its name
                request = requests.Request(
                    method, url, self._own_headers(), params=query, json=body
                )
                return self._send(request.prepare(), bounds)
            # Also what neither of both wraps, such as a CA file that is gone by now.
            except (OSError, urllib3.exceptions.HTTPError) as error:
                if not again or not _broke(error):
                    # Without its cause, which knows the request and so the login.
                    raise no_answer(error, self._name, self._declared, bounds) from None
            return send(again=False)

        # requests bounds each wait for bytes, not their sum: hence the second bound.
        return call_with_timeout(
            lambda: send(again=method == "GET"), timeout_s=bounds.call_s, what=self._name
        )

    def close(self) -> None:
        """Close all idle connections."""
        self._kept.close()

    def _own_headers(self) -> Mapping[str, str]:
        accepted = {"Accept": "application/json", "Accept-Encoding": "gzip, deflate"}
        return accepted | dict(self._headers())

    def _send(self, request: requests.PreparedRequest, bounds: Bounds) -> Answer:
        """Not through a session, which would look into the environment, and at where a redirect
        leads.

        A command gets a connection of its own: on an idle one that the server is just closing it
        would be lost, and nobody could tell whether it was.
        """
        fresh = request.method != "GET"
        trust = self._trust
        connections = Limited(trust.fingerprint, trust.identity) if fresh else self._kept
        try:
            response = connections.send(
                request, timeout=(bounds.connect_s, bounds.read_s), verify=self._verify
            )
        finally:
            if fresh:
                connections.close()
        location = response.headers.get("Location", "")
        return Answer(response.status_code, response.reason, response.content, location)


def _broke(error: Exception) -> bool:
    """Whether the connection ended in place of an answer."""
    cause = error.args[0] if error.args else None
    return isinstance(cause, urllib3.exceptions.ProtocolError)


def no_answer(error: Exception, name: str, declared: str, bounds: Bounds) -> DriverError:
    """Why there was no answer, in the operating system's or OpenSSL's words where it has any."""
    kind: type[DriverError] = Unreachable
    match error:
        case TooLarge():
            kind, words = Rejected, str(error)
        case requests.exceptions.SSLError():
            kind, words = unanswered(root_cause(error)), tls_failure(error, declared)
        case requests.exceptions.ConnectTimeout():
            words = f"no connection within {bounds.connect_s:.0f} s"
        case requests.exceptions.Timeout() if any("handshake" in str(it) for it in _chain(error)):
            kind, words = TimedOut, f"no TLS connection within {bounds.connect_s:.0f} s"
        case requests.exceptions.Timeout() | requests.ConnectionError(args=(_ReadTimeout(),)):
            kind, words = TimedOut, f"no answer within {bounds.read_s:.0f} s"
        case _ if _broke(error):
            kind, words = ConnectionBroken, BROKE
        case _:
            words = root_cause(error)
    return kind(f"{name}: {words}")


def tls_failure(error: BaseException, declared: str) -> str:
    """Why there is no TLS connection; for a certificate that was refused, where it says which
    would be accepted: ``declared`` has ``{}`` for ``ca`` or ``fingerprint``.

    A connection that was closed or is none of TLS has shown no certificate.
    """
    cause = root_cause(error)
    if cause.code == "closed":
        return CLOSED
    if not issubclass(unanswered(cause), Untrusted):
        return cause
    entry = "fingerprint" if cause.code == "not_pinned" else "ca"
    return f"{cause}; see {declared.format(entry)}"


def trust_store(ca: Path | None) -> str:
    """Path of the CA file or directory with which to verify.

    Raises ``UsageError`` when the declared file does not exist, or none is declared and the system
    has no store (``ssl.get_default_verify_paths``).
    """
    if ca is not None:
        if not ca.is_file():
            raise UsageError(f"CA file {ca} does not exist; correct `ca:` in the inventory")
        return str(ca)
    paths = ssl.get_default_verify_paths()
    store = paths.cafile or paths.capath
    if store is None:
        raise UsageError("this system has no CA store; declare `ca:` in the inventory")
    return store


def unanswered(cause: RootCause) -> type[Unreachable]:
    """``Untrusted`` when the certificate is the root cause, ``NoTls`` when there is none."""
    if cause.code == "no_tls":
        return NoTls
    return Untrusted if cause.code in ("unverified", "not_pinned") else Unreachable


def root_cause(error: BaseException) -> RootCause:
    """The message of the operating system or OpenSSL at the bottom of a chain of exceptions."""
    words = str(error)
    for seen in _chain(error):
        if isinstance(seen, ssl.SSLCertVerificationError):
            return RootCause(f"{VERIFY_FAILED}: {seen.verify_message}", "unverified")
        if isinstance(seen, ssl.SSLError) and seen.library == "X509":
            text = f"{VERIFY_FAILED}: the CA file contains no readable certificate"
            return RootCause(text, "unverified")
        if isinstance(seen, ssl.SSLError) and any(words in str(seen) for words in _NOT_OF_TLS):
            return RootCause(NO_TLS, "no_tls")
        another = isinstance(seen, urllib3.exceptions.SSLError) and _ANOTHER.match(str(seen))
        if another:
            return RootCause(_PRESENTED + with_colons(another[1]), "not_pinned")
        if isinstance(seen, OSError) and seen.strerror:
            words = seen.strerror
    closed = "EOF occurred" in words or "closed (EOF)" in words  # the latter on Python 3.11.2
    return RootCause(words, "closed" if closed else "other")


def _chain(error: BaseException) -> Iterator[BaseException]:
    """An exception and what led to it, also what requests and urllib3 wrap in an argument."""
    seen: BaseException | None = error
    while seen is not None:
        yield seen
        wrapped = seen.args[0] if seen.args and isinstance(seen.args[0], BaseException) else None
        seen = seen.__cause__ or wrapped or seen.__context__


_WORD = re.compile(r"[!-~]+")


def header_word(text: str, what: str) -> str:
    """Checks that a secret is printable ASCII without a blank. Raises ``UsageError`` without it."""
    if not _WORD.fullmatch(text):
        raise UsageError(
            f"{what} must be printable ASCII without spaces; check whether a second line, a "
            "space or a typographic character was copied with it"
        )
    return text
