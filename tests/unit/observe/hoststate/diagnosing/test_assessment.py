"""From two states to a host's verdict: unread parts, ``tolerate:`` entries and the table."""

import re
from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.model.repairs.units import enable_units
from blackstart.model.site.compare_options import Comparing
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, rules_for
from blackstart.observe.hoststate.comparing.compare import compare, without_variation
from blackstart.observe.hoststate.comparing.tolerances import find_tolerance
from blackstart.observe.hoststate.diagnosing.assessment import EVIDENCE_LINES, assess
from blackstart.observe.hoststate.losses import logs
from blackstart.observe.hoststate.model import (
    HostState,
    ListeningPort,
    ListeningPorts,
    StateReadError,
)
from tests.support.common.matchers import Ending
from tests.support.invariants.drill_evidence import site
from tests.support.states.assessment_cases import BROKEN, PORTS, TODAY, WELL, YESTERDAY, entry
from tests.support.states.came_back import judge_host
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, engines, unit, units

FAILS, LACKS = (
    unknown_fact("test", "exit 1"),
    StateReadError.unavailable("no Python").as_part("test"),
)


def test_fix_of_a_warning_has_sudo_for_another_login():
    result = replace(assess("nas", WELL, WELL), warnings=(problem("units", fix=enable_units("a")),))
    inventory = SimpleNamespace(nodes={"nas"}, ssh_of=lambda _: SimpleNamespace(user="admin"))
    assert result.with_warnings_for_login(inventory).warnings[0].fix == "sudo systemctl enable a"


def problem(part, subject="", **fields):
    return StateRegression(part=part, text="", subject=subject, **fields)


FAILED_UNIT = problem("units", "a.service", after="failed")
OF_UNIT = problem("ports", "80/tcp", owner="a.service")


@pytest.mark.parametrize(
    ("found", "path", "is_covered"),
    [
        (OF_UNIT, "hosts/nas/ports/80/tcp", True),
        (OF_UNIT, "hosts/other/ports", False),
        (OF_UNIT, "hosts/nas/units/a.service", True),
        (OF_UNIT, "hosts/nas/failed_units/a.*", True),
        (OF_UNIT, "hosts/nas/failed_units/b.*", False),
        (OF_UNIT, "hosts/nas/failed_units/*", False),
        (OF_UNIT, "hosts/nas/f*e", False),
        (problem("ports", "80/tcp"), "hosts/nas/units", False),
        (FAILED_UNIT, "hosts/nas/failed_units", True),
        (FAILED_UNIT, "hosts/nas/system_state", False),
        (problem("units", "a.service", looping=True), "hosts/nas/failed_units", True),
        (problem("units", "a.service"), "hosts/nas/failed_units", False),
        (problem("units"), "hosts/nas/system_state", True),
        (problem("units", after="failed"), "hosts/nas/failed_units", False),
        (problem("containers", "web"), "undeclared/nas/containers/web", True),
        (problem("containers", "p/web"), "undeclared/nas/containers/p-web-1", True),
        (problem("containers", "p/web"), "compose/p/containers/web", True),
        (problem("mounts", "/srv"), "undeclared/nas/mounts//srv", True),
        (problem("routes", "/srv"), "undeclared/nas/mounts", False),
    ],
)
def test_allowlist_entry_matches_a_regression_by_its_own_key_its_unit_or_a_legacy_key(
    found, path, is_covered
):
    assert (find_tolerance("nas", found, [entry(path)], TODAY) is not None) is is_covered


def test_valid_allowlist_entry_is_preferred_to_an_expired_one():
    entries = [entry("hosts/nas", YESTERDAY), entry("hosts/nas")]
    assert find_tolerance("nas", OF_UNIT, entries, TODAY) is entries[1]


def assessed(before=WELL, after=BROKEN, *tolerate):
    return assess("nas", before, after, tolerate=tolerate, today=TODAY)


def test_differences_table_lists_failures_consequences_warnings_and_allowlisted_problems():
    rows = assessed(WELL, BROKEN, entry("hosts/nas/ports/81")).table.rows
    assert [(it.result, it.path, it.before, it.after) for it in rows] == [
        ("lost", "hosts/nas/units/a.service", "running", "failed"),
        ("consequence", "hosts/nas/ports/80/tcp", "listens", "absent"),
        ("warning", "hosts/nas/sysctls/vm.a", "1", "2"),
        ("tolerated", "hosts/nas/ports/81/tcp", "listens", "absent"),
    ]


