"""A client for the MAAS API 2.0, with OAuth 1.0 PLAINTEXT (RFC 5849, 3.4.4) and verified TLS.

MAAS' authentication errors are never passed on: its response to a wrong signature contains the
expected one, which is the secret itself.
"""

import re
import secrets
import time
from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urlsplit

from blackstart.drivers.https import (
    ConnectionBroken,
    HttpResponse,
    HttpTimeouts,
    JsonApiClient,
    TlsVerifyOptions,
)
from blackstart.drivers.tls import TlsCertificateReader
from blackstart.errors import DriverError, PortWithoutTlsError, Rejected, Unreachable, UsageError
from blackstart.pace import paced
from blackstart.runtime.redaction import mask_and_shorten, register_secret

CONNECT_S = paced(8.0)
"""The connect timeout, including the TLS handshake.

2 s is too short for a MAAS on an emulated processor that gets all requests of a snapshot at once.
"""
READ_S = paced(10.0)
CALL_S = paced(19.0)
WORDS = 200
DECLARED = "`{}:` of maas"
"""The inventory location of ``ca`` and ``fingerprint``, as a template for error messages."""
GATEWAY = frozenset(
    {HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT}
)
NO_SUCH_ENDPOINT = "Unknown API endpoint"

# MAAS' authentication errors (maasserver/api/auth.py, piston3/oauth.py), and their meaning.
_EXPIRED = re.compile(r"Expired timestamp: given (\d+) and now (\d+)")
_AUTH_ERRORS = (
    ("Invalid API key", "MAAS does not know the consumer key (the first part of the API key)"),
    ("Invalid consumer", "MAAS does not know the consumer key (the first part of the API key)"),
    (
        "Invalid access token",
        "MAAS does not know the token: the API key was deleted or belongs to another MAAS",
    ),
    ("Invalid signature", "the secret (the third part of the API key) is wrong"),
    ("Nonce already used", "MAAS received the request twice, probably from a proxy"),
)
_TITLE = re.compile(r"<title>(.*?)</title>", re.IGNORECASE | re.DOTALL)


@dataclass(frozen=True, slots=True)
class MaasApiKey:
    """A MAAS API key, ``CONSUMER:TOKEN:SECRET``; its repr shows neither token nor secret."""

    consumer: str
    token: str
    secret: str

    def __repr__(self) -> str:
        return f"MaasApiKey({self.consumer}:…)"

    def authorization_header(self) -> str:
        """Build the ``Authorization`` header for one request; MAAS accepts each nonce once."""
        fields = {
            "oauth_nonce": secrets.token_hex(16),
            "oauth_timestamp": str(int(time.time())),
            "oauth_version": "1.0",
            "oauth_signature_method": "PLAINTEXT",
            "oauth_consumer_key": self.consumer,
            "oauth_token": self.token,
            "oauth_signature": f"%26{self.secret}",  # the consumer has no secret
        }
        return "OAuth " + ", ".join(f'{name}="{value}"' for name, value in fields.items())


def parse_key(text: str) -> MaasApiKey:
    """Parse ``CONSUMER:TOKEN:SECRET``. Raises ``UsageError`` without showing the key."""
    parts = text.strip().split(":")
    if len(parts) != 3 or not all(re.fullmatch(r"[A-Za-z0-9]+", part) for part in parts):
        raise UsageError("the MAAS API key is not of the form CONSUMER:TOKEN:SECRET")
    for private in parts[1:]:
        register_secret(private)
    return MaasApiKey(*parts)


