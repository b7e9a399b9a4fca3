"""Every test is in the commit, the release or the periodic tier."""

from configparser import ConfigParser

import pytest

from tests import suites
from tests.support.paths import ROOT, TESTS

TOX = ConfigParser(interpolation=None)
TOX.read(ROOT / "tox.ini")
CI_SCRIPT = (ROOT / ".ci/run").read_text()


@pytest.mark.parametrize(
    ("directory", "markers", "expected"),
    [
        ("unit", [], {"fast"}),
        ("unit", ["extended"], {"extended"}),
        ("unit", ["extended", "release"], {"extended", "release"}),
        ("unit", ["integration"], {"periodic"}),
        ("unit", ["integration", "smoke"], {"smoke"}),
        ("rack", [], {"periodic"}),
        ("rack", ["release"], {"release"}),
        ("new", [], {"periodic"}),
    ],
)
def test_markers_and_directory_select_the_tier(pytester, monkeypatch, directory, markers, expected):
    pytester.makeini("[pytest]\nmarkers =\n extended\n integration\n smoke\n release")
    monkeypatch.setattr(suites, "COMMIT_DIRECTORIES", (pytester.path / "unit",))
    decorators = "".join(f"@pytest.mark.{marker}\n" for marker in markers)
    file = pytester.makepyfile(
        **{f"{directory}/test_a": f"import pytest\n{decorators}def test(): 0"}
    )
    items, _ = pytester.inline_genitems(file)
    in_ci = ("fast", "extended") if directory == "unit" else ()
    candidates = (*in_ci, "smoke", "release", "periodic")

    selected = {suite for suite in candidates if suites.select(items, suite)}

    assert selected == expected
    assert not any(suites.is_ignored(file, suite) for suite in selected)


def test_ci_runs_the_directories_that_the_periodic_tier_leaves_to_it():
    directories = tuple(ROOT / name for name in TOX["commit"]["directories"].split())
    assert directories == suites.COMMIT_DIRECTORIES


def test_only_files_of_ci_are_skipped_by_the_periodic_tier():
    skipped = (file for file in TESTS.rglob("test_*.py") if suites.is_ignored(file, "periodic"))
    directories = {TESTS / file.relative_to(TESTS).parts[0] for file in skipped}
    assert directories <= set(suites.COMMIT_DIRECTORIES)


@pytest.mark.parametrize("step", ["-e lint,docs", '"$test_command -- ', "-e extended"])
def test_ci_runs_its_cheap_checks_before_the_virtual_machines(step):
    assert CI_SCRIPT.index(step) < CI_SCRIPT.index("tox -e demo -- --only")
