"""Build the command that applies a Docker Compose project."""

from collections.abc import Iterable

from blackstart.model.hosts.docker import DockerContainer


def compose_up_command(containers: Iterable[DockerContainer]) -> str:
    """Return the ``up -d`` command for the Compose version that created these containers."""
    old = {item.old_compose for item in containers if item.project} == {True}
    return f"docker{'-' if old else ' '}compose up -d"
