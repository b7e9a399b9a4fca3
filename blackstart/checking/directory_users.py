"""Find what depends on a directory at boot: containers, NFS exports, storage and other mounts."""

from collections.abc import Iterator

from blackstart.checking import value_of
from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import HostBootFacts


def services_using_path_at_boot(path: str, facts: HostBootFacts) -> tuple[str, ...]:
    """Return the names of everything that starts at boot and uses data in or below this path.

    Raises ``Unproven`` if the necessary facts could not be read.
    """
    return tuple(dict.fromkeys(_iter_path_users(path, facts)))


def _iter_path_users(top: str, facts: HostBootFacts) -> Iterator[str]:
    def is_in(path: str) -> bool:
        return f"{path}/".startswith(f"{top}/")

    docker = value_of(facts.docker)
    if docker.home and is_in(docker.home):
        yield "Docker"
    for item in docker.containers:
        runs = item.state in ("running", "restarting") and not (item.one_off or item.is_temporary)
        if runs or (item.state, item.restart_policy) == ("exited", "always"):
            yield from (item.name for path in item.paths if is_in(path))
    if any(map(is_in, value_of(facts.nfs_exports).written)):
        yield "NFS clients"
    if any(map(is_in, value_of(facts.proxmox_storage_directories))):
        yield "a Proxmox VE storage"
    for line in value_of(facts.fstab):
        if fstab.is_mounted_automatically(line) and line.path != top:
            yield from (line.path for spec in line.spec.split(":") if is_in(spec))
