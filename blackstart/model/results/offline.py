"""What a drill found while a host had no internet."""

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import Record

INVARIANT = "works-offline"


class OfflineLoss(Record):
    """A local service or name that did not work during the cut.

    Attributes:
        verdict: ``pass`` if the loss is tolerated.
        services: The host and the name of each affected unit, container or probed subject.
    """

    label: str
    verdict: Verdict
    services: tuple[tuple[str, str], ...] = ()


class OfflineResult(Record):
    """The number of compared items, the ``losses`` among them, and the outbound work that ended."""

    compared: int = 0
    losses: tuple[OfflineLoss, ...] = ()
    expected: tuple[str, ...] = ()
