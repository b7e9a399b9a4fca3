"""Check that Docker restarts its containers, and that they could be recreated if lost.

Reads ``docker ps``, ``inspect``, ``info``, ``volume ls``, ``compose config`` and ``dockerd
--validate``. A stopped Docker daemon is not queried, because its socket would start it. The checks
are then unproven, or do not apply if its service is masked or disabled.
"""

import re
from collections.abc import Iterable, Iterator, Mapping

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    expect,
    value_of,
)
from blackstart.facts import DockerContainer, HostBootFacts, Inventory, MountedFilesystem
from blackstart.helpers.boot import (
    commands_run_at_boot,
    container_inputs_from_tmpfs,
    find_script_with_computed_argument,
    unreadable_crontab_cause,
)
from blackstart.helpers.docker import (
    BOOT_RESTART_POLICIES,
    declared_compose_projects,
    docker_facts,
    docker_facts_from_view,
    is_managed_by_other_container,
    is_started_by_unit_or_script,
    matches_compose_project,
    running_permanent_containers,
    set_restart_policy,
)
from blackstart.helpers.findings import (
    Fix,
    edit_file_command,
    join_fixes,
    omit_accepted_unless_all,
    with_shell_comment,
)
from blackstart.helpers.storage import is_in_memory, non_root_mount_containing

pytestmark = pytest.mark.check

EMPTIED = ("/tmp/", "/dev/shm/")
"""Directories that are emptied at boot, even if they are on a disk (tmpfiles.d(5))."""
TEMPORARY_PATHS = re.compile(
    r"te?mp|cache|transcod|/shm|sock|pulse|x11|xauth|/log|/run\b", re.IGNORECASE
)
"""Paths inside a container that hold only temporary data."""


