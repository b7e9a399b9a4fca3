"""Follow one boot of a twin: wait for our login, let it settle, and compare it with the host."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from blackstart.drivers.ssh.connection import ConnectTimeout, LoginRefused, SshTarget
from blackstart.drivers.ssh.link import REFUSED_PAUSE_S
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.sudo import Sudo
from blackstart.errors import DriverError
from blackstart.pace import paced
from blackstart.twin import comparison, overlay, probes, snapshot
from blackstart.twin.causes import (
    EVIDENCE_LINES,
    OTHER_KERNEL,
    SLOW,
    Examiner,
    best_line,
    clean,
    console_cause,
)
from blackstart.twin.console import LOGIN_PROMPT, Console
from blackstart.twin.loss import (
    BOOTS,
    CONTAINERS,
    LOGIN,
    NETWORK,
    PORTS,
    REBOOTS,
    SERVICES,
    Lack,
    Loss,
)
from blackstart.twin.machine import Machine
from blackstart.twin.snapshot import Snapshot

POLL_S = 1.0
CONNECT_S = paced(4.0)
COMMAND_S = paced(120.0)
DEAD_END_S = 8.0
"""How long a dead end must stay on the console. The UEFI shell counts down for five seconds."""
IDLE_AT_PROMPT_S = paced(40.0)
IDLE_S = paced(150.0)
"""Longer than systemd waits for a device or for the network."""
AT_PROMPT_S = paced(240.0)
LOADER_SILENCE_S = paced(60.0)
LOADER_BYTES = 4 << 20
"""A twin that has read less has not loaded a kernel."""
MOST_RESETS = 2
"""fsck and SELinux's relabelling each reboot once."""
LOOK_INTERVAL_S = 15.0
CALM_S = 10.0
STILL_STARTING = Lack("the service or container was still starting in the twin", transient=True)
_WAIT_FOR_SYSTEMD = (
    f"timeout 15 systemctl is-system-running --wait; {shlex.join(snapshot.BOOT_ENDED)}"
)
_REBOOT = "(sleep 1; systemctl reboot || reboot) >/dev/null 2>&1 </dev/null &"
_RELEVANT = {
    LOGIN: re.compile(r"ssh|nftables|firewall|ufw|iptables", re.IGNORECASE),
    NETWORK: re.compile(r"network|ifup|netplan|dhc|interface|device \"|link", re.IGNORECASE),
    BOOTS: re.compile(r"mount|fsck|device|file ?system|fstab|cryptsetup|depend", re.IGNORECASE),
}
_TROUBLE = re.compile(
    r"error|fail|bad |cannot|unable|unknown|not found|ALERT|Kernel panic|timed out|wrong fs|fatal",
    re.IGNORECASE,
)


@dataclass(frozen=True, slots=True)
class Expected:
    """What a twin is compared with, and how it is reached.

    Attributes:
        target: The host's login. It is used for its user and keys, and never for its route.
        address: Where the twin's sshd must answer.
        same_path: Whether we reach the live host at that address, too.
        timeout_s: For the boot, and again for the comparison on top of ``hold_s``.
    """

    name: str
    target: SshTarget
    address: str
    port: int
    same_path: bool
    snapshot: Snapshot
    probes: Sequence[probes.Probe]
    hold_s: float
    timeout_s: float


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one boot. ``screenshot`` is a PPM image of a twin that is stuck."""

    losses: tuple[Loss, ...] = ()
    logged_in: bool = True
    screenshot: bytes = b""


class Stuck(Exception):
    """The twin will not answer."""

    def __init__(self, loss: Loss) -> None:
        super().__init__(loss.text)
        self.loss = loss


def twin_target(machine: Machine, expected: Expected) -> SshTarget:
    """Return the host's login, with a connection that can only lead to the twin."""

    def connect(timeout_s: float) -> object:
        return machine.network.connect(expected.address, expected.port, min(timeout_s, CONNECT_S))

    sudo = expected.target.sudo
    return replace(
        expected.target,
        jump=None,
        connect=connect,  # type: ignore[arg-type]
        sudo=Sudo(sudo.password) if sudo else None,
    )


