"""Probe a TCP port by opening and closing a connection; ssh ports are refused.

OpenSSH 9.8 and later penalises addresses that connect and do not authenticate (sshd_config(5),
PerSourcePenalties); on Debian 13, 40 plain connections at 10 Hz locked the same address out of real
logins. So port 22, declared ssh ports, and every server that sends an ssh banner (RFC 4253, section
4.2) are refused.
"""

import asyncio
from dataclasses import dataclass, field

from blackstart.errors import ProbeBroken, UsageError
from blackstart.observe.probes.base import ProbeResult, failure_from_error

SSH_PORT = 22
SSH_BANNER = b"SSH-"
BANNER_WAIT_S = 0.3


@dataclass(slots=True)
class TcpProbe:
    """A probe of whether a TCP port accepts connections.

    Raises ``UsageError`` for port 22 and for ``ssh_ports``.
    """

    name: str
    subject: str
    host: str
    port: int
    timeout_s: float
    ssh_ports: frozenset[int] = frozenset()
    kind: str = "tcp"
    max_rate_hz: float | None = None
    _greeting_known: bool = field(default=False, init=False)
    _is_ssh: bool = field(default=False, init=False)

    def __post_init__(self) -> None:
        if self.port == SSH_PORT or self.port in self.ssh_ports:
            raise UsageError(
                f"{self.name}: {self.host}:{self.port} is an ssh port, and sshd locks out "
                "addresses that connect without logging in; probe another port of this service"
            )

    async def probe_once(self) -> ProbeResult:
        """Connect once. Raises ``ProbeBroken`` if the server sends an ssh banner."""
        if self._is_ssh:
            raise ProbeBroken(self._ssh_refusal_message())
        try:
            async with asyncio.timeout(self.timeout_s):
                return await self._connect()
        except TimeoutError:
            return ProbeResult(False, f"no connection within {self.timeout_s:g} s")
        except OSError as error:
            return failure_from_error(error)

    async def _connect(self) -> ProbeResult:
        reader, writer = await asyncio.open_connection(self.host, self.port)
        try:
            if not self._greeting_known:
                await self._check_for_ssh_banner(reader)
        finally:
            # Nothing was written, so there is nothing to wait for.
            writer.transport.abort()
        return ProbeResult(True)

    async def _check_for_ssh_banner(self, reader: asyncio.StreamReader) -> None:
        """Wait briefly for an ssh banner, once per probe; most services send nothing first."""
        try:
            async with asyncio.timeout(BANNER_WAIT_S):
                greeting = await reader.read(len(SSH_BANNER))
        except TimeoutError:
            greeting = b""
        except OSError:
            return  # the connection ended after it was accepted; the next request checks again
        self._greeting_known = True
        if greeting == SSH_BANNER:
            self._is_ssh = True
            raise ProbeBroken(self._ssh_refusal_message())

    def _ssh_refusal_message(self) -> str:
        return f"{self.host}:{self.port} sent an ssh banner, and ssh ports must not be probed"

    async def close(self) -> None:
        """Do nothing, as this probe keeps nothing open."""
