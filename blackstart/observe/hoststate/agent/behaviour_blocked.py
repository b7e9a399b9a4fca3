"""Find the threads that are stuck in uninterruptible sleep."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from blackstart.observe.hoststate.agent.behaviour_processes import ProcessFileDescriptors
from blackstart.observe.hoststate.agent.jobs import read_text

MAX_THREADS = 64
_SAMPLES = 10


def find_blocked(
    holders: Mapping[str, Sequence[ProcessFileDescriptors]], period_s: float
) -> dict[str, list[str]]:
    """Return each owner's programs that have a thread which does not wake up within a period."""
    suspects = [
        (owner, holder.name, path, switches)
        for owner, own in holders.items()
        for holder in own
        for path in _status_files(holder.pid)
        if (switches := _switches_if_blocked(path))
    ]
    for _ in range(_SAMPLES):
        if suspects:
            time.sleep(period_s / _SAMPLES)
            suspects = [item for item in suspects if _switches_if_blocked(item[2]) == item[3]]
    blocked: dict[str, set[str]] = {}
    for owner, name, _path, _switches in suspects:
        blocked.setdefault(owner, set()).add(name)
    return {owner: sorted(names) for owner, names in blocked.items()}


def _status_files(pid: int) -> Iterator[str]:
    with suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task")[:MAX_THREADS]:
            yield f"/proc/{pid}/task/{thread}/status"


def _switches_if_blocked(path: str) -> list[str]:
    status = read_text(path)
    return re.findall(r"ctxt_switches:\s*(\d+)", status) if "\nState:\tD" in status else []
