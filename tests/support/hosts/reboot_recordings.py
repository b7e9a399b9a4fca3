"""Save and load recordings."""

import json
import lzma
from collections.abc import Mapping, Sequence
from typing import Any

from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.behaviour.history import with_history
from blackstart.observe.hoststate.behaviour.parse import parse_behaviour
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.runtime.redaction import mask_log_line, without_secrets
from tests.support.paths import ROOT

DIRECTORY = ROOT / "tests/corpus/recordings"
SUFFIX = ".json.xz"
Logs = Mapping[str, Sequence[str]]


def save(name: str, reads: Sequence[tuple[HostState, dict[str, Any]]], logs: Logs) -> None:
    """Store each state with the agent's report of behaviour, without secrets."""
    entries = []
    for state, report in reads:
        for log in (log for own in report["services"].values() for log in own["logs"].values()):
            for error in log["errors"]:
                error["line"] = mask_log_line(error["line"])
                error["details"] = [*map(mask_log_line, error.get("details", ()))]
        parts = state.model_dump(mode="json", exclude_defaults=True, exclude={"behaviour"})
        entries.append({"state": without_secrets(parts), "behaviour": report})
    text = json.dumps({"reads": entries, "logs": logs})
    (DIRECTORY / f"{name}{SUFFIX}").write_bytes(lzma.compress(text.encode()))


def load(name: str) -> tuple[HostState, list[HostState], Logs]:
    """Return the baseline, the states after the reboot, and the logs."""
    recording = json.loads(lzma.decompress((DIRECTORY / f"{name}{SUFFIX}").read_bytes()))
    states: list[HostState] = []
    for read in recording["reads"]:
        behaviour = Observed(source="recording", value=parse_behaviour(HostScriptOutput({}, read)))
        state = HostState(**read["state"], behaviour=behaviour)
        previous = states[-1] if states else None
        states.append(with_history(state, previous, is_second_read=len(states) == 1))
    return states[1], states[2:], recording["logs"]
