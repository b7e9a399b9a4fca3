"""``--engine dask://HOST:PORT``: reads the site from Dask workers inside its network.

The workers of a site have the resource ``blackstart-SITE``. A single worker reads everything, and
several split the hosts. If a worker is lost, Dask repeats its tasks on another. Each worker
resolves the inventory's references itself, so no secret is sent.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from distributed import CancelledError, Client, Future, KilledWorker, get_worker

from blackstart.connect.wiring import connect
from blackstart.errors import DriverError, TimedOut, Unproven, Unreachable, UsageError
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.outages.subjects import host_batch_count, hosts_with_ssh_login
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.census import UndeclaredSiteWorkloads
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import MachineClusterReport
from blackstart.model.snapshots.precondition_facts import SiteActivity
from blackstart.model.values.observed import unknown_record
from blackstart.observe.clusters.read import ClusterReportReader, longest_read_s
from blackstart.observe.collect.activity import BATCH_TIMEOUT_S, read_activity
from blackstart.observe.collect.host.boot import HostBootFactsCollector
from blackstart.observe.collect.snapshots import (
    ALL,
    FACTS,
    HOSTS,
    LOOK_S,
    READINESS,
    take_snapshots,
)
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import READ_S
from blackstart.observe.hoststate.reading.site_readers import host_readers
from blackstart.pace import paced
from blackstart.predict.upgrades.collect import LONGEST_S, read_pending_upgrades
from blackstart.predict.upgrades.pending import PendingUpgrade
from blackstart.verify.verification.observe import read_states

PROTOCOLS = {"dask": "tcp", "dask+tls": "tls"}
CONNECT_S = paced(15.0)
WHOLE_S = 4 * LOOK_S
"""The total timeout: enough for every snapshot in sequence on one worker, plus one retry."""
START = "dask worker {scheduler} --resources {label}=1"


def read_site_on_workers(engine: str, inventory: Inventory) -> Mapping[str, Any]:
    """Run ``take_snapshots`` on the site's workers, and return the merged snapshots.

    A part that no worker could read in time becomes a ``DriverError``, separately for each host.
    Raises ``UsageError`` if the site has no worker, and ``Unproven`` if the scheduler does not
    respond.
    """
    with connect_scheduler(engine, inventory) as (client, label, count):
        asked = {
            part: client.submit(_take_snapshots, inventory, *part, resources={label: 1}, pure=False)
            for part in _split_tasks(hosts_with_ssh_login(inventory), count)
        }
        end = time.monotonic() + WHOLE_S
        return _merge_results(
            inventory, {part: _await_task(future, end) for part, future in asked.items()}
        )


def _read_on_one_worker(
    engine: str,
    inventory: Inventory,
    what: str,
    read: Callable[[], Mapping[str, Any]],
    timeout_s: float,
) -> Mapping[str, Any]:
    with connect_scheduler(engine, inventory) as (client, label, _):
        future = client.submit(read, resources={label: 1}, pure=False)
        result = _await_task(future, time.monotonic() + timeout_s, timeout_s)
    if isinstance(result, DriverError):
        raise Unproven(f"the {what} could not be read: {result}")
    return result


def census_on_workers(engine: str, inventory: Inventory) -> UndeclaredSiteWorkloads:
    """Take the census of the site on a worker. Raises as ``read_site_on_workers``."""
    read = partial(_take_census, inventory)
    return UndeclaredSiteWorkloads.model_validate(
        _read_on_one_worker(engine, inventory, "site", read, WHOLE_S)
    )


def _take_census(inventory: Inventory) -> Mapping[str, Any]:
    with unprofiled(), connect(inventory, purpose="checks") as site:
        return (site.census or UndeclaredSiteWorkloads()).model_dump()


def read_upgrades_on_workers(
    engine: str, inventory: Inventory, boots: Mapping[str, HostBootFacts]
) -> Mapping[str, PendingUpgrade]:
    """Read each host's pending upgrades on the site's workers. Raises as
    ``read_site_on_workers``.
    """
    with connect_scheduler(engine, inventory) as (client, label, count):
        shares = [dict([*boots.items()][first::count]) for first in range(min(count, len(boots)))]
        asked = [
            client.submit(
                partial(_read_pending_upgrades, inventory, share), resources={label: 1}, pure=False
            )
            for share in shares
        ]
        bound_s = 2 * LONGEST_S * host_batch_count(inventory)  # one share may have to be repeated
        end = time.monotonic() + bound_s
        dues: dict[str, PendingUpgrade] = {}
        for share, future in zip(shares, asked, strict=True):
            answer = _await_task(future, end, bound_s)
            if isinstance(answer, DriverError):
                answer = {
                    host: unknown_record(PendingUpgrade, f"ssh {host}", answer) for host in share
                }
            dues |= answer
        return {host: dues[host] for host in boots}


def _read_pending_upgrades(
    inventory: Inventory, boots: Mapping[str, HostBootFacts]
) -> Mapping[str, PendingUpgrade]:
    """Read the pending upgrades of some hosts; runs on a worker."""
    with unprofiled(), connect(inventory) as site:
        return read_pending_upgrades(site.runner, boots)


def read_cluster_views_on_workers(
    engine: str, inventory: Inventory
) -> Mapping[str, MachineClusterReport]:
    """Read the views of the site's clusters on one worker. Raises ``Unproven`` if that fails."""
    read = partial(_read_cluster_views, inventory)
    timeout_s = 2 * longest_read_s() * host_batch_count(inventory)
    return _read_on_one_worker(engine, inventory, "clusters", read, timeout_s)


