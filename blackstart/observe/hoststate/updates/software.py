"""Read the packages and the Docker images that a host has."""

import shlex
from collections import defaultdict
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field

from pydantic import Field

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.model import DIGEST_DIGITS
from blackstart.observe.hoststate.subject_base import HostScriptOutput, UnreadableHostStateError
from blackstart.observe.hoststate.subjects.containers import DOCKER_RUNS
from blackstart.observe.hoststate.subjects.packages import PACKAGES

_SH = sections.ShellScriptFile(__file__)
_IMAGES = sections.shell_section("images", 60, _SH("images", DOCKER_RUNS=DOCKER_RUNS))
_SECTIONS = (*PACKAGES.sections, _IMAGES)
TIMEOUT_S = sections.max_duration_s(_SECTIONS) + sections.LOGIN_S


class InstalledSoftware(Record):
    """What a host has installed. A field is empty if it could not be read.

    Attributes:
        packages: The version of each package.
        images: The references of each Docker image, by its ID: tags, and digests in a registry.
    """

    packages: dict[str, str] = Field(default_factory=dict)
    images: dict[str, tuple[str, ...]] = Field(default_factory=dict)

    def image_with_tag(self, tag: str) -> str:
        """Return the ID of the image that a container's definition names, if the host has it."""
        name = tag.removeprefix("docker.io/").removeprefix("library/")
        names = {name, f"{name}:latest"}
        return next((image for image, tags in self.images.items() if names & {*tags}), "")


@dataclass
class PackageDetails:
    """What a host knows about some of its packages, each by the package's name.

    Attributes:
        files: The paths of its programs and units.
        cached: The paths of its versions in apt's cache.
        installed_at: The Unix time of its installation.
        pristine: The configuration files of all these packages that the owner has not edited.
    """

    is_dpkg: bool = False
    files: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    cached: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    installed_at: dict[str, int] = field(default_factory=dict)
    pristine: set[str] = field(default_factory=set)


def read_software(runner: CommandRunner, host: str) -> InstalledSoftware:
    """Read a host's packages and images. Raises ``DriverError``."""
    output = sections.run(runner, host, _SECTIONS, timeout_s=TIMEOUT_S)
    packages: dict[str, str] = {}
    with suppress(UnreadableHostStateError, ValueError):
        packages = PACKAGES.parse(HostScriptOutput(output)).versions
    images: dict[str, tuple[str, ...]] = defaultdict(tuple)
    for line in output[_IMAGES.name].lines:
        match line.split():
            case [image, repository, tag, digest]:
                names = (f"{repository}:{tag}", f"{repository}@{digest}")
                known = (name for name in names if "<none>" not in name)
                images[image.rpartition(":")[2][:DIGEST_DIGITS]] += (*known,)
    return InstalledSoftware(packages=packages, images=images)


def read_package_details(
    runner: CommandRunner, host: str, packages: Collection[str]
) -> PackageDetails:
    """Read the details of these packages. Raises ``DriverError``."""
    details = PackageDetails()
    if not packages:
        return details
    section = sections.shell_section("details", 60, _SH("details", PACKAGES=shlex.join(packages)))
    for line in sections.run(runner, host, [section], timeout_s=TIMEOUT_S)["details"].output():
        match line.split(maxsplit=2):
            case ["manager", _, "dpkg"]:
                details.is_dpkg = True
            case ["installed", package, seconds] if seconds.isdecimal():
                details.installed_at[package] = int(seconds)
            case ["file", package, path]:
                details.files[package].append(path)
            case ["cached", package, path]:
                details.cached[package].append(path)
            case ["pristine", _, path]:
                details.pristine.add(path)
    return details
