"""The rows of a verdict count only what was judged, and claim only the times that were seen."""

from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import SystemdState
from blackstart.observe.hoststate.waiting.outage_times import TimedHostRead, time_boot
from blackstart.reports.questions import RecoveryMeasurements
from tests.support.states.hypervisor_states import container, node, rebooted, vm


def guests_row(result, outages=None):
    measured = RecoveryMeasurements(moment="{} into the boot")
    measured.add_host("a", result.coverage, Verdict.PASS)
    if outages is not None:
        measured.add_outages(outages, ())
    return measured.rows()[0]


def test_guest_that_moved_to_a_node_without_a_login_is_not_counted_as_booted():
    result = assess("a", node(container(), vm()), rebooted(container(), vm(node="b", process="")))
    row = guests_row(result)
    assert (row.verdict, str(row)) == (Verdict.UNPROVEN, "guests boot: 1 of 2; unproven: nas")
    assert result.coverage.describe().startswith("1 of 2 guests")


def test_declared_guest_is_timed_with_a_range_if_the_first_read_was_late():
    units = {"units": SystemdState(state="running", units={}, age_s=260)}
    before = node(vm(declared_as="nas"), parts=units)
    result = assess("a", before, rebooted(vm(declared_as="nas", age_s=240), parts=units))
    row = guests_row(result, time_boot([TimedHostRead(1000, 1010, result)], 600))
    assert row.details == "last: nas 20s to 4m30s into the boot"


def test_guest_with_its_own_login_is_listed_as_not_timed():
    units = {"units": SystemdState(state="running", units={}, age_s=260)}
    guest = vm(declared_as="nas", has_login=True, has_reader=True)
    result = assess("a", node(guest, parts=units), rebooted(guest, parts=units))
    assert (
        guests_row(result, time_boot([TimedHostRead(1000, 1010, result)], 600)).details
        == "1 not timed"
    )
