"""A configuration test that hangs, or that calls a server, is a gap and costs only itself.

The daemons are scripts, and the containers' sandbox is replaced with a plain ``exec``.
"""

import select
import shlex
import socket
import sys

import pytest

from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Unproven
from blackstart.model.hosts.services import SANDBOX_REASON
from blackstart.observe.collect.host import config_tests, container_config_tests, unit_settings
from blackstart.observe.collect.host.config_tests import (
    parse_rejected_configs,
    parse_untested_configs,
    shell_functions,
)
from blackstart.observe.collect.host.container_config_tests import parse_container_config_tests
from tests.support.checks.check_runner import call
from tests.support.checks.host_boots import checks, saying
from tests.support.common.privileges import need_namespaces, need_syscall_supervisor
from tests.support.hosts.local_runner import LocalRunner, tool

EXEC = "import os, sys; os.execv(sys.argv[4], sys.argv[4:])"
BROKEN = "echo unknown directive; exit 1"
ACCEPTED = "echo 'nginx: the configuration file /etc/nginx/nginx.conf syntax is ok'"


@pytest.fixture
def run_tests(tmp_path):
    """Return a function that tests ``{NAME: (DAEMON, SCRIPT)}``, and returns errors and gaps."""
    need_syscall_supervisor()

    def run(place, daemons, *, python=sys.executable, budget_s=60, timeout_s=30):
        tool(tmp_path, "python3", f'exec {python} "$@"')
        records = ""
        for name, (daemon, script) in daemons.items():
            (tmp_path / name).mkdir()
            tool(tmp_path / name, daemon, script)
            path = tmp_path / name / daemon
            if place == "container":
                records += f"container {name}\nword {path}\ntest 1\n"
            else:
                records += f"unit {name}.service\nbinary {path}\nword {path}\nend\n"
        text = f"records={shlex.quote(records)} nl='\n' sealed=yes container_sandbox='{EXEC}'\n"
        if place == "host":
            text += ShellScriptFile(unit_settings.__file__)("each_service", SECONDS=timeout_s)
        text += f"own_uid=0\n{shell_functions('dns')}deadline=$((now + {budget_s}))\n"
        if place == "host":
            text += ShellScriptFile(config_tests.__file__)("units", DAEMONS=config_tests.DAEMONS)
            text += "each_service 3>&1 | cat"
        else:
            scripts = ShellScriptFile(container_config_tests.__file__)
            text += scripts("each_container", SECONDS=timeout_s)
        output = LocalRunner(tmp_path).run("here", text, timeout_s=120).stdout
        lines = tuple(output.splitlines())
        if place == "container":
            tests = parse_container_config_tests(lines)
            return tests.errors, tests.gaps
        return tuple(
            {unit.removesuffix(".service"): why for unit, why in parse(lines).items()}
            for parse in (parse_rejected_configs, parse_untested_configs)
        )

    return run


@pytest.fixture
def request_command():
    """Yield a command that connects to a server, and fail the test if that succeeds."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        code = f"import socket; socket.create_connection({server.getsockname()})"
        yield shlex.join([sys.executable, "-IS", "-c", code])
        assert select.select([server], [], [], 0)[0] == []


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("place", ["host", "container"])
def test_a_test_that_calls_a_server_is_a_gap(run_tests, request_command, place):
    callers = {name: (name, request_command) for name in ("haproxy", "mariadbd", "php-fpm8.2")}
    callers["careless"] = ("lighttpd", f"{request_command}; true")
    errors, gaps = run_tests(place, callers | {"broken": ("lighttpd", BROKEN)})
    assert errors == {"broken": "unknown directive"}
    assert gaps.keys() == callers.keys()
    assert all(why.startswith(f"{SANDBOX_REASON}: it sends a request") for why in gaps.values())


@pytest.mark.parametrize("place", ["host", "container"])
def test_output_after_a_blocked_request_does_not_replace_the_reason(run_tests, place):
    reason = "it sends a request to 192.0.2.1 port 80"
    script = f"printf 'early\\n{reason}\\nlate\\n' >&2; exit 123"
    _, gaps = run_tests(place, {"proxy": ("haproxy", script)})
    assert gaps == {"proxy": f"{SANDBOX_REASON}: {reason}"}


def test_a_host_without_python_runs_its_tests_without_a_network(run_tests, request_command):
    need_namespaces("net")
    daemons = {
        "caller": ("haproxy", f"{request_command} 2>&1 | tail -n 1; exit 1"),
        "broken": ("lighttpd", BROKEN),
    }
    errors, gaps = run_tests("host", daemons, python="false")
    assert errors == {"broken": "unknown directive"}
    assert gaps["caller"].startswith(SANDBOX_REASON)


@pytest.mark.extended
@pytest.mark.parametrize("place", ["host", "container"])
def test_a_hanging_test_does_not_use_up_the_time_of_the_next(run_tests, place, tmp_path):
    """The first test ends only once the second has run."""
    daemons = {
        "slow": ("haproxy", f"until [ -e {tmp_path}/ran ]; do sleep 0.1; done; {BROKEN}"),
        "next": ("haproxy", f"touch {tmp_path}/ran"),
    }
    assert run_tests(place, daemons) == ({"slow": "unknown directive"}, {})


@pytest.mark.extended
@pytest.mark.parametrize("place", ["host", "container"])
@pytest.mark.parametrize(
    ("limits", "reason"), [({"timeout_s": 1}, "timed out"), ({"budget_s": 0}, "ran out")]
)
def test_a_test_without_a_result_is_a_gap(run_tests, place, limits, reason):
    errors, gaps = run_tests(place, {"db": ("mariadbd", "sleep 100")}, **limits)
    assert not errors
    assert gaps["db"].endswith(reason)


@pytest.mark.parametrize("place", ["host", "container"])
def test_nginx_is_judged_by_what_follows_its_syntax(run_tests, place):
    failures = {
        "deleted": 'open() "/logs/a.log" failed (2: No such file or directory)',
        "hidden": 'mkdir() "/cache" failed (30: Read-only file system)',
    }
    if place == "container":
        failures["healthy"] = "listen() to 0.0.0.0:80, backlog 511 failed (1: not permitted)"
    daemons = {
        name: ("nginx", f"{ACCEPTED}; echo 'nginx: [emerg] {failure}'; exit 1")
        for name, failure in failures.items()
    }
    errors, gaps = run_tests(place, daemons)
    assert errors == {"deleted": f"nginx: [emerg] {failures['deleted']}"}
    assert [*gaps] == ["hidden"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("lines", "blocks"),
    [
        (["sandboxed ssh.service it sends a request to 192.0.2.1 port 80"], False),
        (["offline", "ssh.service bad addr or host: nas (Name or service not known)"], False),
        (["unchecked ssh.service the configuration test timed out"], True),
    ],
)
def test_only_a_gap_that_the_sandbox_causes_does_not_block(lines, blocks):
    arguments = {"host": "a1", "host_boot_facts": {"a1": saying("refused", *lines)}}
    with pytest.raises(Unproven) as raised:
        call(checks()["services_accept_their_settings"], arguments)
    assert raised.value.blocks is blocks
