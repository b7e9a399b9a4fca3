"""What a full upgrade would do to one host, by the package lists that it has now."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Literal

from blackstart.model.observed import Observed, Record
from blackstart.upgrades.system_state import some

UNMANAGED = "the host uses neither apt nor dnf"
DAY_S = 86400
OLDEST_DAYS = 7
"""Of package lists that tell what is due: security archives change more often than that."""
NAMED = 6
DEB_KERNEL = re.compile(
    r"linux-image-(?:unsigned-)?(\d+\.\d+\.\d.*?)(?:-unsigned)?(?<!-dbg)(?<!-dbgsym)"
    r"|(?:proxmox|pve)-kernel-(\d+\.\d+\.\d+-\d+-(?:bpo\d+-)?pve)(?:-signed)?"
)
IN_PLACE_KERNEL = re.compile(
    r"linux-image-(current|edge|legacy|vendor|midstream|next|dev)-[\w-]+(?<!-dbg)|raspberrypi-kernel"
)
"""Armbian's and older Raspberry Pi OS's; any other is recognised by its installed files."""
_NEVER_RESTARTED = re.compile(r"user@|[\w-]*getty|systemd-logind\.|dbus(-broker)?\.")
"""Their packages restart other units, but not these: that would end sessions."""
RPM_KERNEL = re.compile(
    r"kernel[\d.]*(-(uek|lt|ml|rt|plus|longterm|\d+k))*(-core)?|raspberrypi\d*-kernel\d*"
)
"""Well-known names; any other is recognised by what its installed version provides."""

Action = Literal["install", "upgrade", "downgrade", "remove"]


class Change(Record):
    """One package of the upgrade; ``old`` or ``new`` is empty where there is no such version.

    ``source`` is the repository. ``release`` names the distribution's release that the package is
    from, where that is not the host's. ``successor`` takes over the files of a removed package, and
    ``renamed`` says that it provides its name, too.

    ``kernel`` is the release of the kernel in the package, empty for any other package. An
    ``in_place`` package replaces the installed kernel under the same name; if its release is not
    known before the installation, ``kernel`` is the package's name and version.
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


class EditedFile(Record):
    """A configuration file that the owner changed, of a package that is due.

    ``certain``: the downloaded package has another version of it. Otherwise the package is not
    downloaded, or makes the file while it is installed.
    """

    package: str
    path: str
    certain: bool


class UsedModule(Record):
    """A module in use, its file below the kernel's directory, and the package with that file.

    ``shipped``: a downloaded package of the upgrade has it, as a file or built in.
    """

    name: str
    file: str
    package: str = ""
    shipped: bool = False


