"""Probes a DHCP server as an unknown client would: does it offer an address?

It sends only a DISCOVER and accepts nothing, so that no lease is written. A server that cannot
write its lease file still makes offers; a real lease shows that (``drivers/dhcp/client.py``, where
the inventory allows it).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from ipaddress import IPv4Address

from blackstart.drivers.dhcp.client import OFFER_S, DhcpClient, Wire
from blackstart.errors import ProbeBroken
from blackstart.pace import paced
from blackstart.probes.base import Answer

MAX_DISCOVERS_HZ = 0.2
"""Every question writes two lines to the server's log, and a ping where it checks addresses."""
RACK_DISCOVERS_HZ = 1 / paced(1.0)


@dataclass(slots=True)
class DhcpProbe:
    """Whether the server at an address offers within ``timeout_s`` seconds.

    Shorter ones are made as long as a server may take that is well.
    """

    name: str
    subject: str
    wire: Wire
    server: IPv4Address
    timeout_s: float
    max_rate_hz: float | None = MAX_DISCOVERS_HZ
    kind: str = "dhcp"
    _client: DhcpClient = field(init=False)

    def __post_init__(self) -> None:
        self.timeout_s = max(self.timeout_s, OFFER_S)
        self._client = DhcpClient(self.wire)

    async def ask(self) -> Answer:
        """Ask once. Raises ``ProbeBroken`` when this machine cannot."""
        try:
            offers = await self._client.offers(self.timeout_s, until=self.server)
        except OSError as error:
            where = self.wire.interface
            raise ProbeBroken(
                f"this machine cannot send DHCP requests on {where}: {error}"
            ) from error
        servers = [str(offer.server) for offer in offers]
        if str(self.server) in servers:
            return Answer(True)
        said = f"no DHCP offer within {self.timeout_s:g} s"
        return Answer(
            False, f"{said}; offers came only from {', '.join(servers)}" if servers else said
        )

    async def close(self) -> None:
        """There is nothing to close."""
