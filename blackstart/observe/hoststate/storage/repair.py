"""Build the commands that mount a broken file system again."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Sequence

from blackstart.linux.systemd import quote_units
from blackstart.model.hosts.units import mount_unit
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.comparison import HostStateChangesBuilder
from blackstart.observe.hoststate.model import MountedFilesystemState
from blackstart.observe.hoststate.storage.users import users_of
from blackstart.observe.hoststate.subject import as_user

_SYSTEM_MOUNTS = frozenset({"/", "/usr", "/var", "/var/lib", "/var/log", "/etc"})
"""The mount points that cannot be unmounted while the system runs."""


def remount_command(
    comparison: HostStateChangesBuilder, point: str, owners: Iterable[str] = ()
) -> str:
    """Return the command that mounts a share anew, and restarts ``owners`` and its other users."""
    points = _with_nested(comparison, [point], with_images=False)
    users = sorted({*owners, *users_of(points, comparison.before)})
    return " && ".join(
        (
            *_service_commands(comparison, "stop", users),
            f"umount -l {shlex.quote(point)}",
            *(_mount_command(comparison, path) for path in points),
            *_service_commands(comparison, "start", users),
        )
    )


def repair_command(
    comparison: HostStateChangesBuilder, points: Sequence[str], mount: MountedFilesystemState
) -> str:
    """Return the command that unmounts a failed file system, checks it, and mounts it again.

    XFS and Btrfs recover when they are mounted. ``e2fsck -p`` makes only safe repairs.
    """
    is_ext = mount.type.startswith("ext")
    if _SYSTEM_MOUNTS.intersection(points):
        command = "systemctl reboot" if comparison.before.runs_systemd else "reboot"
        return f"{command}  # the boot runs e2fsck" if is_ext else command
    points = _with_nested(comparison, points, with_images=True)
    users = users_of(points, comparison.before)
    steps = [*_service_commands(comparison, "stop", users), shlex.join(["umount", *points[::-1]])]
    if is_ext:
        target = mount.backing_file or mount.source
        if mount.backing_offset:
            target += f"?offset={mount.backing_offset}"
        # The exit status 1 means that errors were corrected.
        steps.append(f"e2fsck -fp {shlex.quote(target)}; [ $? -le 1 ]")
    steps += (_mount_command(comparison, point) for point in points)
    return " && ".join((*steps, *_service_commands(comparison, "start", users)))


def _with_nested(
    comparison: HostStateChangesBuilder, points: Sequence[str], *, with_images: bool
) -> list[str]:
    """Return mount points with the mounts below them, in the order in which they are mounted."""
    mounts = comparison.after.mounts.value or comparison.before.mounts.value or {}
    nested = (
        path
        for path, mount in mounts.items()
        for point in points
        # The server's own mounts inside a share appear at their first use.
        if with_images or not mount.server
        if is_below(path, point) or (with_images and is_below(mount.backing_file, point))
    )
    return [*dict.fromkeys((*points, *nested))]


def _mount_command(comparison: HostStateChangesBuilder, point: str) -> str:
    state, path, name = comparison.before, shlex.quote(point), mount_unit(point)
    units = state.units.value.units if state.units.value else {}
    unit, mount = units.get(name), (state.mounts.value or {}).get(point)
    if f"{name.removesuffix('.mount')}.automount" in units:
        return f"ls -d {shlex.quote(f'{point}/.')}"
    if unit is None or mount is None or unit.file == "generated":
        return f"mount {path}"
    if unit.file not in ("", "transient"):
        # Unlike a start, a restart works before systemd has noticed the unmount.
        return f"systemctl restart {path}"
    options = [*mount.options, *(() if mount.writable else ("ro",))]
    if mount.backing_offset:
        options.append(f"offset={mount.backing_offset}")
    flags = ["-o", ",".join(options)] if options else []
    return shlex.join(
        ["mount", "-t", mount.type, *flags, mount.backing_file or mount.source, point]
    )


def _service_commands(
    comparison: HostStateChangesBuilder, verb: str, owners: Sequence[str]
) -> Iterator[str]:
    containers = [owner for owner in owners if owner.startswith("container ")]
    units = [name for name in owners if name not in containers]
    if system_units := [name for name in units if not comparison.is_user_unit(name)]:
        yield f"systemctl {verb} {quote_units(*system_units)}"
    for user, manager in (comparison.before.user_units.value or {}).items():
        if own := [name for name in units if name in manager.units and name not in system_units]:
            yield as_user(shlex.quote(user), f"systemctl {verb} {quote_units(*own)}")
    yield from filter(None, (comparison.container_command(owner, verb) for owner in containers))
