"""Read what a file server knows about its clients' writes.

NFSv4 and Samba list open files. NFSv3 and ksmbd do not, and a client that copies small files has
none open for long, so the traffic of each connection is sampled too.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    UnexpectedOutputError,
    shell_section,
)
from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.linux.mounts import parse_mountinfo, unescape
from blackstart.model.hosts.mount_probe import PORTS
from blackstart.model.hosts.open_writes import (
    FileServerQuery,
    NasClientOpenFile,
    NasClientTraffic,
    NasWriteActivity,
    NfsExport,
    ShareProtocol,
)
from blackstart.observe.collect.writes.addresses import address_of_endpoint
from blackstart.observe.collect.writes.contents import content_by_name
from blackstart.observe.collect.writes.samba import parse_smbstatus
from blackstart.pace import paced_seconds

SAMPLE_S = 3
_SHELL = ShellScriptFile(__file__)
_CONNECTION = re.compile(r"\d+\s+\d+\s+\S+:(\d+)\s+(\S+:\d+)\s*")
_NFS4_OPEN = re.compile(r'.* superblock: "([^"]+)"(?:, filename: "(.*?)", owner: )?')
_ROOT_EXPORT = re.compile(r"[(,]fsid=(0|root)[,)]")


def sections(query: FileServerQuery) -> Iterator[ScriptSection]:
    """Yield the sections that query the server for the protocols in ``query``."""
    functions = _SHELL("functions")
    activity = functions + _SHELL("activity", SAMPLE_S=SAMPLE_S)
    yield shell_section("activity", SAMPLE_S + 10, activity, source="ss -tin")
    if "nfs" in query.protocols:
        search = _SHELL(
            "paths", WITH_OPENS=str(query.needs_paths).lower(), SEARCH_S=paced_seconds(4)
        )
        yield shell_section("exports", 5, _SHELL("exports"), source="/var/lib/nfs/etab")
        yield shell_section("nfs4", 10, f"{functions}nfs4_opens", source="/proc/fs/nfsd/clients")
        yield shell_section("versions", 10, _SHELL("versions"), source="/proc/net/rpc/nfsd")
        yield shell_section("paths", 15, functions + search, source="find in the exports")
    if "smb" in query.protocols:
        yield shell_section("samba", 15, _SHELL("samba"), source="smbstatus")


def parse(outputs: Mapping[str, Sequence[str]]) -> NasWriteActivity:
    """Parse the output of ``sections``. Raises ``ValueError``."""
    first, last = _parse_samples(outputs["activity"])
    paths = [line.partition(" ")[::2] for line in outputs.get("paths", ())]
    written = None
    if first.written is not None and last.written is not None:
        written = max(last.written - first.written, 0)
    files = (
        *_parse_nfs4_opens(outputs.get("nfs4", ()), paths),
        *parse_smbstatus(outputs.get("samba", ())),
    )
    nfs4_clients = Counter(
        address_of_endpoint(line.split('"')[1])
        for line in outputs.get("nfs4", ())
        if line.startswith("address: ")
    )
    return NasWriteActivity(
        files=tuple(file for file in files if CANARY_PREFIX not in file.path),
        locks=tuple(_nfs_file("", lock, "", paths) for lock in sorted(first.locks & last.locks)),
        traffic=tuple(_traffic_between(first, last)),
        exports=tuple(_parse_exports(outputs.get("exports", ()), first, last)),
        nfs_written=written,
        unlisted=tuple(_unlisted_clients(last, nfs4_clients, outputs)),
        nfs4_clients=frozenset(nfs4_clients),
    )


def _unlisted_clients(
    sample: _FileServerCounters, nfs4_clients: Counter[str], outputs: Mapping[str, Sequence[str]]
) -> Iterator[tuple[ShareProtocol, str]]:
    """Yield the clients that have a connection for which the server lists no open files.

    Linux uses one connection for each version of NFS. An NFSv4 client with ``nconnect`` has more,
    and the server does not say which version each one carries.
    """
    connections = Counter(
        (protocol, address_of_endpoint(endpoint)) for protocol, endpoint in sample.received
    )
    is_complete = _is_nfs4_list_complete(outputs)
    for (protocol, client), count in connections.items():
        needed = 1 if is_complete else count
        is_listed = needed <= nfs4_clients[client] if protocol == "nfs" else outputs.get("samba")
        if not is_listed:
            yield protocol, client


def _is_nfs4_list_complete(outputs: Mapping[str, Sequence[str]]) -> bool:
    """Return whether versions 2 and 3 are each disabled, or unused since the server's boot.

    The kernel rejects the calls of a disabled version (``nfsd_init_request``), and versions cannot
    change while the server runs. It counts every other call before executing it
    (``svc_generic_init_request``). Those counters are static: a restart of the server keeps them,
    and all network namespaces share them, so they can only overstate the use. After a reboot, a
    client reconnects only to send a call, and the counters are read after the connections.

    Procedure 0 (NULL) is a ping that mounts and monitors send, and touches no file. Any other call
    counts, because NFSv3 has no OPEN: a client that has only read so far may be about to write.

    None of this covers a server in user space, such as Ganesha, or a client that was skipped.
    """
    rows = {
        name: values for name, *values in filter(None, map(str.split, outputs.get("versions", ())))
    }
    if not rows.get("versions") or "user-space" in rows or "skipped" in outputs.get("nfs4", ()):
        return False
    # A row of counters begins with their number.
    return all(
        set(rows.get(f"proc{version}", ())[2:]) == {"0"}
        for version in (2, 3)
        if f"+{version}" in rows["versions"]
    )


@dataclass
class _FileServerCounters:
    """The server's counters at one moment. Connections are keyed by protocol and endpoint."""

    received: Counter[tuple[ShareProtocol, str]] = field(default_factory=Counter)
    sent: Counter[tuple[ShareProtocol, str]] = field(default_factory=Counter)
    written: int | None = None
    written_by_export: Counter[str] = field(default_factory=Counter)
    locks: set[str] = field(default_factory=set)


