"""Read a host's disks, RAID arrays, thin pools, encrypted datasets and NFS exports.

Formats: md(4), mdadm.conf(5), lvm.conf(5), zfsprops(7), exports(5).
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from typing import Any

from blackstart.drivers.sections import (
    FOUND,
    HIDDEN,
    ShellScriptFile,
    only_if_path_exists,
    program_section,
    shell_section,
)
from blackstart.linux.mounts import unescape
from blackstart.model.hosts.raid_status import read_arrays, read_pool
from blackstart.model.hosts.storage import (
    EncryptedDataset,
    FreeSpace,
    NfsExports,
    ZfsImportSettings,
)
from blackstart.model.values.located import FileLine
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.observe.clusters.kinds.md_array import ARRAYS
from blackstart.observe.collect.host.mounts import read_devices
from blackstart.observe.collect.host.subject import FactParser, Files, HostFactTopic, Lines, Rows
from blackstart.runtime.redaction import mask_and_shorten

_SH = ShellScriptFile(__file__)
_LSBLK = ("lsblk", "-J", "-l", "-o", "PATH,TYPE,FSTYPE,UUID,LABEL,PARTUUID,PARTLABEL,TRAN")
_LINK = ("-printf", "%p %l\\n")
# On Debian, and on other distributions (mdadm.conf(5)).
MDADM = ("/etc/mdadm/mdadm.conf", "/etc/mdadm.conf")
ETAB, EXPORTS, MORE_EXPORTS = "/var/lib/nfs/etab", "/etc/exports", "/etc/exports.d/"
ALONE = "-all"
_ROW = re.compile(r"^(/[^:]+):(\d+):(.*)$")
# A comment begins outside quotes only.
_LVM_WORD = re.compile(r"""("(?:[^"\\]|\\.)*"|'[^']*')|#.*""")
_LVM_LIST = r"""\[(?:"(?:[^"\\]|\\.)*"|'[^']*'|[^\]"'])*\]"""
_THIN_CHECK = re.compile(
    rf"""(?<![\w"'])thin_check_options\s*=\s*({_LVM_LIST}|"(?:[^"\\]|\\.)*"|'[^']*')"""
)
_ACTIVE = re.compile(rf"""(?<![\w"'])auto_activation_volume_list\s*=\s*({_LVM_LIST})""")
_WORDS = {"there": True, "asked": False, "gone": False, "fed": False}


def read_links(lines: Lines) -> dict[str, str]:
    """Map the symbolic links below /dev to their absolute targets."""
    pairs = (line.partition(" ") for line in lines)
    return {
        path: posixpath.normpath(posixpath.join(posixpath.dirname(path), target))
        for path, _, target in pairs
    }


def parse_free_space(line: str) -> FreeSpace:
    """Parse a file system's size and free space from a line of ``stat -f``.

    The format is ``BLOCK-SIZE BLOCKS AVAILABLE INODES INODES-FREE PATH``.
    """
    block, blocks, free, inodes, inodes_free, path = line.split(" ", 5)
    return FreeSpace(
        path=path,
        size=int(block) * int(blocks),
        free=int(block) * int(free),
        inodes=int(inodes),
        inodes_free=int(inodes_free),
    )


def parse_device_name_mention(line: str) -> FileLine:
    """Parse a mention of a disk's device name from grep's ``FILE:LINE:MATCH``."""
    file, number, text = line.split(":", 2)
    return FileLine(file=file, line=int(number), text=text)


def read_datasets(lines: Lines) -> tuple[EncryptedDataset, ...]:
    """Parse the ZFS datasets with their own key, and whether it loads without a passphrase."""
    found = []
    for line in lines:
        word, key, name = line.split(" ", 2)
        if word in ("noauto", "locked", "uncached", "unscanned", "unstored"):
            continue
        if word == "unknown":
            raise ValueError(f"unknown key location {mask_and_shorten(key, 40)!r}")
        found.append(
            EncryptedDataset(
                name=name, key=key, key_exists=_WORDS[word], uses_passphrase=word != "fed"
            )
        )
    return tuple(found)


def zfs_names_marked(lines: Lines, word: str) -> Lines:
    """Return the ZFS dataset or pool names from the output lines that begin with ``word``.

    The script marks datasets with ``canmount=noauto``, pools that are not in the cache file
    (``uncached``), and pools that are not Proxmox VE storage (``unstored``).
    """
    return tuple(line.split(" ", 2)[2] for line in lines if line.startswith(f"{word} "))


