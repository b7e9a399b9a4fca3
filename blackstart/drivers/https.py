"""The HTTPS client shared by all API drivers: JSON requests, certificate trust, error mapping.

By default, ``requests`` trusts the bundle of its ``certifi`` package, which lacks any CA that the
user installed, and lets ``REQUESTS_CA_BUNDLE`` override it. So a CA path is always passed.

requests and urllib3 read a body until the server ends it. If it never does (a streaming device, a
broken proxy), the timeout releases the caller, but the abandoned thread would continue and fill the
memory of the machine that runs the drill. So a body has a maximum size.

HTTP libraries reject characters that are not allowed in a header (RFC 9110, 5.5), and quote the
whole header in the error. So secrets are validated before they go into a header.
"""

import json
import re
import socket
import ssl
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, NamedTuple, Self

import requests
import urllib3
from requests.adapters import HTTPAdapter

from blackstart.drivers.known_addresses import open_connection
from blackstart.drivers.timeouts import call_with_timeout
from blackstart.errors import (
    DriverError,
    PortWithoutTlsError,
    Rejected,
    TimedOut,
    Unreachable,
    Untrusted,
    UsageError,
)
from blackstart.model.site.sections import format_fingerprint

# urllib3.util.ssl_.assert_fingerprint
_FINGERPRINT_MISMATCH = re.compile(r'^Fingerprints did not match\. .* got "([0-9a-f]{64})"$')

# OpenSSL's errors for a first response that is not TLS. The second is from version 3.2 on, and
# Python has no name for it.
_NOT_TLS_ERRORS = ("wrong version number", "record layer failure")

VERIFY_FAILED = "certificate verify failed"
CLOSED = "the connection was closed during the TLS handshake"
NO_TLS = "this port does not speak TLS; use the server's TLS port"
BROKE = "the connection was closed before the response arrived"
_PRESENTED = "the server's certificate is not the pinned one: its fingerprint is "

MAX_BYTES = 64 << 20
"""The maximum size of a decompressed response; MAAS' ``machines/`` has 40 KiB per machine."""
CHUNK = 1 << 16
_CONNECTIONS = 32
"""The number of idle connections that are kept per server."""
_ReadTimeout = urllib3.exceptions.ReadTimeoutError


class ConnectionBroken(Unreachable):
    """The server closed the connection instead of responding."""


CauseCode = Literal["unverified", "not_pinned", "no_tls", "closed", "other"]


class ConnectionErrorCause(str):
    """The text of a low-level connection error, with a ``code`` that classifies it."""

    code: CauseCode

    def __new__(cls, text: str, code: CauseCode = "other") -> Self:
        cause = super().__new__(cls, text)
        cause.code = code
        return cause


class ResponseTooLargeError(requests.RequestException):
    """The response body exceeds ``MAX_BYTES``; its connection cannot be reused."""


def read_body(chunks: Iterable[bytes]) -> bytes:
    """Join the chunks of a response body. Raises ``ResponseTooLargeError`` beyond ``MAX_BYTES``."""
    parts: list[bytes] = []
    size = 0
    for chunk in chunks:
        parts.append(chunk)
        size += len(chunk)
        if size > MAX_BYTES:
            raise ResponseTooLargeError(f"the response is larger than {MAX_BYTES >> 20} MiB")
    return b"".join(parts)


def allow_private_cas(context: ssl.SSLContext) -> ssl.SSLContext:
    """Turn off strict X.509 mode, to verify certificates as curl and Python 3.12 do.

    Python 3.13 also demands extensions that many private CAs lack, including the cluster CAs of
    older Proxmox VE releases.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


class _CachedDnsHttpsConnection(urllib3.connection.HTTPSConnection):
    """A connection that also works while DNS is down. TLS still verifies the URL's host name."""

    def _new_conn(self) -> socket.socket:
        timeout_s = urllib3.Timeout.resolve_default_timeout(self.timeout)
        try:
            connection = open_connection(self._dns_host, self.port, timeout_s)
        except TimeoutError as error:
            raise urllib3.exceptions.ConnectTimeoutError(self, str(error)) from error
        except OSError as error:
            raise urllib3.exceptions.NewConnectionError(self, str(error)) from error
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return connection


