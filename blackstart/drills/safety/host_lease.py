"""Read and change the lease and halt files in ``/run`` of a site's machines.

The site lock covers one controller: a computer with its state directory. These files let separate
controllers see each other. A lease expires by the host's uptime, which no clock fault changes.
"""

import math
import shlex
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ShellScriptFile
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.hypervisors.guest_access import consenting_containers
from blackstart.model.outages.subjects import AT_ONCE, hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.printable import printable
from blackstart.pace import paced
from blackstart.runtime.redaction import mask
lazy from blackstart.drills.safety.deadman import RUNTIME_UNITS, UNITS
lazy from blackstart.model.faults.deadman import UNIT_PREFIX

TIMEOUT_S = paced(15.0)
SHORT_TIMEOUT_S = paced(3.0)
"""The timeout for a cleanup or a notice, on which no decision depends."""
MAX_TEXT_LENGTH = 300
_SCRIPTS = ShellScriptFile(__file__)


@dataclass(frozen=True, slots=True)
class HostLeaseStatus:
    """One machine's response to a lease command. All texts are safe to print."""

    acquired: bool = False
    resumed: bool = False
    holder: str = ""
    """The drill of another controller that has an unexpired lease."""
    halt: str = ""
    """Who has halted drills, and why."""
    timer: str = ""
    """A dead-man timer that is installed, so that its fault may still be active."""
    responded: bool = True
    error: str = ""
    """Why the machine did not respond, or else the command's standard error."""


@dataclass(frozen=True, slots=True)
class HostLeaseClient:
    """Runs the operations of ``host_lease.sh`` for the controller with the given ID."""

    runner: CommandRunner
    controller: str
    timeout_s: float = TIMEOUT_S

    def run(self, host: str, operation: str = "", **values: object) -> HostLeaseStatus:
        """Run an operation on one machine atomically; without one, only read. Never raises."""
        quoted = {name: shlex.quote(_one_line(str(value))) for name, value in values.items()}
        timers = " ".join(f"{top}/{UNIT_PREFIX}*.timer" for top in (UNITS, RUNTIME_UNITS))
        script = (
            _SCRIPTS("load", CONTROLLER=shlex.quote(self.controller))
            + (_SCRIPTS(operation, **quoted) if operation else "")
            + _SCRIPTS("report", TIMERS=timers)
        )
        try:
            result = self.runner.run(host, script, timeout_s=self.timeout_s)
        except DriverError as error:
            return _no_response(str(error).removeprefix(f"{host}: "))
        lines = (line.partition(" ") for line in result.stdout.split("\n"))
        fields = {key: _one_line(text) for key, _, text in lines}
        if "end" not in fields:
            return _no_response(result.stderr or f"exit code {result.exit_code}")
        return HostLeaseStatus(
            acquired="acquired" in fields,
            resumed="resumed" in fields,
            holder=fields.get("holder", ""),
            halt=fields.get("halt", ""),
            timer=fields.get("timer", ""),
            error=_one_line(result.stderr),
        )

    def run_all(
        self, hosts: Collection[str], operation: str = "", **values: object
    ) -> dict[str, HostLeaseStatus]:
        """Run an operation on several machines in parallel."""
        results = gather(
            {host: partial(self.run, host, operation, **values) for host in hosts},
            workers=AT_ONCE,
            timeout_s=self.timeout_s * math.ceil(len(hosts) / AT_ONCE),
        )
        return {
            host: _no_response(str(result)) if isinstance(result, DriverError) else result
            for host, result in results.items()
        }


def _no_response(error: str) -> HostLeaseStatus:
    return HostLeaseStatus(responded=False, error=_one_line(error))


def _one_line(text: str) -> str:
    return printable(" ".join(mask(text).split())[:MAX_TEXT_LENGTH])


def consenting_hosts(inventory: Inventory, now: float) -> list[str]:
    """Return the machines with an unexpired consent, in the same order on every controller."""
    today = datetime.fromtimestamp(now, UTC).date()
    addresses = {
        name: str((inventory.nodes.get(name) or inventory.guests[name]).address)
        for name in (*inventory.nodes, *inventory.guests)
        if any(today <= consent.until for consent in inventory.may_break(name).values())
    }
    return sorted(addresses, key=addresses.__getitem__)


def hosts_to_read(inventory: Inventory) -> list[str]:
    """Return the machines that may have a lease or a dead-man timer.

    This includes every node: it runs the timers for its guests, and another controller's inventory
    may have other consents.
    """
    hosts = (*hosts_with_login(inventory), *consenting_containers(inventory))
    return [host for host in hosts if host in inventory.nodes or inventory.may_break(host)]


def describe_holder(statuses: Mapping[str, HostLeaseStatus]) -> str:
    """Name another controller's drill and a machine with its lease, or return an empty string."""
    for host, status in statuses.items():
        if status.holder:
            return f"{host} is locked by {status.holder}"
    return ""


def running_drill_notice(runner: CommandRunner, inventory: Inventory, now: float) -> str:
    """Return a warning for ``verify`` if any controller's drill has the lease. Only reads."""
    readable = hosts_to_read(inventory)
    hosts = [host for host in consenting_hosts(inventory, now) if host in readable]
    holder = describe_holder(HostLeaseClient(runner, "", SHORT_TIMEOUT_S).run_all(hosts))
    return f"{holder}; the results may show that drill's fault" if holder else ""
