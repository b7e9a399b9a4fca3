"""The interface of every fault: plan, inject, prove active, revert, prove reverted.

The plan is plain data and is written to disk before anything is changed, so that another process
can undo the fault.
"""

import os
import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Annotated, Any, ClassVar, Protocol, runtime_checkable

from pydantic import BeforeValidator, ConfigDict, SerializeAsAny, TypeAdapter

from blackstart.drills.faults.steps import read_undo
from blackstart.errors import DriverError
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.faults.parameters import Value
from blackstart.model.faults.steps import UndoStep
from blackstart.model.faults.strength import KEY as STRENGTH
from blackstart.model.faults.strength import FaultStrength, RealisticFaultCriteria
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import ssh_command
from blackstart.model.values.durations import format_time_left
from blackstart.model.values.observed import stored_keys
from blackstart.runtime.invocation import program_command
lazy from blackstart.drills.faults.reminder import MessageThrottle
lazy from blackstart.drivers.base import BackOn, SiteDrivers
lazy from blackstart.drivers.time import Deadline, wait_for
lazy from blackstart.model.faults.internet_cut import InternetCut
lazy from blackstart.model.faults.service_target import ServiceTarget, service_key
lazy from blackstart.model.hypervisors.guest_access import enterable_containers
lazy from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, hypervisor_of
lazy from blackstart.model.network.dhcp_clients import LEASE_CLIENTS
lazy from blackstart.model.repairs.guests import GuestCommands
lazy from blackstart.observe.collect.local_machine import local_nodes

# The keys of ``FaultPlan.parameters`` that are read outside this package; each has a property.
AFFECTED = "affected"
BACK_ON_BY = "back_on_by"
COMBINED = "combined"
DHCP_CLIENT_UNIT = "unit"
NOTICES = "notices"
ONLY_BY_NAME = "only_by_name"
POD_SERVERS = "pod_servers"
POWER_ON_ERRORS = "unwitnessed"
PREDICTIONS = "foretold"
REBOOT_COMMAND = "reboot_command"
RESTORED_GUESTS = "restored_guests"
SERVED_PROTOCOLS = "serves"
SERVICE = "service"
SHARE_PROTOCOLS = "share_protocols"
SWITCHES = "switches"
INTERNET_CUT = "internet"  # this and the next are in ``FaultPlan.state_before``
UNDECLARED = "undeclared"


class FaultReversibility(StrEnum):
    """Whether a fault must be reverted, ends by itself, or cannot be reverted."""

    REVERSIBLE = "reversible"
    SELF_HEALING = "self-healing"
    IRREVERSIBLE = "irreversible"


