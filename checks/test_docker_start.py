"""Check that everything containers need is available when Docker starts them at boot.

Docker starts all containers at once, and does not retry one that fails to start: restart policies
apply only to containers that have run.

Docker counts as waiting for a mount in these cases:

- Its unit has ``RequiresMountsFor=``, or both ``After=`` and ``Requires=``, for the mount.
- ``local-fs.target`` or ``remote-fs.target`` requires the mount and comes before Docker.
- The mount is an automount, or a Docker volume of type ``nfs``.
- An ``ExecStartPre=`` mentions the mount.

Any other ``ExecStartPre=``, or a custom unit before Docker, makes the result unproven. For a
container without a restart policy, the unit that starts it may wait instead.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    expect,
    value_of,
)
from blackstart.facts import (
    DockerContainer,
    HostBootFacts,
    Inventory,
    LoadedSystemdUnit,
    MountedFilesystem,
    Nic,
)
from blackstart.helpers.boot import (
    NETWORK_ONLINE_TARGET,
    TUNNEL_INTERFACE_KINDS,
    has_started_around_target_time,
)
from blackstart.helpers.docker import (
    BOOT_RESTART_POLICIES,
    containers_with_restart_policy,
    custom_steps_before_docker,
    custom_steps_before_unit,
    declared_compose_projects,
    docker_facts,
    docker_facts_from_view,
    docker_unit,
    is_awaited_by_docker,
    is_started_by_unit_or_script,
    mounts_not_awaited_by_docker,
    running_permanent_containers,
    units_starting_container,
)
from blackstart.helpers.findings import Fix, join_fixes
from blackstart.helpers.network import (
    allow_nonlocal_bind,
    is_interface_up_before_unit,
    virtual_addresses_of,
)
from blackstart.helpers.storage import (
    is_network_fstype,
    is_numbered_device,
    needs_fstab_entry,
    network_mount_options_fix,
)

pytestmark = pytest.mark.check

RENDERER = "/dev/dri/renderD"
USB = "/dev/bus/usb"
FIXED_VIDEO = re.compile(r"/v4l/by-path/platform-\S*codec")
"""Video codecs of boards such as the Raspberry Pi, which always get the same device numbers."""
FIRST_ORDERED_VERSION = 29
"""The first Docker version that starts a container after the one whose network it shares."""


class LateMount(NamedTuple):
    """A mount that may come up after the containers that use it.

    ``starter`` is the unit that starts those containers, or ``None`` if Docker does.
    """

    mount: MountedFilesystem
    names: list[str]
    starter: LoadedSystemdUnit | None = None

    @property
    def who(self) -> str:
        """Return the name of the unit that should wait for the mount."""
        return self.starter.name if self.starter else "Docker"


def _container_names_by_path(
    containers: Iterable[DockerContainer], facts: HostBootFacts
) -> dict[str, list[str]]:
    """Map each host path that these containers need to the names of those containers."""
    home = docker_facts(facts).home
    paths: dict[str, list[str]] = {}
    for item in containers:
        for path in item.paths:
            # Volumes in Docker's own data directory are covered by the directory itself.
            if not home or not f"{path}/".startswith(f"{home}/"):
                paths.setdefault(path, []).append(item.name)
            # A container sees only those mounts below the path that existed when it started.
            for below in value_of(facts.mounted):
                if (
                    path != "/"
                    and path not in item.follows
                    and below.target.startswith(f"{path}/")
                    and needs_fstab_entry(below)
                ):
                    paths.setdefault(below.target, []).append(item.name)
    return paths


def _find_late_mounts(facts: HostBootFacts) -> list[LateMount]:
    """Return the mounts that containers need but that Docker or their unit does not wait for."""
    docker = docker_facts(facts)
    by_unit: dict[LoadedSystemdUnit, list[DockerContainer]] = {}
    for item in running_permanent_containers(docker):
        for unit in (
            units_starting_container(item, facts)
            if item.restart_policy not in BOOT_RESTART_POLICIES
            else ()
        ):
            by_unit.setdefault(unit, []).append(item)
    by_engine = [
        item
        for item in running_permanent_containers(docker)
        if item.restart_policy in BOOT_RESTART_POLICIES
    ]
    if not by_engine and not by_unit:
        pytest.skip("neither Docker nor a systemd unit starts a container at boot (docker inspect)")
    paths = _container_names_by_path(by_engine, facts)
    if docker.home:
        paths[docker.home] = ["all containers"]
    found = [LateMount(*it) for it in mounts_not_awaited_by_docker(facts, paths)]
    for unit, containers in by_unit.items():
        found += [
            LateMount(*it, unit)
            for it in mounts_not_awaited_by_docker(
                facts, _container_names_by_path(containers, facts), unit
            )
        ]
    return [it for it in found if not is_awaited_by_docker(facts, it.mount.target)]


def _expect_no_late_mounts(
    wrong: list[LateMount],
    host: str,
    facts: HostBootFacts,
    inventory: Inventory,
    fix: str,
) -> None:
    """Fail the check if there are mounts that Docker does not wait for.

    Raises ``Unproven`` instead if a custom unit or command might be doing the waiting.
    """
    targets = [item.mount.target for item in wrong]
    if wrong and (unknown := custom_steps_before_docker(facts)):
        raise Unproven(f"cannot tell whether {unknown} makes Docker wait for {', '.join(targets)}")
    waits = [
        custom_steps_before_unit(item.starter, facts) if item.starter else "" for item in wrong
    ]
    if wrong and all(waits):
        raise Unproven(
            f"cannot tell whether {waits[0]} makes {wrong[0].who} wait for the mount {targets[0]}"
        )
    wrong = [item for item, may_wait in zip(wrong, waits, strict=True) if not may_wait]
    lines = [line.where for line in value_of(facts.fstab) if line.path in targets] if wrong else []
    expect(
        not wrong,
        "; ".join(
            f"{item.who} does not wait for the mount {item.mount.target}, used by "
            f"{', '.join(item.names)}"
            for item in wrong
        )
        + ", so containers may start on an empty directory",
        items=(name for item in wrong for name in item.names),
        evidence=(
            *(f"ssh {host}: {line}" for line in lines),
            facts.docker.source,
            facts.units.source,
        ),
        fix=fix,
        # While the file server stays up, a reboot should go as the last one did.
        harms=("cold-start",) if wrong and _were_mounted_first_at_last_boot(wrong, facts) else None,
        touches=(
            *declared_compose_projects(inventory, host),
            *(
                name
                for name, item in inventory.mounts.items()
                if item.host == host and item.path in targets
            ),
        ),
    )


def _were_mounted_first_at_last_boot(wrong: list[LateMount], facts: HostBootFacts) -> bool:
    """Return whether these network mounts came up before their containers at the last boot."""
    units = {unit.where or unit.name: unit for unit in value_of(facts.units)}
    docker = docker_unit(facts)
    leads = {item.name: item.lead_s for item in docker_facts(facts).containers}
    return _has_docker_run_since_boot(facts) and all(
        is_network_fstype(it.mount.fstype)
        and it.mount.target in units
        and 0
        < units[it.mount.target].since_s
        < docker.since_s - (leads.get(name) or docker.since_s)
        for it in wrong
        for name in it.names
    )


@pytest.mark.claim(
    severity="critical", breaks="data", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_containers_wait_for_network_mounts(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Docker starts only after the network mounts that its containers use.

    Otherwise containers write into the empty mount point and never see the share that is mounted
    later.

    Notes: Includes mounts below a directory that is bind-mounted without ``rslave``. Not checked:
    storage under /mnt/pve and autofs maps, which have no unit to order against.
    """
    facts = boot_facts(host_boot_facts, host)
    wrong = [item for item in _find_late_mounts(facts) if is_network_fstype(item.mount.fstype)]
    paths = {item.mount.target for item in wrong}
    lines = [line for line in value_of(facts.fstab) if line.path in paths] if wrong else []
    _expect_no_late_mounts(wrong, host, facts, inventory, network_mount_options_fix(lines, facts))


