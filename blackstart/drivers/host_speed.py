"""Measure how slow each host is, as a factor for its timeouts.

Reads consist mostly of short processes, so the measure is the time that a host takes to start one.
The host times this itself, which leaves out the network. No mount or service is involved, so a hung
one cannot earn itself a longer timeout.

Hosts are measured when blackstart connects, so one that becomes slow only during the run needs
``BLACKSTART_SLOWNESS``.
"""

import re
from collections.abc import Collection, Mapping
from functools import partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.timeouts import gather
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.values.text import join_first
from blackstart.pace import MAX_HOST_FACTOR, may_adapt_timeouts, paced, timeout_factor

USUAL_START_MS = 2
"""The time to start a shell for which the normal timeouts suffice; an idle server takes half."""
MIN_STARTS = 30
MAX_DURATION_MS = 1000
TIMEOUT_S = 15.0
_MAX_NAMES = 3
# The loop goes on while the host seems slow, so that a single stall is averaged out.
_SCRIPT = f"""\
clock() {{ read -r up rest </proc/uptime || exit; now=${{up%.*}}${{up#*.}}0; }}
clock; began=$now starts=0
while sh -c :; do
    clock; starts=$((starts + 1)) ms=$((now - began))
    [ $ms -lt {MAX_DURATION_MS} ] || break
    [ $starts -lt {MIN_STARTS} ] || [ $ms -ge $((starts * {2 * USUAL_START_MS})) ] || break
done
echo "$starts starts in $ms ms"
"""
_RESULT = re.compile(r"^([1-9]\d*) starts in (\d+) ms$", re.MULTILINE)


def measure_hosts(
    runner: CommandRunner, hosts: Collection[str], *, is_rack: bool = False
) -> dict[str, int]:
    """Return the factor for each host's timeouts. It is never below a factor that applies now."""
    if not may_adapt_timeouts(is_rack=is_rack):
        return {}
    results = gather(
        {host: partial(_measure, runner, host) for host in hosts},
        workers=AT_ONCE,
        timeout_s=TIMEOUT_S * (len(hosts) // AT_ONCE + 1),
    )
    return {
        host: max(result if isinstance(result, int) else 1, timeout_factor(host))
        for host, result in results.items()
    }


def _measure(runner: CommandRunner, host: str) -> int:
    match = _RESULT.search(runner.run(host, _SCRIPT, timeout_s=TIMEOUT_S).stdout)
    if match is None:
        return 1
    starts, elapsed_ms = map(int, match.groups())
    return min(max(int(elapsed_ms / paced(starts * USUAL_START_MS)), 1), MAX_HOST_FACTOR)


def describe_slow_hosts(factors: Mapping[str, int]) -> str:
    """Return one line about all slow hosts, or an empty string if there is none."""
    slow = [host for host, factor in factors.items() if factor > 1]
    if not slow:
        return ""
    state = "is slow or busy, so its" if len(slow) == 1 else "are slow or busy, so their"
    names, factor = join_first(slow, _MAX_NAMES), max(factors.values())
    return f"{names} {state} reads may take up to {factor} times as long before they time out"
