"""The ages, restarts and ends of units and containers, on which the waiting rule relies."""

import json

import pytest

from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.model import ContainerState, SystemdState, SystemdUnit
from blackstart.observe.hoststate.subjects.containers import _parse_containers
from blackstart.observe.hoststate.subjects.units import _parse_units
from tests.support.states.host_states import state
from tests.support.states.subject_cases import engines, unit

NOON = 1_893_499_200  # 2030-01-01 12:00:00 UTC
DEAD = {"active": "inactive", "sub": "dead"}


def host(boot, uptime_s, containers=None, **fields):
    app = SystemdUnit(**{"active": "active", "sub": "running", "file": "enabled"} | fields)
    units = SystemdState(state="running", started=boot, age_s=uptime_s, units={"app.service": app})
    return state(units=units, containers=containers or {})


def container_host(boot, uptime_s, status="running", **fields):
    app = ContainerState(name="app", image="app:1", image_id="1", status=status, **fields)
    return host(boot, uptime_s, {"app": app})


STABLE = host("1", 90_000, age_s=90_000)
unit_or_container = pytest.mark.parametrize(
    "build", [host, container_host], ids=["unit", "container"]
)


@pytest.mark.parametrize(
    ("started", "ticks"),
    [
        ("1970-01-01 00:00:20", 15_000),
        ("2030-01-01 11:57:50", 999_000),
        ("2031-01-01 00:00:00", 15_000),
    ],
    ids=["clock set forward", "suspended", "clock set back"],
)
def test_service_uptimes_do_not_depend_on_the_wall_clock_at_boot(started, ticks):
    text = f"""Now={NOON}\nTicks={ticks}\nSystemState=starting
UserspaceTimestamp=Thu 1970-01-01 00:00:04 UTC\nUserspaceTimestampMonotonic=4000000

Id=app.service\nLoadState=loaded\nActiveState=active\nSubState=running
ActiveEnterTimestamp=Tue {started} UTC\nActiveEnterTimestampMonotonic=20000000"""
    units = _parse_units(tuple(text.splitlines()))
    assert (units.age_s, units.units["app.service"].age_s) == (146, 130)
    assert units.units["app.service"].ended_s is None


@pytest.mark.parametrize("ticks", [999_000, 1_700], ids=["after a suspend", "during the read"])
def test_service_that_has_just_started_has_an_uptime_of_zero(ticks):
    text = f"""Now={NOON}\nTicks={ticks}\nSystemState=running

Id=app.service\nLoadState=loaded\nActiveState=active\nSubState=running
ActiveEnterTimestamp=Tue 2030-01-01 12:00:00 UTC\nActiveEnterTimestampMonotonic=20000000"""
    assert _parse_units(tuple(text.splitlines())).units["app.service"].age_s == 0


def test_unit_whose_start_time_is_in_the_future_counts_as_just_started():
    assert compare(STABLE, host("2", 20, age_s=-3600)).ages == {"units/app.service": 0}


def test_container_whose_start_time_is_in_the_future_needs_its_hold_time():
    changes = compare(container_host("1", 90_000), container_host("2", 20, age_s=-3600, restarts=1))
    assert (changes.ages, changes.pending) == ({"containers/app": -3600}, ())


@pytest.mark.parametrize(
    ("uptime_s", "restarts", "age_s", "result"),
    [
        (1000, 9, 100, "loop"),
        (270, 2, 90, "pending"),
        (340, 2, 160, "healthy"),
        (130, 20, 70, "healthy"),
        (80_000, 6, 500, "healthy"),
    ],
)
@unit_or_container
def test_restarted_service_is_healthy_only_once_its_uptime_exceeds_its_time_between_crashes(
    build, uptime_s, restarts, age_s, result
):
    changes = compare(build("1", 90_000), build("2", uptime_s, restarts=restarts, age_s=age_s))
    assert ("loop" if changes.lost else "pending" if changes.pending else "healthy") == result


@unit_or_container
def test_restart_loop_without_a_reboot_is_detected_from_the_time_between_the_two_reads(build):
    (loss,) = compare(build("1", 90_000), build("1", 91_000, restarts=9, age_s=100)).lost
    assert loss.looping


