"""Fixtures for checks: the site's facts and its readiness, read once."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from blackstart.errors import DriverError, Unproven
from blackstart.plugin.census import read_site

if TYPE_CHECKING:
    from blackstart.drivers.base import Site
    from blackstart.model.boot_graph import BootGraph
    from blackstart.model.boot_schedule import Prediction
    from blackstart.model.facts import SiteFacts
    from blackstart.model.host_boot import HostBootFacts
    from blackstart.model.inventory import Inventory
    from blackstart.model.proxmox_facts import ProxmoxFacts
    from blackstart.model.readiness import Readiness
    from blackstart.power.forecast import Forecast
    from blackstart.upgrades.pending import HostDue


NO_PROXMOX = "the inventory declares no Proxmox VE"


@pytest.fixture(scope="session")
def looks(request: pytest.FixtureRequest, inventory: Inventory) -> Mapping[str, Any]:
    """The snapshots from which the others are made, each with its result or a ``DriverError``."""
    return read_site(request, inventory)


@pytest.fixture(scope="session")
def facts(looks: Mapping[str, Any]) -> SiteFacts:
    """The present state of the site, read once for all checks."""
    from blackstart.collect.looking import FACTS
    from blackstart.model.facts import SiteFacts

    found = looks[FACTS]
    if isinstance(found, DriverError):
        raise Unproven(f"the site could not be looked at: {found}")
    return SiteFacts.model_validate(found)


@pytest.fixture(scope="session")
def host_boots(looks: Mapping[str, Any]) -> Mapping[str, HostBootFacts]:
    """What each host would do at its next boot, by its name."""
    from blackstart.collect.looking import HOSTS

    found: Mapping[str, HostBootFacts] | DriverError = looks[HOSTS]
    if isinstance(found, DriverError):
        raise Unproven(f"no host could be looked at: {found}")
    return found


@pytest.fixture(scope="session")
def host_dues(
    request: pytest.FixtureRequest, inventory: Inventory, host_boots: Mapping[str, HostBootFacts]
) -> Mapping[str, HostDue]:
    """What a full upgrade would do to each host. A check with this runs only with ``--due``."""
    from blackstart.upgrades.collect import due_lines, look_at_dues

    engine, file = map(request.config.getoption, ("engine", "due_lines"))
    if engine is None:
        dues = look_at_dues(request.getfixturevalue("site").runner, host_boots)
    else:
        from blackstart.plugin.engine import dues_on_workers

        dues = dues_on_workers(engine, inventory, host_boots)
    if file is not None:
        Path(file).write_text(json.dumps(due_lines(dues, host_boots), indent=1) + "\n", "utf-8")
    return dues


@pytest.fixture(scope="session")
def readiness(looks: Mapping[str, Any]) -> Readiness:
    """What APIs, management controllers and copies of the configuration say."""
    from blackstart.collect.looking import READINESS
    from blackstart.model.readiness import Readiness

    found = looks.get(READINESS, Readiness())
    if isinstance(found, DriverError):
        raise Unproven(f"the site could not be looked at: {found}")
    return Readiness.model_validate(found)


@pytest.fixture
def with_proxmox(inventory: Inventory) -> None:
    """Skips a check that needs a hypervisor's API where the inventory declares none."""
    if inventory.proxmox is None:
        pytest.skip(NO_PROXMOX)


@pytest.fixture
def proxmox(readiness: Readiness, inventory: Inventory) -> ProxmoxFacts:
    """What the Proxmox VE API says; skips the check where the inventory declares none."""
    if inventory.proxmox is None:
        pytest.skip(NO_PROXMOX)
    if readiness.proxmox is None:
        raise Unproven("the Proxmox VE API was not asked")
    return readiness.proxmox


# --- Fixtures for the boot graph, built once from the facts.


@pytest.fixture(scope="session")
def boot_graph(
    inventory: Inventory,
    facts: SiteFacts,
    host_boots: Mapping[str, HostBootFacts],
    readiness: Readiness,
) -> BootGraph:
    """What waits for what after a cold start."""
    from blackstart.graph.build import boot_graph as built
    from blackstart.graph.builder import boot_inputs

    return built(boot_inputs(inventory, facts, host_boots, readiness.proxmox))


@pytest.fixture
def boot_prediction(site: Site, pytestconfig: pytest.Config) -> Prediction:
    """What comes back when after a cold start, by present facts and earlier drills."""
    from blackstart.collect.looking import boot_inputs_of
    from blackstart.graph.build import boot_graph as built
    from blackstart.graph.outlook import predict
    from blackstart.reports.drill.earlier import comebacks_of

    drills = pytestconfig.rootpath / str(pytestconfig.getoption("drills"))
    inventory = site.inventory
    measured = [(item.drill, item.back_s) for item in comebacks_of(inventory.site, drills)]
    return predict(built(boot_inputs_of(site)), inventory, measured)


@pytest.fixture(scope="session")
def power_forecast(request: pytest.FixtureRequest, inventory: Inventory) -> Forecast:
    """What a power failure would do; skips the check where the inventory declares no UPS."""
    from blackstart.power.forecast import NO_UPS, site_forecast
    from blackstart.power.page import save
    from blackstart.reports.drill.earlier import measured_stops

    config = request.config
    drills = config.invocation_params.dir / str(config.getoption("drills"))
    forecast = None
    if inventory.supplies:
        hosts, ready = map(request.getfixturevalue, ("host_boots", "readiness"))
        forecast = site_forecast(inventory, hosts, ready, measured_stops(inventory.site, drills))
    with_allure = config.getoption("allure_report_dir", None)
    if with_allure or config.getoption("keep_forecast"):
        save(drills, inventory.site, forecast)
    if forecast is None:
        pytest.skip(NO_UPS)
    if with_allure:
        import allure

        from blackstart.power.picture import svg_file

        allure.attach(svg_file(forecast), "Power failure", allure.attachment_type.SVG)
    return forecast
