"""``verify --after cold-start`` waits for every node, and judges each."""

from dataclasses import replace

import pytest

from blackstart.cli import verify_reboot
from blackstart.model.results.verdict import Verdict
from tests.support.verify.scripted_host import PHOTOS, finding


@pytest.fixture
def app(home):
    neighbour = home.add_neighbour("app")
    assert "--after cold-start" in home.run("verify --before cold-start").output
    return neighbour


def test_a_risk_to_the_next_cold_start_does_not_fail_one_that_succeeded(home, app):
    risk = finding("backup", Verdict.FAIL, "no backup")
    home.more = [risk.model_copy(update={"harms": ("cold-start",)})]
    home.reboot()
    app.reboot()
    result = home.run("verify --after cold-start")
    assert result.exit_code == 0
    for text in ("after the cold start", "nas rebooted", "app rebooted", "no backup"):
        assert text in result.output


def test_a_loss_on_any_node_blocks(home, app):
    app.broken.add(PHOTOS)
    home.reboot()
    app.reboot()
    result = home.run("verify --after cold-start")
    assert (result.exit_code, "host_came_back [app]" in result.output) == (1, True)


@pytest.mark.parametrize(
    ("is_reachable", "code", "text"),
    [(False, 1, "app did not come back"), (True, 3, "app has not rebooted")],
)
def test_the_other_nodes_are_judged_if_one_has_no_new_boot(home, app, is_reachable, code, text):
    home.reboot()
    app.reachable = is_reachable
    result = home.run("verify --after cold-start")
    assert result.exit_code == code
    assert text in result.output
    assert "nas rebooted" in result.output


@pytest.mark.extended
def test_a_node_that_is_started_late_is_not_listed_as_uncompared(home, app):
    home.reboot()
    app.reachable = False
    home.run("verify --after cold-start")
    app.reachable = True
    app.reboot()
    result = home.run("verify --after cold-start")
    assert (result.exit_code, "not compared: app" in result.output) == (0, False)


@pytest.mark.parametrize(
    ("after", "waits"), [("cold-start", True), ("reboot:app", True), ("reboot:nas", False)]
)
def test_a_named_host_is_awaited_although_another_responds(home, monkeypatch, after, waits):
    monkeypatch.setattr(verify_reboot, "POLL_S", 0.0)
    complete = replace(home.read_named(), as_root={"nas": "", "app": ""})
    partial = replace(complete, as_root={"nas": ""}, unreachable={"app": "No route to host"})
    named = verify_reboot.read_when_back(iter([partial, complete]).__next__, after, print)
    assert named is (complete if waits else partial)


@pytest.mark.extended
def test_checking_for_a_cold_start_keeps_a_planned_reboot(home, app):
    home.run("verify --before reboot:app")
    home.run("verify --before cold-start")
    app.reboot()
    assert "after the reboot of app" in home.run("verify --after reboot").output
