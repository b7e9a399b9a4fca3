"""Match the Docker, Podman and Compose commands of units and scripts to their containers."""

import posixpath
import re
from collections.abc import Collection, Iterable, Sequence
from itertools import dropwhile, pairwise

from blackstart.model.hosts.boot_commands import BootCommand
from blackstart.model.hosts.docker import DockerContainer
from blackstart.model.hosts.units import expand_unit_specifiers


def matches_compose_project(
    item: DockerContainer, paths: Iterable[str], names: Iterable[str] = ()
) -> bool:
    """Return whether a Compose command would start this container.

    ``paths`` and ``names`` are the paths and project names that appear in the command. They are
    compared with the container's Compose labels. If the labels have no file path, only the project
    name is compared, which defaults to the name of the directory.
    """
    project_names = {name.strip("\"'") for name in names}
    if item.project in project_names:
        return bool(item.project)
    words = [path.strip("\"'") for path in paths]
    whole = {
        posixpath.normpath(posixpath.join(base, word))
        for base in words
        if base.startswith("/")
        for word in words
        if word.startswith("/") or not _is_compose_file(base)
    }
    files = {file for file in item.files if file.startswith("/") and not _is_pipe(file)}
    if files:
        return bool(whole & {*files, *map(posixpath.dirname, files)})
    homes = {posixpath.dirname(path) if _is_compose_file(path) else path for path in whole}
    defaults = {re.sub("[^-_a-z0-9]", "", posixpath.basename(home).lower()) for home in homes}
    return not project_names and item.project in defaults - {""}


def _is_compose_file(path: str) -> bool:
    return path.endswith((".yml", ".yaml", ".json"))


def _is_pipe(path: str) -> bool:
    return path.startswith(("/dev/", "/proc/"))


def is_in_compose_command(
    container: DockerContainer, command: BootCommand, commands: Iterable[BootCommand]
) -> bool:
    """Return whether one of the ``commands`` runs Compose on the container's project."""
    program, words = command.program, command.words
    if program != "docker-compose" and (program != "docker" or "compose" not in words):
        return False
    paths = [*(word for word in words if "/" in word), *working_directories(commands, command.file)]
    names = [name for key, name in pairwise(words) if key in ("-p", "--project-name")]
    return matches_compose_project(container, paths, names)


def working_directories(acts: Iterable[BootCommand], file: str) -> list[str]:
    """Return the directories that a script or unit changes into."""
    return [word for act in acts if (act.file, act.program) == (file, "cd") for word in act.words]


def commands_of_unit(name: str, file: str, commands: Iterable[BootCommand]) -> list[BootCommand]:
    """Return the commands of a unit and its drop-ins, with their specifiers expanded."""
    return [
        BootCommand(
            file=file,
            program=command.program,
            words=tuple(expand_unit_specifiers(word, name) for word in command.words),
        )
        for command in commands
        if command.file == file or f"/{name}.d/" in command.file
    ]


def has_command_for(name: str, verbs: Collection[str], commands: Iterable[BootCommand]) -> bool:
    """Return whether an engine's command applies a verb to a container, or replaces it."""
    return any(
        "--replace" in command.words
        or next((word for word in command.words if word != "container"), "") in verbs
        for command in commands
        if command.program in ("docker", "podman") and name in command.words
    )


def find_compose_targets(
    containers: Collection[DockerContainer], words: set[str], commands: Sequence[BootCommand]
) -> set[str]:
    """Return the names of the containers on which Compose commands with any of these words act."""
    targets: set[str] = set()
    for command in (command for command in commands if words.intersection(command.words)):
        project = [
            container
            for container in containers
            if not container.one_off and is_in_compose_command(container, command, commands)
        ]
        arguments = set(dropwhile(lambda word: word not in {"up", *words}, command.words))
        named = [container for container in project if container.service in arguments]
        targets.update(container.name for container in named or project)
    return targets
