"""A GO names the last tested boot, and offers a twin if the host has changed since."""

import json
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.errors import Unreachable
from blackstart.verify.verification.previous_boot import read_change_times
from tests.support.verify.scripted_host import PHOTOS

BEFORE = "verify --before reboot:nas"
UNCHANGED = "kernel, packages, units and images are unchanged"


def summarise(result):
    """Return the ``tested`` line, and whether a twin is offered after the reboot."""
    assert result.exit_code == 0
    lines = {line[:10].strip(): line[10:] for line in result.output.splitlines()}
    assert lines["next"].startswith("reboot nas, then: ")
    return lines.get("tested"), "--twin" in result.output.partition("\nnext ")[2]


def test_go_without_a_judged_boot_offers_a_twin(home):
    result = home.run(BEFORE)
    assert summarise(result) == ("nas: no real boot or twin has been judged yet", True)
    assert "--after reboot:nas" in result.output


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("ages_s", "since", "needs_twin"),
    [
        ({"kernel": 600, "packages": 600}, UNCHANGED, False),
        ({"kernel": 600, "packages": 0, "images": 0}, "changed since: packages, images", True),
        (None, "later changes could not be read", True),
    ],
)
def test_go_names_the_changes_since_the_last_real_boot(home, ages_s, since, needs_twin):
    home.run("verify")
    home.reboot()
    now = datetime.now(UTC)
    home.changed_at = ages_s and {kind: now - timedelta(seconds=s) for kind, s in ages_s.items()}
    expected = f"nas: a real boot passed just now; {since}"
    assert summarise(home.run(f"{BEFORE} --json out.json")) == (expected, needs_twin)
    stored = json.loads(Path("out.json").read_text())["boot_tests"]["nas"]
    assert (stored["last"]["method"], stored["last"]["verdict"]) == ("real boot", "pass")


def test_twin_counts_until_the_next_change(home):
    home.changed_at = {"units": datetime.now(UTC)}
    assert summarise(home.run(f"{BEFORE} --twin")) == (None, False)
    assert summarise(home.run(BEFORE)) == (f"nas: a twin passed just now; {UNCHANGED}", False)
    home.changed_at = {"units": datetime.now(UTC)}
    assert summarise(home.run(BEFORE))[1]


def test_failed_boot_offers_a_twin_after_a_repair_by_hand(home):
    home.run("verify")
    home.broken.add(PHOTOS)
    home.reboot()
    assert home.run("verify").exit_code == 1
    home.repair(PHOTOS)
    assert summarise(home.run(BEFORE)) == (f"nas: a real boot failed just now; {UNCHANGED}", True)


def test_change_time_of_packages_is_that_of_their_database():
    def run(_host, command, stdin=None, **_):
        done = subprocess.run(
            command, shell=True, input=stdin, capture_output=True, text=True, check=False
        )
        return SimpleNamespace(exit_code=done.returncode, stdout=done.stdout, stderr=done.stderr)

    if not Path("/var/lib/dpkg/info").is_dir():
        pytest.skip("this computer has no dpkg database")
    changed_at = read_change_times(SimpleNamespace(run=run), "nas")["packages"]
    assert changed_at.timestamp() == pytest.approx(
        Path("/var/lib/dpkg/info").stat().st_ctime, abs=30
    )


def test_change_times_of_an_unreachable_host_are_unknown():
    def run(*_, **__):
        raise Unreachable("nas: timed out")

    assert read_change_times(SimpleNamespace(run=run), "nas") is None
