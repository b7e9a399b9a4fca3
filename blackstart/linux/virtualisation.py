"""Shell code that finds out whether a host is a container."""

from __future__ import annotations

SYSTEMD_MARKER = "/run/systemd/container"
DOCKER_MARKER = "/.dockerenv"
PODMAN_MARKER = "/run/.containerenv"

# Docker's marker is on the disk, so it survives in a machine whose image was built with Docker.
# So it counts only where no systemd reports the type.
SET_CONTAINER_TYPE = f"""\
container_type=''
[ -d /run/systemd/system ] || [ ! -e {DOCKER_MARKER} ] || container_type=docker
[ ! -e /dev/.lxc-boot-id ] || container_type=lxc
[ ! -e {PODMAN_MARKER} ] || container_type=podman
[ -d /run/systemd/system ] || [ -z "$KUBERNETES_SERVICE_HOST" ] || container_type=kubernetes
[ ! -r {SYSTEMD_MARKER} ] || read -r container_type <{SYSTEMD_MARKER} || :
"""
"""Sets ``$container_type`` to a name such as ``lxc``, or to nothing on a machine.

It starts no process, and needs neither root nor systemd.
"""
SHARES_KERNEL = "systemd-detect-virt --quiet --container"
"""Succeeds in a container, even one without a marker file. Faults that act on the kernel use it."""