def test_failed_unit_report_shows_its_closed_port_the_allowlist_expiry_date_and_the_log_tail():
    result = assessed(WELL, BROKEN, entry("hosts/nas", YESTERDAY))
    log = [str(it) for it in range(EVIDENCE_LINES + 3)]
    (loss,) = result.with_logs({"a.service": log}).losses
    assert loss.reason == Ending("80/tcp...(and 1 more) (tolerated until 2030-01-01)")
    assert loss.evidence[2:-1] == tuple(f"log: {it}" for it in log[3:])


def test_failed_unit_report_with_a_single_consequence_mentions_no_further_ones():
    (loss,) = assessed(WELL, BROKEN, entry("hosts/nas/ports/81")).losses
    assert loss.reason == Ending("as a result, port 80/tcp (a) no longer listens")


def test_allowlisting_a_unit_does_not_hide_the_failure_of_a_dependent_unit():
    both = {"a.service": unit(), "b.service": unit(requires=("a.service",))}
    result = assessed(state(**units(both)), state(**units()), entry("hosts/nas/units/a.service"))
    assert [it.problem.subject for it in result.losses] == ["b.service"]


def test_allowlist_entry_also_hides_warnings_and_unreadable_parts_of_the_host_state():
    result = assessed(WELL, BROKEN.model_copy(update={"ports": FAILS}), entry("hosts/nas"))
    assert (result.losses, result.warnings, result.unread) == ((), (), ())


@pytest.mark.parametrize(
    ("before", "parts"),
    [
        ({"ports": FAILS, "edited": FAILS}, ["ports"]),
        ({"units": FAILS, "containers": FAILS}, ["units", "containers"]),
        ({"units": FAILS, "runs_systemd": False, "containers": FAILS}, []),
    ],
)
def test_host_read_errors_are_reported_except_for_the_edited_file_list_or_without_systemd(
    before, parts
):
    assert [it.part for it in assessed(HostState(**before), HostState(**before)).unread] == parts


def test_containers_that_became_unreadable_are_reported_without_systemd():
    before = HostState(containers={"source": "docker ps", "value": {}}, runs_systemd=False)
    after = HostState(containers=FAILS, runs_systemd=False)
    assert [problem.part for problem in assessed(before, after).unread] == ["containers"]


@pytest.mark.parametrize(
    ("before", "after", "text", "final"),
    [
        (HostState(ports=FAILS), WELL, "read before: exit 1", True),
        (WELL, HostState(ports=LACKS), "read now: no Python", False),
        (
            HostState(failures={"the port 80": "x"}),
            HostState(),
            "80 could not be read before: x",
            True,
        ),
        (HostState(), HostState(failures={"the port 80": "x"}), "read now: x", False),
    ],
)
def test_unreadable_host_state_is_retried_unless_it_was_the_baseline_read_that_failed(
    before, after, text, final
):
    (found,) = compare(before, after).unread
    assert (found.text, found.final) == (Ending(text), final)
    assert found.subject == ("80" if found.part == "unread" else "")
    assert bool(assessed(before, after).awaited) is not final


def test_unreadable_parts_of_the_host_state_are_grouped_by_their_error():
    before = HostState(answers=LACKS, gaps={"a": "no Python"}, varying=("ports/1", "a/b#page"))
    assert compare(before, before).uncompared == ("a, answers: no Python", Ending("ports/1: ..."))


def test_ports_and_sysctls_that_differ_between_two_baseline_reads_are_marked_as_volatile():
    assert without_variation(BROKEN, WELL).varying == (
        "ports/80/tcp",
        "ports/81/tcp",
        "sysctls/vm.a",
    )


@pytest.mark.parametrize(
    ("result", "options", "text"),
    [
        (assessed(WELL, WELL), {}, "came back"),
        (assessed(WELL, WELL), {"exclude_ports": [9]}, "without 9 (excluded in `compare:`)"),
        (assessed(HostState(answers=LACKS)), {}, "were not compared (no Python)"),
        (assessed(state(answers={})), {}, "nothing was compared"),
        (assessed(WELL, BROKEN, entry("hosts/nas")), {}, "except 3 tolerated"),
    ],
)
def test_summary_of_a_passed_comparison_says_what_was_not_compared(result, options, text):
    assert result.describe_pass(Comparing(**options)) == Ending(text)


@pytest.mark.parametrize(
    ("after", "came_back"),
    [
        (BROKEN, {"unit": 0, "port": 0}),
        (
            state(**units({"a.service": unit()}), ports=ListeningPorts(listeners={})),
            {"unit": 1, "port": 0},
        ),
        (state(**units({"a.service": unit()}, "starting"), ports=PORTS), {"unit": 1, "port": 2}),
        (state(**units({"a.service": unit("failed"), "b.service": unit("failed")})), {"unit": 0}),
    ],
    ids=["unit failed", "ports closed", "still booting", "new unit failed too"],
)
def test_summary_counts_the_units_and_ports_without_a_problem_as_recovered(after, came_back):
    assert assessed(WELL, after).coverage.came_back == came_back


