"""Inspect restored copies through the guest agent (qm(1)), because no network reaches them."""

import json
import math
import posixpath
import re
import shlex
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from blackstart.copies.rehearsal.copy_facts import (
    AGENT_SILENT,
    NO_AGENT,
    NetworkIsolationFacts,
    NetworkLeakCounters,
    RestoredGuestFacts,
    RestoredGuestSocket,
    RestoredGuestState,
    explain_by_isolation,
    explain_by_rehearsal,
    explain_restore_failure,
    find_copy_problems,
)
from blackstart.copies.rehearsal.copy_shell import RestoredGuestShell
from blackstart.copies.rehearsal.copy_state import RestoredGuestComparer
from blackstart.copies.rehearsal.faults import RestoreRehearsalFault
from blackstart.copies.rehearsal.model import PlannedGuestCopy
from blackstart.copies.rehearsal.steps import failure_log_command, isolation_status_command
from blackstart.copies.rehearsal.undo import has_mark_test
from blackstart.drivers.base import CommandResult, CommandRunner, SiteDrivers
from blackstart.drivers.guest_agent import addresses_by_mac
from blackstart.errors import DriverError, Rejected
from blackstart.linux.mounts import option_values, parse_mountinfo
from blackstart.model.snapshots.facts import ABSENT
from blackstart.model.values.ip_addresses import parse_proc_net_address
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.pace import paced

# --- The serial console, for a copy without a guest agent (qm.conf(5), ``serial0: socket``).

LISTENED_S = 3
_ASK = """\
my $at = IO::Socket::UNIX->new(Peer => $ARGV[0]) or die "it has no serial console: $!\\n"; \
$| = 1; $SIG{ALRM} = sub { exit }; alarm $ARGV[1]; syswrite $at, "\\r"; \
print while sysread $at, $_, 4096"""


def console_command(vmid: int) -> str:
    """Return a command that presses Enter on a VM's serial console and prints the response."""
    place = f"/var/run/qemu-server/{vmid}.serial0"
    return f"perl -MIO::Socket::UNIX -e '{_ASK}' {place} {LISTENED_S}"


# --- The guest agent.

ANSWER_S = 10
LOOK_S = paced(30.0)
ALONE_S = paced(60.0)
"""How long to wait for a booted copy whose guest needs another guest that was not restored."""
_OPEN = re.compile(r"\s*\d+: ([0-9A-F]{8,32}):([0-9A-F]{4}) [0-9A-F]+:[0-9A-F]{4} (0A|07) ")
"""Matches a /proc/net line of a listening TCP or unconnected UDP socket (proc_net(5))."""
_ROOT = re.compile(r"\d+ \d+ \d+:\d+ \S+ / .* - \S+ \S+ \S+")
"""Matches the root's line in /proc/self/mountinfo."""
_ROOT_DECLARED = re.compile(r"\s*[^#\s]\S*\s+/\s+\S+\s+(\S+)")
"""Matches the root in fstab(5), and captures the options that it should have."""
_WRITTEN = frozenset({"btrfs", "ext2", "ext3", "ext4", "f2fs", "xfs", "zfs"})
_NO_FILE = re.compile(r"^sha256sum: .*No such file", re.MULTILINE)
"""Matches sha256sum's error for a missing file, but not the shell's for a missing sha256sum."""
_REFUSED = re.compile(r"policy drop;\s+counter packets (\d+)")
HOOKS = 2
"""The number of nftables hooks on the bridge: one for frames to the host, one for frames from it.
"""
_COUNTED = re.compile(r"counter (\w+) \{\s+packets (\d+)")
_FRAME = re.compile(r'"(\S+)" \. ([0-9a-f:]{17}) \. ([0-9a-f:]{17}) \. (\w+)')
"""Matches a recorded frame: interface, source MAC, destination MAC and protocol."""


def interfaces_command(vmid: int, kind: str = "qemu") -> str:
    """Return the command that lists the network interfaces of a running guest."""
    if kind == "lxc":
        return _guest_exec_command(vmid, kind, "ip -j address")
    return f"qm guest cmd {vmid} network-get-interfaces"


def sockets_command(vmid: int, kind: str = "qemu") -> str:
    """Return the command that prints a guest's sockets and mounts; the guest needs only cat(1)."""
    files = " ".join(f"/proc/net/{name}" for name in ("tcp", "tcp6", "udp", "udp6"))
    return _guest_exec_command(vmid, kind, f"cat {files} /proc/self/mountinfo /etc/fstab")


