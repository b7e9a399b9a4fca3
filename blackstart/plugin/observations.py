"""Observes the hosts and services for ``verify``, which loads this plugin with ``-p``.

That happens before the checks, so that they do not read a host that is still starting.
It has no assertion: PYTEST_DONT_REWRITE.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from blackstart.errors import Unproven
from blackstart.observe.hoststate.machines import completed_network
from blackstart.plugin.fact_fixtures import CLUSTER_VIEWS, HOST_STATES, SERVICE_FINDINGS
from blackstart.plugin.verify import report_step
from blackstart.runtime.permissions import write_private
from blackstart.verify.verification.dhcp_offers import with_dhcp_offers
from blackstart.verify.verification.observation import HostObservationRequest
from blackstart.verify.verification.observe import observe_site


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that name the files from and for the parent process."""
    parser.addoption("--observe", metavar="FILE", help="read the hosts' earlier states as JSON")
    parser.addoption("--observations", metavar="FILE", help="write what was observed as JSON")


@pytest.fixture(scope="session", autouse=True)
def _observe_site(request: pytest.FixtureRequest) -> None:
    config, site = request.config, request.getfixturevalue("site")
    if site.simulated:
        return
    if config.getoption("states", None):  # around an upgrade, that plugin reads the hosts
        request.getfixturevalue("_record_host_states")
    wanted = HostObservationRequest.model_validate_json(
        Path(config.getoption("observe")).read_bytes()
    )
    states = config.stash.setdefault(HOST_STATES, {})
    report_step(config, "reading the state of each host")
    seen = observe_site(site, wanted, states, partial(report_step, config))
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
