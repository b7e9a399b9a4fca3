"""All that is said beforehand about an outage: its forecast, and what makes it so long."""

from __future__ import annotations

from collections.abc import Mapping

from blackstart.forecast.model import Chain, Forecast, Proposal
from blackstart.model.observed import Record

SCORED, NOT_MADE = "forecast.scored", "forecast.not-made"
"""Steps of a drill's journal: how its forecast did, and why it has none."""


class Expectation(Record):
    """Without a ``forecast``, ``error`` says why. ``unread``: hosts whose past boots could not be
    read, each with the reason."""

    forecast: Forecast | None = None
    chain: Chain | None = None
    proposals: tuple[Proposal, ...] = ()
    unread: Mapping[str, str] = {}
    error: str | None = None
