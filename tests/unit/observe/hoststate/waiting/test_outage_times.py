"""The outage of each service follows from its start time and from the reads around its return."""

from dataclasses import replace

import pytest

from blackstart.observe.hoststate.behaviour.model import HostServiceBehaviour, ServiceBehaviour
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.guests.model import GuestActivity, GuestState, HypervisorState
from blackstart.observe.hoststate.model import RunningContainer, SystemdState
from blackstart.observe.hoststate.waiting.outage_times import TimedHostRead, time_boot, time_fault
from tests.support.states.host_states import state
from tests.support.states.outage_states import BEFORE, FAULT_AT, READ_S, host

WITH_CONTAINER = host(0, -500, boot="old", container={"age_s": 500, "health": "healthy"})
STARTING = {"status": 502, "active": "activating", "sub": "start-pre"}


def readings(reads, before=BEFORE):
    states = {FAULT_AT + now_s: host(now_s, **fields) for now_s, fields in reads.items()}
    return [TimedHostRead(at, at + READ_S, assess("box", before, it)) for at, it in states.items()]


def returns(reads, before=BEFORE, is_target=True):
    outages = time_fault(readings(reads, before), FAULT_AT, 90, is_target=is_target)
    return {it.service: (it.lower_s, it.upper_s) for it in outages.services}


@pytest.mark.parametrize(
    ("reads", "expected"),
    [
        pytest.param({40: {}, 70: {}}, (12, 12), id="hold and reads do not count"),
        pytest.param({20: STARTING, 70: {"started_s": 57}}, (57, 57), id="starts late"),
        pytest.param(
            {20: {"status": 503}, 30: {"status": 503}, 35: {}, 60: {}}, (30, 37), id="answers late"
        ),
        pytest.param({20: {}, 30: {"status": 503}, 35: {}}, (30, 37), id="relapses"),
        pytest.param({20: {}, 70: {"started_s": 65}}, (12, 12), id="unrelated restart"),
        pytest.param(
            {20: {}, 30: {"started_s": 25, "restarts": 1}, 90: {"started_s": 25, "restarts": 1}},
            (25, 25),
            id="crashes once",
        ),
        pytest.param({20: {}, 90: {"status": 502}}, (90, None), id="stays down"),
    ],
)
def test_outage_ends_once_the_service_has_started_and_keeps_responding(reads, expected):
    assert returns(reads) == {"nginx": expected}


def test_service_downtime_has_a_lower_bound_timed_from_boot_and_an_upper_bound_from_the_fault():
    outages = time_fault(readings({70: {"started_s": 57}}), FAULT_AT, 50, is_target=True)
    assert outages.services[0].describe_length() == "47s to 57s"
    assert outages.is_late(outages.services[0])


@pytest.mark.parametrize(
    ("unit", "is_target", "expected"),
    [
        ({"started_s": -500}, True, {}),
        ({"started_s": 20}, True, {"nginx": (20, 20)}),
        ({"started_s": 20}, False, {}),
        ({"started_s": 20, "restarts": 1}, False, {"nginx": (20, 20)}),
        ({"started_s": -1, "restarts": 1}, True, {"nginx": (0, READ_S - 1)}),
        ({"started_s": -9, "restarts": 1}, True, {}),
    ],
)
def test_service_restart_is_an_outage_only_on_a_drill_target_or_after_a_crash(
    unit, is_target, expected
):
    assert returns({90: {"boot": "old", **unit}}, is_target=is_target) == expected


@pytest.mark.parametrize(
    ("earlier_restarts", "unit", "expected"),
    [
        pytest.param(3, {"started_s": 1, "restarts": 4}, [(1, 1)], id="killed in earlier drills"),
        pytest.param(3, {"started_s": 40, "restarts": 5}, [], id="restarts regularly"),
        pytest.param(0, {"started_s": -1}, [(0, READ_S - 1)], id="restarted within a slow read"),
        pytest.param(0, {"started_s": -60}, [], id="has no new start"),
    ],
)
def test_interrupted_service_is_timed_or_listed_as_untimed(earlier_restarts, unit, expected):
    before = host(0, -60, boot="old", restarts=earlier_restarts)
    reads = readings({90: {"boot": "old", **unit}}, before)
    outages = time_fault(reads, FAULT_AT, 90, is_target=True, interrupted=["nginx.service"])
    assert [(outage.lower_s, outage.upper_s) for outage in outages.services] == expected
    assert outages.untimed == (() if expected else ("nginx",))


def test_unit_of_systemd_is_timed_only_if_the_fault_interrupted_it():
    name = "systemd-resolved.service"

    def resolver(now_s, started_s):
        units = host(now_s, started_s, boot="old").units.value
        return state(units=units.model_copy(update={"units": {name: units.units["nginx.service"]}}))

    result = assess("box", resolver(0, -500), resolver(90, 2))
    reads = [TimedHostRead(FAULT_AT + 90, FAULT_AT + 90 + READ_S, result)]
    assert time_fault(reads, FAULT_AT, 90, is_target=True).recovery_s is None
    assert time_fault(reads, FAULT_AT, 90, is_target=True, interrupted=[name]).recovery_s == 2