@pytest.mark.claim(severity="warning", breaks="data")
def test_containers_wait_for_local_mounts(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Docker starts only after the local disks that it and its containers use are mounted.

    The boot does not wait for a ``nofail`` disk, so a disk that spins up slowly is mounted too
    late.
    """
    facts = boot_facts(host_boot_facts, host)
    wrong = [item for item in _find_late_mounts(facts) if not is_network_fstype(item.mount.fstype)]
    paths: dict[str, list[str]] = {}
    for item in wrong:
        unit, target = item.starter or docker_unit(facts), item.mount.target
        paths.setdefault(unit.name, []).append(f'"{target}"' if " " in target else target)
    fix = "; ".join(
        f"add x-systemd.automount to the fstab options of {', '.join(targets)}, or give "
        f"{name} RequiresMountsFor={' '.join(targets)} if none of its containers should "
        "start while that disk is absent"
        for name, targets in paths.items()
    )
    _expect_no_late_mounts(wrong, host, facts, inventory, fix)


def _is_address_up_before_docker(
    address: str, card: Nic | None, facts: HostBootFacts, virtual: Iterable[str]
) -> bool:
    """Return whether the address is up by the time that Docker starts."""
    units = value_of(facts.units)
    docker = docker_unit(facts)
    moves = any(unit.name == "keepalived.service" and unit.active == "active" for unit in units)
    if card is None or address in virtual or (moves and address in card.alone):
        return False
    return is_interface_up_before_unit(card, facts, docker.name)


def _has_docker_run_since_boot(facts: HostBootFacts) -> bool:
    """Return whether Docker has been running since the last boot without a restart."""
    online = next(
        (unit for unit in value_of(facts.units) if unit.name == NETWORK_ONLINE_TARGET), None
    )
    return has_started_around_target_time(docker_unit(facts), online)


def _was_address_up_at_last_boot(address: str, card: Nic | None, facts: HostBootFacts) -> bool:
    """Return whether the last boot shows that a NIC's address comes up in time for its containers.

    The configuration alone often cannot show that: Debian's installer uses ``allow-hotplug``, for
    which the boot does not wait.
    """
    return (
        card is not None
        and card.kind not in TUNNEL_INTERFACE_KINDS
        and address not in card.alone
        and _has_docker_run_since_boot(facts)
        and all(
            (item.lead_s or -1) > 0
            for item in containers_with_restart_policy(docker_facts(facts))
            if address in item.addresses
        )
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_published_addresses_are_up_first(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every host address on which a container publishes a port is up before Docker starts.

    Otherwise the container fails to start and is not retried. ``ip_nonlocal_bind``, which allows
    binding to an address before it is up, also passes.

    Notes: For a NIC with ``allow-hotplug``, the last boot shows whether it comes up in time. A
    tunnel counts if the network configuration creates it.
    """
    facts = boot_facts(host_boot_facts, host)
    published = {
        address: item.name
        for item in containers_with_restart_policy(docker_facts(facts))
        for address in item.addresses
        if not address.startswith(("127.", "::1"))
    }
    if not published:
        pytest.skip(f"no port is published on a specific address ({facts.docker.source})")
    allowed = value_of(facts.nonlocal_bind_ip_versions)
    cards = {address: card for card in value_of(facts.nics) for address in card.addresses}
    wrong = [
        address
        for address in published
        if (6 if ":" in address else 4) not in allowed
        # Docker creates its own bridges before it starts containers.
        and not (address in cards and cards[address].name.startswith(("docker", "br-")))
        and not _is_address_up_before_docker(
            address, cards.get(address), facts, virtual_addresses_of(inventory, host)
        )
        and (
            address in virtual_addresses_of(inventory, host)
            or not _was_address_up_at_last_boot(address, cards.get(address), facts)
        )
        and not is_awaited_by_docker(facts, address)
    ]
    if wrong and (unknown := custom_steps_before_docker(facts)):
        raise Unproven(f"cannot tell whether {unknown} makes Docker wait for {', '.join(wrong)}")
    fixes = (
        Fix.advice("add net.ipv6.ip_nonlocal_bind=1 to a .conf file in /etc/sysctl.d")
        if ":" in address
        else allow_nonlocal_bind()
        for address in wrong
    )
    expect(
        not wrong,
        "; ".join(
            f"{published[it]} may fail to start at boot: it publishes a port on address "
            f"{it}, which may "
            "not be up when Docker starts"
            for it in wrong
        ),
        evidence=(facts.docker.source, facts.nics.source, facts.nonlocal_bind_ip_versions.source),
        fix=join_fixes(fixes),
        items=(
            item.name
            for item in containers_with_restart_policy(docker_facts(facts))
            if {*item.addresses} & {*wrong}
        ),
        touches=declared_compose_projects(inventory, host),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_shared_network_is_there_first(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """A container that shares another container's network starts after that container.

    This concerns settings such as ``network_mode: service:vpn``. Docker keeps that order only since
    version 29, and ``depends_on`` applies only to ``docker compose up``.

    Notes: Also passes if a unit runs Compose, or if the container started at the last boot. Not
    checked: whether a program tolerates a database that starts later, because its restart policy
    restarts it.
    """
    boot = HostBootView(host_boot_facts, host)
    docker = docker_facts_from_view(boot)
    sharing = [item for item in containers_with_restart_policy(docker) if item.network_of]
    if not sharing:
        boot.skip("no container shares another container's network")
    number = docker.version.partition(".")[0]
    if not number.isdigit():
        raise Unproven(f"{boot.facts.docker.source}: the Docker version could not be read")
    wrong = [
        item
        for item in sharing
        if int(number) < FIRST_ORDERED_VERSION
        and not is_started_by_unit_or_script(item, boot.facts)
    ]
    # One that began too early has not started, and a person had to start it later.
    if (
        wrong
        and any(item.lead_s is not None for item in wrong)
        and _has_docker_run_since_boot(boot.facts)
    ):
        wrong = [item for item in wrong if (item.lead_s or -1) <= 0]
    boot.expect(
        not wrong,
        f"Docker {docker.version} may start {', '.join(item.name for item in wrong)} before the "
        "container whose network it shares, and that start would fail",
        fix=f"upgrade Docker to {FIRST_ORDERED_VERSION}, or add a unit that brings the Compose "
        "project up after docker.service",
        touches=declared_compose_projects(inventory, host),
        items=(item.name for item in wrong),
    )


def _compose_device_entry(name: str, path: str) -> str:
    """Format a Compose ``devices:`` entry. The short syntax cannot express a name with a colon."""
    if name == USB:
        return f"{USB}:{USB}"
    directory = path.rpartition("/")[0]
    if ":" not in name:
        return f"{name}:{path}"
    if directory != "/dev":
        return f"{directory}:{directory}"
    return f"source: {name}, target: {path}"


@pytest.mark.claim(severity="warning", breaks="boot")
def test_containers_get_devices_by_a_lasting_name(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Devices are passed to containers by a persistent name, where one exists.

    After a reboot, /dev/ttyUSB0 or /dev/dri/card1 may be a different device, or missing.

    Notes: Persistent names are in ``by-id`` or ``by-path``. A single device under /dev/bus/usb has
    none.
    """
    boot = HostBootView(host_boot_facts, host)
    given = [
        (item.name, path)
        for item in containers_with_restart_policy(docker_facts_from_view(boot))
        for path in (*item.devices, *item.paths)
        if path.startswith("/dev/")
    ]
    if not given:
        boot.skip("no device is passed to a container")
    lasting = {
        path: name
        for name, path in sorted(boot.device_links.items(), reverse=True)
        if "/by-" in name and "/by-diskseq/" not in name and not FIXED_VIDEO.search(name)
    }
    # A single render node always has the same number.
    renderers = [path for path in lasting if RENDERER in path]
    # A USB device gets a new number each time, but the whole USB directory can be passed instead.
    lasting |= {
        path: USB for _, path in given if path.startswith(f"{USB}/") and path not in lasting
    }
    wrong = [
        (name, path)
        for name, path in given
        if path in lasting
        and (is_numbered_device(path) or (RENDERER in path and len(renderers) > 1))
    ]
    places = [
        f"{_compose_device_entry(lasting[path], path)} instead of {path}"
        for path in dict.fromkeys(path for _, path in wrong)
    ]
    boot.expect(
        not wrong,
        "; ".join(
            f"{name} uses {path}, which may be a different device after a reboot"
            for name, path in wrong
        ),
        fix=f"use {', '.join(places)} in the container's definition, and recreate the container",
        touches=declared_compose_projects(inventory, host),
        items=(name for name, _ in wrong),
    )
