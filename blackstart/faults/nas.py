"""NAS faults: stop the NFS server, drop its packets, or make its file handles stale.

With a stopped or silent server a ``hard`` mount hangs (nfs(5)); without its export it returns
``ESTALE``. The effect is confirmed on the clients, because the server's state says nothing about
them.
"""

from __future__ import annotations

import re
import shlex
from abc import abstractmethod
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, Literal

from pydantic import Field, ValidationError

from blackstart.drivers.base import Site
from blackstart.errors import DriverError, Rejected
from blackstart.faults.base import Plan, Proof, poll_until_proven
from blackstart.faults.on_host import LOOK_TIMEOUT_S, HostFault
from blackstart.faults.units import stop_steps_for_unit
from blackstart.model.inventory import NfsMount
from blackstart.model.mount_answer import (
    PORTS,
    MountAnswer,
    MountState,
    mount_probe_command,
    parse_mount_probe,
)
from blackstart.model.steps import Answers, Change, Export, Simulated, Undo
from blackstart.model.subjects import mounts_to_probe, subject
from blackstart.model.undo import DropTable, OwnTable
from blackstart.pace import paced, paced_seconds

TABLE = "blackstart_nas_block"
UNITS = "systemctl show --property=Id,ActiveState nfs-server.service nfs-kernel-server.service"
"""A command that shows the NFS server unit. One name is an alias, so ``Id`` gives the real one."""
EXPORTS = "exportfs -s"
DECLARED = "cat /etc/exports /etc/exports.d/*.exports 2>/dev/null; true"
QUESTION_S = paced_seconds(3)
BITE_WINDOW_S = paced(20.0)
"""Seconds within which clients must show the fault; each mount test contacts the server."""
_ROOT = re.compile(r"[(,]fsid=(?:0|root)[,)]")
_EXPORT = re.compile(r"^(\S+)\s+([^\s(]+)\((\S*)\)$")
ExportPath = Annotated[str, Field(pattern=r"^/[A-Za-z0-9/._-]{1,200}$")]
ExportClient = Annotated[str, Field(pattern=r"^[A-Za-z0-9*?@._:/\[\]-]{1,200}$")]
ExportOptions = Annotated[str, Field(pattern=r"^[A-Za-z0-9_=,:.@/+-]{1,400}$")]


class DropPort(Change):
    """Drop every packet to one TCP port of the host, so that its clients hang (nft(8)).

    The rule is in a separate table with priority -300, so existing rules are untouched and deleting
    the table undoes it.
    """

    kind: Literal["drop-port"] = "drop-port"
    table: OwnTable
    port: Annotated[int, Field(ge=1, le=65535)]

    def cuts_network(self) -> bool:
        """Return ``False``: interfaces and routes stay, and the undo deletes the table."""
        return False

    def possible(self) -> str:
        """Return a test that nft works and that the table does not exist yet."""
        return DropTable(table=self.table).proof()

    def command(self) -> str:
        """Return the command that creates the table and its rule in one transaction."""
        rules = (
            f"table inet {self.table} {{ chain input {{ type filter hook input priority -300; "
            f"tcp dport {self.port} drop; }}; }}"
        )
        return f"printf '%s\\n' '{rules}' | nft -f -"

    def undo(self) -> tuple[Undo, ...]:
        return (DropTable(table=self.table),)

    def drops(self, peer: str | None, port: int) -> bool:
        return peer is None and port == self.port


class Reexport(Undo):
    """Undo step: export a path to a client again with its earlier options (exportfs(8)).

    ``exportfs -r`` is avoided because it removes manual exports. ``client`` and ``options`` are as
    ``exportfs -s`` prints them, which recreates the same export.
    """

    kind: Literal["reexport"] = "reexport"
    path: ExportPath
    client: ExportClient
    options: ExportOptions

    @property
    def exportfs_argument(self) -> str:
        """The export as ``CLIENT:PATH`` for exportfs(8), with an IPv6 client in brackets."""
        address, slash, prefix = self.client.partition("/")
        client = f"[{address}]{slash}{prefix}" if ":" in address else self.client
        return f"{client}:{self.path}"

    def command(self) -> str:
        return f"exportfs -i -o '{self.options}' '{self.exportfs_argument}'"

    def proof(self) -> str:
        """Return a test that exactly this export is active."""
        return (
            f'exportfs -s | awk \'$1 == "{self.path}" && $2 == "{self.client}({self.options})" '
            "{found = 1} END {exit !found}'"
        )

    def simulate(self, host: Simulated) -> None:
        host.exported.add((self.path, self.client, self.options))

    def simulate_proof(self, host: Simulated) -> bool:
        return (self.path, self.client, self.options) in host.exported


