"""Whole trials up to the decision, on a virtual clock and with a scripted machine for QEMU."""

import threading
from dataclasses import replace
from datetime import date

import pytest

from blackstart.copies.twin import hardware
from blackstart.copies.twin.blame.examiner import OTHER_PROCESSOR, TwinFailureDiagnoser
from blackstart.copies.twin.findings import summary
from blackstart.copies.twin.guests import survey
from blackstart.copies.twin.loss import (
    BOOTS,
    COMPLETE,
    DATA,
    GUESTS,
    PORTS,
    SERVICES,
    UNCHANGED,
    UNITS,
)
from blackstart.copies.twin.upgrade.attribution import new_losses
from blackstart.errors import Unproven
from blackstart.model.site.inventory import Acceptance
from blackstart.model.values.observed import Observed
from tests.support.copies.scripted_twin import BROKEN, HEALTHY, ScriptedTwin, checks, run
from tests.support.copies.server_states import site
from tests.support.copies.twin_decision import decision
from tests.support.copies.twin_states import snapshot

__all__ = ["run"]  # fixtures


WARMING = snapshot(answers=site(503))


def test_healthy_twin_is_go_and_its_summary_counts_what_was_compared(run):
    result, found = run(ScriptedTwin(lambda _: HEALTHY))
    assert (decision(found), result.boots) == ("go", ["power cut", "reboot"])
    assert "2 units, 1 port" in summary(result)
    assert "1 answer came back" in summary(result)
    assert SERVICES in checks(found, "pass")
    assert DATA not in checks(found, "pass")  # this host's data was not read


def test_second_twin_boot_is_compared_with_a_fresh_read_of_the_real_host(run):
    twin, second_boot, reads = ScriptedTwin(lambda _: BROKEN), threading.Event(), []

    def read_host():
        reads.append(second_boot.wait(30) if reads else None)
        return BROKEN if second_boot.is_set() else HEALTHY  # its owner has stopped nginx

    def power_on(plan, cache):
        if twin.reads:
            second_boot.set()
        return ScriptedTwin.power_on(twin, plan, cache)

    twin.power_on = power_on
    result, found = run(twin, host=read_host)
    assert reads == [None, True]
    assert result.expected.baseline.state.units == BROKEN.units
    assert (checks(found, "fail"), decision(found)) == ([], "unproven")


def test_twin_uses_the_state_that_the_checks_have_read(run):
    twin = ScriptedTwin(lambda _: HEALTHY)
    _, found = run(twin, host=lambda: pytest.fail("it reads the host"), states={"nas": HEALTHY})
    assert decision(found) == "go"


def test_failures_are_known_before_the_boot_that_confirms_them(run):
    result, _ = run(ScriptedTwin(lambda _: BROKEN))
    assert [loss.subject for loss in result.unconfirmed] == ["nginx.service"]


def test_failed_unit_in_the_twin_is_one_failure_and_its_port_and_http_checks_do_not_pass(run):
    result, found = run(ScriptedTwin(lambda _: BROKEN))
    assert (decision(found), result.boots) == ("no-go", ["power cut", "power cut", "reboot"])
    assert checks(found, "fail") == [UNITS]
    assert not {PORTS, SERVICES} & {*checks(found, "pass")}
    assert "1 of 2 units, 0 of 1 port" in summary(result)


def twin_with_slow_disks(*boots):
    """Return a twin whose boots each have a wait for blocks and a state; later ones are healthy."""
    numbers = {}

    def state_at(_):
        is_new = twin.booted_at not in numbers
        number = numbers.setdefault(twin.booted_at, len(numbers))
        waited_s, state = boots[number] if number < len(boots) else (0, HEALTHY)
        twin.cache.waited_s += waited_s * is_new
        return state

    twin = ScriptedTwin(state_at)
    return twin


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("boots", "verdict"),
    [
        ([(90, BROKEN)], "go"),
        ([(5, BROKEN)], "unproven"),
        ([(90, BROKEN), (80, HEALTHY)], "unproven"),
        ([(90, BROKEN), (0, BROKEN), (0, BROKEN)], "no-go"),
        ([(90, BROKEN), (0, HEALTHY), (0, BROKEN), (0, BROKEN)], "no-go"),
    ],
)
def test_failure_in_a_twin_with_slow_disks_is_ignored_only_if_boots_with_fast_disks_are_healthy(
    run, boots, verdict
):
    assert decision(run(twin_with_slow_disks(*boots))[1]) == verdict


def test_failure_in_only_one_boot_prints_the_command_that_repeats_the_test(run):
    _, found = run(twin_with_slow_disks((0, BROKEN)))
    (once,) = (it for it in found if "nginx.service" in it.problem)
    assert once.fix == "repeat the test while both machines are idle: verify"


