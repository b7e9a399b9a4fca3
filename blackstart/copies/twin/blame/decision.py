"""Decide whether something that the twin lacks explains a service's loss. Uses no ssh or clock.

Only an observation creates an excuse. A log line, or an earlier twin, can refute one.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network, ip_address

from blackstart.copies.twin.blame.experiment import ServiceObservation
from blackstart.copies.twin.blame.services import TwinServiceStatus
from blackstart.copies.twin.blame.traffic import DNS_PORT, CapturedDnsQuery, UnansweredTraffic
from blackstart.copies.twin.blame.usage import PeerAddress, ServiceOpenResources
from blackstart.copies.twin.loss import NO_HARDWARE, NO_NAS, NO_NETWORK, TwinLimitation
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.changes import join_first_names

LAST_WORDS = 3
"""How many of a service's last messages may state why it ended."""
QUICK_EXIT_S = 30.0
"""A service that runs for longer before it fails may have outlasted an earlier twin's test."""
_OWN_FAULT = re.compile(
    r"Address already in use|EADDRINUSE|No space left on device|Read-only file system"
    r"|syntax ?error|parse error|unknown (directive|keyword|option)|unrecogni[sz]ed option"
    r"|ModuleNotFoundError|error while loading shared libraries|command not found",
    re.IGNORECASE,
)
"""Matches errors that no missing machine or device causes."""
_ENUMERATED = re.compile(
    r"/dev/((bus/usb|usb|input|dri|snd|dvb|accel)/|hidraw|nvidia|apex|hailo|video|media|kfd).*"
)
"""Matches the devices that programs look up in sysfs, so that they never try a missing path."""


@dataclass(frozen=True, slots=True)
class MissingTwinDependency(TwinLimitation):
    """A lack that names what a service needs.

    Attributes:
        kind: ``NO_NETWORK``, ``NO_NAS`` or ``NO_HARDWARE``.
        machines: The addresses and names of the machines that it needs.
    """

    kind: TwinLimitation = NO_NETWORK
    machines: tuple[str, ...] = ()


def kind_of(lack: TwinLimitation | None) -> TwinLimitation | None:
    """Return the general lack behind one that names its dependency, and any other unchanged."""
    return lack.kind if isinstance(lack, MissingTwinDependency) else lack


@dataclass(frozen=True, slots=True)
class TwinEnvironmentGaps:
    """What a twin lacks of its host's environment.

    Attributes:
        inside: The networks whose machines run in the twin, or have twins beside it.
        name_servers: Those of the host.
        has_ipv6_route: Whether the twin has a route to other machines over IPv6.
        dropped: Every address for which the twin's network has dropped or refused a frame.
        devices: The paths of the host's devices that the twin lacks.
        mounts: The host's network mounts that the twin lacks, each with its server.
        addresses: The result of looking names up on the host, if that was possible.
    """

    inside: Sequence[IPv4Network | IPv6Network] = ()
    name_servers: Collection[str] = ()
    has_ipv6_route: bool = True
    dropped: Collection[str] = ()
    devices: Collection[str] = ()
    mounts: Mapping[str, str] = field(default_factory=dict)
    addresses: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def is_outside(self, address: str) -> bool:
        """Return whether an address belongs to a machine that has no twin."""
        ip = ip_address(address)
        return not (ip.is_loopback or ip.is_unspecified or any(ip in it for it in self.inside))

    def mount_of(self, path: str) -> str:
        """Return the missing network mount that holds a path, or nothing."""
        return max((it for it in self.mounts if is_below(path, it)), key=len, default="")


@dataclass(frozen=True, slots=True)
class ServiceFailureEvidence:
    """The observations about one service that has a loss.

    Attributes:
        held: What it has open on the host.
        status: Its state in the twin, if that could be read.
        run: What it did when it was observed there, if it was.
        log: Its messages in the twin, if it has stopped.
        harmless: What it held on the host when it came back in an earlier twin.
    """

    held: ServiceOpenResources = field(default_factory=ServiceOpenResources)
    status: TwinServiceStatus | None = None
    run: ServiceObservation | None = None
    log: Sequence[str] = ()
    is_container: bool = False
    harmless: Collection[str] = ()


