"""The table of faults: what each applies to, and its effects on the rest of the site.

Guards, judgements and the inventory look up this table and never compare fault names. A new fault
needs a module and a row here. A custom fault registers its own row.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Literal

from pydantic import AfterValidator
from pydantic_core import PydanticKnownError

from blackstart.model.faults.parameters import (
    CLOCK_STEP,
    DELAY,
    DISK_SHARE,
    DURATION,
    LOAD_DURATION,
    LOSS,
    MEMORY_SHARE,
    NAS_DURATION,
    POWER_DURATION,
    PROTOCOLS,
    UNITS,
    FaultParameter,
)

Kind = Literal["nodes", "guests"]
Need = Literal["out-of-band", "power-control", "clients", "mounts", "shares", "compose", "ssh"]
"""What the inventory must declare for a fault's target. ``out-of-band`` is a BMC;
``power-control`` is a BMC or a power switch; ``clients`` is a served mount, or ``role: nas``."""
ShareScope = Literal["server", "exports", "client"]
"""Which shares a fault interrupts: all that the target serves, only the exports of the declared
mounts (whose clients get errors at once, even on hard mounts), or those that the target mounts."""


@dataclass(frozen=True, slots=True)
class FaultKind:
    """The properties of one kind of fault: a row of the table.

    Attributes:
        module: The fault's module, if it defines ``CHANGES`` that a journal may contain.
        steps: Further classes of changes and undo actions that a journal may contain.
        reboots: The machines that the fault takes down boot again.
        boots_before_block: The fault is confirmed by a new boot, so a scenario's block follows it.
        may_lose_data: It is a crash or a loss of power, so unflushed writes are at risk.
        takes_all_down: Every machine of the site goes down, and each must consent.
        kills: On a node, the kernel's OOM killer ends a guest, a service or a container.
        beside: The fault breaks nothing; it restores backups beside the running site.
        cuts_network: The fault disrupts the network, so a node without a BMC needs a waiver.
        fencing: Whether high availability may respond by resetting the node. With ``orderly``,
            the node closes its watchdog first.
        reverted_by: The function that returns the fault's reverter for a target. Without one, the
            undo actions of the plan revert the fault.
        runs: The commands of a custom fault.
        stays_off: Only blackstart is sure to switch the node on again, so a person must attend.
        stops_guest: If the target is a guest, it is shut down or rebooted.
        stops_units: It stops units of its own choice, so its consent takes ``exclude_units:``.
        needs_login: A node with ``ssh: none`` cannot be its target.
        needs_internet: It has no effect on twins, which have no internet.
        may_share_kernel: It affects only the target's own processes and network, so it may run on
            the rack's container, which shares the user's kernel.
        may_run_inside: With ``--allow-self``, its target may be the machine that runs blackstart.
        has_drill: Whether a scenario can inject it; otherwise it only names a consent and an undo.
        interrupts_shares: Which NFS or SMB shares become unavailable while their clients run.
        parameters: What ``--set`` can override, and what a consent can limit.
    """

    applies_to: tuple[Kind, ...]
    module: str | None = None
    steps: tuple[str, ...] = ()
    needs: Need | None = None
    reboots: bool = False
    takes_all_down: bool = False
    kills: bool = False
    beside: bool = False
    cuts_network: bool = False
    fencing: Literal["possible", "orderly", "never"] = "possible"
    reverted_by: str | None = None
    runs: str = ""
    stays_off: bool = False
    stops_guest: bool = False
    boots_before_block: bool = field(default=False, kw_only=True)
    may_lose_data: bool = field(default=False, kw_only=True)
    stops_units: bool = field(default=False, kw_only=True)
    needs_login: bool = field(default=True, kw_only=True)
    needs_internet: bool = field(default=False, kw_only=True)
    may_share_kernel: bool = field(default=False, kw_only=True)
    may_run_inside: bool = field(default=False, kw_only=True)
    has_drill: bool = True
    parameters: tuple[FaultParameter, ...] = ()
    interrupts_shares: ShareScope | None = None


_NODE: tuple[Kind, ...] = ("nodes",)
_GUEST: tuple[Kind, ...] = ("guests",)
_HOST: tuple[Kind, ...] = ("nodes", "guests")

SHIPPED: Mapping[str, FaultKind] = {
    "reboot": FaultKind(
        _NODE,
        may_run_inside=True,
        reboots=True,
        boots_before_block=True,
        fencing="orderly",
        needs_login=False,
        may_share_kernel=True,
        reverted_by="blackstart.drills.faults.reboot:reboot",
    ),
    "power-cut": FaultKind(
        _NODE,
        needs="power-control",
        reboots=True,
        may_lose_data=True,
        boots_before_block=True,
        needs_login=False,
        reverted_by="blackstart.drills.faults.reboot:power_cut",
        parameters=(POWER_DURATION,),
    ),
    "hard-reset": FaultKind(
        _NODE,
        reboots=True,
        may_lose_data=True,
        boots_before_block=True,
        reverted_by="blackstart.drills.faults.hard_reset:hard_reset",
    ),
    "cold-start": FaultKind(
        _NODE,
        needs="power-control",
        reboots=True,
        may_lose_data=True,
        boots_before_block=True,
        takes_all_down=True,
        reverted_by="blackstart.drills.faults.cold_start:cold_start",
        parameters=(POWER_DURATION,),
    ),
    "ups-shutdown": FaultKind(
        _NODE,
        needs="out-of-band",
        reboots=True,
        may_lose_data=True,
        stays_off=True,
        fencing="orderly",
        reverted_by="blackstart.drills.faults.ups_shutdown:ups_shutdown",
    ),
    "power-history": FaultKind(
        _NODE,
        needs="out-of-band",
        reboots=True,
        may_lose_data=True,
        takes_all_down=True,
        reverted_by="blackstart.drills.faults.power_history:PowerSequenceFault",
    ),
    "nas-stop": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.nas",
        needs="clients",
        interrupts_shares="server",
        fencing="never",
        stops_units=True,
        parameters=(NAS_DURATION, PROTOCOLS),
    ),
    "nas-block": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.nas",
        needs="clients",
        interrupts_shares="server",
        fencing="never",
        parameters=(NAS_DURATION, PROTOCOLS),
    ),
    "nas-stale": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.nas",
        needs="mounts",
        interrupts_shares="exports",
        fencing="never",
        parameters=(NAS_DURATION,),
    ),
    "memory": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.memory_fill",
        steps=(
            "blackstart.drills.faults.oom_victims:StartKilledServicesStep",
            "blackstart.drills.faults.oom_restart:RestartKilledServicesStep",
            "blackstart.drills.faults.oom_kill:OomKillProcessStep",
            "blackstart.drills.faults.oom_imitation:SigkillProcessesStep",
            "blackstart.drills.faults.oom_kill:ResetOomScoreStep",
        ),
        kills=True,
        parameters=(LOAD_DURATION, MEMORY_SHARE, UNITS),
    ),
    "service-restart": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.service_target",
        steps=(
            "blackstart.drills.faults.restore.steps:RestoreServiceStep",
            "blackstart.drills.faults.restore.stopped:ResumeRestartPolicyStep",
            "blackstart.drills.faults.container_steps:RestoreContainerStep",
            "blackstart.drills.faults.container_steps:RestartPodmanContainerStep",
            "blackstart.drills.faults.service_pod:StopPodContainerStep",
            "blackstart.drills.faults.service_pod:AwaitPodContainerStep",
        ),
        may_share_kernel=True,
        parameters=(UNITS,),
    ),
    "service-stop": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.unit_hold",
        may_share_kernel=True,
        parameters=(DURATION, UNITS),
    ),
    "guest-stop": FaultKind(_GUEST, stops_guest=True, fencing="never", parameters=(DURATION,)),
    "containers-lost": FaultKind(
        _HOST,
        may_run_inside=True,
        needs="compose",
        stops_guest=True,
        fencing="never",
        parameters=(DURATION,),
    ),
    "guest-reboot": FaultKind(
        _GUEST,
        stops_guest=True,
        boots_before_block=True,
        fencing="never",
        may_share_kernel=True,
        reverted_by="blackstart.drills.faults.guest_reboot:reboot_guest",
    ),
    "lease-renewal": FaultKind(
        _HOST,
        steps=("blackstart.drills.faults.address_restore:RestoreAddressStep",),
        needs="ssh",
        fencing="never",
        may_share_kernel=True,
        reverted_by="blackstart.drills.faults.lease_renewal:renew_lease",
    ),
    # With memory pressure it also fills a node's memory.
    "image-sync": FaultKind(
        _HOST,
        may_run_inside=True,
        reverted_by="blackstart.drills.faults.image_sync:sync_maas_images",
        parameters=(MEMORY_SHARE,),
    ),
    "disk-fill": FaultKind(
        _HOST, module="blackstart.drills.faults.disk", parameters=(DURATION, DISK_SHARE)
    ),
    "clock-step": FaultKind(
        _NODE, module="blackstart.drills.faults.clock", parameters=(DURATION, CLOCK_STEP)
    ),
    "service-kill": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.service_kill",
        steps=(
            "blackstart.drills.faults.daemon_steps:KillDaemonStep",
            "blackstart.drills.faults.daemon_steps:StartDaemonStep",
        ),
        may_share_kernel=True,
        may_lose_data=True,
        parameters=(UNITS,),
    ),
    "cpu-load": FaultKind(
        _HOST, module="blackstart.drills.faults.cpu_load", parameters=(LOAD_DURATION,)
    ),
    "packet-loss": FaultKind(
        _NODE,
        module="blackstart.drills.faults.packet_loss",
        cuts_network=True,
        parameters=(DURATION, LOSS, DELAY),
    ),
    "nas-cut-off": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.nas_cut_off",
        needs="shares",
        interrupts_shares="client",
        fencing="never",
        parameters=(NAS_DURATION,),
    ),
    "internet-cut-off": FaultKind(
        _HOST,
        may_run_inside=True,
        module="blackstart.drills.faults.internet.fault",
        needs_internet=True,
        fencing="never",
        parameters=(DURATION,),
    ),
    "rehearsal": FaultKind(
        _NODE,
        may_run_inside=True,
        beside=True,
        fencing="never",
        steps=(
            "blackstart.copies.rehearsal.steps:IsolateNetworkStep",
            "blackstart.copies.rehearsal.undo:RemoveIsolatedBridgeStep",
            "blackstart.copies.rehearsal.steps:RestoreGuestStep",
            "blackstart.copies.rehearsal.steps:StartRestoredGuestStep",
            "blackstart.copies.rehearsal.undo:DestroyRestoredGuestStep",
        ),
    ),
    "restore": FaultKind(
        _HOST,
        may_run_inside=True,
        beside=True,
        fencing="never",
        steps=(
            "blackstart.copies.rehearsal.file_steps:RestoreFilesStep",
            "blackstart.copies.rehearsal.file_steps:RemoveRestoredFilesStep",
        ),
    ),
    "twin-snapshot": FaultKind(
        _HOST,
        fencing="never",
        has_drill=False,
        steps=(
            "blackstart.copies.twin.frozen.steps:TakeLvmSnapshotStep",
            "blackstart.copies.twin.frozen.steps:RemoveLvmSnapshotStep",
            "blackstart.copies.twin.frozen.steps:TakeZfsCheckpointStep",
            "blackstart.copies.twin.frozen.steps:DiscardZfsCheckpointStep",
            "blackstart.copies.twin.frozen.steps:TakeBtrfsSnapshotsStep",
            "blackstart.copies.twin.frozen.steps:RemoveBtrfsSnapshotsStep",
        ),
    ),
}
UNKNOWN = FaultKind(_HOST, parameters=(DURATION,))
"""The row for an unknown fault, which a journal of another version may name."""

YIELDING = frozenset(
    {"service-kill", "cpu-load", "packet-loss", "nas-cut-off", "ups-shutdown", "power-history"}
    | {"hard-reset", "internet-cut-off"}
)
"""Built-in fault names that a custom fault may reuse. The custom fault then takes precedence."""

_own: dict[str, FaultKind] = {}


def faults() -> Mapping[str, FaultKind]:
    """Return every fault by name: the built-in faults, then the custom ones."""
    return {**SHIPPED, **_own}


def kind_of(name: str) -> FaultKind:
    """Return the row of a fault, or the most cautious row if the name is unknown."""
    return faults().get(name, UNKNOWN)


def add(name: str, kind: FaultKind) -> None:
    """Register a custom fault. Raises ``ValueError`` if its name is taken.

    Registering the same fault twice is allowed, because a module can be imported under two names.
    """
    if name in SHIPPED and name not in YIELDING:
        raise ValueError(f"'{name}' is a fault that blackstart ships; give yours another name")
    if _own.get(name, UNKNOWN) not in (UNKNOWN, kind):
        raise ValueError(f"two faults are called '{name}'; give one of them another name")
    _own[name] = kind


def _check_fault_name(name: str) -> str:
    known = faults()
    if name not in known:
        raise PydanticKnownError("literal_error", {"expected": ", ".join(map(repr, known))})
    return name


FaultName = Annotated[str, AfterValidator(_check_fault_name)]