@dataclass(frozen=True, slots=True)
class FaultPlan:
    """A serializable description of what a fault will do and how to undo it."""

    # An unknown field from another version may belong to the undo, so it is an error.
    __pydantic_config__: ClassVar[ConfigDict] = stored_keys(
        manual_undo_commands="rescue",
        consent_required_from="consents",
        state_before="prior",
        planned_downtime_s="off_s",
        waits_for_subjects="needs",
        unreachable_s="unheard_s",
        extra_downtime_s="later_s",
    )

    fault: str
    """The name of the fault."""
    target: str
    """The node, guest or site that the fault is applied to."""
    reversibility: FaultReversibility
    """Whether the fault is reverted or ends by itself."""
    blast_radius: tuple[str, ...]
    """Everything that is expected to go down."""
    manual_undo_commands: tuple[str, ...]
    """Commands with which a person can undo the fault by hand; safe to run at any time."""
    needs_out_of_band: bool = False
    """Whether the fault requires out-of-band power control of the target, such as a BMC."""
    nodes_down: tuple[str, ...] = ()
    """The nodes that the fault reboots or switches off."""
    consent_required_from: tuple[str, ...] = ()
    """The nodes and guests that must consent; if empty, only the target."""
    parameters: Mapping[str, Any] = field(default_factory=dict)
    """The changes to make, and any other data that the fault needs."""
    state_before: Mapping[str, Any] = field(default_factory=dict)
    """The state before the fault, used to confirm that the fault took effect."""
    undo: tuple[Annotated[SerializeAsAny[UndoStep], BeforeValidator(read_undo)], ...] = ()
    """The actions that undo the fault, in order."""
    undo_host: str | None = None
    """The host on which the undo runs; ``None`` means the target."""
    deadman: DeadManTimer | None = None
    """The timer that runs the undo if blackstart dies."""
    planned_downtime_s: float = 0.0
    """Planned downtime in seconds of a fault that ends by itself. Budgets do not count this time.
    """
    extra_downtime_s: Mapping[str, float] = field(default_factory=dict)
    """Extra planned downtime in seconds for individual subjects, such as ``node/nas1``."""
    unreachable_s: float = 0.0
    """Seconds for which the target may be unreachable. The dead-man timer waits at least this long.
    """
    waits_for_subjects: tuple[str, ...] = ()
    """For a follow-up fault, the subjects (such as ``dhcp/lan``) that must respond first."""

    def with_parameters(self, parameters: Mapping[str, object]) -> FaultPlan:
        """Return a copy of the plan with these parameters added or replaced."""
        return replace(self, parameters={**self.parameters, **parameters})

    def with_notice(self, notice: str) -> FaultPlan:
        """Return a copy of the plan with one more notice."""
        return self.with_parameters({NOTICES: [*self.notices, notice]})

    def with_undeclared_guests(self, guests: list[str]) -> FaultPlan:
        """Return a copy of the plan with these ``undeclared_guests``."""
        return replace(self, state_before={**self.state_before, UNDECLARED: guests})

    def without_user_instructions(self) -> FaultPlan:
        """Return a copy of the plan without its notices and its manual undo commands."""
        parameters = {key: value for key, value in self.parameters.items() if key != NOTICES}
        return replace(self, manual_undo_commands=(), parameters=parameters)

    @property
    def strength(self) -> FaultStrength:
        """The values of the fault's parameters, such as its duration."""
        return FaultStrength.model_validate(self.parameters.get(STRENGTH, {}))

    @property
    def stopped_units(self) -> frozenset[str]:
        """The units of the target that a service fault stops, restarts or kills."""
        changes = (*self.parameters.get("changes", ()), self.state_before)
        along = (unit for change in changes for unit in change.get("along", ()))
        return frozenset({*(str(change["unit"]) for change in changes if "unit" in change), *along})

    @property
    def named_service(self) -> ServiceTarget | None:
        """The service of a fault that always needs ``units:``, such as ``kill_unit``."""
        parameter = self.parameters.get(SERVICE)
        return ServiceTarget(self.target, **parameter) if parameter else None

    @property
    def served_protocols(self) -> tuple[str, ...]:
        """What the service was found to serve (``dns``, ``dhcp``), if it was chosen for that."""
        return tuple(self.parameters.get(SERVED_PROTOCOLS, ()))

    @property
    def share_protocols(self) -> tuple[str, ...]:
        """What the processes of the ``stopped_services`` were found to serve: ``nfs``, ``smb``."""
        return tuple(self.parameters.get(SHARE_PROTOCOLS, ()))

    @property
    def targeted_services(self) -> tuple[str, ...]:
        """The keys of the units and containers that the fault itself stops, restarts or kills."""
        changes = self.parameters.get("changes", ())
        keys = [self.named_service.key] if self.named_service else []
        keys += (change["unit"] for change in changes if "unit" in change)
        keys += (
            service_key(change["container"], "docker")
            for change in changes
            if "container" in change
        )
        return tuple(dict.fromkeys(keys))

    @property
    def stopped_services(self) -> frozenset[str]:
        """The keys of a service fault's target, and of everything that goes down with it."""
        return self.stopped_units.union(self.targeted_services, self.parameters.get(AFFECTED, ()))

    @property
    def notices(self) -> tuple[str, ...]:
        """The warnings that the user sees before the fault."""
        return tuple(self.parameters.get(NOTICES, ()))

    @property
    def predictions(self) -> tuple[str, ...]:
        """The lines that describe what the fault is expected to cause."""
        return tuple(self.parameters.get(PREDICTIONS, ()))

    @property
    def only_by_name_reason(self) -> str | None:
        """The reason why the drill must be selected by name, if it must."""
        return self.parameters.get(ONLY_BY_NAME)

    @property
    def is_combined(self) -> bool:
        """Whether an outage of file shares lasts while other faults run."""
        return COMBINED in self.parameters

    @property
    def pod_servers(self) -> frozenset[tuple[str, str]]:
        """The address and protocol of each file server from which the target's pods are cut off."""
        return frozenset(map(tuple, self.parameters.get(POD_SERVERS, ())))

    @property
    def lease_clients(self) -> tuple[str, ...] | None:
        """The hosts that lose their DHCP leases; ``None`` if no machine's lease can end."""
        return tuple(self.parameters[LEASE_CLIENTS]) if LEASE_CLIENTS in self.parameters else None

    @property
    def dhcp_client_unit(self) -> str:
        """The unit that a lease renewal may restart."""
        return str(self.parameters.get(DHCP_CLIENT_UNIT, ""))

    @property
    def power_switches(self) -> Mapping[str, str]:
        """The identity of each power switch that the fault turns off, by node."""
        return dict(self.parameters.get(SWITCHES, {}))

    @property
    def reboot_command_hash(self) -> str | None:
        """The hash of the owner's command that reboots the target, if the fault runs one."""
        return self.parameters.get(REBOOT_COMMAND)

    @property
    def required_consents(self) -> list[tuple[str, str]]:
        """Return the host and the fault of each consent that this plan needs."""
        return [(host, self.fault) for host in self.consent_required_from or (self.target,)]

    @property
    def restored_guests(self) -> tuple[str, ...]:
        """The guests whose backups a rehearsal restores."""
        return tuple(self.parameters.get(RESTORED_GUESTS, ()))

    @property
    def back_on_by(self) -> Mapping[str, BackOn]:
        """What restores the power of each node that the fault switches off."""
        return dict(self.parameters.get(BACK_ON_BY, {}))

    @property
    def power_on_errors(self) -> Mapping[str, str]:
        """The reason for each node that nothing could switch on again."""
        return dict(self.parameters.get(POWER_ON_ERRORS, {}))

    @property
    def has_changes(self) -> bool:
        """Whether the fault consists of steps on its host, which ``changes_of`` parses."""
        return "changes" in self.parameters

    @property
    def boot_id_before(self) -> str | None:
        """The boot ID of a reboot's target when the plan was made."""
        return self.state_before.get("boot_id")

    @property
    def internet_cut(self) -> InternetCut | None:
        """The extent of the cut, if the fault takes the internet from its target."""
        stored = self.state_before.get(INTERNET_CUT)
        return None if stored is None else InternetCut.model_validate(stored)

    @property
    def undeclared_guests(self) -> tuple[str, ...]:
        """The running guests on ``nodes_down`` that the inventory omits, each as ``NODE/ID``."""
        return tuple(self.state_before.get(UNDECLARED, ()))


