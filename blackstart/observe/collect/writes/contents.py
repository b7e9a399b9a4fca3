"""Identify guest disks, disk images and databases by their process, name or first bytes."""

import re

from blackstart.linux.databases import has_database_signature, is_database, is_database_file
from blackstart.model.hosts.open_writes import Content

# The kernel truncates the name of a process to 15 characters.
_HYPERVISORS = re.compile(
    r"kvm|qemu-(kvm|system-.*)|firecracker|cloud-hyperviso|crosvm|VBoxHeadless|VirtualBoxVM"
    r"|vmware-vmx"
)
_IMAGE_SERVERS = re.compile(r"qemu-(nbd|storage-da)|nbdkit|nbd-server|tgtd|tapdisk|fuse2fs")
_DOWNLOADERS = re.compile(
    r"wget2?|curl|aria2c|transmission.*|qbittorrent.*|deluged?|rtorrent.*|nzbget|sabnzbd.*"
)

# These two patterns are also awk's, so they use POSIX syntax. They match lower-case paths.
IMAGE_NAMES = r"[.](qcow2?|qed|raw|img|vmdk|vdi|vhdx?|avhdx|sparseimage)$|[.]sparsebundle/"
ORDINARY_NAMES = (
    r"[.](log|out|err|txt|csv|jsonl?|pid|lock|lck|part|partial|crdownload|iso|zip|rar|7z|tar|gz|xz"
    r"|zst|pdf|epub|mkv|mp4|m4[abv]|avi|mov|webm|ts|mp3|flac|ogg|opus|wav|jpe?g|png|heic|srt|nfo)$"
    r"|[.]log[.][0-9]+$|[.]!qb$"
)
HEADER_BYTES = 20
_IMAGE_SIGNATURES = (b"QFI\xfb", b"KDMV", b"vhdxfile", b"conectix", b"LUKS\xba\xbe")


def content_by_name(path: str) -> Content | None:
    """Return what a file's name says that it holds, or ``None``."""
    if re.search(IMAGE_NAMES, path.lower()):
        return "disk image"
    return "database" if is_database_file(path) else None


def identify(path: str, program: str, *, is_readable: bool, header: bytes | None) -> Content | None:
    """Return what a file that ``program`` writes holds, or ``None`` for an ordinary file.

    ``is_readable`` says that the program can also read it, as it must with a disk or a database.
    ``header`` is the start of the file, if that was read.
    """
    named = content_by_name(path)
    if named is None and re.search(ORDINARY_NAMES, path.lower()):
        return None
    if named == "disk image" and _DOWNLOADERS.fullmatch(program):
        return None
    if is_readable and _HYPERVISORS.fullmatch(program):
        return "guest disk"
    if is_readable and _IMAGE_SERVERS.fullmatch(program):
        return "disk image"
    if is_database(program):
        return "database"
    return named or (_content_by_header(header) if is_readable else None)


def _content_by_header(header: bytes | None) -> Content | None:
    if header is None:
        return "unidentified file"
    if has_database_signature(header):
        return "database"
    return "disk image" if header.startswith(_IMAGE_SIGNATURES) else None
