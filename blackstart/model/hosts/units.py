"""A host's systemd units, and how they would start at the next boot."""

import re
from collections.abc import Iterable

from blackstart.model.hosts.network import InterfaceConfig
from blackstart.model.values.observed import Record

ESSENTIAL_UNITS = (
    *("pve-cluster.service", "pvedaemon.service", "pveproxy.service", "pvestatd.service"),
    *("pve-guests.service", "pvescheduler.service", "corosync.service", "ssh.service"),
    *("sshd.service", "networking.service", "docker.service", "k3s.service", "k3s-agent.service"),
    *("nfs-server.service", "named.service", "libvirtd.service", "virtqemud.service"),
)
"""Units that a host needs wherever they are installed, unless the user has masked them."""
LIBVIRT_MODULAR_DAEMONS = (
    "virtqemud",
    "virtlxcd",
    "virtxend",
    "virtvzd",
    "virtchd",
    "virtbhyved",
    "virtvboxd",
)
"""libvirt's modular daemons, one per hypervisor, which replace libvirtd. They exit when no client
is left, and are started again by their sockets.
"""
_OTHER_SSH = ("dropbear.service", "dropbear.socket", "tinysshd.socket")
REPLACEMENT_UNITS = {
    "networking.service": (
        "systemd-networkd.service",
        "NetworkManager.service",
        "dhcpcd.service",
        "connman.service",
    ),
    "libvirtd.service": tuple(
        f"{it}.{kind}" for it in LIBVIRT_MODULAR_DAEMONS for kind in ("service", "socket")
    ),
    "virtqemud.service": ("libvirtd.service", "libvirtd.socket"),
    "docker.service": ("snap.docker.dockerd.service", "podman.service", "podman.socket"),
    "ssh.service": ("sshd.service", *_OTHER_SSH),
    "sshd.service": ("ssh.service", "ssh.socket", "sshd.socket", *_OTHER_SSH),
    "nfs-server.service": ("nfs-ganesha.service",),
    "named.service": (
        "named-chroot.service",
        "unbound.service",
        "dnsmasq.service",
        "pihole-FTL.service",
        "AdGuardHome.service",
        "pdns.service",
        "pdns-recursor.service",
    ),
    "k3s.service": ("k3s-agent.service",),
    "k3s-agent.service": ("k3s.service",),
}
"""For each needed unit, the units that can replace it when it is masked."""
ALWAYS_THERE = "systemd-journald.service"
"""A unit that every systemd has, so that a listing without it is invalid."""
ZFS_IMPORT_UNITS = ("zfs-import-cache.service", "zfs-import-scan.service")
ZFS_MOUNT_UNIT = "zfs-mount.service"
TRUENAS_ZFS_UNITS = ("ix-zfs.service",)
"""The unit with which TrueNAS imports and mounts all pools itself."""
NETWORK_ONLINE_TARGET, NETWORK_TARGET = "network-online.target", "network.target"
"""systemd's network targets; the first is reached at once if no unit waits for the network."""
STARTED_BY_BOOT_WITHIN_S = 90
"""How soon after its target a unit must be active to count as started by the boot.

A NAS whose disks spin up may take a minute; a person who starts the unit by hand takes longer.
"""
TUNNEL_INTERFACE_KINDS = ("tun", "wireguard")
TUNNELS_UP = ("wg-quick@{}.service", "tailscale-online.target")
"""Units that are active only once a tunnel has its address."""
IFUPDOWN_UNIT = "networking.service"
IFUPDOWN_WAIT_ONLINE_UNIT = "ifupdown-wait-online.service"
"""The unit that also waits for ``allow-hotplug`` NICs. Debian installs it disabled."""
NETWORKD_UNIT, NETWORK_MANAGER_UNIT = "systemd-networkd.service", "NetworkManager.service"
CUSTOM_UNIT_DIRECTORIES = ("/etc/systemd/system/", "/usr/local/lib/systemd/system/")
"""The directories of custom units, as opposed to those that packages install."""
TRUENAS_MIDDLEWARE_UNIT = "middlewared.service"
"""TrueNAS's management daemon. It starts services once the pools are imported, reads SMART data and
BMC events, and sends alerts.
"""
UNITS_STARTED_BY_TRUENAS = (
    *("avahi-daemon.service", "containerd.service", "docker.service", "incus.service"),
    *("libvirtd.service", "lldpd.service", "netdata.service", "nginx.service", "openipmi.service"),
    *("sssd.service", "virtlogd.service", "wsdd.service"),
)
"""Services that TrueNAS starts itself; it enables the optional ones (NFS, SMB, ssh) in systemd."""
NETWORK_BY_MAKER = "ix-netif.service"
"""The unit that configures TrueNAS's network and waits for it, before ``network-pre.target``."""
REMOTE_CRYPTSETUP_TARGET = "remote-cryptsetup.target"
"""The target that opens encrypted ``_netdev`` volumes. Debian 12 and Ubuntu install it disabled."""
COMPETING_UNITS_BY_PORT: dict[int, tuple[str, ...]] = {
    53: (
        *("systemd-resolved.service", "named.service", "dnsmasq.service", "unbound.service"),
        *("pihole-FTL.service", "AdGuardHome.service"),
    ),
    80: ("apache2.service", "httpd.service", "nginx.service", "lighttpd.service", "caddy.service"),
}
"""The services that compete for a port in their default configuration, by port."""
UNIT_FILES = (
    *(
        name
        for names in COMPETING_UNITS_BY_PORT.values()
        for name in names
        if name != "named.service"
    ),
    *(
        ALWAYS_THERE,
        "docker.socket",
        "clevis-luks-askpass.path",
        "nut-monitor.service",
        REMOTE_CRYPTSETUP_TARGET,
    ),
    *(*ZFS_IMPORT_UNITS, ZFS_MOUNT_UNIT, *ESSENTIAL_UNITS),
)
"""The only units whose file state is read; reading all would take half of a host's snapshot time.
"""


