"""Verify the files that a boot loads: kernel images, initrds, and GRUB's core image on BIOS hosts.

Formats: the kernel's ``driver-api/early-userspace/buffer-format`` and ``arch/x86/boot``, and the
GRUB manual ("GRUB image files").
"""

from collections.abc import Iterable, Mapping
from typing import Any

from blackstart.drivers.sections import (
    HIDDEN,
    ShellScriptFile,
    UnexpectedOutputError,
    only_if_path_exists,
    shell_section,
)
from blackstart.model.hosts.boot_files import BootFile, GrubImage
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.observe.collect.host.kernel import LIST_KERNELS, PARTITIONS, PINS, read_kernels
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_SH = ShellScriptFile(__file__)


def read_boot_files(listed: Iterable[list[str]], lines: Lines) -> tuple[BootFile, ...]:
    """Join the list of boot files with their verification results. Raises ``ValueError``.

    ``listed`` has ``KIND RELEASE PATH`` for each file, and ``lines`` has ``STATE PATH REASON``.
    """
    results = {path: (state, why) for state, path, why in (f"{it} ".split(" ", 2) for it in lines)}
    if not all(path.startswith("/") for path in results):
        raise UnexpectedOutputError.quoting(lines[0])
    found = []
    for kind, release, path in listed:
        state, reason = results.get(
            path, ("unchecked", "the file was not selected for verification")
        )
        fields = {"kind": kind, "release": release, "path": path, "state": state}
        found.append(BootFile.model_validate({**fields, "reason": reason.strip()}))
    return tuple(found)


def _parse_listed_files(lines: Lines) -> list[list[str]]:
    read_kernels(lines)  # rejects output that is not a list of kernels
    return [line.split(" ", 3)[1:] for line in lines if line.startswith("path ")]


def _boot_file_states(reader: FactParser) -> Observed[tuple[BootFile, ...]]:
    """Return the state of each file that the ``kernels`` section lists with its path."""
    listed = reader.fact("kernels", _parse_listed_files)
    if listed.value is None:
        return propagate_unknown(listed)
    if not (rows := listed.value):
        return Observed(source=listed.source, value=())
    return reader.fact("boot_files", lambda lines: read_boot_files(rows, lines))


def read_grub_images(lines: Lines) -> tuple[GrubImage, ...]:
    """Parse the state of each disk's GRUB core image from ``STATE DISK DIRECTORY`` lines."""
    keys = ("state", "disk", "directory")
    return tuple(GrubImage.model_validate(dict(zip(keys, it.split(), strict=True))) for it in lines)


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "kernel_and_initrd_integrity": _boot_file_states(reader),
        "grub_images": reader.fact("grub_images", read_grub_images),
    }


BOOT_FILES = HostFactTopic(
    _parse_facts,
    (
        shell_section(
            "boot_files",
            30,
            _SH("numbers") + _SH("boot_files", KERNELS=LIST_KERNELS, PINS=" ".join(PINS)),
            source="kernel and initrd in /boot",
        ),
        only_if_path_exists(
            shell_section(
                "grub_images",
                20,
                HIDDEN + _SH("numbers") + _SH("grub_images", PARTITIONS=PARTITIONS),
                source="GRUB's core image on each disk, and in /boot",
            ),
            *("/boot/grub", "/boot/grub2"),
        ),
    ),
)
