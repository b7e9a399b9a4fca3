"""Hold the lease on a site's machines for one drill, so that no other controller starts one."""

import math
import os
import threading
import time
import uuid
from collections.abc import Iterable, Iterator
from functools import cached_property

from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.safety.guards.consent import NoOpenFaultsGuard, describe_open_faults
from blackstart.drills.safety.host_lease import (
    SHORT_TIMEOUT_S,
    HostLeaseClient,
    HostLeaseStatus,
    consenting_hosts,
    describe_holder,
    hosts_to_read,
)
from blackstart.drills.safety.journal_steps import GuardAnswer
from blackstart.drills.safety.options import DrillOptions, ProgressMessage, ProgressMessageKind
from blackstart.drills.safety.site_lock import controller_id, format_holder
from blackstart.drills.safety.state_directory import user_at_host
from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.errors import Refusal
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.values.text import join_first
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command

GUARD = "lease"
MAX_TTL_S = paced(60.0)
RENEWALS_PER_TTL = 3
MAX_NAMES = 5


class SiteLease:
    """One drill's lease on the machines that consent to a fault. The caller holds the site lock.

    A plan or an unarmed drill only reads the lease. Simulations and twins have none. Each machine
    is renewed by a separate thread, so a hung one delays neither the drill nor the other renewals.
    """

    def __init__(self, site: SiteDrivers, options: DrillOptions, log: DrillLogWriter) -> None:
        self._site = site
        self._options = options
        self._log = log
        self._renewal_runner = None if site.twin else site.background_runner
        self._may_write = not options.plan_only and options.armed == site.inventory.site
        self._ttl_s = math.ceil(min(site.inventory.dead_man, MAX_TTL_S))
        self._token = uuid.uuid4().hex
        self._began_at = site.clock.wall()
        self._readable: list[str] = []
        self._writable: list[str] = []
        self._statuses: dict[str, HostLeaseStatus] = {}
        self._renewers: dict[str, tuple[threading.Thread, threading.Event]] = {}
        self._is_released = False

    @cached_property
    def _client(self) -> HostLeaseClient:
        controller = controller_id(self._site.inventory.site, self._options.leases)
        return HostLeaseClient(self._site.runner, controller)

    @cached_property
    def _content(self) -> dict[str, str]:
        holder = format_holder(user_at_host(), os.getpid(), self._began_at, self._options.scenario)
        return {"TTL": str(self._ttl_s), "TOKEN": self._token, "HOLDER": holder}

    def acquire(self) -> None:
        """Take the lease or raise ``Refusal``. Call ``close`` afterwards in either case."""
        if self._renewal_runner is None:
            return
        consenting = consenting_hosts(self._site.inventory, self._began_at)
        self._readable = hosts_to_read(self._site.inventory)
        if self._may_write:
            self._writable = [host for host in consenting if host in self._readable]
        # The first machine decides a race. Otherwise each drill could win some, and both give up.
        for batch in (self._writable[:1], self._writable[1:]):
            for host in batch:
                self._start_renewer(host, self._renewal_runner)
            self._check(self._client.run_all(batch, "acquire", **self._content))
        self._check_read_only_hosts()
        self._report(consenting)

    def confirm(self) -> None:
        """Renew the lease just before the fault. Raises ``Refusal`` if it was lost or halted."""
        if self._renewal_runner is not None:
            self._check(self._client.run_all(self._writable, "acquire", **self._content))
            self._check_read_only_hosts()

    def renew_soon(self, hosts: Iterable[str]) -> None:
        """Write the lease again on machines whose boot has erased it, without waiting for that."""
        for host in self._renewers.keys() & hosts:
            _, wakeup = self._renewers[host]
            wakeup.set()

    def abort_if_halted_or_lost(self) -> DrillAborted | None:
        """Return the error that ends the drill, judging by the latest renewals."""
        site = self._site.inventory.site
        statuses = self._statuses.copy()
        for status in statuses.values():
            if status.halt:
                return DrillAborted(EngineVerdictReason.HALTED, site, status.halt)
        # A drill that has taken a freshly booted machine is still refused by any of the others.
        holder = describe_holder(statuses)
        if holder and not any(status.acquired for status in statuses.values()):
            reason = f"another drill has started: {holder}"
            return DrillAborted(EngineVerdictReason.LEASE_LOST, site, reason)
        return None

    def close(self) -> None:
        """Remove the lease, waiting briefly for the machines that respond. The others expire."""
        self._is_released = True
        self.renew_soon(self._renewers)
        deadline = time.monotonic() + SHORT_TIMEOUT_S
        for host, (thread, _) in self._renewers.items():
            if host not in self._statuses or self._statuses[host].responded:
                thread.join(max(deadline - time.monotonic(), 0))

    def _start_renewer(self, host: str, runner: CommandRunner) -> None:
        client = HostLeaseClient(runner, self._client.controller)
        wakeup = threading.Event()

        def renew_until_released() -> None:
            while True:
                if wakeup.wait(self._ttl_s / RENEWALS_PER_TTL):
                    wakeup.clear()
                    if not self._is_released:
                        runner.forget(host)  # the connection is from before the boot
                if self._is_released:
                    break
                self._statuses[host] = client.run(host, "acquire", **self._content)
            # Releasing in this thread ensures that no renewal follows.
            self._client.run(host, "release", TOKEN=self._token)

        thread = threading.Thread(target=renew_until_released, name=f"lease-{host}", daemon=True)
        thread.start()
        self._renewers[host] = (thread, wakeup)

    def _check_read_only_hosts(self) -> None:
        hosts = [host for host in self._readable if host not in self._writable]
        self._check(self._client.run_all(hosts))

    def _check(self, statuses: dict[str, HostLeaseStatus]) -> None:
        """Store the machines' responses, and raise ``Refusal`` if one forbids the drill."""
        self._statuses.update(statuses)
        refusals = dict(self._refusals(statuses))
        for guard, refusal in refusals.items():
            GuardAnswer(guard=guard, refusal=refusal, waived=None, because="").write_to(self._log)
        if refusals:
            raise Refusal([f"{guard}: {refusal}" for guard, refusal in refusals.items()])

    def _refusals(self, statuses: dict[str, HostLeaseStatus]) -> Iterator[tuple[str, str]]:
        timers = [f"{host} ({status.timer})" for host, status in statuses.items() if status.timer]
        if holder := describe_holder(statuses):
            halt = blackstart_command("halt")
            wait = "wait for that run to finish (a killed run's lease expires by itself)"
            yield GUARD, f"{holder}; {wait}, or stop it: {halt}"
        elif timers and "leftovers" not in self._options.waive:
            if open_faults := describe_open_faults(self._site, self._options):
                yield NoOpenFaultsGuard.name, open_faults
            refusal = (
                f"another drill left a dead-man timer on {', '.join(timers)}; wait until it has "
                "undone the fault, or on the machine that ran that drill, run: "
                f"{blackstart_command('recover')}"
            )
            yield "leftovers", refusal
        for status in statuses.values():
            if status.halt:
                resume = blackstart_command("resume")
                yield "not-halted", f"{status.halt}; to allow drills again, run: {resume}"

    def _report(self, consenting: list[str]) -> None:
        """Journal and display where the lease is, and which machines cannot hold it."""
        gaps = {}
        for host in consenting:
            status = self._statuses.get(host)
            if status is None:
                gaps[host] = "no ssh login"
            elif not (status.acquired if self._may_write else status.responded):
                gaps[host] = status.error
        covered = [host for host in consenting if host not in gaps]
        names = join_first(covered, MAX_NAMES)
        because = f"held on {names}" if self._may_write else f"no other drill is running on {names}"
        if not covered:
            because = "no machine with a login and a consent was read"
        if gaps:
            details = join_first((f"{host} ({error})" for host, error in gaps.items()), MAX_NAMES)
            gap = f"a drill from another computer may go unnoticed on {details}"
            because += f"; {gap}"
            # A guest without a login is normal, and needs no warning while others hold the lease.
            if not covered or gaps.keys() & self._readable:
                self._log.notice(f"{GUARD}: {gap}")
        GuardAnswer(guard=GUARD, refusal=None, waived=None, because=because).write_to(self._log)
        text = f"{GUARD}: {because}" if gaps else f"{GUARD}: passed: {because}"
        self._log.note(ProgressMessage(text, ProgressMessageKind.GUARD_PASSED, guard=GUARD))
