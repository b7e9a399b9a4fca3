"""NAS faults: stop the NFS and SMB servers, drop their packets, or make NFS file handles stale.

With a stopped or silent server a ``hard`` mount hangs (nfs(5)); without its export it returns
``ESTALE``. The effect is confirmed on the clients' declared mounts. Without one, an outage is
confirmed at the server.
"""

import re
import shlex
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import PurePosixPath
from typing import Any, Self

from pydantic import ValidationError

from blackstart.drills.faults import nas_connections, nas_servers
from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, poll_until_proven
from blackstart.drills.faults.nas_clients import (
    HEALTHY_PROBE_S,
    Mounts,
    choose_witnesses,
    probe_mount,
    probe_mounts,
    read_idle_timeouts,
    simulated_mount_table,
    timeout_requirements,
)
from blackstart.drills.faults.nas_exports import NfsUnexportStep, export_path
from blackstart.drills.faults.nas_ports import BLOCKED_PORTS, BlockTcpPortStep
from blackstart.drills.faults.on_host import HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.changes import undo_of
from blackstart.model.faults.parameters import PROTOCOLS, Value
from blackstart.model.faults.steps import Answers, Export, FaultStep
from blackstart.model.faults.strength import FaultParameterRequirement, RealisticFaultCriteria
from blackstart.model.hosts.client_mounts import READ_TABLE
from blackstart.model.hosts.mount_probe import MountProbeResult, MountState
from blackstart.model.outages.share_clients import shares_of
from blackstart.model.outages.subjects import mounts_to_probe, subject
from blackstart.model.site.inventory import NfsMount
from blackstart.pace import paced
lazy from blackstart.drills.faults.registry import changes_of
lazy from blackstart.drills.faults.restore.plan import with_side_effects

EXPORTS = "exportfs -s"
DECLARED = "cat /etc/exports /etc/exports.d/*.exports 2>/dev/null; true"
EFFECT_TIMEOUT_S = paced(20.0)
"""Seconds within which clients must show the fault; each mount test contacts the server."""
UNOBSERVED = "the clients' timeouts, and whether they use their shares during the outage"
_IDLE_TIMEOUTS = "idle_timeouts"
_ROOT = re.compile(r"[(,]fsid=(?:0|root)[,)]")
_EXPORT = re.compile(r"^(\S+)\s+([^\s(]+)\((\S*)\)$")


