"""Observe a NAS fault on its clients, and read how long an outage must be to affect them."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import get_args

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.parameters import DURATION, PROTOCOLS
from blackstart.model.faults.steps import SimulatedHostProtocol
from blackstart.model.faults.strength import FaultParameterRequirement, duration_beyond
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.client_mounts import READ_TABLE, MountTable
from blackstart.model.hosts.mount_probe import (
    MountProbeResult,
    mount_probe_command,
    parse_mount_probe,
)
from blackstart.model.hosts.open_writes import ShareProtocol
from blackstart.model.outages.subjects import AT_ONCE, subject
from blackstart.model.site.inventory import Inventory, NfsMount
from blackstart.model.values.durations import format_duration
from blackstart.pace import paced_seconds, timeout_factor

PROBE_S = paced_seconds(3)
"""The seconds without a response after which a mount counts as hung during a fault."""
HEALTHY_PROBE_S = paced_seconds(12)
"""The timeout before a fault, which lets a slow host finish an automount."""
Mounts = Mapping[str, NfsMount]


def affected_mounts(inventory: Inventory, plan: FaultPlan) -> tuple[NfsMount, ...]:
    """Return the declared mounts in a plan's blast radius."""
    declared = inventory.mounts.items()
    return tuple(mount for name, mount in declared if subject("mount", name) in plan.blast_radius)


def interrupted_protocols(inventory: Inventory, plan: FaultPlan) -> frozenset[ShareProtocol]:
    """Return the protocols of a plan's declared mounts, and those that its strength names."""
    protocols = {mount.protocol for mount in affected_mounts(inventory, plan)}
    if isinstance(chosen := plan.strength.values.get(PROTOCOLS.name), tuple):
        protocols.update(protocol for protocol in get_args(ShareProtocol) if protocol in chosen)
    return frozenset(protocols)


def is_confirmed_at_server(inventory: Inventory, plan: FaultPlan) -> bool:
    """Return whether a plan is an outage of a NAS that has no declared mount."""
    is_outage = kind_of(plan.fault).interrupts_shares == "server"
    return is_outage and not affected_mounts(inventory, plan)


def probe_mount(
    site: SiteDrivers, mount: NfsMount, timeout_s: int | None = None
) -> MountProbeResult:
    """Test whether a mount responds on its client, within seconds. Raises ``DriverError``."""
    timeout_s = timeout_s or PROBE_S
    probe_s = timeout_s * timeout_factor(mount.host)
    command = mount_probe_command(mount.path, probe_s)
    result = site.runner.run(mount.host, command, timeout_s=timeout_s + LOOK_TIMEOUT_S)
    answer = parse_mount_probe(mount.path, probe_s, result.exit_code, result.stdout, result.stderr)
    if answer is None:
        raise Rejected(
            f"the mounts on {mount.host} could not be tested: {result.describe_failure()}"
        )
    return answer


def probe_mounts(site: SiteDrivers, mounts: Mounts) -> dict[str, MountProbeResult | DriverError]:
    """Test mounts in parallel, so that many hung mounts take as long as one."""
    calls = {name: partial(probe_mount, site, mount) for name, mount in mounts.items()}
    if not site.thread_safe:
        return {name: _result_or_error(call) for name, call in calls.items()}
    batches = len(calls) // AT_ONCE + 1
    return gather(calls, workers=AT_ONCE, timeout_s=batches * (PROBE_S + 2 * LOOK_TIMEOUT_S))


def _result_or_error[T](call: Callable[[], T]) -> T | DriverError:
    try:
        return call()
    except DriverError as error:
        return error


def read_mount_tables(site: SiteDrivers, mounts: Iterable[NfsMount]) -> dict[str, MountTable]:
    """Read the mount table of each client of these mounts. Raises ``DriverError``."""
    tables = {}
    for host in dict.fromkeys(mount.host for mount in mounts):
        result = site.runner.run(host, READ_TABLE, timeout_s=LOOK_TIMEOUT_S)
        if not result.ok:
            raise Rejected(
                f"the mount table of {host} could not be read: {result.describe_failure()}"
            )
        tables[host] = MountTable.parse(result.stdout)
    return tables


def read_idle_timeouts(site: SiteDrivers, mounts: Mounts) -> dict[str, int]:
    """Return the idle timeout of each automount that has one. Raises ``DriverError``."""
    tables = read_mount_tables(site, mounts.values())
    return {
        name: seconds
        for name, mount in mounts.items()
        if (seconds := tables[mount.host].idle_timeout_s(mount.path))
    }


def timeout_requirements(site: SiteDrivers, mounts: Mounts) -> Iterator[FaultParameterRequirement]:
    """Yield the duration that exceeds the longest client timeout, for each protocol.

    An idle automount is triggered, because the kernel shows only a mounted share's options. Raises
    ``DriverError``.
    """
    tables = read_mount_tables(site, mounts.values())
    idle = [mount for mount in mounts.values() if tables[mount.host].is_idle(mount.path)]
    for mount in idle:
        probe_mount(site, mount, HEALTHY_PROBE_S)
    tables |= read_mount_tables(site, idle)
    for protocol in PROTOCOLS.choices:
        timeouts = [
            (timeout.seconds, f"{timeout.name} {name} on {mount.host}")
            for name, mount in mounts.items()
            if mount.protocol == protocol
            and (timeout := tables[mount.host].client_timeout(mount.path))
        ]
        if timeouts:
            seconds, text = max(timeouts, key=lambda timeout: timeout[0])
            length = DURATION.format(seconds) if seconds % 60 == 0 else format_duration(seconds)
            yield FaultParameterRequirement(
                DURATION.name,
                duration_beyond(seconds),
                f"{text} ({length})",
                only_with={PROTOCOLS.name: (protocol,)},
            )


def choose_witnesses(mounts: Mounts, automounts: Iterable[str]) -> dict[str, NfsMount]:
    """Choose the mounts that prove a fault: one for each client, server and protocol.

    Reading an automount keeps it mounted, so one is chosen only if no other mount uses its server
    and protocol.
    """
    avoided = set(automounts)
    by_client = {
        (mount.host, mount.server, mount.protocol): name
        for name, mount in mounts.items()
        if name not in avoided
    }
    covered = {key[1:] for key in by_client}
    others = {
        (mount.server, mount.protocol): name
        for name, mount in mounts.items()
        if (mount.server, mount.protocol) not in covered
    }
    return {name: mounts[name] for name in (*by_client.values(), *others.values())}


def simulated_mount_table(host: SimulatedHostProtocol) -> str:
    """Return the mount table of a simulated client, whose mounts have the default options."""
    kinds = {"nfs": "nfs4 rw,hard", "smb": "cifs rw,soft"}
    return "".join(
        f"{mount.server} {mount.path} {kinds[mount.protocol]} 0 0\n"
        for mount in host.inventory.mounts.values()
        if mount.host == host.name
    )
