"""Resolve a virtual machine's drives into the files on its hypervisor, with their backing files."""

import json
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from blackstart.copies.twin.guests.model import RunningVm, VmDrive
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import Unproven

_SH = sections.ShellScriptFile(__file__)
_GIB = 1 << 30


@dataclass(frozen=True, slots=True)
class DiskImageLayer:
    """One file of an image. The guest sees ``size`` bytes, and the file has at most ``extent``."""

    path: str
    format: str
    size: int
    extent: int
    is_on_san: bool = False


class NetworkDriveError(Unproven):
    """A drive is on a storage server to which QEMU connects by itself, as with Ceph."""


Image = tuple[DiskImageLayer, ...]
"""A file, followed by its backing files."""


def resolve(runner: CommandRunner, host: str, vm: RunningVm) -> dict[VmDrive, Image]:
    """Return the image of each drive. Raises ``Unproven`` and ``DriverError``.

    A missing CD is left out, and so are libvirt's UEFI variables, which it would create again.
    """
    wanted = [
        sections.shell_section(
            f"image{index}",
            90,
            _SH(
                "image",
                MANAGER=vm.manager,
                SOURCE=shlex.quote(it.source),
                FORMAT=shlex.quote(it.format),
            ),
        )
        for index, it in enumerate(vm.drives)
    ]
    answers = sections.run(runner, host, wanted, timeout_s=sections.max_duration_s(wanted) + 30)
    images = {}
    for drive, answer in zip(vm.drives, (answers[it.name] for it in wanted), strict=True):
        if answer.error is not None:
            raise Unproven(f"{drive.source} could not be read: {answer.error}")
        if answer.lines == ("remote",):
            raise NetworkDriveError(
                f"{drive.source} is not a file or a block device on the hypervisor"
            )
        if answer.lines != ("missing",):
            images[drive] = parse(drive, answer.lines)
        elif drive.role not in ("cdrom", "template") and (drive.role, vm.manager) != (
            "variables",
            "libvirt",
        ):
            raise Unproven(f"{drive.source} does not exist")
    return images


def parse(drive: VmDrive, lines: Sequence[str]) -> Image:
    """Build an image from the output of ``qemu-img info``. Raises ``Unproven``."""
    is_on_san = "san" in lines[:1]
    try:
        layers = map(_layer, json.loads("\n".join(lines[is_on_san:])))
        return tuple(replace(it, is_on_san=is_on_san) for it in layers)
    except (ValueError, LookupError, TypeError) as error:
        raise Unproven(
            f"could not parse qemu-img's description of {drive.source}: {error!r}"
        ) from None


def _layer(info: Mapping[str, Any]) -> DiskImageLayer:
    path, kind, size = str(info["filename"]), info["format"], int(info["virtual-size"])
    # QEMU would open the extents of a VMDK or a qcow2 data file by name, on this computer.
    has_other_files = "data-file" in info.get("format-specific", {}).get("data", {})
    if kind not in ("raw", "qcow2") or has_other_files or info.get("encrypted") or path[:1] != "/":
        raise Unproven(f"{path} is not a raw image or a plain qcow2 image")
    if kind == "raw":
        return DiskImageLayer(path, kind, size, size)
    # The file grows while it is read, and each internal snapshot may hold a whole disk.
    # The bound stays the same from run to run, because it identifies the cached blocks.
    copies = 2 + len(info.get("snapshots", ()))
    return DiskImageLayer(path, kind, size, (size // _GIB + 1) * _GIB * copies)
