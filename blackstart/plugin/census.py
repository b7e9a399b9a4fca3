"""Takes the census during pytest's collection, so that checks cover undeclared guests too.

The census lists the guests and hypervisors that really exist. They become the parameters of checks,
so it cannot wait for a fixture. The checks then reuse its connections. If ``verify`` has to wait
for a boot, it does that here, and the census is taken again afterwards.

``verify`` also loads this module with ``-p``, for ``--census-file``.
It has no assertion: PYTEST_DONT_REWRITE.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from blackstart.errors import BlackstartError, missing_dependency_error
from blackstart.plugin.pytest_private import fixture_definitions, hide_lazy_imports
lazy from blackstart.connect import wiring
lazy from blackstart.connect.locate import location_of
lazy from blackstart.drivers.base import SiteDrivers
lazy from blackstart.model.site.census import UndeclaredSiteWorkloads, with_census_additions
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.model.snapshots.cluster import Cluster, MachineClusterReport
lazy from blackstart.observe.clusters.read import ClusterReportReader
lazy from blackstart.observe.collect.snapshots import FACTS, take_snapshots
lazy from blackstart.plugin.display import DISPLAY
lazy from blackstart.plugin.engine import (
    census_on_workers,
    read_cluster_views_on_workers,
    read_site_on_workers,
)
lazy from blackstart.plugin.verify import report_step
lazy from blackstart.ui.progress import NOTICE

__dir__ = hide_lazy_imports(globals())

SOURCES = ("inventory", "site", "raw_facts", "facts", "host_boot_facts", "hypervisor_and_bmc_facts")
"""The fixtures that read the site. If a conftest.py overrides one, no census is taken."""
_REPORTED_NOTICES: pytest.StashKey[set[str]] = pytest.StashKey()


@dataclass(frozen=True, slots=True)
class SiteUnderCheck:
    """The declared inventory, the inventory completed by the census, and the connected site.

    ``error`` is set if the census failed.
    """

    declared: Inventory
    inventory: Inventory
    census: UndeclaredSiteWorkloads | None = None
    site: SiteDrivers | None = None
    error: BlackstartError | None = None


BootWait = Callable[["SiteDrivers"], bool]
CHECKED = pytest.StashKey[SiteUnderCheck]()
READ_SITE = pytest.StashKey["SiteDrivers"]()
"""The site that the facts were read from; there is none if a conftest.py supplies them."""
BOOT_WAIT = pytest.StashKey[BootWait]()
"""Waits for the hosts that may still be starting, and returns whether there were any."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options of ``verify`` for the census and the clusters."""
    parser.addoption(
        "--census-file", metavar="FILE", help="write the undeclared guests and hypervisors as JSON"
    )
    parser.addoption("--clusters-file", metavar="FILE", help="write the site's clusters as JSON")
    parser.addoption("--no-requests", action="store_true", help="query no server of a cluster")


def pytest_collection_finish(session: pytest.Session) -> None:
    """Write the census to its file, from which ``verify`` learns what an operation takes down."""
    checked, file = session.config.stash.get(CHECKED, None), session.config.getoption("census_file")
    if file and checked is not None and checked.census is not None:
        Path(file).write_text(checked.census.model_dump_json())


def prepare_checks(metafunc: pytest.Metafunc, declared: Inventory) -> None:
    """Take the census, once, unless the checks will not read the site."""
    config = metafunc.config
    if CHECKED in config.stash or config.option.collectonly or overrides_site_fixtures(metafunc):
        return
    try:
        config.stash[CHECKED] = _take_census(config, declared)
    except BlackstartError as error:  # each check reports it; collection must not fail
        config.stash[CHECKED] = SiteUnderCheck(declared, declared, error=error)


def checked_inventory(config: pytest.Config, declared: Inventory) -> Inventory:
    """Return the inventory completed by the census, or the declared one if none was taken."""
    checked = config.stash.get(CHECKED, None)
    return declared if checked is None else checked.inventory


def _checked_site(config: pytest.Config) -> SiteDrivers | None:
    """Return the site that the census has connected. Raises the error that prevented the census."""
    checked = config.stash.get(CHECKED, None)
    if checked is not None and checked.error is not None:
        raise checked.error
    return checked.site if checked is not None else None


