"""The fixtures that give checks their facts about the site, each read once per run."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
lazy import allure

from blackstart.errors import DriverError, Unproven
from blackstart.plugin.census import read_cluster_views, read_site
lazy from blackstart.checking.state_gaps import STATES_DISABLED
lazy from blackstart.drivers.base import SiteDrivers
lazy from blackstart.model.hosts.boot import HostBootFacts
lazy from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts
lazy from blackstart.model.outages.boot_graph import BootGraph
lazy from blackstart.model.outages.boot_schedule import BootPredictionInputs
lazy from blackstart.model.results.finding import Finding
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.model.snapshots.cluster import CLUSTERS, Cluster, MachineClusterReport
lazy from blackstart.model.snapshots.facts import SiteFacts
lazy from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
lazy from blackstart.model.values.observed import Observed
lazy from blackstart.observe.clusters.merge import merge
lazy from blackstart.observe.collect.snapshots import FACTS, HOSTS, READINESS
lazy from blackstart.observe.hoststate.model import HostState
lazy from blackstart.plugin.display import DISPLAY, is_brief
lazy from blackstart.plugin.engine import read_states_on_workers, read_upgrades_on_workers
lazy from blackstart.predict.forecast.boot_inputs import boot_inputs_of
lazy from blackstart.predict.graph.build import boot_graph as built
lazy from blackstart.predict.graph.builder import boot_inputs
lazy from blackstart.predict.graph.outlook import predict_cold_start
lazy from blackstart.predict.power.forecast import NO_UPS, PowerForecast, site_forecast
lazy from blackstart.predict.power.page import save_forecast
lazy from blackstart.predict.power.timeline import render_svg_file
lazy from blackstart.predict.upgrades.collect import (
    read_pending_upgrades,
    summarise_pending_upgrades,
)
lazy from blackstart.predict.upgrades.pending import PendingUpgrade
lazy from blackstart.reports.drill.previous_times import boot_recovery_history, measured_stops
lazy from blackstart.verify.verification.observe import read_states

# pytest evaluates the annotations of every fixture. These aliases keep their imports lazy.
type _BootFacts = Mapping[str, HostBootFacts]
type _HostStates = Mapping[str, HostState]
type _HypervisorFacts = HypervisorAndBmcFacts
type _ProxmoxFacts = ProxmoxFacts
type _PendingUpgrades = Mapping[str, PendingUpgrade]
type _PowerForecast = PowerForecast

HOST_STATES = pytest.StashKey["dict[str, HostState]"]()
"""The states that ``verify`` has read before the checks."""
_Views = tuple[Mapping[str, "MachineClusterReport"], Sequence["Cluster"]]
CLUSTER_VIEWS = pytest.StashKey[_Views]()
"""The views in those states, and the earlier clusters that complete them."""
SERVICE_FINDINGS = pytest.StashKey[Sequence["Finding"]]()
"""The results of the requests that ``verify`` has sent to the declared services."""
NO_PROXMOX = "the inventory declares no Proxmox VE API"


@pytest.fixture(scope="session")
def raw_facts(request: pytest.FixtureRequest, inventory: Inventory) -> Mapping[str, Any]:
    """Return everything that was read from the site, each part a result or a ``DriverError``."""
    return read_site(request, inventory)


@pytest.fixture(scope="session")
def facts(raw_facts: Mapping[str, Any]) -> SiteFacts:
    """Return the current state of the site's nodes, guests and mounts."""
    found = raw_facts[FACTS]
    if isinstance(found, DriverError):
        raise Unproven(f"the site could not be read: {found}")
    return SiteFacts.model_validate(found)


@pytest.fixture(scope="session")
def host_boot_facts(raw_facts: Mapping[str, Any]) -> _BootFacts:
    """Return each host's boot configuration and state, by host name."""
    found: _BootFacts | DriverError = raw_facts[HOSTS]
    if isinstance(found, DriverError):
        raise Unproven(f"no host could be read: {found}")
    return found


@pytest.fixture(scope="session")
def host_states(request: pytest.FixtureRequest) -> _HostStates:
    """Return what each host runs, answers and stores. Hosts that were not read are left out."""
    config, engine = request.config, request.config.getoption("engine")
    if engine is None and HOST_STATES not in config.stash:
        return read_states(request.getfixturevalue("site"))
    if config.getoption("no_requests", False):  # an upgrade's states are read nevertheless
        return config.stash.get(HOST_STATES, None) or STATES_DISABLED
    if engine is None:
        return config.stash[HOST_STATES]
    return read_states_on_workers(engine, request.getfixturevalue("inventory"))


@pytest.fixture(scope="session")
def cluster_views(
    request: pytest.FixtureRequest, inventory: Inventory
) -> Mapping[str, Observed[MachineClusterReport]]:
    """Return what each node and guest that was read reports about its clusters."""
    return observed_views(_survey(request, inventory)[0])


