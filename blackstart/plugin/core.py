"""blackstart's pytest plugin: options, fixtures and exit codes.

``blackstart.plugin`` registers it in a run that uses blackstart. Exit codes: 0 passed, 1 failed
(which outranks unproven), 2 usage or inventory error, 3 unproven. An unproven drill is a failure in
pytest, and ``broken`` in Allure. It has no assertion: PYTEST_DONT_REWRITE.
"""

import gc
import os
import sys
from argparse import SUPPRESS, Namespace
from collections.abc import Generator, Iterator
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from inspect import isfunction
from pathlib import Path
from types import FunctionType

import pytest

from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.printable import printable
from blackstart.pace import SLOWNESS
from blackstart.plugin import publishing, settings, suites, twin
from blackstart.plugin.census import (
    checked_inventory,
    connect_site,
    overrides_site_fixtures,
    prepare_checks,
    session_site,
)
from blackstart.plugin.drill_options import WAIVED, named_options
from blackstart.plugin.fact_fixtures import (
    boot_graph,
    boot_prediction,
    cluster_views,
    clusters,
    facts,
    host_boot_facts,
    host_states,
    hypervisor_and_bmc_facts,
    pending_upgrades,
    power_forecast,
    proxmox,
    raw_facts,
    requires_proxmox,
)
from blackstart.plugin.file_matches import describe_file_matches
from blackstart.plugin.local_host import LocalHostWarningPlugin
from blackstart.plugin.masking import MaskingPlugin
from blackstart.plugin.outcome import EXIT_CODES, ExitCodePlugin
from blackstart.plugin.publishing import PUBLISHING
from blackstart.plugin.pytest_private import (
    hide_lazy_imports,
    is_replaced,
    require_supported_pytest,
)
from blackstart.plugin.reruns import NoRerunPlugin
from blackstart.plugin.results import RESULTS, ScenarioRecordPlugin
from blackstart.plugin.scenarios import (
    DRILL,
    ScenarioResultPlugin,
    SignalHandlingPlugin,
    parametrize_batches,
    parametrize_restores,
)
from blackstart.plugin.service_drills import ServiceDrillsPlugin, target_unit_or_container
from blackstart.plugin.shared_options import PREFIXED_INVENTORY, is_defined
from blackstart.plugin.simulated import SimulatedSitePlugin, add_options, check_options
from blackstart.plugin.targets import (
    TARGETS,
    guests_checked,
    is_provided_by_user,
    node,
    parametrize_drill_targets,
    parametrize_servers,
    split_tour,
    target_guest,
    target_host,
    whole_site,
)
from blackstart.plugin.together import YOUNG, FastExitPlugin, parameter_names, target_parameters
from blackstart.plugin.user_code import USER_CODE, UserCodePlugin, for_user_code
from blackstart.runtime import invocation
from blackstart.runtime.invocation import blackstart_command, repeating_options
from blackstart.runtime.shipped import resolve_shipped, shipped_module_name
from blackstart.ui.streams import filter_streams
lazy from blackstart.connect.access import ssh_runner
lazy from blackstart.connect.locate import location_of
lazy from blackstart.drills.engine import Drill
lazy from blackstart.drills.engine.last_reads import PreviousDrillFactsCache
lazy from blackstart.drills.safety.guard import check_waivers
lazy from blackstart.drills.safety.own_machine.abandoned import close_abandoned_reboots
lazy from blackstart.drivers.base import SiteDrivers
lazy from blackstart.loader.inventory import load
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.model.site.pacing import scale_for_slow_hosts
lazy from blackstart.model.site.site_kind import SiteKind
lazy from blackstart.plugin import service_source as sources
lazy from blackstart.plugin.accounting import CheckCoverageTracker
lazy from blackstart.plugin.checks import FindingsPlugin
lazy from blackstart.plugin.custom_tests import CustomTestsPlugin
lazy from blackstart.plugin.display import DISPLAY, TerminalOutputPlugin, drill_observers
lazy from blackstart.plugin.drill_forecast import DrillForecaster
lazy from blackstart.plugin.gate import with_gate
lazy from blackstart.plugin.known_state import with_known_state
lazy from blackstart.plugin.missing_site import stop_without_site
lazy from blackstart.plugin.outlook import RunPrecheckPlugin
lazy from blackstart.plugin.own_reboot import move_own_reboot_last
lazy from blackstart.plugin.pending_reboots import PendingRebootPlugin
lazy from blackstart.plugin.removed_services import without_removed_services
lazy from blackstart.plugin.service_source import ServiceLister
lazy from blackstart.plugin.tally import DrillSummaryPlugin
lazy from blackstart.plugin.targets import describe_planned_drill
lazy from blackstart.plugin.twin_session import TwinSessionPlugin
lazy from blackstart.plugin.user_code import runs_user_code
lazy from blackstart.plugin.verify import NO_XDIST
lazy from blackstart.runtime.location import HERE
lazy from blackstart.runtime.permissions import private_umask

