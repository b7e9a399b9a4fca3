"""Decide which writes an outage of NFS or SMB shares would put at risk."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from ipaddress import ip_address
from pathlib import PurePosixPath
from typing import Literal

from blackstart.model.faults.table import ShareScope
from blackstart.model.hosts.open_writes import (
    Content,
    FileOpenForWriting,
    HostShareWrites,
    NasClientOpenFile,
    NasClientTraffic,
    NasWriteActivity,
    NfsExport,
    ShareMount,
    ShareProtocol,
)
from blackstart.model.network.address_map import address_map
from blackstart.model.site.inventory import Inventory, NfsMount

MAX_HARD_WAIT_S = 20.0
"""The longest duration of an outage that a hard mount is trusted to hide."""
GUEST_DISK_TIMEOUT_S = 30.0
"""The time after which a guest's disk driver gives up."""
MIN_UPLOAD_BYTES = 16 * 1024
"""By how much a client's requests must exceed twice the replies to count as an upload."""
UNLISTED_BECAUSE = {
    "nfs": "as over NFSv3 (mount the share with NFSv4, or declare a login)",
    "smb": "because smbstatus does not see its SMB server (declare a login)",
}
MAYBE_NCONNECT = (
    "because its extra connections may be NFSv3 instead of `nconnect` (disable NFSv3 on the NAS, "
    "or move every client to NFSv4 and reboot the NAS, or mount without `nconnect`)"
)


@dataclass(frozen=True)
class PlannedShareOutage:
    """A planned interruption of shares.

    ``mounts`` are the declared mounts that it affects. ``is_long`` says that it may last longer
    than ``MAX_HARD_WAIT_S``. ``stall_s`` is how long a write may wait. ``pod_servers`` has the
    address and protocol of each server that the target's pods lose. ``down`` has the names and
    addresses of the machines that go down too, whose writes end anyway.
    """

    scope: ShareScope
    target: str
    mounts: tuple[NfsMount, ...]
    protocols: frozenset[ShareProtocol]
    is_long: bool
    stall_s: float = 0.0
    pod_servers: frozenset[tuple[str, str]] = frozenset()
    down: frozenset[str] = frozenset()