def test_failure_in_a_twin_with_slow_disks_is_reported_and_counts_as_new_in_a_later_twin(run):
    result, found = run(twin_with_slow_disks((90, BROKEN)))
    (warning,) = (it for it in found if "nginx.service" in it.problem)
    assert warning.problem.startswith("in one boot, nginx.service has failed")
    assert "waited 90 s for the host's disks" in warning.problem
    later = run(ScriptedTwin(lambda _: BROKEN))[0].losses
    assert [*new_losses(later, result.losses)] == later


def test_service_that_fails_within_the_stability_period_is_no_go(run):
    _, found = run(ScriptedTwin(lambda seconds: HEALTHY if seconds < 45 else BROKEN))
    assert decision(found) == "no-go"


@pytest.mark.parametrize(("ready_s", "word"), [(150, "go"), (400, "no-go")])
def test_twin_passes_if_a_service_is_ready_after_150_seconds_and_fails_if_after_400(
    run, ready_s, word
):
    twin = ScriptedTwin(lambda seconds: WARMING if seconds < ready_s else HEALTHY)
    result, found = run(twin)
    assert decision(found) == word
    assert sum(last for _, last in twin.reads) == (0 if word == "go" else len(result.boots))


def test_vm_not_managed_by_libvirt_or_proxmox_is_unproven_unless_exempted_by_name(run, monkeypatch):
    monkeypatch.setattr(survey, "read", lambda *_: survey.DiscoveredVms())
    running = Observed(source="test", value=("virtual machine mail", "virtual machine web"))
    host = HEALTHY.model_copy(update={"guests": running})
    twin = HEALTHY.model_copy(update={"guests": Observed(source="test", value=())})
    _, found = run(ScriptedTwin(lambda _: twin), host)
    assert decision(found) == "unproven"
    assert GUESTS not in checks(found, "pass")
    entry = Acceptance(check=COMPLETE, target="nas", item="web", reason="known", until=date.max)
    left = [it for it in found if it.verdict != "pass" and not it.accepted_by([entry], date.min)]
    assert [it.items for it in left] == [("mail",)]


def test_unbootable_twin_is_no_go(run):
    _, found = run(ScriptedTwin(None, b"Kernel panic - not syncing: no init found\n"))
    assert (decision(found), checks(found, "fail"), checks(found, "pass")) == ("no-go", [BOOTS], [])
    assert "no init found" in found[0].problem


def test_aborted_twin_boot_is_reported_as_unproven(run):
    def abort(_seconds):
        raise Unproven("the host has rebooted")

    _, (finding,) = run(ScriptedTwin(abort))
    assert (finding.check, finding.verdict) == (BOOTS, "unproven")
    assert "did not finish; unproven, because the host has rebooted" in finding.problem


def test_changed_sysctl_in_the_twin_is_a_warning_and_stays_go(run):
    _, found = run(ScriptedTwin(lambda _: snapshot(sysctls={"vm/swappiness": "60"})))
    assert (decision(found), checks(found, "fail")) == ("go", [UNCHANGED])


def test_service_probes_use_the_twins_network_and_skip_the_excluded_ports(run):
    twin = ScriptedTwin(lambda _: HEALTHY)
    result, _ = run(twin, compare={"exclude_ports": [9100]})
    used = {(it.outside.transport, it.options.exclude_ports) for it, _ in twin.reads}
    assert used == {(twin.network, (9100,))}
    assert "without 9100" in summary(result)


@pytest.mark.parametrize(("kvm", "verdict"), [(False, "go"), (True, "unproven")])
def test_emulated_twin_gets_a_cpu_model_with_more_features_after_an_illegal_instruction(
    run, monkeypatch, kvm, verdict
):
    def explain(_self, losses, *_):
        return [replace(it, lack=OTHER_PROCESSOR) for it in losses]

    monkeypatch.setattr(TwinFailureDiagnoser, "explain", explain)
    twin = ScriptedTwin(lambda _: HEALTHY if twin.plan.full_cpu else BROKEN)
    _, found = run(twin, kvm=kvm)
    assert decision(found) == verdict
    board = hardware.board(twin.plan.host, twin.plan.emulator, 1, full_cpu=twin.plan.full_cpu)
    assert "-cx16" not in board[board.index("-cpu") + 1]


def test_enterprise_linux_twin_is_not_retried_with_another_cpu_model(run):
    twin = ScriptedTwin(lambda _: HEALTHY)
    run(twin, kvm=False)
    assert twin.plan.has_basic_cpu
    host = replace(twin.plan.host, distributions=("rocky", "rhel"))
    assert not replace(twin.plan, host=host).has_basic_cpu