@dataclass(frozen=True, slots=True)
class ServiceDependency:
    """One dependency, with the verb for "the twin cannot ..." and the observation behind it.

    The ``machines`` of a lookup are its name, followed by the addresses that the host finds.
    """

    kind: TwinLimitation
    verb: str
    name: str
    basis: str
    machines: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class FailureAttribution:
    """The excuse of a loss, if it has one, and the observations for or against it."""

    lack: TwinLimitation | None = None
    evidence: tuple[str, ...] = ()


def rule(case: ServiceFailureEvidence, around: TwinEnvironmentGaps) -> FailureAttribution:
    """Return whether the twin's isolation explains the loss of a service."""
    if case.status is not None and not case.status.has_started:
        return FailureAttribution()
    if case.run is not None and case.run.recovered:
        return FailureAttribution(None, ("it stayed up when it was started again in the twin",))
    found = [*_configured(case, around), *_reached_for(case, around)]
    if all(_was_harmless(it, case) for it in found):
        found += _held(case, around)
    needs = [*{it.name: it for it in found}.values()]
    if not needs:
        return FailureAttribution(None, tuple(_why_not(case, around)))
    names = join_first_names((it.name for it in needs), 3)
    if fault := own_fault(case.log):
        return FailureAttribution(
            None, (f"it lacks {names} in the twin, but it ended with: {fault}",)
        )
    if not (needs := [it for it in needs if not _was_harmless(it, case)]):
        return FailureAttribution(
            None, (f"it came back in an earlier twin, which also lacked {names}",)
        )
    return FailureAttribution(describe(needs), tuple(f"{it.name}: {it.basis}" for it in needs[:8]))


def _was_harmless(need: ServiceDependency, case: ServiceFailureEvidence) -> bool:
    """Return whether the service came back in an earlier twin, which also lacked this."""
    if case.status is not None and (case.status.lifetime_s or 0) > QUICK_EXIT_S:
        return False
    peers = [str(it) for it in case.held.peers if it.address in need.machines[1:]]
    return all(it in case.harmless for it in peers or [need.name])


def describe(needs: Sequence[ServiceDependency]) -> MissingTwinDependency:
    """Return the lack of these dependencies."""
    verbs = dict.fromkeys(it.verb for it in needs)
    clauses = (
        f"{verb} {join_first_names((it.name for it in needs if it.verb == verb), 3)}"
        for verb in verbs
    )
    return MissingTwinDependency(
        f"the twin {' and '.join(clauses)}",
        kind=needs[0].kind,
        machines=tuple(dict.fromkeys(machine for it in needs for machine in it.machines)),
    )


def own_fault(log: Sequence[str]) -> str:
    """Return one of a service's last messages, if it names a cause that is not the twin's."""
    own = [it for it in log if not it.startswith(("systemd: ", "the file system /"))]
    return next(filter(_OWN_FAULT.search, own[-LAST_WORDS:]), "")


def device_need(name: str, basis: str) -> ServiceDependency:
    """Return the need of a device."""
    return ServiceDependency(NO_HARDWARE, "lacks", name, basis)


def mount_need(path: str, basis: str, around: TwinEnvironmentGaps) -> ServiceDependency:
    """Return the need of the network mount that holds a path."""
    mount = around.mount_of(path)
    return ServiceDependency(NO_NAS, "cannot mount", mount, basis, (around.mounts[mount],))


def _peer_need(peer: PeerAddress, basis: str) -> ServiceDependency:
    return ServiceDependency(NO_NETWORK, "cannot reach", str(peer), basis, (peer.address,))


def _configured(
    case: ServiceFailureEvidence, around: TwinEnvironmentGaps
) -> Iterator[ServiceDependency]:
    """Yield what a container cannot be created without."""
    if case.status is None or case.status.result != "not created":
        return
    basis = "the container is configured with it, and could not be created"
    for path in case.status.devices:  # a directory, such as /dev/dri, stands for its devices
        if any(is_below(it, path) for it in around.devices):
            yield device_need(path, basis)
    if case.status.wants_gpu:
        yield device_need("a GPU", basis)


