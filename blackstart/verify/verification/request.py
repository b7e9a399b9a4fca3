"""What a run of ``verify`` is asked to do."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from blackstart.model.hosts.races import RaceTestResult
from blackstart.model.outages.operation import PlannedOperation
from blackstart.model.results.finding import Finding
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.model import HostState
from blackstart.verify.verification.checks import VerifyTarget
from blackstart.verify.verification.maintenance import nodes_that_boot


@dataclass(frozen=True, slots=True)
class TwinResults:
    """The result of ``--twin``: findings, a line for each host, and the same for JSON."""

    findings: tuple[Finding, ...] = ()
    lines: tuple[str, ...] = ()
    document: dict[str, Any] = field(default_factory=dict)
    booted: bool = False
    screenshots: dict[str, Path] = field(default_factory=dict)
    races: tuple[RaceTestResult, ...] = ()

    @property
    def booted_hosts(self) -> frozenset[str]:
        """The hosts whose twin was booted."""
        twins = self.document.get("twins", {})
        return frozenset(host for host, twin in twins.items() if twin.get("boots"))


@dataclass(frozen=True, slots=True)
class CheckedSite:
    """What twins take from the checks. ``inventory`` includes the guests that those have found."""

    inventory: Inventory
    states: Mapping[str, HostState] = field(default_factory=dict)
    findings: tuple[Finding, ...] = ()


BootTwins = Callable[
    [Inventory, PlannedOperation | None, Collection[str], str, Callable[[], CheckedSite]],
    TwinResults,
]


@dataclass(frozen=True, slots=True)
class VerifyRequest:
    """The site and the options of one run.

    Attributes:
        before: The value of ``--before``, as ``after`` is that of ``--after``.
        upgrade_stage: ``BEFORE`` or ``AFTER`` for an upgrade.
        is_unattended: Whether the watch runs it, so that ``before`` announces no real reboot.
        boot_twins: Takes the inventory, the operation, the local hosts, this run's command, and a
            function that runs the checks, which it may call before the twins boot.
        tries_change: Whether the twins are changed, so that the decision is not the site's.
        waited: The findings from waiting for a reboot.
        accepted: The values of ``--accept``.
    """

    target: VerifyTarget
    checks: Path
    drills: Path
    act: PlannedOperation | None = None
    before: str | None = None
    after: str | None = None
    upgrade_stage: str = ""
    engine: str | None = None
    only_own: bool = False
    everything: bool = False
    keeps_state: bool = True
    is_unattended: bool = False
    boot_twins: BootTwins = lambda *_: TwinResults()
    twin_arguments: tuple[str, ...] = ()
    tries_change: bool = False
    waited: tuple[Finding, ...] = ()
    accepted: tuple[str, ...] = ()

    @property
    def rebooted_nodes(self) -> tuple[str, ...]:
        """The nodes of ``--after reboot`` or ``--after cold-start``."""
        return nodes_that_boot(self.act, self.target.inventory) if self.after and self.act else ()

    @property
    def returned_nodes(self) -> tuple[str, ...]:
        """The ``rebooted_nodes`` that have accepted a login in a new boot."""
        missing = {finding.target for finding in self.waited}
        return tuple(node for node in self.rebooted_nodes if node not in missing)

    @property
    def planned_act(self) -> PlannedOperation | None:
        """The operation that the owner is about to begin, so that its preconditions matter."""
        is_real = self.before and not (self.is_unattended or self.tries_change)
        return self.act if is_real else None

    @property
    def planned_nodes(self) -> tuple[str, ...]:
        """The nodes that the owner is about to reboot or switch off."""
        return nodes_that_boot(self.planned_act, self.target.inventory) if self.planned_act else ()
