"""What pytest's summary says about a failure on a site."""

import pytest

from tests.support.drills.plugin_runner import inventory_text


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("assertion", "summary"),
    [
        (r"False, 'id\tname\rbob'", "AssertionError: id\tname\\x0dbob"),
        (r"'1\tanna' == '1\tbob'", r"AssertionError: assert '1\tanna' == '1\tbob'"),
    ],
    ids=["control character", "coloured diff"],
)
def test_summary_shows_an_assertion_whose_text_is_escaped(
    pytester, monkeypatch, assertion, summary
):
    monkeypatch.setenv("COLUMNS", "200")
    pytester.makefile(".yaml", lab=inventory_text())
    pytester.makepyfile(test_it=f"def test_it(inventory):\n    assert {assertion}")
    options = ("--inventory=lab.yaml", "--no-report", "--color=yes", "--assert=rewrite")
    result = pytester.runpytest_subprocess(*options, timeout=120)
    (line,) = (line for line in result.outlines if "FAILED" in line)
    assert summary in line