def _reached_for(
    case: ServiceFailureEvidence, around: TwinEnvironmentGaps
) -> Iterator[ServiceDependency]:
    """Yield what the service was seen to ask for in vain."""
    if (run := case.run) is None:
        return
    for path in sorted(run.followed):
        basis = "it tried to use this in the twin, and the host has it"
        yield mount_need(path, basis, around) if around.mount_of(path) else device_need(path, basis)
    traffic = run.traffic or UnansweredTraffic()
    for peer in sorted(traffic.peers):
        if around.is_outside(peer.address):
            also = ", and is connected to it on the host" * (peer in case.held.peers)
            yield _peer_need(peer, f"it tried to reach this in the twin{also}")
    for lookup in sorted(traffic.lookups):
        yield from _lookup_need(lookup, around)
    for address in sorted(filter(around.is_outside, run.dropped)):
        yield _peer_need(
            PeerAddress(address), "the twin sent to it while this service was starting"
        )


def _lookup_need(
    lookup: CapturedDnsQuery, around: TwinEnvironmentGaps
) -> Iterator[ServiceDependency]:
    addresses = around.addresses.get(lookup.name) if lookup.is_address else None
    if around.is_outside(lookup.server) and lookup.server not in around.name_servers:
        yield _peer_need(PeerAddress(lookup.server, DNS_PORT), f"it asked this for {lookup.name}")
    elif addresses is None or addresses:
        basis = "it looked this name up in the twin"
        basis += f", and the host resolves it to {addresses[0]}" if addresses else ""
        machines = (lookup.name, *(addresses or ()))
        yield ServiceDependency(NO_NETWORK, "cannot resolve", lookup.name, basis, machines)


def _held(case: ServiceFailureEvidence, around: TwinEnvironmentGaps) -> Iterator[ServiceDependency]:
    """Yield what the service uses on the host, where an attempt in the twin would not be seen."""
    run, basis = case.run or ServiceObservation(restarted=False), "it uses this on the host"
    is_confined = case.is_container or (case.status is not None and case.status.runs_containers)
    tested = () if is_confined else run.planted
    for path in sorted(case.held.devices):
        if path in around.devices and (path not in tested or _ENUMERATED.fullmatch(path)):
            yield device_need(path, basis)
    for path in sorted(case.held.files):
        if around.mount_of(path) and not any(is_below(path, it) for it in tested):
            yield mount_need(path, basis, around)
    for path in around.mounts if case.status else ():
        if case.status and re.search(rf"[ =]{re.escape(path)}/?[ ;:'\"]", case.status.commands):
            yield mount_need(path, "its command line names this", around)
    was_seen_starting = run.restarted and run.traffic is not None
    has_lost_dns = run.traffic is None and any(it in around.dropped for it in around.name_servers)
    for peer in sorted(it for it in case.held.peers if around.is_outside(it.address)):
        if ":" in peer.address and not around.has_ipv6_route:
            yield _peer_need(peer, f"{basis}, and the twin has no route to it")
        elif not was_seen_starting and (peer.address in around.dropped or has_lost_dns):
            yield _peer_need(peer, basis)


def _why_not(case: ServiceFailureEvidence, around: TwinEnvironmentGaps) -> Iterator[str]:
    if case.run is None or not case.run.restarted:
        return
    unknown = sorted(it for it in failed_names([case.run]) if not around.addresses.get(it, True))
    if unknown:
        yield f"it looked up {join_first_names(unknown, 3)}, which the host cannot resolve either"
    else:
        yield "it was started again in the twin, and tried to reach nothing that the twin lacks"


def failed_names(runs: Iterable[ServiceObservation]) -> set[str]:
    """Return the names whose addresses these services could not look up."""
    lookups = (lookup for it in runs if it.traffic for lookup in it.traffic.lookups)
    return {it.name for it in lookups if it.is_address}
