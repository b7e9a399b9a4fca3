"""Try a change: after the twin's usual boots, apply it, compare, reboot, and compare again."""

import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, closing, suppress
from dataclasses import replace

from blackstart.copies.twin import boot, judge
from blackstart.copies.twin.blame.examiner import clean
from blackstart.copies.twin.boot import TwinBootResult, TwinBootStuckError, twin_target
from blackstart.copies.twin.change import diagnosis, downloads, effects, runs
from blackstart.copies.twin.change.model import APPLIES, BOOTS, KEEPS, LOGIN, TwinChangeCommand
from blackstart.copies.twin.loss import RESEMBLES, TwinLimitation, TwinRegression
from blackstart.copies.twin.states import BootStateReader
from blackstart.copies.twin.trial import TwinRunSettings, boot_until_confirmed
from blackstart.copies.twin.upgrade import attribution
from blackstart.copies.twin.upgrade.modifying import ModifyingTwinTrial
from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.copies.twin.upgrade.transport import AptTransportServer
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.refusals import REFUSED_PAUSE_S, LoginRefused
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import DriverError, Unproven
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from blackstart.observe.hoststate.reading.host_reader import RUNNING, HostStateReader
from blackstart.pace import paced

TIMEOUT_S = paced(1800.0)
REFUSAL_S, LOCKOUT_S = paced(120.0), 2 * judge.IDLE_S
"""How long sshd may refuse the login, and how long it may be gone, as during a slow shutdown."""
POLL_S = paced(1.0)
MOST_COMPARISONS = 3
ALREADY_LOST = TwinLimitation(
    "the twin also had this loss before the change, perhaps for another reason"
)