__dir__ = hide_lazy_imports(globals())

__all__ = [
    "boot_graph",
    "boot_prediction",
    "cluster_views",
    "clusters",
    "facts",
    "host_boot_facts",
    "host_states",
    "hypervisor_and_bmc_facts",
    "node",
    "pending_upgrades",
    "power_forecast",
    "proxmox",
    "raw_facts",
    "requires_proxmox",
    "target_guest",
    "target_host",
    "target_unit_or_container",
    "whole_site",
]
NO_GUEST = FindingRootCause(
    "guests",
    "the inventory declares no guest that should be running",
    "declare the guests under `guests:`; blackstart discover lists those with a known address",
)
INVENTORY = pytest.StashKey["Inventory"]()
UNASKED = pytest.StashKey[bool]()
SIMULATED = pytest.StashKey[SimulatedSitePlugin]()
"""The stash key of the simulated site; it is set only with ``--simulated``."""
TWINS: pytest.StashKey[TwinSessionPlugin] = pytest.StashKey()
"""The stash key of the site's twins; it is set only with ``--twin``."""
PYTEST_SEQUENCES = r"^(\x1b\[[\d;]*m)*\r|\x1b\[[\d;]*m|\x1b\]9;4;[\d;]*\x1b\\"
"""Matches the control sequences that pytest itself sends: redraws, colours and tab progress."""
_LAST_READS: pytest.StashKey[PreviousDrillFactsCache] = pytest.StashKey()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the command line options for drills and checks."""
    group = parser.getgroup("blackstart", "blackstart drills and checks")
    name = PREFIXED_INVENTORY if is_defined(parser, "--inventory") else "--inventory"
    group.addoption(name, dest="inventory", metavar="FILE", help="the inventory file of the site")
    group.addoption("--arm", metavar="SITE", help="allow real faults on the site with this name")
    group.addoption(
        "--plan",
        action="store_true",
        help=(
            "show the targets and their impact, and run the guards (safety checks); inject nothing"
        ),
    )
    group.addoption(
        "--tour",
        action="store_true",
        help="run one drill for each kind of fault, not one for every target",
    )
    group.addoption(
        "--waive",
        action="append",
        default=[],
        metavar="GUARD=REASON",
        help=(
            "override one guard (safety check) in this run; the reason is recorded in the "
            "drill's journal"
        ),
    )
    group.addoption(
        "--attended",
        action="store_true",
        help="confirm that a person is at the machines and can power them on",
    )
    group.addoption(
        "--unattended",
        action="store_true",
        help="nobody is watching: run only drills that passed three times under supervision",
    )
    group.addoption(
        "--allow-self",
        action="store_true",
        help="allow faults that affect the machine which runs blackstart, if it can survive them",
    )
    group.addoption(
        "--if-reboot-pending",
        action="store_true",
        help="run only the reboot drills of hosts on which an update awaits a reboot",
    )
    group.addoption(
        "--refuse-blockers",
        action="store_true",
        help="never ask whether to run a drill that has a blocker; refuse it",
    )
    group.addoption(
        "--confirm-blockers",
        action="store_true",
        help="ask on the terminal whether to run a drill that has a blocker, and do not refuse it",
    )
    group.addoption(
        "--findings",
        metavar="FILE",
        help="write the findings of the checks to this JSON file, unless -k or -m deselects checks",
    )
    group.addoption(
        "--together",
        action="store_true",
        help="with --findings: save time by running all targets of a built-in check as one test",
    )
    group.addoption(
        "--keep-forecast",
        action="store_true",
        help="for checks: save the power forecast for the report, as --alluredir does",
    )
    group.addoption(
        "--due",
        action="store_true",
        help="for checks: also read the pending upgrades, and check whether they are safe",
    )
    group.addoption(
        "--due-lines",
        metavar="FILE",
        help="with --due: write a summary of each host's pending upgrades to this JSON file",
    )
    group.addoption(
        "--engine",
        metavar="dask://HOST:PORT",
        help="for checks: read the site from the workers of this Dask cluster",
    )
    group.addoption(
        "--here",
        action="append",
        default=[],
        metavar="HOST",
        help="for checks: this host of the inventory is the local computer; read it without ssh",
    )
    group.addoption(
        "--shipped",
        choices=("none", "checks", "all"),
        default="checks",
        help="which built-in tests to add when you run your checks/ or scenarios/ directory: "
        "checks (the default), all (checks and scenarios), or none",
    )
    group.addoption(
        "--rehearsal",
        metavar="FILE",
        help="the plan of restores that `blackstart rehearse` has written",
    )
    # `blackstart schedule` passes these.
    group.addoption("--of-schedule", default="", help=SUPPRESS)
    group.addoption("--run-id", default="", help=SUPPRESS)
    group.addoption("--outlook", help=SUPPRESS)
    group.addoption("--outlook-at", type=float, help=SUPPRESS)
    add_options(group)
    publishing.add_options(group)
    settings.add_options(group)
    suites.add_options(group)
    twin.add_options(group)


def load_site(early_config: pytest.Config) -> None:
    """Load the inventory and, for the rack, restart pytest inside the rack's network.

    This must happen before pytest captures output. Files that are written from here on, including
    Allure's, are readable only by their owner.
    """
    given = early_config.known_args_namespace
    if given.inventory is not None:
        early_config.add_cleanup(partial(gc.set_threshold, *gc.get_threshold()))
        gc.set_threshold(YOUNG)
        _filter_output(early_config)
    try:
        early_config.stash[WAIVED] = _parse_waivers(given.waive)
        early_config.stash[settings.SETTINGS] = settings.read_settings(given.fault_settings)
        check_options(given)
        suites.check_options(given)
        twin.check_options(given)
        if given.if_reboot_pending and (given.simulated or given.twin):
            raise UsageError("--if-reboot-pending is only for real drills")
        if given.inventory is not None:
            twins = twin.drill_process_session() if given.twin else None
            inventory = early_config.stash[INVENTORY] = load(resolve_shipped(given.inventory))
            unread = ExitStack()
            unread.enter_context(private_umask())
            publisher = publishing.PublishingPlugin(given, early_config.rootpath, inventory)
            early_config.stash[PUBLISHING] = publisher
            drills = publisher.drills_in_commands
            unread.enter_context(repeating_options(inventory=given.inventory, drills=drills))
            early_config.add_cleanup(unread.close)
            if given.simulated:
                early_config.stash[SIMULATED] = SimulatedSitePlugin(given, inventory)
            words = [str(word) for word in early_config.invocation_params.args]
            if given.twin and twins is None:
                location_of(inventory).enter(invocation.pytest_command(*words))
                with publisher.around_sandbox() as options:
                    command = invocation.pytest_command(*options, *words)
                    twins = twin.become_reader_process(given, inventory, command)
            if twins is not None:
                early_config.stash[TWINS] = twins
                inventory = early_config.stash[INVENTORY] = twins.inventory
            location = HERE if given.simulated else location_of(inventory)
            early_config.stash[UNASKED] = given.plan and not location.is_up
            if not early_config.stash[UNASKED]:
                location.enter(invocation.pytest_command(*words))
                if inventory.rack is not None and not given.simulated:
                    early_config.stash[INVENTORY] = scale_for_slow_hosts(inventory, SLOWNESS)
            _prompt_for_passwords(given, inventory)
    except BlackstartError as error:
        sys.stderr.write(printable(f"{error}\n"))
        sys.exit(error.exit_code)


def _filter_output(config: pytest.Config) -> None:
    """Escape control characters in all output, except pytest's own styles where it uses them."""
    is_forced = any(map(os.environ.get, ("FORCE_COLOR", "PY_COLORS")))
    is_styled = is_forced or config.known_args_namespace.color == "yes" or sys.stdout.isatty()
    config.add_cleanup(filter_streams(PYTEST_SEQUENCES) if is_styled else filter_streams())


