"""Answers of hosts at the edge of what their readers decide."""

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.observe.collect.host.machine import parse_is_virtual
from blackstart.observe.collect.host.storage import read_declared_arrays
from blackstart.observe.collect.host.units import _restarts_indefinitely
from blackstart.observe.collect.precondition_facts import GuardFactsCollector


def test_a_machine_without_a_hypervisor_is_not_virtual() -> None:
    assert (parse_is_virtual(("container ",)), parse_is_virtual(("container ", "virtual"))) == (
        False,
        True,
    )


def test_the_first_line_of_mdadm_conf_may_be_indented() -> None:
    files = {"/etc/mdadm/mdadm.conf": ((1, "  ARRAY /dev/md0 UUID=0a:0b:0c:0d"),)}
    assert len(read_declared_arrays(files)) == 1


@pytest.mark.parametrize(("pause", "endless"), [("0", False), ("1s", False), ("5s", True)])
def test_short_pauses_run_into_the_start_limit(pause: str, endless: bool) -> None:
    assert _restarts_indefinitely({"Restart": "always", "RestartUSec": pause}) is endless


def test_the_age_of_a_file_is_unknown_without_the_hosts_time() -> None:
    class Runner:
        def run(self, host: str, command: str, **_: object) -> CommandResult:
            return CommandResult(1, "1800000000 ./new.tar\n\n", "date: not found")

    assert GuardFactsCollector(Runner()).newest_file("nas", "/srv").error == "date: not found"