class _CachedDnsHttpsPool(urllib3.HTTPSConnectionPool):
    ConnectionCls = _CachedDnsHttpsConnection


class SizeLimitedHttpAdapter(HTTPAdapter):
    """An HTTP adapter that limits the size of responses and can pin a certificate.

    With ``fingerprint``, only the certificate with this SHA-256 is accepted: urllib3 compares it
    after the handshake of every new connection, before anything is sent. ``identity`` holds the
    client certificate.
    """

    def __init__(
        self, fingerprint: str | None = None, identity: ssl.SSLContext | None = None
    ) -> None:
        self._tls: dict[str, Any]
        if fingerprint is None:
            context = allow_private_cas(identity or urllib3.util.create_urllib3_context())
            self._tls = {"ssl_context": context}
        else:
            # Without a context, urllib3 would parse the system's CA store for every connection.
            context = identity or urllib3.util.create_urllib3_context(cert_reqs=ssl.CERT_NONE)
            self._tls = {"ssl_context": context, "assert_fingerprint": fingerprint}
        super().__init__(pool_maxsize=_CONNECTIONS)

    def init_poolmanager(self, *args: Any, **settings: Any) -> None:
        """Create the connection pool with the pinned fingerprint and the client certificate."""
        super().init_poolmanager(*args, **self._tls | settings)
        # Plain HTTP could send credentials to whichever machine has the old address now.
        pools = {"http": urllib3.HTTPConnectionPool, "https": _CachedDnsHttpsPool}
        self.poolmanager.pool_classes_by_scheme = pools

    def send(self, *args: Any, **settings: Any) -> requests.Response:
        """Send a request and read the whole response body.

        May also raise ``ResponseTooLargeError``.
        """
        response = super().send(*args, **settings)
        try:
            response._content = read_body(response.iter_content(CHUNK))
        except BaseException:
            response.close()
            raise
        return response


def limit_response_size(session: requests.Session) -> None:
    """Limit the size of every response that a session receives."""
    for scheme in ("https://", "http://"):
        session.mount(scheme, SizeLimitedHttpAdapter())


def pin_certificate(session: requests.Session, fingerprint: str) -> None:
    """Make a session accept only the certificate with this SHA-256 fingerprint.

    The certificate's issuer, names and dates are then not checked.
    """
    session.verify = False  # the fingerprint replaces verification against a CA
    session.mount("https://", SizeLimitedHttpAdapter(fingerprint))


@dataclass(frozen=True, slots=True)
class TlsVerifyOptions:
    """How a server's certificate is verified: by a pinned SHA-256, or else with a CA file.

    With neither, the system's CA store is used. ``identity`` holds the client certificate, if the
    server requires one.
    """

    ca: Path | None = None
    fingerprint: str | None = None
    identity: ssl.SSLContext | None = None


class HttpTimeouts(NamedTuple):
    """Timeouts in seconds: for connecting with TLS, for each read, and for the whole call."""

    connect_s: float
    read_s: float
    call_s: float


class HttpResponse(NamedTuple):
    """An HTTP response with any status. ``location`` is the target of a redirect."""

    status: int
    reason: str
    body: bytes
    location: str = ""

    @property
    def text(self) -> str:
        """Return the body decoded as text."""
        return self.body.decode(errors="replace")

    def json(self) -> Any:
        """Parse the body as JSON. Raises ``ValueError`` if it is invalid."""
        try:
            return json.loads(self.body)
        except RecursionError:
            raise ValueError("the JSON is nested too deeply") from None


