"""The files that each section of the host scripts needs access to.

To a login that is not root, an unreadable file looks empty, and a file in a closed directory looks
absent. A section that lacks access to one of its files fails, so that its checks are unproven.
Files of ``HostFactTopic.files``, paths of ``only_if_path_exists``, and paths that a script tests
with ``hidden`` or ``closed`` need no entry.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from blackstart.drivers.sections import NO_RIGHT, ScriptSection, require_file_access

_OWN_UNITS = (
    *("/etc/systemd/system/*.service", "/etc/systemd/system/*.service.d/*.conf"),
    "/usr/local/lib/systemd/system/*.service",
)
_APT = (
    *("/etc/apt/sources.list", "/etc/apt/sources.list.d/*.list"),
    *("/etc/apt/sources.list.d/*.sources", "/etc/apt/preferences", "/etc/apt/preferences.d/*"),
    *("/var/lib/apt/lists/*Packages*", "/var/lib/dpkg/status"),
)
_MODULES = ("/lib/modules/*/modules.dep", "/lib/modules/*/modules.builtin")
_DAEMON_JSON = "/etc/docker/daemon.json"
_LINGER = "/var/lib/systemd/linger/*"

READ: Mapping[str, tuple[str, ...]] = {
    "acts": (
        *_OWN_UNITS,
        *("/etc/crontab", "/etc/cron.d/*", "/etc/rc.local", "/etc/rc.d/rc.local"),
        *("/etc/network/interfaces", "/etc/network/interfaces.d/*", "/etc/network/if-*up.d/*"),
        *("/etc/udev/rules.d/*.rules", "/etc/tmpfiles.d/*.conf", "/etc/wireguard/*.conf"),
        *("/etc/keepalived/*.conf", "/etc/NetworkManager/dispatcher.d/*"),
        *("/etc/libvirt/hooks/*", "/etc/libvirt/storage/autostart/*.xml"),
    ),
    "built_modules": _MODULES,
    "conditions": (*_OWN_UNITS, "/usr/lib/systemd/system/*.service"),
    "docker": (_DAEMON_JSON,),
    "driver_changes": ("/etc/modprobe.d/*.conf", "/etc/modules", "/etc/modules-load.d/*.conf"),
    "due": (*_APT, *_MODULES, "/etc/yum.repos.d/*.repo"),
    "due_checker": _APT,
    "due_ground": ("/etc/kernel/postinst.d/*", "/etc/kernel/install.d/*.install", _DAEMON_JSON),
    "engine_settings": (_DAEMON_JSON,),
    "kernels": ("/boot/grub/grub.cfg", "/boot/grub/grubenv", "/boot/grub2/grubenv"),
    "labels": ("/etc/selinux/config",),
    "lvm": ("/etc/lvm/lvm.conf", "/etc/lvm/lvmlocal.conf"),
    "menus": ("/boot/grub/grub.cfg", "/boot/grub2/grub.cfg"),
    "mount_options": ("/etc/fstab",),
    "refused": _OWN_UNITS,
    "starters": _OWN_UNITS,
    "typed_keys": (
        *("/etc/openvpn/*.conf", "/etc/openvpn/client/*.conf", "/etc/openvpn/server/*.conf"),
        *("/etc/nginx/nginx.conf", "/etc/nginx/conf.d/*", "/etc/nginx/sites-enabled/*"),
        "/etc/apache2/*-enabled/*",
    ),
    "unit_loading": _OWN_UNITS,
    "unit_needs": _OWN_UNITS,
    "upgrades": (*_APT, _DAEMON_JSON),
}
"""For each section, the patterns of the files whose content it reads."""

FIND: Mapping[str, tuple[str, ...]] = {
    "cluster_file": ("/etc/corosync/corosync.conf",),
    "crashes": ("/sys/fs/pstore/*", "/var/lib/systemd/pstore/*"),
    "crypt_keys": ("/etc/cryptsetup-keys.d/*.key",),
    "device_names": ("/var/spool/cron/crontabs/*",),
    "due_ground": ("/boot/vmlinuz-*",),
    "hooks": ("/etc/frr/*.conf", "/etc/openvpn/*/*.conf", "/etc/wireguard/*.conf"),
    "iscsi": ("/etc/iscsi/nodes/*/*/*", "/var/lib/iscsi/nodes/*/*/*"),
    "kernels": ("/boot/vmlinuz-*", "/lib/modules/*/modules.dep"),
    "rootless": ("/run/user/*/docker.sock", _LINGER),
    "staged": ("/etc/network/interfaces.new", "/etc/netplan/*.yaml"),
    "units": ("/etc/systemd/system/*.*",),
    "user_units": ("/run/user/*/systemd/generator", _LINGER),
}
"""For each section, the patterns of the files of which it needs only name, size or age."""

# Without the database of udev, lsblk shows UUIDs and labels to root alone.
_NEEDS_UDEV = f"""\
[ -O / ] || [ -x /run/udev/data ] || ! grep -qsE '^(PART)?(UUID|LABEL)=' /etc/fstab ||
    echo '{NO_RIGHT}the disks directly, and udev does not list them'
"""


def with_access_checks(sections: Iterable[ScriptSection]) -> tuple[ScriptSection, ...]:
    """Return the sections, each made to fail if the login cannot read the files that it needs."""
    return tuple(map(_with_access_check, sections))


def _with_access_check(section: ScriptSection) -> ScriptSection:
    if section.name == "devices":
        section = replace(section, line=_NEEDS_UDEV + section.line)
    return require_file_access(
        section, read=READ.get(section.name, ()), find=FIND.get(section.name, ())
    )
