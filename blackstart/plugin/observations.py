"""Observes the hosts and services for ``verify``, which loads this plugin with ``-p``.

That happens before the checks, so that they do not read a host that is still starting.
It has no assertion: PYTEST_DONT_REWRITE.
"""

from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pytest

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Unproven
from blackstart.model.results.finding import is_critical_failure
from blackstart.observe.collect.snapshots import find_silent_endpoints
from blackstart.observe.hoststate.behaviour.site_addresses import completed_network
from blackstart.plugin.census import BOOT_WAIT, BootWait
from blackstart.plugin.fact_fixtures import CLUSTER_VIEWS, HOST_STATES, SERVICE_FINDINGS
from blackstart.plugin.verify import report_step
from blackstart.runtime.permissions import write_private
from blackstart.verify.verification.dhcp_offers import with_dhcp_offers
from blackstart.verify.verification.late_apis import api_timeout_s, find_new_boots, wait_for_apis
from blackstart.verify.verification.observation import HostObservationRequest, HostObservations
from blackstart.verify.verification.observe import observe_site


class _BootObservations(NamedTuple):
    """What the wait for a boot has observed, and the hosts that were down during it."""

    observations: HostObservations
    down: frozenset[str]


_REQUEST = pytest.StashKey[HostObservationRequest]()
_OF_BOOT = pytest.StashKey[_BootObservations]()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that name the files from and for the parent process."""
    parser.addoption("--observe", metavar="FILE", help="read the hosts' earlier states as JSON")
    parser.addoption("--observations", metavar="FILE", help="write what was observed as JSON")


def pytest_configure(config: pytest.Config) -> None:
    """Have the census wait for new boots. After an upgrade, there are no stored states."""
    text = Path(config.getoption("observe")).read_bytes()
    request = HostObservationRequest.model_validate_json(text)
    config.stash[_REQUEST] = request
    if request.memories:
        wait: BootWait = partial(_wait_for_boots, config, request)
        config.stash[BOOT_WAIT] = wait


def _wait_for_boots(
    config: pytest.Config, request: HostObservationRequest, site: SiteDrivers
) -> bool:
    """Judge the new boots and wait for the APIs; return whether any host has booted."""
    boots = find_new_boots(site, request)
    if not boots:
        return False
    report = partial(report_step, config)
    report("reading the state of each host")
    observations = observe_site(site, request, {}, report)
    config.stash[_OF_BOOT] = _BootObservations(observations, _find_down(site, observations.errors))
    findings = (finding for host in observations.hosts.values() for finding in host.findings)
    if not any(map(is_critical_failure, findings)):  # a loss decides the verdict already
        wait_for_apis(site, boots, api_timeout_s(site.inventory, request, boots), report)
    report("connecting to the site and loading checks")
    return True


def _find_down(site: SiteDrivers, hosts: Iterable[str]) -> frozenset[str]:
    tests = {host: site.greetings[host] for host in hosts if host in site.greetings}
    return frozenset(find_silent_endpoints(tests))


def _observe(config: pytest.Config, site: SiteDrivers) -> HostObservations:
    """Observe the site, unless the wait for a boot has done so and no host has returned since."""
    earlier = config.stash.get(_OF_BOOT, None)
    if earlier is not None and _find_down(site, earlier.down) == earlier.down:
        return earlier.observations
    report = partial(report_step, config)
    report("reading the state of each host")
    return observe_site(site, config.stash[_REQUEST], config.stash[HOST_STATES], report)


@pytest.fixture(scope="session", autouse=True)
def _observe_site(request: pytest.FixtureRequest) -> None:
    config, site = request.config, request.getfixturevalue("site")
    if site.simulated:
        return
    if config.getoption("states", None):  # around an upgrade, that plugin reads the hosts
        request.getfixturevalue("_record_host_states")
    states = config.stash.setdefault(HOST_STATES, {})
    seen = _observe(config, site)
    states |= {host: it.state for host, it in seen.hosts.items()}
    inventory = request.getfixturevalue("inventory")
    good = {
        host: own.memory.good[-1].snapshot.state
        for host, own in seen.hosts.items()
        if own.memory.good
    }
    for source in (states, good):
        inventory.update_observed_network(completed_network(inventory, source))
    config.stash[SERVICE_FINDINGS] = seen.findings
    if seen.views is not None:
        config.stash[CLUSTER_VIEWS] = seen.views, seen.known_clusters
    if inventory.dhcp and seen.hosts:
        with suppress(Unproven):  # the checks report that the site could not be read
            seen = with_dhcp_offers(site, request.getfixturevalue("facts"), seen)
    write_private(Path(config.getoption("observations")), seen.model_dump_json(), verbatim=True)