@pytest.mark.parametrize(("kind", "expected"), [("connections", (30, 37)), ("errors", (12, 12))])
def test_measured_downtime_includes_time_with_a_missing_connection_but_not_with_logged_errors(
    kind, expected
):
    first, second = readings({30: {"status": 503}, 35: {}})
    sign = StateRegression(part="behaviour", text="", owner="nginx.service", kind=kind)
    result = replace(first.result, losses=(replace(first.result.losses[0], problem=sign),))
    outages = time_fault([replace(first, result=result), second], FAULT_AT, 90, is_target=True)
    assert (outages.services[0].lower_s, outages.services[0].upper_s) == expected


def test_service_that_still_fails_because_of_another_failure_is_not_counted_as_recovered():
    (read,) = readings({90: {"status": 502}}, WITH_CONTAINER)
    backend, proxy = read.result.losses
    result = replace(read.result, losses=(replace(backend, consequences=(proxy.problem,)),))
    outages = time_fault([replace(read, result=result)], FAULT_AT, 90, is_target=True)
    assert {it.service for it in outages.services if it.upper_s is None} == {
        "container web",
        "nginx",
    }


def test_unprobed_container_counts_as_recovered_when_its_health_check_passes():
    reads = {
        30: {"container": {"age_s": 10, "health": "starting"}},
        35: {"container": {"age_s": 15, "health": "healthy"}},
    }
    assert returns(reads, WITH_CONTAINER)["container web"] == (30, 37)


@pytest.mark.parametrize(
    ("jump_s", "recovery_s", "untimed"),
    [(0, 25, ()), (3600, 12, ("container web",)), (-3600, 12, ("container web",))],
)
def test_container_has_no_recovery_time_if_the_clock_was_set_after_its_start(
    jump_s, recovery_s, untimed
):
    reads = readings({40: {"container": {"age_s": 15 + jump_s}}}, WITH_CONTAINER)
    outages = time_fault(reads, FAULT_AT, 90, is_target=True)
    assert (outages.recovery_s, outages.untimed) == (recovery_s, untimed)


def test_recovery_time_of_a_day_old_boot_is_derived_from_service_start_times():
    outages = time_boot(readings({86400: {"started_s": 57}}), 90)
    assert outages.describe_boot() == "the last service, nginx, was back 47s into the boot"


def test_service_restart_hours_after_a_boot_is_not_counted_as_the_recovery_time():
    outages = time_boot(readings({86400: {"started_s": 7200}}), 90)
    assert (outages.recovery_s, outages.untimed) == (None, ("nginx",))


def hypervisor(now_s, inside=None, *, boot="new", has_booted=True):
    """Return a host whose virtual machine started after 20 s, and is read 2 s after the host."""
    activity = GuestActivity(agent=has_booted, read_bytes=has_booted << 30)
    age_s = now_s - 20 if boot == "new" else 500
    guest = GuestState(
        manager="libvirt", id="vm", is_vm=True, status="running", age_s=age_s, activity=activity
    )
    own = state(
        units=SystemdState(state="running", started=boot, age_s=age_s + 10, units={}),
        guests=(guest.key,),
        hypervisor=HypervisorState(guests={guest.key: guest}),
    )
    nested = {guest.key: inside.model_copy(update={"taken_at": READ_S})} if inside else {}
    return own.model_copy(update={"guest_states": nested})


@pytest.mark.parametrize(
    ("inside", "reads", "expected"),
    [
        (None, {50: hypervisor(50)}, ("guest vm", 20, 52)),
        (None, {45: hypervisor(45, has_booted=False), 50: hypervisor(50)}, ("guest vm", 45, 52)),
        (BEFORE, {50: hypervisor(50, host(52, 33))}, ("nginx in vm", 33, 33)),
        (
            BEFORE,
            {45: hypervisor(45, host(47, 33, 503)), 50: hypervisor(50, host(52, 33))},
            ("nginx in vm", 45, 52),
        ),
    ],
    ids=["launch is no boot", "seen booting", "service starts", "service answers late"],
)
def test_guest_counts_as_recovered_when_it_has_booted_and_its_services_work(
    inside, reads, expected
):
    before = hypervisor(0, inside, boot="old")
    timeline = [
        TimedHostRead(at, at + READ_S, assess("box", before, it)) for at, it in reads.items()
    ]
    last = time_fault(timeline, 0, 90, is_target=True).services[0]
    assert (last.service, last.lower_s, last.upper_s) == expected


def test_podman_container_is_timed_by_the_start_of_its_process():
    def with_wiki(base, now_s, started_s):
        services = {"container wiki": ServiceBehaviour(start=1000 + started_s)}
        return state(
            units=base.units.value,
            engines={"wiki": RunningContainer(engine="podman", name="wiki", image="wiki")},
            behaviour=HostServiceBehaviour(
                services=services, now=1002 + now_s, taken_at=7002 + now_s
            ),
        ).model_copy(update={"taken_at": 7000 + now_s})

    result = assess("box", with_wiki(BEFORE, 0, -400), with_wiki(host(40), 40, 25))
    reading = TimedHostRead(FAULT_AT + 40, FAULT_AT + 43, result)
    last = time_fault([reading], FAULT_AT, 90, is_target=True).services[0]
    assert (last.service, last.upper_s) == ("container wiki", 25)


def test_start_shortly_before_the_fault_is_not_taken_for_a_restart():
    reads = readings({90: {"boot": "old", "started_s": -1}}, host(0, -1, boot="old"))
    outages = time_fault(reads, FAULT_AT, 90, is_target=True, interrupted=["nginx.service"])
    assert (outages.services, outages.untimed) == ((), ("nginx",))
