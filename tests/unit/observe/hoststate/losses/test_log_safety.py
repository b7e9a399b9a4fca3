"""Reading a log starts no daemon, and passes on no secret."""

import subprocess

import pytest

from blackstart.drivers import sections
from blackstart.observe.collect.host.config_tests import parse_rejected_configs
from blackstart.observe.collect.host.docker import parse_daemon_config_error
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.losses import logs
from blackstart.observe.hoststate.model import ContainerState
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units


@pytest.mark.parametrize("is_active", [True, False])
def test_container_log_is_not_queried_unless_the_docker_service_is_active(tmp_path, is_active):
    programs = {"systemctl": f"exit {0 if is_active else 3}", "docker": ": >queried"}
    for name, body in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    wiki = ContainerState(name="wiki", image="wiki", image_id="1", status="running")
    script = logs.log_script("container wiki", state(containers={"wiki": wiki}))
    subprocess.run(["/bin/sh", "-c", script], env={"PATH": tmp_path}, cwd=tmp_path, check=True)
    assert (tmp_path / "queried").exists() is is_active


def test_quoted_log_line_has_its_labelled_password_redacted():
    assert logs.clean("the password for today: kWmzRtbqe") == "the password for today: <secret>"


@pytest.mark.parametrize("prefix", ["", "2026/12/30 02:44:19 ", "[2026-12-30T02:44:19.120Z] "])
def test_log_line_loses_its_timestamp_but_keeps_a_leading_address(prefix):
    line = f"file /var/log/app.log: {prefix}127.0.0.1:6379: Connection refused"
    expected = "/var/log/app.log: 127.0.0.1:6379: Connection refused"
    assert logs.messages([line], of_unit=True) == [expected]


@pytest.mark.parametrize(
    ("line", "name"),
    [
        (">>> 'requirepass {} # set in March'", "requirepass"),
        (">>> 'sentinel auth-pass main {}'", "sentinel"),
        ("STATEMENT:  CREATE ROLE app LOGIN PASSWORD '{}';", "CREATE"),
        ("[ERROR] unknown variable 'wsrep_sst_auth=backup:{}'", "wsrep_sst_auth"),
    ],
)
def test_echoed_line_is_quoted_without_its_password(line, name):
    password, service = "Tr0ub4dor-horse", "db.service"
    failed = units({service: unit("failed", "failed")})
    result = assess("box", state(**units({service: unit()})), state(**failed))
    log = logs.messages([logs.clean(f"[ 9.1] db[7]: {line.format(password)}")], of_unit=True)
    (loss,) = result.with_logs({service: log}).losses
    assert [text for text in (loss.reason, *loss.evidence) if password in text] == []
    assert name in " ".join(loss.evidence)


def test_failure_reason_quotes_only_the_name_of_an_underlined_statement(tmp_path):
    log = "'started' 'app[1]: error in line 2:' 'app[1]: logn admin tulips' 'app[1]:   ^'"
    tool(tmp_path, "podman", f"[ $1 = inspect ] || printf '%s\\n' {log}")
    runner = LocalRunner(tmp_path)
    reason = logs.read_failure_reason(runner, "box", "app", "podman")
    assert reason.startswith("“app[1]: error in line 2: logn <left out>")
    (messages,) = logs.read_logs(runner, "box", ["container app"], state()).values()
    assert "app[1]: logn <left out>" in messages


def test_errors_of_checkers_and_commands_lose_an_echoed_value(tmp_path):
    error, expected = 'invalid value "tulips"', 'invalid value "<left out>"'
    assert parse_rejected_configs([f"web.service {error}"]) == {"web.service": expected}
    assert parse_daemon_config_error([f"refused {error}"]) == expected
    section = sections.shell_section("test", 60, f"echo '{error}' >&2; exit 3")
    outputs = sections.run(LocalRunner(tmp_path), "box", [section], timeout_s=60)
    assert outputs["test"].error == f"exit 3: {expected}"


def test_message_of_a_helper_that_journald_gave_no_unit_is_the_cause(tmp_path):
    journalctl = """case $* in
        *--unit=*) echo '[ 2.0] systemd[1]: Failed to listen on sockets: Input/output error' ;;
        *UNIT=app.socket*) echo '[ 1.0] (sd-listen)[7]: Cannot assign requested address' ;; esac"""
    for name, body in {"journalctl": journalctl, "systemctl": ":"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    command = ["/bin/sh", "-c", logs.log_script("app.socket", state())]
    lines = subprocess.check_output(command, env={"PATH": tmp_path}, text=True).splitlines()
    cause = logs.best_line(logs.messages(lines, of_unit=True))
    assert cause == "(sd-listen): Cannot assign requested address"


def test_log_line_with_a_control_character_is_quoted_as_text(tmp_path):
    journalctl = """case $* in *--all*) printf '[ 1.0] app[7]: error: no\\007 disk\\n' ;;
        *) echo '[ 1.0] app[7]: [100B blob data]' ;; esac"""
    for name, body in {"journalctl": journalctl, "systemctl": ":"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    script = logs.log_script("app.service", state())
    output = subprocess.run(
        ["/bin/sh", "-c", script],
        env={"PATH": tmp_path},
        capture_output=True,
        text=True,
        check=True,
    )
    (line,) = logs.messages(logs.clean_lines(output.stdout.splitlines()), of_unit=True)
    assert ("error: no" in line, "\a" in line) == (True, False)
