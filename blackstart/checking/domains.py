"""Predict whether a domain's resources are available when libvirt starts it at boot.

libvirt tries each start only once.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import PurePosixPath

from blackstart.checking import value_of
from blackstart.checking.addresses import (
    interface_configuration,
    is_interface_up_before_unit,
    units_creating_interface,
)
from blackstart.errors import Unproven
from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.boot_commands import commands_run_at_boot, find_boot_script_running
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.hosts.units import (
    CUSTOM_UNIT_DIRECTORIES,
    TRUENAS_MIDDLEWARE_UNIT,
    units_ordered_before,
)
from blackstart.model.hypervisors.domain_needs import LibvirtDomainRequirement
from blackstart.model.hypervisors.libvirt_guests import LibvirtConnection
from blackstart.model.repairs.drop_ins import start_after
from blackstart.model.results.fixes import DAEMON_RELOAD_COMMAND
from blackstart.model.snapshots.readiness import LibvirtFacts

LIBVIRT_HOOKS_DIRECTORY = "/etc/libvirt/hooks/"
OTHER_HOOKS = re.compile(rf"{LIBVIRT_HOOKS_DIRECTORY}(network|daemon)(\.d/[^/]+)?")
EARLY = (
    *("/etc/tmpfiles.d/", "/usr/lib/tmpfiles.d/", "/etc/udev/", "/etc/modprobe.d/", "/etc/sysfs."),
    *("/etc/network/", "/etc/netplan/", "/etc/systemd/network/", "/etc/NetworkManager/"),
    *("/etc/sysconfig/network", "/etc/netctl/"),
)
"""Configuration paths that are already applied when libvirt starts at boot."""
UNORDERED = ("/etc/rc.", "/etc/cron", "/var/spool/cron/", "/etc/networkd-dispatcher/")
"""Paths of boot scripts that have no start order relative to libvirt."""
OF_A_DESKTOP = ("/media/", "/run/media/", "/run/user/")
OF_A_MANAGER = re.compile(r"(lxd|incus|mpqemu)br\d+|(cni-)?podman\d+|cni\d+")
"""Names of bridges that another program recreates from its own database."""


@dataclass(frozen=True, slots=True)
class BootResourceProblem:
    """The reason why a resource may be missing at boot, and its fix.

    ``certain`` is false if the outcome depends on a race during the boot.
    """

    why: str
    fix: str
    certain: bool = True


def files_run_by_hooks(files: Iterable[str], domains: LibvirtFacts) -> list[str]:
    """Select the files that libvirt runs as hook scripts, or that a working hook may call."""
    below = [it for it in files if it.startswith(LIBVIRT_HOOKS_DIRECTORY)]
    runs = {it.path: it.state == "runs" for it in value_of(domains.hooks)} if below else {}
    return [it for it in below if runs.get(it, OTHER_HOOKS.fullmatch(it) or any(runs.values()))]


@dataclass(frozen=True, slots=True)
class LibvirtBootPredictor:
    """A model of one libvirt host's next boot, used to predict which resources will be missing."""

    boot: HostBootFacts
    domains: LibvirtFacts
    connection: LibvirtConnection

    def trouble(self, need: LibvirtDomainRequirement) -> BootResourceProblem | None:
        """Return why a resource that exists now may be missing at the next boot, or ``None``.

        Raises ``Unproven`` if the facts are not enough to tell.
        """
        if need.kind == "interface":
            return self._interface_trouble(need)
        if need.kind == "address":
            return self._address_trouble(need)
        if need.volatile:
            return self._creation_trouble(need, need.named_in, self._volatile_trouble(need))
        if need.kind == "usb" and need.name.startswith("at ") and "device" in need.name:
            fix = "identify the USB device by <vendor> and <product>, as shown by lsusb"
            return BootResourceProblem(
                "may get a different device number after a reboot", fix, certain=False
            )
        if fstab.is_unstable_device_name(need.name) or need.name.startswith("/dev/input/event"):
            links = "input" if "input" in need.name else "disk"
            fix = f"refer to {need.name} by its link in /dev/{links}/by-id"
            return BootResourceProblem(
                "may be a different device after a reboot", fix, certain=False
            )
        # A socket is created by its server, which what_runs_is_enabled checks.
        return self._path_trouble(need) if need.real and need.kind != "socket" else None

    def _volatile_trouble(self, need: LibvirtDomainRequirement) -> BootResourceProblem:
        if need.kind == "secret":
            fix = "define the secret with ephemeral='no', and set its value again"
            return BootResourceProblem("is kept only in memory", fix)
        fix = {
            "mdev": f"define {need.name} in mdevctl(8) with automatic start",
            "pci": "set sriov_numvfs of the parent PCI device in a udev rule",
        }.get(need.kind, f"change the libvirt domain to use the file that backs {need.name}")
        return BootResourceProblem("was created by hand", fix)

    def _libvirt_unit(self) -> str:
        names = ("libvirtd.service", f"virt{self.connection.driver}d.service")
        for unit in value_of(self.boot.units):
            if unit.name in names and unit.after:
                return unit.name
        raise Unproven(f"{self.boot.units.source}: the start order of {names[0]} could not be read")

    def _ordering_fix(self, provider: str) -> str:
        predecessors = units_ordered_before(value_of(self.boot.units), provider)
        return start_after(self._libvirt_unit(), provider, predecessors=predecessors)

    def _creation_trouble(
        self, need: LibvirtDomainRequirement, files: tuple[str, ...], otherwise: BootResourceProblem
    ) -> BootResourceProblem | None:
        """Return why a resource may not exist yet when libvirt starts, or ``None`` if it will.

        ``files`` are the scripts and units that may create it. If none of them runs at boot, the
        result is ``otherwise``.
        """
        if files_run_by_hooks(files, self.domains) or any(it.startswith(EARLY) for it in files):
            return None
        places = {part.removesuffix(".d") for it in files for part in PurePosixPath(it).parts[-2:]}
        units = [
            unit.name
            for unit in value_of(self.boot.units)
            if (unit.file in files or unit.name in places) and (unit.wanted_by or unit.triggered_by)
        ]
        if units:
            return self._ordering_trouble(units)
        if script := next((it for it in files if it.startswith(UNORDERED)), ""):
            fix = (
                f"move the commands that create the device from {script} into a unit with "
                f"Before={self._libvirt_unit()}"
            )
            return BootResourceProblem(
                f"is created by {script}, which libvirt does not wait for", fix, False
            )
        if script := next(
            (
                it
                for it in files
                if not it.startswith((LIBVIRT_HOOKS_DIRECTORY, *CUSTOM_UNIT_DIRECTORIES))
            ),
            "",
        ):
            raise Unproven(
                f"cannot tell whether {script} creates {need.name} before libvirt starts"
            )
        return otherwise

    def _ordering_trouble(self, makers: list[str]) -> BootResourceProblem | None:
        units, daemon, maker = value_of(self.boot.units), self._libvirt_unit(), makers[0]
        if {*makers} & {daemon, *units_ordered_before(units, daemon)}:
            return None
        if daemon in units_ordered_before(units, maker):
            fix = (
                f"in {maker}, replace the After= that orders it after libvirt with Before={daemon}"
            )
            return BootResourceProblem(f"is created by {maker}, which starts after libvirt", fix)
        why = f"is created by {maker}, which libvirt does not wait for"
        return BootResourceProblem(why, self._ordering_fix(maker), certain=False)

    def _interface_trouble(self, need: LibvirtDomainRequirement) -> BootResourceProblem | None:
        if need.network:
            return self._network_trouble(need.network)
        cards = value_of(self.boot.nics)
        card = next((it for it in cards if need.name in (it.name, *it.other_names)), None)
        if card is None:
            raise Unproven(f"{self.boot.nics.source}: interface {need.name} is not listed")
        units = value_of(self.boot.units)
        active = {unit.name for unit in units if unit.active == "active"}
        # Open vSwitch and TrueNAS create interfaces from a database. For a configured interface,
        # interface_that_is_up_comes_up_again checks that it comes up.
        if (
            card.kind in ("", "openvswitch")
            or TRUENAS_MIDDLEWARE_UNIT in active
            or interface_configuration(card, self.boot)
        ):
            return None
        makers = [
            it
            for it in units_creating_interface(card)
            if it in active and not card.name.startswith("virbr")
        ]
        if makers:
            return self._ordering_trouble(makers)
        if OF_A_MANAGER.fullmatch(card.name):
            raise Unproven(f"cannot tell whether {card.name} is created before libvirt starts")
        stanzas = (
            *value_of(self.boot.ifupdown_interfaces),
            *value_of(self.boot.networkd_and_nm_interfaces),
        )
        if any(it.auto and card.name in (*it.ports, it.raw) for it in stanzas):
            return None
        acts = (
            it
            for it in commands_run_at_boot(value_of(self.boot.boot_commands), units)
            if not it.file.startswith(LIBVIRT_HOOKS_DIRECTORY)
        )
        scripts = (it.file for it in acts if it.program == "ip" and card.name in it.words)
        fix = f"add {card.name} to the host's network configuration"
        by_hand = BootResourceProblem("was created by hand", fix)
        trouble = self._creation_trouble(need, (*need.made_in, *scripts), by_hand)
        others = [it for it in need.named_in if it not in need.made_in]
        if trouble is by_hand and others:
            raise Unproven(f"cannot tell whether {others[0]} creates {card.name} at boot")
        return trouble

    def _network_trouble(self, name: str) -> BootResourceProblem | None:
        networks = {it.name: it for it in value_of(self.domains.needed) if it.kind == "network"}
        if name in networks and networks[name].autostart:
            return None
        fix = f"turn on autostart for the libvirt network {name}"
        if name not in networks or not networks[name].defined:
            fix = f"define the libvirt network {name} and enable its autostart"
        return BootResourceProblem(f"belongs to the network {name}, which has no autostart", fix)

    def _address_trouble(self, need: LibvirtDomainRequirement) -> BootResourceProblem | None:
        card = next((it for it in value_of(self.boot.nics) if need.name in it.addresses), None)
        if (6 if ":" in need.name else 4) in value_of(self.boot.nonlocal_bind_ip_versions) or (
            card is not None and is_interface_up_before_unit(card, self.boot, self._libvirt_unit())
        ):
            return None
        fix = self._ordering_fix("network-online.target")
        return BootResourceProblem("may not be up yet when libvirt starts", fix, certain=False)

    def _path_trouble(self, need: LibvirtDomainRequirement) -> BootResourceProblem | None:
        mounted = value_of(self.boot.mounted)
        for path in dict.fromkeys((need.real, need.name)):
            if re.match(r"/(sys|proc|dev(?!/shm/)|run/(libvirt|current-system))/", path):
                continue
            mount = fstab.non_root_mount_containing(mounted, path)
            emptied = "/tmp" if path.startswith("/tmp/") else ""  # noqa: S108 - the host's
            if mount is not None and fstab.is_in_memory(mount) and path != mount.target:
                emptied = mount.target
            if emptied:
                fix = f"copy {need.name} to a disk on the host, and use the new path in the domain"
                lost = BootResourceProblem(f"is in {emptied}, which is emptied at boot", fix)
                return self._creation_trouble(need, need.named_in, lost)
            if mount is not None and (trouble := self._mount_trouble(need, mount)):
                return trouble
        return None

    def _mount_trouble(
        self, need: LibvirtDomainRequirement, mount: MountedFilesystem
    ) -> BootResourceProblem | None:
        """Return why this mount may be missing when libvirt starts, or ``None``.

        ``what_is_mounted_comes_back`` covers mounts that have neither an fstab entry nor a unit.
        """
        target, units = mount.target, value_of(self.boot.units)
        line = next((it for it in value_of(self.boot.fstab) if it.path == target), None)
        if (line is not None and fstab.is_required_for_boot(line)) or any(
            it.fstype == "autofs" and PurePosixPath(target).is_relative_to(it.target)
            for it in value_of(self.boot.mounted)
        ):
            return None
        own = next((it for it in units if it.where == target and it.file), None)
        if (own is not None and own.wanted_by) or (
            line is not None and fstab.is_mounted_automatically(line)
        ):
            return self._mount_order_trouble(need, mount, own.name if own else "")
        script = find_boot_script_running(value_of(self.boot.boot_commands), units, "mount", target)
        of_a_desktop = target.startswith(OF_A_DESKTOP) and mount.fstype != "zfs"
        if not (script or line or own or of_a_desktop):
            return None
        fix = f"add {target} to /etc/fstab, without noauto"
        by_hand = BootResourceProblem(f"is on {target}, which is not mounted at boot", fix)
        return self._creation_trouble(need, (script,) if script else (), by_hand)

    def _mount_order_trouble(
        self, need: LibvirtDomainRequirement, mount: MountedFilesystem, name: str
    ) -> BootResourceProblem | None:
        units, daemon = value_of(self.boot.units), self._libvirt_unit()
        if name in units_ordered_before(units, daemon) or any(
            # A custom unit that starts the guests once the mount is up.
            it.file.startswith(CUSTOM_UNIT_DIRECTORIES)
            and it.wanted_by
            and {name, daemon} <= {*it.after}
            for it in units
        ):
            return None
        fix = self._ordering_fix(name) if name else DAEMON_RELOAD_COMMAND
        # A network mount waits for an address and libvirt does not, so the mount is always late.
        # The mount point itself exists anyway.
        certain = fstab.is_network_fstype(mount.fstype) and need.real != mount.target
        return BootResourceProblem(
            f"is on {mount.target}, which libvirt does not wait for", fix, certain
        )
