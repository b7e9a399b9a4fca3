"""Reboot a running twin once for each round that the search asks for.

A test has at most 24 delayed boots (``search.MOST_ROUNDS``). They share one copy of the disks, so
damage from one boot can make later ones unproven.
"""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from blackstart.copies.twin import judge
from blackstart.copies.twin.boot import (
    COMMAND_S,
    POLL_S,
    TwinBootExpectations,
    TwinBootResult,
    TwinBootWatcher,
)
from blackstart.copies.twin.loss import TwinRegression
from blackstart.copies.twin.races import holds, report
from blackstart.copies.twin.races.model import (
    DELAY_S,
    DelayedBootPlan,
    ServiceDependencyGraph,
    StartupRaceFix,
)
from blackstart.copies.twin.races.observe import UndelayedBootBaseline, consumer_of, observe
from blackstart.copies.twin.races.search import StartupRaceSearch
from blackstart.copies.twin.races.survey import read_topology
from blackstart.copies.twin.states import TWIN_PARTS
from blackstart.copies.twin.trial import TwinBootTest
from blackstart.errors import DriverError, Unproven
from blackstart.model.hosts.races import NETWORK, RaceTestResult
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.losses.logs import read_logs
from blackstart.observe.hoststate.startup.timeline import BootTimeline, read_timeline

BOOT_KIND = "race"
SURVEYING = "finding the providers to hold back"


def find_races(trial: TwinBootTest, *, is_of_change: bool = False) -> None:
    """Test a twin whose usual boots have ended, and keep ``trial.races`` up to date."""
    StartupRaceTrial(trial, is_of_change=is_of_change).run()


class StartupRaceTrial:
    """The delayed boots of one twin."""

    def __init__(self, trial: TwinBootTest, *, is_of_change: bool) -> None:
        self._trial = trial
        self._empty = RaceTestResult(host=trial.name, is_of_change=is_of_change)
        self._search = StartupRaceSearch(ServiceDependencyGraph({}, ()))
        self._real_boot = BootTimeline()
        self._applied: tuple[StartupRaceFix, ...] = ()
        self._suspicions: dict[str, TwinRegression] = {}

    def run(self) -> None:
        """Run all rounds. Whatever prevents that makes the result unproven."""
        trial = self._trial
        try:
            self._prepare()
            while (plan := self._search.next_round()) is not None:
                self._run_round(plan)
                self._publish()
            if trial.settings.visit is not None:
                with trial.session() as session:
                    holds.replace_fixes(session, self._applied, ())
                    session.run(holds.SH("remove"))
        except (Unproven, DriverError, OSError) as error:
            reason = str(error).removeprefix(f"{trial.name}: ")
            self._search.stop(f"the test for races did not finish: {reason}")
        result = self._publish()
        trial.losses += [self._suspicions[name] for name in result.only_suspected]

    def _publish(self) -> RaceTestResult:
        result = report.build(self._empty, self._search, self._real_boot, self._suspicions)
        self._trial.races = result
        return result

    def _prepare(self) -> None:
        trial, last = self._trial, self._trial.last
        trial.stage = SURVEYING
        if not last.logged_in or last.assessment is None:
            raise Unproven("the twin accepts no login even without a delay")
        state = last.assessment.before  # after a change, that of the changed twin
        if not state.runs_systemd:
            raise Unproven("the host does not run systemd")
        baseline = replace(trial.expected.baseline, state=state)
        self._control = UndelayedBootBaseline.of(baseline, last.assessment.after, last.losses)
        self._expected = replace(trial.expected, baseline=self._control.baseline)
        with trial.session() as session:
            topology = read_topology(session, state, self._control.stopped)
        servers = report.remote_name_servers(baseline.host.name_servers, state)
        self._search = StartupRaceSearch(replace(topology, gaps=(*servers, *topology.gaps)))
        if not state.behaviour.known:
            self._search.unproven.append("the connections between services could not be read")
        with suppress(DriverError):  # it only adds a detail to each finding
            self._real_boot = read_timeline(trial.runner, trial.name, trial.expected.baseline.state)

    def _run_round(self, plan: DelayedBootPlan) -> None:
        trial, topology = self._trial, self._search.topology
        trial.stage = f"shutting down for boot {len(trial.boots) + 1}"
        nics = [nic.name for nic in self._expected.baseline.host.nics if nic.carrier]
        with trial.session() as session:
            holds.replace_fixes(session, self._applied, plan.fixes)
            self._applied = plan.fixes
            holds.install(session, topology, plan, nics)
        outcome = self._boot(plan)
        losses = [*filter(self._control.is_new, outcome.losses)]
        if outcome.assessment is None:
            self._search.record_error("; ".join(loss.explanation for loss in outcome.losses))
            self._reset()
            return
        for suspicion in self._control.suspicions(plan, outcome.assessment):
            self._suspicions.setdefault(suspicion.subject, suspicion)
        with trial.session() as session:
            journal = holds.BootEventLog.read(session, topology, outcome.assessment.after)
            lost = sorted({*map(consumer_of, losses), *journal.marked("rescued")} - {""})
            log = read_logs(session.runner, trial.name, lost, outcome.assessment.before)
            self._search.record(observe(plan, journal, losses, log, outcome.assessment.before))
            if names := [topology.containers[name] for name in lost if name in topology.containers]:
                session.run(holds.SH("restart"), *names)

    def _boot(self, plan: DelayedBootPlan) -> TwinBootResult:
        trial, search = self._trial, self._search
        if trial.new_boot().reboot() is not None:  # a lost service may hang in its shutdown
            trial.machine.restart()
        trial.boots.append(BOOT_KIND)
        tested = len(search.pairs) - len(search.untested)
        label = f"boot {len(trial.boots)} (delaying {join_first_names(sorted(plan.held), 2)}"
        label += (
            f"{', with fixes' if plan.fixes else ''}; {tested} of {len(search.pairs)} pairs done)"
        )
        boot = DelayedBootWatcher(trial, self._expected, label, self._control.is_new)
        trial.machine.set_links(up=NETWORK not in plan.held)
        return boot.follow()

    def _reset(self) -> None:
        """Boot a twin without a login again. A hold applies to one boot only."""
        trial = self._trial
        trial.machine.restart()
        trial.machine.set_links(up=True)
        trial.boots.append("reboot")
        if (loss := trial.new_boot().wait_until_started()) is not None:
            raise Unproven(loss.explanation)


