"""The tutorial's commands work on a real host, and print the output that it shows."""

import re

import pytest

from tests.programs import needs
from tests.support.machines.drill_host import TIMEOUT_S, shell
from tests.support.machines.tutorial import tutorial_site
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

PAGE = (ROOT / "docs/tutorial/first-drill.md").read_text()
STEPS = re.findall(r"(?s)```sh\n(.*?)```(?:\n\n```text\n(.*?)```)?", PAGE)
"""Each block of commands, with its sample output if the page has one."""
REPORT_PARTS = re.findall(r"(?m)^\| (.*?) \|", PAGE)[1:]
TIME = re.compile(r"\d{4}-\d\d-\d\d( [\d:]+ \S+)?|\b(\d+m)?[\d.]+s\b")
SLOW_NOTICE = re.compile(r"(?m)^slow .*\n")
"""The line that only a busy computer prints."""
LEFTOVERS = "find /run /etc/systemd /var/lib -name '*blackstart*' -o -name '*hello*'"


def matches(sample: str, output: str) -> bool:
    """Compare output with a sample, ignoring times, spacing and what ``...`` omits."""
    output = SLOW_NOTICE.sub("", output)
    sample, output = (" ".join(TIME.sub("TIME", text).split()) for text in (sample, output))
    pattern = ".*".join(re.escape(part.strip()) for part in sample.split("..."))
    return re.fullmatch(pattern, output) is not None


def test_sample_ignores_times_but_not_verdicts_or_counts():
    sample = "...\nPASS 1 of 3 after 1.1s"
    assert matches(sample, "site\nPASS   1 of 3 after 2m06s\n")
    assert not matches(sample, "FAIL 1 of 3 after 1.1s")
    assert not matches(sample, "PASS 2 of 3 after 1.1s")


def test_sample_ignores_the_notice_of_a_slow_host():
    assert matches("plan a\nfault b", "plan a\nslow      nas is slow or busy\nfault b\n")


def test_every_block_of_the_page_belongs_to_a_step():
    assert 2 * sum(bool(block) for step in STEPS for block in step) == PAGE.count("```") > 0


@needs("ip")
@pytest.mark.timeout(3 * TIMEOUT_S)
def test_tutorial_works_as_printed_and_cleans_up(tmp_path):
    outdated, report = [], ""
    with tutorial_site(tmp_path) as site:
        for commands, sample in STEPS:
            result = site.run(f"set -e\n{commands}")
            print(f"$ {commands}{result.stdout}", flush=True)
            assert result.exit_code == (1 if "\nFAIL " in sample else 0), commands
            if sample and not matches(sample, result.stdout):
                outdated.append(commands)
            if address := re.search(r"open file://(\S+)", result.stdout):
                report = re.sub(r"<[^>]*>", "", shell(site.host, f"cat {address[1]}"))

        assert outdated == []
        assert [part for part in (*REPORT_PARTS, "3 passed, 1 failed") if part not in report] == []
        assert shell(site.host, LEFTOVERS) == ""
