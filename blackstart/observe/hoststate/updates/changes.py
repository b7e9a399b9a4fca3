"""Find the images and packages that have changed between two states, with the way back."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from urllib.parse import unquote

from blackstart.drivers.base import CommandRunner
from blackstart.model.repairs import updates as ways_back
from blackstart.model.results.fix_record import RecordWithFix
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.service_fixes import system_units
from blackstart.observe.hoststate.updates.software import (
    InstalledSoftware,
    PackageDetails,
    read_package_details,
)

PROGRAM_NAME_BYTES = 15
"""The length to which the kernel cuts the name of a process."""


class SoftwareUpdate(RecordWithFix):
    """A new image of one container, or the packages that went from one version to another.

    Attributes:
        text: What has changed, to follow the words "the update of".
        services: The units, and ``container KEY``, that are this software.
        fix: The way back.
        installed_at: The Unix time at which the host installed the packages, if it is known.
        pristine: The configuration files that have the content of their package.
    """

    text: str
    services: tuple[str, ...] = ()
    fix: str = ""
    packages: tuple[str, ...] = ()
    installed_at: int = 0
    pristine: tuple[str, ...] = ()


@dataclass(frozen=True)
class StateWithSoftware:
    """A host's state, and what it had installed at that time."""

    state: HostState
    software: InstalledSoftware


def find_updates(
    runner: CommandRunner, host: str, before: StateWithSoftware, after: StateWithSoftware
) -> list[SoftwareUpdate]:
    """Return the updates between two states. Raises ``DriverError``."""
    old, new = before.software.packages, after.software.packages
    changed = [name for name in old if new and old[name] != new.get(name)]
    details = read_package_details(runner, host, changed)
    by_versions: dict[tuple[str, str], list[str]] = defaultdict(list)
    for name in changed:  # the packages of one source have the same versions
        by_versions[old[name], new.get(name, "")].append(name)
    packages = (
        _package_update(names, versions, details, before.state, after.state)
        for versions, names in by_versions.items()
    )
    return [*_image_updates(before, after), *packages, *_snap_updates(before.state, after.state)]


def _images(state: HostState) -> dict[str, tuple[str, str]]:
    """Return the tag and the ID of each container's image."""
    return {
        key: (container.image, container.image_id)
        for containers in (state.engines.value, state.containers.value)
        for key, container in (containers or {}).items()
    }


def _image_updates(before: StateWithSoftware, after: StateWithSoftware) -> Iterator[SoftwareUpdate]:
    present, docker = _images(after.state), before.state.containers.value or {}
    systemd = before.state.units.value
    starters = systemd.container_starters if systemd else {}
    for key, (old_tag, old_id) in _images(before.state).items():
        # A unit that runs its container with --rm leaves none behind if the new image fails.
        starter = starters.get(docker[key].name, "") if key in docker else ""
        pulled = after.software.image_with_tag(old_tag) if starter else ""
        new_tag, new_id = present.get(key, (old_tag, pulled))
        if not (old_id and new_id) or old_id == new_id:
            continue
        digests = (name for name in before.software.images.get(old_id, ()) if "@" in name)
        is_known = key in docker and bool(after.software.images)
        previous = ways_back.PreviousImage(
            tag=old_tag,
            id=old_id,
            digest=next(digests, ""),
            is_on_host=old_id in after.software.images if is_known else None,
            has_its_tag=after.software.image_with_tag(old_tag) == old_id,
        )
        yield SoftwareUpdate(
            text=f"{old_tag} to {new_tag if new_tag != old_tag else f'image {new_id}'}",
            services=(f"container {key}", *filter(None, [starter])),
            fix=ways_back.return_to_image(previous, new_tag),
        )


def _package_update(
    names: Sequence[str],
    versions: tuple[str, str],
    details: PackageDetails,
    before: HostState,
    after: HostState,
) -> SoftwareUpdate:
    old, new = versions
    files = {PurePosixPath(path).name for name in names for path in details.files[name]}
    programs = {name[:PROGRAM_NAME_BYTES] for name in files}
    listed = before.units.value.packages if before.units.value else {}
    running = before.behaviour.value.services if before.behaviour.value else {}
    services = (
        unit
        for unit in system_units(before)
        if listed.get(unit) in names
        or re.sub(r"@.*\.", "@.", unit) in files
        or (
            unit in running
            and not programs.isdisjoint(running[unit].processes)
            and has_restarted(unit, before, after)
        )
    )
    cached = {
        name: path
        for name in names
        for path in details.cached[name]
        if unquote(path).rsplit("_", 2)[1] == old
    }
    fix = ways_back.reinstall_by_hand(f"{join_first_names(names, 3)} {old}")
    if details.is_dpkg:
        fix = ways_back.return_to_packages(names, old, cached)
    return SoftwareUpdate(
        text=f"{join_first_names(names, 3)} ({old} to {new or 'none'})",
        services=tuple(services),
        fix=fix,
        packages=tuple(names),
        installed_at=max(details.installed_at.get(name, 0) for name in names),
        pristine=tuple(path for path in after.edited.value or () if path in details.pristine),
    )


def _snap_updates(before: HostState, after: HostState) -> Iterator[SoftwareUpdate]:
    for name, old in (before.snaps.value or {}).items():
        if (new := (after.snaps.value or {}).get(name, old)) != old:
            units = (unit for unit in system_units(before) if unit.startswith(f"snap.{name}."))
            yield SoftwareUpdate(
                text=f"the snap {name} (revision {old} to {new})",
                services=tuple(units),
                fix=ways_back.reinstall_by_hand(f"revision {old} of the snap {name}"),
            )


def has_restarted(unit: str, before: HostState, after: HostState) -> bool:
    """Return whether a unit has stopped or started since the earlier state."""
    now = system_units(after).get(unit)
    if now is None or not now.is_up or now.age_s is None:
        return True
    return now.age_s <= after.taken_at - before.taken_at
