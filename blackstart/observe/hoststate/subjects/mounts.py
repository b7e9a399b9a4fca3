"""The mounted file systems, with their sources.

Swap space is not compared.
"""

import re
import shlex
from collections.abc import Mapping

from blackstart.drivers.sections import ScriptSectionOutput, ShellScriptFile, shell_section
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import MountedFilesystemState
from blackstart.observe.hoststate.storage import health
from blackstart.observe.hoststate.storage.failures import add_failures
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicGroup,
)
lazy from blackstart.linux.mounts import is_remote, parse_mountinfo
lazy from blackstart.model.hosts.fstab import DISK
lazy from blackstart.model.hosts.units import mount_unit
lazy from blackstart.observe.hoststate.agent.mounts import is_below
lazy from blackstart.observe.hoststate.changes import join_first_names
lazy from blackstart.observe.hoststate.storage.lost_mounts import explain_lost_mount

_OTHER_TYPES = re.compile(
    r"zfs|iso9660|udf|tmpfs|autofs|fuse(\.(?!lxcfs|gvfs|portal|snapfuse|fuse-overlayfs).*)?"
)
_MANAGED = re.compile(
    r"/(run|proc|sys|dev|snap|tmp/.*|var/snap|var/lib/(docker|containers|containerd|kubelet|rancher"
    r"|snapd|lxd|lxc|incus|machines)/.*)(/.*)?|.*/(\.local/share/(containers|docker)|\.zfs)/.*"
)
"""Matches the mount points that a program makes and names anew each time."""
KERNEL_NAME = re.compile(r"/dev/(sd|vd|xvd|nvme|mmcblk|loop|md|zd|dm-|nbd|sr|root)[a-z0-9]*")
"""Matches the device names that can swap at a boot."""
_BOOT_ENVIRONMENT = re.compile(r"([^/]+/ROOT)/[^/]+")
"""Matches the root dataset of a ZFS boot environment. TrueNAS creates one for each update."""
_KEPT_OPTION = re.compile(r"soft|softerr|nolock|(vers|timeo|retrans|sec|uid|gid|subvol|errors)=.*")


def is_lasting_mount(path: str, kind: str) -> bool:
    """Return whether a mount is one of the owner's, rather than the kernel's or a program's."""
    is_real = kind in DISK or is_remote(kind) or _OTHER_TYPES.fullmatch(kind)
    return bool(is_real) and not _MANAGED.fullmatch(path)


def _parse_mounts(output: HostScriptOutput) -> dict[str, MountedFilesystemState]:
    lines = output.lines("mounts")
    table = parse_mountinfo(line for line in lines if " - " in line)
    kernel = output.sections.get(health.SECTION.name, ScriptSectionOutput())
    kernel_health = health.KernelStorageHealth(kernel.lines, table)
    links = (re.search(r"(\S+) -> \.\./\.\./(\S+)$", line) for line in lines)
    uuids = {f"/dev/{link[2]}": f"UUID={link[1]}" for link in links if link}
    found = {}
    for mount in table:
        if is_lasting_mount(mount.path, mount.type):
            named = "" if KERNEL_NAME.fullmatch(mount.source) else mount.source
            identity = uuids.get(mount.source, named)
            identity += f"[{mount.root}]" * (mount.root != "/" and mount.path != "/")
            servers = (option[5:] for option in mount.options if option.startswith("addr="))
            found[mount.path] = MountedFilesystemState(
                source=mount.source,
                type=mount.type,
                writable=mount.writable,
                identity=""
                if mount.type in ("tmpfs", "autofs") or mount.type[:4] == "fuse"
                else identity,
                options=tuple(filter(_KEPT_OPTION.fullmatch, mount.options)),
                server=next(servers, ""),
                unchecked=(kernel.error or "") if mount.type in DISK else "",
                **kernel_health.describe(mount),
            )
    return found