class JsonApiClient:
    """A thread-safe JSON client for one server, which reuses its connections.

    A request goes only to this server: redirects are not followed, and no proxy or credentials are
    taken from the environment. A GET whose connection broke is retried once, because a server may
    close an idle connection at any time; nothing else is ever sent twice.
    """

    def __init__(
        self,
        url: str,
        *,
        name: str,
        declared: str,
        headers: Callable[[], Mapping[str, str]],
        trust: TlsVerifyOptions,
    ) -> None:
        """Create a client. Raises ``UsageError`` if there is nothing to verify TLS against.

        ``name`` prefixes every error message. ``declared`` is a template for the inventory key that
        certificate errors refer to; its ``{}`` is filled with ``ca`` or ``fingerprint``.
        ``headers`` returns the authentication headers for each request.
        """
        self._url = url.rstrip("/")
        self._name = name
        self._declared = declared
        self._headers = headers
        verified = url.startswith("https:") and trust.fingerprint is None
        self._verify: str | bool = trust_store(trust.ca) if verified else False
        self._trust = trust
        self._pool = SizeLimitedHttpAdapter(trust.fingerprint, trust.identity)

    def request(
        self,
        method: Literal["GET", "POST"],
        path: str,
        bounds: HttpTimeouts,
        *,
        query: Mapping[str, Any] | None = None,
        body: object = None,
    ) -> HttpResponse:
        """Send a request, with ``body`` as JSON, and return the response whatever its status.

        Raises ``Unreachable``, ``Untrusted`` or ``TimedOut`` if there is no response, and
        ``Rejected`` if it is too large.
        """

        def send(*, again: bool) -> HttpResponse:
            try:
                # without the slash, the path would extend the host name
                url = f"{self._url}/{path.lstrip('/')}"
                request = requests.Request(
                    method, url, self._build_headers(), params=query, json=body
                )
                return self._send(request.prepare(), bounds)
            # OSError also covers what requests and urllib3 do not wrap, such as a deleted CA file.
            except (OSError, urllib3.exceptions.HTTPError) as error:
                if not again or not _is_connection_broken(error):
                    # Drop the cause: it refers to the request, and so to the credentials.
                    raise to_driver_error(error, self._name, self._declared, bounds) from None
            return send(again=False)

        # requests limits each read, not their sum, so a total timeout is needed too.
        return call_with_timeout(
            lambda: send(again=method == "GET"), timeout_s=bounds.call_s, what=self._name
        )

    def close(self) -> None:
        """Close all idle connections."""
        self._pool.close()

    def _build_headers(self) -> Mapping[str, str]:
        accepted = {"Accept": "application/json", "Accept-Encoding": "gzip, deflate"}
        return accepted | dict(self._headers())

    def _send(self, request: requests.PreparedRequest, bounds: HttpTimeouts) -> HttpResponse:
        """Send a prepared request directly, since a session would use proxies and follow redirects.

        Any method but GET gets a new connection. The server might be just closing an idle one, and
        the request could then not be retried, because it may or may not have arrived.
        """
        fresh = request.method != "GET"
        trust = self._trust
        connections = (
            SizeLimitedHttpAdapter(trust.fingerprint, trust.identity) if fresh else self._pool
        )
        try:
            response = connections.send(
                request, timeout=(bounds.connect_s, bounds.read_s), verify=self._verify
            )
        finally:
            if fresh:
                connections.close()
        location = response.headers.get("Location", "")
        return HttpResponse(response.status_code, response.reason, response.content, location)


def _is_connection_broken(error: Exception) -> bool:
    """Return whether the server closed the connection instead of responding."""
    cause = error.args[0] if error.args else None
    return isinstance(cause, urllib3.exceptions.ProtocolError)


