"""``blackstart verify --after``: waits for the rebooted nodes, their guests and neighbours."""

import time
from collections.abc import Callable, Mapping
from concurrent.futures import wait
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

from blackstart.cli.verify_hosts import LoginsRefused, NoHostResponds
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.ssh.refusals import KeyRefused, pause_after_refusals_s
from blackstart.drivers.timeouts import in_background
from blackstart.errors import BlackstartError, DriverError, Unproven, UsageError
from blackstart.model.outages.operation import REBOOT, parse_act
from blackstart.model.results.finding import Finding
from blackstart.model.site.inventory import Node
from blackstart.observe.clusters.merge import merge
from blackstart.observe.hoststate.guests.stopped import SCRIPTED_START_S
from blackstart.observe.hoststate.waiting.waiter import boot_budget_s
from blackstart.runtime.directories import DRILLS
from blackstart.ui.terminal import echo
from blackstart.ui.waits import WaitLog, wait_log
from blackstart.verify.verification.checks import VerifyTarget
from blackstart.verify.verification.current_boot import read_boot
from blackstart.verify.verification.lockouts import describe_refusal, is_lockout_final
from blackstart.verify.verification.maintenance import (
    POLL_S,
    neighbours_read_before,
    nodes_that_boot,
    planned_node,
    wait_for_login,
    wait_for_reboot,
)
from blackstart.verify.verification.named_hosts import AdHocInventory
from blackstart.verify.verification.outage import find_outages
from blackstart.verify.verification.record import SiteStateStore
from blackstart.verify.verification.stored_states import StoredHostRecord, find_named_record
lazy from blackstart.connect import wiring
lazy from blackstart.connect.access import local_runner, ssh_runner
lazy from blackstart.drills.engine.steady_state import find_guests_left_stopped
lazy from blackstart.observe.collect.local_machine import local_nodes
lazy from blackstart.observe.collect.pending_reboot import read_pending_reboot

DEFAULT_BUDGET_S: float = Node.model_fields["boot_budget"].default
EXPLAIN_S = 15.0
"""The interval at which a wait checks whether the nodes that are up lack quorum."""


@cache
def _report(text: str) -> None:
    """Print a line of progress, unless it has been printed before."""
    echo(text, err=True)


def read_when_back(
    read: Callable[[], AdHocInventory], after: str, report: Callable[[str], None]
) -> AdHocInventory:
    """Discover hosts without an inventory, retrying while they boot. Raises ``Unproven``.

    ``--after reboot:NODE`` waits for another host only if the quorum depends on it.
    """
    deadline, node = time.monotonic() + DEFAULT_BUDGET_S, after.partition(":")[2]
    is_first = True
    refusals = 0
    while True:
        try:
            named = read()
        except LoginsRefused as error:
            refusals += 1
            _pause_after_refusal(error, refusals, deadline, report)
            continue
        except NoHostResponds as error:
            errors = str(error)
        else:
            if not named.unreachable:
                return named
            errors = "; ".join(f"{host}: {reason}" for host, reason in named.unreachable.items())
            is_node_back = node in named.as_root
            if not _explain_named_wait(named) and is_node_back:
                return named
            if time.monotonic() >= deadline and (is_node_back or not node):
                return named
        if time.monotonic() >= deadline:
            raise Unproven(f"no login within {DEFAULT_BUDGET_S:.0f} s: {errors}")
        if is_first:
            report(f"waiting for a login: {errors}")
            is_first = False
        refusals = 0
        time.sleep(POLL_S)


def _pause_after_refusal(
    error: LoginsRefused, attempts: int, deadline: float, report: Callable[[str], None]
) -> None:
    """Wait before the next login to hosts that may be booting, or else raise ``Unproven``."""
    for host, target in error.targets.items():
        record = find_named_record(target.address, target.port)
        if record is None:  # the login has never worked
            raise error
        refusal = KeyRefused(str(error))
        refusal.user = target.user
        refusal.attempts = attempts
        is_late = refusal.is_persistent and time.monotonic() >= deadline
        if is_late or is_lockout_final(refusal, record):
            raise Unproven(describe_refusal(refusal, host, record))
        report(describe_refusal(refusal, host, record))
    time.sleep(pause_after_refusals_s(attempts))


