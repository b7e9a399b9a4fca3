"""Estimate how long a fault stalls its clients, which is longer than its nominal duration."""

from blackstart.pace import paced

CONFIRMATION_S = paced(10.0)
"""The time that a fault stays active for its two confirmations and its undo."""
TCP_RETRY_S = 0.2, 120.0
"""The first and the longest retransmission interval on a LAN (``TCP_RTO_MIN``, ``TCP_RTO_MAX``)."""
RECONNECT_S = 3.0, 180.0
"""The first interval between an NFS client's reconnections, and by default the longest."""
TIMER_SLACK = 1.07
"""The factor by which the kernel's coarse timers and the round trips lengthen these intervals."""
_RETRIES = {"nas-block": TCP_RETRY_S, "nas-cut-off": TCP_RETRY_S, "nas-stop": RECONNECT_S}


def client_stall_s(fault: str, duration_s: float) -> float:
    """Return how long a request waits that a client sends when a fault begins.

    The client doubles its interval after each attempt, and succeeds at the first one after the
    undo.
    """
    active_s = duration_s + CONFIRMATION_S
    if fault not in _RETRIES:
        return active_s
    (interval_s, longest_s), waited_s = _RETRIES[fault], 0.0
    while waited_s < active_s:
        waited_s += interval_s
        interval_s = min(2 * interval_s, longest_s)
    return waited_s * TIMER_SLACK
