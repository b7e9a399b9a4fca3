"""A plan and a simulation do not vouch for what a user's code has done."""

import re

import pytest

from tests.support.drills.owner_project import OwnerProject

SCENARIO = """
from blackstart.errors import DriverError

UNSUPPORTED = contextlib.suppress(DriverError)  # by the in-memory site

def test_orders(drill):
    assert drill.is_real == ("REAL" in os.environ)
    with UNSUPPORTED:
        drill.site.runner.run("a1", "touch /run/canary", timeout_s=5)
    with outage(drill):
        for _ in range(2):
            with UNSUPPORTED:
                drill.runner.run("a2", "redis-cli -a hunter22 ping", timeout_s=5)
        with UNSUPPORTED:
            drill.host("a1").run("sync")
"""


@pytest.fixture
def project(tmp_path):
    project = OwnerProject(tmp_path)
    project.write(SCENARIO)
    return project


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("options", [(), ("-qq", "--drill-log=drill.log")])
def test_plan_lists_only_the_commands_of_the_scenario(project, options):
    run = project.run("--plan", *options)
    assert (run.exit_code, run.drills) == (0, []), run.output
    assert re.findall(r"^sent +(.*)", run.output, re.MULTILINE) == [
        "to a1: touch /run/canary",
        "2 times to a2: redis-cli -a <secret> ping",
        "to a1: sync",
    ]
    assert "your own code has run" in run.output
    assert "nothing was changed" not in run.output
    assert [result["status"] for result in run.allure] == ["skipped"]
    assert {("verdict", "unproven"), ("plan", "true")} <= set(run.junit)


@pytest.mark.extended
def test_real_drill_is_real(project):
    run = project.run(REAL="1")
    assert run.exit_code == 0, run.output
    assert "your own code has run" not in run.output


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "is_custom"), [("test_orders", True), ("test_node_reboot[a1]", False)]
)
def test_simulation_claims_no_contact_only_for_shipped_code(project, name, is_custom):
    (project.directory / "conftest.py").unlink()
    run = project.blackstart("drill", "--simulated", "-k", name)
    assert run.code == (3 if is_custom else 0), run.said
    assert ("your own code has run" in run.said) == is_custom
    assert ("no real machine was contacted" in run.said) != is_custom
