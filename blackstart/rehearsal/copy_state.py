"""Read the state of a restored copy, and compare it with its original or its earlier state."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from blackstart.drivers.base import Site
from blackstart.errors import DriverError
from blackstart.hoststate.assessment import Assessment, assess
from blackstart.hoststate.changes import join_first_names
from blackstart.hoststate.comparison import rules_for
from blackstart.hoststate.logs import read_logs
from blackstart.hoststate.model import HostState
from blackstart.hoststate.read import StateReader
from blackstart.rehearsal.backup_losses import BackupJudge
from blackstart.rehearsal.copy_facts import CopyComparison
from blackstart.rehearsal.copy_options import DISKS
from blackstart.rehearsal.copy_shell import InsideCopy

POLL_S = 5.0
_NEIGHBOURS = "cat /proc/net/arp /etc/resolv.conf /run/systemd/resolve/resolv.conf"


def assess_copy(
    site: Site, guest: str, before: HostState, after: HostState, *, older: bool
) -> Assessment:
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
    usual = re.findall(r"(?:via|nameserver)\s+(\S+)", "\n".join([text, *routes]))
    silent = re.findall(r"(?m)^([\d.]+)\s+0x\w+\s+0x0\s.*\s(\S+)$", text)
    return [address for address, nic in silent if address not in usual and nic in routes.values()]


class OriginalComparison:
    """Compares one copy with its original, until it has lost nothing or its time is up."""

    def __init__(self, site: Site, shell: InsideCopy) -> None:
        self._site, self._shell, self._guest = site, shell, shell.copy.point.guest
        self._reader = StateReader(shell.guest_runner, self._guest, site.inventory.compare)
        self._began_at = self._next_at = site.clock.monotonic()
        self._final_since: float | None = None
        self._original: HostState | None = None
        self.result = CopyComparison(unproven=("the copy was not compared with the original",))
        self.is_done = False

    def poll(self, limitation: str) -> None:
        """Read the copy if that is due, and update ``result``. See ``BackupJudge.limitation``."""
        inventory, now = self._site.inventory, self._site.clock.monotonic()
        if self.is_done or now < self._next_at:
            return
        try:
            self._original = self._original or self._read_original()
        except DriverError as error:
            why = str(error).removeprefix(f"{self._guest}: ")
            self.result = CopyComparison(summary=f"its answers and data were not compared: {why}")
            self.is_done = True
            return
        is_last = now >= self._began_at + inventory.guests[self._guest].budget or (
            self._final_since is not None and now >= self._final_since + inventory.settle
        )
        try:
            self.result = self._compare(self._original, limitation, is_last=is_last)
        except DriverError as error:
            unproven = (f"could not read the copy's state: {error}",)
            self.result = CopyComparison(failed=self.result.failed, unproven=unproven)
        self._final_since = (self._final_since or now) if self.result.is_final else None
        self._next_at = self._site.clock.monotonic() + POLL_S
        self.is_done = is_last or not (self.result.failed or self.result.unproven)

    def _read_original(self) -> HostState:
        """Return the original's state, which the drill has usually read already."""
        readers = {**(self._site.state_readers or {}), **(self._site.guest_readers or {})}
        if (reader := readers.get(self._guest)) is None:
            raise DriverError("the original is declared with `running: false`")
        state: HostState = reader.latest_baseline or reader.read_baseline()
        # The files that were edited since the original booted do not explain an older backup.
        return state.model_copy(update={"edited": HostState().edited})

    def _compare(self, original: HostState, limitation: str, *, is_last: bool) -> CopyComparison:
        copy, state = self._shell.copy, self._reader.read(original, last=is_last)
        result = assess_copy(self._site, self._guest, original, state, older=True)
        if not all(it.is_pending for it in result.losses):
            logs = read_logs(self._reader.runner, self._guest, result.owners, original)
            result = result.with_logs(logs)
            limitation = limitation or self._describe_missing_neighbours(original)
        judge = BackupJudge(
            original,
            state,
            age_s=(original.taken_at or self._site.clock.wall()) - copy.point.made_at,
            missing_disks=tuple(
                filter(re.compile(DISKS[copy.tool]).fullmatch, copy.point.left_out)
            ),
            limitation=limitation,
        )
        return judge.judge(result, self._site.inventory.compare)

    def _describe_missing_neighbours(self, original: HostState) -> str:
        with suppress(DriverError):
            if silent := unanswered_neighbours(self._shell.run(_NEIGHBOURS).stdout, original):
                return f"the copy tried to reach {join_first_names(silent)}, which was not restored"
        return ""
