"""Facts for checks only, not compared by drills: the API, controllers, configuration copies."""

from __future__ import annotations

from typing import Literal

from blackstart.model.domain_needs import Need
from blackstart.model.incus_guests import IncusFacts
from blackstart.model.observed import Observed, Record
from blackstart.model.proxmox_facts import ProxmoxFacts


class ControllerFacts(Record):
    """A machine's management controller."""

    answers: Observed[bool]
    """Whether it answers with the declared login; false, with its message in the source, when it
    refuses."""
    restore_policy: Observed[str]
    """What the machine does when mains power returns (Redfish, ``PowerRestorePolicy``)."""


class ConfigurationCopy(Record):
    """The newest archive of ``/etc/pve`` below the declared directory, read completely.

    ``age_s`` by that host's clock, ``files`` its regular files as named below ``/etc/pve``.
    ``parsed`` has, by file, the keys of a guest's configuration or the store names in
    ``storage.cfg``; secret files are left out. Without an archive ``path`` is empty.
    """

    path: str
    age_s: float
    files: tuple[str, ...]
    parsed: dict[str, tuple[str, ...]]

    @classmethod
    def none(cls) -> ConfigurationCopy:
        """The directory was read, and no archive is in it."""
        return cls(path="", age_s=0.0, files=(), parsed={})


class HostFiles(Record):
    """Paths on a host and whether they exist, and the size to which ZFS' cache shrinks (bytes)."""

    there: dict[str, bool]
    arc_least: int

    @property
    def arc_max(self) -> int:
        """The name of ``arc_least`` in checks of 5f579ac."""
        return self.arc_least


class Domain(Record):
    """A domain of libvirt. ``persistent``: it is defined, and not only running."""

    name: str
    uuid: str
    running: bool
    autostart: bool
    persistent: bool


class Disk(Record):
    """A disk of the domain with the UUID ``domain``, links in ``path`` resolved.

    ``kind`` is where ``path`` is: ``file``, ``block``, ``dir`` on the host, else ``network`` or
    ``volume`` (of a storage pool that is not known). ``device`` is ``disk``, ``cdrom`` or another
    drive. ``there`` is false where the host has no such file, and none where it cannot be seen.
    """

    domain: str
    kind: str
    device: str
    target: str
    path: str
    there: bool | None = True


class Needed(Record):
    """A network or a storage pool of libvirt, and the UUIDs of the domains that name it.

    A start of them is refused while it is not ``active``. ``defined``: it is there after a boot.
    """

    kind: Literal["network", "pool"]
    name: str
    defined: bool
    autostart: bool
    active: bool
    domains: tuple[str, ...]


class Hook(Record):
    """A script that libvirt runs at each start of a guest (hooks(5)), or would if it could.

    ``state``: ``runs``; ``skipped``, as it is not executable; ``missing``, a link to nothing;
    ``broken``, as its interpreter, ``interpreter``, is not there or not named.
    """

    path: str
    state: Literal["runs", "skipped", "missing", "broken"]
    interpreter: str


class GuestCard(Record):
    """A network card of a domain as its next start makes it, by its MAC.

    ``vlans`` are those that libvirt sets on its port of a bridge, none where it sets nothing;
    ``untagged`` is one of them. ``network`` of libvirt, if it names one, may set them instead.
    ``port`` is that of a running container; that of a virtual machine is known by its MAC.
    """

    domain: str
    mac: str
    vlans: tuple[int, ...] = ()
    untagged: int | None = None
    network: str = ""
    port: str = ""


class GuestEnd(Record):
    """The last start or end in the log of a domain: ``line``, at a time in seconds (UTC).

    ``reason`` of an end is libvirt's word (shutdown, destroyed, crashed, failed ...); empty for a
    start, after which the log says nothing more.
    """

    at: float
    reason: str
    line: str


class GuestEnds(Record):
    """The last start or end of each guest of a host, by its name.

    ``booted_at`` is this boot of the host; ``before`` the end of the last one.
    """

    booted_at: float
    before: float | None
    guests: dict[str, GuestEnd]


class DomainFacts(Record):
    """All domains of a libvirt host, their disks at the next start, and what that needs.

    ``vlan_scripts`` are files by which something else than libvirt may set VLANs of its ports.
    """

    domains: Observed[tuple[Domain, ...]]
    disks: Observed[tuple[Disk, ...]]
    needed: Observed[tuple[Needed, ...]]
    hooks: Observed[tuple[Hook, ...]]
    # Facts saved by earlier versions have none.
    cards: Observed[tuple[GuestCard, ...]] = Observed(source="virsh dumpxml", error="not recorded")
    vlan_scripts: Observed[tuple[str, ...]] = Observed(source="grep vlan", error="not recorded")
    ends: Observed[GuestEnds] = Observed(source="/var/log/libvirt/qemu", error="not recorded")
    needs: Observed[tuple[Need, ...]] = Observed(source="virsh dumpxml", error="not recorded")


class Readiness(Record):
    """What only checks read: APIs, controllers and copies. Keys are names of the inventory."""

    proxmox: ProxmoxFacts | None = None
    """What the Proxmox VE API says; ``None`` where none is declared. The fixture ``proxmox`` has
    it, too."""
    controllers: dict[str, ControllerFacts] = {}
    """The management controller of each node that declares one."""
    configuration_copy: Observed[ConfigurationCopy] | None = None
    """The newest copy of ``/etc/pve``; ``None`` where none is declared."""
    files: dict[str, Observed[HostFiles]] = {}
    """Whether paths exist on each hypervisor that the guests' configurations name."""
    domains: dict[str, DomainFacts] = {}
    """The guests of each libvirt host."""
    incus: dict[str, IncusFacts] = {}
    """The instances of each Incus host."""
