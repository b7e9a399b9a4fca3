"""The way back from an update. It is only advice, because data may have been migrated since."""

from collections.abc import Mapping, Sequence
from shlex import join
from typing import NamedTuple

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix

NOT_MIGRATED = "if the new version has not migrated its data"
RETAG_IMAGE = FixKind(
    "retag-image",
    Proof.CASE,
    assumes="The previous image can still read the container's data, and suits every container "
    "with that tag.",
    undo="Pull the tag again, and recreate the container.",
)
DOWNGRADE_PACKAGES = FixKind(
    "downgrade-packages",
    Proof.CASE,
    assumes="The previous version can still read its data and settings, and you accept the flaws "
    "that the new one has fixed.",
    undo="Upgrade the packages again.",
    starts=True,
)
_RECREATE = "recreate the container, as with `docker compose up -d`, and pause its updates"


class PreviousImage(NamedTuple):
    """A container's former image. ``digest`` names it in its registry, if that is known."""

    tag: str
    id: str
    digest: str
    is_on_host: bool | None
    has_its_tag: bool


def return_to_image(image: PreviousImage, new_tag: str) -> Fix:
    """Return the advice to run a container from its previous image."""
    places = {True: "is still", False: "is no longer", None: "may still be"}
    preface = (
        f"the previous image {image.id} {places[image.is_on_host]} on the host; {NOT_MIGRATED}"
    )
    if image.is_on_host and image.tag == new_tag:
        fix = RETAG_IMAGE.fix(join(["docker", "tag", image.id, image.tag]))
        return fix.with_note(f"then {_RECREATE}").as_advice(preface)
    name = image.digest or (image.tag if image.tag != new_tag else "its previous version")
    if image.is_on_host is not False:
        name = image.tag if image.has_its_tag else image.id
    return Fix.advice(f"set its image to {name}, {_RECREATE}").as_advice(preface)


def return_to_packages(names: Sequence[str], version: str, cached: Mapping[str, str]) -> Fix:
    """Return the advice to install an earlier version. apt refuses if that removes a package."""
    wanted = (cached.get(name, f"{name}={version}") for name in names)
    command = join(["apt-get", "install", "--allow-downgrades", "--no-remove", "-y", *wanted])
    preface = f"version {version} is still on the host; {NOT_MIGRATED}"
    if not cached.keys() >= {*names}:
        offered = "and a repository still offers the old one"
        preface = f"version {version} is no longer on the host; {NOT_MIGRATED}, {offered}"
    fix = DOWNGRADE_PACKAGES.fix(command, note="then hold it, or the next upgrade replaces it")
    return fix.as_advice(preface)


def reinstall_by_hand(version: str) -> Fix:
    """Return the way back for a package manager whose command has not been tested."""
    return Fix.advice(f"{NOT_MIGRATED}, return to {version}")