def read_pool_import(lines: Lines) -> ZfsImportSettings:
    """Parse the settings that could keep ZFS pools from being imported at boot."""
    return ZfsImportSettings(
        scan_skipped=bool(zfs_names_marked(lines, "unscanned")),
        not_in_proxmox=zfs_names_marked(lines, "unstored"),
    )


def read_thin_checks(lines: Lines) -> tuple[FileLine, ...]:
    """Return the effective ``thin_check_options`` of LVM, each joined into one line.

    ``lvmlocal.conf`` takes precedence over ``lvm.conf`` (lvm.conf(5)). Raises ``ValueError``, also
    for an unterminated value.
    """
    counting: tuple[FileLine, ...] = ()
    for file, rows in _group_by_file(lines).items():
        text = "\n".join(rows.values())
        found = [*_THIN_CHECK.finditer(text)]
        if len(found) != len(re.findall(r"""(?<![\w"'])thin_check_options\s*=""", text)):
            raise ValueError(f"{file}: thin_check_options")
        numbers = [*rows]
        counting = (
            tuple(
                FileLine(
                    file=file,
                    line=numbers[text.count("\n", 0, match.start())],
                    text=f"thin_check_options = {' '.join(match[1].split())}",
                )
                for match in found
            )
            or counting
        )
    return counting


def read_active_volumes(lines: Lines) -> Lines:
    """Return LVM's ``auto_activation_volume_list``, or ``*`` if all volumes are activated."""
    texts = ("\n".join(rows.values()) for rows in _group_by_file(lines).values())
    lists = [match[1] for text in texts for match in _ACTIVE.finditer(text)]
    return tuple(re.findall(r"[^\s\[\],\"']+", lists[-1])) if lists else ("*",)


def _group_by_file(lines: Lines) -> dict[str, dict[int, str]]:
    """Group grep's ``FILE:LINE:TEXT`` output by file and line number, without comments."""
    found: dict[str, dict[int, str]] = {}
    for line in lines:
        match = _ROW.match(line)
        if match is None:
            raise ValueError(mask_and_shorten(line, 80))
        plain = _LVM_WORD.sub(lambda word: word[1] or "", match[3])
        found.setdefault(match[1], {})[int(match[2])] = plain
    return found


def read_declared_arrays(files: Files) -> Lines:
    """Return the UUIDs of the RAID arrays that mdadm.conf(5) declares.

    The result is empty if there are no ``ARRAY`` lines, in which case mdadm assembles all that it
    finds. It ends with ``-all`` if ``AUTO -all`` forbids assembling undeclared arrays.

    As in mdadm, indented lines continue the previous one, keywords are case-insensitive and may be
    cut to three letters, and ``<ignore>`` arrays do not count.
    """
    lines: list[list[str]] = []
    for _, text in (row for path in files if path.startswith(MDADM) for row in files[path]):
        words = text.partition("#")[0].split()
        if words and text[:1].isspace() and lines:
            lines[-1] += words
        elif words:
            lines.append(words)
    named = tuple(
        word.partition("=")[2].strip("\"'").lower()
        for line in lines
        if len(line[0]) >= 3 and "array".startswith(line[0].lower()) and "<ignore>" not in line
        for word in line
        if word.lower().startswith("uuid=")
    )
    autos = [line[1:] for line in lines if line[0].lower() == "auto"]
    return (*named, ALONE) if any(words[:1] == [ALONE] for words in autos) else named


def read_exports(files: Mapping[str, Rows]) -> NfsExports:
    """Parse the active NFS exports (from etab) and the configured ones."""
    written = [path for path in files if path == EXPORTS or path.startswith(MORE_EXPORTS)]
    return NfsExports(
        now=tuple(dict.fromkeys(_exported_paths(files.get(ETAB, ())))),
        written=tuple(
            dict.fromkeys(found for path in written for found in _exported_paths(files[path]))
        ),
    )


def read_export_links(lines: Lines) -> dict[str, str]:
    """Map each configured export path to its real path, from pairs of lines."""
    pairs = zip(lines[::2], lines[1::2], strict=True)
    return {posixpath.normpath(unescape(written)): path for written, path in pairs}


