"""The pytest plugin of the drill process: boots the twins before the first drill, and reports."""

from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest

from blackstart.connect.access import ssh_targets
from blackstart.connect.wiring import Purpose, connect
from blackstart.copies.twin.loss import COMPLETE, TwinRegression
from blackstart.copies.twin.site.catch_up import FirstBootDifferences, is_accepted
from blackstart.copies.twin.site.first_boot import boot_site
from blackstart.copies.twin.site.plan import TwinSitePlan
from blackstart.copies.twin.site.record import record_failed_boot
from blackstart.copies.twin.site.running import TwinVmSupervisor, running_twins
from blackstart.copies.twin.site.sandbox import SCRATCH
from blackstart.drills.safety.halt import halt
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import BlackstartError, JournalError, Unproven
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.repairs.display import fix_fields
from blackstart.model.site.pacing import scale_for_slow_hosts
from blackstart.pace import SLOWNESS
from blackstart.plugin.display import DISPLAY, TerminalOutputPlugin
from blackstart.plugin.outcome import REFUSED

NO_CHECK = "checks read the real hosts, so they do not run in drills on twins"
NOT_UP = "no drill ran, because the twins do not come up as the site runs"
ACCEPTED_FOR = timedelta(days=180)
PLANNED = "this is only a plan, so no twin was booted"


