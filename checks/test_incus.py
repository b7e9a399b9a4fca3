"""Check that Incus starts its instances again after a reboot.

Uses ``incus query`` over ssh on each node with ``api: incus``. Reads every instance, declared or
not, with its profiles applied, as well as the storage pools, the networks and the host paths of
devices. A stopped daemon is not queried, because a request would start it and its instances.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

import pytest

from blackstart.checking import Unproven, expect, value_of
from blackstart.facts import HypervisorAndBmcFacts, IncusFacts, IncusInstance, Inventory
from blackstart.helpers.boot import (
    MASKED_BY_ACCIDENT,
    TRUENAS_MIDDLEWARE_UNIT,
    enable_units,
    unmask_units,
)
from blackstart.helpers.findings import chain, join_fixes
from blackstart.helpers.guests import (
    INCUS_AUTOSTART_KEY,
    INCUS_DAEMON_UNIT,
    INCUS_DEFAULT_PROJECT,
    INCUS_SOCKET_UNIT,
    INCUS_STARTUP_UNIT,
    GuestCommands,
    find_declared_guest,
    guest_id_and_tool,
)

pytestmark = pytest.mark.check


class InstanceStartProblem(NamedTuple):
    """The reason why an Incus instance would not start, and its fix."""

    instance: IncusInstance
    why: str
    fix: str


def _incus_facts(hypervisor_and_bmc_facts: HypervisorAndBmcFacts, host: str) -> IncusFacts:
    if host not in hypervisor_and_bmc_facts.incus:
        raise Unproven(f"Incus on {host} was not queried")
    return hypervisor_and_bmc_facts.incus[host]


def _instances_expected_to_run(
    facts: IncusFacts, inventory: Inventory, host: str
) -> list[IncusInstance]:
    """Return the instances that are declared as running, or are undeclared and running."""
    declared = {
        guest_id_and_tool(inventory, name).id: guest.running
        for name, guest in inventory.guests_of(host).items()
    }
    return [it for it in value_of(facts.instances) if declared.get(it.id, it.status != "stopped")]


def _expect_no_obstacles(
    obstacles: Iterable[InstanceStartProblem], inventory: Inventory, host: str, *evidence: str
) -> None:
    wrong = list(obstacles)
    names = (find_declared_guest(inventory, host, it.instance.id) for it in wrong)
    expect(
        not wrong,
        "; ".join(dict.fromkeys(f"{it.instance.id} {it.why}" for it in wrong)),
        evidence=evidence,
        fix=join_fixes(obstacle.fix for obstacle in wrong),
        touches=(host, *dict.fromkeys(filter(None, names))),
    )


def _require_paths_visible(facts: IncusFacts, paths: Iterable[str]) -> None:
    hidden = [path for path in dict.fromkeys(paths) if value_of(facts.paths).get(path) is None]
    if hidden:
        raise Unproven(f"the login user has no permission to inspect {', '.join(hidden)}")


@pytest.mark.claim(severity="critical", breaks="boot")
def test_incus_starts_at_boot(
    incus_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """Incus starts at boot if it has instances to start.

    ``incus-startup.service`` or the daemon itself must be enabled, and neither the daemon nor its
    socket may be masked. The socket alone starts Incus only when a client connects.
    """
    facts = _incus_facts(hypervisor_and_bmc_facts, incus_host)
    units = {unit.name: unit for unit in value_of(facts.units)}
    at_boot = {name for name, unit in units.items() if unit.at_boot}
    if TRUENAS_MIDDLEWARE_UNIT in at_boot:
        pytest.skip(f"TrueNAS starts Incus itself ({facts.units.source})")
    masked = [
        name
        for name, unit in units.items()
        if unit.state == "masked" and name != TRUENAS_MIDDLEWARE_UNIT
    ]
    starts = at_boot & {INCUS_DAEMON_UNIT, INCUS_STARTUP_UNIT} and not {
        INCUS_DAEMON_UNIT,
        INCUS_SOCKET_UNIT,
    } & {*masked}
    guests = [name for name, guest in inventory.guests_of(incus_host).items() if guest.running]
    if not starts and not guests and not _instances_expected_to_run(facts, inventory, incus_host):
        pytest.skip(f"no Incus instance is expected to run ({facts.instances.source})")
    starter = (
        INCUS_STARTUP_UNIT
        if INCUS_STARTUP_UNIT in units and units[INCUS_STARTUP_UNIT].state
        else INCUS_DAEMON_UNIT
    )
    why = f"masked: {', '.join(masked)}" if masked else f"{starter} is not enabled"
    fix = chain(unmask_units(*masked), enable_units(starter))
    expect(
        bool(starts),
        f"Incus does not start at boot, so its instances would stay off ({why})",
        evidence=facts.units.source,
        fix=fix.as_advice(MASKED_BY_ACCIDENT) if masked else fix,
        touches=(incus_host, *guests),
    )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("cold-start",))
def test_incus_starts_after_a_power_cut(
    incus_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """Incus also starts after a power cut.

    At boot, a saved copy of the Incus database decides whether the daemon starts. Incus writes that
    copy only at a clean shutdown, so it must be newer than at least one instance that should start.

    Notes: Not needed if the daemon itself is enabled or has ``core.https_address``. Only the age of
    the copy is read, not its content.
    """
    facts = _incus_facts(hypervisor_and_bmc_facts, incus_host)
    if any(
        unit.at_boot and unit.name in (INCUS_DAEMON_UNIT, TRUENAS_MIDDLEWARE_UNIT)
        for unit in value_of(facts.units)
    ):
        return
    starting = [
        it for it in _instances_expected_to_run(facts, inventory, incus_host) if it.autostarts
    ]
    if not starting or value_of(facts.listens):
        return
    dumped_at = value_of(facts.dumped_at)
    names = (find_declared_guest(inventory, incus_host, it.id) for it in starting)
    expect(
        any(int(it.created_at) <= dumped_at for it in starting) and dumped_at > 0,
        f"Incus would not start after a power cut: {INCUS_STARTUP_UNIT} relies on a copy of the "
        "Incus database that "
        + ("is older than the instances" if dumped_at else "was never written"),
        evidence=facts.dumped_at.source,
        fix="make Incus write that copy, by a clean reboot or with the query `.sync` on its global "
        "database (docs/how-to/incus.md)",
        touches=(incus_host, *filter(None, names)),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_instances_start_with_their_host(
    incus_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """Every Incus instance that is running, or declared as running, starts at boot.

    It must not be ephemeral. It needs ``boot.autostart``, or must be running now with that key
    unset, in which case Incus restores its last state.
    """
    facts = _incus_facts(hypervisor_and_bmc_facts, incus_host)
    obstacles = []
    for instance in _instances_expected_to_run(facts, inventory, incus_host):
        if instance.ephemeral:
            fix = GuestCommands("incus", instance.id).make_persistent()
            obstacles.append(
                InstanceStartProblem(instance, "is ephemeral, and is deleted when it stops", fix)
            )
        if not instance.autostarts:
            setting = instance.boot.get(INCUS_AUTOSTART_KEY, "last-state")
            why = (
                "it is stopped now"
                if setting == "last-state"
                else f"{INCUS_AUTOSTART_KEY} is {setting}"
            )
            fix = GuestCommands("incus", instance.id).enable_autostart()
            obstacles.append(
                InstanceStartProblem(instance, f"would stay off after a reboot: {why}", fix)
            )
    _expect_no_obstacles(obstacles, inventory, incus_host, facts.instances.source)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_instances_have_their_storage_pools(
    incus_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """Every storage pool that an Incus instance needs at boot is available.

    A ``dir`` pool must still have its directory.

    Notes: Applies to instances that are running or declared as running. Not checked: free space,
    and the volumes in a pool.
    """
    facts = _incus_facts(hypervisor_and_bmc_facts, incus_host)
    pools = {pool.name: pool for pool in value_of(facts.pools)}
    obstacles = []
    directories: list[str] = []
    for instance in _instances_expected_to_run(facts, inventory, incus_host):
        for name in (it["pool"] for it in instance.devices_of("disk").values() if "pool" in it):
            pool = pools.get(name)
            if pool is None or pool.status != "Created":
                state = pool.status.lower() if pool else "not defined"
                fix = (
                    "restore the pool's backing storage; for its settings: incus storage show "
                    f"{shlex.quote(name)}"
                )
            elif pool.directory and value_of(facts.paths).get(pool.directory) is False:
                state, fix = (
                    f"missing its directory {pool.directory}",
                    f"restore or mount {pool.directory}",
                )
            else:
                directories += filter(None, [pool.directory])
                continue
            obstacles.append(
                InstanceStartProblem(instance, f"would not start: the pool {name} is {state}", fix)
            )
    _expect_no_obstacles(obstacles, inventory, incus_host, facts.pools.source, facts.paths.source)
    _require_paths_visible(facts, directories)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_instances_have_their_networks(
    incus_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """Every NIC of an Incus instance has its managed network and its parent interface on the host.

    Notes: Applies to instances that are running or declared as running. The host network checks
    cover whether that interface comes back after a reboot.
    """
    facts = _incus_facts(hypervisor_and_bmc_facts, incus_host)
    obstacles = [
        InstanceStartProblem(instance, f"would not start: {why}", fix)
        for instance in _instances_expected_to_run(facts, inventory, incus_host)
        for card in instance.devices_of("nic").values()
        for why, fix in _nic_problems(card, instance, facts)
    ]
    _expect_no_obstacles(
        obstacles, inventory, incus_host, facts.networks.source, facts.interfaces.source
    )


def _nic_problems(
    card: Mapping[str, str], instance: IncusInstance, facts: IncusFacts
) -> Iterator[tuple[str, str]]:
    kind, parent = card.get("nictype"), card.get("parent")
    if name := card.get("network"):
        # A project without networks of its own uses those of the default project.
        named = {it.project: it for it in value_of(facts.networks) if it.name == name}
        network = named.get(instance.project) or named.get(INCUS_DEFAULT_PROJECT)
        if network is None or network.status != "Created":
            state = network.status.lower() if network else "not defined"
            project = shlex.quote(instance.project)
            fix = (
                "restore what the network depends on; for its settings: incus network show "
                f"{name} --project {project}"
            )
            yield f"the network {name} is {state}", fix
            return
        kind, parent = network.kind, network.parent
    # A physical NIC disappears from the host while the instance is using it.
    taken = kind == "physical" and instance.status != "stopped"
    if parent and not taken and parent not in value_of(facts.interfaces):
        fix = f"add {parent} to the host's network configuration and bring it up"
        yield f"the host has no interface {parent}", fix


@pytest.mark.claim(severity="critical", breaks="boot")
def test_instances_have_their_device_sources(
    incus_host: str, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """The host has the source path of every required disk or Unix device of an Incus instance.

    A running instance is unaffected when the path is removed, but its next start fails.

    Notes: Applies to instances that are running or declared as running. Not checked: whether the
    path is mounted before Incus starts, and GPU, PCI and USB devices.
    """
    facts = _incus_facts(hypervisor_and_bmc_facts, incus_host)
    needs = [
        (instance, device, path)
        for instance in _instances_expected_to_run(facts, inventory, incus_host)
        for device, path in instance.required_paths.items()
    ]
    obstacles = [
        InstanceStartProblem(
            instance,
            f"would not start without {path} (device {device})",
            f"restore or mount {path}, or set required=false on the device {device}",
        )
        for instance, device, path in needs
        if value_of(facts.paths).get(path) is False
    ]
    _expect_no_obstacles(
        obstacles, inventory, incus_host, facts.instances.source, facts.paths.source
    )
    _require_paths_visible(facts, (path for _, _, path in needs))
