"""The import paths and names of released versions keep working."""

import pickle
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name
from types import FunctionType
from unittest import mock

import pytest

from blackstart import __version__, api
from blackstart._compat.modules import moved_modules
from blackstart._compat.table import NAMES as RENAMED
from blackstart.drills.engine.source import MAKERS
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

LINES = Path(__file__).with_name("public_paths.txt").read_text().splitlines()
PUBLIC = {
    module: names.split()
    for module, _, names in (line.partition(":") for line in LINES if not line.startswith("#"))
}


@pytest.mark.filterwarnings("ignore:blackstart.* is deprecated")
@pytest.mark.parametrize("path", PUBLIC)
def test_a_public_module_has_its_released_names(path: str) -> None:
    module = import_module(path)
    assert [name for name in PUBLIC[path] if not hasattr(module, name)] == []


@pytest.mark.filterwarnings("ignore:blackstart.* is deprecated")
def test_checking_keeps_the_undocumented_names_of_released_versions() -> None:
    released = """
        Any Cause Finding FindingKind Found GuestFacts HostBootFacts HostBoots HostView Inventory
        Iterable Judged K3sFacts LONGEST_S Located MaasFacts Mapping NoReturn Observed SiteFacts T
        TypeVar Unproven Waived address_book cache_last_call command_line evaluate_address_book
        format_duration known pytest raise_unless_accepted shared_cause
    """
    checking = import_module("blackstart.checking")
    assert [name for name in released.split() if not hasattr(checking, name)] == []


@pytest.mark.parametrize(("old", "new"), [pair for pair in moved_modules().items() if pair[1]])
def test_an_old_path_yields_the_moved_module(old: str, new: str) -> None:
    assert import_module(old) is import_module(new)
    assert import_module(new).__spec__.name == new


def test_module_of_a_moved_package_is_not_loaded_twice_under_pytest(pytester) -> None:
    pytester.makepyfile(
        """
        import pytest

        def test_old_paths():
            pytest.register_assert_rewrite("blackstart.rack.kvm")  # as for an installed wheel
            import blackstart.rack.kvm as old
            import blackstart.practice.rack.kvm as new
            from blackstart.collect import looking

            assert old is new
            assert looking.__name__ == "blackstart.observe.collect.snapshots"
        """
    )
    pytester.runpytest_subprocess(timeout=120).assert_outcomes(passed=1)


def test_old_path_of_a_module_does_not_replace_the_function_of_the_same_name() -> None:
    module = import_module("blackstart.invariants.guests_boot")
    assert import_module("blackstart.invariants").guests_boot is module.guests_boot


def test_rack_runs_as_a_module_under_its_old_path() -> None:
    command = [sys.executable, "-m", "blackstart.rack", "--help"]
    assert "Usage: blackstart rack" in subprocess.check_output(command, text=True, timeout=120)


def test_an_unknown_path_is_still_an_import_error() -> None:
    with pytest.raises(ModuleNotFoundError):
        import_module("blackstart.reading.nothing")
    with pytest.raises(ModuleNotFoundError):
        import_module("blackstart.collect.nothing")


@pytest.mark.parametrize("path", RENAMED)
def test_old_name_warns_and_returns_the_renamed_function(path: str) -> None:
    module = import_module(path)
    for old, new in RENAMED[path].items():
        message = f"{old} is deprecated; use {new.replace('blackstart.api.', 'blackstart.')}$"
        with pytest.warns(DeprecationWarning, match=message) as caught:
            assert getattr(module, old) is resolve_name(":".join(new.rsplit(".", 1)))
        assert [it.filename for it in caught] == [__file__]


def test_unknown_name_in_a_module_with_old_names_raises_attribute_error() -> None:
    with pytest.raises(AttributeError, match="errors' has no attribute 'nothing'"):
        _ = import_module("blackstart.errors").nothing


@pytest.mark.parametrize(
    "statement",
    [
        "from blackstart.invocation import program",
        "from blackstart.invocation import *; program",
        "from blackstart import invocation; invocation.program",
        "import blackstart.model.mounting; blackstart.model.mounting.holding",
        "from blackstart.rack.standins.maas.views import iso",
    ],
)
def test_old_name_works_as_the_first_import_of_a_process(statement: str) -> None:
    done = subprocess.run(
        [sys.executable, "-c", statement], capture_output=True, text=True, timeout=120, check=False
    )
    assert (done.returncode, "is deprecated; use" in done.stderr) == (0, True), done.stderr


def test_old_name_loads_in_a_pytest_project_that_treats_warnings_as_errors(pytester) -> None:
    pytester.makeini("[pytest]\nfilterwarnings = error")
    pytester.makepyfile("from blackstart.model.mounting import holding\ndef test_it(): pass")
    result = pytester.runpytest_subprocess(timeout=120)
    result.assert_outcomes(passed=1, warnings=1)


def test_pickle_with_an_old_path_and_name_loads() -> None:
    with pytest.warns(DeprecationWarning, match="program is deprecated"):
        loaded = pickle.loads(b"cblackstart.invocation\nprogram\n.")
    assert loaded is resolve_name("blackstart.runtime.invocation.program_command")


def test_patch_through_an_old_path_changes_the_moved_module(monkeypatch) -> None:
    monkeypatch.setattr("blackstart.shipped.PACKAGE", Path("/patched"))
    assert resolve_name("blackstart.runtime.shipped.short_path")("/patched/checks") == "checks"


@pytest.mark.filterwarnings("ignore:blackstart.* is deprecated")
def test_old_name_can_be_patched_and_restored() -> None:
    errors = import_module("blackstart.errors")
    with mock.patch("blackstart.errors.described", "patched"):
        assert errors.described == "patched"
    assert errors.described is errors.describe_error


def test_the_scenario_lint_knows_every_public_factory() -> None:
    """A fault or invariant outside ``MAKERS`` would silently lose its checks."""
    public = (getattr(api, name) for name in api.__all__ if name not in RENAMED[api.__name__])
    functions = [
        it for it in public if isinstance(it, FunctionType) and ".model." not in it.__module__
    ]
    assert len(functions) > 30
    assert [it for it in functions if not it.__module__.startswith(MAKERS)] == []


def test_the_changelog_begins_with_this_version() -> None:
    changelog = (ROOT / "CHANGELOG.md").read_text()
    headings = (section.split()[0] for section in changelog.split("\n## ")[1:])
    assert next(heading for heading in headings if heading != "Unreleased") == __version__
