"""Read a host's current mounts, and what it mounts and unlocks at boot (fstab(5), crypttab(5))."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from itertools import takewhile
from posixpath import basename
from typing import Any

from blackstart.drivers.sections import HIDDEN, ShellScriptFile, builtin_section, shell_section
from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.linux.mounts import parse_mounts, unescape
from blackstart.model.hosts.boot import Bound, Content, CrypttabLine, FstabLine
from blackstart.model.hosts.fstab import COMES_AND_GOES
from blackstart.model.hosts.storage import BlockDevice, MountedFilesystem
from blackstart.model.values.located import FileLine
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.observe.collect.host.mount_options import MOUNT_OPTIONS, read_mount_options
from blackstart.observe.collect.host.subject import (
    FactParser,
    HostFactTopic,
    Lines,
    Rows,
    derive_fact,
)
from blackstart.pace import paced_seconds

# --- Disks, partitions and volumes


def read_devices(lines: Lines) -> tuple[BlockDevice, ...]:
    """Parse the block devices from the JSON output of lsblk(8)."""
    return tuple(
        BlockDevice(
            path=item["path"],
            kind=item["type"] or "",
            transport=item["tran"] or "",
            **{
                name: item[name] or ""
                for name in ("fstype", "uuid", "label", "partuuid", "partlabel")
            },
        )
        for item in json.loads("".join(lines) or '{"blockdevices": []}')["blockdevices"]
    )


# --- fstab, crypttab and current mounts

READ_S = 5
FSTAB, CRYPTTAB = "/etc/fstab", "/etc/crypttab"
_TAG = re.compile(r'^([A-Z]+)=(?:"([^"]*)"|\'([^\']*)\')$')
_URL_CREDENTIALS = re.compile(r"//[^/@]*@")
_IN_THE_INITRD = {"initramfs", "x-initrd.attach"}
CRYPTROOT = "/usr/share/initramfs-tools/hooks/cryptroot"
_NO_KEY = {"", "-", "none"}
_BOUND: tuple[Bound, ...] = ("tang", "shares", "nothing")
_CONTENT: dict[str, Content] = {
    ".": "something",
    "nothing": "nothing",
    "lost": "no answer",
    "closed": "no right",
}
_MOUNTED = """while read -r line; do printf '%s\\n' "$line"; done </proc/self/mounts"""
_SH = ShellScriptFile(__file__)
_LOCAL = "ext2|ext3|ext4|xfs|btrfs|zfs|vfat|f2fs|jfs|bcachefs"
"""File system types on local block devices; any other type may have a dead server."""


def for_each_mount_script(script: str, **values: str) -> str:
    """Build shell text that runs a part of ``mounts.sh`` for every mounted file system."""
    return _SH(
        "each_mount",
        COMES_AND_GOES="|".join(f"{directory}/*" for directory in COMES_AND_GOES),
        EXAMINE=_SH(script, LOCAL=_LOCAL, SECONDS=paced_seconds(READ_S), **values),
    )


def read_fstab(rows: Rows) -> tuple[tuple[FstabLine, ...], tuple[FileLine, ...]]:
    """Parse fstab into its entries, and the lines that programs would reject or misread."""
    entries: list[FstabLine] = []
    misread: list[FileLine] = []
    for number, text in rows:
        if _is_comment(text):
            continue
        fields = re.split(r"[ \t]+", text.strip(" \t"))
        if "\r" in text or len(fields) < 3 or fields[3:4] == ["0"] or _has_invalid_number(fields):
            misread.append(
                FileLine(file=FSTAB, line=number, text=_printable_without_credentials(text))
            )
        if len(fields) < 3:
            continue
        spec, path, fstype, options = (unescape(field) for field in (*fields, "defaults")[:4])
        entries.append(
            FstabLine(
                file=FSTAB,
                line=number,
                spec=_normalize_device_spec(spec),
                path=path.rstrip("/") or "/",
                fstype=fstype,
                options=tuple(_strip_password(option) for option in options.split(",") if option),
                is_verbatim=len(fields) > 3,
            )
        )
    return tuple(entries), tuple(misread)


def read_crypttab(rows: Rows, keys: Collection[str]) -> tuple[CrypttabLine, ...]:
    """Parse the entries of crypttab; ``keys`` lists the key files that exist.

    Raises ``ValueError`` for an incomplete line.
    """
    found = []
    for number, text in rows:
        if _is_comment(text):
            continue
        name, device, *rest = text.split()
        key, options = (*rest, "", "")[:2]
        chosen = tuple(filter(None, options.split(",")))
        # Used when no key is named (systemd-cryptsetup@.service(8)).
        own = f"/etc/cryptsetup-keys.d/{name}.key" if key in _NO_KEY else ""
        early = f"early {name}" in keys or bool({*chosen} & _IN_THE_INITRD)
        found.append(
            CrypttabLine(
                file=CRYPTTAB,
                line=number,
                name=name,
                device=_normalize_device_spec(device),
                key=own if own in keys else "" if key in _NO_KEY else key,
                options=chosen,
                key_exists=own in keys or key in keys,
                clevis=any("clevis" in path for path in keys),
                early=early,
                debian=CRYPTROOT in keys,
                chip=f"chip {name}" in keys and not (early and CRYPTROOT in keys),
                bound=next((to for to in _BOUND if f"{to} {name}" in keys), ""),
                online="online" in keys,
            )
        )
    return tuple(found)


def read_mounted(lines: Collection[str]) -> Iterator[MountedFilesystem]:
    """Parse the lines of ``/proc/self/mounts``. Raises ``ValueError`` for invalid ones."""
    for entry in parse_mounts(lines):
        yield MountedFilesystem(
            source=entry.source, target=entry.path, fstype=entry.type, options=entry.options
        )


def parse_mount_content(lines: Lines) -> dict[str, Content]:
    """Parse whether each mount has content; of two at one path, only the upper is visible."""
    found: dict[str, Content] = {}
    for line in lines:
        state, _, target = line.partition(" ")
        found[unescape(target)] = _CONTENT[state]
    return found


def read_mount_files(lines: Lines) -> dict[str, bool]:
    """Map each file that an fstab option names to whether it exists. Raises ``KeyError``."""
    pairs = (line.partition(" ") for line in lines if not line.startswith(("store ", "real ")))
    return {unescape(path): {"there": True, "gone": False}[state] for state, _, path in pairs}


def read_real_paths(lines: Lines) -> dict[str, str]:
    """Map the paths in fstab to their real paths, with symbolic links resolved."""
    rows = (line.split(" ", 2) for line in lines if line.startswith("real "))
    return {unescape(path).rstrip("/"): real for _, path, real in rows}


def resolve_fstab_paths(
    entries: tuple[FstabLine, ...],
    real: Mapping[str, str],
    mounted: Collection[MountedFilesystem],
    sources: Mapping[str, str],
) -> tuple[FstabLine, ...]:
    """Return the fstab entries with the symbolic links in their paths resolved.

    ``real`` maps paths to their real paths, and ``sources`` maps tags such as UUIDs to devices. If
    ``real`` lacks a mount point, it is taken from a current mount that has the same source and base
    name, and no fstab entry of its own.
    """
    real = dict(real)
    written, targets = {it.path for it in entries}, {it.target for it in mounted}
    for line in (it for it in entries if it.path not in targets):
        for item in mounted:
            if (
                item.source == sources.get(line.spec, line.spec)
                and item.target not in written
                and basename(item.target) == basename(line.path)
            ):
                real.setdefault(line.path, item.target)

    def resolve_links(spec: str) -> str:
        top = max((it for it in real if f"{spec}/".startswith(f"{it}/")), key=len, default="")
        return real.get(top, "") + spec.removeprefix(top)

    def resolve_entry(entry: FstabLine) -> FstabLine:
        path = real.get(entry.path, entry.path)
        is_verbatim = entry.is_verbatim and path == entry.path
        return entry.model_copy(
            update={"path": path, "spec": resolve_links(entry.spec), "is_verbatim": is_verbatim}
        )

    return tuple(map(resolve_entry, entries))


def read_store_paths(lines: Lines) -> Lines:
    """Return the directories of Proxmox VE storage that hold guests' disks, images or scripts."""
    return tuple(line.removeprefix("store ") for line in lines if line.startswith("store "))


