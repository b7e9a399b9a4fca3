"""Run one twin for a Dask worker, in a process that ends with its task.

Dask cannot interrupt a task's thread, but it can kill this process. QEMU then dies, and the kernel
frees the blocks, which are in files without names. The process also ends when the worker does.
"""

import os
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from multiprocessing.connection import Connection
from pathlib import Path

from blackstart.cli.twins.options import TwinOptions
from blackstart.cli.twins.progress import TwinStatus
from blackstart.cli.twins.trials import TwinTrialThreads, new_settings, result_of, trial_factory
from blackstart.connect.access import ssh_targets
from blackstart.copies.twin.host import describe
from blackstart.copies.twin.resources import OVERHEAD_MIB, TwinResourceLimiter, available_mib
from blackstart.copies.twin.trial import TwinBootTest
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import BlackstartError
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.directories import user_state_directory
from blackstart.verify.verification.request import TwinResults

REPORT_S = 2.0
Report = Callable[[TwinStatus], None]


@dataclass(frozen=True, slots=True)
class TwinJob:
    """The twin of one host.

    Attributes:
        command: The client's ``verify`` command, for remedies.
        records: The directory in which the client stores screenshots.
        memory_mib: The memory that Dask reserves for it; ``None`` for all that is available.
    """

    name: str
    inventory: Inventory
    options: TwinOptions
    command: str
    records: Path
    memory_mib: int | None = None


@dataclass(frozen=True, slots=True)
class TwinJobResult:
    """The result of a job, its last status, and its screenshots by the client's path."""

    twins: TwinResults
    status: TwinStatus
    screenshots: Mapping[Path, bytes]


def measure(job: TwinJob, _report: Report) -> int:
    """Return the MiB that the twin should have, including QEMU's own."""
    with closing(SshRunner(ssh_targets(job.inventory))) as runner:
        return (
            TwinResourceLimiter(sys.maxsize).memory_for(describe(runner, job.name)) + OVERHEAD_MIB
        )


def boot(job: TwinJob, report: Report) -> TwinJobResult:
    """Run the trial, and report its status regularly."""
    targets = ssh_targets(job.inventory)
    records = user_state_directory() / "twin" / job.inventory.site
    settings = replace(
        new_settings(job.options, job.inventory, records, print),
        resources=TwinResourceLimiter(min(job.memory_mib or sys.maxsize, available_mib())),
    )
    with closing(SshRunner(targets)) as runner:
        trial = trial_factory(job.options, print)(job.name, targets[job.name], runner, settings)
        threads = TwinTrialThreads([trial])
        while not threads.wait(REPORT_S):
            report(TwinStatus.of(trial))
    screenshots = _take_screenshots(trial, job.records)
    return TwinJobResult(
        result_of([trial], job.options, job.command), TwinStatus.of(trial), screenshots
    )


def _take_screenshots(trial: TwinBootTest, destination: Path) -> dict[Path, bytes]:
    """Remove a trial's screenshots from this computer, and make it name the client's files."""
    prefix, taken = f"screenshot: {trial.settings.records}/", {}

    def take(name: str) -> Path:
        if destination / name not in taken:
            file = trial.settings.records / name
            taken[destination / name] = file.read_bytes()
            file.unlink()
        return destination / name

    def rewrite(line: str) -> str:
        return f"screenshot: {take(Path(line).name)}" if line.startswith(prefix) else line

    trial.screenshot = take(trial.screenshot.name) if trial.screenshot else None
    trial.losses = [replace(it, evidence=(*map(rewrite, it.evidence),)) for it in trial.losses]
    return taken


def main(worker: Connection) -> None:
    """Receive a function and its job. Send each status, then the result or an error's text."""
    function, job = worker.recv()

    def exit_with_worker() -> None:
        with suppress(EOFError, OSError):
            worker.recv()
        os._exit(1)

    threading.Thread(target=exit_with_worker, daemon=True).start()
    try:
        result = function(job, worker.send)
    except BlackstartError as error:
        result = str(error).removeprefix(f"{job.name}: ")
    worker.send(result)


if __name__ == "__main__":
    main(Connection(int(sys.argv[1])))
