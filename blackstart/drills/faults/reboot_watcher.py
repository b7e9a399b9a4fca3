"""Confirms the reboot of a node without a login: by its Kubernetes boot ID, or by an outage."""

from __future__ import annotations

from itertools import pairwise

from blackstart.drills.faults.boot_state import BootStatus, try_read_boot
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.outages.samples import ProbeSample
from blackstart.model.outages.subjects import subject

MIN_LOST_PINGS = 5
"""The pings in a row, one a second, that a node must miss. A network may lose a few."""
STEADY_S = 2.0
"""Seconds for which a node must respond to count as up."""
KUBELET_SHARE = 0.9
"""The share of the boot budget within which a kubelet must report the new boot ID."""
UNKNOWN_BOOT = ""
"""Stands for the boot ID of a node that is not a Kubernetes Node."""
BOOT_AFTER_OUTAGE = "after an outage"


def read_kubernetes_boot_id(site: SiteDrivers, node: str) -> str:
    """Return the boot ID of a node's Kubernetes Node, or ``UNKNOWN_BOOT``."""
    try:
        return site.kubernetes_boot_id(node) or UNKNOWN_BOOT
    except DriverError:  # the API goes down with its only server
        return UNKNOWN_BOOT


def count_lost_in_a_row(samples: tuple[ProbeSample, ...]) -> int:
    """Return the length of the longest run of failed samples."""
    longest = 0
    current = 0
    for sample in samples:
        current = 0 if sample.ok else current + 1
        longest = max(longest, current)
    return longest


class RebootWatcher:
    """Pings a node from its creation until ``close``, and reports which boot the node is in."""

    def __init__(self, site: SiteDrivers, node: str, old_boot_id: str, off_s: float) -> None:
        self.node = node
        self.old_boot_id = old_boot_id
        self._site = site
        self._subject = subject("node", node)
        self._boot_id = old_boot_id
        budget_s = site.inventory.nodes[node].boot_budget
        self._kubelet_deadline = site.clock.monotonic() + off_s + KUBELET_SHARE * budget_s
        self._is_outage_refuted = False
        self._pings = site.pings(node)
        self._pings.start()

    @property
    def has_rebooted(self) -> bool:
        """Whether ``read_boot`` has confirmed a reboot."""
        return self._boot_id != self.old_boot_id

    @property
    def lost_pings(self) -> int:
        """The largest number of pings that the node has missed in a row."""
        return count_lost_in_a_row(self._pings.samples(self._subject))

    @property
    def had_outage(self) -> bool:
        """Whether the node was silent for as long as a reboot takes."""
        return self.lost_pings >= MIN_LOST_PINGS

    @property
    def responding_s(self) -> float:
        """The seconds for which the node has answered every ping."""
        return self._pings.held(self._subject) or 0.0

    def read_boot(self) -> BootStatus | None:
        """Return the node's present boot; ``None`` if it is silent, or its kubelet is awaited."""
        if self.responding_s < STEADY_S:
            return None
        if not self.has_rebooted and self.old_boot_id != UNKNOWN_BOOT:
            self._boot_id = read_kubernetes_boot_id(self._site, self.node) or self.old_boot_id
        if self.had_outage and not self.has_rebooted and not self._is_outage_refuted:
            if self.old_boot_id == UNKNOWN_BOOT:
                self._boot_id = BOOT_AFTER_OUTAGE
            elif self._site.clock.monotonic() < self._kubelet_deadline:
                return None
            elif self._is_kubelet_ready():
                self._is_outage_refuted = True
            else:
                self._boot_id = BOOT_AFTER_OUTAGE
        return BootStatus(self._boot_id, "running")

    def _is_kubelet_ready(self) -> bool:
        """Return whether the Node is ready. Otherwise, its boot ID may be out of date."""
        cluster = self._site.facts().k3s
        members = (cluster.nodes.value if cluster else None) or ()
        address = str(self._site.inventory.nodes[self.node].address)
        return any(member.ready and address in member.addresses for member in members)

    def describe_reboot(self) -> str:
        """Describe the evidence for a reboot that ``read_boot`` has confirmed."""
        if self._boot_id != BOOT_AFTER_OUTAGE:
            return (
                f"the Kubernetes Node of {self.node} shows a reboot: boot ID {self.old_boot_id} "
                f"became {self._boot_id}"
            )
        evidence = (
            f"an outage shows a reboot: {self.node} missed {self.lost_pings} pings in a row, and "
            "responds again"
        )
        if self.old_boot_id == UNKNOWN_BOOT:
            return evidence
        return f"{evidence}; its Kubernetes Node has reported no new boot ID"

    def describe_missing_reboot(self) -> str:
        """Describe why a node that responds does not count as rebooted."""
        if self.old_boot_id != UNKNOWN_BOOT:
            return f"the Kubernetes Node of {self.node} still has boot ID {self.old_boot_id}"
        samples = self._pings.samples(self._subject)
        pause_s = max((later.at - earlier.at for earlier, later in pairwise(samples)), default=0.0)
        if pause_s > MIN_LOST_PINGS:
            return f"this computer could not ping for {pause_s:.0f} s, and may have lost its link"
        if self.lost_pings:
            return (
                f"{self.node} missed at most {self.lost_pings} pings in a row, and a reboot "
                f"needs {MIN_LOST_PINGS}"
            )
        return f"{self.node} missed no ping"

    def close(self) -> None:
        """Stop pinging."""
        self._pings.stop()


def read_boot_or_watch(
    site: SiteDrivers, node: str, watcher: RebootWatcher | None
) -> BootStatus | None:
    """Return a node's boot from the watcher if it watches this node, and else over ssh."""
    if watcher is not None and watcher.node == node:
        return watcher.read_boot()
    return try_read_boot(site, node)
