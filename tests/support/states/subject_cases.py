"""Tables of two host states, each pair with all the differences that a comparison must report."""

from dataclasses import dataclass

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.hoststate.comparing.compare import StateComparisonOptions, compare
from blackstart.observe.hoststate.model import (
    OsVersion,
    RunningContainer,
    SystemdState,
    SystemdUnit,
)
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from tests.support.common.matchers import Ending
from tests.support.states.host_states import state


def _expect(kind):
    return lambda text="", **fields: (kind, {"text": Ending(text), **fields})


KINDS = ("lost", "pending", "unread", "warnings", "uncompared", "notes")
lost, pending, unread, warning, uncompared, note = map(_expect, KINDS)


@dataclass
class Case:
    before: dict
    after: dict
    expected: tuple
    rules: dict
    rebooted: bool

    def check(self):
        before, after = self.before, self.after
        if self.rebooted:
            before, after = boot("first") | before, boot("second") | after
        changes = compare(state(**before), state(**after), StateComparisonOptions(**self.rules))
        found = [
            (kind, {"text": it} if isinstance(it, str) else dict(it))
            for kind in KINDS
            for it in getattr(changes, kind)
        ]
        assert len(found) == len(self.expected), found
        for (kind, fields), expected in zip(found, self.expected, strict=True):
            assert (kind, {name: fields.get(name) for name in expected[1]}) == expected


def case(name, before, after, *expected, rebooted=False, **rules):
    """Return a row. The expected differences are in the order of ``KINDS``."""
    return pytest.param(Case(before, after, expected, rules, rebooted), id=name)


def table(*cases):
    return pytest.mark.parametrize("row", cases)


def boot(boot_id="first", kernel="6.1.0-1", **fields):
    return {"system": OsVersion(kernel=kernel, boot_id=boot_id, **fields)}


def unit(active="active", sub="running", file="enabled", **fields):
    return SystemdUnit(active=active, sub=sub, file=file, **fields)


def units(by_name=(), state="running", **fields):
    return {"units": SystemdState(state=state, units=dict(by_name), **fields)}


def engines(**by_key):
    usual = {"engine": "docker", "image": "web"}
    return {
        "engines": {
            key: RunningContainer(**usual | {"name": key} | it) for key, it in by_key.items()
        }
    }


def parse(subject, *lines):
    return subject.parse(HostScriptOutput({subject.name: ScriptSectionOutput(lines)}))


def counted(**parts):
    return compare(state(**parts), state(**parts)).compared
