"""Read the dependencies of a site's services, for commands that read no host states otherwise."""

from collections.abc import Mapping
from functools import partial

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import READ_S
from blackstart.observe.hoststate.reading.site_readers import host_readers
from blackstart.observe.hoststate.startup.dependencies import dependencies_of
from blackstart.observe.hoststate.startup.ordering import SystemdUnitOrdering, read_ordering


def survey_states(site: SiteDrivers) -> tuple[dict[str, HostState], dict[str, str]]:
    """Return the hosts' states, and for each host whose connections are unknown, the reason.

    A site is read only once, and no request is sent to its services.
    """
    if site.state_readers and not site.surveyed_states:
        passive = site.inventory.compare.model_copy(update={"requests": False, "subjects": {}})
        inventory = site.inventory.model_copy(update={"compare": passive})
        readers = host_readers(inventory, site.runner, enters_declared=True)

        def read(host: str) -> HostState:
            if host in site.greetings:  # it raises at once for a host that is known to be down
                site.greetings[host]()
            return readers[host].read()

        reads = {host: partial(read, host) for host in readers}
        site.surveyed_states.update(gather(reads, workers=AT_ONCE, timeout_s=_timeout_s(site)))
    states, errors = {}, {}
    for host, result in site.surveyed_states.items():
        if isinstance(result, DriverError):
            errors[host] = str(result).removeprefix(f"{host}: ")
            continue
        states[host] = result
        if result.behaviour.error:
            errors[host] = result.behaviour.error
    return states, errors


def reuse_for_survey(site: SiteDrivers, baselines: Mapping[str, HostState]) -> None:
    """Spare a later survey its reads, if a drill's baselines have all that it would find.

    They do not if a declared guest has no login: a survey reads it as a part of its hypervisor.
    """
    hosts = {*(site.state_readers or ())}
    if hosts <= baselines.keys() and not site.guest_readers:
        site.surveyed_states.update({host: baselines[host] for host in hosts})


def survey_orderings(
    site: SiteDrivers, states: Mapping[str, HostState]
) -> dict[str, SystemdUnitOrdering]:
    """Return the ordering of each host that has dependencies, if it can be read."""
    reads = {
        host: partial(read_ordering, site.runner, host)
        for host, state in states.items()
        if dependencies_of(state)
    }
    results = gather(reads, workers=AT_ONCE, timeout_s=_timeout_s(site))
    return {
        host: result
        for host, result in results.items()
        if isinstance(result, SystemdUnitOrdering) and result.after
    }


def _timeout_s(site: SiteDrivers) -> float:
    return READ_S * host_batch_count(site.inventory)
