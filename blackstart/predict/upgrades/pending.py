"""Records for what a full upgrade would do to one host, according to its current package lists."""

import re
from collections.abc import Iterable, Mapping
from typing import Literal

from blackstart.model.values.observed import Observed, Record
from blackstart.observe.hoststate.changes import join_first_names

NO_PACKAGE_MANAGER_REASON = "the host uses neither apt nor dnf"
DAY_S = 86400
OLDEST_DAYS = 7
"""The maximum age of usable package lists; security archives change more often than that."""
NAMED = 6
DEB_KERNEL = re.compile(
    r"linux-image-(?:unsigned-)?(\d+\.\d+\.\d.*?)(?:-unsigned)?(?<!-dbg)(?<!-dbgsym)"
    r"|(?:proxmox|pve)-kernel-(\d+\.\d+\.\d+-\d+-(?:bpo\d+-)?pve)(?:-signed)?"
)
IN_PLACE_KERNEL = re.compile(
    r"linux-image-(current|edge|legacy|vendor|midstream|next|dev)-[\w-]+(?<!-dbg)|raspberrypi-kernel"
)
"""The in-place kernel packages of Armbian and older Raspberry Pi OS; others are found by their
files.
"""
_NEVER_RESTARTED = re.compile(r"user@|[\w-]*getty|systemd-logind\.|dbus(-broker)?\.")
"""Units that package upgrades never restart, because that would end login sessions."""
RPM_KERNEL = re.compile(
    r"kernel[\d.]*(-(uek|lt|ml|rt|plus|longterm|\d+k))*(-core)?|raspberrypi\d*-kernel\d*"
)
"""Well-known kernel package names; others are found by what their installed version provides."""

Action = Literal["install", "upgrade", "downgrade", "remove"]


class PackageChange(Record):
    """The installation, upgrade or removal of one package.

    - ``old``, ``new``: the versions; empty if there is none.
    - ``source``: the repository.
    - ``release``: the distribution release that the package is from, if not the host's own.
    - ``successor``: the package that takes over the files of a removed one. ``renamed`` means that
      it also provides the old name.
    - ``kernel``: the release of the kernel in the package, or empty.
    - ``in_place``: the package overwrites the installed kernel. If its release cannot be known
      before installation, ``kernel`` is the package's name and version.
    """

    name: str
    action: Action
    old: str = ""
    new: str = ""
    arch: str = ""
    source: str = ""
    release: str = ""
    successor: str = ""
    renamed: bool = False
    kernel: str = ""
    in_place: bool = False


class ModifiedConfigFile(Record):
    """A locally modified configuration file of a package that has a pending upgrade.

    ``certain`` means that the new package is known to bring another version of the file. That is
    not known if the package has not been downloaded, or generates the file when it is installed.
    """

    package: str
    path: str
    certain: bool


class KernelModuleInUse(Record):
    """A kernel module in use, with its file below the kernel's directory and the owning package.

    ``shipped`` means that a downloaded package of the upgrade contains it, as a file or built in.
    """

    name: str
    file: str
    package: str = ""
    shipped: bool = False


