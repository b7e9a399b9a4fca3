"""``verify --twin --engine dask://``: run each twin as one task on the site's workers.

A task takes one unit of the site's resource and, if the workers declare it, of ``MEMORY``. Dask
repeats the task of a lost worker on another one. A twin that no worker finishes is unproven.
"""

import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from multiprocessing import Pipe
from pathlib import Path
from typing import Any
from uuid import uuid4

from distributed import CancelledError, Client, Future, KilledWorker, Reschedule, get_worker

from blackstart.cli.twins import worker
from blackstart.cli.twins.options import TwinOptions
from blackstart.cli.twins.progress import TwinProgressDisplay, TwinStatus
from blackstart.cli.twins.trials import merge, no_twin
from blackstart.cli.twins.worker import Report, TwinJob, TwinJobResult
from blackstart.errors import Unproven, UsageError
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.pace import paced
from blackstart.plugin.engine import CONNECT_S, connect_scheduler
from blackstart.runtime.invocation import module_command
from blackstart.runtime.permissions import private_directory, write_private
from blackstart.verify.verification.request import TwinResults

MEMORY = "MEMORY"
"""Dask's conventional name for the resource of a worker's memory, in bytes."""
TOPIC = "blackstart-twin"
POLL_S = 1.0
REPLACEMENT_S = paced(60.0)
"""How long a task waits for a worker that fits it, as for one that its nanny restarts."""
SILENCE_S = paced(600.0)
"""The timeout without any progress. Dask gives up a silent worker after half of this."""


def boot_on_workers(  # noqa: PLR0913
    engine: str,
    options: TwinOptions,
    inventory: Inventory,
    names: Sequence[str],
    *,
    command: str,
    records: Path,
) -> TwinResults:
    """Boot the twins of these hosts, and store their screenshots in ``records``."""
    jobs = {it: TwinJob(it, inventory, options, command, records) for it in names}
    try:
        with connect_scheduler(engine, inventory) as (client, label, _):
            tasks = _TwinJobTracker(client, label, names)
            with TwinProgressDisplay().showing(lambda: [*tasks.statuses.values()]):
                results = dict(_boot(tasks, jobs))
    except (Unproven, UsageError) as error:  # the cluster was there for the checks
        return merge(no_twin(name, str(error)) for name in names)
    return merge(_accept(jobs[name], results[name], tasks) for name in names)


def _boot(
    tasks: _TwinJobTracker, jobs: Mapping[str, TwinJob]
) -> Iterator[tuple[str, TwinJobResult | str]]:
    ready = [*jobs.values()]
    if tasks.largest_mib():
        ready = []
        for name, size in dict(tasks.run(worker.measure, [*jobs.values()])).items():
            if isinstance(size, str):
                yield name, size
            else:
                ready.append(replace(jobs[name], memory_mib=min(size, tasks.largest_mib() or size)))
    # A small twin must not take the only worker that fits a large one.
    ready.sort(key=lambda job: job.memory_mib or 0, reverse=True)
    for name, result in tasks.run(worker.boot, ready):
        tasks.finish(name, None if isinstance(result, str) else result.status)
        yield name, result


def _accept(job: TwinJob, result: TwinJobResult | str, tasks: _TwinJobTracker) -> TwinResults:
    """Store a result's screenshot, and add what the attempts on lost workers have shown."""
    lost, workers = tasks.statuses[job.name].lost, [*tasks.attempts[job.name].values()]
    earlier = f"an interrupted twin had confirmed that {'; '.join(lost)}"
    if isinstance(result, str):
        return no_twin(job.name, f"{result}; {earlier}" if lost else result, started=bool(workers))
    twins = result.twins
    try:
        for file, image in result.screenshots.items():
            private_directory(job.records)
            write_private(job.records / file.name, image)
    except OSError:  # the console's text is in the finding
        twins.screenshots.clear()
    twins.document["twins"][job.name]["workers"] = workers
    if lost and not result.status.lost:
        doubt = no_twin(job.name, f"{earlier}, but its retry did not", started=True).findings
        passed = {it.key for it in doubt}
        kept = (it for it in twins.findings if it.verdict != Verdict.PASS or it.key not in passed)
        twins = replace(twins, findings=(*kept, *doubt))
    return twins