@pytest.mark.claim(severity="critical", breaks="boot", incident="hypervisor-down")
def test_volumes_have_their_containers(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """If Docker has volumes or declared Compose projects, it also has containers.

    Restart policies cannot bring containers back once Docker has lost its records of them.
    """
    boot = HostBootView(host_boot_facts, host)
    docker = docker_facts_from_view(boot)
    declared = declared_compose_projects(inventory, host)
    kept = [f"{len(docker.volumes)} volume{'s' * (len(docker.volumes) > 1)}"] * bool(docker.volumes)
    kept += [f"project {name}" for name in declared]
    boot.expect(
        bool(docker.containers) or not kept,
        f"Docker has no containers at all, although it has {', '.join(kept)}",
        fix="recreate the containers with Compose in each project's directory, once you have "
        "checked that Docker's data directory and their disks are mounted",
        touches=declared,
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_engine_accepts_its_settings(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Docker accepts its current ``daemon.json``.

    Docker reads that file only when it starts, and does not start if it is invalid.

    Notes: The options in Docker's unit count too. Before Docker 23 the file is parsed with Python,
    so unknown keys are not detected. Not checked: the Docker snap, which keeps its settings
    elsewhere.
    """
    facts = boot_facts(host_boot_facts, host)
    running_permanent_containers(docker_facts(facts))
    refused = facts.docker_config_error
    expect(
        not value_of(refused),
        f"Docker would not start: {refused.value}",
        evidence=refused.source,
        fix=edit_file_command(
            "/etc/docker/daemon.json",
            "correct the error; an option must not also be in Docker's unit (systemctl cat docker)",
        ),
        touches=declared_compose_projects(inventory, host),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_engine_keeps_its_directory(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Docker's data directory is the ``data-root`` that ``daemon.json`` specifies.

    If the setting was changed or removed after Docker started, Docker starts without its containers
    at the next boot.
    """
    facts = boot_facts(host_boot_facts, host)
    docker = docker_facts(facts)
    expect(
        not docker.home or docker.next_home in ("", docker.home),
        f"Docker's data is in {docker.home}, but after a reboot Docker will use "
        f"{docker.next_home} and not find its containers",
        evidence=(facts.docker.source, f"ssh {host}: /etc/docker/daemon.json"),
        fix=edit_file_command(
            "/etc/docker/daemon.json",
            f"set data-root to {docker.home}, or stop Docker and copy the data to the new place",
        ),
        touches=declared_compose_projects(inventory, host),
    )


def _boot_script_in_project_directory(
    containers: Iterable[DockerContainer], facts: HostBootFacts
) -> str:
    """Return a boot script that might start those containers that lack a restart policy, or "".

    A script qualifies if it changes into the directory of their Compose project and runs a program
    such as make, whose effect is unknown.
    """
    left = [item for item in containers if item.restart_policy not in BOOT_RESTART_POLICIES]
    acts = value_of(facts.boot_commands)
    # The effect of scripts that call Docker directly is already known.
    clear = {act.file for act in acts if act.program.startswith("docker")}
    others = [act for act in acts if act.file not in clear]
    moves = [
        act for act in commands_run_at_boot(others, value_of(facts.units)) if act.program == "cd"
    ]
    return next(
        (act.file for act in moves for it in left if matches_compose_project(it, act.words)), ""
    )


def _restart_policy_fix(container: DockerContainer) -> Fix:
    """Return the fix that gives a container a restart policy, which ``--rm`` rules out."""
    if container.removed:
        return Fix.advice(f"run {container.name} with --restart=unless-stopped instead of --rm")
    if not (container.ports or container.project):
        return Fix.advice(
            f"give {container.name} the restart policy unless-stopped, but not if it is a job, "
            "which Docker would repeat endlessly"
        )
    fix = set_restart_policy(container.name)
    if not container.project:
        return fix
    file = container.files[-1] if container.files else "the Compose file"
    return fix.with_note(f"to keep it after an update, add restart: unless-stopped to {file}")


@pytest.mark.claim(severity="critical", breaks="boot", incident="hypervisor-down")
def test_containers_start_with_the_engine(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every running container is started at boot, by its restart policy or by a systemd unit.

    Docker itself ignores ``depends_on``. A container that starts too early and exits is restarted
    only by its restart policy.

    Notes: The policy must be ``always`` or ``unless-stopped``. A unit or script may use ``docker
    run``, ``docker start`` or Compose. Home Assistant's supervisor, Umbrel and Nomad start their
    own containers. A one-off command in the foreground is exempt.
    """
    facts = boot_facts(host_boot_facts, host)
    left = [
        item
        for item in running_permanent_containers(docker_facts(facts))
        if item.restart_policy not in BOOT_RESTART_POLICIES
        and not is_started_by_unit_or_script(item, facts)
    ]
    left = omit_accepted_unless_all(left, lambda item: item.name)
    wrong = [
        f"{item.name} has restart: {item.restart_policy}"
        + f", and {', '.join(item.healthy_first)} must be healthy first" * bool(item.healthy_first)
        for item in left
    ]
    programs = ("docker", "docker-compose")
    script = (
        find_script_with_computed_argument(
            value_of(facts.boot_commands), value_of(facts.units), *programs
        )
        if wrong
        else ""
    )
    if wrong and (
        script := script
        or _boot_script_in_project_directory(
            running_permanent_containers(docker_facts(facts)), facts
        )
    ):
        text = f"{'; '.join(wrong)}; cannot tell whether {script} starts the container at boot"
        raise Unproven(text, because=unreadable_crontab_cause(script, host))
    expect(
        not wrong,
        f"Docker will not start these containers at boot: {'; '.join(wrong)}",
        evidence=facts.docker.source,
        fix=join_fixes(map(_restart_policy_fix, left)),
        touches=declared_compose_projects(inventory, host),
        items=(item.name for item in left),
    )


@pytest.mark.claim(
    severity="critical", breaks="data", incident="hypervisor-down", harms=("cold-start", "upgrade")
)
def test_definitions_cover_what_runs(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every running Compose container is defined in a Compose file that still exists.

    Volumes alone are not enough to recreate a container.

    Notes: The service's ``env_file`` must exist too. A file that Portainer keeps in its volume
    counts.
    """
    facts = boot_facts(host_boot_facts, host)
    docker = docker_facts(facts)
    definitions = {item.project: item for item in docker.definitions}
    wrong: dict[str, str] = {}
    unreadable: list[str] = []
    of_projects = [item for item in running_permanent_containers(docker) if item.project]
    if not of_projects:
        pytest.skip(f"no Compose container is running ({facts.docker.source})")
    for item in of_projects:
        definition = definitions.get(item.project)
        if definition is None and (
            is_started_by_unit_or_script(item, facts) or is_managed_by_other_container(item, docker)
        ):
            continue
        if definition is None:
            wrong[item.name] = f"{item.name} has no Compose file"
        elif emptied := [file for file in item.files if file.startswith(EMPTIED)]:
            wrong[item.name] = (
                f"{item.name} was created from Compose file {emptied[0]}, which is deleted at boot"
            )
        elif definition.missing:
            wrong[item.name] = (
                f"{item.name} was created from Compose file "
                f"{', '.join(definition.missing)}, which is gone"
            )
        elif definition.services is None:
            unreadable.append(item.project)
        elif item.service not in definition.services:
            wrong[item.name] = f"{item.name} is no longer a service in {', '.join(item.files)}"
    expect(
        not wrong,
        f"containers could not be recreated: {'; '.join(wrong.values())}",
        evidence=(facts.docker.source, f"ssh {host}: docker compose config"),
        fix="define the container in a Compose file, or restore the file from your backup",
        touches=declared_compose_projects(inventory, host),
        items=wrong,
    )
    if unreadable:
        projects = ", ".join(dict.fromkeys(unreadable))
        raise Unproven(f"ssh {host}: docker compose config cannot read project {projects}")


@pytest.mark.claim(severity="warning", breaks="data", incident="hypervisor-down")
def test_containers_can_be_made_again(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every running container has a definition from which it can be recreated.

    A container from a plain ``docker run`` restarts with Docker, but its options are lost if Docker
    loses its records.
    """
    boot = HostBootView(host_boot_facts, host)
    docker = docker_facts_from_view(boot)
    wrong = [
        item.name
        for item in running_permanent_containers(docker)
        if not (
            item.project
            or is_started_by_unit_or_script(item, boot.facts)
            or is_managed_by_other_container(item, docker)
        )
    ]
    boot.expect(
        not wrong,
        f"no Compose file or unit defines {', '.join(wrong)}, so the `docker run` "
        "options would be lost together with "
        "Docker's data",
        fix=with_shell_comment(
            f"docker container inspect {' '.join(wrong)}", "put these options in a Compose file"
        ),
        touches=declared_compose_projects(inventory, host),
        items=wrong,
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_next_up_makes_the_same_containers(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every variable in a Compose file has a value.

    If ``.env`` is missing, the next ``docker compose up`` recreates the containers with empty
    passwords and paths.

    Notes: Applies if Compose's hash of the service differs from that of the running container.
    """
    facts = boot_facts(host_boot_facts, host)
    docker = docker_facts(facts)
    found = running_permanent_containers(docker)
    wrong = {
        definition.project: definition.unset
        for definition in docker.definitions
        if definition.unset
        and any(
            item.project == definition.project
            and definition.hashes.get(item.service, "") != item.made_of
            for item in found
        )
    }
    expect(
        not wrong,
        "; ".join(
            f"Compose project {project} has no value for {', '.join(names)}, so the next `up` "
            "would recreate its containers with empty values"
            for project, names in wrong.items()
        ),
        evidence=(facts.docker.source, f"ssh {host}: docker compose config"),
        fix="restore the project's .env file; to see the current values: docker inspect --format "
        "'{{json .Config.Env}}' CONTAINER",
        touches=declared_compose_projects(inventory, host),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_no_stopped_container_takes_a_port(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """No stopped container competes for a running container's port at boot.

    Docker starts a container with ``restart: always`` at boot even if it was stopped by hand, and
    whichever container starts first gets the port.

    Notes: A running container counts only if it starts at boot too.
    """
    boot = HostBootView(host_boot_facts, host)
    docker = docker_facts_from_view(boot)
    back = [it for it in docker.containers if (it.state, it.restart_policy) == ("exited", "always")]
    wrong = [
        (old, new, port)
        for old in back
        for new in running_permanent_containers(docker)
        for port in old.ports
        if any(_ports_conflict(port, other) for other in new.ports)
        if new.restart_policy in BOOT_RESTART_POLICIES
        or is_started_by_unit_or_script(new, boot.facts)
    ]
    boot.expect(
        not wrong,
        "; ".join(
            f"{old.name} is stopped now, but starts at boot and may take port {port} from "
            f"{new.name}"
            for old, new, port in wrong
        ),
        fix=join_fixes(
            Fix.advice(
                f"decide whether {old.name} or {new.name} should have port {port}, and remove the "
                "other one or its restart policy"
            )
            for old, new, port in wrong
        ),
        touches=declared_compose_projects(inventory, host),
        items=(old.name for old, _, _ in wrong),
    )


def _ports_conflict(port: str, other: str) -> bool:
    """Return whether two published ports conflict.

    A port on all addresses conflicts with the same port on any address. Docker picks a free port if
    the number is missing or 0.
    """
    (where, _, number), (there, _, its) = port.rpartition(":"), other.rpartition(":")
    return number == its and number[0] not in "/0" and (where == there or not (where and there))


@pytest.mark.claim(severity="critical", breaks="boot")
def test_swarm_wants_no_key(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Docker Swarm starts its services without an unlock key.

    With ``--autolock``, someone must enter the key on each manager whenever Docker starts
    (docker-swarm-unlock(1)).
    """
    facts = boot_facts(host_boot_facts, host)
    docker = docker_facts(facts)
    expect(
        not docker.locked,
        "Docker Swarm has autolock on, so after a reboot it stays locked until someone enters "
        "the key",
        evidence=f"ssh {host}: docker info",
        fix="turn off the swarm's autolock setting, which leaves its keys unencrypted on the "
        "managers' disks, or have the unlock key ready",
        touches=declared_compose_projects(inventory, host),
    )


def _is_listed_in_fstab(mount: MountedFilesystem | None, facts: HostBootFacts) -> bool:
    return mount is not None and mount.target in {line.path for line in value_of(facts.fstab)}


def _paths_lost_at_boot(places: Mapping[str, str], facts: HostBootFacts) -> Iterator[str]:
    """Yield the host paths whose data is lost at boot. A tmpfs listed in fstab is intentional."""
    for path, inside in places.items():
        if TEMPORARY_PATHS.search(inside) or path.startswith(
            ("/run/", "/var/run/", "/sys/", "/proc/")
        ):
            continue
        mount = non_root_mount_containing(value_of(facts.mounted), path)
        in_memory = mount is not None and is_in_memory(mount)
        if path.startswith(EMPTIED) or (in_memory and not _is_listed_in_fstab(mount, facts)):
            yield path


@pytest.mark.claim(severity="critical", breaks="data")
def test_containers_keep_their_data(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """No container keeps data or settings in /tmp or on tmpfs, which are emptied at boot.

    Temporary files, caches and sockets are exempt. A file in these places or under /run, such as a
    secret, must be written before Docker starts, because Docker creates a directory in place of a
    missing file.
    """
    facts = boot_facts(host_boot_facts, host)
    containers = running_permanent_containers(docker_facts(facts))
    inputs = [it for item in containers for it in container_inputs_from_tmpfs(item, facts)]
    written = {it.path for it in inputs if it.writer and it.order != "unknown"}
    wrong = [
        (item.name, path)
        for item in containers
        for path in _paths_lost_at_boot(item.places, facts)
        if path not in written
    ]
    expect(
        not wrong,
        "; ".join(
            f"container {name} keeps data in {path}, which is emptied at boot"
            for name, path in wrong
        ),
        evidence=(facts.docker.source, facts.mounted.source),
        fix="copy the data to a disk, use that path in the container's definition, and recreate "
        "the container",
        touches=declared_compose_projects(inventory, host),
        items=(name for name, _ in wrong),
    )
    late = [it for it in inputs if it.order == "late"]
    expect(
        not late,
        "; ".join(
            f"container {it.container} mounts {it.path}, which is deleted at boot, and "
            + (
                f"Docker does not wait for {it.writer} to write it again"
                if it.writer
                else "nothing recreates it before Docker starts"
            )
            for it in late
        ),
        evidence=(facts.docker.source, facts.units.source, facts.volatile_path_uses.source),
        fix="keep the file on a disk, or order the unit that writes it before Docker's unit "
        "(Before= instead of After=)",
        touches=declared_compose_projects(inventory, host),
        items=(it.container for it in late),
    )
    if unknown := next((it for it in inputs if it.order == "unknown"), None):
        raise Unproven(f"cannot tell whether {unknown.writer} writes {unknown.path} at boot")
