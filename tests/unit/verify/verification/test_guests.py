"""How the guests of a rebooted hypervisor are followed over several runs."""

import pytest

from blackstart.observe.hoststate.guests.model import GuestEvent
from blackstart.verify.verification import stops
from blackstart.verify.verification.previous_boot import PreviousBoot
from tests.support.states.host_states import nginx, state
from tests.support.states.hypervisor_states import BIOS, container, node, rebooted, vm
from tests.support.states.subject_cases import unit, units
from tests.support.verify.rebooting_host import Host, snapshot

SERVING, IDLE = state(**nginx("active")), state(**nginx("inactive"))


@pytest.fixture
def runs(monkeypatch):
    """Return a function that observes a state, and remembers the result for its next call."""
    host, memories = Host(monkeypatch), []
    monkeypatch.setattr(stops, "read_previous_boot", lambda *_: PreviousBoot())

    def run(found, before=None, **options):
        if before is not None:
            options["latest"] = snapshot(before)
        else:
            options |= {"latest": memories[-1].latest, "good": memories[-1].good}
        seen = host.observe(found, age_s=5000, is_awaited=True, **options)
        memories.append(seen.memory)
        return [(it.verdict, it.path or it.fix) for it in seen.findings if it.verdict != "pass"]

    return run


def test_manually_restarted_guest_still_fails_until_the_services_inside_run_again(runs):
    before = node(container(), inside=SERVING)
    assert runs(rebooted(container(status="stopped")), before) == [("fail", "hosts/nas/guests/web")]
    assert runs(rebooted(container(), inside=IDLE)) == [
        ("fail", "hosts/nas/guests/web/units/nginx.service")
    ]
    assert runs(rebooted(container(), inside=SERVING)) == []


def test_unproven_vm_boot_is_reported_on_every_run_until_the_user_acknowledges_the_finding(runs):
    silent, path = rebooted(vm(BIOS)), "hosts/nas/guests/nas/boot"
    assert runs(silent, node(vm(BIOS))) == runs(silent) == [("unproven", path)]
    assert runs(silent, accepted=[path]) == runs(silent) == []


def test_unit_stopped_deliberately_in_an_lxc_guest_fails_verify_with_a_pct_exec_fix(
    runs, monkeypatch
):
    previous = PreviousBoot(units=frozenset({"nginx.service"}))
    monkeypatch.setattr(stops, "read_previous_boot", lambda *_: previous)
    found = runs(rebooted(container(), inside=IDLE), node(container(), inside=SERVING))
    assert found == [("fail", "pct exec 200 -- systemctl start nginx.service")]


def test_loss_inside_a_guest_stays_open_while_the_whole_guest_is_down(runs):
    runs(rebooted(container(), inside=IDLE), node(container(), inside=SERVING))
    assert runs(rebooted(container(status="stopped"))) == [("fail", "hosts/nas/guests/web")]


def test_later_failure_of_another_unit_in_a_guest_is_not_attributed_to_the_reboot(runs):
    def inside(a, b):
        return state(**units({"a.service": unit(a), "b.service": unit(b)}))

    before = node(container(), inside=inside("active", "active"))
    lost = [("fail", "hosts/nas/guests/web/units/a.service")]
    assert runs(rebooted(container(), inside=inside("failed", "active")), before) == lost
    assert runs(rebooted(container(), inside=inside("failed", "failed"))) == lost


def test_guest_that_the_owner_stopped_is_reported_with_a_start_command_instead_of_as_a_loss(runs):
    stopped = container(status="stopped", event=GuestEvent(kind="stopped"))
    assert runs(rebooted(stopped), node(container())) == [
        ("fail", "if it should run: pct start 200")
    ]