def sha256_command(vmid: int, file: str, kind: str = "qemu") -> str:
    """Return the command that prints the SHA-256 of a file in a guest."""
    return _guest_exec_command(vmid, kind, f"sha256sum {shlex.quote(file)}")


def _guest_exec_command(vmid: int, kind: str, line: str) -> str:
    if kind == "lxc":
        return f"timeout {LOOK_S:.0f} pct exec {vmid} -- {line}"
    return f"qm guest exec {vmid} --timeout {ANSWER_S} -- {line}"


def parse_ip_addresses(answer: Any) -> dict[str, tuple[str, ...]]:
    """Parse the output of ``ip -j address`` into addresses by MAC."""
    return addresses_by_mac(
        {
            "name": link["ifname"],
            "hwaddr": link.get("address"),
            "ip-addresses": [
                {"ip-address": it.get("local"), "ip-address-type": it["family"]}
                for it in link["addr_info"]
            ],
        }
        for link in json.loads(answer["out-data"])
    )


def parse_sha256(answer: Any) -> str:
    """Parse the output of sha256sum; return ``ABSENT`` for a missing file. Raises ``Rejected``."""
    if answer.get("exitcode") == 0:
        return str(answer["out-data"]).partition("  ")[0]
    output = str(answer.get("err-data") or f"exit {answer.get('exitcode')}").strip()
    if _NO_FILE.search(output):
        return ABSENT
    raise Rejected(output)


def parse_sockets_and_root(answer: Any) -> RestoredGuestState:
    """Parse a guest's sockets and mounts. Raises ``Rejected`` if there is no socket table."""
    text = str(answer.get("out-data", ""))
    if "local_address" not in text:
        output = answer.get("err-data") or f"exit {answer.get('exitcode')}"
        raise Rejected(f"could not read the copy's listening sockets: {output}")
    found = [
        (parse_proc_net_address(match[1]), int(match[2], 16), match[3] == "0A")
        for match in map(_OPEN.match, text.splitlines())
        if match is not None
    ]
    return RestoredGuestState(
        sockets=tuple(
            RestoredGuestSocket(port=port, tcp=tcp, address=None if at.is_unspecified else str(at))
            for at, port, tcp in found
            if not at.is_loopback  # unreachable from other machines
        ),
        read_only=_is_root_unexpectedly_read_only(text.splitlines()),
    )


def parse_isolation(text: str, copies: Iterable[int]) -> NetworkIsolationFacts:
    """Parse the ports and nftables counters of the copies' bridge.

    A port's name contains the id of its guest (``tap9000i0``, ``veth9000i0``).
    """
    ports, _, rules = text.partition("table ")
    own = {str(vmid) for vmid in copies}
    refused = [int(number) for number in _REFUSED.findall(rules)]
    counted = {name: int(number) for name, number in _COUNTED.findall(rules)}
    frames = (f"{kind} from {by} to {to} by {way}" for way, by, to, kind in _FRAME.findall(rules))
    whole = counted.keys() == {"sent", "left", "kept"}
    return NetworkIsolationFacts(
        strangers=tuple(it for it in ports.split() if not own & {*re.findall(r"\d+", it)}),
        refused=sum(refused) if len(refused) == HOOKS else None,
        capture=NetworkLeakCounters(**counted, frames=tuple(frames)) if whole else None,
    )


def _is_root_unexpectedly_read_only(lines: list[str]) -> bool:
    """Return whether the root is read-only although fstab declares it as writable."""
    roots = parse_mountinfo(filter(_ROOT.fullmatch, lines))
    declared = [match for match in map(_ROOT_DECLARED.match, lines) if match is not None]
    if not roots or not declared or "ro" in declared[-1][1].split(","):
        return False
    root = roots[-1]
    written = root.type in _WRITTEN or "upperdir" in option_values(root.options)
    return written and not root.writable


