"""Each kind of fix has the proof that it claims."""

from collections import Counter
from importlib import import_module
from pkgutil import walk_packages

import pytest

from blackstart.model import repairs
from blackstart.model.repairs.containers import set_restart_policy
from blackstart.model.repairs.display import append_fix, fix_fields, fix_lines
from blackstart.model.repairs.fstab import FSTAB_TYPO
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.repairs.units import start_units
from blackstart.model.results.fixes import CONDITIONS, Fix, chain, join_fixes
from tests.fixes.tables import all_groups
from tests.support.paths import ROOT


def declared_kinds():
    """Return each module-level kind once, even if another module imports it."""
    modules = walk_packages(repairs.__path__, f"{repairs.__name__}.")
    values = (value for module in modules for value in vars(import_module(module.name)).values())
    return list({id(value): value for value in values if isinstance(value, FixKind)}.values())


KINDS = declared_kinds()
GROUPS = all_groups()
CASES = [case for group in GROUPS for case in group.cases]


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
def test_kind_has_its_proof(kind):
    has_case = any(kind in case.kinds for case in CASES)
    assert has_case or kind.proof is not Proof.CASE, "add a case to tests/fixes/tables"
    assert kind.source or kind.proof is not Proof.VENDOR_SOURCE, "name the vendor's source file"


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
def test_kind_says_what_it_assumes_and_how_to_undo_it(kind):
    _, *details = fix_fields(kind.fix("true"), detailed=True)
    assert details == [("assumes", kind.assumes), ("undo", kind.undo)]
    assert kind.assumes.endswith(".")
    assert kind.undo.endswith(".")


@pytest.mark.parametrize("name", CONDITIONS)
def test_kind_that_has_done_harm_is_printed_only_as_advice(name):
    (kind,) = (kind for kind in KINDS if kind.name == name)
    for fix in (kind.fix("true"), chain(FSTAB_TYPO.fix("false"), kind.fix("true"))):
        assert fix_lines(fix, "") == [f"inspect: {CONDITIONS[name]}: {fix}"]
        assert append_fix("lost", fix) == f"lost; inspect: {CONDITIONS[name]}: {fix}"


def test_condition_of_a_restart_policy_names_its_subject():
    assert fix_lines(set_restart_policy("web"), "") == [
        "inspect: if the container should always run, and its disks are mounted before Docker "
        "starts: docker update --restart unless-stopped web"
    ]


@pytest.mark.parametrize("name", ["make-executable", "nonlocal-bind", "free-bind"])
@pytest.mark.parametrize("other", ["", start_units("a.service"), Fix.advice("edit it", "ls /a")])
def test_setting_that_may_be_deliberate_keeps_its_condition_beside_other_fixes(name, other):
    (kind,) = (kind for kind in KINDS if kind.name == name)
    (line,) = fix_lines(join_fixes([other, kind.fix("true")]), "")
    assert line.startswith(f"inspect: {CONDITIONS[name]}")


@pytest.mark.parametrize("entries", [KINDS, GROUPS, CASES], ids=["kinds", "groups", "cases"])
def test_names_are_unique(entries):
    counts = Counter(entry.name for entry in entries)
    assert [name for name, count in counts.items() if count > 1] == []


def test_every_kind_is_a_constant_in_the_repairs_package():
    """A kind that is created elsewhere would escape the tests above."""
    directories = ("blackstart", "checks", "scenarios")
    files = {file.resolve() for name in directories for file in (ROOT / name).rglob("*.py")}
    calls = {file: count for file in files if (count := file.read_text().count("FixKind("))}
    assert sum(calls.values()) == len(KINDS), calls