@unit_or_container
def test_service_restarting_at_its_pre_reboot_rate_is_treated_as_healthy(build):
    before = build("1", 90_000, restarts=900, age_s=50)
    changes = compare(before, build("2", 950, restarts=9, age_s=50))
    assert (changes.lost, changes.pending, changes.ages) == ((), (), {})


@pytest.mark.parametrize(
    ("fields", "is_final"),
    [
        ({}, False),
        ({"ended_s": 5}, True),
        ({"ended_s": 5, "queued": True}, False),
        ({"skipped": True}, True),
    ],
)
def test_inactive_unit_counts_as_permanently_down_only_if_nothing_can_still_start_it(
    fields, is_final
):
    assert [loss.final for loss in compare(STABLE, host("2", 20, **DEAD, **fields)).lost] == [
        is_final
    ]


@pytest.mark.parametrize(
    ("status", "restart", "age_s", "is_final"),
    [
        ("exited", "no", 5, True),
        ("exited", "no", 20, True),
        ("exited", "no", 900, False),
        ("exited", "no", None, False),
        ("exited", "always", 900, True),
        ("created", "always", 5, False),
    ],
)
def test_stopped_container_is_awaited_unless_it_exited_in_this_boot_or_despite_its_restart_policy(
    status, restart, age_s, is_final
):
    after = container_host("2", 20, status, restart=restart, age_s=age_s)
    (loss,) = compare(container_host("1", 900), after).lost
    assert loss.final is is_final


@pytest.mark.parametrize(
    ("wanted_by", "installed", "is_disabled"),
    [
        ("multi-user.target", ("app.service",), True),
        ("multi-user.target", (), False),
        ("dev-ttyUSB0.device", ("app.service",), False),
    ],
)
def test_unit_disabled_after_the_baseline_is_not_awaited_and_its_fix_enables_it(
    wanted_by, installed, is_disabled
):
    unloaded = SystemdState(state="running", started="2", age_s=20, units={}, installed=installed)
    before = host("1", 900, wanted_by=(wanted_by,))
    (loss,) = compare(before, state(units=unloaded, containers={})).lost
    assert (loss.final, "enable --now" in loss.fix) == (is_disabled, is_disabled)


@pytest.mark.parametrize(
    ("target", "local", "losses"),
    [("network-online", False, 0), ("network-online", True, 1), ("multi-user", False, 1)],
)
def test_inactive_packaged_oneshot_unit_wanted_only_by_network_online_is_not_a_regression(
    target, local, losses
):
    before = host("1", 900, sub="exited", wanted_by=(f"{target}.target",), local=local)
    assert len(compare(before, host("2", 20, **DEAD)).lost) == losses


def docker(status="running", health="", attached=False, policy="no", project="", **more):
    row = ["/app", "app:1", "sha256:1", status, "2030-01-01T11:58:00Z", 0, attached, policy]
    row += [project, project and "app", "1", "False", "", "", health, more]
    return host("1", 900, _parse_containers((str(NOON), json.dumps(row))))


@pytest.mark.parametrize(
    ("fields", "losses"), [({}, 0), ({"project": "home"}, 1), ({"policy": "always"}, 1)]
)
def test_stopped_foreground_container_is_a_regression_only_if_it_ran_as_a_service(fields, losses):
    before, after = (docker(status, attached=True, **fields) for status in ("running", "exited"))
    assert len(compare(before, after).lost) == losses


@pytest.mark.parametrize(
    ("interval_s", "checked_at", "due_s"),
    [
        (300, "11:50", []),
        (300, "11:59", [0]),
        (300, "11:58", [0]),
        (30, "11:50", [30]),
        (120, "11:50", [120]),
    ],
)
def test_container_health_check_that_is_not_yet_due_is_listed_as_not_compared(
    interval_s, checked_at, due_s
):
    checks = ["", f"2030-01-01T{checked_at}:00Z"]
    after = docker(health="starting", interval=interval_s * 10**9, checks=checks)
    changes = compare(docker(health="healthy"), after)
    assert [problem.due_s for problem in changes.pending] == due_s
    assert bool(changes.uncompared) is (not due_s)


def test_health_check_time_is_read_in_the_time_zone_of_the_daemon():
    after = docker(health="starting", interval=300 * 10**9, checks=["2030-01-01T12:50:00.5+01:00"])
    assert after.containers.value["app"].first_check_s == 300