def _parse_samples(lines: Sequence[str]) -> list[_FileServerCounters]:
    _, *blocks = re.split(r"(?m)^sample$", "\n".join(lines))
    if len(blocks) != 2:
        raise UnexpectedOutputError(f"expected two samples of the connections, got {len(blocks)}")
    return [_parse_sample(block.splitlines()) for block in blocks]


def _parse_sample(lines: Sequence[str]) -> _FileServerCounters:
    sample, export = _FileServerCounters(), ""
    for line, following in zip(lines, [*lines[1:], ""], strict=True):
        if connection := _CONNECTION.fullmatch(line):
            protocol: ShareProtocol = "nfs" if int(connection[1]) == PORTS["nfs"] else "smb"
            counters = dict(re.findall(r"\bbytes_(received|acked):(\d+)", following))
            sample.received[protocol, connection[2]] += int(counters.get("received", 0))
            sample.sent[protocol, connection[2]] += int(counters.get("acked", 0))
        match line.split():
            case ["io", _, written]:
                sample.written = int(written)
            case ["th", "0", *_]:  # the module is loaded, but the server is not running
                sample.written = None
            case ["export", "io_write:", written]:
                sample.written_by_export[export] += int(written)
            case ["export", path, *_] if path.startswith("/"):
                export = unescape(path)
            case ["lock", file]:
                sample.locks.add(file)
    return sample


def _traffic_between(
    first: _FileServerCounters, last: _FileServerCounters
) -> Iterator[NasClientTraffic]:
    totals: dict[tuple[ShareProtocol, str], tuple[int, int]] = {}
    growth = last.received - first.received, last.sent - first.sent
    for protocol, endpoint in last.received:
        key = protocol, address_of_endpoint(endpoint)
        received, sent = totals.get(key, (0, 0))
        totals[key] = received + growth[0][protocol, endpoint], sent + growth[1][protocol, endpoint]
    for (protocol, client), (received, sent) in totals.items():
        yield NasClientTraffic(protocol=protocol, client=client, received=received, sent=sent)


def _parse_nfs4_opens(
    lines: Sequence[str], paths: Sequence[tuple[str, str]]
) -> Iterator[NasClientOpenFile]:
    client, has_expired = "", False
    for line in lines:
        key, _, value = line.partition(": ")
        if key == "address":
            client, has_expired = address_of_endpoint(value.strip('"')), False
        elif key == "status":  # the server keeps the state of a vanished client for a day
            has_expired = value in ("courtesy", "expirable")
        elif (match := _NFS4_OPEN.match(line)) and not has_expired:
            yield _nfs_file(client, match[1], match[2] or "", paths)


def _nfs_file(
    client: str, identity: str, name: str, paths: Sequence[tuple[str, str]]
) -> NasClientOpenFile:
    """Describe the file ``MAJOR:MINOR:INODE``, with its full path if the search has found it."""
    major, minor, inode = identity.split(":")
    found = {path for number, path in paths if number == inode and path.endswith(name)}
    path = found.pop() if len(found) == 1 else name.lstrip("/") or f"inode {inode}"
    return NasClientOpenFile(
        protocol="nfs",
        client=client,
        path=path,
        content=content_by_name(path),
        device=f"{int(major, 16)}:{int(minor, 16)}",
        inode=int(inode),
    )


def _parse_exports(
    lines: Sequence[str], first: _FileServerCounters, last: _FileServerCounters
) -> Iterator[NfsExport]:
    mounts = parse_mountinfo(line[6:] for line in lines if line.startswith("mount "))
    entries = [line.split()[1:] for line in lines if line.startswith("export /")]
    growth = last.written_by_export - first.written_by_export
    for escaped in dict.fromkeys(entry[0] for entry in entries):
        path = PurePosixPath(unescape(escaped))
        above = [mount for mount in reversed(mounts) if path.is_relative_to(mount.path)]
        below = [mount for mount in mounts if PurePosixPath(mount.path).is_relative_to(path)]
        nearest = sorted(above, key=lambda mount: -len(mount.path))[:1]
        yield NfsExport(
            path=str(path),
            is_root=any(_ROOT_EXPORT.search(entry[-1]) for entry in entries if entry[0] == escaped),
            devices=frozenset(mount.device for mount in (*nearest, *below)),
            written=growth[str(path)] if last.written_by_export else None,
        )
