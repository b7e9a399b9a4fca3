"""A killed service under a real systemd: it comes back by itself, or the undo starts it."""

from collections.abc import Iterator

import pytest

from blackstart.drills.faults import service_kill
from blackstart.drills.faults.service_kill import kill_service
from blackstart.errors import Rejected, ScenarioError
from tests.machine.fault_lifecycle import Bench, bench

pytestmark = pytest.mark.integration

RUNS = ("[Service]", "ExecStart=/bin/sleep infinity")
UNITS = {
    "sturdy.service": (*RUNS, "Restart=on-failure"),
    "frail.service": RUNS,
    "bound.service": ("[Unit]", "BindsTo=frail.service", "After=frail.service", *RUNS),
    "done.service": ("[Service]", "Type=oneshot", "RemainAfterExit=yes", "ExecStart=/bin/true"),
}


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    with bench(tmp_path_factory.mktemp("kill")) as booted:
        for name, lines in UNITS.items():
            booted.machine.unit(name, *lines)
        booted.run(f"systemctl start {' '.join(UNITS)}")
        yield booted


def test_killed_service_counts_as_recovered_when_systemd_restarts_it(host: Bench) -> None:
    fault = kill_service("box", "absent.service", "sturdy.service")
    plan = host.inject(fault)
    assert fault.prove_active(host.site, plan).holds
    assert fault.prove_healed(host.site, plan).holds
    assert host.run("systemctl show --property=NRestarts --value sturdy.service") == "1\n"
    host.revert(plan)


@pytest.mark.parametrize("end", [Bench.revert, Bench.abandon], ids=["harness", "dead-man"])
def test_killed_service_that_stays_down_is_restarted_with_its_dependents_by_the_undo(
    host: Bench, end
) -> None:
    fault = kill_service("box", "frail.service", within_s=0.1)
    plan = host.inject(fault)
    assert fault.prove_active(host.site, plan).holds
    assert host.holds("while systemctl is-active --quiet bound.service; do sleep 0.1; done")
    assert host.run("systemctl show -p ExecMainStatus --value frail.service") == "9\n"
    proof = fault.prove_healed(host.site, plan)
    assert not proof.holds
    assert "frail.service is failed, bound.service is " in proof.detail
    end(host, plan)
    assert host.run("systemctl is-active frail.service bound.service") == "active\nactive\n"


def test_kill_fault_is_not_confirmed_if_the_service_keeps_running(
    host: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service_kill, "EFFECT_S", 0)
    fault = kill_service("box", "sturdy.service")
    assert not fault.prove_active(host.site, fault.plan(host.site)).holds


def test_kill_fault_is_rejected_for_a_unit_without_a_main_process(host: Bench) -> None:
    with pytest.raises(Rejected, match=r"service-kill cannot be injected.*MainPID"):
        kill_service("box", "done.service").plan(host.site)


def test_non_numeric_recovery_timeout_raises_scenario_error() -> None:
    with pytest.raises(ScenarioError, match="write a number of seconds"):
        kill_service("box", "sturdy.service", within_s="1m")
