"""Follow one boot of a twin: wait for our login, let it settle, and compare it with the host."""

import re
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field, replace
from textwrap import shorten

from blackstart.copies.twin import judge, probes
from blackstart.copies.twin.blame.examiner import TwinFailureDiagnoser, clean
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.comparison import MachineBaseline
from blackstart.copies.twin.console import LOGIN_PROMPT, TwinConsole
from blackstart.copies.twin.guests.hypervisor import RunningGuestReader
from blackstart.copies.twin.judge import CALM_S, DEAD_END_S, IDLE_S, PreLoginObservation, no_login
from blackstart.copies.twin.loss import BOOTS, REBOOTS, SLOW, TwinLimitation, TwinRegression
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.screen import printable
from blackstart.copies.twin.states import LONE_TWIN_PARTS, BootStateReader
from blackstart.copies.twin.stuck import with_console
from blackstart.drivers.ssh.connection import ConnectTimeout, SshTarget
from blackstart.drivers.ssh.refusals import REFUSED_PAUSE_S, LoginRefused
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.sudo import SudoSession
from blackstart.errors import DriverError
from blackstart.model.results.fixes import Fix, FixEffect
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.diagnosing.boot_causes import read_causes
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.waiting.wait_policy import (
    PollAgainDecision,
    RecoverySample,
    RecoveryWaitPolicy,
    StopPollingDecision,
    next_step,
    unchanged_since,
)
from blackstart.observe.hoststate.waiting.waiter import sample_of
from blackstart.pace import paced

POLL_S = 1.0
CONNECT_S = paced(4.0)
COMMAND_S = paced(120.0)
LOADER_BYTES = 4 << 20
"""A twin that has read less has not loaded a kernel."""
MOST_RESETS = 2
"""fsck and SELinux's relabelling each reboot once."""
COMPARE_INTERVAL_S = 10.0
REQUEST_FACTOR_KVM, REQUEST_FACTOR_EMULATED = 2, 4
"""The factors for the timeouts of requests. Even with KVM, a twin's disks are behind ssh."""
_WAIT_FOR_SYSTEMD = (
    "timeout 15 systemctl is-system-running --wait; systemctl is-active default.target"
)
"""systemd calls itself starting for as long as any job is queued, as in a restart loop."""
_REBOOT = "(sleep 1; systemctl reboot || reboot) >/dev/null 2>&1 </dev/null &"


@dataclass(frozen=True, slots=True)
class TwinBootExpectations:
    """What a twin is compared with, and how it is reached.

    Attributes:
        target: The host's login. It is used for its user and keys, and never for its route.
        address: Where the twin's sshd must answer.
        same_path: Whether we reach the live host at that address, too.
        timeout_s: For the boot, and again for the comparison on top of ``hold_s``.
        guests: Those of the host, if this boot must start and compare them.
    """

    name: str
    target: SshTarget
    address: str
    port: int
    same_path: bool
    baseline: MachineBaseline
    probes: Sequence[probes.TwinProbe]
    hold_s: float
    timeout_s: float
    warm_up_s: float = judge.WARM_UP_S
    live: LiveHostFacts = field(default_factory=LiveHostFacts)
    guests: RunningGuestReader | None = None


@dataclass(frozen=True, slots=True)
class TwinBootResult:
    """The result of one boot.

    Attributes:
        screenshot: A PPM image of a twin that is stuck.
        waited_s: How long the twin waited for blocks from the host.
    """

    losses: tuple[TwinRegression, ...] = ()
    logged_in: bool = True
    screenshot: bytes = b""
    assessment: RecoveryAssessment | None = None
    waited_s: float = 0.0


class TwinBootStuckError(Exception):
    """The twin will not answer."""

    def __init__(self, loss: TwinRegression) -> None:
        super().__init__(loss.text)
        self.loss = loss


def twin_target(machine: TwinVm, expected: TwinBootExpectations) -> SshTarget:
    """Return the host's login, with a connection that can only lead to the twin."""

    def connect(timeout_s: float) -> object:
        return machine.network.connect(expected.address, expected.port, min(timeout_s, CONNECT_S))

    sudo = expected.target.sudo
    return replace(
        expected.target,
        jump=None,
        connect=connect,  # type: ignore[arg-type]
        sudo=SudoSession(sudo.password) if sudo else None,
    )


