"""Facts that only checks read, and drills do not compare: APIs, BMCs and configuration backups."""

from typing import Literal

from blackstart.model.hypervisors.domain_needs import LibvirtDomainRequirement
from blackstart.model.hypervisors.incus_guests import IncusFacts
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts
from blackstart.model.values.observed import Observed, Record, stored_keys


class PowerOnSetting(Record):
    """What a smart plug does with its output when its own mains power returns."""

    switches_on: bool | None
    """``None`` if the setting does not decide that."""
    setting: str
    """The setting and its value, in the vendor's terms."""
    fix: str
    """How to make the plug always switch on."""

    def describe(self, plug: str) -> str:
        """Return a sentence about the plug with this name."""
        result = {True: "switches on", False: "stays off", None: "may stay off"}[self.switches_on]
        return f"{plug} {result} after an outage: {self.setting}"


class BmcFacts(Record):
    """The facts about a machine's BMC and power switch."""

    model_config = stored_keys(
        accepts_login="answers", power_restore_policy="restore_policy", plug_power_on_setting="plug"
    )

    accepts_login: Observed[bool]
    """Whether the BMC accepts the declared login; if it refuses, its message is in the source."""
    power_restore_policy: Observed[str]
    """What the machine does when mains power returns (Redfish, ``PowerRestorePolicy``)."""
    plug_power_on_setting: Observed[PowerOnSetting] | None = None
    """The power-on setting of the machine's power switch, if blackstart can read that kind."""


class PveConfigBackup(Record):
    """The newest archive of ``/etc/pve`` in the declared backup directory.

    - ``path``: empty if there is no archive.
    - ``age_s``: its age, by its host's clock.
    - ``files``: its regular files, relative to ``/etc/pve``.
    - ``parsed``: the keys of each guest configuration, and the storage names in ``storage.cfg``.
      Files with secrets are left out.
    """

    path: str
    age_s: float
    files: tuple[str, ...]
    parsed: dict[str, tuple[str, ...]]

    @classmethod
    def none(cls) -> PveConfigBackup:
        """Return the value for a backup directory that was read and contains no archive."""
        return cls(path="", age_s=0.0, files=(), parsed={})


class HostPathFacts(Record):
    """Which of some paths exist on a host, and the minimum size of its ZFS cache in bytes."""

    model_config = stored_keys(exists="there")

    exists: dict[str, bool]
    arc_least: int

    @property
    def arc_max(self) -> int:
        """An alias of ``arc_least``, for checks that were written for version 5f579ac."""
        return self.arc_least


class LibvirtDomain(Record):
    """A libvirt domain; ``persistent`` is false if it is deleted when it stops."""

    name: str
    uuid: str
    running: bool
    autostart: bool
    persistent: bool


class LibvirtDomainDisk(Record):
    """A disk of the libvirt domain with the UUID ``domain``; links in ``path`` are resolved.

    ``kind`` is ``file``, ``block`` or ``dir`` for a path on the host, otherwise ``network`` or
    ``volume`` (of an unknown storage pool). ``device`` is ``disk``, ``cdrom`` or another drive
    type. ``exists`` is whether the file exists, or ``None`` if that could not be read.
    """

    model_config = stored_keys(exists="there")

    domain: str
    kind: str
    device: str
    target: str
    path: str
    exists: bool | None = True


class LibvirtResource(Record):
    """A libvirt network or storage pool, and the UUIDs of the domains that use it.

    Those domains cannot start while it is not ``active``. ``defined`` is whether it survives a
    reboot.
    """

    kind: Literal["network", "pool"]
    name: str
    defined: bool
    autostart: bool
    active: bool
    domains: tuple[str, ...]


class LibvirtHook(Record):
    """A hook script that libvirt runs, or tries to run, at each start of a guest (hooks(5)).

    ``state`` is ``runs``; ``skipped`` if it is not executable; ``missing`` for a dangling link; or
    ``broken`` if its ``interpreter`` is missing or not specified.
    """

    path: str
    state: Literal["runs", "skipped", "missing", "broken"]
    interpreter: str


class LibvirtDomainNic(Record):
    """A NIC of a libvirt domain, as the domain's next start would create it.

    ``vlans`` are those that libvirt sets on the NIC's bridge port, if any, and ``untagged`` is one
    of them. A libvirt ``network`` may set them instead. ``port`` is the bridge port of a running
    container; a virtual machine's is identified by its MAC.
    """

    domain: str
    mac: str
    vlans: tuple[int, ...] = ()
    untagged: int | None = None
    network: str = ""
    port: str = ""


class LibvirtLogEvent(Record):
    """The last start or stop in a libvirt domain's log: its ``line`` and its Unix time.

    ``reason`` is libvirt's reason for a stop (shutdown, destroyed, crashed, failed ...). It is
    empty if the log ends with a start.
    """

    at: float
    reason: str
    line: str


class LibvirtLogEvents(Record):
    """The last logged start or stop of each libvirt guest on a host, by name.

    ``booted_at`` is when the host last booted, and ``before`` when its previous boot ended.
    """

    booted_at: float
    before: float | None
    guests: dict[str, LibvirtLogEvent]


class LibvirtFacts(Record):
    """The domains of a libvirt host, and the disks and other resources that their next start needs.

    ``vlan_scripts`` are files through which something other than libvirt may set VLANs on their
    ports.
    """

    model_config = stored_keys(nics="cards")

    domains: Observed[tuple[LibvirtDomain, ...]]
    disks: Observed[tuple[LibvirtDomainDisk, ...]]
    needed: Observed[tuple[LibvirtResource, ...]]
    hooks: Observed[tuple[LibvirtHook, ...]]
    # Facts saved by earlier versions have none.
    nics: Observed[tuple[LibvirtDomainNic, ...]] = Observed(
        source="virsh dumpxml", error="not recorded"
    )
    vlan_scripts: Observed[tuple[str, ...]] = Observed(source="grep vlan", error="not recorded")
    ends: Observed[LibvirtLogEvents] = Observed(
        source="/var/log/libvirt/qemu", error="not recorded"
    )
    needs: Observed[tuple[LibvirtDomainRequirement, ...]] = Observed(
        source="virsh dumpxml", error="not recorded"
    )


class HypervisorAndBmcFacts(Record):
    """The facts that only checks read, from APIs, BMCs and backups. Keys are inventory names."""

    model_config = stored_keys(
        bmcs="controllers",
        pve_config_backup="configuration_copy",
        host_paths_of_guests="files",
        libvirt="domains",
    )

    proxmox: ProxmoxFacts | None = None
    """The facts from the Proxmox VE API, also available as the fixture ``proxmox``; ``None`` if the
    site has no Proxmox VE.
    """
    bmcs: dict[str, BmcFacts] = {}
    """The BMC of each node that declares one."""
    pve_config_backup: Observed[PveConfigBackup] | None = None
    """The newest copy of ``/etc/pve``; ``None`` where none is declared."""
    host_paths_of_guests: dict[str, Observed[HostPathFacts]] = {}
    """Whether the host paths in guests' configurations exist, by hypervisor."""
    libvirt: dict[str, LibvirtFacts] = {}
    """The guests of each libvirt host."""
    incus: dict[str, IncusFacts] = {}
    """The instances of each Incus host."""
