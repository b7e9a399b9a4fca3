"""The region controller's service monitor: it starts named, and configures dhcpd for rackd."""

from __future__ import annotations

import threading
from dataclasses import dataclass

from .routing import MaasHandlerContext
from .units import NAMED, RACKD

PERIOD_S = 15.0
"""Long enough for a client to renew its lease with a dhcpd that still has its old configuration."""


@dataclass
class MaasServiceMonitor:
    """Like MAAS, starts a stopped named again, but leaves a stopped dhcpd alone."""

    maas: MaasHandlerContext
    _has_synced: bool = False

    def run(self, stopping: threading.Event) -> None:
        """Check the services periodically until ``stopping`` is set."""
        while not stopping.wait(PERIOD_S):
            self.check()

    def check(self) -> None:
        """Start named, and rewrite dhcpd's configuration after a start of either controller."""
        units, dhcp = self.maas.units, self.maas.dhcp
        if units.is_running(RACKD) and not (self._has_synced and dhcp.is_configured):
            dhcp.sync_configuration(self.maas.store)
            self._has_synced = True
        if not units.is_running(NAMED):
            units.restart(NAMED)
