"""``--engine dask://HOST:PORT``: workers of a Dask cluster read the site, from inside its network.

A site's workers have the resource ``blackstart-SITE``. One alone reads everything; several share
the hosts. Dask repeats on another worker what a lost one had. Each worker resolves the inventory's
references itself: no secret is sent.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from distributed import CancelledError, Client, Future, KilledWorker, get_worker

from blackstart.collect.host.boot import HostBoots
from blackstart.collect.looking import ALL, FACTS, HOSTS, LOOK_S, READINESS, look_at_all
from blackstart.errors import DriverError, TimedOut, Unproven, Unreachable, UsageError
from blackstart.model.cause import Cause
from blackstart.model.census import Census
from blackstart.model.host_boot import HostBootFacts
from blackstart.model.inventory import Inventory
from blackstart.model.observed import unread
from blackstart.model.subjects import hosts_asked, times_as_long
from blackstart.pace import paced
from blackstart.upgrades.collect import LONGEST_S, look_at_dues
from blackstart.upgrades.pending import HostDue
from blackstart.wiring import connect

PROTOCOLS = {"dask": "tcp", "dask+tls": "tls"}
CONNECT_S = paced(15.0)
WHOLE_S = 4 * LOOK_S
"""Every snapshot in turn on one worker, and one that has to be repeated."""
START = "dask worker {scheduler} --resources {label}=1"


def look_on_workers(engine: str, inventory: Inventory) -> Mapping[str, Any]:
    """The result of ``look_at_all``, read by the site's workers.

    A part that no worker could read in time is a ``DriverError``, for each host by itself. Raises
    ``UsageError`` for an engine without a worker for this site, ``Unproven`` when there is none.
    """
    with _workers(engine, inventory) as (client, label, count):
        asked = {
            part: client.submit(_look, inventory, *part, resources={label: 1}, pure=False)
            for part in _parts(hosts_asked(inventory), count)
        }
        end = time.monotonic() + WHOLE_S
        return _whole(inventory, {part: _answer(future, end) for part, future in asked.items()})


def census_on_workers(engine: str, inventory: Inventory) -> Census:
    """Have a worker take the site's census. Raises as ``look_on_workers``."""
    with _workers(engine, inventory) as (client, label, _):
        asked = client.submit(_census, inventory, resources={label: 1}, pure=False)
        answer = _answer(asked, time.monotonic() + WHOLE_S)
    if isinstance(answer, DriverError):
        raise Unproven(f"the site could not be looked at: {answer}")
    return Census.model_validate(answer)


def _census(inventory: Inventory) -> Mapping[str, Any]:
    with unprofiled(), connect(inventory, purpose="checks") as site:
        return (site.census or Census()).model_dump()


def dues_on_workers(
    engine: str, inventory: Inventory, boots: Mapping[str, HostBootFacts]
) -> Mapping[str, HostDue]:
    """The result of ``look_at_dues``, read by the site's workers. Raises as ``look_on_workers``."""
    with _workers(engine, inventory) as (client, label, count):
        shares = [dict([*boots.items()][first::count]) for first in range(min(count, len(boots)))]
        asked = [
            client.submit(partial(_dues, inventory, share), resources={label: 1}, pure=False)
            for share in shares
        ]
        bound_s = 2 * LONGEST_S * times_as_long(inventory)  # one share may have to be repeated
        end = time.monotonic() + bound_s
        dues: dict[str, HostDue] = {}
        for share, future in zip(shares, asked, strict=True):
            answer = _answer(future, end, bound_s)
            if isinstance(answer, DriverError):
                answer = {host: unread(HostDue, f"ssh {host}", answer) for host in share}
            dues |= answer
        return {host: dues[host] for host in boots}


def _dues(inventory: Inventory, boots: Mapping[str, HostBootFacts]) -> Mapping[str, HostDue]:
    """One share, on a worker."""
    with unprofiled(), connect(inventory) as site:
        return look_at_dues(site.runner, boots)


