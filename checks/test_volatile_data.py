"""Check that services keep their data where a boot does not delete it.

Reads the directories and databases that each service uses, the times of the files in /tmp, /run and
on tmpfs, and the mounts and units of containers.
"""

from collections.abc import Callable, Collection, Mapping

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    expect,
    value_of,
)
from blackstart.facts import HostState, Inventory
from blackstart.helpers.boot import databases_lost_at_boot, directories_lost_at_boot, state_of
from blackstart.helpers.docker import (
    databases_lost_with,
    docker_unit,
    find_recreated_containers,
    track_containers,
)
from blackstart.helpers.findings import is_accepted, needs_root_cause

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="warning", breaks="data")
def test_services_keep_their_data(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No service or container keeps data in /tmp, in /run or on a tmpfs, which a boot empties.

    This is a warning, because the service may be able to generate the files again.

    Notes: Covers the directories that a drill compares, if they have an SQLite database or at least
    three files. Exempt are caches and scratch directories, files that were written during the boot
    or just before the service became active, files that are rewritten every ten minutes, and
    packaged daemons' files in /run. ``containers_keep_their_data`` covers Docker's bind mounts
    outside /run, and ``services_keep_their_databases`` the databases that have data.
    """
    boot = HostBootView(host_boot_facts, host)
    if not boot.directories_wiped_at_boot:
        boot.skip("a boot deletes no files")
    if host not in host_states:
        raise Unproven(f"the directories of the services on {host} were not read")
    directories = value_of(host_states[host].directories).values()
    lost = {it.source or it.path: it for it in directories_lost_at_boot(directories, boot.facts)}
    for path in databases_lost_at_boot(host, host_states[host], boot.facts):
        lost.pop(path, None)
    if any(it.source for it in lost.values()):
        of_docker = {path for it in boot.docker.containers for path in it.places}
        lost = {path: it for path, it in lost.items() if path not in of_docker or "/run/" in path}
    boot.expect(
        not lost,
        "; ".join(
            f"{it.owner} keeps {'an SQLite database' if it.sqlite else f'{it.files} files'} in "
            f"{path}, which is emptied at boot"
            for path, it in lost.items()
        ),
        fix="; ".join(
            f"copy {path} to a directory below /var/lib, and use that path in {it.owner}"
            for path, it in lost.items()
        ),
    )
    if any("requires root" in it for it in host_states[host].gaps.values()):
        raise Unproven(
            "reading the services' directories needs root", because=needs_root_cause(host)
        )


@pytest.mark.claim(severity="critical", breaks="data")
def test_services_keep_their_databases(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No service or container keeps a database in /tmp, in /run or on a tmpfs.

    Notes: Covers SQLite, PostgreSQL, MySQL and MariaDB. Exempt are empty databases, caches, those
    that only the boot or the service's start has written, and those whose directory a unit names in
    ``ExecStop=``, which may save them.
    """
    facts = boot_facts(host_boot_facts, host)
    if not value_of(facts.directories_wiped_at_boot):
        pytest.skip("a boot deletes no files")
    state = state_of(host, facts, host_states)
    lost = databases_lost_at_boot(host, state, facts)
    expect(
        not lost,
        "; ".join(
            f"{owner} keeps a database in {path}, which is emptied at boot"
            for path, owner in lost.items()
        ),
        evidence=(state.directories.source, facts.directories_wiped_at_boot.source),
        fix="copy the database to a directory below /var/lib while nothing writes to it, and use "
        "that path in the service; copy it before you stop a unit with PrivateTmp= or "
        "RuntimeDirectory=, which deletes it too",
        items=(_item_of(owner, state) for owner in lost.values()),
    )


def _item_of(owner: str, state: HostState) -> str:
    container = (state.engines.value or {}).get(owner.removeprefix("container "))
    return container.name if container else owner


@pytest.fixture
def recreated_by_boots(
    inventory: Inventory, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> Callable[[str], Collection[str]]:
    """Return a function that names the containers which a host's boots were seen to recreate."""
    return lambda host: track_containers(
        inventory, host, boot_facts(host_boot_facts, host), host_states.get(host, HostState())
    )


@pytest.mark.claim(severity="critical", breaks="data")
def test_containers_keep_their_databases(
    host: str,
    host_boot_facts: BootFactsByHost,
    host_states: Mapping[str, HostState],
    recreated_by_boots: Callable[[str], Collection[str]],
) -> None:
    """No container that a reboot removes keeps a database outside a named volume or bind mount.

    Notes: Covers SQLite, PostgreSQL, MySQL, MariaDB, and Redis with an append-only file. Exempt are
    empty databases, caches, jobs, and SQLite files that only the image or the boot has written. A
    container counts if it has ``--rm``, as with Quadlet, or if a system service runs ``rm``,
    ``run --replace``, ``compose down`` or ``compose up --force-recreate`` on it. So does a Docker
    container that a boot was seen to replace with the same image and Compose definition.
    """
    facts = boot_facts(host_boot_facts, host)
    removers = find_recreated_containers(facts)
    units = {name: docker_unit(facts) for name in recreated_by_boots(host)} | removers
    if not units:
        pytest.skip("a reboot removes no running container")
    state = state_of(host, facts, host_states)
    containers = [entry for entry in value_of(state.engines).values() if entry.name in units]
    problems, items = [], []
    for container in containers:
        name, remover = container.name, removers.get(container.name)
        if paths := ", ".join(databases_lost_with(container, units[name], facts)):
            cause = (
                "the container runs with --rm"
                if name in removers
                else "the last boot recreated the container without an update"
            )
            problems.append(
                f"container {name} has no persistent volume for its database in {paths}, so a "
                "reboot deletes that data: "
                + (f"{remover.name} recreates the container" if remover else cause)
            )
            # Accepting the container suffices.
            items += [name, remover.name] if remover and not is_accepted(name) else [name]
    expect(
        not problems,
        "; ".join(problems),
        evidence=(state.directories.source, facts.docker.source, facts.boot_commands.source),
        fix="do not stop or restart the container yet: copy that directory to the host while "
        "nothing writes to it (with the engine's cp command); check the copy and give it the "
        "original owners, then recreate the container with the copy mounted at the same path",
        items=items,
    )
    examined = {entry.name for entry in containers if entry.ephemeral_databases is not None}
    if unexamined := ", ".join(sorted(units.keys() - examined)):
        raise Unproven(f"the databases of these containers could not be read: {unexamined}")
