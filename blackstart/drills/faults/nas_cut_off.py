"""The ``nas-cut-off`` fault: drop a client's packets to the NFS or SMB port of its NAS.

Only the client is changed, so the NAS needs no login and no consent. All shares of a server use the
same connection, so they are cut off together and each must be declared. The volumes of pods cannot
be, because their paths change with each pod; a consent with ``pods: true`` covers them instead.
"""

import json
import re
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from ipaddress import ip_address
from pathlib import PurePosixPath
from typing import Annotated, Literal

from pydantic import Field

from blackstart.drills.faults.base import POD_SERVERS, FaultPlan
from blackstart.drills.faults.nas import NasFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.linux.mounts import PROTOCOL_OF_TYPE, option_values
from blackstart.model.faults.deadman import HOME
from blackstart.model.faults.steps import Answers, FaultStep, SimulatedHostProtocol, UndoStep
from blackstart.model.faults.undo import DeleteNftTableStep, OwnTable
from blackstart.model.hosts.mount_probe import PORTS, MountState
from blackstart.model.hosts.open_writes import ShareProtocol
from blackstart.model.network.address_map import address_map
from blackstart.model.outages.share_clients import ASSUMED_POD_MOUNT, assumed_pod_server, shares_of
from blackstart.model.outages.subjects import mounts_to_probe
from blackstart.model.site.consent_entry import PODS
from blackstart.model.site.hosting import consents_for_pods
from blackstart.model.site.inventory import NfsMount
from blackstart.model.values.printable import printable
lazy from blackstart.model.site.consent_hint import consent_command

MOUNTED = (
    f'echo "$HOME"; findmnt --json --list --types {",".join(PROTOCOL_OF_TYPE)} '
    "--output TARGET,SOURCE,FSTYPE,OPTIONS || [ $? = 1 ]"  # 1: there is no such mount
)
NEEDED = (HOME, "/etc/systemd/system", "/usr/bin")
"""Paths that the dead-man timer reads, which must not be on a share that is cut off."""
_SERVER = re.compile(r"^(//[^/]*|[^/]*:)")
_POD_VOLUME = re.compile(
    r"/pods/[0-9a-f-]{32,36}/volume(s|-subpaths)/|/plugins/kubernetes\.io/csi/"
)
"""Where a kubelet mounts volumes, below its root directory, which differs between distributions."""


class BlockServerTrafficStep(FaultStep):
    """Drop the host's own packets to and from one port of a server (nft(8)).

    Packets that it forwards for its guests, and the server's other ports, are unaffected.
    """

    kind: Literal["drop-server"] = "drop-server"
    table: OwnTable
    address: Annotated[str, Field(pattern=r"^[0-9a-f:.]{2,45}$")]
    port: Annotated[int, Field(ge=1, le=65535)]

    def cuts_network(self) -> bool:
        """Return ``False``, because ssh uses another port."""
        return False

    def possible(self) -> str:
        """Return a test that nft works and that the table does not exist yet."""
        return DeleteNftTableStep(table=self.table).proof()

    def command(self) -> str:
        """Return the command that creates the table and its rules in one transaction."""
        family = "ip6" if ":" in self.address else "ip"
        chains = " ".join(
            f"chain {hook} {{ type filter hook {hook} priority -300; {family} {end}addr "
            f"{self.address} meta l4proto {{ tcp, udp }} th {end}port {self.port} drop; }};"
            for hook, end in (("output", "d"), ("input", "s"))
        )
        return f"printf '%s\\n' 'table inet {self.table} {{ {chains} }}' | nft -f -"

    def undo(self) -> tuple[UndoStep, ...]:
        return (DeleteNftTableStep(table=self.table),)

    def drops(self, peer: str | None, port: int) -> bool:
        return (peer, port) == (self.address, self.port)