PLAN: TypeAdapter[FaultPlan] = TypeAdapter(FaultPlan)
"""Converts plans to and from journal data; invalid data raises ``pydantic.ValidationError``."""


@dataclass(frozen=True, slots=True)
class FaultConfirmation:
    """The result of confirming a fault or its revert: whether it ``holds``, and the evidence."""

    holds: bool
    detail: str


class FinalFaultConfirmation(FaultConfirmation):
    """A final ``FaultConfirmation``: ``poll_until_proven`` stops polling even if it is negative."""


class UnobservedFaultResult(FaultConfirmation):
    """A negative ``FaultConfirmation`` of a fault that may have taken effect on a silent host."""


@dataclass(frozen=True, slots=True)
class ShutdownResult(FaultConfirmation):
    """The result of a shutdown: the node was off after ``stop_s`` seconds, or hung if ``None``."""

    stop_s: float | None


def poll_until_proven(  # noqa: PLR0913
    site: SiteDrivers,
    ask: Callable[[], FaultConfirmation],
    *,
    bound_s: float,
    host: str | None = None,
    otherwise: str = "",
    on_timeout: type[FaultConfirmation] = FaultConfirmation,
    poll_s: float = 1.0,
) -> FaultConfirmation:
    """Call ``ask`` every ``poll_s`` until it returns a positive proof, for up to ``bound_s``.

    A ``DriverError`` counts as a negative proof, and drops the connection to ``host``. On a
    timeout, the result is an ``on_timeout`` whose detail is ``otherwise`` and the last detail seen.
    """
    last, deadline = "", Deadline.after(site.clock, bound_s)
    remind = MessageThrottle(site.clock, site.report_wait)

    def poll_once() -> FaultConfirmation | None:
        nonlocal last
        try:
            proof = ask()
        except DriverError as error:
            if host is not None:
                site.runner.forget(host)
            proof = FaultConfirmation(False, str(error))
        last = proof.detail
        if proof.holds or isinstance(proof, FinalFaultConfirmation):
            return FaultConfirmation(proof.holds, last)
        left = format_time_left(deadline.remaining_s())
        remind(f"still waiting for {host or 'a confirmation'} ({left}): {last}")
        return None

    proof = wait_for(site.clock, poll_once, bound_s=bound_s, poll_s=poll_s)
    return proof or on_timeout(False, f"{otherwise}: {last}" if otherwise else last)


