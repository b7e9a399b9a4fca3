"""A twin's losses get the causes of a real reboot, and those fixes that help the running host."""

from dataclasses import replace

import pytest

from blackstart.copies.twin.boot import with_diagnosis
from blackstart.copies.twin.trial import describe_estimate, save_duration
from blackstart.model.repairs.units import restart_units
from blackstart.model.results.fixes import Fix, until_next_boot
from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
from blackstart.observe.hoststate.model import FailedCheck
from tests.support.copies.twin_states import FAILED, UNITS, baseline, snapshot

TWIN = snapshot(units=UNITS | {"nginx.service": FAILED}, listeners={}, boot_id="twin")
ADVICE = Fix.advice("correct nginx.conf")


def test_loss_repeats_the_check_that_predicted_it():
    check = FailedCheck(name="config", problem="bad line", fix=ADVICE, items=("nginx.service",))
    (loss,), result = baseline(snapshot().model_copy(update={"failed_checks": (check,)})).compare(
        TWIN
    )
    loss = with_diagnosis(loss, with_diagnoses(result))
    assert loss.explanation.endswith("the check config had failed: bad line")
    assert (loss.advice, loss.fix, loss.predicted_by) == (ADVICE, "", ("config",))


@pytest.mark.parametrize(
    "fix",
    [
        restart_units("nginx.service"),
        until_next_boot(restart_units("nginx.service")),
        Fix.advice("", "journalctl -b -u nginx.service"),
    ],
)
def test_restarts_and_logs_are_not_offered_for_a_host_that_still_works(fix):
    (loss,), result = baseline().compare(TWIN)
    problem = loss.problem.model_copy(update={"fix": fix})
    diagnosed = replace(result.losses[0], problem=problem, predicted_by=("config",))
    loss = with_diagnosis(loss, replace(result, losses=(diagnosed,)))
    assert (loss.advice, loss.predicted_by) == ("", ())


def test_estimate_is_the_duration_of_the_last_twin(tmp_path):
    record = tmp_path / "twin" / "nas.seconds"
    assert "without KVM" in describe_estimate(record, kvm=False)
    save_duration(record, 400)
    assert describe_estimate(record, kvm=False).startswith("about 7 min")