class Plan(Record):
    """The upgrade as apt or dnf would make it now.

    ``manager`` is empty on a host with neither. ``error`` says why it cannot be made. ``release``
    is the host's own, ``releases`` are those that the distribution's sources offer. ``unlisted``
    are sources without a package list. ``held`` stay behind, ``unfinished`` are left over from an
    interrupted run. ``services`` are the units of each package that changes; ``restarting`` are the
    packages whose installed version restarts them in an upgrade. ``for_kernels``: installed headers
    and akmods. ``inspected``: packages of a due kernel that are downloaded, and whose modules were
    listed. ``growth`` and ``download`` are bytes. ``release_numbers`` are by code name.
    ``installonly`` are the packages of which dnf keeps several versions.
    """

    manager: Literal["apt", "dnf", ""]
    error: str = ""
    release: str = ""
    releases: tuple[str, ...] = ()
    unlisted: tuple[str, ...] = ()
    changes: tuple[Change, ...] = ()
    held: tuple[str, ...] = ()
    unfinished: tuple[str, ...] = ()
    services: Mapping[str, tuple[str, ...]] = {}
    restarting: tuple[str, ...] = ()
    edited: tuple[EditedFile, ...] = ()
    modules: tuple[UsedModule, ...] = ()
    for_kernels: tuple[str, ...] = ()
    inspected: tuple[str, ...] = ()
    growth: int = 0
    download: int = 0
    release_numbers: Mapping[str, str] = {}
    installonly: tuple[str, ...] = ()

    def to(self, *actions: Action) -> tuple[Change, ...]:
        """The changes of these kinds."""
        return tuple(it for it in self.changes if it.action in actions)

    @property
    def incoming(self) -> tuple[Change, ...]:
        """All changes but removals."""
        return self.to("install", "upgrade", "downgrade")

    @property
    def kernels(self) -> tuple[str, ...]:
        """Releases of the kernels that the upgrade adds."""
        added = (it for it in self.incoming if it.action == "install" or it.in_place)
        return tuple(dict.fromkeys(it.kernel for it in added if it.kernel))

    def units_of(self, package: str, units: Iterable[str]) -> tuple[str, ...]:
        """Which of these units a package has, itself or as a template."""
        own = self.services.get(package, ())
        return tuple(it for it in units if re.sub(r"@.*\.", "@.", it) in own)

    def restarted(self, running: Iterable[str]) -> tuple[str, ...]:
        """Which of the running services the upgrade is expected to restart."""
        units = [it for it in running if not _NEVER_RESTARTED.match(it)]
        packages = (it.name for it in self.incoming if it.name in self.restarting)
        return tuple(sorted({unit for it in packages for unit in self.units_of(it, units)}))

    def summary(self, running: Iterable[str]) -> str:
        """One line for people."""
        if not self.manager:
            return f"pending upgrades unknown: {UNMANAGED}"
        if self.error:
            return f"{self.manager} cannot plan the upgrade"
        count, removed = len(self.incoming), len(self.to("remove"))
        restarted = [it.removesuffix(".service") for it in self.restarted(running)]
        parts = {
            f"{count} package{'s' * (count != 1)} to upgrade or install": count,
            "no pending upgrades": not self.changes and not self.unlisted,
            f"{removed} to remove": removed,
            f"{len(self.held)} held back": self.held,
            f"new kernel {listed(self.kernels)}": self.kernels,
            f"restarts {listed(restarted)}": restarted,
            f"no package list for {listed(self.unlisted)}": self.unlisted,
        }
        return "; ".join(text for text, applies in parts.items() if applies)


class Space(Record):
    """Free bytes at a path. Paths with the same ``device`` share them."""

    path: str
    device: str
    free: int


class Ground(Record):
    """What an upgrade finds on the host.

    ``sizes`` are the bytes of the running kernel's ``image`` and ``initrd``. ``copies`` are
    mounted boot partitions that hold copies of kernels. ``initrd_makers`` are the tools that a
    kernel's installation calls for its initrd. ``live_restore`` is Docker's setting.
    """

    spaces: tuple[Space, ...] = ()
    sizes: Mapping[str, int] = {}
    copies: tuple[str, ...] = ()
    initrd_makers: tuple[str, ...] = ()
    live_restore: bool = False


class ForeignRules(Record):
    """Routing policy rules that systemd-networkd did not create.

    ``removed``: it deletes them when it starts. ``tunnels`` are the WireGuard configurations for
    which wg-quick adds rules, ``priorities`` those of the rules that exist now.
    """

    removed: bool = True
    tunnels: tuple[str, ...] = ()
    priorities: tuple[str, ...] = ()


class HostDue(Record):
    """What is due on one host. ``plan`` is unknown where the package lists are missing or old."""

    plan: Observed[Plan]
    ground: Observed[Ground]
    obstacles: Observed[tuple[str, ...]]
    """Failures that the vendor's checker reports of a release change."""
    checker: Observed[str]
    """Its name; empty where none was run."""
    rules: Observed[ForeignRules]


def listed(names: Iterable[str]) -> str:
    """The first few names, each once, and how many more there are."""
    return some(dict.fromkeys(names), NAMED)
