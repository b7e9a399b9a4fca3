"""Read the state of a restored copy, and compare it with its original or its earlier state."""

import math
import re
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from blackstart.copies.rehearsal.backup_losses import RestoredStateEvaluator
from blackstart.copies.rehearsal.copy_facts import RestoredGuestDiff
from blackstart.copies.rehearsal.copy_options import DISKS
from blackstart.copies.rehearsal.copy_shell import RestoredGuestShell
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.linux import resolvers
from blackstart.observe.hoststate.changes import RecoveryPendingReason, join_first_names
from blackstart.observe.hoststate.changes_builder import rules_for
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment, assess
from blackstart.observe.hoststate.losses.logs import read_logs
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import NEEDS_NETWORK, RUNNING, HostStateReader
from blackstart.observe.hoststate.waiting.wait_policy import (
    PollAgainDecision,
    RecoverySample,
    RecoveryWaitPolicy,
    StopPollingDecision,
    next_step,
)
from blackstart.observe.hoststate.waiting.waiter import LOGIN, sample_of

_NEIGHBOURS = " ".join(["cat /proc/net/arp", *resolvers.FILES])


def assess_copy(
    site: SiteDrivers, guest: str, before: HostState, after: HostState, *, older: bool
) -> RecoveryAssessment:
    """Compare the state of a guest's copy with another; ``older`` if that is the original's."""
    rules = rules_for(site.inventory, guest)
    # The copy's journal has no shutdown of the original.
    rules = replace(rules, isolated=True, older=older, omit=rules.omit | {*["killed"] * older})
    today = datetime.fromtimestamp(site.clock.wall(), UTC).date()
    return assess(guest, before, after, rules, tolerate=site.inventory.tolerate, today=today)


def unanswered_neighbours(text: str, original: HostState) -> list[str]:
    """Return the machines on its LAN that a copy tried to reach, except routers and resolvers.

    ``text`` has the copy's ARP table, in which flags of zero mean no reply, and its resolv.conf.
    """
    routes = original.routes.value or {}
    routers = re.findall(r"via\s+(\S+)", "\n".join(routes))
    usual = {*routers, *resolvers.parse_servers(text.splitlines())}
    silent = re.findall(r"(?m)^([\d.]+)\s+0x\w+\s+0x0\s.*\s(\S+)$", text)
    return [address for address, nic in silent if address not in usual and nic in routes.values()]


class RestoredGuestComparer:
    """Compares one copy with its original, until it has lost nothing or its time is up."""

    def __init__(self, site: SiteDrivers, shell: RestoredGuestShell) -> None:
        self._site, self._shell, self._guest = site, shell, shell.copy.point.guest
        self._reader = HostStateReader(
            shell.guest_runner, self._guest, site.inventory.compare, RUNNING - NEEDS_NETWORK
        )
        inventory = site.inventory
        deadline = site.clock.monotonic() + inventory.guests[self._guest].budget
        self._policy = RecoveryWaitPolicy(deadline, inventory.hold, inventory.settle)
        self._samples: list[RecoverySample] = []
        self._step: PollAgainDecision | StopPollingDecision = PollAgainDecision(-math.inf, deadline)
        self._original: HostState | None = None
        self.result = RestoredGuestDiff(unproven=("the copy was not compared with the original",))

    @property
    def is_done(self) -> bool:
        """Return whether ``result`` is the last one."""
        return isinstance(self._step, StopPollingDecision)

    def poll(self, limitation: str) -> None:
        """Read the copy if that is due, and update ``result``.

        See ``RestoredStateEvaluator.limitation``.
        """
        clock = self._site.clock
        if isinstance(self._step, StopPollingDecision) or clock.monotonic() < self._step.at:
            return
        try:
            self._original = self._original or self._read_original()
        except DriverError as error:
            why = str(error).removeprefix(f"{self._guest}: ")
            self.result = RestoredGuestDiff(
                summary=f"its answers and data were not compared: {why}"
            )
            self._step = StopPollingDecision()
            return
        began, retries = clock.monotonic(), self._step.retries
        try:
            state = self._reader.read(self._original, last=retries)
            sample = self._compare(self._original, state, limitation)
        except DriverError as error:
            unproven = (f"could not read the copy's state: {error}",)
            self.result = RestoredGuestDiff(failed=self.result.failed, unproven=unproven)
            state, sample = (
                None,
                RecoverySample(began, began, {LOGIN: RecoveryPendingReason.UNREAD}),
            )
        self._samples.append(
            replace(sample, began=began, at=clock.monotonic(), has_retried=retries)
        )
        self._step = step = next_step(self._samples, self._policy)
        if isinstance(step, StopPollingDecision) and step.restarting and state is not None:
            self._compare(self._original, state.with_restarting(step.restarting), limitation)

    def _read_original(self) -> HostState:
        """Return the original's state, which the drill has usually read already."""
        readers = {**(self._site.state_readers or {}), **(self._site.guest_readers or {})}
        if (reader := readers.get(self._guest)) is None:
            raise DriverError("the original is declared with `running: false`")
        state: HostState = reader.latest_baseline or reader.read_baseline()
        # The files that were edited since the original booted do not explain an older backup.
        return state.model_copy(update={"edited": HostState().edited})

    def _compare(self, original: HostState, state: HostState, limitation: str) -> RecoverySample:
        """Update ``result``, and return what is still awaited, without the times of the read."""
        copy = self._shell.copy
        result = assess_copy(self._site, self._guest, original, state, older=True)
        if not all(it.is_pending for it in result.losses):
            logs = read_logs(self._reader.runner, self._guest, result.owners, original)
            result = result.with_logs(logs)
            limitation = limitation or self._describe_missing_neighbours(original)
        judge = RestoredStateEvaluator(
            original,
            state,
            age_s=(original.taken_at or self._site.clock.wall()) - copy.point.made_at,
            missing_disks=tuple(
                filter(re.compile(DISKS[copy.tool]).fullmatch, copy.point.left_out)
            ),
            limitation=limitation,
        )
        self.result = judge.judge(result, self._site.inventory.compare)
        return replace(
            sample_of(result, 0.0, 0.0, has_retried=False), problems=judge.awaited(result)
        )

    def _describe_missing_neighbours(self, original: HostState) -> str:
        with suppress(DriverError):
            if silent := unanswered_neighbours(self._shell.run(_NEIGHBOURS).stdout, original):
                return f"the copy tried to reach {join_first_names(silent)}, which was not restored"
        return ""
