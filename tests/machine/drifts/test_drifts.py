"""The real host scripts, under dash on a real systemd, as root and as a user without sudo."""

from collections.abc import Callable

import pytest

from .experiment import Results, run_experiment
from .host import KINDS, healthy_host
from .table import CRITICAL, DRIFTS, NOT_SHOWN, Drift

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def results_of(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Results]:
    """Boot each kind of host once, when the first test needs it."""
    outcomes: dict[str, Results | BaseException] = {}

    def results(kind: str) -> Results:
        if kind not in outcomes:
            try:
                with healthy_host(kind, tmp_path_factory.mktemp("drifts")) as host:
                    outcomes[kind] = run_experiment(host, (it for it in DRIFTS if it.host == kind))
            except (Exception, pytest.skip.Exception) as error:
                outcomes[kind] = error
        if isinstance(outcome := outcomes[kind], BaseException):
            raise outcome
        return outcome

    return results


def test_every_critical_host_check_has_a_misconfiguration_case_or_a_stated_exemption() -> None:
    shown = {drift.check for drift in DRIFTS}
    assert not {*CRITICAL} - shown - {*NOT_SHOWN}, "add these to tests/machine/drifts/drifts.yaml"
    assert not (shown | {*NOT_SHOWN}) - {*CRITICAL}, "these are not critical host checks"
    assert not shown & {*NOT_SHOWN}
    assert all(NOT_SHOWN.values())
    assert {drift.host for drift in DRIFTS} == {*KINDS}


@pytest.mark.parametrize("kind", KINDS)
def test_no_critical_check_fails_on_the_healthy_host(
    kind: str, results_of: Callable[[str], Results]
) -> None:
    alarms = [
        f"{check} ({who}): {said.words}"
        for check, verdicts in results_of(kind).healthy.items()
        for who, said in verdicts.items()
        if said.verdict == "fail" or (who == "root" and said.verdict == "unproven")
    ]
    assert not alarms, "\n".join(alarms)


@pytest.mark.parametrize("drift", DRIFTS, ids=str)
def test_misconfiguration_fails_the_check_as_root_and_never_passes_as_another_user(
    drift: Drift, results_of: Callable[[str], Results]
) -> None:
    verdicts = results_of(drift.host).drifted.get(drift)
    if verdicts is None:
        pytest.skip(f"applies only where this succeeds: {drift.only}")
    wrong = [
        f"{who}: {said.verdict} {said.words}"
        for who, said in verdicts.items()
        if not (said.verdict == "fail" and drift.says in said.words)
        and (who == "root" or said.verdict != "unproven")
    ]
    assert not wrong, "\n".join([str(drift), *wrong])
