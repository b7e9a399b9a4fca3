"""Apply the ``came-back`` invariant to a single host."""

from blackstart.drills.invariants.came_back import judge_hosts


def judge_host(inventory, host, record, today, *, twin=False):
    """Return a host's judgements and the table that compares its states."""
    (result,) = judge_hosts(inventory, {host: record}, today, twin=twin)
    return result