class LoadedSystemdUnit(Record):
    """A loaded systemd unit, as ``systemctl show`` describes it.

    Attributes:
        enabled: Its ``UnitFileState``.
        file: Its unit file; empty if it has none.
        source: What that file was generated from, such as ``/etc/fstab``.
        where: The mount point of a mount unit.
        stale: Whether its file has changed since systemd read it.
        wanted_by: The units that start it when they start.
        triggered_by: The sockets, timers and paths that start it on demand.
        bus_name: The name under which D-Bus starts it on demand (systemd.service(5)).
        after: The units that it waits for if they start with it.
        before: For a target, the units that wait for it, even idle ones.
        required_by: Those units of ``wanted_by`` that do not start without it.
        since_s: When it became active, in seconds after the kernel started; 0 if unknown.
        retries: Whether systemd restarts it after a failure until it succeeds.
        nfs_options: The options of an NFS mount, even while it is not mounted.
        interval: The period of a timer that counts only from the last run of its service.
        triggers: The units that a socket, timer or path starts.
        follows: The units whose success starts it (``OnSuccess=``).
        has_side_effects: Whether its failure or restart affects another unit or the host.
    """

    name: str
    load: str
    active: str
    sub: str
    enabled: str
    file: str
    source: str
    where: str
    stale: bool
    wanted_by: tuple[str, ...]
    triggered_by: tuple[str, ...]
    bus_name: str = ""
    after: tuple[str, ...] = ()
    required_by: tuple[str, ...] = ()
    since_s: float = 0.0
    retries: bool = False
    nfs_options: tuple[str, ...] = ()
    interval: str = ""
    triggers: tuple[str, ...] = ()
    follows: tuple[str, ...] = ()
    has_side_effects: bool = False
    before: tuple[str, ...] = ()


def expand_unit_specifiers(text: str, unit: str) -> str:
    """Replace systemd's specifiers, such as ``%i``, with their values for a unit."""
    stem = unit.rpartition(".")[0]
    prefix, _, instance = stem.partition("@")
    values = {"%n": unit, "%N": stem, "%p": prefix, "%i": instance, "%I": instance}
    for sign, value in values.items():
        text = text.replace(sign, value)
    return text


def is_named_timer(name: str) -> bool:
    """Return whether a person has named a timer. Programs generate the names of theirs."""
    return name.endswith(".timer") and not re.search(r"^(blackstart|run-)|[0-9a-f]{12}", name)


def units_ordered_before(units: Iterable[LoadedSystemdUnit], name: str) -> frozenset[str]:
    """Return all units that are ordered before this one, directly or indirectly (``After=``)."""
    after = {unit.name: unit.after for unit in units}
    found: set[str] = set()
    waiting = [name]
    while waiting:
        for other in after.get(waiting.pop(), ()):
            if other not in found:
                found.add(other)
                waiting.append(other)
    return frozenset(found - {name})


def has_started_around_target_time(
    unit: LoadedSystemdUnit | None, target: LoadedSystemdUnit | None
) -> bool:
    """Return whether a unit became active about when the last boot reached the target."""
    if unit is None or target is None or not (unit.since_s and target.since_s):
        return False
    return abs(unit.since_s - target.since_s) <= STARTED_BY_BOOT_WITHIN_S


def has_missed_target_at_boot(
    unit: LoadedSystemdUnit | None, target: LoadedSystemdUnit | None
) -> bool:
    """Return whether the last boot is known to have reached the target without the unit."""
    return (
        target is not None
        and target.since_s > 0
        and not has_started_around_target_time(unit, target)
    )


def services_awaited_by_network_online(
    units: Iterable[LoadedSystemdUnit], declared: Iterable[InterfaceConfig]
) -> tuple[str, ...]:
    """Return the services that ``network-online.target`` waits for at boot.

    These are:

    - the services that it wants;
    - custom units that are ordered before it;
    - ifupdown's service, if that configures one of the ``declared`` interfaces.

    Other services that are ordered before it do not count, because they do not wait for an address.
    """
    known = {unit.name: unit for unit in units}
    first = {
        name
        for target in (NETWORK_ONLINE_TARGET, NETWORK_TARGET)
        if target in known
        for name in known[target].after
    }
    configures = any(stanza.auto and not stanza.late for stanza in declared)
    return tuple(
        name
        for name, unit in known.items()
        if name.endswith(".service")
        and (
            (name in first and unit.active == "active" and configures)
            if name == IFUPDOWN_UNIT
            else NETWORK_ONLINE_TARGET in unit.wanted_by
            or (
                name in first
                and unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
                and (unit.active == "active" or bool(unit.wanted_by))
            )
            or (name == NETWORK_BY_MAKER and unit.active == "active")
        )
    )


def mount_unit(path: str) -> str:
    """Return the name of a mount point's unit, as systemd-escape(1) does."""
    escaped = re.sub(
        r"^\.|[^A-Za-z0-9:_./]",
        lambda match: "".join(f"\\x{byte:02x}" for byte in match[0].encode()),
        path.strip("/"),
    )
    return f"{escaped.replace('/', '-') or '-'}.mount"
