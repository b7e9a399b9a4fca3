"""Restore guests beside the running site, start them, and destroy them.

The copies of one turn of a plan are restored on one host, on a network without a way out, and
started in the order of the plan. Each start is refused unless the copy is whole and has nothing of
the running site. The undo destroys only what has our mark.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from blackstart.drivers.base import Site
from blackstart.drivers.time import wait_for
from blackstart.errors import TimedOut
from blackstart.faults.base import Plan, Proof
from blackstart.faults.on_host import CHANGE_TIMEOUT_S, LOOK_TIMEOUT_S, HostFault
from blackstart.faults.registry import changes_of
from blackstart.model.steps import Change
from blackstart.rehearsal.model import Copy, Turn
from blackstart.rehearsal.steps import (
    RESTORE_BOUND_S,
    IsolateNetwork,
    RestoreCopy,
    StartCopy,
    why_not_there,
)

RESTORE_POLL_S = 2.0
START_S = round(CHANGE_TIMEOUT_S) - 10
"""For the start of one copy: a start that hangs must not end the others' turn."""


@dataclass(frozen=True)
class Rehearsal(HostFault):
    """Restore the copies of a turn on their host; ``run`` is part of their mark and network."""

    target: str
    turn: Turn
    run: str = field(default_factory=lambda: secrets.token_hex(4))
    name: str = field(default="rehearsal", init=False)

    @property
    def bridge(self) -> str:
        """The network of its copies."""
        return f"bsr{self.run}"

    def mark_of(self, copy: Copy) -> str:
        """What its configuration says from its restore on."""
        return f"blackstart-copy-{self.run}-{copy.vmid}"

    def changes(self, site: Site) -> tuple[Change, ...]:
        """The network, every restore, then every start."""
        bridge = self.bridge
        ids = tuple(copy.vmid for copy in self.turn.copies)
        restored: list[Change] = [IsolateNetwork(bridge=bridge, copies=ids, mtu=self.turn.mtu)]
        started: list[Change] = []
        for copy in self.turn.copies:
            point, mark, tool = copy.point, self.mark_of(copy), copy.tool
            restored.append(
                RestoreCopy(
                    tool=tool,
                    vmid=copy.vmid,
                    mark=mark,
                    archive=point.archive,
                    store=copy.store,
                    bridge=bridge,
                    cards=point.cards,
                )
            )
            started.append(
                StartCopy(
                    tool=tool,
                    vmid=copy.vmid,
                    mark=mark,
                    bridge=bridge,
                    left_out=point.left_out,
                    within_s=START_S,
                )
            )
        return (*restored, *started)

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """Nothing: the running site must not notice."""
        return ()

    def prior(self, site: Site) -> Mapping[str, Any]:
        """Nothing: each copy has a mark of its own."""
        return {}

    def inject(self, site: Site, plan: Plan) -> None:
        """Restore all at once, wait for all, and start them in order; each step is guarded.

        A backup that cannot be restored keeps no other copy from its start. Raises ``Rejected``
        with the reason for which a copy was not started.
        """
        steps = changes_of(plan)
        for change in steps:
            if isinstance(change, StartCopy):
                self._wait(site, steps)
                if self._failed(site, change):
                    continue
            self.apply(site, plan, change)

    def _failed(self, site: Site, copy: StartCopy) -> bool:
        """Whether its restore or its start failed, and the reason is known."""
        line = why_not_there(copy.mark)
        return site.runner.run(self.target, line, timeout_s=LOOK_TIMEOUT_S).ok

    def _wait(self, site: Site, steps: tuple[Change, ...]) -> None:
        """Until nothing is being restored. Raises ``TimedOut`` after 12 hours."""
        waiting = [step for step in steps if isinstance(step, RestoreCopy)]

        def ended() -> bool | None:
            while waiting:
                if site.runner.run(
                    self.target, waiting[0].under_way(), timeout_s=LOOK_TIMEOUT_S
                ).ok:
                    return None
                del waiting[0]
            return True

        if wait_for(site.clock, ended, bound_s=RESTORE_BOUND_S, poll_s=RESTORE_POLL_S) is None:
            raise TimedOut(f"{self.target}: timed out while restoring the copy {waiting[0].vmid}")

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Copies run, or failed for a known reason; each is judged, also one that ended."""
        steps = changes_of(plan)
        started = [step for step in steps if isinstance(step, StartCopy)]
        off = [
            step
            for step in started
            if not site.runner.run(self.target, step.active(), timeout_s=LOOK_TIMEOUT_S).ok
        ]
        lost = [str(step.vmid) for step in off if not self._failed(site, step)]
        running = len(started) - len(off)
        if not started or (lost and not running):
            problem = f"copies not running: {', '.join(lost)}" if lost else "no copy was started"
            return Proof(False, f"{self.target}: {problem}")
        others = f"; not running: {', '.join(str(step.vmid) for step in off)}" if off else ""
        copies = "1 copy is" if running == 1 else f"{running} copies are"
        return Proof(True, f"{self.target}: {copies} running, isolated from the site{others}")


def rehearse(turn: Turn) -> Rehearsal:
    """Restore and start the copies of one turn of a plan on its host."""
    return Rehearsal(turn.host, turn)
