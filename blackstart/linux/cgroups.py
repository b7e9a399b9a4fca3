"""Determine from its cgroup where a process runs, and what manages it.

A host also sees the processes of its container guests and pods, whose units may have the same names
as its own. So a path is read from its root, and the outermost owner decides.
"""

from __future__ import annotations

import re
from typing import NamedTuple

SYSTEMD, DOCKER, PODMAN, USER, POD, GUEST = "systemd", "docker", "podman", "user", "pod", "guest"
_ID = r"([0-9a-f]{64})(?:\.scope)?(?:/|$)"
_CONTAINERS = {
    DOCKER: re.compile(rf"/docker[-/]{_ID}"),
    PODMAN: re.compile(rf"(?:/libpod_parent(?:/[0-9a-f]{{64}})?)?/libpod-(?:payload-)?{_ID}"),
}
_SLICES = re.compile(r"(/[^/]+\.slice(?=/))*")
_GUEST = re.compile(r"/(lxc[./]|incus\.|qemu\.slice/|machine(\.slice/machine-[^/]+\.scope|/))")
_UNIT = re.compile(r"/([^/]+\.(?:service|scope|socket|mount|swap))(/.*|$)")
_NESTED_SYSTEM = re.compile(r"/(payload|init\.scope|[^/]+\.slice|lxc[^/]*)(/|$)")


class CgroupOwner(NamedTuple):
    """The owner of a cgroup.

    Attributes:
        manager: One of the constants above, or empty if it is unknown. ``USER`` is a user's
            systemd instance, which may run rootless containers.
        unit: The system unit that contains the cgroup, other than a container's own scope.
        container: The full ID of its Docker or Podman container.
        engine: ``DOCKER`` or ``PODMAN`` for a container, also for a rootless one.
    """

    manager: str = ""
    unit: str = ""
    container: str = ""
    engine: str = ""

    @property
    def is_foreign(self) -> bool:
        """Whether it belongs to a guest or a pod, rather than to the host's own services."""
        return self.manager in (GUEST, POD)


def locate(cgroup: str, root: str = "") -> CgroupOwner:
    """Return the owner of a path from ``/proc/PID/cgroup``.

    ``root`` is the cgroup of the host's root slice, if the host is a container without a cgroup
    namespace.
    """
    path = cgroup.removeprefix(root.rstrip("/"))
    if _GUEST.match(path):
        return CgroupOwner(GUEST)
    if path.startswith(("/kubepods", "/kubelet.slice/kubelet-kubepods")):
        return CgroupOwner(POD)
    path = _SLICES.sub("", path, count=1)
    for engine, pattern in _CONTAINERS.items():
        if container := pattern.match(path):
            return CgroupOwner(engine, "", container[1], engine)
    unit = _UNIT.match(path)
    return _locate_in_unit(unit[1], unit[2]) if unit else CgroupOwner()


def _locate_in_unit(unit: str, subgroup: str) -> CgroupOwner:
    is_user = unit.startswith("user@")
    for engine, pattern in _CONTAINERS.items():
        if container := pattern.search(subgroup) if is_user else pattern.match(subgroup):
            return CgroupOwner(USER if is_user else engine, unit, container[1], engine)
    if is_user:
        return CgroupOwner(USER, unit)
    if "/kubepods" in subgroup:
        return CgroupOwner(POD, unit)
    return CgroupOwner(GUEST if _NESTED_SYSTEM.search(subgroup) else SYSTEMD, unit)