class DelayedBootWatcher(TwinBootWatcher):
    """A boot with a hold. Its comparison begins after the release, and has only the new losses."""

    ENDS_AT_FIRST_FAILURE = False

    def __init__(
        self,
        trial: TwinBootTest,
        expected: TwinBootExpectations,
        label: str,
        is_new: Callable[[TwinRegression], bool],
    ) -> None:
        def show(stage: str) -> None:
            trial.stage = f"{label}: {stage}"

        super().__init__(trial.machine, expected, show, trial.passphrase_source())
        # Skip the clients, the kernel modules and the details of idle units, as the usual boots
        # compare those.
        self._states.reader.parts = TWIN_PARTS
        self._states.reader.is_brief = True
        self._states.reads_modules = False
        self._is_new = is_new
        self._released_at: float | None = None
        self._latest_release = time.monotonic() + expected.timeout_s / 2
        self._deadline += expected.timeout_s / 2

    def _raise_if_stuck(self) -> None:
        """Allow for the hold, during which a twin may be idle and have no sshd."""
        now = time.monotonic()
        if self._released_at is None:
            # Without a serial port, only idleness or the time shows that the hold is over.
            is_overdue = self._console.idle_s > judge.IDLE_S or now > self._latest_release
            if is_overdue or holds.SIGNAL.encode() in self._machine.serial_output():
                self._machine.set_links(up=True)
                self._released_at = now
        elif now > self._released_at + 2 * DELAY_S:
            super()._raise_if_stuck()

    def _wait_for_systemd(self) -> None:
        self._report("waiting for the end of the delay")
        while time.monotonic() < self._deadline:
            if self._expected.guests is not None:
                self._expected.guests.release(self._runner)
            with suppress(DriverError):
                script = holds.SH("await")
                result = self._runner.run(self._expected.name, script, timeout_s=COMMAND_S)
                if "released" in result.stdout:
                    super()._wait_for_systemd()
                    return
            self._pause(POLL_S)
        raise Unproven("the twin did not release the providers that it held back")

    def _compare(self, now_s: float, *, retry: bool = False) -> list[TwinRegression]:
        return [*filter(self._is_new, super()._compare(now_s, retry=retry))]

    def _explain(
        self, losses: Sequence[TwinRegression], *, slow: bool = False
    ) -> list[TwinRegression]:
        """Skip the search for what the twin lacks, because these services ran without a delay."""
        self._machine.has_stopped()  # raises if the disks have failed meanwhile
        return [judge.excuse_late(loss, slow=slow) for loss in losses]
