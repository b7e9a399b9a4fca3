"""Select the containers whose configuration tests count, and build the fix for an error."""

import posixpath
import re
from collections.abc import Mapping

from blackstart.checking.configuration import error_location
from blackstart.checking.docker import MADE_ANEW
from blackstart.checking.fixes import edit_file_command
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.results.fixes import Fix
from blackstart.model.values.located import FileLocation

_UNKNOWN_HOST = re.compile(
    r"""(?:host not found in [\w ]*"|could not resolve address ')([\w.-]+)"""
)


def without_temporary_containers(
    messages: Mapping[str, str], facts: HostBootFacts
) -> dict[str, str]:
    """Drop the messages about containers that are not meant to outlive a reboot."""
    docker = facts.docker.value.containers if facts.docker.value else ()
    podman = facts.podman.value or ()
    temporary = {item.name for item in docker if item.one_off or item.is_temporary}
    temporary |= {item.name for item in podman if item.is_temporary}
    return {
        name: message
        for name, message in messages.items()
        if name not in temporary and not MADE_ANEW.match(name)
    }


def container_config_fix(name: str, message: str, facts: HostBootFacts) -> str:
    """Return the fix for a container's configuration error, with the file's path on the host.

    It never restarts the container, which would stay down if the error remained.
    """
    note = "correct the error"
    if match := _UNKNOWN_HOST.search(message):
        note = f"remove or correct the name {match[1]}, or bring that host back"
    location = error_location(message)
    if location and (file := _path_on_host(name, posixpath.normpath(location.file), facts)):
        return edit_file_command(FileLocation(file=file, line=location.line), note)
    return Fix.advice(f"in the configuration of container {name}, {note}")


def _path_on_host(name: str, path: str, facts: HostBootFacts) -> str:
    """Translate a path in a Docker container through its innermost bind mount, if it has one."""
    containers = facts.docker.value.containers if facts.docker.value else ()
    mounts = [
        (target, source)
        for container in containers
        if container.name == name
        for source, target in container.places.items()
        if f"{path}/".startswith(f"{target}/")
    ]
    target, source = max(mounts, default=("", ""))
    return source and source + path.removeprefix(target)
