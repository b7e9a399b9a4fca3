"""A message about a failed command gives a reason, even if the command printed nothing."""

import doctest
import re

from blackstart.runtime import failures
from tests.support.paths import ROOT

BARE_ERROR_OUTPUT = re.compile(r": \{\w+\.stderr(\.strip\(\))?\}")


def test_examples_in_the_docstring_hold():
    result = doctest.testmod(failures)
    assert result.attempted
    assert not result.failed


def test_error_output_is_quoted_in_one_line_without_secrets():
    text = failures.describe_failure(1, "cannot connect\n\n  password=hunter2secret\n")
    assert text.startswith("cannot connect; password=")
    assert "hunter2secret" not in text


def test_no_message_ends_in_a_possibly_empty_error_output():
    files = [
        path.name
        for path in (ROOT / "blackstart").rglob("*.py")
        if "standins" not in path.parts and BARE_ERROR_OUTPUT.search(path.read_text())
    ]
    assert files == [], "use describe_failure"