def manual_command(inventory: Inventory, host: str, command: str) -> str:
    """Return the shell command with which a person can run ``command`` on a host."""
    words = shlex.quote(command)
    if host in enterable_containers(inventory):
        node_name, guest_id = inventory.guests[host].node, guest_id_and_tool(inventory, host).id
        commands = GuestCommands(hypervisor_of(inventory, node_name).api, guest_id, is_vm=False)
        return manual_command(inventory, node_name, commands.command("exec", "-- sh -c", words))
    if inventory.rack is not None:
        return f"{program_command()} rack ssh {host} -- {words}"
    node, access = inventory.nodes.get(host), inventory.ssh_of(host)
    address = node.address if node else inventory.guests[host].address
    if access is None:
        return f"{command}  # on the console of {host} ({address})"
    if host in local_nodes(inventory):
        return command if os.geteuid() == 0 else f"sudo sh -c {words}"
    if access.user != "root" and access.sudo:  # -t: sudo may prompt for a password
        remote = f"sudo sh -c {words}"
        # Double quotes are easier to read around single ones, unless the shell would expand it.
        quoted = shlex.quote(remote) if set(remote) & set('"$`\\!') else f'"{remote}"'
        return f"{ssh_command(access, str(address), 'ssh', '-t')} {quoted}"
    return f"{ssh_command(access, str(address), 'ssh')} {words}"


class FaultReverterProtocol(Protocol):
    """Reverts a fault, also from a process that did not inject it."""

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Undo the fault's own changes and nothing else. Safe to repeat."""

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the target is back in its state before the fault."""


class Fault(FaultReverterProtocol, Protocol):
    """A fault applied to one target. Every method has a timeout."""

    @property
    def name(self) -> str:
        """The fault's name, which targets use in ``may_break:`` to consent to it."""

    @property
    def target(self) -> str:
        """The target's name in the inventory."""

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Read the state that the undo needs and return the plan, without changing anything.

        Raises ``DriverError``.
        """

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Inject the fault. Raises ``DriverError`` if a command is rejected."""

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm by observation that the fault took effect; an accepted command is not enough."""


@runtime_checkable
class TargetDependentFault(Protocol):
    """A fault that works differently on a node and on a guest, or with and without guests."""

    def adapt_to_target(self, site: SiteDrivers) -> Fault:
        """Return the variant of the fault that fits its target. Does not raise."""


def adapt_to_target[R: FaultReverterProtocol](fault: R, site: SiteDrivers) -> R | Fault:
    """Return the variant of a fault that fits its target; most faults have only one."""
    return fault.adapt_to_target(site) if isinstance(fault, TargetDependentFault) else fault


@runtime_checkable
class TunableFault(Protocol):
    """A fault that applies parameters of its row in the fault table itself.

    The engine applies ``duration``, unless the fault returns a value for it.
    """

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the values that the scenario gave to the fault. Does not raise."""

    def with_parameters(self, values: Mapping[str, Value]) -> Fault:
        """Return the fault with these values. Parameters that it does not apply are ignored."""


@runtime_checkable
class SupportsRealisticStrength(Protocol):
    """A fault that can read from the site how strong the real event would be."""

    def real_event(self, site: SiteDrivers) -> RealisticFaultCriteria:
        """Return the requirements, which become the defaults. Raises ``DriverError``."""


@runtime_checkable
class FileCorruptingFault(Protocol):
    """A fault that is certain to corrupt open files, where a waiver accepts only a risk."""

    def without_certain_damage(self, site: SiteDrivers) -> Fault:
        """Return the fault without the parts that would corrupt them. Raises ``DriverError``."""


@runtime_checkable
class SupportsActiveFaultCheck(Protocol):
    """A fault with its own test of whether it is still active at the end of the hold.

    For other reversible faults, ``prove_active`` is called again instead.
    """

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the fault is still active. Raises ``DriverError``."""


@runtime_checkable
class SelfHealingFault(Protocol):
    """A fault from which the site must recover by itself, before the drill's undo runs."""

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait for the site to recover without help; a negative result fails the drill."""


@runtime_checkable
class BackupRestoreFault(Protocol):
    """A fault that breaks nothing, but restores copies of guests beside the running site."""

    @property
    def restored_guests(self) -> tuple[str, ...]:
        """The names of the guests whose copies it restores."""