def _resolved_exports(reader: FactParser) -> Observed[NfsExports]:
    """Return the active and configured exports, with links resolved as exportfs does."""
    seen, links = (
        reader.fact_from_files(ETAB, read_exports),
        reader.fact("export_links", read_export_links),
    )
    if seen.value is None:
        return seen
    if links.value is None:
        return propagate_unknown(links)
    written = dict.fromkeys(links.value.get(path, path) for path in seen.value.written)
    return Observed(
        source=seen.source, value=NfsExports(now=seen.value.now, written=tuple(written))
    )


def _exported_paths(rows: Rows) -> Iterator[str]:
    """Yield the exported path, which may be quoted, of each entry in an exports file."""
    joined = ""
    for _, text in rows:
        joined += text.strip() if not text.rstrip().endswith("\\") else text.strip()[:-1] + " "
        if text.rstrip().endswith("\\"):
            continue
        line, joined = joined.strip(), ""
        if not line or line.startswith("#"):
            continue
        path = line[1:].partition('"')[0] if line.startswith('"') else line.split()[0]
        yield posixpath.normpath(unescape(path))


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "devices": reader.fact("devices", read_devices),
        "device_links": reader.fact("links", read_links),
        "free_space": reader.fact("rooms", lambda lines: tuple(map(parse_free_space, lines))),
        "unstable_device_name_uses": reader.fact(
            "device_names", lambda lines: tuple(map(parse_device_name_mention, lines))
        ),
        "raid_arrays": reader.fact("arrays", read_arrays),
        "mdadm_conf_array_uuids": reader.fact_from_files(MDADM[0], read_declared_arrays),
        "encrypted_datasets": reader.fact("datasets", read_datasets),
        "datasets_not_mounted_at_boot": reader.fact(
            "datasets", lambda it: zfs_names_marked(it, "noauto")
        ),
        "pools_missing_from_zpool_cache": reader.fact(
            "datasets", lambda it: zfs_names_marked(it, "uncached")
        ),
        "zfs_import_limits": reader.fact("datasets", read_pool_import),
        "storage_pools": reader.fact("pools", lambda lines: tuple(map(read_pool, lines))),
        "thin_check_options": reader.fact("lvm", read_thin_checks),
        "lvm_auto_activation_volumes": reader.fact("lvm", read_active_volumes),
        "nfs_exports": _resolved_exports(reader),
    }


# The safety guards run this section and ``ARRAYS`` as well; see ``upkeep``.
POOLS = only_if_path_exists(
    shell_section("pools", 8, _SH("pools"), source="zpool list, /sys/fs/btrfs, dmsetup"),
    "/sys/module/zfs",
    "/sys/module/dm_raid",
    "/sys/fs/btrfs",
)
STORAGE = HostFactTopic(
    _parse_facts,
    (
        ARRAYS,
        only_if_path_exists(
            shell_section(
                "datasets",
                8,
                HIDDEN + _SH("datasets") + _SH("pool_cache"),
                source="zfs get keylocation, canmount",
            ),
            "/sys/module/zfs",
        ),
        POOLS,
        only_if_path_exists(
            shell_section(
                "lvm",
                5,
                _SH("lvm"),
                statuses=FOUND,
                source="/etc/lvm/lvm.conf, /etc/lvm/lvmlocal.conf",
            ),
            "/etc/lvm",
        ),
        only_if_path_exists(
            shell_section(
                "export_links", 5, _SH("export_links"), source="readlink -f (/etc/exports)"
            ),
            EXPORTS,
            MORE_EXPORTS,
        ),
        program_section("devices", 6, *_LSBLK, source="lsblk"),
        program_section(
            "links",
            5,
            *("find", "/dev", "-xdev", "-maxdepth", "3", "-type", "l", *_LINK),
            source="find /dev -type l",
        ),
        shell_section("rooms", 5, _SH("rooms"), source="stat -f"),
        shell_section(
            "device_names",
            8,
            _SH("device_names"),
            statuses=FOUND,
            source="cron, /etc/systemd/system, /usr/local/bin, /usr/local/sbin, vzdump.conf",
        ),
    ),
    {
        **{f"{path}{more}": "all" for path in MDADM for more in ("", ".d/*.conf")},
        **{ETAB: "all", EXPORTS: "all", f"{MORE_EXPORTS}*.exports": "all"},
    },
)