@dataclass(frozen=True)
class MountedShare:
    """A mounted share, with the address and port that the kernel uses for it."""

    path: str
    source: str
    server: tuple[str, int]
    protocol: ShareProtocol = "nfs"

    @property
    def is_pod_volume(self) -> bool:
        """Whether a kubelet has mounted the share."""
        return _POD_VOLUME.search(self.path) is not None

    @classmethod
    def from_findmnt_row(cls, row: dict[str, str]) -> MountedShare:
        """Parse a row of findmnt(8) output. Raises ``KeyError`` or ``ValueError``."""
        options = option_values(row["options"].split(","))
        address = str(ip_address(options["addr"].partition("%")[0]))
        protocol: ShareProtocol = "nfs" if row["fstype"].startswith("nfs") else "smb"
        port = int(options.get("port", 0)) or PORTS[protocol]
        # A bind mount of a directory shows as SOURCE[/directory].
        source = row["source"].partition("[/")[0]
        return cls(row["target"], source, (address, port), protocol)

    def is_part_of(self, other: MountedShare) -> bool:
        """Return whether this is ``other`` or a directory of it, however each names the server.

        The source of a Docker volume has no server name at all: ``:/export``.
        """
        own, others = (PurePosixPath(_SERVER.sub("", it.source)) for it in (self, other))
        return self.server == other.server and own.is_relative_to(others)


@dataclass(frozen=True)
class NasCutOffFault(NasFault):
    """Cut the client ``target`` off from ``nas``, or from all its file servers if ``None``."""

    nas: str | None = None
    name: str = field(default="nas-cut-off", init=False)
    expected_states: frozenset[MountState] = field(
        default=frozenset({MountState.HANGS, MountState.FAILS}), init=False
    )

    def mounts(self, site: SiteDrivers) -> dict[str, NfsMount]:
        """Return this client's declared mounts. Raises ``Rejected`` if it needs one."""
        mounts = {
            name: mount
            for name, mount in mounts_to_probe(site.inventory).items()
            if mount.host == self.target and self.nas in (None, mount.server)
        }
        if not mounts and not consents_for_pods(site.inventory, self.target):
            raise Rejected(
                f"the inventory declares no mount on {self.target} from {self.nas or 'a NAS'}; "
                f"add one to `mounts:` with host: {self.target}"
            )
        return mounts

    def tested_mounts(self, site: SiteDrivers) -> dict[str, NfsMount]:
        """Add one present mount of each share that the pods use, named by its source."""
        machines = address_map(site.inventory)
        volumes = {
            share.source: NfsMount.model_construct(
                host=self.target,
                path=share.path,
                server=machines.machine_at(share.server[0]) or share.server[0],
                export=_SERVER.sub("", share.source),
                protocol=share.protocol,
            )
            for share in self._pod_volumes(site)
        }
        return volumes | self.mounts(site)

    def _pod_volumes(self, site: SiteDrivers) -> list[MountedShare]:
        """Return the pods' mounts that are to be cut off; without consent, there are none."""
        if not consents_for_pods(site.inventory, self.target):
            return []
        _, shares = self._read_home_and_shares(site)
        paths = {mount.path for mount in self.mounts(site).values()}
        declared = {share.server for share in shares if share.path in paths}
        machines = address_map(site.inventory)
        return [
            share
            for share in shares
            if share.is_pod_volume
            and (
                share.server in declared or self.nas in (None, machines.machine_at(share.server[0]))
            )
        ]

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the cut, and record which shares the pods lose. Raises ``DriverError``."""
        plan = super().plan(site)
        blocked = {(change["address"], change["port"]) for change in plan.parameters["changes"]}
        volumes = [share for share in self._pod_volumes(site) if share.server in blocked]
        if not volumes:
            return plan
        servers = sorted({(share.server[0], share.protocol) for share in volumes})
        sources = ", ".join(sorted({share.source for share in volumes}))
        plan = replace(plan, blast_radius=(*plan.blast_radius, shares_of(self.target)))
        plan = plan.with_parameters({POD_SERVERS: [list(server) for server in servers]})
        return plan.with_notice(printable(f"the pods on {self.target} lose {sources}"))

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return a drop rule for each server address and port that the kernel actually uses.

        Raises ``Rejected`` if that would cut off an undeclared share, logins or the dead-man timer.
        """
        self.read_prior_state(site)  # refuses a mount that already fails, and triggers an automount
        paths = {mount.path for mount in self.mounts(site).values()}
        home, shares = self._read_home_and_shares(site)
        declared = [share for share in shares if share.path in paths]
        if missing := paths - {share.path for share in declared}:
            raise Rejected(f"{self.target}: no share is mounted at {', '.join(sorted(missing))}")
        volumes = self._pod_volumes(site)
        servers = dict.fromkeys(share.server for share in (*declared, *volumes))
        if not servers:
            raise Rejected(
                f"the drill would prove nothing, because no pod on {self.target} has mounted a "
                f"share from {self.nas or 'a NAS'}; start one there, or drill another client"
            )
        for share in (it for it in shares if it.server in servers):
            for needed in (home, *NEEDED):
                if PurePosixPath(needed).is_relative_to(share.path):
                    raise Rejected(
                        f"{self.target}: {needed} is on {share.source}, so logins or the dead-man "
                        "timer would hang without that share; drill another client"
                    )
            is_consented = share.is_pod_volume and consents_for_pods(site.inventory, self.target)
            if not is_consented and not any(map(share.is_part_of, declared)):
                day = datetime.fromtimestamp(site.clock.wall(), UTC).date()
                allow = consent_command(site.inventory, self.target, self.name, {PODS: True}, day)
                remedy = (
                    f"it is a pod's volume; to allow cutting those off, run: {allow}"
                    if share.is_pod_volume
                    else "add it to `mounts:`, or unmount it for the drill"
                )
                raise Rejected(
                    f"{self.target}: {share.source} at {share.path} would be cut off too; {remedy}"
                )
        return tuple(
            BlockServerTrafficStep(table=f"blackstart_nas_cut_{number}", address=address, port=port)
            for number, (address, port) in enumerate(servers)
        )

    def _read_home_and_shares(self, site: SiteDrivers) -> tuple[str, list[MountedShare]]:
        """Return the login's home directory and all mounted shares. Raises ``DriverError``."""
        home, _, table = self.read(site, MOUNTED).partition("\n")
        try:
            rows = json.loads(table)["filesystems"] if table.strip() else ()
            return home, [MountedShare.from_findmnt_row(row) for row in rows]
        except (KeyError, TypeError, ValueError) as error:
            raise Rejected(
                f"the mount table of {self.target} could not be parsed: {error!r}"
            ) from error


