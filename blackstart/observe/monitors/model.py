"""What every monitor is reduced to. Times are Unix times on this computer's clock."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Protocol

from blackstart.model.site.monitors import MonitorKind
from blackstart.model.values.observed import Record

TITLES = {"prometheus": "Prometheus", "alertmanager": "Alertmanager", "uptime-kuma": "Uptime Kuma"}


class MonitoringServer(Record):
    """A monitoring server.

    Attributes:
        machine: The node or guest that runs it, if that is known.
        index: Distinguishes several servers of one kind on that machine.
        unit: Its systemd unit.
        entry: Its name in the inventory, if it is declared.
    """

    kind: MonitorKind
    machine: str = ""
    index: int = 0
    unit: str = ""
    entry: str = ""

    def __str__(self) -> str:
        title = f"{TITLES[self.kind]} #{self.index + 1}" if self.index else TITLES[self.kind]
        if self.entry not in ("", self.kind):
            title += f" ({self.entry})"
        return f"{title} on {self.machine}" if self.machine else title


@dataclass(kw_only=True)
class MetricOrigin:
    """What a series is about.

    Attributes:
        hosts: The names and addresses that may identify its machine, the most reliable first.
        machine: The node or guest that the reader has found for them.
        check: The ID of the probe or target that produces it.
        instance: Its label as the server has it. It may hold a secret, and is never stored.
    """

    hosts: tuple[str, ...] = ()
    machine: str = ""
    check: str = ""
    instance: str = field(default="", repr=False)


@dataclass(kw_only=True)
class MonitorCheck(MetricOrigin):
    """A probe, or a target that is scraped.

    Attributes:
        samples: The time and result of each recent test; ``None`` if the prober itself failed.
        interval_s: The time between tests, if the server reports it.
        revision: Changes with each test, on a server that reports no times.
    """

    name: str
    port: int = 0
    is_probe: bool = True
    is_paused: bool = False
    samples: tuple[tuple[float, bool | None], ...] = ()
    interval_s: float | None = None
    reason: str = ""
    revision: str = ""

    @property
    def green_times(self) -> list[float]:
        """The times of the green samples since the last other one, oldest first."""
        return [at for at, _ in takewhile(lambda sample: sample[1], reversed(self.samples))][::-1]

    def failures_since(self, moment: float) -> list[float]:
        """Return the times of the later samples that are not green."""
        return [at for at, is_green in self.samples if at >= moment and not is_green]


@dataclass(kw_only=True)
class Alert(MetricOrigin):
    """An alert.

    Attributes:
        since: When it became pending; in a history, when it began to fire.
        unit: The systemd unit that it is about, if any.
    """

    id: str
    name: str
    since: float
    details: str = ""
    unit: str = ""
    is_firing: bool = False
    is_critical: bool = False


@dataclass(kw_only=True)
class AlertRule:
    """An alerting rule.

    Attributes:
        delay_s: For how long its condition must hold.
        memory_s: For how long after a recovery the outage can keep it active; ``None`` if unknown.
        is_freshness: Whether it fires when something has not happened for ``memory_s``.
        detects_outage: Whether it fires when one of its ``sources`` goes down.
        sources: What it selects, if it is of one of these two kinds.
    """

    name: str
    delay_s: float = 0.0
    interval_s: float = 60.0
    evaluated_at: float = 0.0
    memory_s: float | None = 0.0
    is_freshness: bool = False
    detects_outage: bool = False
    sources: list[MetricOrigin] = field(default_factory=list)
    error: str = ""


@dataclass(frozen=True)
class AlertmanagerAlert:
    """An alert that has reached Alertmanager."""

    name: str
    instance: str = field(repr=False)
    receivers: tuple[str, ...]
    suppressed_by: str = ""


@dataclass(kw_only=True)
class MonitorSnapshot:
    """One server at one moment, or the ``error`` from reading it.

    Attributes:
        first_read_at: When the series of reads began to which this one belongs.
        is_excluded: Whether the inventory forbids the requests.
        fired: The alerts that have begun to fire recently.
        counters: The notification counters, by result and integration.
        integrations: The integrations of each receiver.
        group_wait_s: The longest wait before a first notification; ``group_interval_s`` for others.
    """

    server: MonitoringServer
    at: float
    first_read_at: float = 0.0
    error: str = ""
    fix: str = ""
    is_excluded: bool = False
    started_at: float = 0.0
    checks: dict[str, MonitorCheck] = field(default_factory=dict)
    alerts: list[Alert] = field(default_factory=list)
    fired: list[Alert] = field(default_factory=list)
    rules: list[AlertRule] = field(default_factory=list)
    counters: dict[tuple[str, str], int] = field(default_factory=dict)
    routings: list[AlertmanagerAlert] = field(default_factory=list)
    integrations: dict[str, tuple[str, ...]] = field(default_factory=dict)
    group_wait_s: float = 30.0
    group_interval_s: float = 300.0

    @property
    def problem(self) -> str:
        """The error as a sentence, with its fix."""
        text = f"{self.server} was not read: {self.error}"
        return f"{text}; {self.fix}" if self.fix else text

    @property
    def is_required(self) -> bool:
        """Whether an error makes a result unproven."""
        return bool(self.server.entry) and not self.is_excluded

    def machine_of(self, alert: Alert) -> str:
        """Return the machine that an alert names, or else the only one that its rule selects."""
        rules = (rule for rule in self.rules if rule.name == alert.name and not alert.hosts)
        machines = {source.machine for rule in rules for source in rule.sources}
        return machines.pop() if len(machines) == 1 else alert.machine


class MonitorClientProtocol(Protocol):
    """Sends requests to one server. Both methods raise ``DriverError``."""

    server: MonitoringServer

    def get(self, paths: Mapping[str, str]) -> dict[str, str]:
        """Request these paths in order, in one round trip, and return each body by its key."""

    def send(self, method: str, path: str, document: object = None) -> str:
        """Send a request that changes something."""


class MonitorBackendProtocol(Protocol):
    """Reads one kind of server."""

    def __call__(
        self, client: MonitorClientProtocol, previous: MonitorSnapshot | None, since: float, /
    ) -> MonitorSnapshot:
        """Return the present state, with the history ``since`` a moment. Raises ``DriverError``."""


def path_of(machine: str, name: str) -> str:
    """Return the path of a probe or alert in ``tolerate:`` and ``--accept``."""
    return f"monitors/{machine}/" + re.sub(r"[^\w.:]+", "-", re.sub(r"\w+://", "", name)).strip("-")