class _TwinJobTracker:
    """Submits jobs and follows them.

    Attributes:
        statuses: The latest status of each host's twin, with the losses of all attempts.
        attempts: For each host, the address of the worker of each attempt to boot it.
    """

    def __init__(self, client: Client, label: str, names: Sequence[str]) -> None:
        assert client.scheduler is not None  # the client resets it when the connection is lost
        self._client, self._scheduler, self._label = client, client.scheduler, label
        self.statuses = {name: TwinStatus(name) for name in names}
        self.attempts: dict[str, dict[str, str]] = {name: {} for name in names}
        self._running: set[str] = set()
        self._heard_at = time.monotonic()
        client.subscribe_topic(TOPIC, self._receive)

    def _receive(self, event: tuple[float, Mapping[str, Any]]) -> None:
        message = event[1]
        if message["task"] in self._running:
            status, self._heard_at = TwinStatus(**message["status"]), time.monotonic()
            attempts = self.attempts[status.name]
            attempts[message["attempt"]] = message["worker"]
            retry = f", attempt {len(attempts)}" * (len(attempts) > 1)
            self._update(replace(status, stage=f"{status.stage} (on {message['worker']}{retry})"))

    def _update(self, status: TwinStatus) -> None:
        lost = dict.fromkeys([*self.statuses[status.name].lost, *status.lost])
        self.statuses[status.name] = replace(status, lost=[*lost])

    def finish(self, name: str, status: TwinStatus | None) -> None:
        """Show that a twin has ended, with its last status if it has one."""
        self._update(replace(status or self.statuses[name], stage="done"))

    def _workers(self) -> list[Mapping[str, float]]:
        """Return the resources of each worker of the site. Raises ``Unproven``."""
        try:
            info = self._client.sync(
                self._scheduler.identity, n_workers=-1, callback_timeout=4 * CONNECT_S
            )
        except OSError, RuntimeError, CancelledError:
            raise Unproven("the connection to the Dask scheduler was lost") from None
        declared = (it["resources"] for it in info["workers"].values())
        return [it for it in declared if it.get(self._label)]

    def largest_mib(self) -> int:
        """Return the most memory that a worker of the site declares, or 0."""
        return int(max((it.get(MEMORY, 0) for it in self._workers()), default=0)) >> 20

    def run[T](
        self, function: Callable[[TwinJob, Report], T], jobs: Sequence[TwinJob]
    ) -> Iterator[tuple[str, T | str]]:
        """Yield each host's result as it arrives, or the reason why there is none."""
        futures: dict[str, Future[T | str]] = {}
        needs = {job.name: self._needs(job) for job in jobs}
        for job in jobs:
            key = f"{function.__name__}-{job.name}-{uuid4().hex}"
            self._running.add(key)
            task = partial(_run_in_child, function, job)
            futures[job.name] = self._client.submit(task, key=key, resources=needs[job.name])
        self._heard_at = time.monotonic()
        fitted_at = dict.fromkeys(futures, self._heard_at)
        while futures:
            time.sleep(POLL_S)
            for name, future in [*futures.items()]:
                if (result := _result_of(future)) is not None:
                    self._heard_at = time.monotonic()
                else:
                    result = self._reason_to_give_up(needs[name], fitted_at, name)
                if result is not None:
                    self._running.discard(str(future.key))
                    futures.pop(name).release()
                    yield name, result

    def _needs(self, job: TwinJob) -> dict[str, int]:
        return {self._label: 1, **({MEMORY: job.memory_mib << 20} if job.memory_mib else {})}

    def _reason_to_give_up(
        self, needs: Mapping[str, int], fitted_at: dict[str, float], name: str
    ) -> str | None:
        try:
            workers = self._workers()
        except Unproven as error:
            return str(error)
        now = time.monotonic()
        if any(all(it.get(key, 0) >= size for key, size in needs.items()) for it in workers):
            fitted_at[name] = now
        elif now - fitted_at[name] > REPLACEMENT_S:
            resources = " ".join(f"{key}={size}" for key, size in needs.items())
            return f"no Dask worker is left for it; start one with --resources '{resources}'"
        if now - self._heard_at > SILENCE_S:
            return f"no Dask worker reported any progress for {SILENCE_S:.0f} s"
        return None


def _result_of[T](future: Future[T | str]) -> T | str | None:
    """Return a task's result, the reason why it has none, or ``None`` while it is pending."""
    try:
        # Even a finished task can time out, because Dask repeats it if its worker is lost.
        return future.result(timeout=CONNECT_S) if future.done() else None
    except TimeoutError:
        return None
    except KilledWorker:
        return "every Dask worker that started it was lost"
    except CancelledError:
        return "the connection to the Dask scheduler was lost"
    except Exception as error:
        return f"a Dask worker failed ({error}); it needs this version of blackstart"


def _run_in_child[T](function: Callable[[TwinJob, Report], T], job: TwinJob) -> T | str:
    """Run a job in a process of its own, and relay its status; runs on a worker."""
    here, (ours, theirs) = get_worker(), Pipe()
    key = here.get_current_task()
    source = {"task": key, "attempt": uuid4().hex, "worker": here.address}
    with theirs:
        process = subprocess.Popen(
            module_command(worker.__name__, str(theirs.fileno())),
            stdin=subprocess.DEVNULL,
            pass_fds=[theirs.fileno()],
            start_new_session=True,  # Ctrl-C must stop the worker first, so that Dask retries
        )
    with process, ours:
        try:
            with suppress(EOFError, ConnectionError):
                ours.send((function, job))
                while _is_wanted(here, key):
                    if ours.poll(POLL_S):
                        message: T | str | TwinStatus = ours.recv()
                        if not isinstance(message, TwinStatus):
                            return message
                        here.log_event(TOPIC, source | {"status": asdict(message)})
                raise Reschedule
        finally:
            process.kill()
    return f"its process on the Dask worker {here.address} has ended; see that worker's log"


def _is_wanted(here: Any, key: object) -> bool:
    """Return whether the worker keeps running, and a client still waits for the task."""
    task = here.state.tasks.get(key)
    return here.status.name in ("running", "paused") and bool(task) and task.state != "cancelled"