class UpgradePlan(Record):
    """The upgrade that apt or dnf would perform on a host now.

    - ``manager``: ``apt`` or ``dnf``; empty on a host with neither.
    - ``error``: why the upgrade cannot be planned.
    - ``release``: the host's distribution release.
    - ``releases``: the releases that the distribution's package sources offer.
    - ``release_numbers``: the version number of each release's code name.
    - ``unlisted``: the sources whose package list has not been downloaded.
    - ``held``: the packages that are held back.
    - ``unfinished``: the packages that an interrupted upgrade left half installed.
    - ``services``: the systemd units of each changed package.
    - ``restarting``: the packages whose installed version restarts its units when upgraded.
    - ``for_kernels``: the installed kernel header and akmod packages.
    - ``inspected``: the downloaded packages of a new kernel whose modules could be listed.
    - ``growth``, ``download``: the additional disk space and the download size, in bytes.
    - ``installonly``: the packages of which dnf keeps several versions installed.
    """

    manager: Literal["apt", "dnf", ""]
    error: str = ""
    release: str = ""
    releases: tuple[str, ...] = ()
    unlisted: tuple[str, ...] = ()
    changes: tuple[PackageChange, ...] = ()
    held: tuple[str, ...] = ()
    unfinished: tuple[str, ...] = ()
    services: Mapping[str, tuple[str, ...]] = {}
    restarting: tuple[str, ...] = ()
    edited: tuple[ModifiedConfigFile, ...] = ()
    modules: tuple[KernelModuleInUse, ...] = ()
    for_kernels: tuple[str, ...] = ()
    inspected: tuple[str, ...] = ()
    growth: int = 0
    download: int = 0
    release_numbers: Mapping[str, str] = {}
    installonly: tuple[str, ...] = ()

    def to(self, *actions: Action) -> tuple[PackageChange, ...]:
        """Return the changes with any of these actions."""
        return tuple(it for it in self.changes if it.action in actions)

    @property
    def incoming(self) -> tuple[PackageChange, ...]:
        """Return all changes except removals."""
        return self.to("install", "upgrade", "downgrade")

    @property
    def kernels(self) -> tuple[str, ...]:
        """Return the releases of the kernels that the upgrade adds."""
        added = (it for it in self.incoming if it.action == "install" or it.in_place)
        return tuple(dict.fromkeys(it.kernel for it in added if it.kernel))

    def units_of(self, package: str, units: Iterable[str]) -> tuple[str, ...]:
        """Return those of ``units`` that a package ships, directly or as a template."""
        own = self.services.get(package, ())
        return tuple(it for it in units if re.sub(r"@.*\.", "@.", it) in own)

    def restarted(self, running: Iterable[str]) -> tuple[str, ...]:
        """Return those of the running services that the upgrade is expected to restart."""
        units = [it for it in running if not _NEVER_RESTARTED.match(it)]
        packages = (it.name for it in self.incoming if it.name in self.restarting)
        return tuple(sorted({unit for it in packages for unit in self.units_of(it, units)}))

    def summary(self, running: Iterable[str]) -> str:
        """Summarise the upgrade in one line."""
        if not self.manager:
            return f"pending upgrades unknown: {NO_PACKAGE_MANAGER_REASON}"
        if self.error:
            return f"{self.manager} cannot plan the upgrade"
        count, removed = len(self.incoming), len(self.to("remove"))
        restarted = [it.removesuffix(".service") for it in self.restarted(running)]
        parts = {
            f"{count} package{'s' * (count != 1)} to upgrade or install": count,
            "no pending upgrades": not self.changes and not self.unlisted,
            f"{removed} to remove": removed,
            f"{len(self.held)} held back": self.held,
            f"new kernel {abbreviate_names(self.kernels)}": self.kernels,
            f"restarts {abbreviate_names(restarted)}": restarted,
            f"no package list for {abbreviate_names(self.unlisted)}": self.unlisted,
        }
        return "; ".join(text for text, applies in parts.items() if applies)


class PathFreeSpace(Record):
    """The free bytes at a path. Paths with the same ``device`` share them."""

    path: str
    device: str
    free: int


class UpgradePrerequisites(Record):
    """The conditions on a host that an upgrade depends on: free space, initrd tools and Docker.

    - ``sizes``: the bytes of the running kernel's ``image`` and ``initrd``.
    - ``copies``: the mounted boot partitions that hold copies of the kernels.
    - ``initrd_makers``: the tools that build an initrd when a kernel is installed.
    - ``live_restore``: whether containers keep running while Docker restarts.
    """

    spaces: tuple[PathFreeSpace, ...] = ()
    sizes: Mapping[str, int] = {}
    copies: tuple[str, ...] = ()
    initrd_makers: tuple[str, ...] = ()
    live_restore: bool = False


class ForeignRoutingRules(Record):
    """Routing policy rules that systemd-networkd did not create.

    ``removed`` means that networkd deletes them when it starts. ``tunnels`` are the WireGuard
    configurations for which wg-quick adds rules, and ``priorities`` identify the current rules.
    """

    removed: bool = True
    tunnels: tuple[str, ...] = ()
    priorities: tuple[str, ...] = ()


class PendingUpgrade(Record):
    """The pending upgrade of one host. ``plan`` is unknown without recent package lists."""

    plan: Observed[UpgradePlan]
    ground: Observed[UpgradePrerequisites]
    obstacles: Observed[tuple[str, ...]]
    """The failures that the vendor's release checker (``pve8to9``) reports."""
    checker: Observed[str]
    """The name of the release checker, or empty if none was run."""
    rules: Observed[ForeignRoutingRules]


def abbreviate_names(names: Iterable[str]) -> str:
    """Join the first few distinct names, followed by "and N more" if there are others."""
    return join_first_names(dict.fromkeys(names), NAMED)
