"""The lease time that a DHCP outage must exceed."""

from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.durations import format_duration

MAX_LEASE_S = 3600


def lease_to_outlast_s(facts: SiteFacts, host: str) -> int:
    """Return the longest default lease time of the DHCP server on a host, in seconds.

    Raises ``ValueError`` if it is unknown, or longer than any drill blocks DHCP.
    """
    if host not in facts.dhcp:
        raise ValueError(f"the DHCP server in {host} was not inspected")
    lease = facts.dhcp[host].lease_s
    if lease.value is None:
        raise ValueError(f"{lease.source}: {lease.error or 'no answer'}")
    if lease.value > MAX_LEASE_S:
        raise ValueError(
            f"a DHCP lease lasts {format_duration(lease.value)} ({lease.source}), but a drill "
            f"blocks DHCP for at most {format_duration(MAX_LEASE_S)}"
        )
    return lease.value
