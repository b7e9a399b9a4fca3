"""Match Docker Compose commands to containers, and build the command that applies a project."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable

from blackstart.model.hosts.docker import DockerContainer


def matches_compose_project(
    item: DockerContainer, paths: Iterable[str], names: Iterable[str] = ()
) -> bool:
    """Return whether a Compose command would start this container.

    ``paths`` and ``names`` are the paths and project names that appear in the command. They are
    compared with the container's Compose labels. If the labels have no file path, only the project
    name is compared, which defaults to the name of the directory.
    """
    given = {name.strip("\"'") for name in names}
    if item.project in given:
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
    return not given and item.project in defaults - {""}


def _is_compose_file(path: str) -> bool:
    return path.endswith((".yml", ".yaml", ".json"))


def _is_pipe(path: str) -> bool:
    return path.startswith(("/dev/", "/proc/"))


def compose_up_command(containers: Iterable[DockerContainer]) -> str:
    """Return the ``up -d`` command for the Compose version that created these containers."""
    old = {item.old_compose for item in containers if item.project} == {True}
    return f"docker{'-' if old else ' '}compose up -d"
