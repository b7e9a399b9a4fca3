"""Gather the observations about the services that a twin has lost, and have them judged."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from ipaddress import ip_interface, ip_network
from operator import or_

from blackstart.copies.twin.blame import decision
from blackstart.copies.twin.blame.decision import (
    FailureAttribution,
    ServiceFailureEvidence,
    TwinEnvironmentGaps,
)
from blackstart.copies.twin.blame.experiment import (
    LIMIT_S,
    ServiceObservation,
    ServiceToObserve,
    TwinServiceObserver,
)
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.blame.missing_resources import remote_mounts, server_of
from blackstart.copies.twin.blame.services import TwinServiceStatus, UnitOrContainer
from blackstart.copies.twin.blame.usage import (
    SH,
    ServiceOpenResources,
    hardware_devices,
    with_prefix,
)
from blackstart.copies.twin.machine import TwinVm
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.linux.mounts import is_remote, unescape
from blackstart.observe.hoststate.model import HostState

EMULATION_FACTOR = 2
MOST_PATHS = 800
TWIN_SECTIONS = (
    sections.shell_section("devices", 60, SH("devices")),
    sections.builtin_section("mounts", SH("mounts")),
)
"""The commands whose output ``SuspectServiceObserver.look_around`` takes."""
_CONTAINER_BRIDGE = re.compile(r"docker(\d|_gwbridge)|br-[0-9a-f]{12}|(cni-)?podman\d+")
_SUBSTITUTED = re.compile(r"/dev/(ttyS\d|dri/|bus/usb/|hidraw).*")
"""Matches the paths at which a twin has another device than its host."""


@dataclass(frozen=True, slots=True)
class SuspectService:
    """A service behind a loss. One that has not ``stopped`` runs, but does not work."""

    service: UnitOrContainer
    stopped: bool
    status: TwinServiceStatus | None = None
    log: Sequence[str] = ()


@dataclass(slots=True)
class SuspectServiceObserver:
    """Observes each suspect once in a boot of a twin; ``before`` is the host's state."""

    machine: TwinVm
    before: HostState
    live: LiveHostFacts
    around: TwinEnvironmentGaps = field(default_factory=TwinEnvironmentGaps)
    runs: dict[UnitOrContainer, ServiceObservation] = field(default_factory=dict)
    _paths: Sequence[str] = ()

    def look_around(self, lines: Sequence[str]) -> None:
        """Work out what the twin lacks, given its output of ``TWIN_SECTIONS``."""
        host, network, usage = self.machine.plan.host, self.machine.network, self.live.usage
        present = hardware_devices(lines)
        # The type of the mount that is on top at each path.
        types = {
            unescape(path): kind
            for kind, _, path in (it.partition(" ") for it in with_prefix("mount", lines))
        }
        mounts = self.before.mounts.value or {}
        own = [
            (ip_interface(at), it.name) for at, it in (self.before.addresses.value or {}).items()
        ]
        self.around = replace(
            self.around,
            inside=[
                *(it.network for it, name in own if _CONTAINER_BRIDGE.fullmatch(name)),
                *map(ip_network, (*(it.ip for it, _ in own), *network.peers)),
            ],
            name_servers=host.name_servers,
            has_ipv6_route=any(":" in it for segment in host.segments for it in segment.gateways),
            dropped={*network.unanswered},
            devices={it for it in usage.devices if it not in present or _SUBSTITUTED.match(it)},
            mounts={
                path: server_of(mounts[path])
                for path in remote_mounts(self.before)
                if not is_remote(types.get(path, ""))
            },
        )
        # Writing below an automount point would wait for its server.
        plain = [it for it in self.around.mounts if types.get(it) != "autofs"]
        entries = (it for it in usage.entries if self.around.mount_of(it) in plain)
        devices = (it for it in self.around.devices if it not in present or "/ttyS" in it)
        self._paths = [*sorted(devices), *sorted(entries)][:MOST_PATHS] if types else []

    def judge(
        self,
        suspects: Sequence[SuspectService],
        runner: CommandRunner,
        name: str,
        provoke: Callable[[], object] | None,
    ) -> dict[UnitOrContainer, FailureAttribution]:
        """Observe the suspects that are new, and return the ruling on each."""
        cases = self._cases(suspects)

        def explains(run: ServiceObservation) -> bool:
            self._look_up([run])
            own = ServiceFailureEvidence(run=ServiceObservation(traffic=run.traffic))
            return decision.rule(own, self.around).lack is not None

        subjects = [
            ServiceToObserve(it.service, it.status, self._cgroup(it.service, it.status), it.stopped)
            for it in suspects
            if it.status and it.status.has_started and it.service not in self.runs
        ]
        factor = 1 if self.machine.plan.emulator.kvm else EMULATION_FACTOR
        experiment = TwinServiceObserver(
            runner, name, self.machine.network, self._paths, explains, LIMIT_S * factor
        )
        self.runs |= experiment.run(subjects, provoke)
        self._look_up([*self.runs.values()])
        return {
            service: decision.rule(replace(case, run=self.runs.get(service)), self.around)
            for service, case in cases.items()
        }

    def _cases(
        self, suspects: Sequence[SuspectService]
    ) -> dict[UnitOrContainer, ServiceFailureEvidence]:
        held = {it.service: self._held(it.service) for it in suspects}
        of_containers = [it for service, it in held.items() if service.manager != "systemd"]
        harmless, cases = self.live.harmless(), {}
        for it in suspects:
            inherited = of_containers if it.status and it.status.runs_containers else ()
            cases[it.service] = ServiceFailureEvidence(
                held=reduce(or_, inherited, held[it.service]),
                status=it.status,
                log=it.log if it.stopped else (),
                is_container=it.service.manager != "systemd",
                harmless=harmless.get(it.service.holder, ()),
            )
        return cases

    def _held(self, service: UnitOrContainer) -> ServiceOpenResources:
        """Return what a service has open on the host, and its directories on network mounts."""
        containers: Mapping[str, object] = {
            f"container {key}": it.name
            for part in (self.before.engines, self.before.containers)
            for key, it in (part.value or {}).items()
        }
        directories = (
            it.source or it.path
            for it in (self.before.directories.value or {}).values()
            if it.is_remote and containers.get(it.owner, it.owner) == service.name
        )
        return self.live.usage.held.get(
            service.holder, ServiceOpenResources()
        ) | ServiceOpenResources(files=frozenset(directories))

    def _cgroup(self, service: UnitOrContainer, status: TwinServiceStatus) -> str:
        return status.cgroup or self.live.usage.cgroups.get(service.holder, "").replace(
            "{id}", status.id
        )

    def _look_up(self, runs: Sequence[ServiceObservation]) -> None:
        names = decision.failed_names(runs) - {*self.around.addresses}
        if names and self.live.resolve is not None:
            addresses = {**self.around.addresses, **self.live.resolve(names)}
            self.around = replace(self.around, addresses=addresses)

    def has_packets_of(self, suspect: SuspectService) -> bool:
        """Return whether all of a service's packets were recorded."""
        run, status = self.runs.get(suspect.service), suspect.status
        return bool(run and run.traffic is not None and status and not status.runs_containers)

    def local_needs(self, service: UnitOrContainer) -> set[str]:
        """Return the units and containers of the same host that a service asked for in vain."""
        run = self.runs.get(service)
        if run is None or run.traffic is None or run.recovered:
            return set()
        listeners = self.before.ports.value.listeners if self.before.ports.value else {}
        # A service that keeps running may have given up before it was watched.
        peers = run.traffic.peers | (frozenset() if run.restarted else self._held(service).peers)
        local = [it for it in peers if not self.around.is_outside(it.address)]
        ports = {f"{it.port}/tcp" for it in local}
        needs = {listeners[it].unit for it in ports if it in listeners}
        names = {it.name for it in run.traffic.lookups} | {it.address for it in local}
        for key, it in (self.before.engines.value or {}).items():
            published = {f"{port}/tcp" for ends in it.published.values() for _, port in ends}
            if names & {it.name, *key.split("/")[1:2], *it.addresses} or ports & published:
                needs.add(key)
        return needs - {""}