@dataclass
class RestoredGuestMonitor:
    """Polls the restored copies of a rehearsal until each has stayed healthy or has failed to run.

    - ``facts``: the latest results, by guest.
    - ``network``: the observed isolation, by host. The first sign of a leak is kept, and ends the
      wait.
    - ``guarded``: each command first checks that the guest with the copy's id is still our copy.
    - ``runner``: ``drill.runner``, so that a slow read of a copy's state counts as progress.
    """

    site: SiteDrivers
    rehearsal: RestoreRehearsalFault
    facts: dict[str, RestoredGuestFacts] = field(default_factory=dict)
    network: dict[str, Observed[NetworkIsolationFacts]] = field(default_factory=dict)
    guarded: bool = False
    runner: CommandRunner | None = None
    _comparisons: dict[str, RestoredGuestComparer] = field(default_factory=dict)
    _up_at: dict[str, float] = field(default_factory=dict)

    def settled(self) -> bool:
        """Poll the copies; return whether all are finished or the isolation has failed."""
        return not self.is_cut_off() or self.poll_all()

    def waiting_for(self) -> str:
        """Describe what each unfinished copy lacked when it was last queried."""
        waiting = (
            it.point.guest for it in self.rehearsal.batch.copies if not self.is_done_polling(it)
        )
        return "; ".join(
            f"the copy of {guest} {self.describe_pending_step(guest)}" for guest in waiting
        )

    def describe_pending_step(self, guest: str) -> str:
        """Describe what a copy is still expected to do, such as "to boot" or "to stay up"."""
        facts = self.facts.get(guest)
        if facts is None:
            return "to boot"
        if error := facts.interfaces.error or facts.running.error:
            return f"to boot ({error})"
        problems = find_copy_problems(self.site.inventory, guest, facts)
        if facts.comparison is not None:
            problems += (*facts.comparison.failed, *facts.comparison.unproven)[:1]
        return f"to be ready ({'; '.join(problems)})" if problems else "to stay up"

    def poll_all(self) -> bool:
        """Poll the unfinished copies, and return whether all are finished."""
        copies = self.rehearsal.batch.copies
        for copy in copies:
            if not self._has_settled(copy):
                self._poll_copy(copy)
            if self._needs_comparison(copy):
                self._compare_with_original(copy)
        return all(map(self.is_done_polling, copies))

    def was_ever_healthy(self, guest: str) -> bool:
        """Return whether the guest's copy has been healthy at some point."""
        return guest in self.facts and self.facts[guest].well_at is not None

    def is_any_in_hold_time(self) -> bool:
        """Return whether any copy is healthy but still in its hold time."""
        once = (
            name for name, it in self.facts.items() if self.was_ever_healthy(name) and not it.stayed
        )
        return any(map(self._has_final_state, once))

    def is_done_polling(self, copy: PlannedGuestCopy) -> bool:
        """Return whether there is no need to keep polling a copy."""
        return self._has_settled(copy) and not self._needs_comparison(copy)

    def _needs_comparison(self, copy: PlannedGuestCopy) -> bool:
        """Return whether a copy has settled, can be entered, and is still to be compared."""
        guest = copy.point.guest
        facts, comparison = self.facts.get(guest), self._comparisons.get(guest)
        if self.site.state_readers is None or facts is None or not self._has_settled(copy):
            return False
        return facts.running.known and (comparison is None or not comparison.is_done)

    def _compare_with_original(self, copy: PlannedGuestCopy) -> None:
        guest, rehearsal = copy.point.guest, self.rehearsal
        if guest not in self._comparisons:
            runner = self.runner or self.site.runner
            shell = RestoredGuestShell(runner, rehearsal.target, copy, rehearsal.mark_of(copy))
            self._comparisons[guest] = RestoredGuestComparer(self.site, shell)
        comparison, facts = self._comparisons[guest], self.facts[guest]
        comparison.poll(
            explain_by_rehearsal(self.site.inventory, rehearsal.batch, copy, facts) or ""
        )
        self.facts[guest] = facts.model_copy(update={"comparison": comparison.result})

    def _has_settled(self, copy: PlannedGuestCopy) -> bool:
        """Return whether a copy's address and declared ports need no more polling.

        That is so if it never ran, has stayed healthy, or cannot work because a guest that it needs
        was not restored.
        """
        guest = copy.point.guest
        if self._has_final_state(guest):
            return self.facts[guest].stayed or self.facts[guest].well_at is None
        if self.site.clock.monotonic() <= self._up_at.get(guest, math.inf) + ALONE_S:
            return False
        turn, facts = self.rehearsal.batch, self.facts[guest]
        return explain_by_isolation(self.site.inventory, turn, copy, facts) is not None

    def _poll_copy(self, copy: PlannedGuestCopy) -> None:
        """Poll one copy; a healthy one is polled once more, after the hold time."""
        guest, now = copy.point.guest, self.site.clock.monotonic()
        well_at = self.facts[guest].well_at if guest in self.facts else None
        again = well_at is not None and self._has_final_state(guest)
        if well_at is not None and again and now < well_at + self.site.inventory.hold:
            return
        self.facts[guest] = found = self.read_copy_facts(copy)
        if found.interfaces.known:
            self._up_at.setdefault(guest, self.site.clock.monotonic())
        well = self._has_final_state(guest) and found.interfaces.known
        if well and not again:
            well_at = self.site.clock.monotonic()
        update = {"well_at": well_at, "stayed": well and again}
        self.facts[guest] = found.model_copy(update=update)

    def is_cut_off(self) -> bool:
        """Check the copies' network, and return false only if the isolation is known to have
        failed.
        """
        host, line = self.rehearsal.target, isolation_status_command(self.rehearsal.bridge)
        source = f"ssh {host}: {line}"
        try:
            result = self.site.runner.run(host, line, timeout_s=LOOK_S)
            if not result.ok:
                raise Rejected(result.stderr.strip() or f"exit {result.exit_code}")
        except DriverError as error:
            self.network.setdefault(host, unknown_fact(source, error))
            return True
        seen = parse_isolation(result.stdout, (copy.vmid for copy in self.rehearsal.batch.copies))
        self.network[host] = Observed(source=source, value=seen)
        return seen.is_intact

    def _has_final_state(self, guest: str) -> bool:
        facts = self.facts.get(guest)
        if facts is None:
            return False
        if facts.never_ran:
            return True
        if facts.has_no_agent:
            return facts.has_ended_its_boot
        known = facts.interfaces.known and facts.running.known
        return known and not find_copy_problems(self.site.inventory, guest, facts)

    def read_copy_facts(self, copy: PlannedGuestCopy) -> RestoredGuestFacts:
        """Read the current facts of a copy."""
        kind = copy.point.kind
        found: Observed[dict[str, tuple[str, ...]]] = self._read_fact(
            copy,
            interfaces_command(copy.vmid, kind),
            parse_ip_addresses if kind == "lxc" else addresses_by_mac,
        )
        if found.known:
            inside = self._read_fact(copy, sockets_command(copy.vmid, kind), parse_sockets_and_root)
            projects = self.site.inventory.compose.items()
            sentinels = {
                name: self._read_fact(
                    copy,
                    sha256_command(
                        copy.vmid, posixpath.join(project.directory, project.sentinel), kind
                    ),
                    parse_sha256,
                )
                for name, project in projects
                if project.host == copy.point.guest and project.sentinel is not None
            }
            return RestoredGuestFacts(interfaces=found, running=inside, sentinels=sentinels)
        # Either the agent is not running yet, or the restore or the start failed.
        why = self._try_run_on_host(failure_log_command(self.rehearsal.mark_of(copy)))
        if why is not None and why.ok:
            found = unknown_fact(found.source, explain_restore_failure(why.stdout))
        elif not copy.point.agent and AGENT_SILENT in (found.error or ""):
            found = unknown_fact(found.source, f"{NO_AGENT}: the agent is disabled in the backup")
        facts = RestoredGuestFacts(
            interfaces=found,
            running=unknown_fact(sockets_command(copy.vmid, kind), found.error or ""),
            never_ran=why is not None and why.ok,
        )
        shown = (
            self._try_run_on_host(self._mark_check_prefix(copy) + console_command(copy.vmid))
            if facts.has_no_agent
            else None
        )
        return facts if shown is None else facts.model_copy(update={"console": shown.stdout})

    def _mark_check_prefix(self, copy: PlannedGuestCopy) -> str:
        if not self.guarded:
            return ""
        ours = has_mark_test(copy.vmid, self.rehearsal.mark_of(copy), copy.tool)
        return f"{ours} || {{ echo '{copy.vmid} is not our copy' >&2; exit 1; }}; "

    def _try_run_on_host(self, line: str) -> CommandResult | None:
        try:
            return self.site.runner.run(self.rehearsal.target, line, timeout_s=LOOK_S)
        except DriverError:
            return None

    def _read_fact[T](
        self, copy: PlannedGuestCopy, line: str, read: Callable[[Any], T]
    ) -> Observed[T]:
        source = f"ssh {self.rehearsal.target}: {line}"
        try:
            guarded = self._mark_check_prefix(copy) + line
            result = self.site.runner.run(self.rehearsal.target, guarded, timeout_s=LOOK_S)
            if copy.point.kind == "lxc" and (result.stdout or _NO_FILE.search(result.stderr)):
                output = {"out-data": result.stdout, "err-data": result.stderr}
                return Observed(source=source, value=read(output | {"exitcode": result.exit_code}))
            if not result.ok:
                return unknown_fact(source, result.stderr.strip() or f"exit {result.exit_code}")
            return Observed(source=source, value=read(json.loads(result.stdout)))
        except (ValueError, TypeError, AttributeError, LookupError) as error:
            return unknown_fact(source, f"could not parse the output: {error!r}")
        except DriverError as error:
            return unknown_fact(source, error)
