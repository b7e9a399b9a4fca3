"""What checks say of units and print as their fix, tried on a real systemd."""

from collections.abc import Iterator

import pytest

from blackstart.drivers.sections import run
from blackstart.errors import Found
from blackstart.observe.collect.host.boot import SECTIONS, parse_boot_facts
from tests.support.checks.check_runner import call
from tests.support.checks.host_boots import answers, checks
from tests.support.machines.machine import Machine, machine

pytestmark = pytest.mark.integration

RUNS = ("[Service]", "Type=exec", "ExecStart=/bin/sleep infinity")
INSTALL = ("[Install]", "WantedBy=multi-user.target")


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with machine(tmp_path_factory.mktemp("fixes") / "disk") as booted:
        yield booted


def do(host: Machine, line: str) -> None:
    result = host.run("any", f"set -e; {line}", timeout_s=60)
    assert result.exit_code == 0, (line, result.stderr)


def fix(host: Machine, check: str) -> str:
    """The fix that a check prints; empty where it passes."""
    sections = [it for it in SECTIONS if it.name in ("units", "runtime", "failed", "acts")]
    facts = parse_boot_facts("a1", {**answers(), **run(host, "any", sections, timeout_s=60)})
    try:
        call(checks()[check], {"host": "a1", "host_boot_facts": {"a1": facts}})
    except Found as finding:
        return finding.fix
    return ""


def test_suggested_command_enables_an_instance_of_a_template(host: Machine) -> None:
    host.unit("multi-user.target", "[Unit]")
    host.unit("each@.service", *RUNS, *INSTALL)
    do(host, "systemctl start 'each@a\\x2db'")
    do(host, fix(host, "what_runs_is_enabled").data.command_line)
    do(host, "[ \"$(systemctl is-enabled 'each@a\\x2db')\" = enabled ]")


def test_advice_for_a_failed_transient_unit_clears_the_finding(host: Machine) -> None:
    do(host, "systemctl reset-failed; systemd-run --unit job -p Type=oneshot /bin/false || :")
    assert fix(host, "no_unit_has_failed").endswith("reset its failed state")
    do(host, "systemctl reset-failed job")
    assert not fix(host, "no_unit_has_failed")


def test_unit_cannot_create_its_working_directory_in_execstartpre(host: Machine) -> None:
    lines = (*RUNS, "WorkingDirectory=/run/wiki", "ExecStartPre=+/bin/mkdir -p /run/wiki")
    host.unit("wiki.service", *lines)
    assert host.run("any", "systemctl start wiki", timeout_s=60).exit_code != 0
    host.unit("wiki.service", *lines, "RuntimeDirectory=wiki")
    do(host, "systemctl daemon-reload; systemctl start wiki; systemctl stop wiki")
