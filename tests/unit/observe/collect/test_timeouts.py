"""Sections that run out of time are read again, and reported as timeouts."""

import re
from types import SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.sections import NOT_REACHED, ScriptSectionOutput
from blackstart.errors import TimedOut, Unreachable
from blackstart.observe.collect.host import boot
from blackstart.predict.power.collect import NEEDED, reread_timed_out
from blackstart.predict.power.setup import build_power_setup
from blackstart.predict.power.unknowns import PowerVariantGenerator
from blackstart.predict.upgrades import collect as due
from tests.support.checks import look_upgrades as healthy
from tests.support.checks.host_boots import answers, well
from tests.support.hosts.local_runner import ScriptedRunner
from tests.support.invariants.drill_evidence import site

LATE, STALLS = 124, None
"""The exit status of timeout(1); and a section during which the whole script times out."""


class Host:
    """Answers from a recording; each attempt has the exit statuses of the sections that fail."""

    def __init__(self, recorded, *attempts):
        self._recorded, self._attempts = recorded, iter(attempts)
        self.asked = []

    def __call__(self, script):
        statuses, output = next(self._attempts), ""
        if isinstance(statuses, Exception):
            raise statuses
        mark = re.search(r"@@\w+", script)[0]
        self.asked.append(re.findall(r"^begin (\w+)$", script, re.MULTILINE))
        for name in self.asked[-1]:
            output += f"{mark} begin {name}\n"
            if (status := statuses.get(name, 0)) is STALLS:
                raise TimedOut("late", stdout=output)
            output += "\n".join([*self._recorded[name].lines, "", f"{mark} end {name} {status}\n"])
        return CommandResult(0, output, "")


def read_due(*attempts):
    host = Host(healthy.answers(), *attempts)
    return due.read_pending_upgrades(ScriptedRunner({"a1": host}), {"a1": well()})["a1"], host.asked


@pytest.mark.parametrize(
    ("status", "again"), [(LATE, ["due"]), (STALLS, ["due", "due_checker", "due_rules"])]
)
def test_only_the_upgrade_sections_that_timed_out_are_read_again(status, again):
    found, asked = read_due({"due": status}, {})
    assert (found.plan.value.manager, asked[1:]) == ("apt", [again])


def test_a_section_that_failed_is_not_read_again():
    found, asked = read_due({"due": 100})
    assert (found.plan.error, len(asked)) == ("exit 100", 1)


@pytest.mark.parametrize("second", [{"due": LATE}, {"due": STALLS}, Unreachable("gone")])
def test_a_second_timeout_is_named_with_its_limit(second):
    found, _ = read_due({"due": LATE}, second)
    assert found.ground.known
    assert "timed out (no answer within 240 s)" in found.plan.because.problem
    assert "BLACKSTART_SLOWNESS" in found.plan.because.fix
    assert "root" not in found.plan.because.fix


def reread(missing, *attempts):
    first = boot.parse_boot_facts(
        "a1", answers() | dict.fromkeys(missing, ScriptSectionOutput(error=NOT_REACHED))
    )
    host = Host(answers(), *attempts)
    connected = SimpleNamespace(runner=ScriptedRunner({"a1": host}))
    return reread_timed_out(connected, {"a1": first, "a2": well()}), host.asked


def test_power_reads_its_own_facts_again_and_no_others():
    hosts, asked = reread(answers(), {})
    assert {*asked[0]} == {it for sections in NEEDED.values() for it in sections}
    assert [it for it in NEEDED if not getattr(hosts["a1"], it).known] == []


def test_power_names_the_timeout_instead_of_permissions():
    hosts, asked = reread(["power"], {"power": LATE}, {"power": LATE})
    assert asked == [["container", "power"], ["power"]]
    inventory = site(power={"supplies": {"ups": {"host": "a1", "name": "ups", "feeds": ["a1"]}}})
    facts = PowerVariantGenerator(build_power_setup(inventory, hosts, {})).facts
    (monitor,) = (it for it in facts if (it.of, it.field) == ("a1", "monitor"))
    assert "timed out (no answer within 20 s)" in monitor.explain_why_unknown
    assert "less busy" in monitor.explain_why_unknown
    assert "can read" not in monitor.explain_why_unknown
