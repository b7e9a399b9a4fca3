"""Faults that are changes on one host: planned, guarded by a dead-man, undone by data.

A family defines its changes and how it proves their effect; the rest is common.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any

from blackstart.drivers.base import Site
from blackstart.errors import Rejected
from blackstart.faults.base import Plan, Proof, Reversibility, by_hand
from blackstart.faults.planned_undo import PlannedUndo
from blackstart.faults.registry import changes_of
from blackstart.model.changes import undo_of
from blackstart.model.deadman import FIRED
from blackstart.model.steps import Change
from blackstart.pace import paced

CHANGE_TIMEOUT_S = paced(60.0)
LOOK_TIMEOUT_S = paced(15.0)


class HostFault(PlannedUndo, ABC):
    """A fault on the host ``host`` (the target itself, unless a family says otherwise)."""

    target: str
    name: str
    reversibility: Reversibility = Reversibility.REVERSIBLE

    @abstractmethod
    def changes(self, site: Site) -> tuple[Change, ...]:
        """The changes on the host. May ask the host. Raises ``DriverError``."""

    @abstractmethod
    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """The names of everything that is expected to go down."""

    @abstractmethod
    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Whether the fault had an effect."""

    def host(self, site: Site) -> str:
        """Where the changes are made."""
        return self.target

    def prior(self, site: Site) -> Mapping[str, Any]:
        """The earlier state that ``prove_active`` needs. Raises ``DriverError``."""
        return {}

    def succeeds(self, site: Site, question: str) -> bool:
        """Whether a line that changes nothing exits with 0 on the host. Raises ``DriverError``."""
        return site.runner.run(self.host(site), question, timeout_s=LOOK_TIMEOUT_S).ok

    def read(self, site: Site, question: str) -> str:
        """What such a line prints. Raises ``DriverError``; ``Rejected`` when it fails."""
        host = self.host(site)
        result = site.runner.run(host, question, timeout_s=LOOK_TIMEOUT_S)
        if not result.ok:
            reason = result.stderr.strip()
            raise Rejected(f"{host}: {question!r} exited {result.exit_code}: {reason}")
        return result.stdout

    def plan(self, site: Site) -> Plan:
        """Ask the host whether every change is possible; changes nothing.

        Raises ``Rejected`` when one is not, because its undo would not restore the present state.
        """
        host, changes = self.host(site), self.changes(site)
        for change in changes:
            if not self.succeeds(site, change.possible()):
                raise Rejected(
                    f"{self.name} cannot be injected on {host} in its current state; this test "
                    f"failed: {change.possible()}"
                )
        undo = undo_of(changes)
        return Plan(
            fault=self.name,
            target=self.target,
            reversibility=self.reversibility,
            blast_radius=self.blast_radius(site),
            rescue=tuple(
                by_hand(site.inventory, action.on(host), action.by_hand()) for action in undo
            ),
            parameters={"changes": [change.model_dump() for change in changes]},
            prior=self.prior(site),
            undo=undo,
            undo_host=host,
            needs_out_of_band=host in site.inventory.nodes
            and any(change.cuts_network() for change in changes),
        )

    def inject(self, site: Site, plan: Plan) -> None:
        """Make every change, each only with an armed dead-man.

        Raises ``Rejected`` when a command failed or the dead-man has fired.
        """
        for change in changes_of(plan):
            self.apply(site, plan, change)

    def apply(self, site: Site, plan: Plan, change: Change) -> None:
        """Make one change; otherwise as ``inject``."""
        if plan.deadman is None:
            raise Rejected(
                f"{self.name} on {self.target} was not injected: no dead-man timer is armed"
            )
        command = plan.deadman.guarding(change.command())
        result = site.runner.run(plan.deadman.host, command, timeout_s=CHANGE_TIMEOUT_S)
        if result.exit_code == FIRED:
            raise Rejected(f"{plan.deadman.host}: the dead-man timer has fired too early")
        if not result.ok:
            reason = result.stderr.strip() or f"exit {result.exit_code}"
            raise Rejected(f"{plan.deadman.host}: {change.kind} failed: {reason}")

    make = apply
    """The earlier name of ``apply``, which an owner's subclass may call or override."""

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        if "make" in vars(cls) and "apply" not in vars(cls):
            cls.apply = cls.make  # type: ignore[method-assign]
