"""What hosts say of their next boot, from data files, and checks called on it."""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import Found, Unproven
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.host.boot import SECTIONS, parse_boot_facts
from tests.support.checks.check_runner import CHECKS, call, checks_in
from tests.support.invariants.drill_evidence import site
from tests.support.paths import ROOT

BOOTS = ROOT / "tests/unit/boots"
_site = cache(site)


def _is_of_one_host(check: Callable[..., None]) -> bool:
    asked = {*inspect.signature(check).parameters}
    return {"host_boot_facts"} <= asked <= {"host", "machine", "host_boot_facts", "inventory"}


SUBJECTS = tuple(
    path.stem
    for path in sorted(CHECKS.glob("test_*.py"))
    # A NAS without a login is judged by what other hosts say.
    if path.stem != "test_nas" and all(map(_is_of_one_host, checks_in(path.stem).values()))
)
"""The files of ``checks/`` that need nothing but what one host says."""


def answers(name: str = "healthy") -> dict[str, ScriptSectionOutput]:
    """The answers in a data file: ``== SECTION``, then its lines. Other sections have none."""
    return dict(_answers(name))


@cache
def _answers(name: str) -> Mapping[str, ScriptSectionOutput]:
    found: dict[str, ScriptSectionOutput] = {item.name: ScriptSectionOutput() for item in SECTIONS}
    for part in (BOOTS / f"{name}.txt").read_text().removeprefix("== ").split("\n== "):
        section, _, text = part.partition("\n")
        assert section in found, section
        lines = text.removesuffix("\n").split("\n") if text else []
        found[section] = ScriptSectionOutput(lines=tuple(lines))
    return found


@cache
def well() -> HostBootFacts:
    """A host of which all is well."""
    return parse_boot_facts("a1", answers())


def but(**changes: Any) -> HostBootFacts:
    """The same, but for the values of some facts."""
    facts = well()
    return facts.model_copy(
        update={
            name: getattr(facts, name).model_copy(update={"value": value})
            for name, value in changes.items()
        }
    )


def saying(section: str, *lines: str) -> HostBootFacts:
    """The same, but for what one section of the script answers."""
    return parse_boot_facts("a1", {**answers(), section: ScriptSectionOutput(lines=lines)})


def rewritten(section: str, old: str, new: str) -> HostBootFacts:
    """The same, with a piece of what one section answers replaced."""
    text = "\n".join(answers()[section].lines)
    assert old in text, f"{old!r} is not in {section}"
    return saying(section, *text.replace(old, new).split("\n"))


def fstab(*lines: str) -> HostBootFacts:
    """The same, with another fstab."""
    files = "\n".join(answers()["files"].lines).split("\nfile ")
    text = "\n".join([f"{number}:{line}|" for number, line in enumerate(lines, 1)])
    kept = [part for part in files if not part.startswith("/etc/fstab")]
    whole = "\nfile ".join([*kept, f"/etc/fstab\n{text}"])
    return saying("files", *whole.removesuffix("\n").split("\n"))


@dataclass(frozen=True)
class Said:
    """How a check ended, and with which words."""

    verdict: str
    words: str
    touches: tuple[str, ...] = ()


@cache
def checks() -> Mapping[str, Callable[..., None]]:
    """Every check of these subjects, by its name without ``test_``."""
    return checks_in(*SUBJECTS)


def ask(
    check: str, facts: HostBootFacts | None, inventory: Inventory | None = None, host: str = "a1"
) -> Said:
    """What a check says of a host."""
    function = checks()[check]
    given: dict[str, Any] = {
        "host": host,
        "machine": host,
        "host_boot_facts": {} if facts is None else {host: facts},
        "inventory": inventory or _site(),
    }
    try:
        call(function, given)
    except Found as error:
        return Said("fail", str(error), error.touches)
    except Unproven as error:
        return Said("unproven", str(error))
    except pytest.skip.Exception as error:
        return Said("n/a", str(error.msg))
    return Said("pass", "")
