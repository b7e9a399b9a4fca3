"""Forecasts for tests of what shows them."""

from __future__ import annotations

from blackstart.predict.forecast.expectation import Expectation
from blackstart.predict.forecast.model import (
    Basis,
    Chain,
    Forecast,
    Interval,
    Occasion,
    Proposal,
    Return,
    Step,
)


def between(lower_s: float, upper_s: float) -> Interval:
    return Interval(lower_s=lower_s, likely_s=(lower_s + upper_s) / 2, upper_s=upper_s)


def expectation(*subjects: str, others: tuple[Return, ...] = ()) -> Expectation:
    """Each subject is back ten seconds after the one before; the last waits for a start delay."""
    returns = tuple(
        Return(
            subject=subject,
            basis=Basis.DRILLS,
            source="3 drills",
            gone=between(4, 6),
            back=between(40 + 10 * number, 50 + 10 * number),
        )
        for number, subject in enumerate(subjects)
    )
    steps = (
        Step(part="node/pve1", seconds=20, what="while pve1 boots"),
        Step(part="start/web", seconds=60, what="because web starts after maas (`up=60`)"),
    )
    proposal = Proposal(
        kind="start-delay",
        text="wait 20s after starting maas",
        host="pve1",
        command="qm set 102 --startup order=1,up=20",
        undo="qm set 102 --startup order=1,up=60",
        subject=subjects[-1],
        gain_s=40,
        helps={subjects[-1]: 40},
        caution="keep the delay if later guests need it",
    )
    occasion = Occasion(fault="reboot", target="pve1")
    return Expectation(
        forecast=Forecast(occasion=occasion, counted_from="start", returns=(*returns, *others)),
        chain=Chain(subject=subjects[-1], away_s=80, steps=steps),
        proposals=(proposal, proposal.model_copy(update={"command": "true"})),
    )
