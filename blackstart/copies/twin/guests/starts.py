"""Make a hypervisor's twin start its virtual machines, and report those that it cannot start.

A twin has neither KVM nor its host's memory. So after the first login each machine is *parked*: its
definition is changed to start emulated, and to run nothing. It is then started by hand, which tests
its storage, bridges and hooks. In the next boot the hypervisor starts it by itself, which tests the
order.
"""

import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from blackstart.copies.twin.blame.examiner import clean
from blackstart.copies.twin.guests import libvirt, proxmox
from blackstart.copies.twin.guests.model import RunningVm
from blackstart.copies.twin.loss import GUESTS, NO_HARDWARE, SLOW, TwinLimitation, TwinRegression
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import DriverError
from blackstart.model.repairs.guests import GuestCommands
from blackstart.model.results.fixes import Fix
from blackstart.runtime.redaction import quote_log

STEP_S = 660
_SH = sections.ShellScriptFile(__file__)
_PARK = {"libvirt": libvirt.park, "proxmox": proxmox.park}
_NOT_PARKED = TwinLimitation("the twin could not adapt its definition to run without KVM")


def _run(runner: CommandRunner, host: str, scripts: Sequence[str]) -> list[ScriptSectionOutput]:
    wanted = [sections.shell_section(f"step{n}", STEP_S, it) for n, it in enumerate(scripts)]
    if not wanted:
        return []
    answers = sections.run(runner, host, wanted, timeout_s=sections.max_duration_s(wanted))
    return [answers[it.name] for it in wanted]


def _script(vm: RunningVm, step: str, **values: str) -> str:
    quoted = {key: shlex.quote(it) for key, it in {"ID": vm.id, **values}.items()}
    return _SH(f"{vm.manager}_{step}", **quoted)


def grant_quorum(runner: CommandRunner, host: str) -> bool:
    """Let a lone node of a Proxmox VE cluster have quorum, and report whether it has it now."""
    with suppress(DriverError):
        return _run(runner, host, [_SH("quorum")])[0].lines == ("quorate",)
    return False


class NestedVmStartTracker:
    """The virtual machines in one twin, over all of its boots. Methods raise ``DriverError``.

    Args:
        lacks: What a twin lacks to start some of the machines, by ``RunningVm.id``.
        restored: The machines that libvirt-guests starts after a clean reboot.
    """

    def __init__(
        self,
        host: str,
        vms: Sequence[RunningVm],
        lacks: Mapping[str, TwinLimitation],
        restored: Collection[str] = (),
        *,
        is_emulated: bool,
    ) -> None:
        self._host, self._vms, self._lacks = host, vms, lacks
        self._restored, self._is_emulated = restored, is_emulated
        self._is_parked = False
        self._unparked: dict[str, TwinRegression] = {}
        self._failed: dict[str, TwinRegression] = {}
        self._by_hand: set[str] = set()

    @property
    def has_tested_order(self) -> bool:
        """Whether the hypervisor has had a boot in which it could start the machines itself."""
        return self._is_parked and len(self._by_hand) <= len(self._restored)

    def start(self, runner: CommandRunner) -> None:
        """In the first boot, park and start every machine. Later boots are left to themselves."""
        vms = [it for it in self._vms if it.id in self._restored or not self._is_parked]
        self._by_hand = {it.id for it in vms}
        if not self._is_parked:
            self._unparked = {it.subject: it for it in self._park(runner)}
            self._is_parked = True
        vms = [it for it in vms if it.id not in self._unparked]
        answers = _run(runner, self._host, [_script(it, "start") for it in vms])
        errors = ((vm, it.error) for vm, it in zip(vms, answers, strict=True) if it.error)
        self._failed = {vm.id: self._failure(vm, error) for vm, error in errors}

    def _park(self, runner: CommandRunner) -> Iterator[TwinRegression]:
        scripts: list[tuple[RunningVm, str]] = []
        answers = _run(runner, self._host, [_script(it, "definition") for it in self._vms])
        for vm, answer in zip(self._vms, answers, strict=True):
            if answer.error is not None:
                yield self._failure(vm, answer.error)
                continue
            try:
                definition = _PARK[vm.manager]("\n".join(answer.lines))
            except (ValueError, LookupError) as error:
                yield replace(self._failure(vm, str(error)), lack=_NOT_PARKED)
            else:
                scripts.append((vm, _script(vm, "park", DEFINITION=definition)))
        answers = _run(runner, self._host, [it for _, it in scripts])
        for (vm, _), answer in zip(scripts, answers, strict=True):
            if answer.error is not None:
                loss = self._failure(vm, answer.error)
                is_own_fault = f"'{vm.machine}'" in answer.error  # parking keeps the machine type
                yield loss if is_own_fault else replace(loss, lack=loss.lack or _NOT_PARKED)

    def stop(self, runner: CommandRunner) -> None:
        """Switch the machines off. A shutdown would wait for them, because they run nothing."""
        _run(runner, self._host, [_script(it, "stop") for it in self._vms])

    def missing(self, runner: CommandRunner, *, is_early: bool) -> list[TwinRegression]:
        """Return a loss for each machine that does not run; ``is_early`` if it may still start."""
        ids = shlex.join(it.id for it in self._vms)
        (answer,) = _run(runner, self._host, [_SH("status", IDS=ids)])
        lines = answer.output()
        stopped = (it for it in self._vms if f"runs {it.id}" not in lines)
        return [self._stopped(it, lines, is_early=is_early) for it in stopped]

    def _stopped(self, vm: RunningVm, lines: Sequence[str], *, is_early: bool) -> TwinRegression:
        if known := self._unparked.get(vm.id) or self._failed.get(vm.id):
            return known
        if vm.id in self._by_hand:
            return self._failure(vm, "its QEMU ends right after the start")
        name = re.escape(vm.id)
        pattern = re.compile(rf"log .*(?:autostart VM '{name}'|Starting VM {name} failed): (.*)")
        if errors := [match[1] for it in lines if (match := pattern.match(it))]:
            return self._failure(vm, errors[-1])
        if f"autostart {vm.id}" in lines:
            loss = self._failure(vm, "the hypervisor does not try to start it during the boot")
            return replace(loss, final=False, pending=is_early)
        text = f"the virtual machine {vm.label} runs, but is not set to start at boot"
        return TwinRegression(GUESTS, vm.id, text, fix=autostart_command(vm))

    def _failure(self, vm: RunningVm, error: str) -> TwinRegression:
        cause = re.sub(r"^exit \d+: |error: Failed to start domain '.*?'\W*|\berror: ", "", error)
        lack = self._lacks.get(vm.id)
        if vm.omitted.pci and "hook" in cause.lower():  # such hooks prepare the device
            lack = lack or NO_HARDWARE
        if self._is_emulated and re.search("timeout|timed out", cause, re.IGNORECASE):
            lack = lack or SLOW
        inspect = ["qm", "config"] if vm.manager == "proxmox" else [*libvirt.VIRSH, "edit"]
        return TwinRegression(
            GUESTS,
            vm.id,
            f"the virtual machine {vm.label} does not start",
            fix=Fix.advice("repair this while the guest still runs", shlex.join([*inspect, vm.id])),
            final=True,
            cause=quote_log(clean(cause)),
            lack=lack,
        )


def autostart_command(vm: RunningVm) -> str:
    """Return the command that makes a machine start at boot."""
    return GuestCommands(vm.manager, vm.id).enable_autostart()