@contextmanager
def _workers(engine: str, inventory: Inventory) -> Iterator[tuple[Client, str, int]]:
    """A client of the scheduler, the resource of the site's workers, and how many there are."""
    scheduler = _address(engine)
    if inventory.rack is not None:
        raise UsageError("--engine is for a site of your own: only this machine reaches the rack")
    try:
        client = Client(scheduler, timeout=CONNECT_S, set_as_default=False)
    except (OSError, TimeoutError) as error:
        away = f"the scheduler {engine} does not answer: {error}"
        remedy = "start it, or leave out --engine to read the site from here"
        raise Unproven(away, because=Cause(engine, away, remedy)) from None
    with client:
        label = f"blackstart-{inventory.site}"
        workers = client.scheduler_info(n_workers=-1)["workers"].values()
        count = sum(bool(worker["resources"].get(label)) for worker in workers)
        if not count:
            start = START.format(scheduler=scheduler, label=label)
            raise UsageError(f"{engine} has no worker for {inventory.site}; run there: {start}")
        yield client, label, count


Part = tuple[tuple[str, ...], tuple[str, ...]]
"""Which snapshots, of which hosts."""


def _parts(hosts: Sequence[str], workers: int) -> tuple[Part, ...]:
    """Everything for one worker; several share the hosts, beside the snapshots of the site."""
    if workers == 1:
        return ((ALL, tuple(hosts)),)
    shares = (tuple(hosts[first::workers]) for first in range(workers))
    return (((FACTS, READINESS), ()), *(((HOSTS,), share) for share in shares if share))


@contextmanager
def unprofiled() -> Iterator[None]:
    """Without Dask's profiler, as long as the block.

    It stops every thread of the worker a hundred times a second. A large site is read by hundreds,
    which then hardly get on.
    """
    worker = get_worker()
    profiler = worker.periodic_callbacks.get("profile")
    if profiler is None:  # the worker's owner has turned it off
        yield
        return
    worker.loop.add_callback(profiler.stop)
    try:
        yield
    finally:
        worker.loop.add_callback(profiler.start)


def _look(inventory: Inventory, only: Sequence[str], hosts: tuple[str, ...]) -> Mapping[str, Any]:
    """One part, on a worker."""
    with unprofiled(), connect(inventory) as site:
        boots = HostBoots(inventory, site.runner, reachability=site.reachability, only=hosts)
        greeted = hosts if tuple(only) == (HOSTS,) else site.greetings
        greetings = {name: ask for name, ask in site.greetings.items() if name in greeted}
        return look_at_all(replace(site, host_boots=boots, greetings=greetings), only)


def _answer(
    future: Future[Any], end: float, bound_s: float = WHOLE_S
) -> Mapping[str, Any] | DriverError:
    """The result of one part. Raises what is wrong with the worker, as ``UsageError``.

    Fetched even if it was ready: the worker that has it can be lost too, and it is read again.
    """
    try:
        found: Mapping[str, Any] = future.result(timeout=max(end - time.monotonic(), 0.1))
        return found
    except TimeoutError:
        return TimedOut(f"no worker has read it within {bound_s:.0f} s")
    except KilledWorker:
        return Unreachable("each worker that began to read it was lost")
    except CancelledError:
        return Unreachable("the scheduler was lost")
    except DriverError as error:
        return error
    except Exception as error:
        raise UsageError(
            f"a worker cannot read the site: {error}; it needs this version of blackstart, and the "
            "secrets and files that the inventory names"
        ) from error


def _whole(
    inventory: Inventory, answers: Mapping[Part, Mapping[str, Any] | DriverError]
) -> Mapping[str, Any]:
    """One result of all parts, in the order of the inventory."""
    whole: dict[str, Any] = {}
    boots: dict[str, HostBootFacts] = {}
    for (only, hosts), answer in answers.items():
        found = dict.fromkeys(only, answer) if isinstance(answer, DriverError) else answer
        seen: Mapping[str, HostBootFacts] | DriverError = found.get(HOSTS, {})
        if isinstance(seen, DriverError):
            seen = {host: unread(HostBootFacts, f"ssh {host}", seen) for host in hosts}
        boots |= seen
        whole |= found
    return {**whole, HOSTS: {host: boots[host] for host in hosts_asked(inventory)}}


def _address(engine: str) -> str:
    """The scheduler's address as Dask writes it. Raises ``UsageError``."""
    parts = urlsplit(engine)
    if parts.scheme not in PROTOCOLS or not parts.hostname or parts.path.strip("/"):
        raise UsageError(f"--engine {engine!r} is not a scheduler; write dask://HOST:PORT")
    return f"{PROTOCOLS[parts.scheme]}://{parts.netloc}"
