"""Read the system state and rollback options of every host, before or after an upgrade."""

from __future__ import annotations

from functools import partial

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner, Site
from blackstart.drivers.bounded import gather
from blackstart.errors import DriverError
from blackstart.hoststate.read import STATE_S, run_state_script, unreadable_state
from blackstart.model.observed import unknown_fact
from blackstart.model.subjects import AT_ONCE, host_batch_count, hosts_with_login
from blackstart.upgrades import read_rollback
from blackstart.upgrades.rollback import HostReading

WAY_BACK_S = sections.max_duration_s(read_rollback.SECTIONS) + sections.LOGIN_S
HOST_S = STATE_S + sections.LOGIN_S + WAY_BACK_S
"""The timeout for reading one host."""


def read_hosts(site: Site) -> dict[str, HostReading]:
    """Read all hosts with a login in parallel; an unreachable host has only unknown facts."""
    answers = gather(
        {host: partial(_read_host, site.runner, host) for host in hosts_with_login(site.inventory)},
        workers=AT_ONCE,
        timeout_s=HOST_S * host_batch_count(site.inventory),
    )
    return {
        host: unreadable_host_reading(answer) if isinstance(answer, DriverError) else answer
        for host, answer in answers.items()
    }


def unreadable_host_reading(why: str | Exception) -> HostReading:
    """Return a reading in which every fact is unknown for this reason."""
    return HostReading(
        state=unreadable_state(why),
        menu=unknown_fact("ssh", why),
        root=unknown_fact("ssh", why),
    )


def _read_host(runner: CommandRunner, host: str) -> HostReading:
    state = run_state_script(runner, host)
    try:
        answers = sections.run(runner, host, read_rollback.SECTIONS, timeout_s=WAY_BACK_S)
    except DriverError as error:
        return unreadable_host_reading(error).model_copy(update={"state": state})
    menu, root = read_rollback.parse_rollback_options(answers)
    return HostReading(state=state, menu=menu, root=root)
