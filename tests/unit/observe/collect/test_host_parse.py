"""Output of the host script as data files: each ``.txt`` gives exactly its ``.json``."""

import json
from pathlib import Path

import pytest

from blackstart.drivers.sections import split_output
from blackstart.model.snapshots.facts import HostFacts
from blackstart.observe.collect.host.state import (
    STATE,
    HostFactsWithVotes,
    parse_host_state,
    unreadable_host,
)

CASES = sorted((Path(__file__).parent / "hosts").glob("*.txt"))


def plain(reading: HostFactsWithVotes) -> dict[str, object]:
    """Each fact's value, or its error."""
    facts = {name: getattr(reading.facts, name) for name in HostFacts.model_fields}
    facts |= {"votes": reading.votes, "quorum": reading.quorum}
    dumped = {name: fact.model_dump(mode="json") for name, fact in facts.items()}
    return {
        name: fact["value"] if fact["error"] is None else {"error": fact["error"]}
        for name, fact in dumped.items()
    }


def parsed(stdout: str) -> HostFactsWithVotes:
    """The facts that follow from an output."""
    return parse_host_state("pve1", split_output(STATE, "TOKEN", stdout, ""))


def test_there_are_cases() -> None:
    assert len(CASES) >= 4


@pytest.mark.parametrize("case", CASES, ids=lambda path: path.stem)
def test_output_gives_its_facts(case: Path) -> None:
    reading = parsed(case.read_text())
    assert plain(reading) == json.loads(case.with_suffix(".json").read_text())


def test_every_fact_says_where_it_was_read() -> None:
    facts = parsed("").facts
    assert facts.boot_id.source == "ssh pve1: /proc/sys/kernel/random/boot_id"
    for name in HostFacts.model_fields:
        fact = getattr(facts, name)
        assert fact.source.startswith("ssh pve1: ")
        assert fact.error == "the script timed out or ended before it reached this command"


def test_a_host_that_does_not_answer_is_an_error_everywhere() -> None:
    reading = unreadable_host("pve1", "pve1 (10.0.0.1:22): Connection refused")
    facts = [getattr(reading.facts, name) for name in HostFacts.model_fields]
    for fact in [*facts, reading.votes, reading.quorum]:
        assert (fact.value, fact.known) == (None, False)
        assert fact.error == "pve1 (10.0.0.1:22): Connection refused"
