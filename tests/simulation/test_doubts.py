"""A client that a drill may have broken keeps that drill, and later ones, from passing."""

from dataclasses import replace
from datetime import UTC, date, datetime
from functools import partial

import pytest

from blackstart import restart_service
from blackstart.drivers.base import CommandResult
from blackstart.model.results.finding import Severity
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.inventory import Tolerance
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.findings.store import (
    closed_by_owner,
    findings_file,
    load_current_findings,
    update_under_lock,
    with_new_runs,
)
from blackstart.verify.verification.earlier_losses import judge_earlier_losses
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness
from tests.support.hosts.stock_host import Host
from tests.support.states.behaviour_states import APP, connected, host, service

RESTART = restart_service("box", "docker")
SERVER, AGE = "db.service", 9000
LAZY = connected(5432, "127.0.0.1", AGE, peer=SERVER, follows_client=True, segments=0, idle_s=900)


class ClientHost:
    """A host whose application loses its database in the first fault, until it is restarted."""

    host = "box"

    def __init__(self, world):
        self.world, self.runner, self.is_repaired = world, self, False

    def read(self, baseline=None, **_):
        has_restarted = bool(self.world.bitten)
        client = {"age": AGE} if has_restarted and not self.is_repaired else LAZY
        return host({APP: service(**client), SERVER: service(100 if has_restarted else AGE)})

    def read_baseline(self, first):
        return first

    def run(self, host, command, **_):
        self.is_repaired |= f"systemctl restart {APP}" in command
        return CommandResult(0, "", "")

    def forget(self, host):
        pass


class Site:
    def __init__(self, directory, **changes):
        world = SimulatedSiteState(shared_site().model_copy(update=changes))
        harness, self.host = Harness(directory, world), ClientHost(world)
        self.harness = replace(
            harness, given=replace(harness.site, state_readers={"box": self.host})
        )
        self.inventory, self.drills = self.harness.site.inventory, self.harness.drills
        judge = partial(judge_earlier_losses, self.drills)
        self.harness.drill = partial(self.harness.drill, judge_earlier_losses=judge)

    def drill(self, name, fault=RESTART):
        return self.harness.run(fault, name=name)

    @property
    def findings(self):
        return load_current_findings(self.drills, self.inventory.site).open_findings

    def still_down(self, name):
        return {item.name: item.fix for item in read_directory(self.drills / name).still_down}


@pytest.fixture
def site(tmp_path):
    site = Site(tmp_path)
    assert site.drill("first") == "unproven"
    return site


def test_client_is_still_down_with_its_command_and_a_finding_that_blocks_nothing(site):
    assert f"systemctl restart {APP}" in site.still_down("first")["app on box"]
    (finding,) = site.findings
    assert (finding.severity, finding.blocks) == (Severity.WARNING, False)


def test_repeat_is_unproven_until_the_client_works(site):
    assert site.drill("second") == "unproven"
    site.host.is_repaired = True
    assert site.drill("third") == "pass"
    assert not site.findings


def test_repeat_passes_once_the_finding_is_closed(site):
    def close(book):
        book = with_new_runs(book, site.drills)
        return closed_by_owner(book, [book.findings[0].id], datetime.now(UTC))

    update_under_lock(findings_file(site.drills, site.inventory.site), close)
    assert site.drill("second") == "pass"


def test_drill_that_does_not_affect_the_client_passes(site):
    assert site.drill("other", restart_service("box", "nginx")) == "pass"


def test_tolerated_client_needs_no_proof(site, tmp_path):
    entry = Tolerance(path=site.findings[0].item, reason="a pool", until=date.max)
    later = Site(tmp_path, tolerate=(entry,))
    later.host.world = site.host.world
    assert later.drill("second") == "pass"


@pytest.mark.parametrize(
    ("consent", "is_restarted"),
    [
        ({"units": ("docker", "app")}, True),
        ({"units": ("docker",)}, False),
        ({"units": ("all",), "exclude_units": ("app",)}, False),
    ],
)
def test_undo_restarts_the_client_only_with_a_consent(tmp_path, monkeypatch, consent, is_restarted):
    services = replace(Host().unit("app", "python3").services, host="box")
    monkeypatch.setattr(
        "blackstart.drills.engine.measurements.restarts.read_services", lambda *_: services
    )
    guests = shared_site().guests
    may_break = guests["box"].may_break | {"service-restart": Consent(until=date.max, **consent)}
    site = Site(
        tmp_path, guests=guests | {"box": guests["box"].model_copy(update={"may_break": may_break})}
    )

    assert site.drill("first") == "unproven"

    assert site.host.is_repaired is is_restarted
    assert ("app on box" in site.still_down("first")) is not is_restarted
