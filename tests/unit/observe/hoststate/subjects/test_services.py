"""What daemons hold at run time, what a shutdown killed, and the owner's own subjects."""

from blackstart.drivers.sections import ScriptSectionOutput, run_section
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import (
    DatabaseServer,
    HostState,
    ResourceServedByDaemon,
    ServiceDirectoryState,
)
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.custom import LONGEST_VALUE, custom_subject
from blackstart.observe.hoststate.subjects.jails import JAILS
from blackstart.observe.hoststate.subjects.previous_boot import KILLED, killed_section
from tests.support.common.matchers import Ending
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, case, lost, parse, table, warning


def daemon(**fields):
    return {"daemons": {"zone": ResourceServedByDaemon(owner="a.service", **fields)}}


NO_ITEMS, PROGRAM = {"daemons": {}}, {"programs": {"a": "cron"}}


@table(
    case("kept", daemon(), daemon()),
    case("gone", daemon(), NO_ITEMS, lost("is missing", fix="journalctl -b -n 50 -u a.service")),
    case("gone at a boot", daemon(), NO_ITEMS, lost("may not have been saved"), rebooted=True),
    case("backend", daemon(is_backend=True), NO_ITEMS, lost("zone is down", external=True)),
    case("program ended", PROGRAM, {"programs": {}}),
    case("program ended at a boot", PROGRAM, {"programs": {}}, warning("runs"), rebooted=True),
    case("program runs again", PROGRAM, PROGRAM, rebooted=True),
)
def test_daemon_runtime_object_such_as_a_zone_that_disappears_is_a_regression(row):
    row.check()


def killed(empty, owner="a.service", key="d"):
    found = ServiceDirectoryState(owner=owner, role="", path="/srv", empty=empty)
    return {"killed": ("a.service",), "directories": {key: found}}


DATABASE = {"databases": {"db": DatabaseServer(owner="a.service", engine="MySQL")}}
ONLY_KILLED = warning("the shutdown killed it")


@table(
    case("writing", killed(0), killed(1), lost("writing to /srv", final=True), rebooted=True),
    case("same boot", killed(0), killed(1)),
    case("not writing", killed(1), killed(1), ONLY_KILLED, rebooted=True),
    case("fewer empty files", killed(1), killed(0), ONLY_KILLED, rebooted=True),
    case("another unit's files", killed(0), killed(1, "b.service"), ONLY_KILLED, rebooted=True),
    case("new directory", killed(0), killed(1, key="e"), ONLY_KILLED, rebooted=True),
    case("database server", killed(0) | DATABASE, killed(1), ONLY_KILLED, rebooted=True),
)
def test_service_killed_at_shutdown_is_a_regression_only_if_it_left_empty_files(row):
    row.check()


def test_killed_services_are_parsed_from_the_journal():
    assert parse(KILLED, "a.service: State 'stop-sigterm' timed out.", "other") == {"a.service": 0}


def test_warning_says_how_long_the_shutdown_waited_and_points_to_the_journal(tmp_path):
    timed_out = "a.service: State 'stop-sigterm' timed out. Killing."
    (tmp_path / "log").write_text(
        "[   20.000000] app systemd[1]: Stopping a.service - A...\n"
        "[  500.100000] app systemd[1]: Stopping a.service - A...\n"
        "[  545.200000] app systemd[1]: a.service: Stopping timed out. Terminating.\n"
        f"[  590.300000] app systemd[1]: {timed_out}\n"
    )
    script = f'case $* in *UNIT=a.service) cat {tmp_path}/log ;; *) echo "{timed_out}" ;; esac'
    tool(tmp_path, "journalctl", script)
    lines = run_section(LocalRunner(tmp_path), "app", killed_section(1), timeout_s=60)

    after = state(killed=parse(KILLED, *lines), **boot("second"))
    (problem,) = compare(state(killed=(), **boot()), after).warnings

    assert problem.text.endswith("killed it after waiting 90s")
    assert problem.fix == "journalctl -b -1 -n 50 -u a.service  # find out what delays its stop"


def test_jails_are_parsed_from_the_status_of_fail2ban():
    assert parse(JAILS, "|- Number of jail: 2", "`- Jail list: sshd, nginx") == ("nginx", "sshd")


def test_long_value_from_a_custom_collector_is_stored_as_a_digest():
    subject, longest = custom_subject("own"), "x" * LONGEST_VALUE
    lines = ("a", "", "b one  two ", f"c {longest}", f"d {longest}x")
    found = subject.parse(HostScriptOutput({subject.sections[0].name: ScriptSectionOutput(lines)}))
    assert found == {"a": "", "b": "one  two", "c": longest, "d": Ending("digest ...")}
    assert len(found["d"]) == len("digest ") + 12


def test_missing_key_or_changed_value_in_custom_collector_output_is_a_regression():
    before, after = (
        HostState(custom={"own": Observed(source="test", value=it)})
        for it in ({"a": "", "b": "1", "c": "1", "d": ""}, {"b": "2", "c": "1", "d": "1"})
    )
    assert [(it.text, it.before, it.after) for it in compare(before, after).lost] == [
        ("own: a is missing", "present", "absent"),
        ("own: b was 1, and is now 2", "1", "2"),
        ("own: d was empty, and is now 1", "present", "1"),
    ]
