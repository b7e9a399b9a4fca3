"""What the polls of an upgrade job show."""

import pytest

from blackstart.predict.upgrades.jobs import UpgradeJobState, UpgradeJobTracker


@pytest.mark.parametrize(
    ("polls", "state"),
    [
        ({0: "running 1", 99: "running 1"}, UpgradeJobState.RUNNING),
        ({100: "running 2"}, UpgradeJobState.TIMED_OUT),
        ({0: "reading 1", 9: "reading 1"}, UpgradeJobState.RUNNING),
        ({0: "reading 1", 10: "reading 1"}, UpgradeJobState.PROMPTING),
        ({0: "reading 1", 10: "reading 2"}, UpgradeJobState.RUNNING),
        ({100: "reading 1"}, UpgradeJobState.PROMPTING),
        ({500: "ended 0\n"}, UpgradeJobState.ENDED),
        ({0: "lost\n"}, UpgradeJobState.LOST),
    ],
)
def test_upgrade_job_is_polled_until_it_ends_times_out_or_stalls_at_a_prompt(polls, state):
    job = UpgradeJobTracker(deadline=100, prompt_s=10)
    assert [job.update(output, at) for at, output in polls.items()][-1] is state
