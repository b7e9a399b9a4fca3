"""``--allow-skips`` turns an unexpected skip into a failed run."""

import subprocess
from types import SimpleNamespace

import pytest

from tests import preloaded, programs
from tests.skips import Skips, classify
from tests.suites import ROOT
from tests.support.vendors import maas_recorded, pve_responses, pve_schema

TESTS = """
import pytest

def test_passes(): pass
@pytest.mark.xfail
def test_fails(): assert False
def test_skips(): pytest.skip("needs root")
"""


def run(directory, *options):
    (directory / "test_some.py").write_text(TESTS)
    command = [preloaded.executable(), "-m", "pytest", "-q", "-p", "tests.conftest", *options]
    command += ["-pno:cacheprovider", "-pno:hypothesispytest", str(directory)]
    return subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=240, check=False
    )


def test_expected_skip_is_summarised_and_passes(tmp_path):
    result = run(tmp_path, "--allow-skips=expected")
    assert result.returncode == 0, result.stdout + result.stderr
    assert "1 need another user" in result.stdout


@pytest.mark.extended
def test_any_skip_fails_a_required_suite(tmp_path):
    assert run(tmp_path, "--allow-skips=none").returncode == 1


@pytest.mark.extended
@pytest.mark.parametrize(("options", "code"), [([], 0), (["--allow-skips=expected"], 1)])
def test_unexpected_skip_of_a_module_is_named_and_fails_on_request(tmp_path, options, code):
    (tmp_path / "test_other.py").write_text("import pytest\npytest.importorskip('absent')")
    result = run(tmp_path, *options)
    assert result.returncode == code, result.stdout + result.stderr
    assert "could not import 'absent'" in result.stdout


@pytest.mark.parametrize("reason", [maas_recorded.ABSENT, pve_schema.ABSENT, pve_responses.MISSING])
def test_missing_vendor_recordings_are_expected(reason):
    assert "recorded answers" in classify(reason)


@pytest.mark.parametrize("program", programs.PACKAGES)
def test_missing_program_that_tox_fetches_is_unexpected(program, monkeypatch):
    monkeypatch.setenv("PATH", "")
    assert classify(programs.without(program)) is None


@pytest.mark.parametrize(
    ("mode", "reason", "is_allowed"),
    [
        ("history", "5f579ac is not in this clone's history", True),
        ("history", "needs root", False),
        ("release", maas_recorded.ABSENT, True),
        ("release", "needs etcd on PATH", False),
        ("release", "needs root", False),
    ],
)
def test_mode_allows_only_its_own_skips(mode, reason, is_allowed):
    skips = Skips(mode)
    longrepr = ("test_a.py", 1, f"Skipped: {reason}")
    skips.pytest_runtest_logreport(SimpleNamespace(skipped=True, nodeid="a", longrepr=longrepr))
    session = SimpleNamespace(exitstatus=pytest.ExitCode.OK)
    skips.pytest_sessionfinish(session)
    assert (session.exitstatus == pytest.ExitCode.OK) is is_allowed
