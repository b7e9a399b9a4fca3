"""The comparison against recorded reboots of real hosts."""

import pytest

from tests.support.hosts.reboot_recordings import DIRECTORY, SUFFIX
from tests.support.hosts.reboot_replay import LABELS, replay


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", LABELS)
def test_recorded_host_states_replay_without_a_new_missed_failure_or_a_false_alarm(name):
    outcome = replay(name, LABELS[name])
    assert (outcome.misses, outcome.false_alarms) == ([], [])


@pytest.mark.extended
def test_replaying_a_labelled_recording_reports_false_negatives_and_false_positives():
    outcome = replay("boot-order", {"lost": ["^unbound", *LABELS["boot-order"]["lost"][1:]]})
    assert outcome.misses == ["^unbound"]
    assert [line.split()[0] for line in outcome.false_alarms] == ["graphs.service"]


def test_recorded_reboots_all_have_expected_results_and_total_under_five_megabytes():
    files = [*DIRECTORY.iterdir()]
    assert {file.name.removesuffix(SUFFIX) for file in files} == LABELS.keys()
    assert sum(file.stat().st_size for file in files) < 5e6