class TwinSessionPlugin:
    """A pytest plugin that holds a site's twins. With ``descriptors=None`` it only plans.

    Attributes:
        inventory: The twins' inventory, with budgets that fit their speed.
        leases: The directory for locks and halts, which only this process sees.
    """

    def __init__(self, plan: TwinSitePlan, descriptors: Mapping[str, int] | None) -> None:
        self.plan, self._descriptors = plan, descriptors
        self.inventory = scale_for_slow_hosts(plan.inventory, SLOWNESS)
        self.leases = SCRATCH / "twins"
        self._stack, self._watching = ExitStack(), ExitStack()
        self._twins: TwinVmSupervisor | None = None
        self._site: SiteDrivers | None = None
        self._is_spoilt = False
        self._failures: list[tuple[str, TwinRegression]] = []
        self._unproven: list[str] = []
        self._acceptable: list[str] = []
        self._left_out = list(plan.left_out())

    @property
    def environment(self) -> dict[str, str]:
        """How the twins differ from the site, for each drill's journal."""
        parts = {
            "machines": {f"twins in {it.emulator}" for it in self.plan.machines.values()},
            "stand-ins": self.plan.substitutes(),
            "left out": self._left_out,
        }
        return {key: text for key, lines in parts.items() if (text := "; ".join(lines))}

    @contextmanager
    def connected(self) -> Iterator[SiteDrivers]:
        """Yield the drivers with which the drills reach the running twins."""
        with self._connect("drills") as self._site:
            yield self._site

    @contextmanager
    def _connect(self, purpose: Purpose | None) -> Iterator[SiteDrivers]:
        assert self._twins is not None
        secrets = self.plan.options.secrets
        with connect(self.inventory, rack_secrets=secrets, purpose=purpose) as site:
            yield replace(site, power=self._twins.power, twin=True, monitors=None)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Skip all checks, which are about the real hosts."""
        for item in items:
            if item.get_closest_marker("check") is not None:
                item.add_marker(pytest.mark.skip(reason=NO_CHECK))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        """Boot the twins if a test needs them. Run no test if they do not match the real site."""
        display = session.config.stash[DISPLAY]
        due = [it for it in session.items if it.get_closest_marker("skip") is None]
        if session.testsfailed or session.config.option.collectonly:
            return None
        if self._descriptors is None:
            for item in due:
                display.print("drill", item.name)
            display.print("result", PLANNED)
            return True
        if not due:
            return None
        display.print("disks", "fetching the blocks that earlier runs needed")
        try:
            with display.showing_status("reading the disks"):
                is_ready = self._boot(display, self._descriptors)
        except BlackstartError as error:
            self._unproven.append(f"no drill ran, because the twins did not start: {error}")
            return True
        return None if is_ready else True

    def _boot(self, display: TerminalOutputPlugin, descriptors: Mapping[str, int]) -> bool:
        """Boot the twins, report how they differ from the site, and return whether to drill."""
        twins = self._twins = self._stack.enter_context(running_twins(self.plan, descriptors))
        self._stack.enter_context(self._watching)
        result = self._follow_boot(display, twins)
        if twins.broken:
            return False
        for name, loss in result.started:
            display.print("warning", f"{_describe(name, loss)}; it was started by hand in the twin")
        for name, loss in result.lacking:
            self._left_out.append(_describe(name, loss))
            is_covered = is_accepted(twins, name, item=loss.subject)
            if loss.lack is None or loss.lack.minor or (is_covered and not loss.lack.transient):
                display.print("left out", self._left_out[-1])
            else:
                self._unproven.append(self._left_out[-1])
                self._acceptable += [name] * (not loss.lack.transient)
        for name, reason in self.plan.survey.missing.items():
            if not is_accepted(twins, name):
                self._unproven.append(f"{name} has no twin, so no drill covers it: {reason}")
                self._acceptable.append(name)
        for name, loss in result.failures:
            display.print("FAIL", f"after a cold start of the twins, {_describe(name, loss)}")
            for label, text in fix_fields(loss.fix) if loss.fix else ():
                display.print(label, text)
        self._failures = result.failures
        if self._failures or not result.is_usable:
            display.print("result", NOT_UP)
            self._unproven += [NOT_UP] * (not self._failures and not self._unproven)
            return False
        return True

    def _follow_boot(
        self, display: TerminalOutputPlugin, twins: TwinVmSupervisor
    ) -> FirstBootDifferences:
        display.set_status("booting the twins", numbered=False)
        targets = ssh_targets(self.inventory, self.plan.options.secrets)
        result = boot_site(
            twins, targets, partial(self._connect, None), partial(display.print, "boot")
        )
        self._watching.enter_context(twins.watched(partial(halt, self.leases, self.inventory.site)))
        return result

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note that a drill has left the twins in an unknown state."""
        self._is_spoilt |= report.failed and not getattr(report, REFUSED, False)

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Replace the twins after a drill that did not pass, so that the next one is unaffected."""
        twins = self._twins
        if twins is None or twins.broken or not self._is_spoilt:
            return
        self._watching.close()
        twins.start()
        result = self._follow_boot(item.config.stash[DISPLAY], twins)
        if self._site is not None:
            for host in hosts_with_login(self.inventory):
                self._site.runner.forget(host)
        if not result.is_usable:
            raise Unproven("the new twins for this drill do not come up as the site runs")
        self._is_spoilt = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> None:
        """Look for damage that the twins' disks may have from the hosts' own writes."""
        if self._twins and self._site and item.get_closest_marker("skip") is None:
            self._twins.check_file_systems(self._site.runner)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> Generator[None]:
        """Stop the twins, and let what they could not show decide the exit code."""
        yield
        display, broken = session.config.stash[DISPLAY], {}
        with self._stack:
            if self._twins is not None and session.exitstatus != pytest.ExitCode.INTERRUPTED:
                self._twins.check_machines()
                broken = self._twins.broken
                display.print("", "")
                for line in self._twins.describe_disks():
                    display.print("disks", line)
        self._unproven += (
            f"the results above prove nothing, because the twin of {name} broke: {reason}"
            for name, reason in broken.items()
        )
        for line in self._unproven:
            display.print("UNPROVEN", line)
        for line in _acceptance_hint(self._acceptable):
            display.print("accept", line)
        if self._failures and not broken:
            session.exitstatus = BlackstartError.exit_code
            self._record_failures(display, session.config.rootpath / session.config.option.drills)
        elif broken or (self._unproven and session.exitstatus == pytest.ExitCode.OK):
            session.exitstatus = Unproven.exit_code

    def _record_failures(self, display: TerminalOutputPlugin, drills: Path) -> None:
        problems = [(name, _describe(name, loss), loss.fix) for name, loss in self._failures]
        try:
            record_failed_boot(drills, self.plan.real, problems, self.environment)
        except (JournalError, OSError) as error:
            display.print("warning", f"the result could not be saved: {error}")

    def pytest_unconfigure(self) -> None:
        """Stop the twins, if the session did not get to its end."""
        self._stack.close()


def _acceptance_hint(machines: Iterable[str]) -> Iterator[str]:
    """Yield the inventory entries that accept what these machines' twins lack, with a heading."""
    until = (datetime.now(UTC) + ACCEPTED_FOR).date()
    for index, name in enumerate(dict.fromkeys(machines)):
        if index == 0:
            yield "to let drills pass despite what the twins lack, add this below `accept:`"
        yield f"- {{check: {COMPLETE}, target: '{name}', reason: not in twins, until: {until}}}"


def _describe(machine: str, loss: TwinRegression) -> str:
    lack = f"; {loss.lack.reason}" if loss.lack else ""
    return f"{machine}: {loss.explanation}{lack}"
