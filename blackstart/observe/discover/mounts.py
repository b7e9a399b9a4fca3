"""List the network mounts of a surveyed host, including automounts that are idle."""

from collections.abc import Iterator

from blackstart.linux.mounts import PROTOCOL_OF_TYPE
from blackstart.model.hosts.fstab import (
    COMES_AND_GOES,
    effective_fstype,
    is_automount,
    is_network_fstype,
    is_network_mount,
)
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.hosts.survey import HostDiscoveryFacts

_ENGINES = (*COMES_AND_GOES, "/var/lib/kubelet", "/var/lib/containers")
_SYSTEMD = "systemd-1"
"""The source of systemd's automount points. Those of autofs have the name of their map."""


def network_mounts(survey: HostDiscoveryFacts) -> Iterator[MountedFilesystem]:
    """Yield a host's network mounts, except those of container engines and NFS submounts.

    The NFS client mounts a file system inside an export by itself, and drops it when it is idle.
    """
    # Of several at one place the last is on top.
    by_target = {mount.target: mount for mount in survey.mounted.value or ()}
    for mount in _automounts(survey):
        if mount.target in by_target and by_target[mount.target].fstype == "autofs":
            by_target[mount.target] = mount
    mounts = [mount for mount in by_target.values() if is_network_fstype(mount.fstype)]
    for mount in mounts:
        is_of_engine = any(f"{mount.target}/".startswith(f"{path}/") for path in _ENGINES)
        if not is_of_engine and not any(_is_nfs_submount(mount, other) for other in mounts):
            yield mount


def _automounts(survey: HostDiscoveryFacts) -> Iterator[MountedFilesystem]:
    """Yield what the automounts in fstab and in systemd's units would mount."""
    for line in survey.fstab.value or ():
        if is_automount(line):
            fstype = effective_fstype(line)
            options = ("ro",) if "ro" in line.options else ()
            yield MountedFilesystem(
                source=line.spec, target=line.path, fstype=fstype, options=options
            )
    yield from survey.automounts.value or ()


def _is_nfs_submount(mount: MountedFilesystem, other: MountedFilesystem) -> bool:
    rest = mount.target.removeprefix(f"{other.target}/")
    return rest != mount.target and mount.source == f"{other.source.rstrip('/')}/{rest}"


def server_and_export(mount: MountedFilesystem) -> tuple[str, str]:
    """Split the source of a mount: ``SERVER:/EXPORT`` for NFS, and ``//SERVER/SHARE`` for SMB."""
    if PROTOCOL_OF_TYPE.get(mount.fstype) == "smb":
        server, _, export = mount.source.replace("\\", "/").removeprefix("//").partition("/")
    else:
        server, _, export = mount.source.partition(":/")
    return server.strip("[]"), f"/{export.rstrip('/')}"


def describe_missing_mounts(host: str, survey: HostDiscoveryFacts) -> Iterator[str]:
    """Describe the network mounts in fstab that are not mounted, and the maps of autofs."""
    if survey.mounted.value is None:
        return
    targets = {mount.target for mount in survey.mounted.value}
    for line in survey.fstab.value or ():
        if is_network_mount(line) and line.path not in targets:
            yield f"{host} has {line.spec} in /etc/fstab, but it is not mounted now"
    for mount in survey.mounted.value:
        if mount.fstype == "autofs" and mount.source != _SYSTEMD:
            yield (
                f"the idle mounts of the autofs map {mount.source} at {mount.target} on {host}; "
                "access them, and run discover again"
            )
