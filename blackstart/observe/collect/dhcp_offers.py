"""Listen for DHCP offers ahead of a snapshot, of which listening is the longest part."""

from collections.abc import Collection
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial

from blackstart.drivers.base import DhcpScannerProtocol
from blackstart.drivers.timeouts import in_background
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.values.observed import Observed


@dataclass
class DhcpOfferListener:
    """The ``EarlyDhcpScannerProtocol`` for the ``interfaces`` of a site's DHCP servers."""

    source: DhcpScannerProtocol
    interfaces: Collection[str]
    _started: dict[str, Future[Observed[tuple[DhcpOffer, ...]]]] = field(default_factory=dict)

    def start(self) -> None:
        """Start listening in the background; the next snapshot uses the result."""
        self._started = {
            name: in_background(partial(self.source.scan, name)) for name in self.interfaces
        }

    def discard(self) -> None:
        """Make the next snapshot listen again."""
        self._started = {}

    def scan(self, interface: str) -> Observed[tuple[DhcpOffer, ...]]:
        """Return each server's offer. If there was none ahead of time, listen again."""
        started = self._started.pop(interface, None)
        if started is not None and started.result().value:
            return started.result()
        return self.source.scan(interface)