@pytest.mark.parametrize(
    ("before", "after", "rebooted"),
    [
        (boot("a") | units(), boot("a") | units(), False),
        (boot("a"), boot("b"), True),
        (units(started="1"), units(started="2"), True),
        (boot("a") | units(), {}, False),
        ({}, boot("a") | units(), False),
    ],
)
def test_reboot_is_recognised_by_the_boot_id_or_the_start_of_systemd(before, after, rebooted):
    assert HostStateChangesBuilder(state(**before), state(**after)).rebooted is rebooted


@pytest.mark.parametrize(
    ("owner", "command"),
    [
        ("container both", "podman logs --tail 50 new"),
        ("container gone", "docker logs --tail 50 old"),
        ("container other", "docker logs --tail 50 other"),
        ("a.service", "journalctl -b -n 50 -u a.service"),
        ("session-1.scope", "ss -lntup"),
    ],
)
def test_suggested_log_command_uses_the_latest_known_name_of_the_container(owner, command):
    before = state(**engines(both={"name": "old"}, gone={"name": "old"}))
    after = state(**engines(both={"name": "new", "engine": "podman"}))
    assert HostStateChangesBuilder(before, after).log_command(owner) == command


@pytest.mark.parametrize("host", ["a1", "nas", "box"])
def test_missing_guest_is_a_regression_whether_or_not_its_host_has_a_hypervisor_api(host):
    before, after = state(guests=("container 101",)), state(guests=())
    (loss,) = assess(host, before, after, rules_for(site(), host)).losses
    assert loss.path == f"hosts/{host}/guests/101"


STARTING = state(**units({"a.service": unit("activating")}))
UNREAD = HostState(ports=FAILS, sysctls=FAILS)
EDITED = state(edited=tuple(f"/etc/firewalld/{it}" for it in "abcde"))


@pytest.mark.parametrize(
    ("record", "twin", "expected"),
    [
        (
            HostStatesAroundFault(WELL, BROKEN),
            False,
            [("fail", "; inspect: on nas: journalctl -b -n 50 -u a.service")],
        ),
        (HostStatesAroundFault(WELL, BROKEN), True, [("fail", "")]),
        (HostStatesAroundFault(WELL, STARTING), False, [("fail", "still activating")]),
        (HostStatesAroundFault(WELL, STARTING), True, [("unproven", "still activating")]),
        (
            HostStatesAroundFault(WELL, UNREAD),
            False,
            [("unproven", "ports could not be read now: exit 1")],
        ),
        (HostStatesAroundFault(None, WELL, "nas: x"), False, [("unproven", "before the fault: x")]),
        (HostStatesAroundFault(None, is_optional=True), False, []),
        (
            HostStatesAroundFault(WELL, error="x", is_optional=True),
            False,
            [("fail", "now fails: x")],
        ),
        (HostStatesAroundFault(WELL, error="x"), True, [("unproven", "now fails: x")]),
        (HostStatesAroundFault(WELL), False, [("unproven", "the drill ended first")]),
        (
            HostStatesAroundFault(EDITED, error="x", lockout_risks="1234"),
            False,
            [("fail", "x; 1; 2; 3; edited...firewalld/d and 1 more")],
        ),
    ],
)
def test_host_verdict_is_fail_only_for_a_regression_that_was_observed_on_the_real_site(
    record, twin, expected
):
    found, _ = judge_host(site(), "nas", record, TODAY, twin=twin)
    assert [(it.verdict, it.reason) for it in found] == [(a, Ending(b)) for a, b in expected]


def test_service_that_is_still_starting_fails_the_host_verdict_by_default():
    assert (
        judge_host(site(), "nas", HostStatesAroundFault(WELL, STARTING), TODAY)[0][0].verdict
        == "fail"
    )


def test_journalctl_command_for_a_user_unit_filters_on_the_systemd_user_unit_field():
    before = state(**units({"user@1000.service": unit()}))
    command = HostStateChangesBuilder(before, before).log_command("wiki.service")
    assert command == "journalctl -n 50 _SYSTEMD_USER_UNIT=wiki.service"


