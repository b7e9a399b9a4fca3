"""Read the kernels that a host could boot, its boot loader, and the timeout of the boot menu.

Formats: the GRUB manual (an unset or negative ``timeout`` waits for a key forever), and systemd's
boot loader interface (``LoaderInfo`` has the loader's name in UTF-16, after four bytes of
attributes).
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any, get_args

from blackstart.drivers.sections import (
    FOUND,
    ShellScriptFile,
    UnexpectedOutputError,
    builtin_section,
    only_if_path_exists,
    shell_section,
)
from blackstart.model.hosts.boot import BootLoader, BootPool, GrubMenuTimeout, KernelReleases
from blackstart.model.values.located import FileLine
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.observe.collect.host.subject import FactParser, Files, HostFactTopic, Lines, Rows

PINS = ("/etc/kernel/next-boot-pin", "/etc/kernel/proxmox-boot-pin")
PARTITIONS = "/etc/kernel/proxmox-boot-uuids"
_SH = ShellScriptFile(__file__)
LIST_KERNELS = _SH("kernels")
_BOOT_POOL = _SH("boot_pool", PARTITIONS=PARTITIONS)
_LINE = re.compile(r"^(/[^:]+):(\d+):([^#]*)")
_TIMEOUT = re.compile(r"""(?:^|[\s;])((?:set\s+)?timeout=["']?(-?\d+)["']?)(?=[\s;]|$)""")
_SUPERUSERS = re.compile(r"""(?:^|[\s;])superusers=["']?[^\s"';]""")
_BOOT_POOLS: dict[str, BootPool] = {it: it for it in get_args(BootPool)}
# Files left by package managers, which no boot loader offers (grub-mkconfig(8)).
_LEFT_OVER = re.compile(r"\.(dpkg-\w+|rpmsave|rpmnew|sig)$")
_UNPRINTED = re.compile(r"[^ -~]")


def read_kernels(lines: Lines) -> KernelReleases:
    """Parse the installed kernels and the running one; pin files are read separately."""
    kinds = ("running", "image", "initrd", "modules", "firmware", "saved", "given", "microcode")
    found: dict[str, list[str]] = {kind: [] for kind in kinds}
    for line in lines:
        kind, _, release = line.partition(" ")
        if kind != "path":  # read by boot_files
            found[kind].append(release)
    (running,) = found["running"]
    images = [it for it in found["image"] if not _LEFT_OVER.search(it)]
    # A boot loader pads each file to a multiple of four bytes.
    microcode = sum(int(size) + 3 for size in found["microcode"])
    return KernelReleases(
        running=running,
        images=tuple(sorted(images)),
        initrds=tuple(sorted(found["initrd"])),
        modules=tuple(sorted(found["modules"])),
        # GRUB boots its configured or saved default entry, if that names a release.
        pinned=max((it for it in images if it in "".join(found["saved"])), default=""),
        firmware=tuple(sorted(found["firmware"])),
        bare=any(int(size) <= microcode for size in found["given"]),
    )


def non_empty_lines(rows: Rows) -> Lines:
    """Return the non-empty lines of a file, stripped."""
    return tuple(text.strip() for _, text in rows if text.strip())


def read_pin(files: Files) -> str:
    """Return the pinned kernel; a pin for the next boot overrides the permanent one."""
    return next((words[0] for path in PINS if (words := non_empty_lines(files.get(path, ())))), "")


def read_loader(lines: Lines) -> BootLoader:
    """Parse the boot loader's name and the evidence of GRUB. Raises ``ValueError``."""
    named, grub = "", []
    for line in lines:
        kind, _, rest = line.partition(" ")
        if kind == "named":
            named = _UNPRINTED.sub("", rest).strip()
        elif kind == "grub":
            grub.append(rest)
        else:
            raise UnexpectedOutputError.quoting(line)
    return BootLoader(named=named, grub=tuple(grub))


def parse_menu_timeouts(lines: Lines) -> tuple[GrubMenuTimeout, ...]:
    """Parse every numeric ``timeout`` in the GRUB menus. Raises ``ValueError``."""
    found = []
    for line in lines:
        match = _LINE.match(line)
        if match is None:
            raise UnexpectedOutputError.quoting(line)
        found += [
            GrubMenuTimeout(file=match[1], line=int(match[2]), text=text, seconds=int(seconds))
            for text, seconds in _TIMEOUT.findall(match[3])
        ]
    return tuple(found)


def parse_boot_blockers(lines: Lines) -> tuple[FileLine, ...]:
    """Find GRUB settings that make a boot wait for a person or end in a rescue shell.

    With ``superusers``, an entry that is not ``--unrestricted`` asks for a password. Fedora and its
    relatives keep their entries elsewhere (``blscfg``), and those are not restricted.
    """
    rows = [
        FileLine(file=match[1], line=int(match[2]), text=match[3].strip())
        for line in lines
        if (match := _LINE.match(line))
    ]
    found: list[FileLine] = []
    for file in dict.fromkeys(row.file for row in rows):
        own = [row for row in rows if row.file == file]
        # The first entry is the one that boots by default.
        entry = [it.text for it in own if it.line == _first_line_starting_with(own, "menuentry")]
        if entry and "--unrestricted" not in entry and not any(it.text == "blscfg" for it in own):
            found += [row for row in own if _SUPERUSERS.search(row.text)]
        kernel = [row for row in own if row.line == _first_line_starting_with(own, "linux")]
        found += [row for row in kernel if not row.text.startswith("linux")]
    return tuple(found)


def _first_line_starting_with(rows: Iterable[FileLine], word: str) -> int:
    return next((row.line for row in rows if row.text.startswith(word)), 0)


def read_boot_pool(lines: Lines) -> BootPool:
    """Parse whether GRUB can read the ZFS pool that holds the kernels."""
    (word,) = lines
    return _BOOT_POOLS[word]


def _kernels_with_pin(reader: FactParser) -> Observed[KernelReleases]:
    """Return the installed kernels, including which of them is pinned."""
    seen = reader.fact("kernels", read_kernels)
    pinned = reader.fact_from_files(PINS[1], read_pin)
    if seen.value is None or pinned.value is None:
        return propagate_unknown(seen if seen.value is None else pinned)
    kernels = seen.value.model_copy(update={"pinned": pinned.value or seen.value.pinned})
    return Observed(source=seen.source, value=kernels)


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "kernels": _kernels_with_pin(reader),
        "proxmox_boot_partition_uuids": reader.fact_from_file(PARTITIONS, non_empty_lines),
        "boot_loader": reader.fact("loader", read_loader),
        "boot_menu_timeouts": reader.fact("menus", parse_menu_timeouts),
        "boot_menu_prompts": reader.fact("menus", parse_boot_blockers),
        "grub_zfs_compatibility": reader.fact("boot_pool", read_boot_pool),
    }


KERNEL = HostFactTopic(
    _parse_facts,
    (
        builtin_section(
            "kernels", LIST_KERNELS, source="/boot, /lib/modules, /proc/sys/kernel/osrelease"
        ),
        builtin_section(
            "loader",
            _SH("loader"),
            source="LoaderInfo of the firmware, /boot/grub, /boot/grub2, grub-install",
        ),
        only_if_path_exists(
            shell_section(
                "menus",
                5,
                _SH("menus"),
                statuses=FOUND,
                source="grub.cfg below /boot/grub, /boot/grub2, /boot/efi/EFI",
            ),
            *("/boot/grub", "/boot/grub2", "/boot/efi/EFI"),
        ),
        only_if_path_exists(
            shell_section("boot_pool", 10, _BOOT_POOL, source="grub-probe --target=fs /boot"),
            "/sys/module/zfs",
            otherwise="echo none",
        ),
    ),
    {PARTITIONS: "all", PINS[0]: "all", PINS[1]: "all"},
)