class Boot:
    """One boot of a running machine.

    Args:
        report: Takes the name of each stage.
        passphrase: Takes a prompt, and returns what to type or ``None``.
    """

    def __init__(
        self,
        machine: Machine,
        expected: Expected,
        report: Callable[[str], None],
        passphrase: Callable[[str], str | None],
    ) -> None:
        self._machine, self._expected = machine, expected
        self._report, self._passphrase = report, passphrase
        self._console = Console(machine)
        self._examiner = Examiner(machine, expected.snapshot)
        self._runner = self._new_runner()
        self._deadline = time.monotonic() + expected.timeout_s
        self._read_before = machine.bytes_read()
        self._refusal: DriverError | None = None
        self._prompts: dict[str, Loss] = {}
        self._latest: Snapshot | None = None
        self._resets = 0
        self._prompt_since: float | None = None
        self._typed_at = 0.0

    def follow(self) -> Outcome:
        """Wait for the boot and compare its result. Raises ``Unproven`` if the twin breaks."""
        try:
            self.wait_for_login()
            self._wait_for_systemd()
            losses = self._hold()
        except Stuck as stuck:
            self._machine.has_stopped()
            found = {it.key: it for it in (*self._prompts.values(), stuck.loss)}
            return Outcome(tuple(found.values()), False, self._console.screenshot)
        else:
            return Outcome((*self._prompts.values(), *losses))
        finally:
            self._runner.close()

    def wait_until_started(self) -> Loss | None:
        """Wait for the login and for systemd, without comparing; return why there is no login."""
        try:
            self.wait_for_login()
            self._wait_for_systemd()
        except Stuck as stuck:
            self._machine.has_stopped()
            return stuck.loss
        finally:
            self._runner.close()
        return None

    def reboot(self) -> Outcome | None:
        """Shut the twin down cleanly and start it again; the outcome if it does not get there."""
        self._report("shutting down")
        with suppress(DriverError):
            self._runner.run(self._expected.name, _REBOOT, timeout_s=COMMAND_S)
        self._runner.close()
        while not self._machine.has_stopped():
            self._console.update()
            if time.monotonic() > self._deadline or self._console.idle_s > 2 * IDLE_S:
                lack = Lack("the shutdown may be waiting for something that the twin lacks")
                loss = self._stuck(REBOOTS, "the shutdown does not end", lack).loss
                return Outcome((loss,), False, self._console.screenshot)
            time.sleep(POLL_S)
        self._machine.restart()
        return None

    def _new_runner(self) -> SshRunner:
        return SshRunner({self._expected.name: twin_target(self._machine, self._expected)})

    def _pause(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while True:
            if self._machine.has_stopped():
                raise self._stuck(BOOTS, f"the twin {self._how_it_stopped()} after its boot")
            self._console.update()
            if time.monotonic() >= until:
                return
            time.sleep(POLL_S)

    def _how_it_stopped(self) -> str:
        off = self._machine.shutdown_reason == "guest-shutdown"
        return "switches itself off" if off else "resets itself"

    # --- Until the login.

    def wait_for_login(self) -> None:
        """Return once our login works. Raises ``Stuck``."""
        machine, console = self._machine, self._console
        while True:
            if machine.has_stopped():
                console.read()
                self._resets += 1
                if self._resets > MOST_RESETS or machine.shutdown_reason == "guest-shutdown":
                    dead_end = console.dead_end()
                    how = f"the twin {self._how_it_stopped()} during its boot"
                    raise self._stuck(BOOTS, dead_end.text if dead_end else how)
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
            self._refusal = LoginRefused(f"no root shell: {result.stderr.strip() or result.stdout}")
        if isinstance(self._refusal, LoginRefused):
            time.sleep(REFUSED_PAUSE_S)  # sshd penalises an address that fails more often
        self._runner.close()
        self._runner = self._new_runner()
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
        lack = Lack("the twin has no TPM, token or key server") if automatic else None
        stuck = self._stuck(BOOTS, "the boot waits for a passphrase", lack)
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
        console, now = self._console, time.monotonic()
        dead_end = console.dead_end()
        if dead_end is not None and console.silent_s > DEAD_END_S:
            if self._machine.plan.kernel is not None and dead_end.before_init:
                raise self._stuck(BOOTS, dead_end.text, OTHER_KERNEL)
            disks = self._machine.plan.devices.other_controllers
            drivers = sorted({disk.driver or disk.name for disk in disks})
            lack = Lack(f"QEMU lacks the disk controller ({', '.join(drivers)})")
            raise self._stuck(
                BOOTS, dead_end.text, lack if dead_end.finds_no_disk and disks else None
            )
        if self._machine.bytes_read() - self._read_before < LOADER_BYTES:
            plan = self._machine.plan
            # OVMF is silent until it starts a boot entry.
            started = plan.firmware is None or b"BdsDxe" in self._machine.serial_output()
            started = started and plan.kernel is None
            if started and console.silent_s > (LOADER_SILENCE_S if plan.emulator.kvm else IDLE_S):
                raise self._stuck(BOOTS, "the boot loader hangs")
            if now > self._deadline:
                raise self._stuck(BOOTS, "no kernel was loaded", SLOW)
            return
        if console.shows(LOGIN_PROMPT):
            self._prompt_since = self._prompt_since or now
            if console.idle_s > IDLE_AT_PROMPT_S:
                raise self._unreachable(None)
            if now - self._prompt_since > AT_PROMPT_S:
                raise self._unreachable(None if console.calm_s > CALM_S else SLOW)
        # A boot loader that waits for a key keeps the processor busy.
        if console.idle_s > IDLE_S or (
            console.silent_s > 2 * IDLE_S and not self._machine.network.frames
        ):
            raise self._unreachable(None)
        if now > self._deadline:
            raise self._unreachable(SLOW)

    def _unreachable(self, lack: Lack | None) -> Stuck:
        expected, machine = self._expected, self._machine
        if not expected.same_path:
            lack = lack or Lack(
                "ssh reaches the real host through a VPN or NAT that the twin lacks"
            )
        if machine.network.resolve(expected.address, CONNECT_S):
            reason = re.sub(r"^\S+( \(\S+\))?: ", "", str(self._refusal or "no answer"))
            if isinstance(self._refusal, ConnectTimeout):
                reason = "no answer, as when a firewall drops the packets"
            text = f"ssh to {expected.address} port {expected.port} fails: {reason}"
            return self._stuck(LOGIN, clean(text), lack)
        if not machine.network.frames and not self._console.shows(LOGIN_PROMPT):
            return self._stuck(BOOTS, "the boot stops before the network is up", lack)
        if renamed := ", ".join(nic.name for nic in machine.plan.devices.other_names):
            lack = lack or Lack(
                f"the twin cannot give a NIC the name {renamed}, which it has on the host"
            )
        if drivers := ", ".join(nic.driver for nic in machine.plan.devices.other_drivers):
            lack = lack or Lack(
                f"the host selects NICs by driver, and the twin lacks the drivers {drivers}"
            )
        interface = next(
            segment.interface
            for segment in machine.plan.host.segments
            if any(str(own.ip) == expected.address for own in segment.addresses)
        )
        text = f"address {expected.address} does not come up on {interface}, so ssh is lost"
        return self._stuck(NETWORK, text, lack)

    def _stuck(self, check: str, text: str, lack: Lack | None = None) -> Stuck:
        """Describe a twin without a login by its console and by the journal in its overlay."""
        self._console.read(thoroughly=True)
        seen = [clean(line) for line in self._console.history]
        written = (it for file in self._machine.overlays for it in overlay.journal_messages(file))
        journal = [clean(line) for line in dict.fromkeys(written) if _TROUBLE.search(line)]
        relevant = [*filter(_RELEVANT.get(check, _TROUBLE).search, journal)]
        trouble = [*filter(_TROUBLE.search, seen)]
        panics = [line for line in trouble if re.search("Kernel panic|ALERT|unpacking", line)]
        last = [clean(line) for line in self._console.lines[-EVIDENCE_LINES:]]
        shown = dict.fromkeys([*panics, *trouble[-EVIDENCE_LINES // 2 :], *last])
        cause = best_line(relevant)
        if check == BOOTS:
            cause = next(iter(panics), "") or cause or console_cause(trouble, last)
        loss = Loss(
            check,
            "no login",
            text,
            final=True,
            cause=cause,
            evidence=(
                *(f"console: {line}" for line in shown),
                *(f"journal: {line}" for line in relevant[:EVIDENCE_LINES]),
            ),
            lack=lack or self._examiner.lack_of_machine("\n".join([*seen, *journal])),
        )
        return Stuck(loss)

    # --- After the login.

    def _wait_for_systemd(self) -> None:
        self._report("starting services")
        calm_since = time.monotonic()
        while comparison.has_systemd(self._expected.snapshot):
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

    def _look(self) -> list[Loss]:
        expected = self._expected
        now = self._latest = snapshot.take(self._runner, expected.name, self._latest)
        losses = comparison.losses(self._machine.plan.host, expected.snapshot, now)
        listening = now.state.ports.value.listeners if now.state.ports.value else {}
        known = {loss.key for loss in losses}
        # A port that does not listen has a loss of its own.
        due = [it for it in expected.probes if it.check == SERVICES or it.port in listening]
        failed = probes.failures(due, self._machine.network, expected.snapshot)
        dead = {loss.unit for loss in losses if loss.final} - {""}
        return [
            *losses,
            *(replace(it, final=it.unit in dead) for it in failed if it.key not in known),
        ]

    def _hold(self) -> list[Loss]:
        """Look at the twin until the same things have worked, and not worked, for the hold time."""
        hold_s = self._expected.hold_s
        deadline = time.monotonic() + hold_s + self._expected.timeout_s / 2
        state: object = None
        since = time.monotonic()
        while True:
            began = time.monotonic()
            try:
                losses = self._look()
            except DriverError as error:
                self._refusal, state = error, None
                if began > deadline:
                    raise self._unreachable(SLOW) from None
                self.wait_for_login()
                continue
            self._report(f"comparing ({len(losses) or 'nothing'} missing)")
            if state != (state := {(loss.key, loss.pending) for loss in losses}):
                since = time.monotonic()
                if losses and all(loss.final for loss in losses):
                    explained = self._explain(losses)
                    if any(loss.lack is None for loss in explained):
                        return explained  # holding cannot lead to a pass
            steady = began - since >= hold_s
            if steady and not any(loss.pending for loss in losses) and not self._is_busy(losses):
                return self._explain(losses)
            if began > deadline or began - since > hold_s + IDLE_S:
                if not steady:
                    text = f"the twin's services did not stay stable for {hold_s:.0f} s"
                    losses.append(Loss(BOOTS, "hold", text, lack=SLOW))
                return self._explain(losses, slow=not steady or self._is_busy(losses))
            left_s = since + hold_s - time.monotonic()
            self._pause(min(LOOK_INTERVAL_S, left_s) if left_s > 0 else CALM_S)

    def _is_busy(self, losses: Sequence[Loss]) -> bool:
        """Report whether the twin may still be starting a server that is missing."""
        if not any(map(_may_be_late, losses)) or any(loss.looping for loss in losses):
            return False
        self._pause(CALM_S + 5)
        return self._console.calm_s < CALM_S / 2

    def _explain(self, losses: Sequence[Loss], *, slow: bool = False) -> list[Loss]:
        explained = self._examiner.explain(losses, self._runner, self._expected.name)
        self._machine.has_stopped()  # raises if the disks have failed meanwhile
        for index, loss in enumerate(explained):
            if loss.pending and loss.lack is None:
                explained[index] = replace(loss, lack=STILL_STARTING)
            elif slow and _may_be_late(loss):
                explained[index] = replace(loss, lack=SLOW)
        return explained


def _may_be_late(loss: Loss) -> bool:
    """Report whether it can be missing in a busy twin although systemd has finished the boot."""
    return loss.check in (PORTS, SERVICES, CONTAINERS) and not loss.final and loss.lack is None