def _prompt_for_passwords(options: Namespace, inventory: Inventory) -> None:
    """Prompt for sudo passwords now, because pytest is about to replace standard input.

    ``blackstart drill`` and a run on twins have already prompted.
    """
    is_real = inventory.rack is None and not (options.simulated or options.twin)
    if is_real and (options.arm or options.plan) and not options.parent_reports and os.isatty(0):
        try:
            with ssh_runner(inventory):
                pass
        except KeyboardInterrupt:
            raise Unproven("interrupted (Ctrl-C)") from None


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, object, object]:
    """Turn pytest-xdist off for real drills and plans: a site allows one drill at a time.

    A reboot drill that was left without a result is closed before new drills.
    """
    is_serial = config.option.plan or (config.option.arm and not config.option.simulated)
    if config.option.arm and not (config.option.simulated or config.option.twin):
        close_abandoned_reboots()
    if is_serial and any(config.getoption(name, None) for name in NO_XDIST if name != "dist"):
        vars(config.option).update(NO_XDIST)
        sys.stderr.write("pytest-xdist is off: real drills and plans run one at a time\n")
    return (yield)


def pytest_configure(config: pytest.Config) -> None:
    """Register blackstart's markers and the plugin objects that this run needs."""
    config.addinivalue_line(
        "markers",
        "drill(fault, budget, duration): injects a fault; budget is the time allowed for "
        "recovery, and duration the time for which the fault stays active",
    )
    config.addinivalue_line(
        "markers", "check: a read-only test that predicts the result of a reboot"
    )
    config.addinivalue_line(
        "markers",
        "claim(severity, breaks, incident, harms): the impact if a check fails, and the "
        "operations (cold-start, reboot, upgrade) that it endangers; without harms, all of them",
    )
    config.addinivalue_line(
        "markers", "rack: needs the rack's virtual machines (the built-in practice cluster)"
    )
    if SIMULATED in config.stash:
        config.pluginmanager.register(config.stash[SIMULATED], "blackstart-simulated")
    if TWINS in config.stash:
        config.pluginmanager.register(config.stash[TWINS], "blackstart-twins")
    if PUBLISHING in config.stash:
        config.pluginmanager.register(config.stash[PUBLISHING], "blackstart-publishing")
    config.pluginmanager.register(NoRerunPlugin(), "blackstart-reruns")
    _register_result_plugins(config)
    planned = _inventory_of(config) if config.stash.get(UNASKED, False) else None
    config.pluginmanager.register(ScenarioResultPlugin(planned), "blackstart-scenarios")
    file, inventory = config.getoption("findings"), config.stash.get(INVENTORY, None)
    if inventory is not None:
        config.pluginmanager.register(CustomTestsPlugin(config), "blackstart-own")
        service_drills = ServiceDrillsPlugin(config, inventory, _service_source)
        config.pluginmanager.register(service_drills, "blackstart-services")
        config.pluginmanager.register(LocalHostWarningPlugin(), "blackstart-local-host")
        if config.getoption("if_reboot_pending"):
            pending_reboots = PendingRebootPlugin(config, inventory)
            config.pluginmanager.register(pending_reboots, "blackstart-pending-reboots")
    if file or inventory is not None:
        accounting = CheckCoverageTracker(config)
        config.pluginmanager.register(accounting, "blackstart-accounting")
        collected = FindingsPlugin(inventory, Path(file) if file else None, accounting)
        config.pluginmanager.register(collected, "blackstart-findings")
    if config.getoption("together"):
        config.pluginmanager.register(FastExitPlugin(), "blackstart-together")
    config.pluginmanager.register(SignalHandlingPlugin(), "blackstart-signals")
    if inventory is not None and not file:
        display = config.stash[DISPLAY] = TerminalOutputPlugin(config)
        config.pluginmanager.register(display, "blackstart-display")
        site_to_arm = (
            None if inventory.rack is not None or TWINS in config.stash else inventory.site
        )
        tally = DrillSummaryPlugin(
            config, inventory, display, site_to_arm, offline=planned is not None
        )
        config.pluginmanager.register(tally, "blackstart-tally")


