"""The base class of faults that make changes on one host, protected by a dead-man timer.

A subclass defines its changes and how to confirm their effect. Planning, injecting and undoing are
shared.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    manual_command,
)
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.changes import undo_of
from blackstart.model.faults.deadman import FIRED, NOT_RENEWED, DeadManTimer
from blackstart.model.faults.steps import FaultStep
from blackstart.pace import paced
from blackstart.runtime.signals import deferring_signals
lazy from blackstart.drills.faults.registry import changes_of

CHANGE_TIMEOUT_S = paced(60.0)
LOOK_TIMEOUT_S = paced(15.0)


def require_deadman(plan: FaultPlan) -> DeadManTimer:
    """Return the plan's dead-man timer. Raises ``Rejected`` if none is armed."""
    if plan.deadman is None:
        raise Rejected(
            f"{plan.fault} on {plan.target} was not injected: no dead-man timer is armed"
        )
    return plan.deadman


def run_guarded(
    site: SiteDrivers,
    plan: FaultPlan,
    command: str,
    what: str,
    *,
    timeout_s: float = CHANGE_TIMEOUT_S,
) -> str:
    """Run a fault's command only while its dead-man timer is armed, and return the output.

    Raises ``Rejected`` if the timer has fired, or the command, called ``what``, fails.
    """
    deadman = require_deadman(plan)
    host = deadman.host
    # An interrupted command would continue on the host, and could take effect after the undo.
    with deferring_signals(only_first=True):
        result = site.runner.run(host, deadman.guarding(command), timeout_s=timeout_s)
    if result.exit_code == FIRED:
        raise Rejected(f"{host}: the dead-man timer has fired too early")
    if result.exit_code == NOT_RENEWED:
        raise Rejected(deadman.describe_unwritten_lease())
    if not result.ok:
        reason = result.describe_failure()
        raise Rejected(f"{host}: {what} failed: {reason}")
    return result.stdout


class HostFault(UndoStepReverter, ABC):
    """A fault made of changes on one host, which is the target unless ``host`` is overridden."""

    target: str
    name: str
    reversibility: FaultReversibility = FaultReversibility.REVERSIBLE

    @abstractmethod
    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the changes to make; this may query the host. Raises ``DriverError``."""

    @abstractmethod
    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return the names of everything that is expected to go down."""

    @abstractmethod
    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the fault took effect."""

    def host(self, site: SiteDrivers) -> str:
        """Return the host on which the changes are made."""
        return self.target

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record the state that ``prove_active`` compares with. Raises ``DriverError``."""
        return {}

    def command_succeeds(self, site: SiteDrivers, question: str) -> bool:
        """Run a read-only command on the host and return whether it exits with 0.

        Raises ``DriverError``.
        """
        return site.runner.run(self.host(site), question, timeout_s=LOOK_TIMEOUT_S).ok

    def read(self, site: SiteDrivers, question: str) -> str:
        """Run a read-only command on the host and return its output.

        Raises ``Rejected`` if the command fails, or another ``DriverError``.
        """
        host = self.host(site)
        result = site.runner.run(host, question, timeout_s=LOOK_TIMEOUT_S)
        if not result.ok:
            raise Rejected(f"{host}: {question!r} failed: {result.describe_failure()}")
        return result.stdout

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Check that every change is possible and return the plan, without changing anything.

        Raises ``Rejected`` if one is not, because its undo would not restore the current state.
        """
        return self.plan_changes(site, self.changes(site))

    def plan_changes(self, site: SiteDrivers, changes: tuple[FaultStep, ...]) -> FaultPlan:
        """Return the plan for these changes. Raises ``Rejected`` if one is not possible."""
        host = self.host(site)
        for change in changes:
            if not self.command_succeeds(site, change.possible()):
                raise Rejected(
                    f"{self.name} cannot be injected on {host} in its current state; this test "
                    f"failed: {change.possible()}"
                )
        undo = undo_of(changes)
        return FaultPlan(
            fault=self.name,
            target=self.target,
            reversibility=self.reversibility,
            blast_radius=self.blast_radius(site),
            manual_undo_commands=tuple(
                manual_command(site.inventory, action.on(host), action.by_hand()) for action in undo
            ),
            parameters={"changes": [change.model_dump() for change in changes]},
            state_before=self.read_prior_state(site),
            undo=undo,
            undo_host=host,
            needs_out_of_band=host in site.inventory.nodes
            and any(change.cuts_network() for change in changes),
        )

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Apply every change of the plan, each only while the dead-man timer is armed.

        Raises ``Rejected`` if a command fails or the timer has fired.
        """
        for change in changes_of(plan):
            self.apply(site, plan, change)

    def apply(self, site: SiteDrivers, plan: FaultPlan, change: FaultStep) -> None:
        """Apply one change. Raises ``Rejected`` if it fails or the dead-man timer has fired."""
        run_guarded(site, plan, change.command(), change.kind)
