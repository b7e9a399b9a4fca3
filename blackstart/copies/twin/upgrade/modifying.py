"""What trials share that run an upgrade, a change or an owner's tests in their twin."""

from collections.abc import Sequence
from concurrent.futures import Future
from typing import ClassVar

from blackstart.copies.twin.boot import TwinBootExpectations, TwinBootResult
from blackstart.copies.twin.trial import TwinBootTest
from blackstart.observe.suites.model import PytestSuite, PytestSuiteHosts, PytestSuiteResult
from blackstart.observe.suites.run import run_suite


class ModifyingTwinTrial(TwinBootTest):
    """A trial that may modify its twin after the usual boots, and runs suites before and after.

    Attributes:
        suites: The owner's testinfra suites; set them before ``run``.
        suite_runs: The first and the last run of each; none if the twin was not ready for the last.
    """

    BOOT_KIND: ClassVar[str] = "reboot"
    """The name of the modified twin's boots."""
    suites: Sequence[PytestSuite] = ()
    suite_runs: Sequence[tuple[PytestSuiteResult, PytestSuiteResult]] = ()
    _rebooting = False

    def _try_change(self) -> None:
        if not self.logged_in:
            return
        first, unmodified = self._run_suites(), self.last
        if self._modify() and self.last.logged_in:
            last = first if self.last is unmodified else self._run_suites()
            self.suite_runs = [*zip(first, last, strict=True)]

    def _modify(self) -> bool:
        """Modify and reboot the twin, add what that loses, and report whether it was completed."""
        return True

    def _run_suites(self) -> list[PytestSuiteResult]:
        if not self.suites:
            return []
        self.stage = "running the testinfra suites"
        known = PytestSuiteHosts.from_inventory(self.settings.inventory, [self.name])
        aliases = {alias: name for alias, name in known.aliases.items() if name == self.name}
        hosts = PytestSuiteHosts(aliases, known.defaults)
        with self.session() as session:
            return [run_suite(session.runner, suite, hosts) for suite in self.suites]

    def follow(
        self, kind: str, newer: Future[TwinBootExpectations] | None = None
    ) -> TwinBootResult:
        """Follow the boot that has just begun."""
        is_modified = self._rebooting and kind == "reboot"
        return super().follow(self.BOOT_KIND if is_modified else kind, newer)
