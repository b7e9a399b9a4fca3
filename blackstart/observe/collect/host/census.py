"""Read a host's hypervisors, neighbours, network mounts and containers, in one round trip."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import builtin_section, run
from blackstart.model.hosts import fstab as mounting
from blackstart.model.hosts.boot import FstabLine
from blackstart.model.hosts.docker import DockerFacts
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.hypervisors.libvirt_guests import TRUENAS_SOCKET
from blackstart.model.network.site_network import HostNetwork
from blackstart.model.site.census import UndeclaredMount
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.observe.collect.host.addresses import saved_address_section
from blackstart.observe.collect.host.docker import ACTIVE, read_engine
from blackstart.observe.collect.host.files import files_section
from blackstart.observe.collect.host.mounts import FSTAB, read_fstab, read_mounted
from blackstart.observe.collect.host.neighbours import (
    CACHED_NEIGHBOURS,
    NEIGHBOURS,
    parse_host_network,
    with_saved_address,
)
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, derive_fact
from blackstart.observe.collect.host.survey import KINDS
from blackstart.observe.collect.host.survey import SECTIONS as OF_SURVEY

# libvirt counts only if it has domains. Only root sees those; for others, its socket must do.
_LIBVIRT = f"""
address=:///system
[ ! -e {TRUENAS_SOCKET} ] || address='+unix:///system?socket={TRUENAS_SOCKET}'
for driver in qemu lxc; do
    for path in /run/libvirt/$driver/*.xml /etc/libvirt/$driver/*.xml; do
        [ -e "$path" ] || continue
        case $path in */etc/*) command -v virsh >/dev/null || continue ;; esac
        echo "$driver$address"
        break
    done
done
for path in /run/libvirt/libvirt-sock /run/libvirt/virtqemud-sock; do
    [ ! -e "$path" ] || [ -w /etc/libvirt ] || echo qemu:///system
done"""
_DOCKER = tuple(it for it in OF_SURVEY if it.name == "docker")
_SECTIONS = (
    builtin_section("kinds", KINDS + _LIBVIRT, source="files that identify hypervisors"),
    files_section((HostFactTopic(lambda _: {}, files={FSTAB: "table"}),)),
    *(it for it in OF_SURVEY if it.name == "mounted"),
)
_ENGINE_DIRECTORIES = (*mounting.COMES_AND_GOES, "/var/lib/kubelet", "/var/lib/containers")


@dataclass(frozen=True, slots=True)
class HostWorkloads:
    """A host's hypervisors, and its undeclared mounts and containers.

    ``kinds`` names each hypervisor by its ``api:`` value, and libvirt by its URIs.
    """

    kinds: Observed[tuple[str, ...]]
    mounts: Observed[tuple[UndeclaredMount, ...]]
    containers: Observed[tuple[str, ...]] | None
    network: HostNetwork | None = None


def read_contents(
    runner: CommandRunner, inventory: Inventory, host: str, *, containers: bool, timeout_s: float
) -> HostWorkloads:
    """Read a host's hypervisors, mounts and, if requested, containers. Raises ``DriverError``."""
    neighbours = NEIGHBOURS if inventory.compare.requests else CACHED_NEIGHBOURS
    saved = [saved_address_section(inventory, host)] if host in inventory.nodes else []
    sections = (*_SECTIONS, neighbours, *saved, *(_DOCKER if containers else ()))
    reader = FactParser(host, sections, run(runner, host, sections, timeout_s=timeout_s))
    mounted = reader.fact("mounted", lambda lines: tuple(read_mounted(lines)))
    fstab = reader.fact_from_file(FSTAB, lambda rows: read_fstab(rows)[0])
    network = reader.fact(neighbours.name, parse_host_network).value
    declared = {mount.path for mount in inventory.mounts.values() if mount.host == host}

    def undeclared_mounts(now: Iterable[MountedFilesystem]) -> tuple[UndeclaredMount, ...]:
        found = {it.path: it for it in _network_mounts(now, fstab.value or ())}
        return tuple(mount for path, mount in found.items() if path not in declared)

    return HostWorkloads(
        kinds=reader.fact("kinds", tuple),
        mounts=derive_fact(mounted, undeclared_mounts) if fstab.known else propagate_unknown(fstab),
        containers=_undeclared_containers(reader, inventory, host) if containers else None,
        network=with_saved_address(network, reader) if network and saved else network,
    )


def _undeclared_containers(
    reader: FactParser, inventory: Inventory, host: str
) -> Observed[tuple[str, ...]]:
    projects = (it for it in inventory.compose.values() if it.host == host)
    declared = tuple(f"{project.directory.rstrip('/')}/" for project in projects)

    def service_names(docker: DockerFacts) -> tuple[str, ...]:
        """Name the long-running containers, omitting one-off commands and Swarm tasks."""
        return tuple(
            sorted(
                it.name
                for it in docker.containers
                if it.state == "running" and not (it.is_temporary or it.one_off or it.swarm)
                if not any(file.startswith(declared) for file in it.files)
            )
        )

    return derive_fact(
        reader.fact("docker", lambda lines: read_engine(lines, (ACTIVE,))), service_names
    )


def _network_mounts(
    now: Iterable[MountedFilesystem], fstab: Iterable[FstabLine]
) -> Iterator[UndeclaredMount]:
    """Yield the current network mounts, then those in fstab, which take precedence."""
    mounted = {it.target: it for it in now if mounting.is_network_fstype(it.fstype)}
    for path, item in mounted.items():
        theirs = any(f"{path}/".startswith(f"{top}/") for top in _ENGINE_DIRECTORIES)
        # The NFS client mounts a file system inside an export by itself, and drops it when idle.
        nested = any(path.startswith(f"{other}/") for other in mounted)
        automatic = any(path.startswith(it.target) for it in now if it.fstype == "autofs")
        if not theirs:
            yield _to_found_mount(
                path, item.source, item.fstype, required=not (nested or automatic)
            )
    for line in fstab:
        if mounting.is_network_fstype(line.fstype) and mounting.is_mounted_automatically(line):
            later = mounting.is_automount(line) or mounting.units_pulling_in_mount(line)
            yield _to_found_mount(line.path, line.spec, line.fstype, required=not later)


def _to_found_mount(path: str, source: str, fstype: str, *, required: bool) -> UndeclaredMount:
    server = mounting.server_in(source, fstype)
    return UndeclaredMount(
        path=path, source=source, fstype=fstype, server=server, required=required
    )
