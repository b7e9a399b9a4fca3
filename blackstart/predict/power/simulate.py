"""Simulate one outage sequence on a virtual clock, and report which machines stay off and why."""

from collections.abc import Sequence
from itertools import zip_longest

from blackstart.model.outages.power_history import (
    PowerEvent,
    PowerSequenceResult,
    PowerStateChange,
    check_history,
)
from blackstart.predict.power.fixes import PowerFixFinder
from blackstart.predict.power.rules import DECIDED, PowerSimulationResult, run
from blackstart.predict.power.topology import PowerSetup
from blackstart.predict.power.unknowns import (
    PowerSimulationVariant,
    PowerVariantGenerator,
    find_unproven_machines,
)

USUAL_PHASE = 0.5


def play(
    setup: PowerSetup, history: tuple[PowerEvent, ...], phase: float = USUAL_PHASE
) -> PowerSequenceResult:
    """Simulate a sequence of power events until nothing changes any more; return the outcome.

    ``phase`` stands for the unknown moments at which the UPS monitors poll: with 0 every shutdown
    starts as early as possible, and with 1 as late as possible.

    A step may wait for a condition: ``while_stopping`` (the machine has begun to shut down and has
    not restarted) or ``once_dark`` (the outlets of some UPS are off). If the condition already
    holds, the step's delay counts from the previous step; otherwise from when it next holds.

    Raises ``ValueError`` for a site without a UPS, for steps in an impossible order, and for a step
    whose condition never holds.
    """
    check_history(history)
    if not 0 <= phase <= 1:
        raise ValueError(f"the polling phase must be between 0 and 1, not {phase}")
    if not setup.supplies:
        raise ValueError("this site has no UPS; declare one in the inventory")
    for number, step in enumerate(history, start=1):
        if step.while_stopping not in {None, *setup.machines}:
            raise ValueError(f"step {number} ({step}) names a machine that this site does not have")
    possible = PowerVariantGenerator(setup)
    return simulate_sequence(possible, possible.variants(), history, phase)


def simulate_sequence(
    possible: PowerVariantGenerator,
    variants: Sequence[PowerSimulationVariant],
    history: Sequence[PowerEvent],
    phase: float,
) -> PowerSequenceResult:
    """Simulate a sequence of power events like ``play``, reusing precomputed setup variants."""
    usual = run(possible.usual, history, phase)
    others = [(it, run(it.plan, history, phase)) for it in variants]
    if usual.stalled and all(other.stalled for _, other in others):
        step = history[usual.stalled - 1]
        never = f"{step.while_stopping} never starts to shut down"
        raise ValueError(
            f"step {usual.stalled} ({step}) never happens: "
            f"{'the outlets never go off' if step.once_dark else never} after the step before it"
        )
    names = list(possible.setup.machines)
    unproven = find_unproven_machines(names, usual, others).missing_inputs_by_machine()
    proven = [it for it in names if it not in unproven]
    remedies = PowerFixFinder(possible, [history], phase)
    return PowerSequenceResult(
        changes=agreed_state_changes(possible, usual, [other for _, other in others]),
        lost=remedies.causes_and_fixes(usual.lost, proven, lost=True),
        hard_cut=remedies.causes_and_fixes(usual.hard_cut, proven, lost=False),
        unproven=unproven,
    )


def agreed_state_changes(
    possible: PowerVariantGenerator,
    usual: PowerSimulationResult,
    others: Sequence[PowerSimulationResult],
) -> tuple[PowerStateChange, ...]:
    """Return the state changes of each machine and UPS on which all simulation runs agree.

    From the first point at which the runs differ, its state is ``unknown``.
    """
    hidden = possible.machines.keys() - possible.setup.machines.keys()
    runs: list[dict[str, list[tuple[float, int, str]]]] = []
    for played in (usual, *others):
        runs.append({})
        for number, (at_s, who, state) in enumerate(played.log):
            if state != DECIDED and who not in hidden:
                runs[-1].setdefault(who, []).append((round(at_s, 3), number, state))
    changes: list[tuple[float, int, str, str]] = []
    for who in dict.fromkeys(who for rows in runs for who in rows):
        for entries in zip_longest(*(rows.get(who, ()) for rows in runs)):
            if all(entries) and len({it[::2] for it in entries}) == 1:
                at_s, number, state = entries[0]
                changes.append((at_s, number, state, who))
            else:
                changes.append((min(it[0] for it in entries if it), len(usual.log), "unknown", who))
                break
    return tuple(
        PowerStateChange(at_s=at_s, who=who, state=state) for at_s, _, state, who in sorted(changes)
    )