def observed_views(
    views: Mapping[str, MachineClusterReport],
) -> Mapping[str, Observed[MachineClusterReport]]:
    """Return each machine's report as a fact, which is unknown if the report has an error."""
    return {
        name: Observed(source=f"ssh {name}", error=view.error)
        if view.error
        else Observed(source=f"ssh {name}", value=view)
        for name, view in views.items()
    }


@pytest.fixture(scope="session")
def clusters(
    request: pytest.FixtureRequest, inventory: Inventory, facts: SiteFacts
) -> tuple[Cluster, ...]:
    """Return the site's clusters, with the health of their members and the holders of roles."""
    merged = merge(inventory, *_survey(request, inventory), facts)
    if file := request.config.getoption("clusters_file", None):
        Path(file).write_bytes(CLUSTERS.dump_json(merged))
    return merged


def _survey(request: pytest.FixtureRequest, inventory: Inventory) -> _Views:
    if CLUSTER_VIEWS not in request.config.stash:
        request.config.stash[CLUSTER_VIEWS] = read_cluster_views(request, inventory)
    return request.config.stash[CLUSTER_VIEWS]


@pytest.fixture(scope="session")
def pending_upgrades(
    request: pytest.FixtureRequest,
    inventory: Inventory,
    host_boot_facts: _BootFacts,
) -> _PendingUpgrades:
    """Return each host's pending upgrades. A check that uses this runs only before an upgrade."""
    engine, file = map(request.config.getoption, ("engine", "due_lines"))
    if engine is None:
        dues = read_pending_upgrades(request.getfixturevalue("site").runner, host_boot_facts)
    else:
        dues = read_upgrades_on_workers(engine, inventory, host_boot_facts)
    if file is not None:
        Path(file).write_text(
            json.dumps(summarise_pending_upgrades(dues, host_boot_facts), indent=1) + "\n"
        )
    return dues


@pytest.fixture(scope="session")
def hypervisor_and_bmc_facts(raw_facts: Mapping[str, Any]) -> _HypervisorFacts:
    """Return the data from hypervisors' APIs, BMCs and configuration backups."""
    found = raw_facts.get(READINESS, HypervisorAndBmcFacts())
    if isinstance(found, DriverError):
        raise Unproven(f"the site could not be read: {found}")
    return HypervisorAndBmcFacts.model_validate(found)


@pytest.fixture
def requires_proxmox(inventory: Inventory) -> None:
    """Skip the check if the inventory declares no Proxmox VE API."""
    if inventory.proxmox is None:
        pytest.skip(NO_PROXMOX)


@pytest.fixture
def proxmox(hypervisor_and_bmc_facts: _HypervisorFacts, inventory: Inventory) -> _ProxmoxFacts:
    """Return the data from the Proxmox VE API; skip the check if the inventory declares none."""
    if inventory.proxmox is None:
        pytest.skip(NO_PROXMOX)
    if hypervisor_and_bmc_facts.proxmox is None:
        raise Unproven("the Proxmox VE API was not queried")
    return hypervisor_and_bmc_facts.proxmox


# Fixtures that are derived from the facts.


@pytest.fixture(scope="session")
def boot_graph(
    inventory: Inventory,
    facts: SiteFacts,
    host_boot_facts: _BootFacts,
    hypervisor_and_bmc_facts: _HypervisorFacts,
) -> BootGraph:
    """Return the graph of the site's boot dependencies after a cold start."""
    return built(boot_inputs(inventory, facts, host_boot_facts, hypervisor_and_bmc_facts.proxmox))


@pytest.fixture
def boot_prediction(site: SiteDrivers, pytestconfig: pytest.Config) -> BootPredictionInputs:
    """Predict when each part of the site is up after a cold start, from facts and past drills."""
    display = pytestconfig.stash.get(DISPLAY, None)
    if display and is_brief(pytestconfig) and not site.simulated:  # it can take minutes
        display.print("read", "each host's boot configuration, to predict the start order")
    drills = pytestconfig.rootpath / str(pytestconfig.getoption("drills"))
    inventory = site.inventory
    measured = [(item.drill, item.back_s) for item in boot_recovery_history(inventory.site, drills)]
    return predict_cold_start(built(boot_inputs_of(site)), inventory, measured)


@pytest.fixture(scope="session")
def power_forecast(request: pytest.FixtureRequest, inventory: Inventory) -> _PowerForecast:
    """Predict the effect of a power failure; skip the check if the inventory declares no UPS."""
    config = request.config
    drills = config.invocation_params.dir / str(config.getoption("drills"))
    forecast = None
    if inventory.supplies:
        hosts, ready = map(request.getfixturevalue, ("host_boot_facts", "hypervisor_and_bmc_facts"))
        forecast = site_forecast(inventory, hosts, ready, measured_stops(inventory.site, drills))
    with_allure = config.getoption("allure_report_dir", None)
    if with_allure or config.getoption("keep_forecast"):
        save_forecast(drills, inventory.site, forecast)
    if forecast is None:
        pytest.skip(NO_UPS)
    if with_allure:
        allure.attach(render_svg_file(forecast), "Power failure", allure.attachment_type.SVG)
    return forecast
