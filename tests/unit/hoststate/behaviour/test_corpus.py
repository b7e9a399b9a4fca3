"""The comparison against recorded reboots of real hosts."""

import pytest

from tests.corpus.recording import DIRECTORY, SUFFIX
from tests.corpus.replay import LABELS, replay


@pytest.mark.parametrize("name", LABELS)
def test_recorded_host_states_replay_without_a_new_missed_failure_or_a_false_alarm(name):
    outcome = replay(name, LABELS[name])
    assert (outcome.misses, outcome.false_alarms) == ([], [])


def test_replay_reports_findings_that_differ_from_the_labels():
    outcome = replay("boot-order", {"lost": ["^unbound", *LABELS["boot-order"]["lost"][1:]]})
    assert outcome.misses == ["^unbound"]
    assert [line.split()[0] for line in outcome.false_alarms] == ["graphs.service"]


def test_corpus_is_labelled_and_smaller_than_five_megabytes():
    files = [*DIRECTORY.iterdir()]
    assert {file.name.removesuffix(SUFFIX) for file in files} == LABELS.keys()
    assert sum(file.stat().st_size for file in files) < 5e6
