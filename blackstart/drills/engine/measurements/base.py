"""The hooks of a measurement, in the order in which a drill calls them."""

from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from typing import ClassVar

from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.engine.context import DrillComponent, FaultEnding
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement


@dataclass(frozen=True, slots=True)
class Recovery:
    """The limits and the state of a recovery, after the wait for the hosts."""

    counted_from: float
    """When the budgets began."""
    deadline: float
    """When the drill's budget ends. ``machine_deadlines`` has that of each node and guest."""
    machine_deadlines: Mapping[str, float]
    has_losses: bool
    """Whether a probed subject or a part of a host has not returned."""


class Measurement(DrillComponent):
    """Something that observes every drill. Override only the hooks that you need.

    Each drill has its own instance. ``memory.py`` is a short example.
    ``drill.plan.target`` names a node or a guest, or the site if the fault ``takes_all_down``.
    An exception in a hook ends the drill, which then cannot pass; an active fault is still
    reverted. No hook is called between the end of the hold, or an abort, and the undo.
    """

    judged_endings: ClassVar[tuple[FaultEnding, ...]] = (FaultEnding.COMPLETED,)
    """The endings after which ``judge`` is called."""
    is_judged_first: ClassVar[bool] = False
    """Whether its judgements precede the invariants', because they may name the cause."""

    # -- before the fault: each of these may raise Refusal ---------------------------

    def on_planned(self) -> None:
        """Say what will be measured, before the guards run. Change nothing."""

    def on_approved(self) -> None:
        """Do the same after the guards have passed. ``--plan`` then skips to ``close``."""

    def before_baselines(self) -> None:
        """Prepare, before the hosts' states are read, unless the gate has just read them."""

    def after_baselines(self) -> None:
        """Prepare, after the hosts' states are read and before the probes start."""

    def require_steady_state(self) -> None:
        """Wait until the subject of the measurement works, while the probes run."""

    def start(self) -> None:
        """Start measuring. The site is steady, and the undo is not on disk yet."""

    # -- during the fault: these count as part of its duration, so keep them short ---

    def on_injecting(self) -> None:
        """React just before the injection."""

    def on_injected(self) -> None:
        """React just after the injection."""

    def on_fault_active(self) -> None:
        """React to the proof that the fault has taken effect."""

    def abort_reason(self) -> DrillAborted | None:
        """Return an error to end the fault early. Sleeps poll this from *arm* to the undo."""
        return None

    def on_hold_end(self) -> None:
        """Take a last reading under the fault. This is skipped if the fault ends early."""

    # -- after the undo was sent -----------------------------------------------------

    def during_revert(self) -> None:
        """Watch the site. The wait for the undo's proof polls this, and survives its errors."""

    def on_reverted(self) -> None:
        """React to the end of the revert, before the wait for the probes."""

    def on_probe_wait_end(self) -> None:
        """Stop sampling, as the probes do now. Hosts may still be recovering; see ``wait``."""

    def wait(self, recovery: Recovery) -> None:
        """Take the readings after the recovery here. It is skipped unless ``awaits_recovery``."""

    def add_evidence(self, evidence: DrillEvidence) -> DrillEvidence:
        """Return the evidence with anything that invariants need from this measurement."""
        return evidence

    def judge(self, evidence: DrillEvidence) -> Iterable[Judgement]:
        """Return the results. Each one that is not a pass keeps the drill from passing."""
        return ()

    def on_judged(self) -> None:
        """Act on the result. Everything has been judged, so a repair cannot hide a failure."""

    def close(self) -> None:
        """Stop, and release everything. Every drill calls this once, however it ends."""


def close_all(measurements: list[Measurement]) -> None:
    """Close the measurements in reverse order, and empty the list. No error skips another."""
    with ExitStack() as stack:
        while measurements:
            stack.callback(_close, measurements.pop(0))


def _close(measurement: Measurement) -> None:
    try:
        measurement.close()
    except Exception as error:
        measurement.log.record_lost_output(error)
