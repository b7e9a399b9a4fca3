"""A new inventory starts with the results of ``verify HOST`` in the same directory."""

import json
from pathlib import Path

import pytest

from blackstart.cli.site import adopt_host_results
from blackstart.loader.inventory import load
from blackstart.model.results.verdict import Verdict
from blackstart.runtime.directories import DRILLS
from blackstart.verify.verification.blockers import drill_blockers
from blackstart.verify.verification.status import read_site_status
from tests.support.verify.scripted_host import ENABLED, NGINX, SITE, finding

NAS = SITE["nodes"]["nas"]


def verify_host(home, options=""):
    return home.run(f"verify root@nas {options}", named=True).exit_code


def new_site(**keys):
    """Write an inventory with another site name, and return its status."""
    file = Path("lab.yaml")
    file.write_text(json.dumps(SITE | {"site": "lab"} | keys))
    adopt_host_results(file)
    return read_site_status(load(file), DRILLS)


def test_failure_blocks_drills_of_the_new_site_until_it_is_repaired(home):
    home.disabled.add(NGINX)
    home.more = [finding("of_site", Verdict.FAIL, "no backup", target="rack")]
    assert verify_host(home) == 1

    status = new_site()

    keys = {(finding.claim, finding.target) for finding in status.book.open_findings}
    assert keys == {(ENABLED, "nas"), ("of_site", "lab")}
    assert len(drill_blockers(status, "reboot", "nas")) == 2
    assert "NO-GO  lab" in home.run("history --inventory lab.yaml --page page.html").output
    assert NGINX in Path("page.html").read_text()
    home.repair(NGINX)
    home.more = [finding("of_site", target="lab")]
    assert home.run("verify --inventory lab.yaml").exit_code == 0


@pytest.mark.extended
@pytest.mark.parametrize("reboots_first", [True, False])
def test_service_that_a_reboot_lost_is_reported_once(home, reboots_first):
    home.broken.add(NGINX)
    assert verify_host(home) == 0
    if reboots_first:
        home.reboot()
        assert verify_host(home) == 1

    status = new_site()

    assert len(status.decide().blockers) == len(status.book.open_findings) == reboots_first
    if not reboots_first:
        home.reboot()
    result = home.run("verify --inventory lab.yaml")
    assert (result.exit_code, "1 blocker" in result.output) == (1, True)


@pytest.mark.extended
def test_failure_of_a_twin_outlasts_a_later_run_without_one(home):
    home.broken.add(NGINX)
    assert (verify_host(home, "--twin"), verify_host(home)) == (1, 1)
    assert [finding.check for finding in new_site().decide().blockers] == ["twin_runs_units"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "keys",
    [
        {"nodes": {"nas": NAS | {"address": "127.0.0.9"}}},
        {"nodes": {"nas2": NAS}},
        {"ssh": {"user": "root", "port": 2222}},
    ],
    ids=["address", "name", "port"],
)
def test_result_of_another_host_is_not_used(home, keys):
    verify_host(home)
    assert new_site(**keys).last is None


def test_site_is_unproven_if_a_host_was_never_verified(home):
    assert verify_host(home) == 0
    status = new_site(nodes={"nas": NAS, "db": NAS | {"address": "127.0.0.9"}})
    assert (status.last.decision, [finding.target for finding in status.decide().unseen]) == (
        "unproven",
        ["db"],
    )


@pytest.mark.extended
def test_existing_record_is_not_replaced(home):
    home.disabled.add(NGINX)
    verify_host(home)
    home.repair(NGINX)
    assert home.run("verify").exit_code == 0
    assert new_site(site="rack").last.decision == "go"


@pytest.mark.extended
def test_damaged_result_is_reported(home, capsys):
    verify_host(home)
    Path("reports/verify/hosts/nas.json").write_text("{")
    assert new_site().last is None
    assert "were not added to the record" in capsys.readouterr().err