def test_fix_for_a_unit_that_did_not_start_is_to_enable_its_disabled_parent_unit():
    parent = SystemdUnit(active="active", sub="exited", file="disabled")
    child = SystemdUnit(
        active="active", sub="running", file="enabled-runtime", wanted_by=("db.service",)
    )
    before = SystemdState(state="running", units={"db.service": parent, "db@main.service": child})
    (loss,) = compare(
        state(units=before), state(units=SystemdState(state="running", units={}))
    ).lost
    assert (loss.fix, loss.final) == ("systemctl enable --now db.service", True)


@pytest.mark.parametrize(
    ("name", "file", "is_awaited"),
    [("ssh", "disabled", False), ("ssh", "enabled", True), ("cups", "disabled", True)],
)
def test_socket_activated_sshd_is_exempt_from_the_minimum_uptime_requirement(
    name, file, is_awaited
):
    units = {
        f"{name}.service": SystemdUnit(active="active", sub="running", file=file, age_s=1),
        f"{name}.socket": SystemdUnit(
            active="active", sub="running", triggers=(f"{name}.service",)
        ),
    }
    running = state(units=SystemdState(state="running", units=units))
    assert bool(compare(running, running).ages) is is_awaited


@pytest.mark.parametrize(
    ("name", "fields", "trigger", "is_awaited"),
    [
        ("a.service", {}, "", True),
        ("a.service", {"file": "disabled"}, "", True),
        ("a.service", {"file": "static"}, "", False),
        ("a.service", {}, "a.timer", True),
        ("a.service", {"file": "disabled"}, "a.timer", False),
        ("a.service", {"sub": "exited"}, "", False),
        ("a.service", {"restarts": 9, "age_s": 1}, "", False),
        ("a.socket", {}, "", False),
        ("getty@tty1.service", {}, "", False),
        ("ssh.service", {"file": "disabled"}, "", True),
        ("ssh.service", {"file": "disabled"}, "ssh.socket", False),
    ],
)
def test_minimum_uptime_is_required_only_of_units_that_ran_as_steady_daemons(
    name, fields, trigger, is_awaited
):
    others = {"web.service": unit(age_s=7)} | ({trigger: unit(triggers=(name,))} if trigger else {})
    before, after = (
        state(units=SystemdState(state="running", units={name: own} | others))
        for own in (unit(**fields), unit(age_s=0))
    )
    expected = {f"units/{name}": 0} if is_awaited else {}
    assert compare(before, after).ages == expected | {"units/web.service": 7}


@pytest.mark.parametrize(
    ("fields", "one_off", "ages"),
    [
        ({"age_s": 7}, False, {"containers/app": 7}),
        ({"age_s": 0}, False, {"containers/app": 0}),
        ({"age_s": -1}, False, {"containers/app": -1}),
        ({"age_s": 7, "status": "restarting"}, False, {}),
        ({"age_s": 7}, True, {}),
    ],
    ids=["running", "just started", "clock set back", "restarting", "job"],
)
def test_minimum_uptime_is_required_only_of_running_service_containers(fields, one_off, ages):
    before = state(
        containers=container_host("1", 900).containers.value, **engines(app={"one_off": one_off})
    )
    assert compare(before, container_host("2", 20, **fields)).ages == ages


@pytest.mark.parametrize(
    ("restarts", "age_s", "is_exempt"), [(2, 50, True), (1, 50, False), (2, 150, False)]
)
def test_service_that_restarted_regularly_before_is_exempt_from_the_minimum_uptime(
    restarts, age_s, is_exempt
):
    before = host("1", 350, restarts=restarts, age_s=age_s)
    assert (not compare(before, host("2", 20, age_s=5)).ages) is is_exempt


def test_minimum_uptime_is_required_of_the_services_of_a_lingering_user():
    running = state(user_units={"media": host("1", 20, age_s=5).units.value})
    assert compare(running, running).ages == {"user_units/media/app.service": 5}


@pytest.mark.parametrize(("restarted_after_s", "is_awaited"), [(5, False), (100, True)])
def test_restart_in_a_drill_is_measured_from_the_fault(restarted_after_s, is_awaited):
    after = host("1", 90_200, age_s=40, restarts=1).model_copy(update={"taken_at": NOON})
    began_at = NOON - 40 - restarted_after_s
    rules = StateComparisonOptions(fault=FaultWindow(began_at, began_at + 1))
    assert bool(compare(STABLE, after, rules).pending) == is_awaited