def read_site(request: pytest.FixtureRequest, inventory: Inventory) -> Mapping[str, Any]:
    """Collect the snapshots for checks, on this computer or on the workers of ``--engine``."""
    config = request.config
    site, engine = _checked_site(config), config.getoption("engine")
    if engine is None:
        config.stash[READ_SITE] = site or request.getfixturevalue("site")
        return take_snapshots(config.stash[READ_SITE], for_checks=True)
    with _explaining_missing_dask():
        snapshots = dict(read_site_on_workers(engine, inventory))
    if CHECKED in config.stash and not isinstance(snapshots[FACTS], BlackstartError):
        snapshots[FACTS] = snapshots[FACTS].model_copy(
            update={"undeclared_at_start": config.stash[CHECKED].census}
        )
    return snapshots


def read_cluster_views(
    request: pytest.FixtureRequest, inventory: Inventory
) -> tuple[Mapping[str, MachineClusterReport], Sequence[Cluster]]:
    """Read each machine's view of its clusters, from here or from a worker of ``--engine``."""
    config = request.config
    if config.getoption("no_requests", False):
        options = inventory.compare.model_copy(update={"requests": False})
        inventory = inventory.model_copy(update={"compare": options})
    if engine := config.getoption("engine"):
        with _explaining_missing_dask():
            return read_cluster_views_on_workers(engine, inventory), ()
    request.getfixturevalue("facts")
    site = config.stash.get(READ_SITE, None)
    if site is None or getattr(site, "cluster_views", None) is None:
        return {}, ()
    with site.reachability.marked_down(site.reachability.down_at_snapshot):
        return ClusterReportReader(inventory, site.runner).survey()


@contextmanager
def _explaining_missing_dask() -> Iterator[None]:
    try:
        yield
    except ModuleNotFoundError as error:
        raise missing_dependency_error(error) or error from None


def session_site(
    session: pytest.Session, inventory: Inventory
) -> AbstractContextManager[SiteDrivers]:
    """Return a context that connects the ``site`` fixture.

    Checks reuse the census's connections. Drills get new ones, because they probe only what the
    inventory declares.
    """
    drills = any(item.get_closest_marker("drill") for item in session.items)
    site = None if drills else _checked_site(session.config)
    if site is not None:
        return nullcontext(site)
    checked = session.config.stash.get(CHECKED, None)
    declared = inventory if checked is None else checked.declared
    return connect_site(session.config, declared, "drills" if drills else None)


def overrides_site_fixtures(metafunc: pytest.Metafunc) -> bool:
    """Return whether a conftest.py replaces a fixture that reads the site."""
    defined = (fixture_definitions(metafunc.definition, name) for name in SOURCES)
    return any(definitions and not definitions[-1].is_built_in for definitions in defined)


def _take_census(config: pytest.Config, declared: Inventory) -> SiteUnderCheck:
    site = None
    if engine := config.getoption("engine"):
        with _explaining_missing_dask():
            census: UndeclaredSiteWorkloads | None = census_on_workers(engine, declared)
    else:
        stack = ExitStack()
        config.add_cleanup(stack.close)
        site = stack.enter_context(connect_site(config, declared, "checks"))
        if BOOT_WAIT in config.stash and config.stash[BOOT_WAIT](site):
            # It has the census and failed endpoints of the boot, but its slowness factors stay.
            with stack.pop_all():
                site = stack.enter_context(connect_site(config, declared, "checks"))
        census = getattr(site, "census", None)
    return SiteUnderCheck(
        declared, with_census_additions(declared, census) if census else declared, census, site
    )


@contextmanager
def connect_site(
    config: pytest.Config, declared: Inventory, purpose: wiring.Purpose | None
) -> Iterator[SiteDrivers]:
    """Connect to the real site or the rack."""
    location = location_of(declared)
    with wiring.connect(
        declared,
        rack_secrets=location.secrets,
        made_at=location.made_at,
        here=config.getoption("here"),
        purpose=purpose,
    ) as site:
        if notice := getattr(site, "slowness_notice", ""):
            _report_notice(config, "slow", notice)
        if notice := getattr(site, "drill_notice", ""):
            _report_notice(config, "lease", notice)
        yield site


def _report_notice(config: pytest.Config, label: str, notice: str) -> None:
    """Print the notice once, although a session with checks and drills connects twice."""
    reported = config.stash.setdefault(_REPORTED_NOTICES, set())
    if label not in reported:
        reported.add(label)
        report_step(config, NOTICE + notice)
        if display := config.stash.get(DISPLAY, None):
            display.print(label, notice)