def _read_cluster_views(inventory: Inventory) -> Mapping[str, MachineClusterReport]:
    with unprofiled(), connect(inventory) as site:
        return ClusterReportReader(inventory, site.runner).survey()[0]


def read_states_on_workers(engine: str, inventory: Inventory) -> Mapping[str, HostState]:
    """Read the hosts' states on one worker, which stores none. Raises ``Unproven`` on failure."""
    read = partial(_read_states, inventory)
    timeout_s = 2 * READ_S * host_batch_count(inventory)
    return _read_on_one_worker(engine, inventory, "running services", read, timeout_s)


def _read_states(inventory: Inventory) -> Mapping[str, HostState]:
    with unprofiled(), connect(inventory) as site:
        readers = host_readers(inventory, site.runner, enters_declared=True)
        return read_states(replace(site, state_readers=readers), as_baselines=True)


def read_activity_on_workers(
    engine: str, inventory: Inventory, hosts: Sequence[str], *, with_tasks: bool
) -> SiteActivity:
    """Run ``read_activity`` on one worker. Raises ``Unproven`` if that fails."""
    read = partial(_read_activity, inventory, hosts, with_tasks=with_tasks)
    timeout_s = 2 * BATCH_TIMEOUT_S * host_batch_count(inventory)
    return SiteActivity(**_read_on_one_worker(engine, inventory, "running work", read, timeout_s))


def _read_activity(
    inventory: Inventory, hosts: Sequence[str], *, with_tasks: bool
) -> Mapping[str, Any]:
    with unprofiled(), connect(inventory) as site:
        activity = read_activity(site, hosts, with_tasks=with_tasks)
    return {"tasks": activity.tasks, "work": activity.work, "ups": activity.ups}


@contextmanager
def connect_scheduler(engine: str, inventory: Inventory) -> Iterator[tuple[Client, str, int]]:
    """Connect to the scheduler; yield the client, the site's resource name and its worker count."""
    scheduler = _scheduler_address(engine)
    if inventory.rack is not None:
        raise UsageError(
            "--engine cannot be used with the rack, which only this computer can reach"
        )
    try:
        client = Client(scheduler, timeout=CONNECT_S, set_as_default=False)
    except (OSError, TimeoutError) as error:
        away = f"the Dask scheduler {engine} does not respond: {error}"
        remedy = "start the scheduler, or leave out --engine to read the site from this computer"
        raise Unproven(away, because=FindingRootCause(engine, away, remedy)) from None
    with client:
        label = f"blackstart-{inventory.site}"
        workers = client.scheduler_info(n_workers=-1)["workers"].values()
        count = sum(bool(worker["resources"].get(label)) for worker in workers)
        if not count:
            start = START.format(scheduler=scheduler, label=label)
            raise UsageError(
                f"{engine} has no worker for the site {inventory.site}; start one there: {start}"
            )
        yield client, label, count


