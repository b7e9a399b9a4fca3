"""Probe whether an HTTP service returns the declared status.

Each request uses a new connection, as a new client would. TLS is verified, and redirects are not
followed.
"""

from __future__ import annotations

import asyncio
import ssl
from dataclasses import dataclass, field
from pathlib import Path

import httpx

from blackstart.drivers.https import allow_private_cas
from blackstart.errors import UsageError
from blackstart.probes.base import Answer, failure_from_error


def create_tls_context(ca: Path | None) -> ssl.SSLContext:
    """Create a TLS context that verifies against a CA file, or the system's CA store.

    Raises ``UsageError`` if the file does not contain readable certificates.
    """
    try:
        return allow_private_cas(ssl.create_default_context(cafile=None if ca is None else str(ca)))
    except (OSError, ssl.SSLError) as error:
        raise UsageError(f"cannot use {ca} as a CA: {error}; give a PEM file") from error


@dataclass(slots=True)
class HttpProbe:
    """A probe of whether GET ``url`` returns ``expect_status``. The body is not read."""

    name: str
    subject: str
    url: str
    expect_status: int
    timeout_s: float
    tls: ssl.SSLContext
    kind: str = "http"
    max_rate_hz: float | None = None
    _client: httpx.AsyncClient | None = field(default=None, init=False)

    async def probe_once(self) -> Answer:
        """Send one GET. Raises ``ProbeBroken`` if this machine cannot send it."""
        client = self._get_client()
        try:
            async with asyncio.timeout(self.timeout_s):
                async with client.stream("GET", self.url) as response:
                    return self._check_status(response)
        except TimeoutError:
            return Answer(False, f"no answer within {self.timeout_s:g} s")
        except httpx.HTTPError as error:
            return failure_from_error(error)

    def _get_client(self) -> httpx.AsyncClient:
        if self._client is None:
            self._client = httpx.AsyncClient(
                verify=self.tls,
                trust_env=False,
                follow_redirects=False,
                timeout=None,  # noqa: S113 - asyncio.timeout limits the whole request
                limits=httpx.Limits(max_keepalive_connections=0),
            )
        return self._client

    def _check_status(self, response: httpx.Response) -> Answer:
        if response.status_code == self.expect_status:
            return Answer(True)
        return Answer(False, f"status {response.status_code} instead of {self.expect_status}")

    async def close(self) -> None:
        """Close the client. Safe to repeat."""
        client, self._client = self._client, None
        if client is not None:
            await client.aclose()
