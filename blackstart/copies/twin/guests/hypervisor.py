"""The guests of one live host, and what each boot of the host's twin does to test them."""

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from blackstart.copies.twin.blame.examiner import clean
from blackstart.copies.twin.blame.missing_resources import remote_mounts
from blackstart.copies.twin.comparison import MachineBaseline
from blackstart.copies.twin.emulator import X86
from blackstart.copies.twin.guests import containers, images, starts, survey
from blackstart.copies.twin.guests.containers import LiveContainer
from blackstart.copies.twin.guests.model import RunningVm
from blackstart.copies.twin.guests.sibling import VmWithDisks
from blackstart.copies.twin.loss import GUESTS, RESEMBLES, TwinLimitation, TwinRegression
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.segments import NetworkSegment
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError, Unproven
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.guests.model import VIRTUAL_MACHINE
from blackstart.observe.hoststate.model import HostState

QUORUM_ATTEMPTS = 5
NO_HA = TwinLimitation("the HA manager starts it, and that needs the other nodes of the cluster")
NO_HOST = TwinLimitation("the twin of its host accepted no login", transient=True)
NOT_APPLIED = TwinLimitation("a twin cannot apply them")
OTHER_MANAGER = TwinLimitation(
    "a twin tests only the virtual machines of Proxmox VE and of qemu:///system"
)


