"""With pytest-xdist, real drills run in sequence, and exit codes keep their meaning."""

import pytest

from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import run

pytestmark = pytest.mark.integration


def test_real_drills_run_in_one_process(pytester):
    result = run(pytester, "-n2", "--arm=lab", "-k", "reboot", start=inline_pytest.run_forked)
    result.assert_outcomes(passed=2, deselected=2)
    result.stdout.no_fnmatch_line("*workers*")
    result.stderr.fnmatch_lines(["*one at a time"])


@pytest.mark.parametrize(
    ("body", "options", "exit_code"),
    [
        ("", "--simulated -k reboot", 0),
        ("", "-x", 3),
        ("def test_a(): assert False", "", 1),
        ("def test_a(): __import__('os')._exit(1)", "", 1),
        ("def test_a(): __import__('pytest').skip()", "test_other.py", 3),
        ("def test_a(", "", 2),
    ],
    ids=["passed", "refused", "failed", "crashed", "skipped", "uncollected"],
)
def test_workers_determine_the_exit_code(pytester, body, options, exit_code):
    pytester.makepyfile(test_other=body)
    result = run(pytester, "-n1", *options.split(), start=inline_pytest.run_forked)
    result.stdout.fnmatch_lines(["*1 worker*"])
    assert result.ret == exit_code