class Unexport(Change):
    """Remove one export while the server runs: clients' handles go stale (exportfs(8))."""

    kind: Literal["unexport"] = "unexport"
    path: ExportPath
    client: ExportClient
    options: ExportOptions

    @property
    def _reexport_step(self) -> Reexport:
        return Reexport(path=self.path, client=self.client, options=self.options)

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a test that the path is exported to the client with these options."""
        return self._reexport_step.proof()

    def command(self) -> str:
        return f"exportfs -u '{self._reexport_step.exportfs_argument}'"

    def undo(self) -> tuple[Undo, ...]:
        return (self._reexport_step,)

    def simulate(self, host: Simulated) -> None:
        host.exported = {it for it in host.exported if it[:2] != (self.path, self.client)}


@dataclass(frozen=True)
class NasFault(HostFault):
    """Base class of the NAS faults; it finds the affected mounts and tests them on the clients."""

    target: str
    expected_states: frozenset[MountState] = field(init=False)

    @abstractmethod
    def changes(self, site: Site) -> tuple[Change, ...]:
        """Return the changes that inject the fault. Raises ``DriverError``."""

    def mounts(self, site: Site) -> dict[str, NfsMount]:
        """Return the declared NFS mounts of this server. Raises ``Rejected`` if there is none."""
        declared = mounts_to_probe(site.inventory)
        mounts = {
            name: mount
            for name, mount in declared.items()
            if (mount.server, mount.protocol) == (self.target, "nfs")
        }
        if not mounts:
            raise Rejected(
                f"the inventory declares no mount from {self.target}, so the effect of "
                f"{self.name} could not be observed; add mounts: "
                f"{{NAME: {{host: HOST, path: /mnt/NAME, server: {self.target}, export: /EXPORT}}}}"
            )
        return mounts

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """Return the affected mounts and the Compose projects that use them."""
        mounts = self.mounts(site)
        projects = [
            f"compose/{name}"
            for name, project in site.inventory.compose.items()
            for mount in mounts.values()
            if mount.host == project.guest
            and any(
                f"{place}/".startswith(f"{mount.path}/")
                for place in (project.directory, project.sentinel or project.directory)
            )
        ]
        return (*(subject("mount", name) for name in mounts), *dict.fromkeys(projects))

    def read_prior_state(self, site: Site) -> Mapping[str, Any]:
        """Record that every mount responds. Raises ``Rejected`` if one fails before the fault."""
        ill = [
            f"{subject('mount', name)} on {mount.host} {seen.state}: {seen.detail}"
            for name, mount in self.mounts(site).items()
            if (seen := probe_mount(site, mount)).state is not MountState.ANSWERS
        ]
        if ill:
            raise Rejected(
                f"the fault {self.name} would prove nothing, because a mount already fails: "
                f"{'; '.join(ill)}; fix that first"
            )
        return {"answering": [subject("mount", name) for name in self.mounts(site)]}

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Confirm within 20 s that one mount on each client shows the fault."""
        return self._wait_for_mount_states(site, self.expected_states)[0]

    def prove_lasting(self, site: Site, plan: Plan) -> Proof:
        """Confirm that the clients' mounts are still affected by the fault.

        A client that has rebooted has no mount to test. In that case, check on the server that the
        fault has not been undone.
        """
        shown, states = self._wait_for_mount_states(
            site, self.expected_states | {MountState.NOT_MOUNTED}
        )
        if not shown.holds or MountState.NOT_MOUNTED not in states:
            return shown
        undone = [
            action.kind for action in plan.undo if self.command_succeeds(site, action.proof())
        ]
        return (
            Proof(False, f"{self.target}: the fault was undone early: {', '.join(undone)}")
            if undone
            else shown
        )

    def _wait_for_mount_states(
        self, site: Site, states: frozenset[MountState]
    ) -> tuple[Proof, set[MountState]]:
        """Wait up to 20 s until the affected mounts are in one of ``states``.

        One mount is tested for each pair of client and server. Returns the proof, and the states
        seen in the last poll.
        """
        mounts = self.mounts(site).items()
        clients = {(it.host, it.server, it.protocol): (name, it) for name, it in mounts}

        observed: set[MountState] = set()

        def all_affected() -> Proof:
            observed.clear()
            proofs = [
                self._check_mount_state(site, *it, states, observed) for it in clients.values()
            ]
            return Proof(all(it.holds for it in proofs), "; ".join(it.detail for it in proofs))

        late = f"not every NFS client was affected within {BITE_WINDOW_S:.0f} s of {self.name}"
        return poll_until_proven(
            site, all_affected, bound_s=BITE_WINDOW_S, otherwise=late
        ), observed

    def _read_lines(self, site: Site, question: str) -> Iterator[str]:
        return filter(None, map(str.strip, self.read(site, question).splitlines()))

    def _check_mount_state(
        self,
        site: Site,
        name: str,
        mount: NfsMount,
        states: frozenset[MountState],
        observed: set[MountState],
    ) -> Proof:
        try:
            answer = probe_mount(site, mount)
        except DriverError as error:
            site.runner.forget(mount.host)
            return Proof(False, f"{subject('mount', name)} could not be tested: {error}")
        observed.add(answer.state)
        still = "still " if answer.state is MountState.ANSWERS else ""
        detail = f": {answer.detail}" if answer.detail else ""
        where = f"{subject('mount', name)} on {mount.host}"
        return Proof(answer.state in states, f"{where} {still}{answer.state}{detail}")