def to_driver_error(
    error: Exception, name: str, declared: str, bounds: HttpTimeouts
) -> DriverError:
    """Convert a connection error to a ``DriverError``, quoting the OS or OpenSSL if possible."""
    kind: type[DriverError] = Unreachable
    match error:
        case ResponseTooLargeError():
            kind, words = Rejected, str(error)
        case requests.exceptions.SSLError():
            kind, words = error_class_for(root_cause(error)), describe_tls_failure(error, declared)
        case requests.exceptions.ConnectTimeout():
            words = f"no connection within {bounds.connect_s:.0f} s"
        case requests.exceptions.Timeout() if any(
            "handshake" in str(it) for it in _exception_chain(error)
        ):
            kind, words = TimedOut, f"no TLS connection within {bounds.connect_s:.0f} s"
        case requests.exceptions.Timeout() | requests.ConnectionError(args=(_ReadTimeout(),)):
            kind, words = TimedOut, f"no answer within {bounds.read_s:.0f} s"
        case _ if _is_connection_broken(error):
            kind, words = ConnectionBroken, BROKE
        case _:
            words = root_cause(error)
    return kind(f"{name}: {words}")


def describe_tls_failure(error: BaseException, declared: str) -> str:
    """Explain why a TLS connection failed.

    If the certificate was rejected, the message refers to the inventory key ``declared``, whose
    ``{}`` is filled with ``ca`` or ``fingerprint``. It does not if the server closed the connection
    or does not speak TLS, because it then presented no certificate.
    """
    cause = root_cause(error)
    if cause.code == "closed":
        return CLOSED
    if not issubclass(error_class_for(cause), Untrusted):
        return cause
    entry = "fingerprint" if cause.code == "not_pinned" else "ca"
    return f"{cause}; see {declared.format(entry)}"


def trust_store(ca: Path | None) -> str:
    """Return the path of the CA file or directory to verify certificates with.

    Raises ``UsageError`` if the declared file does not exist, or if none is declared and the system
    has no CA store (``ssl.get_default_verify_paths``).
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


def error_class_for(cause: ConnectionErrorCause) -> type[Unreachable]:
    """Choose the exception class that describes a connection error best."""
    if cause.code == "no_tls":
        return PortWithoutTlsError
    return Untrusted if cause.code in ("unverified", "not_pinned") else Unreachable


def root_cause(error: BaseException) -> ConnectionErrorCause:
    """Return the message of the OS or OpenSSL at the bottom of a chain of exceptions."""
    words = str(error)
    for seen in _exception_chain(error):
        if isinstance(seen, ssl.SSLCertVerificationError):
            return ConnectionErrorCause(f"{VERIFY_FAILED}: {seen.verify_message}", "unverified")
        if isinstance(seen, ssl.SSLError) and seen.library == "X509":
            text = f"{VERIFY_FAILED}: the CA file contains no readable certificate"
            return ConnectionErrorCause(text, "unverified")
        if isinstance(seen, ssl.SSLError) and any(words in str(seen) for words in _NOT_TLS_ERRORS):
            return ConnectionErrorCause(NO_TLS, "no_tls")
        another = isinstance(seen, urllib3.exceptions.SSLError) and _FINGERPRINT_MISMATCH.match(
            str(seen)
        )
        if another:
            return ConnectionErrorCause(_PRESENTED + format_fingerprint(another[1]), "not_pinned")
        if isinstance(seen, OSError) and seen.strerror:
            words = seen.strerror
    closed = "EOF occurred" in words
    return ConnectionErrorCause(words, "closed" if closed else "other")


def _exception_chain(error: BaseException) -> Iterator[BaseException]:
    """Yield an exception and its causes, including those wrapped by requests and urllib3."""
    seen: BaseException | None = error
    while seen is not None:
        yield seen
        wrapped = seen.args[0] if seen.args and isinstance(seen.args[0], BaseException) else None
        seen = seen.__cause__ or wrapped or seen.__context__


_WORD = re.compile(r"[!-~]+")


def validate_header_secret(text: str, what: str) -> str:
    """Return a secret that is safe to put into an HTTP header: printable ASCII, no spaces.

    Raises ``UsageError`` otherwise, without showing the secret.
    """
    if not _WORD.fullmatch(text):
        raise UsageError(
            f"{what} must be printable ASCII without spaces; check whether a second line, a "
            "space or a typographic character was copied with it"
        )
    return text