def _register_result_plugins(config: pytest.Config) -> None:
    exit_codes = config.stash[EXIT_CODES] = ExitCodePlugin()
    config.pluginmanager.register(exit_codes, "blackstart-outcomes")
    masking = MaskingPlugin(config.stash.get(INVENTORY, None))
    config.pluginmanager.register(masking, "blackstart-masking")  # later, so it sees reports first
    config.stash[RESULTS] = ScenarioRecordPlugin(config.stash.get(INVENTORY, None), exit_codes)
    config.pluginmanager.register(config.stash[RESULTS], "blackstart-results")
    if config.getoption("plan") or SIMULATED in config.stash:
        config.stash[USER_CODE] = UserCodePlugin()
        config.pluginmanager.register(config.stash[USER_CODE], "blackstart-user-code")


def _service_source(metafunc: pytest.Metafunc) -> ServiceLister:
    """Return the source from which this run learns the services of its hosts."""
    config = metafunc.config
    if SIMULATED in config.stash:
        return sources.SimulatedServiceLister(config.stash[SIMULATED].world)
    if TWINS in config.stash:
        return sources.TwinServiceLister(config.stash[TWINS].plan)
    _leave_out_removed_services(metafunc)
    inventory = _inventory_of(config)
    if config.stash.get(UNASKED, False) or overrides_site_fixtures(metafunc):
        return sources.ServiceLister(inventory)
    return sources.LiveServiceLister(inventory, partial(connect_site, config, inventory, None))


