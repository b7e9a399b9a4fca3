"""Read what each service does, passively, from /proc and its logs."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial

from blackstart.observe.hoststate.agent.behaviour_blocked import find_blocked
from blackstart.observe.hoststate.agent.behaviour_evidence import ProcessFileView
from blackstart.observe.hoststate.agent.behaviour_logs import (
    read_docker_log,
    read_journal,
    read_log_file,
    read_pod_log,
)
from blackstart.observe.hoststate.agent.behaviour_network import MOST_PEERS, ServiceSockets
from blackstart.observe.hoststate.agent.behaviour_processes import (
    LOG_FILE,
    MOST_DESCRIPTORS,
    MOST_FILES,
    ProcessFileDescriptors,
    describe_files,
    describe_processes,
    generalise,
)
from blackstart.observe.hoststate.agent.behaviour_roles import (
    WriteCounters,
    count_writes,
    find_roles,
    read_write_counters,
)
from blackstart.observe.hoststate.agent.behaviour_upcoming import describe_upcoming
from blackstart.observe.hoststate.agent.behaviour_writes import may_write_steadily, watch_writes
from blackstart.observe.hoststate.agent.jobs import Job, Json, run_jobs
from blackstart.observe.hoststate.agent.mounts import is_below, mounts_of
from blackstart.observe.hoststate.agent.pods import is_pod
from blackstart.observe.hoststate.agent.services import RunningServices

MOST_PROCESSES = 64
MOST_LOG_FILES = 3
HIGH_PORTS = 32768
_PLATFORM = re.compile(
    r"systemd-|user@|blackstart-|(\w+-)?getty|dbus|polkit|(sshd?|dropbear|crond?|cronie|atd)[.@]"
    r"|(docker|containerd|podman|snapd|kubelet|libvirtd|virt\w+d|lx[cd]|lxcfs|incus)\.|k3s|lxc[-@]"
    r"|qemu-guest-agent|qmeventd|pve-?(container|guests)|r?syslog|snap\.(docker|lxd|microk8s)\."
)
"""Matches units that act for logins, jobs and guests, so their behaviour is not their own."""


def read_behaviour(services: RunningServices, requests: tuple[float, float]) -> Json:
    """Describe each service. ``requests`` is the period in which this read sent its requests."""
    if os.geteuid():
        return {"unavailable": "reading it requires root"}
    timeout_s = 6 * services.timeout_s
    job = {"all": partial(describe_services, services)}
    report = run_jobs(job, timeout_s)["all"]
    rates: dict[str, Json] = {}
    candidates = filter(may_write_steadily, report.get("services", {}).values())
    if services.request["watch_writes"] and any(candidates):
        rates = watch_writes(report["services"], partial(_write_counters_of, services))
        report = run_jobs(job, timeout_s)["all"]  # the ages in the first one are outdated
    if "failed" in report:
        return report
    for owner, service in report["services"].items():
        if owner in rates and "writes" in service:
            service["writes"]["steady"] = rates[owner]
    _add_logs(services, report["services"], timeout_s)
    return {
        **report,
        "requests": requests,
        "now": time.monotonic(),
        "taken_at": time.time(),
    }


def _write_counters_of(services: RunningServices, owner: str) -> WriteCounters | None:
    return read_write_counters(process.pid for process in services.owners[owner][:MOST_PROCESSES])


def describe_services(services: RunningServices) -> Json:
    """Describe the processes, files and sockets of each service, in a child process."""
    holders = {
        owner: [ProcessFileDescriptors(process) for process in processes[:MOST_PROCESSES]]
        for owner, processes in services.owners.items()
    }
    network = ServiceSockets(services, holders)
    report = {
        owner: _describe(services, network, owner, own)
        for owner, own in holders.items()
        if owner.startswith("container ") or owner.endswith(".service")
        if not _PLATFORM.match(owner) and own[0].age_s
    }
    if any(mount.is_remote for mount in mounts_of("self")):
        described = {owner: holders[owner] for owner in report}
        for owner, names in find_blocked(described, services.timeout_s / 2).items():
            report[owner]["blocked"] = names
    return {
        "services": report,
        "unix_listeners": network.unix_listeners() or None,
        "upcoming": describe_upcoming(network, holders),
    }


def _describe(
    services: RunningServices,
    network: ServiceSockets,
    owner: str,
    holders: Sequence[ProcessFileDescriptors],
) -> Json:
    files = ProcessFileView(services, holders[0])
    excluded = _excluded_paths(services, owner)
    service: Json = {
        "start": time.monotonic() - holders[0].age_s,
        "version": files.version(),
        "clients": network.count_clients(owner),
        "processes": describe_processes(holders),
        "files": describe_files(holders, excluded),
        "listeners": network.listeners(owner),
        "connections": network.connections(owner),
        "logs": {},
    }
    if (count := count_writes(holders)) is not None:
        service["writes"] = {"count": count, "seen_at": time.monotonic()}
    sockets = {inode for holder in holders for inode in holder.sockets.values()}
    if len(sockets) <= MOST_PEERS and not service["listeners"]:
        service["sockets"] = sorted(sockets)
    service["gaps"] = dict(_limits_reached(service, holders))
    if owner in network.errors:
        service["gaps"] |= dict.fromkeys(("connections", "listeners"), network.errors[owner])
    roles = find_roles(network, owner, holders)
    for name in roles.keys() & service["processes"].keys():
        service["processes"][name]["role"] = roles[name]
    _mark_configured_ports(services, service["listeners"], holders)
    if owner.startswith("container "):  # its engine copies the host's file once, at the start
        service["has_name_server"] = files.has_name_server()
    else:
        service["named_sockets"] = network.named_sockets(holders[0])
    with suppress(ValueError):  # the process has ended
        if user := holders[0].process.owner_ids[0]:
            accounts = service["processes"].get(holders[0].name, {}).get("accounts", {})
            groups = {number for own in accounts.values() for number in own.values()}
            service["configured_devices"] = files.configured_devices(user, groups)
    service["reserved"] = dict(_paths_of_lost_groups(services, owner, service, holders))
    for name, link, path in _log_files(service, holders, files):
        if len(service["logs"]) < MOST_LOG_FILES and name not in service["logs"]:
            with suppress(OSError):
                service["logs"][name] = read_log_file(link, service["start"], f"{path}.1")
    return service


def _excluded_paths(services: RunningServices, owner: str) -> list[str]:
    """Return ``compare.exclude_paths``, and the places at which a container sees them."""
    excluded = [*services.request["exclude_paths"]]
    container = services.container_of(owner)
    for target, source in container["volumes"].items() if container else ():
        for path in services.request["exclude_paths"]:
            if is_below(source, path) or is_below(path, source):
                excluded.append(target + path[len(source) :])
    return excluded


def _limits_reached(
    service: Json, holders: Sequence[ProcessFileDescriptors]
) -> Iterator[tuple[str, str]]:
    limits = {"files": MOST_FILES, "listeners": MOST_PEERS, "connections": MOST_PEERS}
    for aspect, most in limits.items():
        if len(service[aspect]) >= most:
            yield aspect, f"only the first {most} are read"
        elif any(len(holder.links) >= MOST_DESCRIPTORS for holder in holders):
            yield aspect, f"only the first {MOST_DESCRIPTORS} descriptors of a process are read"
    for aspect in (*limits, "processes") if len(holders) >= MOST_PROCESSES else ():
        yield aspect, f"only the oldest {MOST_PROCESSES} processes are read"


def _mark_configured_ports(
    services: RunningServices, listeners: Json, holders: Sequence[ProcessFileDescriptors]
) -> None:
    numbers = {key: key.partition("/")[0] for key in listeners}
    high = {key: number for key, number in numbers.items() if int(number or 0) >= HIGH_PORTS}
    for name in {listeners[key]["holder"] for key in high}:
        holder = next(holder for holder in holders if holder.name == name)
        configured = ProcessFileView(services, holder).configured_ports(high.values())
        for key in (key for key, number in high.items() if number in configured):
            listeners[key]["is_configured"] = True


def _paths_of_lost_groups(
    services: RunningServices, owner: str, service: Json, holders: Sequence[ProcessFileDescriptors]
) -> Iterator[tuple[str, str]]:
    """Yield each group that the service had in the baseline, with a path that needs it."""
    earlier = services.request["groups"].get(owner, {})
    accounts = [
        own for program in service["processes"].values() for own in program["accounts"].values()
    ]
    for name in earlier.keys() - {name for groups in accounts for name in groups}:
        used = [*services.request["paths"].get(owner, {}).values()]
        with suppress(ValueError):  # the process has ended
            user = max(holder.process.owner_ids[0] for holder in holders[:2])
            if user and (
                path := ProcessFileView(services, holders[0]).reserved_for(
                    earlier[name], user, used
                )
            ):
                yield name, path


def _log_files(
    service: Json, holders: Sequence[ProcessFileDescriptors], files: ProcessFileView
) -> Iterator[tuple[str, str, str]]:
    """Yield the name, the descriptor and the path of each log file that a service writes."""
    for holder in holders:
        for number, path in holder.links.items():
            if path[0] == "/" and (number in (1, 2) or LOG_FILE.search(path)):
                name = generalise(path)
                is_written = service["files"].get(name, {}).get("mode", "read") != "read"
                # Databases number their write-ahead logs.
                is_text = not re.search(r"access|/\*\.log$|^/dev/", name)
                if is_written and is_text and files.may_read(path):
                    yield name, f"/proc/{holder.pid}/fd/{number}", f"/proc/{holder.pid}/root{path}"


def _add_logs(services: RunningServices, report: Json, timeout_s: float) -> None:
    jobs: dict[str, Job] = {}
    starts: dict[str, float] = {}
    containers: dict[str, str] = {}
    for owner, service in report.items():
        container = services.container_of(owner)
        if container and container["engine"] == "docker":
            jobs[owner] = partial(read_docker_log, container["id"], service["start"])
        elif container and is_pod(container):
            jobs[owner] = partial(read_pod_log, container["logs"], service["start"])
        else:
            starts[owner] = service["start"]
            containers |= {owner: container["id"]} if container else {}
    if starts:
        jobs = {"journal": partial(read_journal, starts, containers), **jobs}
    results = run_jobs(jobs, timeout_s)
    journal = results.get("journal", {})
    for owner, service in report.items():
        log = results.get(owner) or journal.get(owner, journal)
        if "failed" in log:
            service["gaps"]["errors"] = log["failed"]
        else:
            service["logs"]["output"] = log