def _is_comment(text: str) -> bool:
    return not text.strip() or text.lstrip().startswith("#")


def _has_invalid_number(fields: list[str]) -> bool:
    """Return whether fstab's dump or pass field is not a number; a comment may follow."""
    numbers = takewhile(lambda field: not field.startswith("#"), fields[4:6])
    return any(not field.isdigit() for field in numbers)


def _printable_without_credentials(text: str) -> str:
    return " ".join(_URL_CREDENTIALS.sub("//", repr(text)[1:-1]).split())


def _normalize_device_spec(spec: str) -> str:
    match = _TAG.match(spec)
    tagged = f"{match[1]}={match[2] or match[3] or ''}" if match else spec
    return _URL_CREDENTIALS.sub("//", tagged)


def _strip_password(option: str) -> str:
    """Remove the password from a ``user=NAME%PASSWORD`` option (mount.cifs(8))."""
    return option.partition("%")[0] if option.startswith("user") else option


def _crypttab_fact(reader: FactParser) -> Observed[tuple[CrypttabLine, ...]]:
    """Return the encrypted volumes, and which of their key files exist."""
    keys = reader.fact("crypt_keys", frozenset)
    if keys.value is None:
        return propagate_unknown(keys)
    there = keys.value
    return reader.fact_from_file(CRYPTTAB, lambda rows: read_crypttab(rows, there))


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    fstab = reader.fact_from_file(FSTAB, read_fstab)
    mounted = reader.fact("mounted", lambda lines: tuple(read_mounted(lines)))
    real = reader.fact("mount_files", read_real_paths).value or {}
    sources = {
        tag: it.path
        for it in reader.fact("devices", read_devices).value or ()
        for tag in (f"UUID={it.uuid}", f"LABEL={it.label}", f"PARTUUID={it.partuuid}")
    }
    return {
        "fstab": derive_fact(
            fstab, lambda it: resolve_fstab_paths(it[0], real, mounted.value or (), sources)
        ),
        "malformed_fstab_lines": derive_fact(fstab, lambda found: found[1]),
        "suspect_fstab_options": reader.fact(MOUNT_OPTIONS.name, read_mount_options),
        "crypttab": _crypttab_fact(reader),
        "mounted": mounted,
        "mount_has_content": reader.fact("content", parse_mount_content),
        "fstab_option_files_exist": reader.fact("mount_files", read_mount_files),
        "proxmox_storage_directories": reader.fact("mount_files", read_store_paths),
    }


MOUNTED = builtin_section("mounted", _MOUNTED, source="/proc/self/mounts")
MOUNTS = HostFactTopic(
    _parse_facts,
    (
        MOUNTED,
        shell_section(
            "crypt_keys", 8, HIDDEN + _SH("crypt_keys"), source="key files of /etc/crypttab"
        ),
        shell_section(
            "mount_files",
            4,
            HIDDEN + _SH("mount_files"),
            source="files named in /etc/fstab and storage.cfg",
        ),
        MOUNT_OPTIONS,
        shell_section(
            "content",
            READ_S + 3,
            for_each_mount_script("content", CANARY=CANARY_PREFIX),
            source="/proc/self/mounts, listing each mount with a timeout",
        ),
    ),
    {FSTAB: "table", CRYPTTAB: "all"},
)