def pytest_collection_finish(session: pytest.Session) -> None:
    """Put a reboot of this machine last, whatever order other plugins have chosen.

    The test loop of ``--outlook`` is registered last too, so that no other loop can run a scenario.
    """
    config = session.config
    if INVENTORY in config.stash and config.getoption("allow_self"):
        move_own_reboot_last(session.items, config.stash[INVENTORY])
    if INVENTORY in config.stash and config.getoption("outlook"):
        precheck = RunPrecheckPlugin(config.stash[INVENTORY])
        config.pluginmanager.register(precheck, "blackstart-outlook")


def pytest_report_collectionfinish(config: pytest.Config, items: list[pytest.Item]) -> list[str]:
    """Print the drills that the user may not expect, and the plan if the rack is not running."""
    matches = [*describe_file_matches(config, items)]
    if not config.stash.get(UNASKED, False):
        return matches
    told = [describe_planned_drill(item, _inventory_of(config)) for item in items]
    return [
        "the practice rack is not running, so this plan comes from the inventory and "
        "no guard was run; "
        f"to include the guards, first run: {blackstart_command('rack up')}",
        *filter(None, told),
        *matches,
    ]


def _parse_waivers(given: list[str]) -> dict[str, str]:
    if not given:
        return {}
    parts = [text.partition("=") for text in given]
    waived = {name: reason.strip() for name, _, reason in parts}
    check_waivers(waived)
    return waived


def _inventory_of(config: pytest.Config) -> Inventory:
    inventory = config.stash.get(INVENTORY, None)
    if inventory is None:
        stop_without_site(config)
    return inventory