def cut_off_from_nas(client: str, nas: str | None = None) -> NasCutOffFault:
    """Cut a node or guest off from its NFS and SMB shares, or from those of one ``nas``."""
    return NasCutOffFault(client, nas)


def _simulated_mounts(host: SimulatedHostProtocol) -> str:
    machines = host.inventory.nodes | host.inventory.guests
    rows = [
        {
            "target": mount.path,
            "source": f"{mount.server}:{mount.export}",
            "fstype": "nfs4" if mount.protocol == "nfs" else "cifs",
            "options": f"rw,addr={machines[mount.server].address}",
        }
        for mount in host.inventory.mounts.values()
        if mount.host == host.name
    ]
    if consents_for_pods(host.inventory, host.name):
        address = assumed_pod_server(host.inventory)
        volume = {"target": ASSUMED_POD_MOUNT, "source": f"{address}:/volume", "fstype": "nfs4"}
        rows.append(volume | {"options": f"rw,addr={address}"})
    return f"/root\n{json.dumps({'filesystems': rows})}"


CHANGES = tuple(
    BlockServerTrafficStep(table="blackstart_example", address=address, port=57351)
    for address in ("198.51.100.73", "2001:db8::73")
)
ANSWERS: Answers = {MOUNTED: _simulated_mounts}