class RunningGuestReader:
    """A host's running guests. Creating it reads the live host, and raises ``DriverError``.

    Attributes:
        siblings: The disks of each virtual machine, or why it cannot have a twin, by
            ``RunningVm.id``.
    """

    def __init__(self, runner: CommandRunner, baseline: MachineBaseline) -> None:
        self._name, self._baseline = baseline.name, baseline
        guests = baseline.state.guests.value or ()
        self._survey = (
            survey.read(runner, self._name)
            if guests or _runs_corosync(baseline.state)
            else survey.DiscoveredVms()
        )
        self.vms = self._survey.vms if baseline.host.architecture == X86 else ()
        self.siblings: dict[str, VmWithDisks | Unproven] = {}
        self._lacks: dict[str, TwinLimitation] = {}
        for vm in self.vms:
            self._find_disks(runner, vm)
        self._containers: list[LiveContainer] = []
        self._unread: dict[str, str] = {}
        for name in containers.running(baseline.state):
            self._read_container(runner, name)
        self._machine: TwinVm | None = None
        self._starts: starts.NestedVmStartTracker | None = None
        self._has_quorum = False
        self._inner: dict[tuple[str, str], tuple[LiveContainer, TwinRegression]] = {}

    def _find_disks(self, runner: CommandRunner, vm: RunningVm) -> None:
        try:
            if vm.obstacle:
                raise (images.NetworkDriveError if vm.has_remote_disk else Unproven)(vm.obstacle)
            found = images.resolve(runner, self._name, vm)
        except Unproven as error:
            self.siblings[vm.id] = error
            if isinstance(error, images.NetworkDriveError):
                self._lacks[vm.id] = TwinLimitation("the twin cannot reach the server of its disks")
            return
        self.siblings[vm.id] = VmWithDisks(vm, found)
        mounts = remote_mounts(self._baseline.state)
        for layer in (it for image in found.values() for it in image):
            if layer.is_on_san or any(is_below(layer.path, it) for it in mounts):
                self._lacks[vm.id] = TwinLimitation(
                    f"the twin cannot reach the server of {layer.path}"
                )

    def _read_container(self, runner: CommandRunner, name: str) -> None:
        tool = self._survey.container_tool
        if not self._baseline.inventory.compare.enter_guests:
            self._unread[name] = "`compare.enter_guests` is false"
        elif not tool:
            self._unread[name] = "only containers of Proxmox VE and Incus are entered"
        else:
            try:
                self._containers.append(containers.read(runner, self._baseline, tool, name))
            except DriverError as error:
                self._unread[name] = clean(str(error).removeprefix(f"{name}: "))

    @property
    def segments(self) -> tuple[NetworkSegment, ...]:
        """The containers' addresses on the host's wires."""
        return tuple(it for container in self._containers for it in container.segments)

    # --- In the twin.

    def release(self, runner: CommandRunner) -> None:
        """Grant quorum, for which the boot of a cluster's node would wait forever."""
        if self._survey.is_clustered and not self._has_quorum:
            self._has_quorum = starts.grant_quorum(runner, self._name)

    def start(self, runner: CommandRunner, machine: TwinVm) -> None:
        """Start the virtual machines that this boot cannot. Raises ``DriverError``."""
        for _ in range(QUORUM_ATTEMPTS if self._survey.is_clustered else 0):
            self.release(runner)
            time.sleep(0 if self._has_quorum else 1)
        self._has_quorum = False  # for the next boot
        if machine is not self._machine:
            vms = [it for it in self.vms if it.id not in self._survey.highly_available]
            self._machine, self._starts = machine, None
            if vms:
                is_emulated = not machine.plan.emulator.kvm
                restored = self._survey.restored
                self._starts = starts.NestedVmStartTracker(
                    self._name, vms, self._lacks, restored, is_emulated=is_emulated
                )
        if self._starts is not None:
            self._starts.start(runner)

    def stop(self, runner: CommandRunner) -> None:
        """Prepare a clean shutdown."""
        if self._starts is not None:
            with suppress(DriverError):
                self._starts.stop(runner)

    def compare(
        self, runner: CommandRunner, twin: HostState, *, is_early: bool, slowness: float
    ) -> list[TwinRegression]:
        """Return the stopped virtual machines, and what is lost inside the running containers."""
        losses = self._starts.missing(runner, is_early=is_early) if self._starts else []
        for container in self._containers:
            if container.name in containers.running(twin):
                for loss in container.compare(runner, slowness):
                    losses.append(qualified := container.qualify(loss))
                    self._inner[qualified.key] = container, loss
        return losses

    def owns(self, loss: TwinRegression) -> bool:
        """Report whether ``explain`` is responsible for a loss."""
        is_known = loss.subject in (*self.siblings, *self._survey.highly_available)
        return loss.key in self._inner or (loss.check == GUESTS and is_known)

    def explain(
        self, losses: Sequence[TwinRegression], runner: CommandRunner, machine: TwinVm
    ) -> list[TwinRegression]:
        """Add the causes to the losses inside containers; the others have theirs already."""
        managed = self._survey.highly_available
        explained = [
            replace(it, lack=NO_HA) if it.subject in managed else it
            for it in losses
            if it.key not in self._inner
        ]
        inner = [self._inner[it.key] for it in losses if it.key in self._inner]
        for container in self._containers:
            own = [loss for owner, loss in inner if owner is container]
            explained += map(container.qualify, container.explain(own, runner, machine))
        return explained

    # --- After the twin.

    def gaps(self, losses: Sequence[TwinRegression]) -> Iterator[TwinRegression]:
        """Yield what the host's twin has not shown about the guests, given its losses."""

        def untested(name: str, lack: TwinLimitation, label: str = "") -> TwinRegression:
            text = f"the start of the {VIRTUAL_MACHINE}{label or name} was not tested"
            return TwinRegression(GUESTS, name, text, lack=lack)

        def note(what: str, reason: str) -> TwinRegression:
            return TwinRegression(
                RESEMBLES, what, f"{what} was not tested", lack=TwinLimitation(reason, minor=True)
            )

        known = replace(self._survey, vms=self.vms)
        yield from (
            untested(it, OTHER_MANAGER) for it in known.other_machines(self._baseline.state)
        )
        lost = {it.subject for it in losses if it.check == GUESTS}
        for vm in (it for it in self.vms if it.id not in lost):
            if vm.id in self._survey.highly_available:
                yield untested(vm.id, NO_HA, vm.label)
            elif self._machine is None:
                yield untested(vm.id, NO_HOST, vm.label)
            elif vm.id in self._survey.restored:
                text = f"the {VIRTUAL_MACHINE}{vm.label} is not set to start at boot"
                yield TwinRegression(
                    GUESTS, vm.id, text, fix=starts.autostart_command(vm), power_cut_only=True
                )
            if vm.pending:
                text = (
                    f"the {VIRTUAL_MACHINE}{vm.label} gets new settings at its next start "
                    f"({clean(', '.join(vm.pending))})"
                )
                fix = f"shut down and start {vm.label} while you can watch it, or undo the change"
                yield TwinRegression(GUESTS, vm.id, text, fix=fix, lack=NOT_APPLIED)
            if vm.omitted.pci or vm.omitted.usb:
                yield note(f"the passthrough of devices to {vm.label}", "a twin has none of them")
        if (
            self._starts is not None
            and not self._starts.has_tested_order
            and {*self.siblings} - lost
        ):
            lack = TwinLimitation(
                "the twin's other failures ended the test before its clean reboot"
            )
            text = "whether the virtual machines start by themselves at boot was not tested"
            yield TwinRegression(GUESTS, "autostart", text, lack=lack)
        for name, reason in self._unread.items():
            yield note(f"what runs inside the container {name}", reason)

    @property
    def uncompared(self) -> dict[str, Sequence[str]]:
        """What was not compared inside each container, by its id."""
        unread = {name: [f"its inside ({reason})"] for name, reason in self._unread.items()}
        return {
            **unread,
            **{container.name: container.uncompared for container in self._containers},
        }

    @property
    def remarks(self) -> list[str]:
        """What was done in the twin that a real boot does not do, for the summary."""
        granted = "the twin was given quorum alone, as with `pvecm expected 1`"
        return [granted] if self._survey.is_clustered and self._machine is not None else []


def _runs_corosync(state: HostState) -> bool:
    return state.units.value is not None and "corosync.service" in state.units.value.units
