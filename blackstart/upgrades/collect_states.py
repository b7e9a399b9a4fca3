"""Read the state and the rollback options of every host, before or after an upgrade."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Any

from blackstart.drivers import sections
from blackstart.drivers.base import Site
from blackstart.drivers.bounded import gather
from blackstart.errors import DriverError
from blackstart.hoststate.logs import read_logs
from blackstart.hoststate.model import HostState
from blackstart.hoststate.read import EVERYTHING, READ_S, StateReader
from blackstart.hoststate.readers import guest_readers, reader_for
from blackstart.model.observed import unknown_fact
from blackstart.model.subjects import AT_ONCE, host_batch_count, hosts_with_login
from blackstart.upgrades import read_rollback
from blackstart.upgrades.comparison import assess_upgrade
from blackstart.upgrades.rollback import HostReading

WAY_BACK_S = sections.max_duration_s(read_rollback.SECTIONS) + sections.LOGIN_S
CONFIRM_S = 10.0
"""The pause before a host that has lost something is read again."""
HOST_S = 2 * (READ_S + sections.LOGIN_S) + CONFIRM_S + WAY_BACK_S
"""The timeout for reading one host."""


def read_hosts(site: Site, saved: Mapping[str, HostState] | None = None) -> dict[str, HostReading]:
    """Read all hosts and guests in parallel; an unreachable one has only unknown facts.

    ``saved`` has the states from before the upgrade, and is ``None`` when those are to be read.
    """
    inventory = site.inventory
    readers: dict[str, StateReader] = {
        host: reader_for(inventory, site.runner, host, EVERYTHING)
        for host in hosts_with_login(inventory)
    }
    readers |= guest_readers(inventory, site.runner, EVERYTHING)
    answers = gather(
        {host: partial(_read_host, site, reader, saved) for host, reader in readers.items()},
        workers=AT_ONCE,
        timeout_s=HOST_S * host_batch_count(inventory),
    )
    return {
        host: unreadable_host_reading(answer) if isinstance(answer, DriverError) else answer
        for host, answer in answers.items()
    }


def unreadable_host_reading(why: str | Exception) -> HostReading:
    """Return a reading in which every fact is unknown for this reason."""
    unknown = unknown_fact("ssh", why)
    parts: dict[str, Any] = dict.fromkeys(EVERYTHING, unknown)
    return HostReading(state=HostState(**parts), menu=unknown, root=unknown)


def _read_host(
    site: Site, reader: StateReader, saved: Mapping[str, HostState] | None
) -> HostReading:
    logs: dict[str, list[str]] = {}
    if saved is None:
        state = reader.read_baseline()
    elif reader.host in saved:
        state, logs = _read_after_upgrade(site, reader, saved[reader.host])
    else:
        state = reader.read()
    try:
        answers = sections.run(
            reader.runner, reader.host, read_rollback.SECTIONS, timeout_s=WAY_BACK_S
        )
    except DriverError as error:
        return unreadable_host_reading(error).model_copy(update={"state": state, "logs": logs})
    menu, root = read_rollback.parse_rollback_options(answers)
    return HostReading(state=state, menu=menu, root=root, logs=logs)


def _read_after_upgrade(
    site: Site, reader: StateReader, before: HostState
) -> tuple[HostState, dict[str, list[str]]]:
    """Return a host's state, read twice if a loss may be temporary, and the logs of its losses."""
    today = datetime.fromtimestamp(site.clock.wall(), UTC).date()
    state = reader.read(before)
    result = assess_upgrade(site.inventory, reader.host, before, state, today)
    if not all(it.final for it in (*(loss.problem for loss in result.losses), *result.unread)):
        site.clock.sleep(CONFIRM_S)
        with suppress(DriverError):
            state = reader.read(before, last=True)
            result = assess_upgrade(site.inventory, reader.host, before, state, today)
    return state, read_logs(reader.runner, reader.host, result.owners, before)