Part = tuple[tuple[str, ...], tuple[str, ...]]
"""One task for a worker: the names of the snapshots to take, and the hosts to read."""


def _split_tasks(hosts: Sequence[str], workers: int) -> tuple[Part, ...]:
    """Split the work into tasks: one for a single worker, else one for the APIs and one group of
    hosts per worker.
    """
    if workers == 1:
        return ((ALL, tuple(hosts)),)
    shares = (tuple(hosts[first::workers]) for first in range(workers))
    return (((FACTS, READINESS), ()), *(((HOSTS,), share) for share in shares if share))


@contextmanager
def unprofiled() -> Iterator[None]:
    """Pause Dask's profiler during the block.

    It interrupts every thread of the worker a hundred times a second, which nearly stalls the
    hundreds of threads that read a large site.
    """
    worker = get_worker()
    profiler = worker.periodic_callbacks.get("profile")
    if profiler is None:  # it is disabled in the worker's configuration
        yield
        return
    worker.loop.add_callback(profiler.stop)
    try:
        yield
    finally:
        worker.loop.add_callback(profiler.start)


def _take_snapshots(
    inventory: Inventory, only: Sequence[str], hosts: tuple[str, ...]
) -> Mapping[str, Any]:
    """Take some snapshots of some hosts; runs on a worker."""
    with unprofiled(), connect(inventory) as site:
        boots = HostBootFactsCollector(
            inventory, site.runner, reachability=site.reachability, only=hosts
        )
        greeted = hosts if tuple(only) == (HOSTS,) else site.greetings
        greetings = {name: ask for name, ask in site.greetings.items() if name in greeted}
        restricted = replace(site, host_boots=boots, greetings=greetings)
        return take_snapshots(restricted, only, for_checks=True)


def _await_task(
    future: Future[Any], end: float, bound_s: float = WHOLE_S
) -> Mapping[str, Any] | DriverError:
    """Wait for a task, and return its result or a ``DriverError``.

    Raises ``UsageError`` for a misconfigured worker. The timeout applies even to a finished task,
    because the worker that holds its result can be lost, and Dask then repeats it.
    """
    try:
        found: Mapping[str, Any] = future.result(timeout=max(end - time.monotonic(), 0.1))
        return found
    except TimeoutError:
        return TimedOut(f"no Dask worker returned a result within {bound_s:.0f} s")
    except KilledWorker:
        return Unreachable("every Dask worker that started this task was lost")
    except CancelledError:
        return Unreachable("the connection to the Dask scheduler was lost")
    except DriverError as error:
        return error
    except Exception as error:
        raise UsageError(
            f"a worker cannot read the site: {error}; it needs this version of blackstart, and the "
            "secrets and files that the inventory names"
        ) from error


def _merge_results(
    inventory: Inventory, answers: Mapping[Part, Mapping[str, Any] | DriverError]
) -> Mapping[str, Any]:
    """Merge the results of all tasks, with the hosts in the order of the inventory."""
    whole: dict[str, Any] = {}
    boots: dict[str, HostBootFacts] = {}
    for (only, hosts), answer in answers.items():
        found = dict.fromkeys(only, answer) if isinstance(answer, DriverError) else answer
        seen: Mapping[str, HostBootFacts] | DriverError = found.get(HOSTS, {})
        if isinstance(seen, DriverError):
            seen = {host: unknown_record(HostBootFacts, f"ssh {host}", seen) for host in hosts}
        boots |= seen
        whole |= found
    return {**whole, HOSTS: {host: boots[host] for host in hosts_with_ssh_login(inventory)}}


def _scheduler_address(engine: str) -> str:
    """Convert an ``--engine`` URL to Dask's address format. Raises ``UsageError``."""
    parts = urlsplit(engine)
    if parts.scheme not in PROTOCOLS or not parts.hostname or parts.path.strip("/"):
        raise UsageError(f"--engine {engine!r} is not a scheduler address; use dask://HOST:PORT")
    return f"{PROTOCOLS[parts.scheme]}://{parts.netloc}"