def _checked_inventory(config: pytest.Config) -> Inventory:
    return checked_inventory(config, _inventory_of(config))


@pytest.hookimpl(trylast=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """End a run on a site before it starts if this version of pytest is not supported."""
    if INVENTORY in session.config.stash:
        try:
            require_supported_pytest(session)
        except pytest.UsageError as error:
            pytest.exit(str(error), returncode=UsageError.exit_code)


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makeitem(
    collector: pytest.Module | pytest.Class, name: str, obj: object
) -> list[pytest.Item] | None:
    """Do not collect the checks of pending upgrades unless ``--due`` is given."""
    if not isfunction(obj) or not collector.funcnamefilter(name):
        return None
    is_omitted = not collector.config.getoption("due") and _uses_pending_upgrades(collector, obj)
    return [] if is_omitted else None


def _uses_pending_upgrades(collector: pytest.Collector, function: FunctionType) -> bool:
    """Return whether a test requests blackstart's fixture, and not a project's of the same name."""
    if "pending_upgrades" not in parameter_names(function):
        return False
    if shipped_module_name(collector.path) is not None:
        return True
    return INVENTORY in collector.config.stash and not is_replaced(collector, "pending_upgrades")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Generate a drill for each consenting target, and a check for each guest or server."""
    check, stash = metafunc.definition.get_closest_marker("check"), metafunc.config.stash
    is_real = SIMULATED not in stash and TWINS not in stash
    if metafunc.definition.get_closest_marker("drill"):
        _leave_out_removed_services(metafunc)
    if check and INVENTORY in stash and is_real and not stash.get(UNASKED, False):
        prepare_checks(metafunc, stash[INVENTORY])
    if check and "guest" in metafunc.fixturenames and not is_provided_by_user(metafunc, "guest"):
        running = guests_checked(_checked_inventory(metafunc.config), metafunc.fixturenames)
        guests = target_parameters(metafunc, "guest", running, TARGETS)
        metafunc.parametrize("guest", guests or [None], indirect=True)
    parametrize_servers(metafunc, lambda: _checked_inventory(metafunc.config))
    assumed = SIMULATED in metafunc.config.stash
    parametrize_drill_targets(
        metafunc, lambda: _inventory_of(metafunc.config), consent_assumed=assumed
    )
    parametrize_batches(metafunc)
    parametrize_restores(metafunc, lambda: _inventory_of(metafunc.config))


def _leave_out_removed_services(metafunc: pytest.Metafunc) -> None:
    """Update the run's inventory, if its drills or their plans contact the user's own hosts."""
    config, options = metafunc.config, metafunc.config.option
    inventory = config.stash.get(INVENTORY, None)
    if inventory is None or inventory.rack or options.simulated or options.twin:
        return
    is_run = (options.arm == inventory.site or options.plan) and not options.collectonly
    if is_run and not overrides_site_fixtures(metafunc):
        connect = partial(connect_site, config, inventory, None)
        config.stash[INVENTORY] = without_removed_services(config, inventory, connect)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the tour's tests, and adapt pytest's settings for drills and checks. pytest-timeout is
    disabled for drills, because it could interrupt one during a fault. Warnings from libraries
    never fail a drill or check, even if the project turns them into errors.
    """
    if config.getoption("tour"):
        items[:], left_out = split_tour(items)
        config.hook.pytest_deselected(items=left_out)
    if config.stash.get(UNASKED, False):
        for item in items:
            item.add_marker(
                pytest.mark.skip(
                    reason="drill planned from the inventory only; the practice rack is not running"
                )
            )
    bounded = config.pluginmanager.hasplugin("timeout")
    for item in items:
        drills = item.get_closest_marker("drill") is not None
        if drills and bounded:
            item.add_marker(pytest.mark.timeout(0))
        if drills or item.get_closest_marker("check") is not None:
            item.add_marker(pytest.mark.filterwarnings("default"))


@pytest.fixture
def guest(request: pytest.FixtureRequest) -> str:
    """Return the name of a guest; the check runs once for each guest that should be running."""
    if request.param is None:
        site = _checked_inventory(request.config)
        if not site.guests and site.proxmox is None:
            pytest.skip("the inventory declares no guests and no Proxmox VE API")
        _skip_or_raise_without_guests(request, site)
    return str(request.param)


def _skip_or_raise_without_guests(request: pytest.FixtureRequest, site: Inventory) -> None:
    """Skip the check if the cluster reports no running guest; otherwise raise ``Unproven``."""
    rows = request.getfixturevalue("proxmox").guests if site.proxmox is not None else None
    if rows and rows.known and not any(it.running for it in rows.value if it.node in site.nodes):
        pytest.skip(f"no guest is running ({rows.source})")
    if rows and not rows.known:
        problem = f"the guests could not be listed: {rows.error}"
        cause = rows.because or FindingRootCause("guests", problem, blackstart_command("doctor"))
        raise Unproven(problem, because=cause)
    raise Unproven(NO_GUEST.problem, because=NO_GUEST)


@pytest.fixture(scope="session")
def inventory(pytestconfig: pytest.Config) -> Inventory:
    """Return the site's inventory, with ``inventory.nodes``, ``inventory.guests`` and so on."""
    return _checked_inventory(pytestconfig)


@pytest.fixture(scope="session")
def site(
    request: pytest.FixtureRequest, inventory: Inventory, pytestconfig: pytest.Config
) -> Iterator[SiteDrivers]:
    """Return the site's drivers, which are connected once for the whole session."""
    if SIMULATED in pytestconfig.stash:
        yield pytestconfig.stash[SIMULATED].site
        return
    twins = pytestconfig.stash.get(TWINS, None)
    with twins.connected() if twins else session_site(request.session, inventory) as connected:
        yield for_user_code(pytestconfig, connected)


type _Drill = Drill  # pytest evaluates a fixture's annotations, which would import the engine


@pytest.fixture
def drill(request: pytest.FixtureRequest, site: SiteDrivers) -> _Drill:
    """Return the ``Drill`` with which a scenario injects its fault and states its invariants."""
    config = request.config
    results = config.stash[RESULTS]
    run = results.run_of(request.node)
    terms = named_options(request.node, site.inventory.site, results.namesakes[request.node.name])
    if (simulated := config.stash.get(SIMULATED, None)) is not None:
        leases = simulated.reset_for_drill(request, terms.directory)
        terms = replace(terms, armed=site.inventory.site, leases=leases, watched=True)
    else:
        terms = replace(terms, environment=location_of(site.inventory).describe())
        if terms.plan_only:
            scratch = request.getfixturevalue("tmp_path")
            terms = replace(terms, directory=scratch / terms.directory.name)
    if (twins := config.stash.get(TWINS, None)) is not None:
        terms = replace(terms, leases=twins.leases, environment=twins.environment)
        terms = replace(terms, armed=site.inventory.site, attended=True)
    elif simulated is None:
        terms = with_gate(config, site, terms)
        if site.inventory.rack is None:
            terms = with_known_state(request, site.inventory, terms)
    observers = drill_observers(config, site.clock, simulated=simulated is not None)
    forecaster = DrillForecaster.for_site(config, site)
    own = suites.suites_of(request.node, request.node.get_closest_marker("drill"))
    made = Drill(
        for_user_code(config, site),
        terms,
        observers,
        _forecaster=forecaster,
        _suites=own,
        _last_reads=last_reads_of(request.session, site),
        _result=run.result if run else None,
    )
    request.node.stash[DRILL] = made
    return made


def last_reads_of(session: pytest.Session, site: SiteDrivers) -> PreviousDrillFactsCache:
    """Return the session's ``PreviousDrillFactsCache``.

    A simulated site is reset between its drills.
    """
    if _LAST_READS not in session.stash:
        is_exclusive = site.kind is SiteKind.REAL and not runs_user_code(session)
        session.stash[_LAST_READS] = PreviousDrillFactsCache(is_exclusive)
    return session.stash[_LAST_READS]
