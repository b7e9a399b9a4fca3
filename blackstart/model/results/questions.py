"""The questions that an owner asks after an outage, and the items that answer them."""

from enum import StrEnum

from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.observed import Record


class VerdictCategory(StrEnum):
    """A row at the top of a verdict; the order is that of the output."""

    GUESTS = "guests"
    DNS = "dns"
    CONTAINERS = "containers"
    ADDRESSES = "addresses"
    MOUNTS = "mounts"
    CLUSTERS = "clusters"
    OTHER = "other"
    OFFLINE = "offline"
    MONITORS = "monitors"
    DATA = "data"
    REQUESTS = "requests"


TITLES = {
    VerdictCategory.GUESTS: "guests boot",
    VerdictCategory.DNS: "DNS resolves",
    VerdictCategory.CONTAINERS: "containers redeploy",
    VerdictCategory.ADDRESSES: "addresses stay",
    VerdictCategory.MOUNTS: "mounts respond",
    VerdictCategory.CLUSTERS: "clusters recover",
    VerdictCategory.OTHER: "other services",
    VerdictCategory.OFFLINE: "works offline",
    VerdictCategory.MONITORS: "monitors agree",
    VerdictCategory.DATA: "data survives",
    VerdictCategory.REQUESTS: "requests succeed",
}
ROW_INVARIANTS = {
    "guests-boot": VerdictCategory.GUESTS,
    "names-resolve": VerdictCategory.DNS,
    "containers-run": VerdictCategory.CONTAINERS,
    "addresses-stable": VerdictCategory.ADDRESSES,
}
"""The invariants that judge a whole row: its declared targets, and the hosts' compared items."""
RESOLVER = "resolver "
"""With the name of a machine, the item for a DNS server that is known through its clients."""
NOT_WORKING_BEFORE = "not working before"
"""The label of a row's prior failures."""
ON_HOST = "on "
"""The start of the target of their results for a host's compared items."""


def repeats_comparison(judgement: Judgement) -> bool:
    """Return whether a result only sums up a row's items, whose causes ``came-back`` reports."""
    return judgement.name in ROW_INVARIANTS and judgement.target.startswith(ON_HOST)


def is_symptom(judgement: Judgement) -> bool:
    """Return whether another result of the same drill reports the cause of this one."""
    return repeats_comparison(judgement) or bool(judgement.caused_by)


class UnrecoveredItem(Record):
    """An item of a host that was not seen to come back.

    Attributes:
        name: The item; empty if all items of its kind could not be read.
        verdict: ``pass`` if the loss is tolerated, accepted or deliberate.
        guest: The guest that contains the item, if it was read through its hypervisor.
    """

    question: VerdictCategory
    name: str
    verdict: Verdict
    guest: str = ""


class PriorFailure(Record):
    """An item of a host that did not work before the fault. It does not affect a verdict.

    Attributes:
        guest: The guest that contains the item, if it was read through its hypervisor.
        is_counted: Whether it is among the compared items, like a running but unhealthy container.
    """

    question: VerdictCategory
    name: str
    guest: str = ""
    is_counted: bool = False
