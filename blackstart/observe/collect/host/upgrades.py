"""Read which Docker packages apt would upgrade, according to the host's current lists."""

from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import (
    ShellScriptFile,
    UnexpectedOutputError,
    only_if_path_exists,
    shell_section,
)
from blackstart.linux.virtualisation import SET_CONTAINER_TYPE
from blackstart.model.hosts.boot import (
    DockerApiContainer,
    PackageVersions,
)
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_SH = ShellScriptFile(__file__)
_PACKAGES = ("containerd.io", "docker.io", "lxc-pve")


def read_upgrades(lines: Lines) -> PackageVersions:
    """Parse the installed and pending package versions, and the containers that use Docker's API.

    The input has lines of four forms: ``installed PACKAGE VERSION``, ``due PACKAGE VERSION``
    (pending), ``client NAME IMAGE DAY`` and ``confined``. Raises ``ValueError``.
    """
    versions: dict[str, dict[str, str]] = {"installed": {}, "due": {}}
    clients = []
    for line in lines:
        match line.split():
            case [kind, package, version] if kind in versions:
                versions[kind][package] = version
            case ["client", name, image, built]:
                clients.append(DockerApiContainer(name=name, image=image, built=built))
            case words if words != ["confined"]:
                raise UnexpectedOutputError.quoting(line)
    return PackageVersions(
        installed=versions["installed"],
        due=versions["due"],
        clients=tuple(clients),
        confined="confined" in lines,
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {"docker_upgrades": reader.fact("upgrades", read_upgrades)}


UPGRADES = HostFactTopic(
    _parse_facts,
    (
        only_if_path_exists(
            shell_section(
                "upgrades",
                20,
                SET_CONTAINER_TYPE + _SH("upgrades"),
                source="dpkg-query, apt-cache policy",
            ),
            *(f"/var/lib/dpkg/info/{name}.list" for name in _PACKAGES),
        ),
    ),
)
