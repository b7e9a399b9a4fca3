"""Apply the drifts of one kind of host, and record what the checks say to each login."""

import inspect
import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from itertools import groupby

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import Found, Unproven
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.host import boot
from blackstart.predict.upgrades import collect as due
from tests.support.checks.check_runner import call
from tests.support.checks.host_boots import Said

from .host import Host
from .table import CRITICAL, Drift

INVENTORY = Inventory.model_validate(
    {
        "site": "home",
        "domain": "lab.test",
        "nodes": {
            "a1": {"address": "192.0.2.11", "role": "hypervisor"},
            "nas": {"address": "192.0.2.21", "role": "nas", "ssh": "none"},
        },
    }
)
MACHINES = {"storage_answers_its_clients": "nas"}
"""The checks that judge another machine by what the host sees of it."""


@dataclass
class Reading:
    """The output of the scripts for one login."""

    answers: Mapping[str, ScriptSectionOutput]

    @cached_property
    def _fixtures(self) -> dict[str, object]:
        fixtures = {"host": "a1", "machine": "a1", "inventory": INVENTORY}
        fixtures["host_boot_facts"] = {"a1": boot.parse_boot_facts("a1", self.answers)}
        if "due" in self.answers:
            fixtures["pending_upgrades"] = {"a1": due.parse_pending_upgrade("a1", self.answers)}
        return fixtures

    @cached_property
    def _without(self) -> dict[str, Reading]:
        return {
            name: Reading({**self.answers, name: ScriptSectionOutput(error="-")})
            for name in self.answers
        }

    def can_judge(self, check: str) -> bool:
        """Return whether the scripts that this check needs were run."""
        return {*inspect.signature(CRITICAL[check]).parameters} <= {*self._fixtures}

    def verdict(self, check: str) -> Said:
        """Run a check on this output."""
        try:
            call(CRITICAL[check], {**self._fixtures, "machine": MACHINES.get(check, "a1")})
        except Found as finding:
            return Said("fail", str(finding))
        except Unproven as error:
            return Said("unproven", str(error))
        except pytest.skip.Exception as skip:
            return Said("n/a", str(skip.msg))
        return Said("pass", "")

    def sections_of(self, check: str) -> set[str]:
        """Find the sections that the check depends on, by taking each away in turn."""
        verdict = self.verdict(check)
        return {name for name, rest in self._without.items() if rest.verdict(check) != verdict}


Verdicts = dict[str, Said]
"""By who asked: a login, or a login and the path that was hidden from it."""


@dataclass
class Results:
    """The verdicts on the healthy host by check, and on the drifted host by drift."""

    healthy: dict[str, Verdicts] = field(default_factory=dict)
    drifted: dict[Drift, Verdicts] = field(default_factory=dict)


def run_experiment(host: Host, drifts: Iterable[Drift]) -> Results:
    """Read the healthy host, then apply the drifts step by step and read it after each step."""
    drifts = sorted((it for it in drifts if host.holds(it.only)), key=lambda it: it.step)
    results = Results(healthy=_observe(host, drifts))
    for _, group in groupby(drifts, key=lambda it: it.step):
        step = [*group]
        for drift in step:
            host.shell(drift.do)
        verdicts = _observe(host, step)
        results.drifted |= {drift: verdicts[drift.check] for drift in step}
        host.shell("\n".join(drift.undo for drift in step))
    return results


def _observe(host: Host, drifts: Iterable[Drift]) -> dict[str, Verdicts]:
    """Run all checks for each login, then for the last login with each path of a drift hidden."""
    sections, logins = host.kind.sections, host.kind.logins
    readings = {user: Reading(host.collect(user, sections)) for user in logins}
    verdicts = {
        check: {user: reading.verdict(check) for user, reading in readings.items()}
        for check in filter(readings["root"].can_judge, CRITICAL)
    }
    user, reading = logins[-1], readings[logins[-1]]
    checks_by_path = defaultdict(set)
    for drift in drifts:
        for path in drift.paths:
            checks_by_path[path].add(drift.check)
    for path, checks in sorted(checks_by_path.items()):
        with _hidden(host, path) as was_open:
            if not was_open:
                continue
            needed = {name for check in checks for name in reading.sections_of(check)}
            if not path.startswith("/opt/"):
                needed.discard("definitions")  # Compose takes a second, and its files are there
            again = host.collect(user, (it for it in sections if it.name in needed))
        blinded = Reading({**reading.answers, **again})
        for check in checks:
            verdicts[check][f"{user}, {path} hidden"] = blinded.verdict(check)
    return verdicts


@contextmanager
def _hidden(host: Host, path: str) -> Iterator[bool]:
    """Close a path to other users, as a umask of 077 does. Yield whether it was open before."""
    quoted = shlex.quote(path)
    mode = host.shell(f"[ ! -e {quoted} ] || {{ stat -L -c %a {quoted}; chmod go= {quoted}; }}")
    yield bool(mode) and not mode.strip().endswith("0")
    if mode:
        host.shell(f"chmod {mode.strip()} {quoted}")
