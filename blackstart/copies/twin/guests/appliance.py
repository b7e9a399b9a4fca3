"""Follow the boot of a guest without a login: by its ports, its guest agent and its console."""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from blackstart.copies.twin import judge, probes
from blackstart.copies.twin.blame.examiner import TwinFailureDiagnoser, clean
from blackstart.copies.twin.boot import LOADER_BYTES, MOST_RESETS, TwinBootResult
from blackstart.copies.twin.console import LOGIN_PROMPT, TwinConsole
from blackstart.copies.twin.guests.answers import LiveVmAddress, LiveVmProbeResults
from blackstart.copies.twin.guests.model import AGENT, RunningVm
from blackstart.copies.twin.judge import NoLoginTwinObservation
from blackstart.copies.twin.loss import TwinRegression
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.stuck import with_console
from blackstart.observe.hoststate.model import HostState
from blackstart.pace import paced

POLL_S = 0.5
CONNECT_S = paced(2.0)
MOST_HOLD_S = 15.0
"""Guests boot in turn, so each is watched for less than a host."""


class ApplianceBootWatcher:
    """One boot of a guest's twin.

    Args:
        declared: The requests for the inventory's services on this guest.
    """

    def __init__(
        self,
        machine: TwinVm,
        vm: RunningVm,
        answers: LiveVmProbeResults,
        declared: Sequence[probes.TwinProbe],
        report: Callable[[str], None],
    ) -> None:
        self._machine, self._vm, self._answers = machine, vm, answers
        self._declared, self._report = declared, report
        self._console = TwinConsole(machine)
        self._read_before = machine.bytes_read()
        self._prompt_since: float | None = None
        self._resets = 0

    def follow(self, hold_s: float, timeout_s: float) -> TwinBootResult:
        """Return once the guest has served for the hold time, or will not. Raises ``Unproven``."""
        deadline, up_since = time.monotonic() + timeout_s, None
        while True:
            now = time.monotonic()
            seen = self._observe(timed_out=now > deadline)
            if (loss := judge.classify_appliance(seen, self._vm.omitted)) is not None:
                return TwinBootResult((self._explain(loss),), False, self._console.screenshot)
            up_since = (up_since or now) if seen.is_up else None
            if up_since is not None and time.monotonic() - up_since >= min(hold_s, MOST_HOLD_S):
                return TwinBootResult()
            stage = "booting" if seen.has_kernel else "firmware and boot loader"
            self._report("watching it" if seen.is_up else stage)
            time.sleep(POLL_S)

    def _explain(self, loss: TwinRegression) -> TwinRegression:
        examiner = TwinFailureDiagnoser(self._machine, HostState())
        return with_console(loss, self._machine, self._console, examiner)

    def _observe(self, *, timed_out: bool) -> NoLoginTwinObservation:
        machine, console, stopped = self._machine, self._console, ""
        if machine.has_stopped():
            console.read()
            self._resets += 1
            if machine.shutdown_reason == "guest-shutdown":
                stopped = "switches itself off"
            elif self._resets > MOST_RESETS:
                stopped = "resets itself again and again"
            else:
                machine.restart()
        console.update()
        if console.shows(LOGIN_PROMPT):
            self._prompt_since = self._prompt_since or time.monotonic()
        address, answered, missing = self._best_presence()
        channels = machine.execute("query-chardev")
        agent_runs = any(it["label"] == AGENT and it["frontend-open"] for it in channels)
        if self._answers.agent_runs and not agent_runs:
            missing.append("its guest agent does not start")
        read = machine.bytes_read() - self._read_before
        prompt = console.passphrase_prompt()
        return NoLoginTwinObservation(
            stopped=stopped,
            dead_end=console.dead_end(),
            passphrase=clean(prompt[0]) if prompt else "",
            silent_s=console.silent_s,
            idle_s=console.idle_s,
            prompt_s=self._prompt_since and time.monotonic() - self._prompt_since,
            timed_out=timed_out,
            kvm=machine.plan.emulator.kvm,
            has_loader=not machine.plan.has_uefi or b"BdsDxe" in machine.serial_output(),
            has_kernel=read >= LOADER_BYTES or bool(machine.plan.loaded or machine.network.frames),
            in_boot_sector=not machine.plan.has_uefi and 0 < read <= 512 * len(machine.overlays),
            missing_address=address,
            missing=missing,
            has_answered=answered or agent_runs,
            dropped=sorted(machine.network.unanswered),
        )

    def _best_presence(self) -> tuple[str, bool, list[str]]:
        """Return the address that is missing, whether a service answers, and those that do not."""
        presences, network = self._answers.presences, self._machine.network
        up = [it for it in presences if network.resolve(str(it.address.ip), POLL_S / 5)]
        if not up:
            return (str(presences[0].address.ip) if presences else ""), False, []
        # An address that answers nothing on the live guest cannot stand for one that does.
        serving = [it for it in up if it.ports] or presences[:1]
        closed, best = min(((self._closed(it), it) for it in serving), key=lambda it: len(it[0]))
        failed = [loss.text for _, loss in probes.failures(self._declared, network, HostState())]
        answered = len(closed) < len(best.ports) or len(failed) < len(self._declared)
        texts = [f"port {port} of {best.address.ip} does not answer" for port in closed]
        return "", answered, [*texts, *failed]

    def _closed(self, presence: LiveVmAddress) -> list[int]:
        closed = [*presence.ports]
        for port in presence.ports:
            with suppress(OSError):
                self._machine.network.connect(str(presence.address.ip), port, CONNECT_S).close()
                closed.remove(port)
        return closed