class MaasApiClient:
    """A thread-safe client for the API of one MAAS."""

    def __init__(
        self,
        url: str,
        *,
        key: MaasApiKey,
        ca: Path | None,
        fingerprint: str | None = None,
        declared: str = DECLARED,
    ) -> None:
        """Create a client for a ``url`` that ends with ``/MAAS``.

        ``fingerprint`` is the SHA-256 of the only accepted certificate, instead of ``ca``; neither
        has an effect with ``http://``. ``declared`` names their inventory keys. Raises
        ``UsageError`` if there is nothing to verify TLS against.
        """
        self._url = url.rstrip("/")
        self._api = JsonApiClient(
            f"{self._url}/api/2.0",
            name="MAAS",
            declared=declared,
            headers=lambda: {"Authorization": key.authorization_header()},
            trust=TlsVerifyOptions(ca, fingerprint),
        )

    def get(self, path: str, /, **query: Any) -> Any:
        """Return the JSON of ``GET path``, which must end with a slash, within 19 s.

        Raises ``Unreachable`` or ``TimedOut`` if there is no response or a gateway error (502 to
        504), and ``Rejected`` with MAAS' own message if MAAS refuses.
        """
        answer = self._request("GET", path, query)
        try:
            return answer.json()
        except ValueError:  # such as a portal's page
            raise Rejected(
                f"MAAS did not respond with JSON: {_summarize_body(answer.text)}"
            ) from None

    def post(self, path: str, /, **query: Any) -> None:
        """Send ``POST path`` without a body, never twice. Raises the same errors as ``get``."""
        self._request("POST", path, query)

    def close(self) -> None:
        """Close all idle connections."""
        self._api.close()

    def _request(
        self, method: Literal["GET", "POST"], path: str, query: Mapping[str, Any]
    ) -> HttpResponse:
        bounds = HttpTimeouts(CONNECT_S, READ_S, CALL_S)
        try:
            answer = self._api.request(method, f"/{path}", bounds, query=query)
        except PortWithoutTlsError as error:
            raise PortWithoutTlsError(
                f"{error}, or set the URL to {self._url.replace('https', 'http', 1)}"
            ) from None
        except ConnectionBroken:
            self._reject_http_on_tls_port()
            raise
        if answer.status == HTTPStatus.BAD_REQUEST:
            self._reject_http_on_tls_port()
        if answer.status != HTTPStatus.OK:
            raise error_for_status(answer.status, answer.text)
        return answer

    def _reject_http_on_tls_port(self) -> None:
        """Raise ``Rejected`` if an ``http://`` URL points to a port that speaks TLS.

        Some servers answer such a request with status 400; others close the connection.
        """
        url = urlsplit(self._url)
        if url.scheme == "http":
            look = TlsCertificateReader().look(url.hostname or "", url.port or 80, None)
            if look.fingerprint_sha256.known:
                right = self._url.replace("http", "https", 1)
                raise Rejected(f"MAAS: this port accepts only TLS; set the URL to {right}")


def error_for_status(status: int, text: str) -> DriverError:
    """Convert a response with a status other than 200 to a ``DriverError``."""
    if status == HTTPStatus.UNAUTHORIZED:
        return Rejected(f"401 {_explain_auth_error(text)}")
    if status in GATEWAY:
        return Unreachable(f"MAAS responded with status {status}: {_summarize_body(text)}")
    if HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST:
        return Rejected(
            f"{status} the server redirects, and blackstart does not send the API key to a "
            "redirect target; correct `url:`"
        )
    return Rejected(f"{status} {_summarize_body(text)}")


def _explain_auth_error(text: str) -> str:
    expired = _EXPIRED.search(text)
    if expired:
        ahead = int(expired[1]) - int(expired[2])
        side = "ahead of" if ahead > 0 else "behind"
        return (
            f"this machine's clock is {abs(ahead)} s {side} that of MAAS, which accepts a "
            "difference of at most 300 s"
        )
    return next(
        (meaning for words, meaning in _AUTH_ERRORS if words in text),
        "MAAS did not accept the API key",
    )


def _summarize_body(text: str) -> str:
    """Shorten a response body to one line; for an HTML page, use only its title."""
    title = _TITLE.search(text)
    words = mask_and_shorten(title[1] if title else text, WORDS + 1)
    return words if len(words) <= WORDS else f"{words[:WORDS]}…"