def _explain_named_wait(named: AdHocInventory) -> bool:
    with wiring.connect(named.inventory, here=named.here) as site:
        memories = SiteStateStore(named.inventory, DRILLS, named.typed).read_memories()
        return _explain_wait(site, memories, named)


def _explain_wait(
    site: SiteDrivers, memories: Mapping[str, StoredHostRecord], named: AdHocInventory | None
) -> bool:
    """Report at once if guests wait for quorum, because the owner must act; return if they do."""
    inventory = site.inventory
    if site.cluster_views is None or inventory.proxmox is None:
        return False
    clusters = merge(inventory, site.cluster_views.read(inventory.nodes))
    outages = find_outages(clusters, inventory, memories, named)
    for outage in outages:
        _report(f"{outage.cause.problem}. {outage.wait.last_resort}")
    return bool(outages)


def await_reboot(site: VerifyTarget, after: str, drills: Path) -> tuple[str, tuple[Finding, ...]]:
    """Wait for the nodes; return the complete operation, and a finding for each that is not back.

    Raises ``UsageError``.
    """
    inventory, named = site.inventory, site.named
    if inventory.rack is not None:
        raise UsageError(f"--after {after} is for your own hosts; on the rack, run a drill")
    memories = SiteStateStore(inventory, drills, named.typed if named else "").read_memories()
    if after == REBOOT:
        after = f"{REBOOT}:{planned_node(inventory, memories)}"
    try:
        nodes = nodes_that_boot(parse_act(after, inventory), inventory)
    except ValueError as error:
        raise UsageError(f"--after {error}") from None
    if not nodes:
        raise UsageError(f"--after {after} compares states, but no node has an ssh login")
    with wiring.connect(inventory, here=named.here if named else ()) as connected:
        await_node = partial(_await_node, connected, memories, nodes, wait_log())
        results = [in_background(partial(await_node, node)) for node in nodes]
        while wait(results, EXPLAIN_S).not_done:
            _explain_wait(connected, memories, named)
    return after, tuple(filter(None, (result.result() for result in results)))


def _await_node(
    site: SiteDrivers,
    memories: Mapping[str, StoredHostRecord],
    rebooted: tuple[str, ...],
    log: WaitLog,
    node: str,
) -> Finding | None:
    """Wait for one of the ``rebooted`` nodes, then for its guests and the other hosts."""
    runner, inventory = site.runner, site.inventory
    memory, budget_s = memories.get(node, StoredHostRecord()), boot_budget_s(inventory, node)
    with log.waiting(f"waiting for {node} to reboot") as report:
        if failure := wait_for_reboot(runner, node, memory, budget_s, report):
            return failure
    began, hosts = time.monotonic(), inventory.guests_of(node).keys() & memories.keys()
    if len(rebooted) == 1:
        hosts.update(neighbours_read_before(node, memories))
    for name in sorted(hosts):
        deadline = began + boot_budget_s(inventory, name)
        with log.waiting(f"waiting for a login to {name}") as report:
            may_return = partial(_may_return, site, node, name, report)
            may_accept = partial(_may_accept, name, memories[name], report)
            wait_for_login(runner, name, deadline, may_return, may_accept)
    return None


def _may_accept(
    host: str, record: StoredHostRecord, report: Callable[[str], None], refusal: KeyRefused
) -> bool:
    """Report the wait for a host that refuses the login, and return whether to go on."""
    report(describe_refusal(refusal, host, record))
    return not is_lockout_final(refusal, record)


def _may_return(site: SiteDrivers, node: str, host: str, report: Callable[[str], None]) -> bool:
    """Report the wait for a host, unless it is a guest that the node's boot has left stopped."""
    if host in site.inventory.guests_of(node):
        with suppress(DriverError):
            booted_at = read_boot(site.runner, node).at.timestamp()
            is_late = time.time() - booted_at >= SCRIPTED_START_S
            if is_late and host in find_guests_left_stopped(site, (node,), booted_at):
                return False
    report(f"waiting for a login to {host}")
    return True


def describe_pending_reboot(site: VerifyTarget, node: str) -> str | None:
    """Return why a node's updates await a reboot: "" if they do not, ``None`` if it is unknown."""
    here = site.named.here if site.named else local_nodes(site.inventory)
    with suppress(BlackstartError), ssh_runner(site.inventory, here=here) as remote:
        return read_pending_reboot(local_runner(site.inventory, remote, here), node).describe()
    return None
