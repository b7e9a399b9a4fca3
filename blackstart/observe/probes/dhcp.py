"""Probe whether a DHCP server offers an address to an unknown client.

The probe sends only DISCOVER and accepts nothing, so no lease is written. A server that cannot
write its lease file still makes offers; only a real lease shows that (``drivers/dhcp/client.py``,
if the inventory allows it).
"""

from dataclasses import dataclass, field
from ipaddress import IPv4Address

from blackstart.drivers.dhcp.client import OFFER_S, DhcpClient, DhcpSocketAddresses
from blackstart.errors import ProbeBroken
from blackstart.observe.probes.base import ProbeResult
from blackstart.pace import paced

MAX_DISCOVERS_HZ = 0.2
"""The maximum rate; each DISCOVER adds two lines to the server's log, and may cause a ping."""
RACK_DISCOVERS_HZ = 1 / paced(1.0)


@dataclass(slots=True)
class DhcpProbe:
    """A probe of whether a DHCP server makes an offer within ``timeout_s`` seconds.

    A shorter timeout is raised to the time that a healthy server may take.
    """

    name: str
    subject: str
    wire: DhcpSocketAddresses
    server: IPv4Address
    timeout_s: float
    max_rate_hz: float | None = MAX_DISCOVERS_HZ
    kind: str = "dhcp"
    _client: DhcpClient = field(init=False)

    def __post_init__(self) -> None:
        self.timeout_s = max(self.timeout_s, OFFER_S)
        self._client = DhcpClient(self.wire)

    async def probe_once(self) -> ProbeResult:
        """Send one DISCOVER. Raises ``ProbeBroken`` if this machine cannot send it."""
        try:
            offers = await self._client.discover_offers(self.timeout_s, until=self.server)
        except OSError as error:
            where = self.wire.interface
            raise ProbeBroken(
                f"this machine cannot send DHCP requests on {where}: {error}"
            ) from error
        servers = [str(offer.server) for offer in offers]
        if str(self.server) in servers:
            return ProbeResult(True)
        message = f"no DHCP offer within {self.timeout_s:g} s"
        return ProbeResult(
            False, f"{message}; offers came only from {', '.join(servers)}" if servers else message
        )

    async def close(self) -> None:
        """Do nothing, as this probe keeps nothing open."""