@dataclass(frozen=True)
class NasStop(NasFault):
    """Stop the NFS server's unit, which also removes all its exports (nfs.systemd(7))."""

    name: str = field(default="nas-stop", init=False)
    expected_states: frozenset[MountState] = field(
        default=frozenset({MountState.HANGS, MountState.FAILS}), init=False
    )

    def changes(self, site: Site) -> tuple[Change, ...]:
        """Return the steps that stop the NFS server and its dependent units.

        Raises ``Rejected`` if starting it again would not restore the exports.
        """
        mounts = self.mounts(site)
        shown = self._read_lines(site, DECLARED)
        lines = [line for line in shown if not line.startswith("#")]
        declared = {line.split()[0].strip('"') for line in lines}
        roots = [line.split()[0].strip('"') for line in lines if _ROOT.search(line)]
        paths = sorted({str(mount.export) for mount in mounts.values()})
        lost = [path for path in paths if server_path_of_export(path, roots, declared) is None]
        if lost:
            raise Rejected(
                f"{self.target}: {', '.join(lost)} is not listed in /etc/exports or "
                "/etc/exports.d, so the NFS server would not export it after a restart; add it "
                "there"
            )
        return stop_steps_for_unit(site, self.target, self._find_nfs_unit(site))

    def _find_nfs_unit(self, site: Site) -> str:
        # Blocks of KEY=VALUE, separated by empty lines (systemctl(1)).
        blocks = (block.splitlines() for block in self.read(site, UNITS).strip().split("\n\n"))
        units = (dict(line.partition("=")[::2] for line in block) for block in blocks)
        active = [unit["Id"] for unit in units if unit.get("ActiveState") == "active"]
        if not active:
            raise Rejected(
                f"{self.target} has no active NFS server unit ({UNITS}); use the fault nas-block, "
                "which does not need one"
            )
        return active[0]


@dataclass(frozen=True)
class NasBlock(NasFault):
    """Drop all packets to the NFS port, so that the server seems healthy while clients hang."""

    name: str = field(default="nas-block", init=False)
    expected_states: frozenset[MountState] = field(
        default=frozenset({MountState.HANGS, MountState.FAILS}), init=False
    )

    def changes(self, site: Site) -> tuple[Change, ...]:
        """Return the step that adds the nftables rule."""
        self.mounts(site)
        return (DropPort(table=TABLE, port=PORTS["nfs"]),)


@dataclass(frozen=True)
class NasStale(NasFault):
    """Remove the declared exports while the server runs: handles go stale."""

    name: str = field(default="nas-stale", init=False)
    expected_states: frozenset[MountState] = field(
        default=frozenset({MountState.STALE}), init=False
    )

    def changes(self, site: Site) -> tuple[Change, ...]:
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
                Unexport(path=match[1], client=match[2], options=match[3])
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


def probe_mount(site: Site, mount: NfsMount) -> MountAnswer:
    """Test whether a mount responds on its client, within seconds. Raises ``DriverError``."""
    line = mount_probe_command(mount.path, QUESTION_S)
    result = site.runner.run(mount.host, line, timeout_s=LOOK_TIMEOUT_S)
    seen = parse_mount_probe(mount.path, QUESTION_S, result.exit_code, result.stdout, result.stderr)
    if seen is None:
        raise Rejected(f"the mounts on {mount.host} could not be tested: {result.stderr.strip()}")
    return seen


def nas_stop(node: str) -> NasStop:
    """Stop the NFS server of a NAS."""
    return NasStop(node)


def nas_block(node: str) -> NasBlock:
    """Drop every packet to the NFS port of a NAS."""
    return NasBlock(node)


def nas_stale(node: str) -> NasStale:
    """Remove the exports that the declared mounts of a NAS use."""
    return NasStale(node)


def _simulated_units(host: Simulated) -> str:
    state = "active" if host.active("nfs-server.service") else "inactive"
    return "\n".join([f"Id=nfs-server.service\nActiveState={state}\n"] * 2)


def _format_exports(exports: Iterable[Export]) -> str:
    return "".join(f"{path}  {client}({options})\n" for path, client, options in exports)


CHANGES = (
    DropPort(table="blackstart_example", port=57351),
    Unexport(path="/example", client="198.51.100.73", options="ro,x73"),
)
ANSWERS: Answers = {
    UNITS: _simulated_units,
    EXPORTS: lambda host: _format_exports(host.exported),
    DECLARED: lambda host: _format_exports(host.declared_exports),
}
