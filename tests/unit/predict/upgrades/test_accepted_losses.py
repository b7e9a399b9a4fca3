"""Which losses after an upgrade an ``accept:`` entry for the other subjects covers."""

from datetime import date, timedelta

import pytest

from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Acceptance
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.predict.upgrades.comparison import comparison_findings
from tests.support.states.host_states import state
from tests.support.states.subject_cases import engines

TODAY = date(2030, 1, 2)
ADMIN = {"admins": {"ann": "sudo"}}
LOST_ADMIN = ADMIN, {"admins": {}}
MOVED_PEER = tuple(
    engines(app={"peers": ("172.17.0.2",)}, db={"addresses": (address,)})
    for address in ("172.17.0.2", "172.17.0.3")
)


def is_accepted(before, after, **fields):
    """Return whether the entry covers the only loss. A part that is ``None`` cannot be read."""
    unreadable = {part: unknown_fact("test", "exit 1") for part in after if after[part] is None}
    later = state(**{part: after[part] for part in after.keys() - unreadable}).model_copy(
        update=unreadable
    )
    found = comparison_findings(assess("nas", state(**before), later), (), "")
    (finding,) = (finding for finding in found if finding.verdict is not Verdict.PASS)
    usual = {"check": "other_subjects_survive_the_upgrade", "target": "nas", "until": TODAY}
    return finding.accepted_by([Acceptance(reason="known", **usual | fields)], TODAY) is not None


@pytest.mark.parametrize(
    ("states", "check"),
    [
        (LOST_ADMIN, "answers"),
        ((ADMIN, {"admins": None}), "answers"),
        (MOVED_PEER, "containers"),
    ],
)
def test_loss_that_moved_to_another_check_is_accepted_under_both_names(states, check):
    assert is_accepted(*states)
    assert is_accepted(*states, check=f"{check}_survive_the_upgrade")


@pytest.mark.parametrize("part", ["daemons", "containers"])
def test_entry_for_other_subjects_does_not_accept_the_rest_of_those_checks(part):
    assert not is_accepted({part: {}}, {part: None})


@pytest.mark.parametrize(
    "fields", [{"target": "web"}, {"until": TODAY - timedelta(1)}, {"item": "ann"}]
)
def test_entry_for_other_subjects_needs_the_host_a_valid_date_and_no_item(fields):
    assert not is_accepted(*LOST_ADMIN, **fields)