@dataclass(frozen=True)
class OpenWriteRiskAnalyzer:
    """The rules, applied to one outage and the hosts that could be read.

    ``writers`` selects what is reported: only the disks, images and databases that were
    ``identified``, also each ``suspect`` write that may be to one, or ``all`` writes.
    """

    inventory: Inventory
    outage: PlannedShareOutage
    hosts: Mapping[str, HostShareWrites]
    writers: Literal["identified", "suspect", "all"] = "suspect"

    def on_clients(self) -> Iterator[str]:
        """Describe the disks, images and databases whose writes would fail or time out."""
        for host, writes in self.hosts.items():
            groups: dict[tuple[str, ShareMount], list[FileOpenForWriting]] = {}
            for file in () if host in self.outage.down else writes.files:
                is_reported = self._reports(file.content) and (
                    file.content is not None or self.writers == "all"
                )
                if is_reported and self._is_interrupted(host, file.mount):
                    groups.setdefault((file.holder.partition(" (")[0], file.mount), []).append(file)
            for (_, mount), files in groups.items():
                if (risk := self._risk_on(mount, files)) is not None:
                    file = min(files, key=lambda file: file.content == "unidentified file")
                    yield (
                        f"{host}: {file.holder} has the {file.content or 'file'} {file.path}"
                        f"{_and_more(len(files))} open for writing on {mount.path} "
                        f"({mount.source}, {mount.mode}), {risk}"
                    )

    def on_server(self) -> Iterator[str]:
        """Describe the writes that only the server knows of."""
        by_client: dict[tuple[str, ShareProtocol], list[NasClientOpenFile]] = {}
        for file in self._served.files:
            is_reported = self._reports(file.content) and file.client not in self.outage.down
            if is_reported and self._is_withdrawn(file) and self._is_unaccounted(file):
                by_client.setdefault((file.client, file.protocol), []).append(file)
        for (client, protocol), files in by_client.items():
            yield (
                f"{self._describe_client(client)} has {files[0].path}{_and_more(len(files))} open "
                f"for writing on {self.outage.target} over {protocol.upper()}"
            )
        for client, protocol in self._uploaders() if self._reports(None) else ():
            if (client, protocol) not in by_client:
                yield (
                    f"{self._describe_client(client)} is writing to {self.outage.target} over "
                    f"{protocol.upper()}"
                )
        known = {file.inode for writes in self.hosts.values() for file in writes.files}
        locks = [lock for lock in self._served.locks if lock.inode not in known]
        # A lock does not name its client, which may therefore be one that goes down.
        if self.writers == "identified" and self._has_nfs_client_down:
            return
        if locks := [
            lock for lock in locks if self._reports(lock.content) and self._is_withdrawn(lock)
        ]:
            suspects = " or ".join(traffic.client for traffic in self._foreign_traffic("nfs"))
            yield (
                f"{self._describe_client(suspects)} has an NFSv3 write lock on {locks[0].path}"
                f"{_and_more(len(locks))} on {self.outage.target}"
            )

    def unlisted_clients(self) -> Iterator[str]:
        """Describe the clients whose open files neither they nor the server can list.

        An undeclared machine counts only if no mount is declared, or among ``all`` writers.
        """
        machines = address_map(self.inventory)
        for protocol, client in self._served.unlisted:
            if protocol not in self.outage.protocols or self._host_at(client) is not None:
                continue
            counts = self.writers == "all" or machines.machine_at(client) or not self.outage.mounts
            if counts and client not in self.outage.down:
                uses_nfs4 = protocol == "nfs" and client in self._served.nfs4_clients
                reason = MAYBE_NCONNECT if uses_nfs4 else UNLISTED_BECAUSE[protocol]
                yield (
                    f"{self._describe_client(client)} may have files open for writing that "
                    f"{self.outage.target} cannot list, {reason}"
                )

    def _reports(self, content: Content | None) -> bool:
        return self.writers != "identified" or content not in (None, "unidentified file")

    @property
    def _has_nfs_client_down(self) -> bool:
        clients = (traffic.client for traffic in self._served.traffic if traffic.protocol == "nfs")
        return not self.outage.down.isdisjoint(clients)

    def _risk_on(self, mount: ShareMount, files: list[FileOpenForWriting]) -> str | None:
        if mount.mode != "hard":
            return "where writes fail instead of waiting"
        if self.outage.scope == "exports":
            return "where writes fail at once without the export"
        if self.outage.is_long:
            return f"where writes would wait for more than {MAX_HARD_WAIT_S:.0f} s"
        may_time_out = any(file.content in ("guest disk", "unidentified file") for file in files)
        if may_time_out and self.outage.stall_s >= GUEST_DISK_TIMEOUT_S:
            return (
                f"where writes would wait for about {self.outage.stall_s:.0f} s, and a guest gives "
                f"up after {GUEST_DISK_TIMEOUT_S:.0f} s"
            )
        return None

    def _is_interrupted(self, host: str, mount: ShareMount) -> bool:
        outage = self.outage
        declared = {(entry.host, entry.path) for entry in outage.mounts}
        if (host, mount.path) in declared:
            return True
        servers = {
            (other.address, other.protocol)
            for other in self.hosts[host].mounts
            if (host, other.path) in declared
        }
        if outage.scope == "client":  # a declared automount may be idle
            machines = self.inventory.nodes | self.inventory.guests
            servers |= {
                (str(machines[entry.server].address), entry.protocol) for entry in outage.mounts
            }
            return (mount.address, mount.protocol) in servers | outage.pod_servers
        is_same_server = mount.address in {address for address, _ in servers}
        if not is_same_server and not self._is_server_address(host, mount.address):
            return False
        return mount.protocol in outage.protocols and not self._is_spared(mount.export)

    def _is_server_address(self, client: str, address: str) -> bool:
        """Return whether ``client`` reaches the server at an address; an unknown one may."""
        if not address:
            return self.writers != "identified"
        if ip_address(address).is_loopback or address in self._addresses_of(client):
            return client == self.outage.target
        return address in self._addresses_of(self.outage.target)

    def _addresses_of(self, host: str) -> frozenset[str]:
        machine = self.inventory.nodes.get(host) or self.inventory.guests[host]
        return self.hosts.get(host, HostShareWrites()).addresses | {str(machine.address)}

    def _host_at(self, address: str) -> str | None:
        """Return the host that has this address, if it could be read."""
        if address.startswith("127."):
            return self.outage.target
        hosts = sorted(self.hosts, key=lambda host: host != self.outage.target)
        return next((host for host in hosts if address in self._addresses_of(host)), None)

    def _describe_client(self, address: str) -> str:
        if (host := self._host_at(address)) is not None:
            return f"{host} ({address}), outside the mounts that it lists,"
        name = address_map(self.inventory).machine_at(address)
        label = f"{name} ({address})" if name else address or "a client of unknown address"
        return f"{label}, which blackstart cannot read,"

    @property
    def _served(self) -> NasWriteActivity:
        return self.hosts.get(self.outage.target, HostShareWrites()).served

    def _is_unaccounted(self, file: NasClientOpenFile) -> bool:
        """Return whether the client is unreadable, or omits a disk or database that it has open.

        It omits those of a user-space client, and of a guest behind its NAT.
        """
        host = self._host_at(file.client)
        if host is None:
            return True
        name = PurePosixPath(file.path).name.lower()
        listed = (PurePosixPath(own.path).name.lower() for own in self.hosts[host].files)
        # SQLite's rollback journal exists only during a transaction.
        return file.content is not None and name.removesuffix("-journal") not in {*listed}

    def _foreign_traffic(self, protocol: ShareProtocol) -> list[NasClientTraffic]:
        return [
            traffic
            for traffic in self._served.traffic
            if traffic.protocol == protocol and self._host_at(traffic.client) is None
            if traffic.client not in self.outage.down
        ]

    def _uploaders(self) -> Iterator[tuple[str, ShareProtocol]]:
        """Yield the unreadable clients whose traffic during the sample shows that they write."""
        for protocol in sorted(self.outage.protocols):
            foreign = self._foreign_traffic(protocol)
            clients = [
                traffic.client
                for traffic in foreign
                if traffic.received > 2 * traffic.sent + MIN_UPLOAD_BYTES
            ]
            if protocol == "nfs" and (written := self._nfs_written) is not None:
                total = sum(
                    each.received for each in self._served.traffic if each.protocol == "nfs"
                )
                if written == 0:
                    continue
                if not clients and written > total - sum(traffic.received for traffic in foreign):
                    # More was written than the readable hosts sent. A UDP client has no connection.
                    clients = [" or ".join(each.client for each in foreign if each.received)]
            yield from ((client, protocol) for client in clients)

    @property
    def _nfs_written(self) -> int | None:
        """The bytes that were written to the interrupted exports during the sample, if known."""
        counts = [export.written for export in self._withdrawn_exports or ()]
        if not counts or None in counts:
            return self._served.nfs_written
        return sum(count or 0 for count in counts)

    @cached_property
    def _withdrawn_exports(self) -> tuple[NfsExport, ...] | None:
        """The exports that the outage removes, or ``None`` if it may affect all of them."""
        if self.outage.scope != "exports":
            return None
        groups = [self._exports_at(mount.export) for mount in self.outage.mounts]
        return tuple({export for group in groups for export in group}) if all(groups) else None

    def _exports_at(self, path: str) -> list[NfsExport]:
        """Return the innermost export that has a path, which may be relative to the NFSv4 root."""
        exports = self._served.exports
        paths = [PurePosixPath(root.path, path.lstrip("/")) for root in exports if root.is_root]
        containing = [
            export
            for export in exports
            if any(each.is_relative_to(export.path) for each in (*paths, PurePosixPath(path)))
        ]
        return sorted(containing, key=lambda export: len(export.path))[-1:]

    def _is_spared(self, path: str) -> bool:
        """Return whether a path is known to be in an export that stays, with none removed below."""
        withdrawn, exports = self._withdrawn_exports, self._exports_at(path)
        if withdrawn is None or not exports:
            return False
        return not any(
            PurePosixPath(each.path).is_relative_to(exports[0].path) for each in withdrawn
        )

    def _is_withdrawn(self, file: NasClientOpenFile) -> bool:
        if file.protocol not in self.outage.protocols:
            return False
        if self._withdrawn_exports is None:
            return True
        if file.path.startswith("/"):
            path = PurePosixPath(file.path)
            return any(path.is_relative_to(export.path) for export in self._withdrawn_exports)
        return any(file.device in export.devices for export in self._withdrawn_exports)


def _and_more(count: int) -> str:
    return f" and {count - 1} more" if count > 1 else ""
