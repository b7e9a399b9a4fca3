"""Read what is going on at a site just before an operation: tasks, work on hosts, and the UPS."""

from collections.abc import Callable, Collection
from functools import partial
from typing import Any

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather_with_fallbacks
from blackstart.model.hosts.ups_status import ups_queries
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count
from blackstart.model.snapshots.precondition_facts import SiteActivity
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.observe.collect.maintenance import TIMEOUT_S

BATCH_TIMEOUT_S = 2 * TIMEOUT_S
_NOT_READ: Observed[Any] = Observed(source="api", value=())


def read_activity(site: SiteDrivers, hosts: Collection[str], *, with_tasks: bool) -> SiteActivity:
    """Read the work on these hosts, each declared UPS, and optionally the cluster's tasks."""
    calls: dict[tuple[str, str], Callable[[], Observed[Any]]] = {}
    if with_tasks:
        calls["api", ""] = site.cluster.tasks_of_online_nodes
    for label, query in ups_queries(site.inventory).items():
        calls["ups", label] = partial(site.circumstances.ups_status, *query)
    for host in hosts:
        calls["ssh", host] = partial(site.circumstances.lasting_work, host, site.clock)
    results = gather_with_fallbacks(
        {key: (call, partial(unknown_fact, " ".join(key).strip())) for key, call in calls.items()},
        workers=AT_ONCE,
        timeout_s=BATCH_TIMEOUT_S * host_batch_count(site.inventory),
    )
    return SiteActivity(
        tasks=results.get(("api", ""), _NOT_READ),
        work={name: result for (kind, name), result in results.items() if kind == "ssh"},
        ups={name: result for (kind, name), result in results.items() if kind == "ups"},
    )
