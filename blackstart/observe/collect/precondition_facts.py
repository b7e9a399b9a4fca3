"""Read the facts that safety guards need from real hosts, in parallel."""

import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from blackstart.drivers.base import Clock, CommandRunner
from blackstart.drivers.timeouts import gather_with_fallbacks, observe
from blackstart.errors import DriverError, Rejected
from blackstart.model.hosts.open_writes import FileServerQuery, HostShareWrites
from blackstart.model.hosts.ups_status import without_false_discharge
from blackstart.model.snapshots.facts import Mount, Observed, unknown_fact
from blackstart.model.snapshots.precondition_facts import (
    LocalMachineFacts,
    NewestFile,
    RunningHostJob,
    StorageHealth,
)
from blackstart.observe.collect import jump_hosts, rescue
from blackstart.observe.collect.host.state import collect_mounts
from blackstart.observe.collect.local_machine import describe_local_machine
from blackstart.observe.collect.maintenance import (
    collect_lasting_work,
    collect_running_maintenance,
    collect_storage_health,
)
from blackstart.observe.collect.writes.host import read_open_writes
from blackstart.pace import paced

WORKERS = 8
GATHER_S = paced(60.0)
COMMAND_S = paced(15.0)
# Hidden files are incomplete, and empty ones are no backup. GNU and BusyBox both have stat -c.
_NEWEST = """\
cd {directory} || exit 1
find . -type f -size +0 ! -path '*/.*' -exec stat -c '%Y %n' {{}} + | sort -n | tail -n 1
date +%s"""
_APCUPSD = 'export PATH="$PATH:/usr/sbin:/sbin"; timeout -k 1 8 apcaccess -p STATUS'
_NOT_FOUND = 127


@dataclass(frozen=True, slots=True)
class GuardFactsCollector:
    """The ``GuardFactsSource`` implementation.

    A failed or timed-out command is the fact's error.
    """

    runner: CommandRunner

    def describe_local_machine(self) -> Observed[LocalMachineFacts]:
        """Describe the machine that the harness runs on."""
        return describe_local_machine()

    def running_maintenance(
        self, hosts: Iterable[str]
    ) -> Mapping[str, Observed[tuple[RunningHostJob, ...]]]:
        """Return the backups, scrubs, resyncs and upgrades that are running on each host."""
        return _run_in_parallel(
            {host: partial(collect_running_maintenance, self.runner, host) for host in hosts}
        )

    def lasting_work(self, host: str, clock: Clock) -> Observed[tuple[RunningHostJob, ...]]:
        """Return a host's work for a planned reboot, without programs that run for a moment."""
        return collect_lasting_work(self.runner, host, clock)

    def storage_health(self, hosts: Iterable[str]) -> Mapping[str, Observed[StorageHealth]]:
        """Return the health of the RAID arrays and storage pools of each host."""
        return _run_in_parallel(
            {host: partial(collect_storage_health, self.runner, host) for host in hosts}
        )

    def mounts(self, hosts: Iterable[str]) -> Mapping[str, Observed[tuple[Mount, ...]]]:
        """Return each host's mounts, and whether they respond."""
        look = partial(collect_mounts, self.runner, timeout_s=COMMAND_S)
        return _run_in_parallel({host: partial(look, host) for host in hosts})

    def open_writes(
        self, hosts: Iterable[str], server: FileServerQuery | None
    ) -> Mapping[str, Observed[HostShareWrites]]:
        """Return what each host has open for writing on shares, and what ``server`` reports."""
        return _observe_each_host(hosts, lambda host: read_open_writes(self.runner, host, server))

    def newest_file(self, host: str, directory: str) -> Observed[NewestFile]:
        """Find the newest file below a directory, and its age by the host's own clock."""
        script = _NEWEST.format(directory=shlex.quote(directory))
        command = f"timeout -k 1 10 sh -c {shlex.quote(script)}"

        def read() -> NewestFile:
            result = self.runner.run(host, command, timeout_s=COMMAND_S)
            match [line.split(" ", 1) for line in result.stdout.splitlines()]:
                case [[at, path], [now]] if at.isdigit() and now.isdigit():
                    return NewestFile(path=path, age_s=float(int(now) - int(at)))
                case [[now]] if now.isdigit():
                    raise Rejected("the directory contains no non-empty file")
            raise Rejected(result.stderr.strip() or f"exit {result.exit_code}")

        return observe(f"ssh {host}: files below {directory}", read)

    def ups_status(self, host: str, name: str) -> Observed[str]:
        """Return a UPS's status, from NUT's ``ups.status`` or else from apcupsd's ``STATUS``.

        ``name`` may include a remote server, as in ``ups@192.0.2.20``. Some models always report
        ``DISCHRG``, so that flag is removed if the UPS is on mains power and fully charged.
        """
        source = f"ssh {host}: upsc {name}"
        upsc = f"timeout -k 1 8 upsc {shlex.quote(name if '@' in name else f'{name}@localhost')}"
        try:
            result = self.runner.run(host, f"{upsc} ups.status", timeout_s=COMMAND_S)
            if result.exit_code == _NOT_FOUND:
                apc = self.runner.run(host, _APCUPSD, timeout_s=COMMAND_S)
                if apc.exit_code != _NOT_FOUND:
                    source, result = f"ssh {host}: apcaccess", apc
            words = result.stdout.split()
            if {"OL", "DISCHRG"} <= set(words):
                charge = self.runner.run(host, f"{upsc} battery.charge", timeout_s=COMMAND_S)
                words = without_false_discharge(result.stdout, charge.stdout).split()
        except DriverError as error:
            return unknown_fact(source, error)
        if not result.ok or not words:
            return unknown_fact(source, result.stderr.strip() or f"exit {result.exit_code}")
        return Observed(source=source, value=" ".join(words))

    def login_sources(self, hosts: Iterable[str]) -> Mapping[str, Observed[str]]:
        """Return the address that each host sees our login come from."""
        return _observe_each_host(hosts, partial(jump_hosts.login_source, self.runner))

    def hosted_addresses(
        self, hosts: Iterable[str], addresses: Sequence[str]
    ) -> Mapping[str, Observed[tuple[str, ...]]]:
        """Return, for each host, the addresses that belong to it or to a guest on it."""
        return _observe_each_host(
            hosts, lambda host: jump_hosts.addresses_hosted_on(self.runner, host, addresses)
        )

    def rescue_notes(self, hosts: Mapping[str, tuple[str, ...]]) -> Mapping[str, Observed[str]]:
        """Return, for each host, the files and command output needed to restore it manually."""
        calls = {
            host: partial(rescue.collect_rescue_notes, self.runner, host, guests)
            for host, guests in hosts.items()
        }
        return _run_in_parallel(calls)


def _observe_each_host[T](
    hosts: Iterable[str], read: Callable[[str], T]
) -> Mapping[str, Observed[T]]:
    return _run_in_parallel({it: partial(observe, f"ssh {it}", partial(read, it)) for it in hosts})


def _run_in_parallel[T](
    calls: Mapping[str, Callable[[], Observed[T]]],
) -> Mapping[str, Observed[T]]:
    parts = {host: (call, partial(unknown_fact, f"ssh {host}")) for host, call in calls.items()}
    return gather_with_fallbacks(parts, workers=WORKERS, timeout_s=GATHER_S)
