"""The ``GuestControl`` for Incus instances, which runs the ``incus`` command over ssh.

Pitfalls:

- A request to the socket starts the daemon, which then starts instances. So no request is made
  while the daemon is not running.
- The addresses that Incus shows for a virtual machine without its agent are guesses from leases and
  the host's neighbour table, not facts from inside the guest.
"""

import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import count

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.guest_agent import addresses_by_mac
from blackstart.drivers.incus import host as incus_host
from blackstart.drivers.incus.host import SURPRISES, describe_parse_error, normalize_status
from blackstart.drivers.sections import ScriptSectionOutput, ShellScriptFile, run, shell_section
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.undo import START_BOUND_S
from blackstart.model.hosts.survey import Domains, SshDiscoveredGuest
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, guests_on_hypervisor
from blackstart.model.hypervisors.incus_guests import (
    DELAY,
    INCUS_CLI,
    MAY_ASK,
    PRIORITY,
    IncusInstance,
    IncusStoragePool,
    instance_cli_arguments,
    is_instance_id,
    split_id,
)
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.model.values.observed import (
    Observed,
    propagate_unknown,
    unknown_fact,
    unknown_record,
)
from blackstart.pace import paced

WORKERS = 4
STEP_S = paced(20.0)
"""The timeout for listing all hosts, and again for reading the state of all instances."""
LOOK_S = paced(15.0)
_SH = ShellScriptFile(__file__)
STATE = shell_section("state", 6, _SH("state", MAY_ASK=MAY_ASK))
INSIDE = shell_section("inside", 6, _SH("inside", MAY_ASK=MAY_ASK))
STARTS = shell_section("starts", 8, _SH("starts"))
_BOOTED = ("running", "degraded")
_NOT_BOOTED = ("initializing", "starting", "maintenance", "stopping")
_NO_SUCH_PROGRAM = "127"
_NO_AGENT = "agent isn't currently running"
_POOLS = "/var/lib/incus/storage-pools"
_LOCAL_DRIVERS = ("dir", "btrfs", "lvm", "zfs")