class TwinChangeTrial(ModifyingTwinTrial):
    """The twin of one host, to which a change is applied.

    Attributes:
        run_of_change: The change's output and exit status, once it has been started.
        effects: What it added and changed.
        warnings: The differences that may be intended, such as another page.
        downloaded: The packages and images that this computer fetched for it.
    """

    BOOT_KIND = "change"

    def __init__(  # noqa: PLR0913
        self,
        name: str,
        target: SshTarget,
        runner: SshRunner,
        settings: TwinRunSettings,
        *,
        change: TwinChangeCommand,
        echo: Callable[[str], None],
    ) -> None:
        super().__init__(name, target, runner, settings)
        self.change, self._echo = change, echo
        self.run_of_change: runs.TwinChangeProcess | None = None
        self.effects: effects.TwinChangeDiff | None = None
        self.warnings: tuple[str, ...] = ()
        self.downloaded: list[str] = []
        self._check = ""
        self._has_rebooted_itself = False
        self._latest = HostState()

    def _report(self, stage: str) -> None:
        if self._check in (APPLIES, KEEPS):
            self.stage = f"after the change: {stage}"
        else:
            super()._report(stage)

    def _modify(self) -> bool:
        earlier, expected, self._check = (*self.losses,), self.expected, APPLIES
        try:
            self._change_and_compare(earlier)
        except (Unproven, DriverError, OSError) as error:
            lack = TwinLimitation(str(error).removeprefix(f"{self.name}: "))
            text = "the change's test did not finish"
            self.losses.append(TwinRegression(self._check, "trial", text, lack=lack))
        finally:
            self.expected, self._check = expected, ""
        return self.compared >= {APPLIES, BOOTS}

    def _change_and_compare(self, earlier: Sequence[TwinRegression]) -> None:
        # This login stays open, so that it can still find the cause if new ones are refused.
        with self.session() as session:
            apt = self._download(session)
            before = effects.read(session)
            unanswered = Counter(self.machine.network.unanswered)
            try:
                self._apply(session, before, apt)
                dropped = Counter(self.machine.network.unanswered) - unanswered
                self._await_login()
                try:
                    self._read_effects(session, before)
                except DriverError:  # its last step may have begun a shutdown
                    self._await_login()
                    self._read_effects(session, before)
                if not self._judge_run(earlier, before, dropped):
                    return
                self._check = KEEPS
                self._expect_edits_of_change()
                running = self._compare_running()
            except TwinBootStuckError as stuck:
                self._report_no_login(stuck.loss, session, before)
                return
            self.compared.add(LOGIN)
            self._add_losses(self._new(running.losses, earlier), "after the change")
            self._read_effects(session, before)
            self._expect_changed_state(session)
        self._reboot_and_compare(earlier, running)

    # --- Applying the change.

    def _download(self, session: TwinSshSession) -> AptTransportServer | None:
        for number, image in enumerate(self.change.images):
            downloads.load_image(session, image, number, TIMEOUT_S * session.slowness)
            self.downloaded.append(image)
        return downloads.offer_packages(session) if self.change.packages else None

    def _start(
        self, session: TwinSshSession, before: HostState
    ) -> AbstractContextManager[runs.TwinChangeProcess]:
        def echo(line: str) -> None:
            if line := clean(line):
                self._echo(f"change    {self.name}: {line}")

        if self.change.script is not None:
            return runs.script(self.change.script, session, echo)
        ports = {*_tcp_ports(before), *self.change.ports}
        return runs.command(self.change.command, self.machine.network, self.expected, ports, echo)

    def _apply(
        self, session: TwinSshSession, before: HostState, apt: AptTransportServer | None
    ) -> None:
        """Run the change to its end.

        Raises ``TwinBootStuckError`` if the twin is lost meanwhile.
        """
        timeout_s = self.change.timeout_s or TIMEOUT_S * session.slowness
        with self._start(session, before) as run:
            self.run_of_change, deadline = run, time.monotonic() + timeout_s
            while time.monotonic() < deadline:
                self.stage = "applying the change"
                self._boot_if_stopped()
                try:
                    if run.has_ended():
                        break
                    if apt is None or not downloads.serve(apt):
                        time.sleep(POLL_S)
                except DriverError:
                    self._await_login()
            else:
                self._await_login()  # a command may hang because it has locked itself out
                raise Unproven(
                    f"the change did not end within {timeout_s:.0f} s", fix="raise --change-timeout"
                )
        self.downloaded += (it for it in (apt.fetched if apt else ()) if it.endswith(".deb"))

    def _judge_run(
        self, earlier: Sequence[TwinRegression], before: HostState, dropped: Counter[str]
    ) -> bool:
        """Record whether the change succeeded, and report whether it has touched the twin.

        ``dropped`` has the addresses that the twin tried in vain to reach during the change.
        """
        run = self.run_of_change
        assert run is not None
        if run.exit_code is None and not self._has_rebooted_itself:
            raise Unproven("the script was killed in the twin")
        new_ports = _tcp_ports(self._latest) - {*_tcp_ports(before), *self.change.ports}
        loss = diagnosis.failure_of(run, self.change, self.name, new_ports)
        if loss is None:
            self.compared.add(APPLIES)
            return True
        output = "\n".join(diagnosis.lines_of(run)[-diagnosis.LAST_LINES :])
        lack = loss.lack or attribution.lack_of_script(output, earlier, self.machine.plan, dropped)
        self.losses.append(replace(loss, lack=lack))
        return run.has_reached_twin

    def _read_effects(self, session: TwinSshSession, before: HostState) -> None:
        self._latest = effects.read(session)
        self.effects = effects.between(before, self._latest)

    def _expect_edits_of_change(self) -> None:
        """Let the change's edited files explain a loss, instead of the host's."""
        assert self.effects is not None
        state = self.expected.baseline.state
        self._expect(state.model_copy(update={"edited": self.effects.edited}))

    def _expect(self, state: HostState) -> None:
        baseline = replace(self.expected.baseline, state=state)
        self.expected = replace(self.expected, baseline=baseline)

    # --- Keeping in touch with the twin. These methods raise ``TwinBootStuckError``.

    def _boot_if_stopped(self) -> bool:
        """Boot the twin if the change has rebooted it, and report whether it had."""
        if not self.machine.has_stopped():
            return False
        if self.machine.shutdown_reason == "guest-shutdown":
            raise TwinBootStuckError(judge.no_login(LOGIN, "the change switches the twin off"))
        self._has_rebooted_itself = True
        self.machine.restart()
        self.boots.append(self.BOOT_KIND)
        loss = self.new_boot().wait_until_started()
        if loss is not None and not self.machine.has_stopped():
            raise TwinBootStuckError(loss)
        return True

    def _await_login(self) -> None:
        """Return once a new login as root works."""
        since, reboots = time.monotonic(), 0
        while True:
            if self._boot_if_stopped() and (reboots := reboots + 1) <= boot.MOST_RESETS:
                since = time.monotonic()
            try:
                return self._log_in()
            except DriverError as error:
                self.stage = "after the change: waiting for ssh"
                is_refused = isinstance(error, LoginRefused)
                if time.monotonic() - since > (REFUSAL_S if is_refused else LOCKOUT_S):
                    expected = self.expected
                    raise TwinBootStuckError(
                        diagnosis.lockout(expected.address, expected.port, error)
                    ) from None
                time.sleep(REFUSED_PAUSE_S if is_refused else POLL_S)

    def _log_in(self) -> None:
        with closing(SshRunner({self.name: twin_target(self.machine, self.expected)})) as runner:
            result = runner.run(self.name, "id -u", timeout_s=boot.COMMAND_S)
        if result.stdout.split()[-1:] != ["0"]:
            raise LoginRefused(f"{self.name}: the login no longer gets a root shell")

    def _compare_running(self) -> TwinBootResult:
        """Compare the twin with its host. The change may still reboot it, or cut ssh off."""
        for _ in range(MOST_COMPARISONS):
            if (outcome := self.new_boot().follow()).logged_in:
                return self._record(outcome)
            self._await_login()
        raise Unproven("the changed twin keeps losing its ssh login")

    def _report_no_login(
        self, loss: TwinRegression, session: TwinSshSession, before: HostState
    ) -> None:
        self.last = TwinBootResult((loss,), logged_in=False)
        if loss.check != LOGIN:  # the change's own reboot failed, which a second boot confirms
            self._check, self._rebooting = BOOTS, True
            first = [self.last]
            losses = boot_until_confirmed(lambda: first.pop() if first else self.reboot())
            self._add_losses(losses, "after the change and a reboot")
            return
        if not self.machine.has_stopped():
            loss = diagnosis.with_sshd_log(loss, session, before.taken_at)
            with suppress(DriverError):
                self._read_effects(session, before)
        self.losses.append(self._with_access_files(loss))

    # --- The reboot.

    def _expect_changed_state(self, session: TwinSshSession) -> None:
        """Make the changed twin the baseline, so that what the change added must come back too."""
        self.stage = "reading the changed twin"
        expected, baseline = self.expected, self.expected.baseline
        is_kvm = self.machine.plan.emulator.kvm
        reader = HostStateReader(
            session.runner,
            self.name,
            baseline.inventory.compare,
            RUNNING,
            outside=ExternalHostConnector(self.machine.network, expected.address),
            slowness=boot.REQUEST_FACTOR_KVM if is_kvm else boot.REQUEST_FACTOR_EMULATED,
        )
        reader.hold_refusals(baseline.state)
        self._expect(BootStateReader(reader).read_baseline())

    def _reboot_and_compare(
        self, earlier: Sequence[TwinRegression], running: TwinBootResult
    ) -> None:
        seen = {loss.key for loss in running.losses}
        reported = {loss.key for loss in running.losses if loss.lack is None}

        def reboot() -> TwinBootResult:
            outcome = self.reboot()
            seen.update(loss.key for loss in outcome.losses)
            new = (it for it in self._new(outcome.losses, earlier) if it.key not in reported)
            return replace(outcome, losses=(*new,))

        self._check, self._rebooting = BOOTS, True
        losses = boot_until_confirmed(reboot)
        self._add_losses(losses, "after the change and a reboot")
        assessments = (it.assessment for it in (running, self.last) if it.assessment)
        old = {it.key for it in self.assessment.warnings} if self.assessment else set()
        warnings = {it.key: it.text for each in assessments for it in each.warnings}
        old |= {f"ports/{it}/tcp" for it in _tcp_ports(self._latest)}  # the effects list them
        self.warnings = tuple(clean(text) for key, text in warnings.items() if key not in old)
        if self.last.logged_in:
            self.compared |= {BOOTS, KEEPS}
            failures = (it for it in earlier if it.lack is None and not it.power_cut_only)
            self.repaired = tuple(it for it in failures if it.problem and it.key not in seen)
        elif not losses:
            raise Unproven("the changed twin accepts no login, as in a boot before the change")

    @staticmethod
    def _new(
        losses: Sequence[TwinRegression], earlier: Sequence[TwinRegression]
    ) -> list[TwinRegression]:
        return [
            replace(it, lack=ALREADY_LOST) if it.lack == attribution.ALREADY_LOST else it
            for it in attribution.new_losses(losses, earlier)
        ]

    def _add_losses(self, losses: Sequence[TwinRegression], when: str) -> None:
        for loss in losses:
            moved = replace(loss, check=KEEPS, text=f"{when}, {loss.text}")
            if loss.lack is not None and loss.lack.minor:
                moved = replace(moved, check=RESEMBLES)
            elif loss.subject in (judge.NO_LOGIN, "passphrase"):
                moved = self._with_access_files(replace(moved, check=BOOTS))
            self.losses.append(moved)

    def _with_access_files(self, loss: TwinRegression) -> TwinRegression:
        files = self.effects.access_files if self.effects else []
        edited = [f"the change edited {clean(join_first_names(files, 3))}"] if files else []
        return replace(loss, cause="; ".join(filter(None, (loss.cause, *edited))))


def _tcp_ports(state: HostState) -> set[int]:
    listeners = state.ports.value.listeners if state.ports.value else {}
    return {
        int(key[:-4]) for key, it in listeners.items() if key.endswith("/tcp") and not it.loopback
    }
