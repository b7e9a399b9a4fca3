"""Create and run trials, and turn them into the result of ``verify --twin``."""

import shlex
import threading
from collections.abc import Callable, Iterable, Sequence
from functools import cache, partial
from pathlib import Path
from typing import Any

from blackstart.cli.twins.options import TwinOptions
from blackstart.copies.twin import emulator, findings
from blackstart.copies.twin.change import findings as change_findings
from blackstart.copies.twin.change import suites
from blackstart.copies.twin.change.trial import TwinChangeTrial
from blackstart.copies.twin.coverage import assess_twin, coverage_document
from blackstart.copies.twin.guests.trials import boot_guests
from blackstart.copies.twin.loss import BOOTS, CLAIMS
from blackstart.copies.twin.races.report import summary_lines
from blackstart.copies.twin.races.trial import find_races
from blackstart.copies.twin.trial import TwinBootTest, TwinRunSettings
from blackstart.copies.twin.upgrade import findings as upgrade_findings
from blackstart.copies.twin.upgrade.modifying import ModifyingTwinTrial
from blackstart.copies.twin.upgrade.trial import TwinUpgradeTrial
from blackstart.model.outages.operation import UPGRADE
from blackstart.model.results.finding import Finding, FindingImpact, FindingOrigin, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.secrets import resolve_path
from blackstart.verify.verification.request import TwinResults

Echo = Callable[[str], None]


def new_settings(
    options: TwinOptions, inventory: Inventory, records: Path, echo: Echo
) -> TwinRunSettings:
    """Return the settings of twins that have no terminal. Raises ``UsageError``."""

    @cache
    def find_emulator(architecture: str) -> emulator.QemuInstallation:
        qemu = emulator.find(echo, architecture)
        echo(f"twin      {qemu}; the host's disks are only read")
        return qemu

    is_of_change = options.upgrade or options.change is not None
    return TwinRunSettings(
        inventory=inventory,
        find_emulator=find_emulator,
        records=records,
        authorities={
            label: resolve_path(service.ca, None, private=False)
            for label, service in inventory.services.items()
            if service.ca
        },
        limit=options.limit,
        keep_blocks=options.cache,
        find_races=partial(find_races, is_of_change=is_of_change) if options.races else None,
        boot_guests=boot_guests,
    )


def trial_factory(options: TwinOptions, echo: Echo) -> Callable[..., ModifyingTwinTrial]:
    """Return the class of the trials that the options ask for."""
    if options.change is not None:
        return partial(TwinChangeTrial, change=options.change, echo=echo)
    return (
        partial(TwinUpgradeTrial, release=options.release)
        if options.upgrade
        else ModifyingTwinTrial
    )


class TwinTrialThreads:
    """Starts a thread for each trial. Their QEMUs die with this process."""

    def __init__(self, trials: Sequence[TwinBootTest]) -> None:
        self._errors: list[BaseException] = []
        self._threads = [
            threading.Thread(target=self._run, args=(it,), daemon=True) for it in trials
        ]
        for thread in self._threads:
            thread.start()

    def _run(self, trial: TwinBootTest) -> None:
        try:
            trial.run()
        except BaseException as error:  # a defect must not become a verdict
            self._errors.append(error)

    def wait(self, timeout_s: float) -> bool:
        """Report whether all trials have ended, and then raise the first one's exception."""
        if running := next((it for it in self._threads if it.is_alive()), None):
            running.join(timeout_s)
            return False
        if self._errors:
            raise self._errors[0]
        return True


def result_of(
    trials: Sequence[ModifyingTwinTrial], options: TwinOptions, command: str
) -> TwinResults:
    """Return the result of finished trials; ``command`` verifies their hosts without ``--twin``."""
    upgraded = [trial for trial in trials if isinstance(trial, TwinUpgradeTrial)]
    before = ("--before", UPGRADE) * options.upgrade
    again = f"{command} {shlex.join([*before, *options.arguments])}"
    documents = {trial.name: _document(trial) for trial in trials}
    for trial in upgraded:
        documents[trial.name]["upgrade"] = upgrade_findings.document(trial)
    changed = [trial for trial in trials if isinstance(trial, TwinChangeTrial)]
    for each in changed:
        documents[each.name]["change"] = change_findings.document(each)
    races = tuple(trial.races for trial in trials if trial.races is not None)
    for test in races:
        documents[test.host]["races"] = test.model_dump(mode="json", exclude={"host"})
    return TwinResults(
        findings=(
            *(item for trial in trials for item in findings.findings(trial, f"{command} --twin")),
            *(item for trial in upgraded for item in upgrade_findings.findings(trial, again)),
            *(item for trial in changed for item in change_findings.findings(trial, again)),
            *(item for trial in trials for item in suites.findings(trial, again, before[1:])),
        ),
        lines=(
            *map(findings.summary, trials),
            *(line for trial in upgraded for line in upgrade_findings.summary(trial)),
            *(line for trial in changed for line in change_findings.summary(trial)),
            *(line for test in races for line in summary_lines(test)),
        ),
        races=races,
        booted=any(trial.boots for trial in trials),
        screenshots={it.name: it.screenshot for it in trials if it.screenshot},
        document={"twins": documents},
    )


def no_twin(name: str, reason: str, *, started: bool = False) -> TwinResults:
    """Return the result for a host whose twin was not booted, or was ``started`` and then lost."""
    problem = "the twin's test did not finish" if started else "no twin was booted"
    line = (
        f"the twin of {name} has no result" if started else f"no twin of {name} was booted in QEMU"
    )
    finding = Finding(
        check=BOOTS,
        target=name,
        verdict=Verdict.UNPROVEN,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim=CLAIMS[BOOTS],
        origin=FindingOrigin.TWIN,
        problem=f"{problem}: {reason}",
    )
    return TwinResults((finding,), (line,), {"twins": {name: {"boots": []}}})


def merge(results: Iterable[TwinResults]) -> TwinResults:
    """Combine the results of different hosts."""
    parts = [*results]
    return TwinResults(
        findings=tuple(it for part in parts for it in part.findings),
        lines=tuple(it for part in parts for it in part.lines),
        document={"twins": {k: it for part in parts for k, it in part.document["twins"].items()}},
        races=tuple(test for part in parts for test in part.races),
        booted=any(part.booted for part in parts),
        screenshots={k: it for part in parts for k, it in part.screenshots.items()},
    )


def _document(trial: TwinBootTest) -> dict[str, Any]:
    return {
        "boots": trial.boots,
        "emulator": str(trial.emulator or ""),
        "coverage": coverage_document(assess_twin(trial)),
        "guests": trial.booted_guests,
        "generic_kernel": trial.kernel is not None,
        "seconds": round(trial.seconds, 1),
        "bytes_read": trial.cache.fetched if trial.cache else 0,
        "screenshot": str(trial.screenshot) if trial.screenshot else None,
    }
