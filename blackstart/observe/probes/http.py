"""Probe whether an HTTP service returns the declared status.

Each request uses a new connection, as a new client would. TLS is verified, and redirects are not
followed.
"""

import asyncio
import http.client
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

import httpx

from blackstart.drivers.base import Tunnel
from blackstart.drivers.https import allow_private_cas
from blackstart.errors import DriverError, UsageError
from blackstart.observe.probes.base import ProbeResult, failure_from_error
from blackstart.observe.probes.jump import failure_from_tunnel


def create_tls_context(ca: Path | None) -> ssl.SSLContext:
    """Create a TLS context that verifies against a CA file, or the system's CA store.

    Raises ``UsageError`` if the file does not contain readable certificates.
    """
    try:
        return allow_private_cas(ssl.create_default_context(cafile=None if ca is None else str(ca)))
    except (OSError, ssl.SSLError) as error:
        raise UsageError(f"cannot use {ca} as a CA: {error}; give a PEM file") from error


class TunnelHttpTransport(httpx.AsyncBaseTransport):
    """Sends each request over a connection from ``tunnel``, and never opens one itself."""

    def __init__(self, tunnel: Tunnel, tls: ssl.SSLContext, timeout_s: float) -> None:
        self._tunnel, self._tls, self._timeout_s = tunnel, tls, timeout_s
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="http-tunnel")

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        """Return a response that has only a status."""
        return await asyncio.get_running_loop().run_in_executor(self._thread, self._send, request)

    def _send(self, request: httpx.Request) -> httpx.Response:
        url = request.url
        host, is_secure = url.raw_host.decode(), url.scheme == "https"
        port = url.port or (443 if is_secure else 80)
        with closing(http.client.HTTPConnection(host, port)) as connection:
            connection.auto_open = 0
            connection.sock = self._tunnel(port, self._timeout_s)
            connection.sock.settimeout(self._timeout_s)
            if is_secure:
                connection.sock = self._tls.wrap_socket(connection.sock, server_hostname=host)
            headers = {name.decode(): value for name, value in request.headers.raw}
            connection.request(request.method, url.raw_path.decode(), headers=headers)
            with connection.getresponse() as response:
                return httpx.Response(response.status)

    async def aclose(self) -> None:
        """Drop waiting requests; a running one ends by its own timeout."""
        self._thread.shutdown(wait=False, cancel_futures=True)


@dataclass(slots=True)
class HttpProbe:
    """A probe of whether GET ``url`` returns ``expect_status``. The body is not read.

    A ``tunnel`` replaces this computer's network, to reach a twin or to pass a jump host.
    """

    name: str
    subject: str
    url: str
    expect_status: int
    timeout_s: float
    tls: ssl.SSLContext
    kind: str = "http"
    max_rate_hz: float | None = None
    tunnel: Tunnel | None = None
    _client: httpx.AsyncClient | None = field(default=None, init=False)

    async def probe_once(self) -> ProbeResult:
        """Send one GET. Raises ``ProbeBroken`` if this machine cannot send it."""
        client = self._get_client()
        try:
            async with asyncio.timeout(self.timeout_s):
                async with client.stream("GET", self.url) as response:
                    return self._check_status(response)
        except TimeoutError:
            return ProbeResult(False, f"no answer within {self.timeout_s:g} s")
        except httpx.HTTPError as error:
            return failure_from_error(error)
        except (DriverError, OSError, http.client.HTTPException) as error:
            return failure_from_tunnel(error) if self.tunnel else failure_from_error(error)

    def _get_client(self) -> httpx.AsyncClient:
        if self._client is None:
            self._client = httpx.AsyncClient(
                transport=TunnelHttpTransport(self.tunnel, self.tls, self.timeout_s)
                if self.tunnel
                else None,
                verify=self.tls,
                trust_env=False,
                follow_redirects=False,
                timeout=None,  # noqa: S113 - asyncio.timeout limits the whole request
                limits=httpx.Limits(max_keepalive_connections=0),
            )
        return self._client

    def _check_status(self, response: httpx.Response) -> ProbeResult:
        if response.status_code == self.expect_status:
            return ProbeResult(True)
        detail = f"status {response.status_code} instead of {self.expect_status}"
        return ProbeResult(False, detail, status=response.status_code)

    async def close(self) -> None:
        """Close the client. Safe to repeat."""
        client, self._client = self._client, None
        if client is not None:
            await client.aclose()
