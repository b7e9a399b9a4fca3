"""Wait for the APIs that start later than everything that the comparison of a host awaits."""

from collections.abc import Callable, Collection, Mapping
from datetime import UTC, datetime
from functools import partial

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.ssh.refusals import LoginRefused
from blackstart.drivers.time import Deadline, poll_until
from blackstart.drivers.timeouts import gather
from blackstart.errors import TimedOut, Unreachable, Untrusted
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.durations import format_time_left
from blackstart.observe.hoststate.reading.host_reader import READ_S
from blackstart.observe.hoststate.waiting.waiter import boot_budget_s
from blackstart.pace import paced
from blackstart.verify.verification.current_boot import CurrentBoot, read_boot
from blackstart.verify.verification.observation import HostObservationRequest
from blackstart.verify.verification.reboots import startup_s

POLL_S = 3.0
REQUEST_S = paced(25.0)


def find_new_boots(site: SiteDrivers, request: HostObservationRequest) -> dict[str, CurrentBoot]:
    """Return the boots that no run has judged yet, and those that ``--after`` asks about."""

    def read(host: str) -> CurrentBoot:
        if host in site.greetings:  # it raises at once for a host that is known to be down
            site.greetings[host]()
        return read_boot(site.runner, host)

    records = request.memories
    reads = {host: partial(read, host) for host in records if records[host].at}
    boots = gather(reads, workers=AT_ONCE, timeout_s=READ_S * host_batch_count(site.inventory))
    return {
        host: boot
        for host, boot in boots.items()
        if isinstance(boot, CurrentBoot)
        if host in request.awaited or records[host].in_boot(boot.id).is_starting
    }


def api_timeout_s(
    inventory: Inventory, request: HostObservationRequest, boots: Mapping[str, CurrentBoot]
) -> float:
    """Return how much longer an API may take to start, on a rebooted host or in its guests."""
    now = datetime.now(UTC)
    remaining_s = [0.0]
    for host, boot in boots.items():
        limit_s = max(boot_budget_s(inventory, name) for name in (host, *inventory.guests_of(host)))
        if not request.awaited:
            limit_s = min(limit_s, startup_s(is_unattended=request.is_unattended))
        remaining_s.append(limit_s - (now - boot.at).total_seconds())
    return max(remaining_s)


def wait_for_apis(
    site: SiteDrivers, hosts: Collection[str], timeout_s: float, report: Callable[[str], None]
) -> None:
    """Wait until every API responds. The checks report one that does not.

    A request that an API rejects is not repeated, because that could earn a ban.
    """
    pending = dict(site.api_tests(hosts))
    deadline = Deadline.after(site.clock, timeout_s)

    def poll() -> bool:
        results = gather(dict(pending), workers=AT_ONCE, timeout_s=REQUEST_S)
        for name, result in results.items():
            if not _may_be_starting(result):
                del pending[name]
        if pending:
            time_left = format_time_left(deadline.remaining_s())
            report(f"waiting for {', '.join(pending)} to respond ({time_left})")
        return not pending

    if timeout_s > 0:
        poll_until(deadline, poll, bool, poll_s=POLL_S)


def _may_be_starting(result: object) -> bool:
    is_refusal = isinstance(result, LoginRefused | Untrusted)
    return isinstance(result, Unreachable | TimedOut) and not is_refusal