Addresses = dict[str, tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class _IncusHostListing:
    """The instances and storage pools of one host."""

    instances: Observed[tuple[IncusInstance, ...]]
    pools: Observed[tuple[IncusStoragePool, ...]]


@dataclass(frozen=True, slots=True)
class _IncusInstanceState:
    status: str
    uptime_s: int
    memory: int
    addresses: Addresses


class IncusGuestDriver:
    """The control of the declared guests on all nodes with ``api: incus``. Thread-safe."""

    def __init__(self, runner: CommandRunner, inventory: Inventory) -> None:
        self._runner = runner
        self._places = {
            name: (guest.node, str(guest_id_and_tool(inventory, name).id))
            for name, guest in guests_on_hypervisor(inventory, "incus").items()
        }

    def observe(self) -> Mapping[str, GuestFacts]:
        """Read the facts of every declared Incus guest in parallel, within about 40 s."""
        listings = gather(
            {
                node: partial(_list_instances, self._runner, node)
                for node, _ in self._places.values()
            },
            workers=WORKERS,
            timeout_s=STEP_S,
        )
        facts: dict[str, GuestFacts] = {}
        listed: dict[str, tuple[str, IncusInstance, _IncusHostListing]] = {}
        for name, (node, guest) in self._places.items():
            listing = listings[node]
            if isinstance(listing, DriverError):
                facts[name] = unknown_record(GuestFacts, f"ssh {node}: incus", listing)
                continue
            instances = listing.instances
            instance = next((it for it in instances.value or () if it.id == guest), None)
            if instance is None:
                why = instances.error or f"Incus has no instance {guest}"
                facts[name] = unknown_record(GuestFacts, instances.source, why)
            else:
                listed[name] = node, instance, listing
        return facts | {
            name: it.facts for name, it in _read_instances(self._runner, listed).items()
        }

    def status(self, guest: str) -> str:
        """Return ``running``, ``stopped`` or another Incus state. Raises ``DriverError``."""
        return self._query_state(guest).status

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        """Return the uptime and memory use of the instance. Raises ``DriverError``."""
        state = self._query_state(guest)
        running = state.status == "running"
        return GuestRuntimeStatus(
            running=running, uptime_s=float(state.uptime_s), memory=state.memory
        )

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Restart an instance. The daemon completes this even if the harness disappears.

        Raises ``Rejected`` if it fails, and ``TimedOut`` after ``timeout_s`` seconds.
        """
        node, instance = self._node_and_id(guest)
        line = (
            f"{MAY_ASK}\n{INCUS_CLI} restart --timeout {START_BOUND_S} "
            f"{instance_cli_arguments(instance)}"
        )
        result = self._runner.run(node, line, timeout_s=timeout_s)
        if not result.ok:
            raise Rejected(f"{guest}: reboot failed: {result.describe_failure()}")
        return "OK"

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        """Return whether the node has booted since then and Incus has finished autostarting.

        The time is compared with the node's own clock. Raises ``DriverError``.
        """
        answer = run(self._runner, node, (STARTS,), timeout_s=LOOK_S)[STARTS.name]
        match " ".join(answer.lines).split():
            case ["btime", booted, system, daemon] if booted.isdigit():
                ended = daemon == "active" or (daemon != "activating" and system in _BOOTED)
                return ended and int(booted) >= since_wall
        why = answer.error or " ".join(answer.lines)
        raise Rejected(f"{node}: cannot tell whether Incus has finished starting its guests: {why}")

    def _node_and_id(self, guest: str) -> tuple[str, str]:
        try:
            return self._places[guest]
        except KeyError:
            raise Rejected(f"{guest}: the inventory has no Incus guest with this name") from None

    def _query_state(self, guest: str) -> _IncusInstanceState:
        node, instance = self._node_and_id(guest)
        arguments = split_id(instance)[::-1]
        answers = run(self._runner, node, (STATE,), arguments=arguments, timeout_s=LOOK_S)
        try:
            return _parse_state(answers[STATE.name])
        except Rejected as error:
            raise Rejected(f"{guest}: {error}") from None


def survey_instances(
    runner: CommandRunner, host: str, skip: Collection[object] = (), patience: int = 1
) -> Domains:
    """Read every instance whose id is not in ``skip``; never raises ``DriverError``."""
    try:
        listing = _list_instances(runner, host, patience)
    except DriverError as error:
        return unknown_fact(f"ssh {host}: incus", error)
    instances = listing.instances
    if instances.value is None:
        return propagate_unknown(instances)
    seen = _read_instances(
        runner,
        {it.id: (host, it, listing) for it in instances.value if it.id not in skip},
        patience,
    )
    return Observed(source=instances.source, value=tuple(seen.values()))


def _list_instances(runner: CommandRunner, host: str, patience: int = 1) -> _IncusHostListing:
    answers = incus_host.reduce_to_records(
        run(runner, host, incus_host.OF_GUESTS, timeout_s=STEP_S, patience=patience)
    )
    return _IncusHostListing(
        incus_host.parse_records(host, answers, "instances", IncusInstance),
        incus_host.parse_records(host, answers, "pools", IncusStoragePool),
    )


def _read_instances(
    runner: CommandRunner,
    listed: Mapping[str, tuple[str, IncusInstance, _IncusHostListing]],
    patience: int = 1,
) -> dict[str, SshDiscoveredGuest]:
    """Describe the listed instances, querying the state of those that are running."""
    answers = gather(
        {
            key: partial(
                run,
                runner,
                node,
                (STATE, INSIDE),
                arguments=(it.name, it.project),
                timeout_s=LOOK_S,
                patience=patience,
            )
            for key, (node, it, _) in listed.items()
            if it.status == "running" and is_instance_id(it.id)
        },
        workers=WORKERS,
        timeout_s=STEP_S * patience,
    )
    return {key: _describe_instance(*place, answers.get(key)) for key, place in listed.items()}


def _describe_instance(
    node: str,
    instance: IncusInstance,
    listing: _IncusHostListing,
    answers: Mapping[str, ScriptSectionOutput] | DriverError | None,
) -> SshDiscoveredGuest:
    source, inside = listing.instances.source, f"ssh {node}: incus exec {instance.id}"
    if not is_instance_id(instance.id):
        facts = unknown_record(
            GuestFacts, source, f"the Incus project name {instance.project} is not supported"
        )
        return SshDiscoveredGuest(name=instance.name, id=instance.id, facts=facts, outside={})
    outside: Addresses = {}
    if answers is None:
        booted = Observed[bool](source=source, value=False)
        interfaces = unknown_fact(source, f"the instance is {instance.status}")
    elif isinstance(answers, DriverError):
        booted = interfaces = unknown_fact(inside, answers)
    else:
        try:
            outside = _parse_state(answers[STATE.name]).addresses
            booted, interfaces = _boot_state_and_addresses(
                inside, instance, answers[INSIDE.name], outside
            )
        except Rejected as error:
            booted = interfaces = unknown_fact(inside, error)
    pools = listing.pools
    facts = GuestFacts(
        node=Observed[str](source=source, value=node),
        status=Observed[str](source=source, value=instance.status),
        onboot=Observed[bool](source=source, value=instance.autostarts and not instance.ephemeral),
        config=propagate_unknown(pools)
        if pools.value is None
        else Observed(source=source, value=_guest_config(instance, pools.value)),
        booted=booted,
        interfaces=interfaces,
    )
    return SshDiscoveredGuest(
        name=instance.name, id=instance.id, kind=instance.kind, facts=facts, outside=outside
    )


def _parse_state(answer: ScriptSectionOutput) -> _IncusInstanceState:
    """Parse an instance's status, uptime, memory and addresses. Raises ``Rejected``."""
    if answer.error is not None:
        raise Rejected(answer.error)
    try:
        state = json.loads("\n".join(answer.lines[1:]))
        cards = [
            {
                "name": name,
                "hwaddr": card["hwaddr"],
                "ip-addresses": [
                    {"ip-address-type": it["family"], "ip-address": it["address"]}
                    for it in card["addresses"] or ()
                ],
            }
            for name, card in (state["network"] or {}).items()
        ]
        memory = max(int(state["memory"]["usage"]), 0)
        return _IncusInstanceState(
            normalize_status(state["status"]), int(answer.lines[0]), memory, addresses_by_mac(cards)
        )
    except SURPRISES as error:
        raise Rejected(describe_parse_error(error)) from None


def _boot_state_and_addresses(
    source: str, instance: IncusInstance, answer: ScriptSectionOutput, addresses: Addresses
) -> tuple[Observed[bool], Observed[Addresses]]:
    """Return whether an instance has booted, and its addresses.

    systemd reports the boot state itself. A system with another init counts as booted once one of
    its NICs has an address.
    """
    status, *output = answer.lines or ("",)
    state = answer.error or " ".join(output)
    interfaces = Observed[Addresses](source=source.replace(" exec ", " info "), value=addresses)
    if _NO_AGENT in state:
        return Observed[bool](source=f"{source}: {state}", value=False), unknown_fact(source, state)
    if state in (*_BOOTED, *_NOT_BOOTED):
        return Observed[bool](source=source, value=state in _BOOTED), interfaces
    if status == _NO_SUCH_PROGRAM or state == "offline":
        macs = [card.get("hwaddr", "").lower() for card in instance.devices_of("nic").values()]
        has_address = any(addresses.get(mac) for mac in macs)
        return Observed[bool](source=interfaces.source, value=has_address), interfaces
    unknown = unknown_fact(
        source, f"cannot tell whether the instance has booted: {state or 'no answer'}"
    )
    return unknown, interfaces if instance.kind == "lxc" else unknown


def _guest_config(instance: IncusInstance, pools: Iterable[IncusStoragePool]) -> dict[str, str]:
    """Return an Incus instance's configuration for its next start, with Proxmox-style keys.

    A volume is identified by its pool's directory, or as ``DRIVER:POOL`` if the pool is remote.
    """
    places = {
        pool.name: pool.directory or f"{_POOLS}/{pool.name}"
        if pool.driver in _LOCAL_DRIVERS
        else f"{pool.driver}:{pool.name}"
        for pool in pools
    }
    config = {"name": instance.id}
    config |= {key: instance.boot[key] for key in (PRIORITY, DELAY) if key in instance.boot}
    for number, (_, card) in enumerate(sorted(instance.devices_of("nic").items())):
        address = card.get("ipv4.address", "none").partition(",")[0]
        parts = {
            "hwaddr": card.get("hwaddr"),
            "bridge": card.get("network") or card.get("parent"),
            "tag": card.get("vlan"),
            "ip": None if address == "none" else address,
        }
        config[f"net{number}"] = ",".join(f"{key}={it}" for key, it in parts.items() if it)
    mounts, required = count(), instance.required_paths
    for name, disk in sorted(instance.devices_of("disk").items()):
        if place := places.get(disk.get("pool", "")) or required.get(name):
            config["rootfs" if disk.get("path") == "/" else f"mp{next(mounts)}"] = place
    return config
