"""Read the files that a host's processes and devices have open for writing on shares."""

import shlex
from collections import defaultdict
from collections.abc import Mapping, Sequence

from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    UnexpectedOutputError,
    program_section,
    shell_section,
)
from blackstart.linux import databases
from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.linux.mounts import PROTOCOL_OF_TYPE, option_values, parse_mountinfo
from blackstart.model.hosts.open_writes import FileOpenForWriting, HostShareWrites, ShareMount
from blackstart.observe.collect.writes import contents
from blackstart.observe.collect.writes.addresses import normalise_address
from blackstart.pace import paced_seconds

MAX_HEADERS = 50
_SHELL = ShellScriptFile(__file__)


def sections(
    types: str = "|".join(PROTOCOL_OF_TYPE), sysfs: str = "/sys", swaps: str = "/proc/swaps"
) -> tuple[ScriptSection, ...]:
    """Return the sections that list a host's addresses and its open files on these file systems."""
    named = (contents.IMAGE_NAMES, databases.FILE_NAMES, contents.ORDINARY_NAMES)
    script = _SHELL(
        "files",
        TYPES=shlex.quote(f"^({types})$"),
        SYS=shlex.quote(sysfs),
        SWAPS=shlex.quote(swaps),
        NAMED=shlex.quote("|".join(named)),
        MAX_HEADERS=MAX_HEADERS,
        HEADER_S=paced_seconds(3),
        HEADER_BYTES=contents.HEADER_BYTES,
    )
    return (
        program_section("addresses", 5, "ip", "-o", "address", source="ip address"),
        shell_section("files", 30, script, source="the open files in /proc"),
    )


def parse(outputs: Mapping[str, Sequence[str]]) -> HostShareWrites:
    """Parse the output of ``sections``. Raises ``ValueError``."""
    records: dict[str, list[str]] = defaultdict(list)
    for line in outputs["files"]:
        kind, _, rest = line.partition(" ")
        records[kind].append(rest)
    if "complete" not in records:
        raise UnexpectedOutputError("the list of open files is incomplete; it needs awk and /proc")
    mounts = {line.split()[0]: _parse_mount(line) for line in records["mount"]}
    rows = (line.split() for line in outputs["addresses"])
    return HostShareWrites(
        addresses=frozenset(
            normalise_address(row[3].partition("/")[0])
            for row in rows
            if row[2:3] in (["inet"], ["inet6"])
        ),
        mounts=tuple(dict.fromkeys(mounts.values())),
        files=(*_device_files(records, mounts), *_process_files(records, mounts)),
    )


def _parse_mount(line: str) -> ShareMount:
    (mount,) = parse_mountinfo([line])
    options = option_values(mount.options)
    is_nfs = mount.type.startswith("nfs")
    mode = next((option for option in ("soft", "softerr") if option in options), "hard")
    return ShareMount(
        path=mount.path,
        source=mount.source,
        protocol="nfs" if is_nfs else "smb",
        address=normalise_address(options["addr"]) if "addr" in options else "",
        mode=mode if is_nfs else "SMB",
    )


def _device_files(
    records: Mapping[str, list[str]], mounts: Mapping[str, ShareMount]
) -> list[FileOpenForWriting]:
    loops = (line.split(" ", 2) for line in records["loop"])
    swaps = (line.split(" ", 2) for line in records["swap"])
    return [
        FileOpenForWriting(
            path=path, mount=mounts[mount_id], holder=f"/dev/{device}", content="disk image"
        )
        for mount_id, device, path in loops
    ] + [
        FileOpenForWriting(
            path=path, mount=mounts[mount_id], holder="the kernel", content="swap file"
        )
        for mount_id, _, path in swaps
    ]


def _process_files(
    records: Mapping[str, list[str]], mounts: Mapping[str, ShareMount]
) -> list[FileOpenForWriting]:
    processes = {row[0]: row[1:] for row in (line.split(" ", 2) for line in records["process"])}
    headers = {
        link: bytes.fromhex(digits)
        for link, _, digits in (line.partition(" ") for line in records["header"])
    }
    files = []
    for line in records["file"]:
        mount_id, pid, access, inode, link, path = line.split(" ", 5)
        if CANARY_PREFIX in path:
            continue
        unit, program = processes[pid]
        path = path.removesuffix(" (deleted)")
        where = f", {unit}" if unit.endswith(".service") else ""
        files.append(
            FileOpenForWriting(
                path=path,
                mount=mounts[mount_id],
                holder=f"{program} (pid {pid}{where})",
                content=contents.identify(
                    path, program, is_readable=access == "rw", header=headers.get(link)
                ),
                inode=int(inode) if inode.isdigit() else None,
            )
        )
    return files
