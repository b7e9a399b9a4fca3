"""What drills take beyond the outage itself: guards, the look before, proofs, the verdict.

    sudo tox -e bench -- overhead

The drill restarts a service on a host as fast as this computer. The outage lasts from the fault
until the last subject was back. The hold time is the site's own, and does not count.

The alternative restarts the same service, in turns with our drill: a test written by hand with
fabric and tenacity, which has no guard, no undo and no evidence. Both are timed as whole commands.
"""

import json
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from typing import Any

import results
from one_host import ADDRESS, HOLD_S, STARTS_S, one_host

from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.summary import DrillSummary, stored_summary

VERDICT_GOAL_S = 15.0
ROUNDS = 1 if results.SHORT else 5
BOUND_S = 600
BY_HAND = f"""\
from urllib.request import urlopen

from fabric import Connection
from paramiko import RejectPolicy
from tenacity import retry, stop_after_delay, wait_fixed


@retry(wait=wait_fixed(1), stop=stop_after_delay(180))
def answers():
    urlopen("http://{ADDRESS}/", timeout=2).close()


def test_web():
    answers()
    with Connection("root@{ADDRESS}", connect_kwargs={{"key_filename": "keys/id"}}) as host:
        host.client.load_host_keys("keys/known_hosts")
        host.client.set_missing_host_key_policy(RejectPolicy)
        host.run("systemctl restart web", in_stream=False)
    answers()
"""


def beyond(drill: DrillSummary, hold_s: float) -> dict[str, float]:
    """Seconds of each phase before the fault or after the last subject was back."""
    injected_at, back_at = drill.marks.injected_at, drill.marks.recovered_at
    assert injected_at is not None
    assert back_at is not None
    took: dict[str, float] = defaultdict(float)
    for phase in drill.phases:
        ended_at = phase.ended_at if phase.ended_at is not None else drill.began_at
        before = min(ended_at, injected_at) - phase.began_at
        after = ended_at - max(phase.began_at, back_at)
        took[phase.phase] += max(0.0, before) + max(0.0, after)
    phases = {phase.phase: phase for phase in drill.phases}
    assert phases["guard"].ended_at is not None
    took["host states"] = phases["baseline"].began_at - phases["guard"].ended_at
    took["recover"] = max(0.0, took["recover"] - hold_s)
    return took


def of(directories: Sequence[Path]) -> dict[str, Any] | None:
    """What the drills with this evidence took; ``None`` when none of them counts."""
    counted, phases = [], []
    for directory in directories:
        drill = stored_summary(directory)
        if drill.verdict is Verdict.FAIL or drill.marks.recovered_at is None:
            continue
        with (directory / "journal.jsonl").open("rb") as journal:
            hold_s = json.loads(journal.readline())["data"]["hold_s"]
        counted.append(drill)
        phases.append(beyond(drill, hold_s))
    if not counted:
        return None
    names = dict.fromkeys(name for each in phases for name in each)
    return {
        "drills": len(counted),
        "duration_s": round(median(it.duration_s for it in counted), 1),
        "rounds": [round(sum(each.values()), 2) for each in phases],
        "phases": {
            name: round(median(each.get(name, 0.0) for each in phases), 1) for name in names
        },
    }


def elapsed_s(prefix: Sequence[str], *words: str) -> float:
    """Of ``python -m WORDS``, which must succeed."""
    command, began = [*prefix, sys.executable, "-m", *words], time.monotonic()
    done = subprocess.run(command, capture_output=True, text=True, timeout=BOUND_S, check=False)
    if done.returncode:
        sys.exit(f"{words[0]} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return time.monotonic() - began


def injection_to_verdict_s(directory: Path) -> float:
    """Return the seconds from a drill's injection to its verdict."""
    drill = stored_summary(directory)
    assert drill.marks.injected_at is not None
    return drill.began_at + drill.duration_s - drill.marks.injected_at


def of_one_host() -> dict[str, Any]:
    """The same of a host as fast as this computer, and what the whole commands take beyond it."""
    ours, by_hand = [], []
    with one_host() as (site, prefix):
        (site / "test_by_hand.py").write_text(BY_HAND)
        drill = ("blackstart", "drill", "test_web.py", "--inventory=site.yaml", "--arm=bench")
        for _ in range(ROUNDS):
            ours.append(elapsed_s(prefix, *drill) - STARTS_S - HOLD_S)
            by_hand.append(
                elapsed_s(prefix, "pytest", "-pno:blackstart", "test_by_hand.py") - STARTS_S
            )
        directories = sorted((site / "reports/drills").iterdir())
        result = of(directories)
        verdicts = [injection_to_verdict_s(path) - STARTS_S - HOLD_S for path in directories]
    assert result is not None, "every drill has passed"
    result |= {"verdict_s": round(max(verdicts), 1), "verdict_goal_s": VERDICT_GOAL_S}
    return result | {"command_s": round(median(ours), 1), "by_hand_s": round(median(by_hand), 1)}


if __name__ == "__main__":
    measured = of_one_host()
    results.keep("overhead", measured, {"overhead in s": measured["rounds"]})