class TwinBootWatcher:
    """One boot of a running machine.

    Args:
        report: Takes the name of each stage.
        passphrase: Takes a prompt, and returns what to type or ``None``.
    """

    ENDS_AT_FIRST_FAILURE = True
    """Whether a definite failure ends the comparison before the other services' hold time."""

    def __init__(
        self,
        machine: TwinVm,
        expected: TwinBootExpectations,
        report: Callable[[str], None],
        passphrase: Callable[[str], str | None],
    ) -> None:
        self._machine = machine
        self._expect(expected)
        self._report, self._passphrase = report, passphrase
        self._console = TwinConsole(machine)
        self._runner = self._new_runner()
        self._deadline = time.monotonic() + expected.timeout_s
        self._read_before = machine.bytes_read()
        self._refusal: DriverError | None = None
        self._prompts: dict[str, TwinRegression] = {}
        self._states = BootStateReader(
            HostStateReader(
                self._runner,
                expected.name,
                expected.baseline.inventory.compare,
                LONE_TWIN_PARTS,
                ExternalHostConnector(machine.network, expected.address),
                REQUEST_FACTOR_KVM if machine.plan.emulator.kvm else REQUEST_FACTOR_EMULATED,
            )
        )
        self._assessment: RecoveryAssessment | None = None
        self._resets = 0
        self._prompt_since: float | None = None
        self._typed_at = 0.0

    def _expect(self, expected: TwinBootExpectations) -> None:
        self._expected = expected
        self._examiner = TwinFailureDiagnoser(
            self._machine, expected.baseline.state, expected.live, lambda: self._compare(0)
        )

    def follow(self, newer: Future[TwinBootExpectations] | None = None) -> TwinBootResult:
        """Wait for the boot and compare its result. Raises ``Unproven`` if the twin breaks.

        ``newer`` is a read of the host that runs during the boot, and is compared instead.
        """
        try:
            self.wait_for_login()
            self._wait_for_systemd()
            if newer is not None:
                self._expect(newer.result())
            self._start_guests()
            losses = self._hold()
        except TwinBootStuckError as stuck:
            self._machine.has_stopped()
            found = {it.key: it for it in (*self._prompts.values(), stuck.loss)}
            return TwinBootResult(tuple(found.values()), False, self._console.screenshot)
        else:
            return TwinBootResult((*self._prompts.values(), *losses), assessment=self._assessment)
        finally:
            self._runner.close()

    def wait_until_started(self) -> TwinRegression | None:
        """Wait for the login and for systemd, without comparing; return why there is no login."""
        try:
            self.wait_for_login()
            self._wait_for_systemd()
        except TwinBootStuckError as stuck:
            self._machine.has_stopped()
            return stuck.loss
        finally:
            self._runner.close()
        return None

    def reboot(self) -> TwinBootResult | None:
        """Shut the twin down cleanly and start it again; the outcome if it does not get there."""
        if self._expected.guests is not None:
            self._expected.guests.stop(self._runner)
        with suppress(DriverError):
            self._runner.run(self._expected.name, _REBOOT, timeout_s=COMMAND_S)
        self._runner.close()
        while not self._machine.has_stopped():
            self._console.update()
            if time.monotonic() > self._deadline or self._console.idle_s > 2 * IDLE_S:
                lack = TwinLimitation(
                    "the shutdown may be waiting for something that the twin lacks"
                )
                loss = self._stuck(no_login(REBOOTS, "the shutdown does not end", lack)).loss
                return TwinBootResult((loss,), False, self._console.screenshot)
            time.sleep(POLL_S)
        self._machine.restart()
        return None

    def _new_runner(self) -> SshRunner:
        return SshRunner({self._expected.name: twin_target(self._machine, self._expected)})

    def _pause(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while True:
            if self._machine.has_stopped():
                raise self._stuck(
                    no_login(BOOTS, f"the twin {self._how_it_stopped()} after its boot")
                )
            self._console.update()
            if time.monotonic() >= until:
                return
            time.sleep(POLL_S)

    def _how_it_stopped(self) -> str:
        off = self._machine.shutdown_reason == "guest-shutdown"
        return "switches itself off" if off else "resets itself"

    # --- Until the login.

    def wait_for_login(self) -> None:
        """Return once our login works. Raises ``TwinBootStuckError``."""
        machine, console = self._machine, self._console
        while True:
            if machine.has_stopped():
                console.read()
                self._resets += 1
                if self._resets > MOST_RESETS or machine.shutdown_reason == "guest-shutdown":
                    dead_end = console.dead_end()
                    how = f"the twin {self._how_it_stopped()} during its boot"
                    raise self._stuck(no_login(BOOTS, dead_end.text if dead_end else how))
                machine.restart()
            console.update()
            if machine.network.resolve(self._expected.address, POLL_S):
                self._report("waiting for ssh")
                if self._log_in():
                    return
                time.sleep(POLL_S)
            else:
                loading = machine.bytes_read() - self._read_before < LOADER_BYTES
                self._report("firmware and boot loader" if loading else "kernel and early boot")
            self._answer_prompt()
            self._raise_if_stuck()

    def _log_in(self) -> bool:
        try:
            result = self._runner.run(self._expected.name, "id -u", timeout_s=COMMAND_S)
        except DriverError as error:
            self._refusal = error
        else:
            if result.stdout.split()[-1:] == ["0"]:
                return True
            output = result.stderr.strip() or result.stdout or result.describe_failure()
            self._refusal = LoginRefused(f"no root shell: {output}")
        if isinstance(self._refusal, LoginRefused):
            time.sleep(REFUSED_PAUSE_S)  # sshd penalises an address that fails more often
        self._runner.close()
        self._runner = self._states.reader.runner = self._new_runner()
        return False

    def _answer_prompt(self) -> None:
        found = self._console.passphrase_prompt()
        if (
            found is None
            or min(self._console.calm_s, time.monotonic() - self._typed_at) < DEAD_END_S
        ):
            return
        prompt, serial = clean(found[0]), found[1]
        automatic = self._machine.plan.host.unlocks_itself
        lack = TwinLimitation("the twin has no TPM, token or key server") if automatic else None
        stuck = self._stuck(no_login(BOOTS, "the boot waits for a passphrase", lack))
        fix = (
            "type the passphrase at the console at each boot, or set up remote or "
            "automatic unlocking"
        )
        stuck.loss = replace(stuck.loss, subject="passphrase", cause=prompt, fix=fix)
        self._prompts.setdefault(prompt, stuck.loss)
        asked_at = time.monotonic()
        if not (answer := self._passphrase(prompt)):
            raise stuck
        self._machine.type_line(answer, serial=serial)
        self._typed_at = time.monotonic()
        self._deadline += self._typed_at - asked_at

    def _raise_if_stuck(self) -> None:
        # Resolving the address takes time, and matters only once the twin is stuck.
        if judge.classify_boot(self._observe(0)) and (
            loss := judge.classify_boot(self._observe(CONNECT_S))
        ):
            raise self._stuck(loss)

    def _observe(self, resolve_s: float) -> PreLoginObservation:
        machine, console, expected = self._machine, self._console, self._expected
        plan, now = machine.plan, time.monotonic()
        prompt_s = None
        if console.shows(LOGIN_PROMPT):
            self._prompt_since = self._prompt_since or now
            prompt_s = now - self._prompt_since
        refusal = re.sub(r"^\S+( \(\S+\))?: ", "", str(self._refusal or "no answer"))
        if isinstance(self._refusal, ConnectTimeout):
            refusal = "no answer, as when a firewall drops the packets"
        interfaces = {
            str(own.ip): it.interface for it in plan.host.segments for own in it.addresses
        }
        return PreLoginObservation(
            address=expected.address,
            port=expected.port,
            interface=interfaces[expected.address],
            dead_end=console.dead_end(),
            silent_s=console.silent_s,
            idle_s=console.idle_s,
            calm_s=console.calm_s,
            prompt_s=prompt_s,
            timed_out=now > self._deadline,
            # OVMF is silent until it starts a boot entry.
            has_loader=plan.kernel is None
            and (not plan.has_uefi or b"BdsDxe" in machine.serial_output()),
            has_kernel=bool(plan.loaded)
            or machine.bytes_read() - self._read_before >= LOADER_BYTES,
            has_sent_frames=machine.network.frames > 0,
            has_address=resolve_s > 0 and machine.network.resolve(expected.address, resolve_s),
            refusal=clean(refusal),
            same_path=expected.same_path,
            kvm=plan.emulator.kvm,
            generic_kernel=plan.kernel is not None,
            missing_controllers=sorted(
                {it.driver or it.name for it in plan.devices.other_controllers}
            ),
            renamed_nics=[nic.name for nic in plan.devices.other_names],
            missing_nic_drivers=[nic.driver for nic in plan.devices.other_drivers],
        )

    def _stuck(self, loss: TwinRegression) -> TwinBootStuckError:
        return TwinBootStuckError(with_console(loss, self._machine, self._console, self._examiner))

    # --- After the login.

    def _wait_for_systemd(self) -> None:
        self._report("starting services")
        calm_since = time.monotonic()
        while self._expected.baseline.state.runs_systemd:
            if self._expected.guests is not None:
                self._expected.guests.release(self._runner)
            with suppress(DriverError):
                result = self._runner.run(
                    self._expected.name, _WAIT_FOR_SYSTEMD, timeout_s=COMMAND_S
                )
                if {"active", "running", "degraded", "maintenance"} & {*result.stdout.split()}:
                    return
            self._pause(POLL_S)
            calm_since = max(calm_since, time.monotonic() - self._console.calm_s)
            if time.monotonic() > min(self._deadline, calm_since + 3 * IDLE_S):
                return

    def _start_guests(self) -> None:
        if (guests := self._expected.guests) is not None:
            self._report("starting guests" if guests.vms else "starting services")
            guests.start(self._runner, self._machine)

    def _compare(self, now_s: float, *, retry: bool = False) -> list[TwinRegression]:
        expected, baseline = self._expected, self._expected.baseline
        state = self._states.read(baseline.state, last=retry)
        losses, self._assessment = baseline.compare(state)
        failed = probes.failures(expected.probes, self._machine.network, baseline.state)
        losses = probes.merge(losses, failed)
        if expected.guests is not None:
            is_early, slowness = now_s < expected.warm_up_s, self._states.reader.slowness
            losses += expected.guests.compare(
                self._runner, state, is_early=is_early, slowness=slowness
            )
        return losses

    def _policy(self) -> RecoveryWaitPolicy:
        """Return the limits of the comparison, on a clock that starts with it."""
        expected = self._expected
        return RecoveryWaitPolicy(
            deadline=expected.hold_s + expected.timeout_s / 2,
            hold_s=expected.hold_s,
            settle_s=expected.hold_s,
            warm_up_s=expected.warm_up_s,
            patience_s=max(expected.hold_s + IDLE_S, expected.warm_up_s),
            holds_from_first_read=True,
        )

    def _hold(self) -> list[TwinRegression]:
        """Compare the twin with its host until the waiting rule has a result."""
        policy, start, retry = self._policy(), time.monotonic(), False
        samples: list[RecoverySample] = []
        self._report("comparing")
        while True:
            began_s = time.monotonic() - start
            try:
                losses = self._compare(began_s, retry=retry)
            except DriverError as error:
                self._refusal, samples = error, []
                if began_s > policy.deadline:
                    loss = judge.classify_unreachable(self._observe(CONNECT_S), SLOW)
                    raise self._stuck(loss) from None
                self.wait_for_login()
                continue
            lead = ", such as" if len(losses) > 1 else ":"
            first = f"{lead} {shorten(clean(losses[0].text), 70)}" if losses else ""
            self._report(f"comparing ({len(losses) or 'nothing'} missing{first})")
            samples.append(self._sample(losses, began_s, time.monotonic() - start, retry=retry))
            step = next_step(samples, policy)
            if (result := self._conclude(losses, samples, step)) is not None:
                return result
            retry = isinstance(step, PollAgainDecision) and step.retries
            if isinstance(step, PollAgainDecision):
                # Each read takes processor time from the twin's services.
                at = min(max(step.at, samples[-1].at + COMPARE_INTERVAL_S), step.until)
                self._pause(max(start + at - time.monotonic(), 0.0))

    def _sample(
        self, losses: Sequence[TwinRegression], began: float, at: float, *, retry: bool
    ) -> RecoverySample:
        sample = RecoverySample(began, at, has_retried=retry)
        if self._assessment is not None:
            sample = sample_of(self._assessment, began, at, has_retried=retry)
        return replace(sample, problems={judge.item_of(it): judge.status_of(it) for it in losses})

    def _conclude(
        self,
        losses: list[TwinRegression],
        samples: Sequence[RecoverySample],
        step: PollAgainDecision | StopPollingDecision,
    ) -> list[TwinRegression] | None:
        """Return the explained losses of the last sample, or ``None`` if another one is needed."""
        last, policy, since = samples[-1], self._policy(), unchanged_since(samples)
        are_final = bool(losses) and all(loss.final and not loss.looping for loss in losses)
        if self.ENDS_AT_FIRST_FAILURE and since == last.at and are_final:
            explained = self._explain(losses)
            if any(loss.lack is None for loss in explained):
                return explained  # the next boot confirms it, in place of the settle time
        if isinstance(step, PollAgainDecision):
            return None
        if self._assessment is not None and step.restarting:
            loops = tuple(key for key in step.restarting if key in last.ages)
            state = self._assessment.after.with_restarting(loops)
            found, self._assessment = self._expected.baseline.compare(state)
            losses = [
                *{it.key: it for it in (*losses, *(it for it in found if it.looping))}.values()
            ]
        is_expired = last.began >= min(policy.deadline, since + policy.patience_s)
        is_changing = bool(losses) and last.began - since < policy.hold_s
        if is_expired and (is_changing or (step.restarting and not losses)):
            text = f"the twin's services did not stay stable for {policy.hold_s:.0f} s"
            return self._explain(
                [*losses, TwinRegression(BOOTS, "hold", text, lack=SLOW)], slow=True
            )
        is_busy = self._is_busy(losses)
        return None if is_busy and not is_expired else self._explain(losses, slow=is_busy)

    def _is_busy(self, losses: Sequence[TwinRegression]) -> bool:
        """Report whether the twin may still be starting a server that is missing."""
        if not any(map(judge.may_be_late, losses)) or any(loss.looping for loss in losses):
            return False
        self._pause(CALM_S + 5)
        return self._console.calm_s < CALM_S / 2

    def _explain(
        self, losses: Sequence[TwinRegression], *, slow: bool = False
    ) -> list[TwinRegression]:
        guests = self._expected.guests
        of_guests = [it for it in losses if guests is not None and guests.owns(it)]
        own = [it for it in losses if it not in of_guests]
        # The diagnosis goes first, because the examiner starts failed services again.
        diagnosed = read_causes(self._runner, self._assessment) if self._assessment else None
        explained = self._examiner.explain(own, self._runner, self._expected.name)
        if diagnosed is not None:
            explained = [with_diagnosis(loss, diagnosed) for loss in explained]
        if guests is not None:
            explained += guests.explain(of_guests, self._runner, self._machine)
        self._machine.has_stopped()  # raises if the disks have failed meanwhile
        return [judge.excuse_late(loss, slow=slow) for loss in explained]


def with_diagnosis(loss: TwinRegression, diagnosed: RecoveryAssessment) -> TwinRegression:
    """Return a loss with the cause and the advice that ``read_causes`` has found for it."""
    if loss.problem is None or loss.lack is not None:
        return loss
    for other in diagnosed.losses:
        if other.problem.key == loss.problem.key:
            cause = printable(other.explanation.removeprefix(loss.problem.text).lstrip(":; "))
            advice = _preventive(other.problem.fix)
            # A loss replaces the checks that predicted it, so it must not hide their only advice.
            checks = other.predicted_by if advice or loss.fix else ()
            return replace(loss, cause=cause or loss.cause, advice=advice, predicted_by=checks)
    return replace(loss, advice=_preventive(loss.problem.fix))


def _preventive(text: str) -> str:
    """Return a fix if it helps the real host, whose services still run and have logged no error."""
    fix = Fix.parse(text)
    if fix.data.effect is not FixEffect.ADVICE:
        return text if fix.data.effect is FixEffect.PERSISTENT else ""
    only_inspects = fix.is_pasteable and not fix.data.note
    return "" if only_inspects or fix.data.preface else text
