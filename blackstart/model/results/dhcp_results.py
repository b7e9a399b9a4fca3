"""What a drill reports about each DHCP server, besides its verdicts."""

from blackstart.model.values.observed import Record

OFFERED_DNS = "offered-dns-works"
"""The invariant on the name servers and search domains that a DHCP server offers."""
OFFERED_ROUTES = "offered-routes-work"
"""The invariant on the router, subnet mask and static routes that a DHCP server offers."""


class LeaseExpiry(Record):
    """When leases end while their server is down, in Unix time.

    Attributes:
        first_at: When the first known lease ends or, without a ``client``, the earliest time at
            which any can end.
        last_at: When the last one ends at the latest.
    """

    first_at: float
    last_at: float
    client: str = ""


class DhcpServerResult(Record):
    """One declared DHCP server in a drill.

    Attributes:
        was_restarted: Whether the fault restarted the server or its host.
        renewed: The clients that renewed their leases in follow-up faults.
        renewal_hint: How to make a client renew, if none did and a consent would change that.
        warnings: The changes to its offer that work.
        expiry: When its leases end, if it still made no offer at the end of the drill.
    """

    server: str
    lease_s: int | None = None
    was_restarted: bool = False
    renewed: tuple[str, ...] = ()
    renewal_hint: str = ""
    warnings: tuple[str, ...] = ()
    expiry: LeaseExpiry | None = None
