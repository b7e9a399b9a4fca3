"""Boot each virtual machine of a hypervisor as a twin of its own, one after another."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from urllib.parse import quote

from blackstart.copies.twin import probes
from blackstart.copies.twin.blocks import DiskBlockCache
from blackstart.copies.twin.boot import TwinBootResult
from blackstart.copies.twin.emulator import QemuInstallation
from blackstart.copies.twin.guests import answers, sibling
from blackstart.copies.twin.guests.appliance import ApplianceBootWatcher
from blackstart.copies.twin.guests.model import RunningVm
from blackstart.copies.twin.guests.sibling import VmWithDisks
from blackstart.copies.twin.host import HostHardwareProfile, describe
from blackstart.copies.twin.loss import BOOTS, GUESTS, RESEMBLES, TwinLimitation, TwinRegression
from blackstart.copies.twin.machine import TwinVm, TwinVmSpec
from blackstart.copies.twin.trial import (
    EMULATION_FACTOR,
    LEAST_BOOT_S,
    TwinBootTest,
    boot_until_confirmed,
)
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.errors import DriverError, Unproven
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.guests.model import VIRTUAL_MACHINE
from blackstart.pace import paced


def boot_guests(node: TwinBootTest) -> Iterator[TwinRegression]:
    """Yield what the virtual machines lose in their own twins, after the twin of their node."""
    if node.guests is None:
        return
    unstarted = {
        it.subject for it in node.losses if it.check == GUESTS and it.final and not it.lack
    }
    vms = [it for it in node.guests.vms if it.id not in unstarted]
    if not vms:
        return
    inventory = node.settings.inventory
    declared = {it.mac.lower(): str(it.address) for it in inventory.guests.values()}
    node.stage = "reading what the virtual machines answer"
    live = cache(partial(answers.read, node.runner, node.name, vms, declared, inventory.compare))
    for vm in vms:
        disks = node.guests.siblings[vm.id]
        try:
            if isinstance(disks, Unproven):
                raise disks
            losses = _boot(node, disks, live()[vm.id])
        except (Unproven, DriverError, OSError) as error:
            lack = TwinLimitation(str(error).removeprefix(f"{node.name}: "))
            text = f"the boot of the {VIRTUAL_MACHINE}{vm.label} was not tested"
            yield TwinRegression(GUESTS, vm.id, text, lack=lack)
        else:
            node.booted_guests.append(vm.label)
            yield from (_as_loss_of_node(vm, it) for it in losses)


def _as_loss_of_node(vm: RunningVm, loss: TwinRegression) -> TwinRegression:
    """Report a guest's loss under the node, so that one name accepts all of a guest's lacks."""
    fix = f"repair {vm.label} while it still runs"
    if loss.fix:
        fix = Fix.parse(loss.fix).as_advice(f"in {vm.label}")
    return replace(
        loss,
        check=RESEMBLES if loss.check == RESEMBLES else GUESTS,
        subject=vm.id,
        text=f"in the {VIRTUAL_MACHINE}{vm.label}, {loss.explanation}",
        cause="",
        fix=fix,
        problem=None,
    )


def _boot(
    node: TwinBootTest, disks: VmWithDisks, live: answers.LiveVmProbeResults
) -> Sequence[TwinRegression]:
    inventory = node.settings.inventory
    macs = {it.mac for it in disks.vm.nics}
    name = next((key for key, it in inventory.guests.items() if it.mac.lower() in macs), None)
    unread: list[TwinRegression] = []
    if name is not None and inventory.ssh_of(name) is not None:
        trial = _SshGuestTwinTrial(node, disks, name, node.runner.target(name))
        trial.run()
        if trial.boots:
            node.guest_gaps[disks.vm.id] = trial.assessment.uncompared if trial.assessment else ()
            return [_with_screenshot(it, trial.screenshot) for it in trial.losses]
        unread = [replace(it, text="only the boot was tested") for it in trial.losses]
    node.guest_gaps[disks.vm.id] = ["its inside (its twin was tested without a login)"]
    budget_s = inventory.guests[name].budget if name is not None else 0
    timeout_s = paced(max(LEAST_BOOT_S, 2 * budget_s))
    return [*_ApplianceTwinTrial(node, disks, live).run(timeout_s), *unread]


def _with_screenshot(loss: TwinRegression, file: Path | None) -> TwinRegression:
    return replace(loss, evidence=(*loss.evidence, f"screenshot: {file}")) if file else loss


def _record_name(node: TwinBootTest, vm: RunningVm) -> str:
    return f"{node.name}.{quote(vm.id, safe='')}"


def _reporter(node: TwinBootTest, vm: RunningVm) -> Callable[[str], None]:
    return lambda stage: setattr(node, "stage", f"{VIRTUAL_MACHINE}{vm.label}: {stage}")


class _SshGuestTwinTrial(TwinBootTest):
    """A guest that is compared like a host. Its disks are read through its node."""

    def __init__(
        self, node: TwinBootTest, disks: VmWithDisks, name: str, target: SshTarget
    ) -> None:
        super().__init__(name, target, node.runner, replace(node.settings, visit=None, states={}))
        self._node, self._disks, self.caches = node, disks, node.caches

    def _report(self, stage: str) -> None:
        super()._report(stage)
        _reporter(self._node, self._disks.vm)(self.stage)

    def _describe(self) -> HostHardwareProfile:
        return sibling.with_own_nics(self._disks.vm, describe(self.runner, self.name))

    def _open_disks(self, host: HostHardwareProfile) -> AbstractContextManager[DiskBlockCache]:  # noqa: ARG002
        self._sync()
        return self._node.open_files(self._disks.paths, self._disks.files, self.name)

    def _plan_for(
        self, host: HostHardwareProfile, qemu: QemuInstallation, memory_mib: int
    ) -> TwinVmSpec:
        return self._disks.plan(host, qemu, memory_mib, self.settings.resources.cpus)


class _ApplianceTwinTrial:
    """A guest without a login. It boots as after a power cut, and again to confirm a failure."""

    def __init__(
        self, node: TwinBootTest, disks: VmWithDisks, live: answers.LiveVmProbeResults
    ) -> None:
        assert node.emulator is not None
        self._node, self._disks, self._live, self._qemu = node, disks, live, node.emulator
        self._host = sibling.as_host(disks.vm, live, node.expected.baseline.host)
        self._screenshot: Path | None = None
        self._boots = 0

    def run(self, timeout_s: float) -> list[TwinRegression]:
        node, disks, resources = self._node, self._disks, self._node.settings.resources
        memory_mib = resources.memory_for_guest(disks.vm.memory_mib)
        plan = disks.plan(self._host, self._qemu, memory_mib, resources.cpus)
        timeout_s *= 1 if self._qemu.kvm else EMULATION_FACTOR
        record = _record_name(node, disks.vm)
        with (
            resources.reserve(memory_mib),
            node.open_files(disks.paths, disks.files, record) as blocks,
        ):
            losses = boot_until_confirmed(lambda: self._power_on(plan, blocks, timeout_s))
        losses = [_with_screenshot(it, self._screenshot) for it in losses]
        if not self._live.presences and disks.vm.nics:
            lack = TwinLimitation(
                "its address is unknown; declare the guest in the inventory", minor=True
            )
            losses.append(TwinRegression(RESEMBLES, BOOTS, "the network was not tested", lack=lack))
        return losses

    def _power_on(
        self, plan: TwinVmSpec, blocks: DiskBlockCache, timeout_s: float
    ) -> TwinBootResult:
        node, vm, settings = self._node, self._disks.vm, self._node.settings
        if self._boots:
            blocks.refresh()
        self._boots += 1
        addresses = [str(it.address.ip) for it in self._live.presences]
        declared = [*probes.declared(settings.inventory, addresses, settings.authorities)]
        with TwinVm(plan, blocks) as machine:
            watch = ApplianceBootWatcher(machine, vm, self._live, declared, _reporter(node, vm))
            outcome = watch.follow(settings.inventory.hold, timeout_s)
        self._screenshot = node.save_screenshot(outcome, _record_name(node, vm)) or self._screenshot
        return outcome
