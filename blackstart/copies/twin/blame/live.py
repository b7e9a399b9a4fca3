"""The evidence that comes from the real host, which is only read."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from blackstart.copies.twin.blame import history
from blackstart.copies.twin.blame.missing_resources import remote_mounts
from blackstart.copies.twin.blame.services import services_behind
from blackstart.copies.twin.blame.usage import HostResourcesInUse, read_usage, resolve
from blackstart.copies.twin.loss import TwinRegression
from blackstart.drivers.base import CommandRunner
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.model import HostState

Resolver = Callable[[Collection[str]], Mapping[str, Sequence[str]]]


@dataclass(frozen=True, slots=True)
class LiveHostFacts:
    """What is known about the real host, apart from its state.

    Attributes:
        resolve: Looks names up there. Without it, every name is assumed to resolve.
        record: The file with the results of its earlier twins.
    """

    usage: HostResourcesInUse = field(default_factory=HostResourcesInUse)
    resolve: Resolver | None = None
    record: Path | None = None

    @classmethod
    def read(
        cls, runner: CommandRunner, name: str, state: HostState, records: Path
    ) -> LiveHostFacts:
        """Read a host that stays reachable while its twin runs."""
        usage = read_usage(runner, name, remote_mounts(state))
        return cls(usage, partial(resolve, runner, name), records / f"{name}.services")

    def harmless(self) -> history.Harmless:
        """Return what each service has come back without."""
        return history.load(self.record) if self.record else {}

    def remember(self, losses: Sequence[TwinRegression], last: RecoveryAssessment | None) -> None:
        """Record the services that had no loss in any boot of a twin, not even a tolerated one."""
        # A loss without a problem, such as a stuck boot, may have hidden those of services.
        is_complete = all(it.problem or (it.lack and it.lack.minor) for it in losses)
        if not (self.record and self.usage.held and last and is_complete):
            return
        problems = [it for loss in losses for it in (loss.problem, *loss.consequences) if it]
        problems += (it for it, _ in last.tolerated)
        lost = (services_behind(it, last.before, self.usage.sockets) for it in problems)
        history.save(self.record, self.usage, {it.holder for group in lost for it in group})
