"""The questions that an owner asks after an outage, and the items that answer them."""

from __future__ import annotations

from enum import StrEnum

from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.observed import Record


class Question(StrEnum):
    """A row at the top of a verdict; the order is that of the output."""

    GUESTS = "guests"
    DNS = "dns"
    CONTAINERS = "containers"
    ADDRESSES = "addresses"
    MOUNTS = "mounts"
    CLUSTERS = "clusters"
    OTHER = "other"
    MONITORS = "monitors"


TITLES = {
    Question.GUESTS: "guests boot",
    Question.DNS: "DNS resolves",
    Question.CONTAINERS: "containers redeploy",
    Question.ADDRESSES: "addresses stay",
    Question.MOUNTS: "mounts respond",
    Question.CLUSTERS: "clusters recover",
    Question.OTHER: "other services",
    Question.MONITORS: "monitors agree",
}
ROW_INVARIANTS = {
    "guests-boot": Question.GUESTS,
    "names-resolve": Question.DNS,
    "containers-run": Question.CONTAINERS,
    "addresses-stable": Question.ADDRESSES,
}
"""The invariants that judge a whole row: its declared targets, and the hosts' compared items."""
RESOLVER = "resolver "
"""With the name of a machine, the item for a DNS server that is known through its clients."""
ON_HOST = "on "
"""The start of the target of their results for a host's compared items."""


def repeats_comparison(judgement: Judgement) -> bool:
    """Return whether a result only sums up a row's items, whose causes ``came-back`` reports."""
    return judgement.name in ROW_INVARIANTS and judgement.target.startswith(ON_HOST)


class Missing(Record):
    """An item of a host that was not seen to come back.

    Attributes:
        name: The item; empty if all items of its kind could not be read.
        verdict: ``pass`` if the loss is tolerated, accepted or deliberate.
        guest: The guest that contains the item, if it was read through its hypervisor.
    """

    question: Question
    name: str
    verdict: Verdict
    guest: str = ""
