"""Complete the facts that the power forecast needs, if the first snapshot ran out of time."""

from collections.abc import Mapping
from functools import partial

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.sections import NOT_REACHED, ScriptSectionOutput
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.observe.collect.host.boot import DEADLINE_S, GRACE_S, SECTIONS, parse_boot_facts
from blackstart.observe.collect.host.timeouts import is_timeout, run_with_retry

NEEDED = {
    "ups_and_wake_on_lan": ("power",),
    "shutdown_durations_s": ("shutdowns",),
    "container_type": ("container",),
    "mounted": ("mounted",),
    "units": ("units",),
    "nics": ("cards",),
    "hosts_file": ("files",),
    "docker": ("docker", "definitions"),
}
"""The facts that ``power.setup`` uses, each with its sections; the most important come first."""


def reread_timed_out(
    site: SiteDrivers, hosts: Mapping[str, HostBootFacts]
) -> dict[str, HostBootFacts]:
    """Retry the host facts that the power forecast needs, where reading them timed out.

    Only the sections for those facts run again, not the whole boot script.
    """
    late = {
        host: names
        for host, facts in hosts.items()
        if (names := [it for it in NEEDED if is_timeout(getattr(facts, it).error)])
    }
    if not late:
        return dict(hosts)
    reread = gather(
        {
            host: partial(_reread_host, site, host, hosts[host], names)
            for host, names in late.items()
        },
        workers=AT_ONCE,
        timeout_s=2 * DEADLINE_S * -(-len(late) // AT_ONCE) + GRACE_S,
    )
    return {**hosts, **{host: it for host, it in reread.items() if not isinstance(it, DriverError)}}


def _reread_host(
    site: SiteDrivers, host: str, facts: HostBootFacts, names: list[str]
) -> HostBootFacts:
    by_name = {it.name: it for it in SECTIONS}
    # `container` also shows whether the login is root, which explains other errors.
    wanted = dict.fromkeys(["container", *(it for name in names for it in NEEDED[name])])
    sections = [by_name[it] for it in wanted]
    answers = run_with_retry(site.runner, host, sections, timeout_s=DEADLINE_S)
    fresh = parse_boot_facts(
        host, {**dict.fromkeys(by_name, ScriptSectionOutput(error=NOT_REACHED)), **answers}
    )
    return facts.model_copy(update={name: getattr(fresh, name) for name in names})