@pytest.mark.parametrize(
    ("key", "name", "fix"),
    [
        ("units/a.service", "a.service", "journalctl -b -n 50 -u a.service"),
        ("containers/web", "container web", "docker logs --tail 50 web"),
        ("guests/101", "101", ""),
    ],
)
def test_restart_loop_seen_across_reads_is_a_regression_with_the_matching_log_command(
    key, name, fix
):
    (loss,) = compare(WELL, WELL.with_restarting((key,))).lost
    assert (loss.key, loss.text, loss.fix) == (key, f"{name} restarts in a loop", fix)


@pytest.mark.parametrize("active", ["activating", "failed"])
def test_unit_in_a_restart_loop_is_reported_once_and_other_units_stay_pending(active):
    before = state(**units({"a.service": unit(), "b.service": unit()}))
    after = state(**units({"a.service": unit(active), "b.service": unit("activating")}))
    changes = compare(before, after.with_restarting(("units/a.service",)))
    assert [loss.subject for loss in changes.lost] == ["a.service"]
    assert [starting.subject for starting in changes.pending] == ["b.service"]


@pytest.mark.parametrize(
    "line",
    [
        "ERROR Command failed (with return code 1): ipmitool -H 192.0.2.9 -U admin -P {} sdr",
        "ERROR Command failed (with return code 5): mosquitto_sub -u home -P {} -t meter",
        "Failed to execute ('ipmitool', '-U', 'admin', '-P', '{}') for cartridge 1",
        "subprocess.CalledProcessError: Command '['backup', '--password', '{}']' returned non-zero",
    ],
    ids=["ipmitool", "mosquitto", "maas", "python"],
)
def test_loss_quotes_a_logged_command_without_its_password(line):
    before, after = units({"a.service": unit()}), units({"a.service": unit("failed", "failed")})
    log = logs.messages([logs.clean(f"[ 9.1] a[7]: {line.format('tulips')}")], of_unit=True)
    result = assess("box", state(**before), state(**after))
    (loss,) = result.with_logs({"a.service": log}).losses
    assert line[:14] in loss.reason
    assert "tulips" not in " ".join((loss.reason, *loss.evidence))


def listening(boot_id, owners):
    """Return a host whose units all run, and that has a listener for each port of ``owners``."""
    listeners = {
        port: ListeningPort(program=name, unit=f"{name}.service", addresses=("192.0.2.10",))
        for port, name in owners.items()
    }
    running = units({"dnsmasq.service": unit(), "unbound.service": unit()})
    return state(**boot(boot_id), **running, ports=ListeningPorts(listeners=listeners))


def printed_paths(before, after):
    lines = (line for loss in assess("box", before, after).losses for line in loss.evidence)
    return re.findall(r"'(hosts/[^']+)'", " ".join(lines))


def untolerated(before, after, paths):
    result = assess("box", before, after, tolerate=[*map(entry, paths)], today=TODAY)
    return [lost.subject for loss in result.losses for lost in (loss.problem, *loss.consequences)]


@pytest.mark.parametrize("ports", [("53/tcp", "53/udp"), ("53/tcp", "53/udp", "67/udp")])
def test_printed_paths_tolerate_all_ports_of_a_finding(ports):
    before, after = listening("first", dict.fromkeys(ports, "dnsmasq")), listening("second", {})
    paths = printed_paths(before, after)
    assert paths == [f"hosts/box/ports/{port}" for port in ports]
    assert untolerated(before, after, paths) == []


def test_printed_paths_tolerate_the_units_that_require_a_failed_one():
    def host(*status):
        web = unit(*status, requires=("db.service",))
        return state(**units({"db.service": unit(*status), "web.service": web}))

    before, after = host(), host("failed", "failed")
    assert len(assess("box", before, after).losses) == 1
    assert untolerated(before, after, printed_paths(before, after)) == []


@pytest.mark.parametrize("tolerated", ["53/tcp", "53/udp"])
@pytest.mark.parametrize("other", ["25/tcp", "67/udp"])
def test_tolerated_port_covers_only_its_own_number_in_the_other_protocol(tolerated, other):
    before = listening("first", dict.fromkeys((other, "53/tcp", "53/udp"), "dnsmasq"))
    assert untolerated(before, listening("second", {}), [f"hosts/box/ports/{tolerated}"]) == [other]


@pytest.mark.parametrize(
    ("udp_owner", "remaining"),
    [("unbound", {}), ("dnsmasq", {"53/tcp": "dnsmasq"})],
    ids=["another service", "the tolerated port still listens"],
)
def test_other_protocol_is_covered_only_if_one_service_lost_both(udp_owner, remaining):
    before = listening("first", {"53/tcp": "dnsmasq", "53/udp": udp_owner})
    after = listening("second", remaining)
    assert untolerated(before, after, ["hosts/box/ports/53/tcp"]) == ["53/udp"]
