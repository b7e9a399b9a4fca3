"""Compare the packages that are installed in a copy or a twin with the planned upgrade."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from blackstart.predict.upgrades.model import PendingGuestUpgrade


@dataclass(frozen=True, slots=True)
class InstalledPackages:
    """The packages that are installed in a copy, keyed by ``NAME:ARCHITECTURE``.

    - ``by_hand``: the names of those marked as manually installed. Libraries are left out, because
      images often mark them so.
    - ``stand_in_for``: the names that each package provides or replaces.
    """

    versions: Mapping[str, str]
    by_hand: frozenset[str]
    stand_in_for: Mapping[str, frozenset[str]]

    @classmethod
    def read(cls, text: str) -> InstalledPackages:
        """Parse the output of the ``packages`` part of jobs.sh. Raises ``ValueError``."""
        versions, others, libraries, manual = {}, {}, set(), set()
        for line in text.splitlines():
            if "\t" not in line:
                manual.add(_package_name(line))
                continue
            status, key, version, section, relations = line.split("\t")
            if status in ("not-installed", "config-files"):
                continue
            versions[key] = version
            others[key] = frozenset(it.split()[0] for it in relations.split(",") if it.strip())
            if section.rpartition("/")[2] in ("libs", "oldlibs"):
                libraries.add(_package_name(key))
        return cls(versions, frozenset(manual - libraries), others)

    def differing_packages(self, original: Mapping[str, str]) -> list[str]:
        """Return the packages that are missing from one side or have different versions."""
        keys = sorted({*self.versions, *original})
        return [key for key in keys if self.versions.get(key) != original.get(key)]


def _package_name(key: str) -> str:
    return key.partition(":")[0]


def packages_in_upgrade(keys: Iterable[str], upgrade: PendingGuestUpgrade) -> list[str]:
    """Return those of the package ``keys`` that the upgrade installs or removes."""
    names = {it.name for it in upgrade.packages} | {*map(_package_name, upgrade.removed)}
    return [key for key in keys if _package_name(key) in names]


def deviations_from_plan(
    before: InstalledPackages, after: InstalledPackages, upgrade: PendingGuestUpgrade
) -> Iterator[str]:
    """Describe each package that the upgrade of the copy did not change as planned."""
    for package in upgrade.packages:
        version = after.versions.get(package.key)
        if version != package.version:
            yield f"{package.name} is {version or 'missing'}, not {package.version}"
    had, has = ({*map(_package_name, it.versions)} for it in (before, after))
    yield from (
        f"{it} is still installed" for it in upgrade.removed if it in {*has, *after.versions}
    )
    yield from (
        f"{it} was removed" for it in sorted(had - has - {*map(_package_name, upgrade.removed)})
    )


def removed_manual_packages(before: InstalledPackages, after: InstalledPackages) -> list[str]:
    """Return the manually installed packages that were removed without a replacement."""
    new = (key for key, it in after.versions.items() if before.versions.get(key) != it)
    replaced = {name for key in new for name in after.stand_in_for[key]}
    gone = {*map(_package_name, before.versions)} - {*map(_package_name, after.versions)}
    return sorted((gone & before.by_hand) - replaced)
