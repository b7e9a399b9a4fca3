"""Inspect a copy before, during and after its upgrade."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cached_property

from blackstart.copies.rehearsal.backup_losses import logs_network_error
from blackstart.copies.rehearsal.copy_facts import AGENT_SILENT, find_copy_problems
from blackstart.copies.rehearsal.copy_shell import UnmarkedGuestError
from blackstart.copies.rehearsal.copy_state import assess_copy
from blackstart.copies.rehearsal.upgrade_model import (
    CONTAINER_FIELDS,
    ComposeProjectContainer,
    describe_loss,
    is_permanent_loss,
    read_containers,
)
from blackstart.copies.rehearsal.upgrade_session import (
    SILENCE_S,
    GuestUpgradeSession,
    Waiting,
    script_with_prologue,
)
from blackstart.drivers.base import CommandResult
from blackstart.errors import DriverError, Rejected
from blackstart.model.hosts.docker import compose_inspect_script
from blackstart.observe.hoststate.changes import RecoveryPendingReason, join_first_names
from blackstart.observe.hoststate.comparing.compare import without_variation
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.losses.logs import read_logs
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import (
    EVERYTHING,
    NEEDS_NETWORK,
    HostStateReader,
)
from blackstart.observe.hoststate.waiting.wait_policy import (
    RecoverySample,
    RecoveryWaitPolicy,
    StopPollingDecision,
    next_step,
)
from blackstart.observe.hoststate.waiting.waiter import sample_of
from blackstart.predict.upgrades.job_log import NO_NETWORK, join_last_lines
from blackstart.predict.upgrades.jobs import SHELL
from blackstart.runtime.redaction import quote_log

MOST_LOGS = 10
Causes = dict[str, bool]
"""Explained problems, each with whether its log reports an unreachable network."""


@dataclass
class GuestInspectionResult:
    """The result of one inspection of a copy. ``final`` means that waiting will not help."""

    problems: list[str] = field(default_factory=list)
    unseen: list[str] = field(default_factory=list)
    final: bool = False
    answers: bool = True
    state: HostState | None = None
    result: RecoveryAssessment | None = None
    projects: dict[str, tuple[ComposeProjectContainer, ...]] = field(default_factory=dict)
    logs: dict[str, str] = field(default_factory=dict)
    """For each problem of a declared Compose service, the container whose log may explain it."""

    @property
    def booting(self) -> bool:
        """Return whether systemd is still booting."""
        units = self.state.units.value if self.state is not None else None
        return units is not None and units.booting

    def sample(self, began: float, at: float, *, has_failed: bool) -> RecoverySample:
        """Return this as one read of a wait. If the upgrade ``has_failed``, waiting cannot help."""
        problems = {"copy/its state": RecoveryPendingReason.UNREAD} if self.unseen else {}
        is_hopeless = self.final or (has_failed and self.answers)
        if self.problems and is_hopeless and not self.booting:
            problems = {"copy/a service": RecoveryPendingReason.FINAL}
        elif self.problems or self.booting or not self.answers:
            problems["copy/a service"] = RecoveryPendingReason.MISSING
        ages = sample_of(self.result, began, at, has_retried=True).ages if self.result else {}
        return RecoverySample(began, at, problems, ages, has_retried=True)


class UpgradedGuestInspector:
    """Inspects one copy, and compares it with its state ``before`` the upgrade.

    ``projects`` are its declared Compose projects, and ``result`` is the latest comparison.
    """

    def __init__(self, session: GuestUpgradeSession) -> None:
        self._session, self._batch, self._guest = session, session.batch, session.guest
        self._inventory = session.batch.site.inventory
        self.projects = {
            name: project
            for name, project in self._inventory.compose.items()
            if project.host == self._guest
        }
        self.before = GuestInspectionResult()
        self.result: RecoveryAssessment | None = None
        self._previous_state: HostState | None = None
        self._containers: dict[str, ComposeProjectContainer] = {}

    @cached_property
    def _reader(self) -> HostStateReader:
        runner = self._session.shell.guest_runner
        return HostStateReader(
            runner, self._guest, self._inventory.compare, EVERYTHING - NEEDS_NETWORK
        )

    def inspect_until_stable(
        self, inspect: Callable[[], GuestInspectionResult]
    ) -> Waiting[GuestInspectionResult]:
        """Inspect the copy until the waiting rule has a result, and return that."""
        deadline, hold = (
            self._session.now() + self._inventory.rehearse.boot_budget,
            self._inventory.hold,
        )
        policy = RecoveryWaitPolicy(deadline, hold, settle_s=hold, holds_from_first_read=True)
        samples: list[RecoverySample] = []
        while True:
            began, inspection = self._session.now(), inspect()
            samples.append(
                inspection.sample(began, self._session.now(), has_failed=bool(self._session.failed))
            )
            # Unreadable facts are retried for a while, but not for the whole budget.
            is_unread = {*samples[-1].problems.values()} == {RecoveryPendingReason.UNREAD}
            step = next_step(
                samples, replace(policy, patience_s=SILENCE_S) if is_unread else policy
            )
            if isinstance(step, StopPollingDecision):
                loops = (f"{key.partition('/')[2]} restarts in a loop" for key in step.restarting)
                inspection.problems += loops
                return inspection
            booting = ["systemd has not finished booting"] if inspection.booting else []
            reasons = join_first_names([*inspection.problems, *booting, *inspection.unseen])
            self._session.awaited = f"to be ready ({reasons})" if reasons else "to stay up"
            yield from self._session.pause(step.at - self._session.now())

    def inspect(self) -> GuestInspectionResult:
        """Inspect the copy's containers and system state."""
        inspection = self.inspect_containers()
        self.read_state(inspection)
        return inspection

    def inspect_after_reboot(self) -> GuestInspectionResult:
        """Inspect the rebooted copy for everything that is declared or that worked before."""
        facts = self._batch.before.read_copy_facts(self._session.copy)
        if not facts.interfaces.known:
            error = facts.interfaces.error or ""
            if "not running" in error:
                off = AGENT_SILENT not in error
                return GuestInspectionResult(
                    [f"the copy did not boot: {error}"], final=off, answers=False
                )
            return GuestInspectionResult(
                unseen=[f"could not query the copy: {error}"], answers=False
            )
        inspection = self.inspect()
        inspection.problems[:0] = find_copy_problems(self._inventory, self._guest, facts)
        if not facts.running.known:
            inspection.unseen.append(f"could not read the copy's ports: {facts.running.error}")
        for name, was in self._batch.before.facts[self._guest].sentinels.items():
            now, file = facts.sentinels[name], self.projects[name].sentinel
            if not now.known:
                inspection.unseen.append(f"could not read sentinel {file}: {now.error}")
            elif was.known and now.value != was.value:
                inspection.problems.append(f"sentinel {file} changed during the upgrade")
        if inspection.result is not None:
            for loss in inspection.result.losses:
                # Anything that is still starting when the budget runs out has not recovered.
                is_open = loss.is_pending and self.before.booting
                (inspection.unseen if is_open else inspection.problems).append(loss.problem.text)
                inspection.final |= not loss.is_pending and is_permanent_loss(loss.problem)
            inspection.unseen += [it.text for it in inspection.result.unread]
        return inspection

    def inspect_containers(self) -> GuestInspectionResult:
        """Inspect the copy's Compose services that are declared or that ran before the upgrade."""
        inspection = GuestInspectionResult()
        for name, project in self.projects.items():
            script = SHELL("prologue") + compose_inspect_script('"$1"', CONTAINER_FIELDS)
            try:
                text = _stdout_or_raise(self._session.shell.run(script, project.directory))
                containers = inspection.projects[name] = read_containers(text, project.directory)
            except UnmarkedGuestError:
                raise
            except _ScriptFailed as error:
                inspection.problems.append(f"compose/{name}: {error}")
                continue
            except (DriverError, ValueError, LookupError) as error:
                inspection.unseen.append(f"could not read compose/{name}: {error}")
                continue
            ran = (
                it.service for it in self.before.projects.get(name, ()) if it.status == "running"
            )
            for service in dict.fromkeys([*project.services, *ran]):
                own = [it for it in containers if it.service == service]
                if not own and service in project.services:
                    inspection.problems.append(f"compose/{name}: {service} has no container")
                for container in own:
                    if trouble := container.health_problem(self._containers):
                        inspection.problems.append(f"compose/{name}: {service} {trouble}")
                        inspection.logs[inspection.problems[-1]] = container.id
                        inspection.final |= container.status in ("exited", "dead")
            self._containers |= {it.id: it for it in containers}
        return inspection

    def read_state(self, inspection: GuestInspectionResult) -> None:
        """Add the copy's state to an inspection, and compare it if there is an earlier one."""
        try:
            # No ban in a copy outlives it, so a refused request is sent again.
            state = self._reader.read(self.before.state, last=True)
        except UnmarkedGuestError:
            raise
        except DriverError as error:
            inspection.unseen.append(f"could not read the copy's state: {error}")
            return
        if (before := self.before.state) is None:
            previous, self._previous_state = self._previous_state or state, state
            inspection.state = without_variation(previous, state)
            inspection.unseen += state.unread.values()
        else:
            result = assess_copy(self._batch.site, self._guest, before, state, older=False)
            inspection.state, inspection.result, self.result = state, result, result

    def problems_with_logs(self, inspection: GuestInspectionResult) -> tuple[Causes, list[str]]:
        """Return the problems that the state or a log explains, and all others."""
        causes = {}
        for problem, container in list(inspection.logs.items())[:MOST_LOGS]:
            try:
                log = self._session.shell.run(script_with_prologue("logs"), container).stdout
            except DriverError:
                log = ""
            end = quote_log(join_last_lines(log.splitlines()))
            causes[problem] = f"{problem}: {end}" if end else problem, bool(NO_NETWORK.search(end))
        if (result := inspection.result) is not None:
            logs = read_logs(self._reader.runner, self._guest, result.owners, result.before)
            for loss in result.with_logs(logs).losses:
                if loss.problem.text in inspection.problems and not loss.is_pending:
                    is_offline = logs_network_error(loss, result.before, result.after)
                    causes[loss.problem.text] = describe_loss(loss), is_offline
        return dict(causes.values()), [text for text in inspection.problems if text not in causes]


class _ScriptFailed(Rejected):
    """A script ran in the copy and exited with an error."""


def _stdout_or_raise(result: CommandResult) -> str:
    if not result.ok:
        raise _ScriptFailed(
            join_last_lines(result.stderr.splitlines()) or f"exit {result.exit_code}"
        )
    return result.stdout