@dataclass(frozen=True)
class NasFault(HostFault):
    """Base class of the NAS faults; it finds the affected mounts and tests them on the clients."""

    target: str
    expected_states: frozenset[MountState] = field(init=False)

    def mounts(self, site: SiteDrivers) -> dict[str, NfsMount]:
        """Return the declared mounts that the fault affects. Raises ``Rejected`` without one."""
        return self._mounts_using(site, "nfs")

    def tested_mounts(self, site: SiteDrivers) -> dict[str, NfsMount]:
        """Return the mounts on which the fault is observed. Raises ``DriverError``."""
        return self.mounts(site)

    def _served_mounts(self, site: SiteDrivers) -> dict[str, NfsMount]:
        declared = mounts_to_probe(site.inventory)
        return {name: mount for name, mount in declared.items() if mount.server == self.target}

    def _mounts_using(self, site: SiteDrivers, protocol: str) -> dict[str, NfsMount]:
        served = self._served_mounts(site)
        mounts = {name: mount for name, mount in served.items() if mount.protocol == protocol}
        if not mounts:
            place = "export: /EXPORT" if protocol == "nfs" else "export: /SHARE, protocol: smb"
            raise Rejected(
                f"the inventory declares no mount from {self.target} over {protocol.upper()}, so "
                f"the effect of {self.name} could not be observed; add mounts: "
                f"{{NAME: {{host: HOST, path: /mnt/NAME, server: {self.target}, {place}}}}}"
            )
        return mounts

    def real_event(self, site: SiteDrivers) -> RealisticFaultCriteria:
        """Require an outage that outlasts the clients' timeouts and a reboot of the server."""
        mounts = self.tested_mounts(site)
        servers = tuple(dict.fromkeys(mount.server for mount in mounts.values()))
        return RealisticFaultCriteria(tuple(timeout_requirements(site, mounts)), servers=servers)

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return the affected mounts and the Compose projects that use them."""
        mounts = self.mounts(site)
        projects = [
            f"compose/{name}"
            for name, project in site.inventory.compose.items()
            for mount in mounts.values()
            if mount.host == project.host
            and any(
                f"{place}/".startswith(f"{mount.path}/")
                for place in (project.directory, project.sentinel or project.directory)
            )
        ]
        return (*(subject("mount", name) for name in mounts), *dict.fromkeys(projects))

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record that every mount responds, and which are automounts that go idle.

        Raises ``Rejected`` if a mount fails before the fault.
        """
        mounts = self.tested_mounts(site)
        failures = [
            f"{subject('mount', name)} on {mount.host} {answer.state}: {answer.detail}"
            for name, mount in mounts.items()
            if (answer := probe_mount(site, mount, HEALTHY_PROBE_S)).state is not MountState.ANSWERS
        ]
        if failures:
            raise Rejected(
                f"the fault {self.name} would prove nothing, because a mount already fails: "
                f"{'; '.join(failures)}; fix that first"
            )
        prior: dict[str, Any] = {"answering": [subject("mount", name) for name in mounts]}
        if idle_timeouts := read_idle_timeouts(site, self.mounts(site)):
            prior[_IDLE_TIMEOUTS] = idle_timeouts
        return prior

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 20 s that each client shows the fault, for each protocol."""
        witnesses = choose_witnesses(self.tested_mounts(site), idle_timeouts_of(plan))
        if not witnesses:
            return FaultConfirmation(False, f"{self.target} has no share mounted any more")
        return self._wait_for_mount_states(site, witnesses, self.expected_states)[0]

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the clients' mounts are still affected by the fault.

        A client that has rebooted has no mount to test, and an automount is not triggered again.
        In those cases, check on the changed host that the fault has not been undone.
        """
        automounts = idle_timeouts_of(plan)
        witnesses = choose_witnesses(self.tested_mounts(site), automounts)
        mounts = {name: mount for name, mount in witnesses.items() if name not in automounts}
        shown, states = self._wait_for_mount_states(
            site, mounts, self.expected_states | {MountState.NOT_MOUNTED}
        )
        if not shown.holds or (
            MountState.NOT_MOUNTED not in states and mounts and mounts == witnesses
        ):
            return shown
        in_place = self._confirm_changes(site, plan)
        return shown if in_place.holds and shown.detail else in_place

    def _confirm_changes(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm on the changed host that none of the fault's changes has been undone."""
        actions = undo_of(changes_of(plan))
        undone = [action.kind for action in actions if self.command_succeeds(site, action.proof())]
        if undone:
            return FaultConfirmation(
                False, f"{self.target}: the fault was undone early: {', '.join(undone)}"
            )
        return FaultConfirmation(True, f"{self.target}: the fault is still in place")

    def _wait_for_mount_states(
        self, site: SiteDrivers, mounts: Mounts, states: frozenset[MountState]
    ) -> tuple[FaultConfirmation, set[MountState]]:
        """Wait up to 20 s until each mount has been in one of ``states``.

        Returns the proof, and the states that the mounts were last seen in.
        """
        answers: dict[str, MountProbeResult | DriverError] = {}

        def is_affected(name: str) -> bool:
            answer = answers.get(name)
            return isinstance(answer, MountProbeResult) and answer.state in states

        def all_affected() -> FaultConfirmation:
            pending = {name: mount for name, mount in mounts.items() if not is_affected(name)}
            answers.update(probe_mounts(site, pending))
            for name, mount in pending.items():
                if isinstance(answers[name], DriverError):
                    site.runner.forget(mount.host)
            details = (_describe(name, mount, answers[name]) for name, mount in mounts.items())
            return FaultConfirmation(all(map(is_affected, mounts)), "; ".join(details))

        late = f"not every client was affected within {EFFECT_TIMEOUT_S:.0f} s of {self.name}"
        proof = poll_until_proven(site, all_affected, bound_s=EFFECT_TIMEOUT_S, otherwise=late)
        return proof, {
            item.state for item in answers.values() if isinstance(item, MountProbeResult)
        }

    def _read_lines(self, site: SiteDrivers, question: str) -> Iterator[str]:
        return filter(None, map(str.strip, self.read(site, question).splitlines()))


def _describe(name: str, mount: NfsMount, answer: MountProbeResult | DriverError) -> str:
    if isinstance(answer, DriverError):
        return f"{subject('mount', name)} could not be tested: {answer}"
    still = "still " if answer.state is MountState.ANSWERS else ""
    detail = f": {answer.detail}" if answer.detail else ""
    return f"{subject('mount', name)} on {mount.host} {still}{answer.state}{detail}"


def idle_timeouts_of(plan: FaultPlan) -> Mapping[str, int]:
    """Return the idle timeout of each automount that a NAS fault affects, by the mount's name."""
    timeouts: Mapping[str, int] = plan.state_before.get(_IDLE_TIMEOUTS, {})
    return timeouts


@dataclass(frozen=True)
class NasOutageFault(NasFault):
    """Base class of the faults that make a server unavailable over the chosen ``protocols``."""

    protocols: tuple[str, ...] = field(default=("nfs",), kw_only=True)
    expected_states: frozenset[MountState] = field(
        default=frozenset({MountState.HANGS, MountState.FAILS}), init=False
    )

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return no value: only the consent and the command line choose the protocols."""
        return {}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault for the protocols among ``values``."""
        protocols = values.get(PROTOCOLS.name, self.protocols)
        assert isinstance(protocols, tuple)
        return replace(self, protocols=protocols)

    def real_event(self, site: SiteDrivers) -> RealisticFaultCriteria:
        """Require every protocol that a client uses, for as long as a real outage."""
        mounts = self._served_mounts(site)
        used = {mount.protocol for mount in mounts.values()} or self._connected_protocols(site)
        protocols = (
            FaultParameterRequirement(
                PROTOCOLS.name, (name,), f"an outage of {name.upper()}, which keeps running"
            )
            for name in sorted(used)
        )
        return RealisticFaultCriteria(
            (*timeout_requirements(site, mounts), *protocols),
            servers=(self.target,),
            untested=() if mounts else (UNOBSERVED,),
        )

    def _connected_protocols(self, site: SiteDrivers) -> set[str]:
        return {
            protocol
            for protocol in PROTOCOLS.choices
            if nas_connections.connected_hosts(site, self.target, (protocol,))
        }

    def mounts(self, site: SiteDrivers) -> dict[str, NfsMount]:
        """Return the protocols' declared mounts. Raises ``Rejected`` if only some have one."""
        served = self._served_mounts(site).values()
        if not self.protocols:
            used = sorted({mount.protocol for mount in served} or self._connected_protocols(site))
            raise Rejected(
                f"the consent of {self.target} to {self.name} allows no protocol that its "
                f"clients use; write `protocols: [{', '.join(used)}]` in it"
            )
        if not served:
            return {}
        affected = {name for used in self.protocols for name in self._mounts_using(site, used)}
        return {name: mount for name, mount in site.inventory.mounts.items() if name in affected}

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Add the connected hosts that have no declared mount. Raises ``DriverError``."""
        if declared := super().blast_radius(site):
            return (*declared, *nas_connections.other_shares(site, self.target, self.protocols))
        hosts = nas_connections.require_connected_hosts(site, self.target, self.protocols)
        return tuple(map(shares_of, hosts))

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm the fault on the declared mounts, or at the server if there are none."""
        if self.mounts(site):
            return super().prove_active(site, plan)
        confirm = partial(self._confirm_at_server, site, plan)
        return poll_until_proven(site, confirm, bound_s=EFFECT_TIMEOUT_S, host=self.target)

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the fault is still active, in the same place."""
        if self.mounts(site):
            return super().prove_lasting(site, plan)
        return self.prove_active(site, plan)

    def _confirm_at_server(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        in_place = self._confirm_changes(site, plan)
        if not in_place.holds:
            return in_place
        if plan.stopped_units:
            return nas_connections.confirm_disconnected(site, self.target, self.protocols)
        return FaultConfirmation(True, f"{self.target} drops the packets of all its clients")


@dataclass(frozen=True)
class NasStopFault(NasOutageFault):
    """Stop the file servers' units. Stopping NFS also removes its exports (nfs.systemd(7))."""

    name: str = field(default="nas-stop", init=False)

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the steps that stop the servers and their dependent units.

        Raises ``Rejected`` if starting them again would not restore the exports.
        """
        self.mounts(site)
        steps: list[FaultStep] = []
        if "nfs" in self.protocols:
            self._require_persistent_exports(site)
            steps += nas_servers.nfs_stop_steps(site, self.target)
        if "smb" in self.protocols:
            steps += nas_servers.smb_stop_steps(site, self.target)
        return tuple(dict.fromkeys(steps))

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the stop. What stops with the servers must return without the undo."""
        plan = super().plan(site)
        return with_side_effects(site, plan, nas_servers.server_units(plan))

    def _require_persistent_exports(self, site: SiteDrivers) -> None:
        shown = self._read_lines(site, DECLARED)
        lines = [line for line in shown if not line.startswith("#")]
        declared = {export_path(line) for line in lines}
        roots = [export_path(line) for line in lines if _ROOT.search(line)]
        mounts = self.mounts(site).values()
        if paths := {str(mount.export) for mount in mounts if mount.protocol == "nfs"}:
            lost = {path for path in paths if not server_path_of_export(path, roots, declared)}
        else:
            lost = {export_path(line) for line in self._read_lines(site, EXPORTS)} - declared
        if lost:
            raise Rejected(
                f"{self.target}: {', '.join(sorted(lost))} is not listed in /etc/exports or "
                "/etc/exports.d, so the NFS server would not export it after a restart; add it "
                "there"
            )


@dataclass(frozen=True)
class NasPortBlockFault(NasOutageFault):
    """Drop all packets to the servers' ports, so that they seem healthy while clients hang."""

    name: str = field(default="nas-block", init=False)

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the steps that add an nftables rule for each port."""
        self.mounts(site)
        return tuple(
            BlockTcpPortStep(table=table, port=port)
            for protocol in self.protocols
            for table, port in BLOCKED_PORTS[protocol].items()
        )


@dataclass(frozen=True)
class NasStaleHandleFault(NasFault):
    """Remove the declared exports while the server runs: handles go stale."""

    spared: tuple[str, ...] = field(default=(), kw_only=True)
    """The exports that stay in place."""
    name: str = field(default="nas-stale", init=False)
    expected_states: frozenset[MountState] = field(
        default=frozenset({MountState.STALE}), init=False
    )

    def real_event(self, site: SiteDrivers) -> RealisticFaultCriteria:
        """Require the length of a reboot. The server responds, so no client times out."""
        reason = "stays exported, because an open disk image or database on it would be corrupted"
        untested = tuple(f"{export}, which {reason}" for export in self.spared)
        return RealisticFaultCriteria(servers=(self.target,), untested=untested)

    def mounts(self, site: SiteDrivers) -> dict[str, NfsMount]:
        """Return the declared NFS mounts, except those of the spared exports."""
        mounts = super().mounts(site)
        return {name: mount for name, mount in mounts.items() if mount.export not in self.spared}

    def without_certain_damage(self, site: SiteDrivers) -> Self:
        """Spare the exports that hold an open disk image or database, unless none would be left.

        No mount option lets a write survive a stale handle. Raises ``DriverError``.
        """
        mounts = self.mounts(site).values()
        hosts = list(dict.fromkeys(mount.host for mount in mounts))
        in_use = {
            PurePosixPath(file.mount.export)
            for fact in site.circumstances.open_writes(hosts, None).values()
            for file in (fact.value.files if fact.value else ())
            if file.content is not None and file.mount.protocol == "nfs"
        }
        exports = {str(mount.export) for mount in mounts}
        spared = {name for name in exports if any(path.is_relative_to(name) for path in in_use)}
        return self if spared == exports else replace(self, spared=tuple(sorted(spared)))

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return a step to remove each export. Raises ``Rejected`` if a path is not exported."""
        mounts = self.mounts(site)
        lines = self._read_lines(site, EXPORTS)
        shown = [match for line in lines if (match := _EXPORT.match(line))]
        exported = {match[1] for match in shown}
        roots = [match[1] for match in shown if _ROOT.search(f"({match[3]})")]
        paths = sorted({str(mount.export) for mount in mounts.values()})
        served = {path: server_path_of_export(path, roots, exported) for path in paths}
        for path in [path for path, there in served.items() if there is None]:
            # exportfs lists a symlink's target, while clients may mount the link.
            led = next(self._read_lines(site, f"readlink -f {shlex.quote(path)} || true"), "")
            served[path] = led if led in exported else None
        missing = {path for path, there in served.items() if there is None}
        if missing:
            raise Rejected(
                f"{self.target} does not export {', '.join(sorted(missing))} ({EXPORTS}); in the "
                "inventory, use the export path that the client mounts (SERVER:EXPORT)"
            )
        try:
            return tuple(
                NfsUnexportStep(path=match[1], client=match[2], options=match[3])
                for match in shown
                if match[1] in served.values()
            )
        except ValidationError as error:
            raise Rejected(
                f"{self.target} has an export that the drill could not restore afterwards: {error}"
            ) from error


def server_path_of_export(
    export: str, roots: Iterable[str], exported: Container[str]
) -> str | None:
    """Return the server-side path of the export that a client mounts, or ``None``.

    With ``fsid=0`` (exports(5)), an NFSv4 client's paths are relative to that root.
    """
    below = (f"{root.rstrip('/')}/{export.lstrip('/')}".rstrip("/") for root in roots)
    return next((path for path in (*below, export) if path in exported), None)


def stop_nas_file_server(node: str) -> NasStopFault:
    """Stop the NFS server of a NAS, and its SMB server if the consent allows that."""
    return NasStopFault(node)


def block_ports_on_nas(node: str) -> NasPortBlockFault:
    """Drop every packet to the NFS port of a NAS, and to its SMB ports if the consent allows."""
    return NasPortBlockFault(node)


def unexport_nas_shares(node: str) -> NasStaleHandleFault:
    """Remove the exports that the declared mounts of a NAS use."""
    return NasStaleHandleFault(node)


def _format_exports(exports: Iterable[Export]) -> str:
    return "".join(f"{path}  {client}({options})\n" for path, client, options in exports)


CHANGES = (
    BlockTcpPortStep(table="blackstart_example", port=57351),
    NfsUnexportStep(path="/example", client="198.51.100.73", options="ro,x73"),
)
ANSWERS: Answers = {
    **nas_connections.ANSWERS,
    **nas_servers.ANSWERS,
    READ_TABLE: simulated_mount_table,
    EXPORTS: lambda host: _format_exports(host.exported),
    DECLARED: lambda host: _format_exports(host.declared_exports),
}