def _compare_mounts(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, MountedFilesystemState],
    new: Mapping[str, MountedFilesystemState],
) -> None:
    old = _follow_boot_environment(comparison, old, new)
    automatic = [path for path, it in new.items() if it.type == "autofs"]
    remote = [path for path, it in old.items() if is_remote(it.type)]
    failed = add_failures(comparison, old, new)
    for path, was in old.items():
        if path in failed:
            continue
        now, fix = new.get(path), Fix.advice("", f"findmnt {shlex.quote(path)}")
        owner = mount_unit(path) * comparison.before.runs_systemd
        about = {"owner": owner, "before": _describe(was), "external": path in remote}
        # An automount, and a file system inside an NFS export, are mounted at their first use.
        on_demand = any(is_below(path, it) for it in (*automatic, *{*remote} - {path}))
        if now is None or now.type == "autofs":
            if not on_demand or (path in remote and comparison.rules.isolated):
                text = f"{path} ({was.source}, {was.type}) is not mounted"
                comparison.add_missing("mounts", text, fix, path, **about)
                explain_lost_mount(comparison, path)
        elif was.writable and not now.writable:
            text = f"{path} is mounted read-only"
            comparison.add_missing("mounts", text, fix, path, after="read-only", **about)
        elif was.type != "autofs" and _is_another(was, now, comparison):
            text = f"{path} was {_describe(was)}, and is now {_describe(now)}"
            comparison.add_missing("mounts", text, fix, path, after=_describe(now), **about)
        else:
            _compare_branches(comparison, path)
    units = comparison.before.units.value.units if comparison.before.units.value else {}
    for path in new.keys() - old.keys():
        if (unit := units.get(mount_unit(path))) and unit.is_up:
            continue  # an earlier version stored the state, and left out this type
        if not any(is_below(path, it) for it, was in old.items() if was.type == "autofs"):
            text = f"{path} ({_describe(new[path])}) is newly mounted"
            fix = Fix.advice("check that it should be mounted, and that it hides no files")
            comparison.add_unless_maintained(
                "mounts", text, path, fix=fix, after=_describe(new[path])
            )


def _compare_branches(comparison: HostStateChangesBuilder, pool: str) -> None:
    """Report a pool that lacks one of its directories, whose files are still on their disk."""
    old, new = (state.pool_branches.get(pool) for state in (comparison.before, comparison.after))
    missing = [branch for branch in old or () if new and branch not in new]
    if not missing:
        return
    mounts = comparison.before.mounts.value or {}
    disk = max((path for path in mounts if is_below(missing[0], path)), key=len, default="/")
    text = f"the pool {pool} lacks {join_first_names(missing, 3)}"
    advice = "if it should be a member, add it to the pool's sources"
    if disk != "/" and disk in (comparison.after.mounts.value or ()):
        text += f", and so the files there, probably because it was mounted before {disk}"
        advice = f"give it the option x-systemd.requires-mounts-for={disk} in fstab"
    comparison.add_missing(
        "mounts",
        text,
        Fix.advice(f"{advice}, and mount it again; do not restore the missing files"),
        pool,
        before=f"{len(old or ())} members",
        after=f"{len(new or ())} members",
        needs=[f"path {branch}" for branch in missing],
        final=True,
    )


def _follow_boot_environment(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, MountedFilesystemState],
    new: Mapping[str, MountedFilesystemState],
) -> Mapping[str, MountedFilesystemState]:
    """Warn if another boot environment has booted, and return the mounts to expect in it."""
    first, second = (
        _BOOT_ENVIRONMENT.fullmatch(root.source) if root and root.type == "zfs" else None
        for root in (old.get("/"), new.get("/"))
    )
    if not first or not second or first[1] != second[1] or first[0] == second[0]:
        return old
    text = f"the boot environment was {first[0]}, and is now {second[0]}"
    fix = "if you did not select it, check the pool's bootfs property and the boot loader"
    comparison.add_warning("mounts", text, "/", fix=fix, before=first[0], after=second[0])
    below_first, expected = re.compile(rf"{re.escape(first[0])}(?![^/\[])"), dict(old)
    for path, mount in old.items():
        # A dataset that the environments share stays as it is.
        if below_first.match(mount.identity) and new.get(path) != mount:
            source, identity = (
                second[0] + name.removeprefix(first[0]) for name in (mount.source, mount.identity)
            )
            expected[path] = mount.model_copy(update={"source": source, "identity": identity})
    return expected


def _is_another(
    was: MountedFilesystemState, now: MountedFilesystemState, comparison: HostStateChangesBuilder
) -> bool:
    """Return whether two mounts differ in type, device or directory.

    A device has no name while udev has not made its link, as after a timeout on a busy host.
    """
    if was.type.rstrip("234") != now.type.rstrip("234"):
        return True
    if not (was.identity and now.identity) or comparison.rules.older:
        return False
    (old, old_root), (new, new_root) = (
        re.findall(r"^(.*?)(\[/.*)?$", it.identity, re.DOTALL)[0] for it in (was, now)
    )
    return old_root != new_root or bool(old and new and old != new)


def _describe(mount: MountedFilesystemState) -> str:
    return f"{mount.type} of {mount.identity or mount.source}"


MOUNTS = HostStateTopic(
    "mounts",
    "mounts",
    _compare_mounts,
    _parse_mounts,
    (
        shell_section(
            "mounts", 30, ShellScriptFile(__file__)("mounts"), source="/proc/1/mountinfo"
        ),
        health.SECTION,
    ),
    counts=("mount", len),
    category=HostStateTopicGroup.MOUNTS,
)
