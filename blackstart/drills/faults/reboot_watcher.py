"""Confirms a reboot: by a boot ID from the node or from Kubernetes, or else by an outage."""

from itertools import groupby, pairwise

from blackstart.drills.faults.boot_state import BootStatus, try_read_boot
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.outages.samples import ProbeSample
from blackstart.model.outages.subjects import subject
from blackstart.model.values.text import join_first
lazy from blackstart.drills.faults.reboot_peers import PeerWatcher

MIN_LOST_PINGS = 5
"""The pings in a row, one a second, that a node must miss. A network may lose a few."""
STEADY_S = 2.0
"""Seconds for which a node must respond to count as up."""
KUBELET_SHARE = 0.9
"""The share of the boot budget within which a kubelet must report the new boot ID."""
UNKNOWN_BOOT = ""
"""Stands for the boot ID of a node that is not a Kubernetes Node."""
BOOT_AFTER_OUTAGE = "after an outage"
MAX_NAMES = 5


def read_kubernetes_boot_id(site: SiteDrivers, node: str) -> str:
    """Return the boot ID of a node's Kubernetes Node, or ``UNKNOWN_BOOT``."""
    try:
        return site.kubernetes_boot_id(node) or UNKNOWN_BOOT
    except DriverError:  # the API goes down with its only server
        return UNKNOWN_BOOT


def _failed_runs(samples: tuple[ProbeSample, ...]) -> list[list[ProbeSample]]:
    return [list(run) for ok, run in groupby(samples, lambda sample: sample.ok) if not ok]


def count_lost_in_a_row(samples: tuple[ProbeSample, ...]) -> int:
    """Return the length of the longest run of failed samples."""
    return max(map(len, _failed_runs(samples)), default=0)


class RebootWatcher:
    """Pings a node from its creation until ``close``, and reports which boot the node is in.

    With ``pings_peers``, an outage shows a reboot only if a peer responded meanwhile, or if the
    node has no peer that could.
    """

    def __init__(
        self, site: SiteDrivers, node: str, old_boot_id: str, off_s: float, *, pings_peers: bool
    ) -> None:
        self.node = node
        self.old_boot_id = old_boot_id
        self._site = site
        self._subject = subject("node", node)
        self._boot_id = old_boot_id
        budget_s = site.inventory.nodes[node].boot_budget
        self._kubelet_deadline = site.clock.monotonic() + off_s + KUBELET_SHARE * budget_s
        self._is_outage_refuted = False
        self._peers = PeerWatcher(site, node) if pings_peers else None
        self._pings = site.pings({self._subject: str(site.inventory.nodes[node].address)})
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

    @property
    def is_up(self) -> bool:
        """Whether the node was up at the last ``read_boot``."""
        return self.responding_s >= STEADY_S

    def _witnesses(self) -> dict[str, bool]:
        """Return whether each witness responded during an outage of the node."""
        runs = _failed_runs(self._pings.samples(self._subject))
        outages = [(run[0].at, run[-1].at) for run in runs if len(run) >= MIN_LOST_PINGS]
        # After a lost link, a peer may respond a moment before the node, so one reply is too few.
        return {
            name: any(
                sum(sample.ok and start <= sample.at <= end for sample in samples)
                >= MIN_LOST_PINGS - 1
                for start, end in outages
            )
            for name, samples in (self._peers.witnesses() if self._peers else {}).items()
        }

    @property
    def was_all_silent(self) -> bool:
        """Whether the node had an outage, but no witness responded during it."""
        witnesses = self._witnesses()
        return self.had_outage and bool(witnesses) and not any(witnesses.values())

    def describe_other_outages(self) -> str:
        """Describe the outages of other nodes and guests, or return ``""``."""
        hosts = self._peers.hosts() if self._peers else {}
        lost = {name: count_lost_in_a_row(samples) for name, samples in hosts.items()}
        silent = (name for name in lost if lost[name] >= MIN_LOST_PINGS)
        texts = (f"{name} missed {lost[name]} pings in a row" for name in silent)
        return join_first(texts, MAX_NAMES)

    def read_boot(self) -> BootStatus | None:
        """Return the node's present boot; ``None`` if it is silent, or its kubelet is awaited."""
        if self.responding_s < STEADY_S:
            return None
        if not self.has_rebooted and self.old_boot_id != UNKNOWN_BOOT:
            self._boot_id = read_kubernetes_boot_id(self._site, self.node) or self.old_boot_id
        is_undecided = not (self.has_rebooted or self._is_outage_refuted)
        if is_undecided and self.had_outage and not self.was_all_silent:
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
        if responded := [
            name for name, has_responded in self._witnesses().items() if has_responded
        ]:
            evidence += f"; {join_first(responded, MAX_NAMES)} responded meanwhile"
        elif self._peers is not None:
            evidence += "; a lost connection would look the same, with no other machine to ping"
        if self.old_boot_id == UNKNOWN_BOOT:
            return evidence
        return f"{evidence}; its Kubernetes Node has reported no new boot ID"

    def describe_missing_reboot(self) -> str:
        """Describe why a node that responds does not count as rebooted."""
        if self.was_all_silent:
            return (
                f"{self.node} missed {self.lost_pings} pings in a row, but "
                f"{join_first(self._witnesses(), MAX_NAMES)} did not respond either, so this "
                f"computer may have lost its connection; if it reaches them through {self.node}, "
                "connect it and one of them to a separate switch"
            )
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
        if self._peers is not None:
            self._peers.close()


class LoginRebootWatcher(RebootWatcher):
    """Watches a node with a login. Only the boot ID that it reports itself confirms a reboot."""

    _boot: BootStatus | None = None

    @property
    def had_outage(self) -> bool:
        """Whether the last login failed."""
        return self._boot is None

    @property
    def is_up(self) -> bool:
        """Whether the node had finished booting at the last ``read_boot``."""
        return self._boot is not None and self._boot.has_finished_booting

    def read_boot(self) -> BootStatus | None:
        """Return the node's present boot, or ``None`` if the login fails."""
        self._boot = try_read_boot(self._site, self.node, needs_systemd=False)
        if self._boot is not None:
            self._boot_id = self._boot.boot_id
        return self._boot

    def describe_reboot(self) -> str:
        """Describe the change of the boot ID."""
        return f"boot ID {self.old_boot_id} became {self._boot_id}"

    def describe_missing_reboot(self) -> str:
        """Describe the unchanged boot ID."""
        return f"{self.node} still has boot ID {self.old_boot_id}"


def read_boot_or_watch(
    site: SiteDrivers, node: str, watcher: RebootWatcher | None
) -> BootStatus | None:
    """Return a node's boot from the watcher if it watches this node, and else over ssh."""
    if watcher is not None and watcher.node == node:
        return watcher.read_boot()
    return try_read_boot(site, node)
