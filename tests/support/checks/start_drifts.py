"""Drifts of what a healthy host's containers and mounts find when they start."""

import json
from collections.abc import Callable, Iterable
from typing import Any

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.hosts.boot import CrypttabLine, HostBootFacts
from blackstart.observe.collect.host.boot import parse_boot_facts
from tests.support.checks.host_boots import answers, but, rewritten, saying

Drift = Callable[[], HostBootFacts]
HOME = "/var/lib/docker"
UNITS = "\n".join(answers()["units"].lines)


def container(
    name: str = "web",
    *paths: str,
    devices: Iterable[str] = (),
    address: str = "",
    network: str = "web_default",
    policy: str = "always",
    needs: str = "",
    made_of: str = "",
) -> str:
    """What the engine says of a container."""
    project = ["web", name, "/opt/c.yaml", "False", ""]
    mounts: list[Any] = [{"Type": "bind", "Source": path, "Destination": "/x"} for path in paths]
    given = [{"PathOnHost": path, "PathInContainer": path} for path in devices]
    ports = {"80/tcp": [{"HostIp": address, "HostPort": "80"}]}
    home = f"{HOME}/containers/0a/hostname"
    more = [home, mounts, given, ports, network, needs, made_of]
    return json.dumps([f"/{name}", "running", policy, *project, *more])


def with_ups(facts: HostBootFacts) -> HostBootFacts:
    """The healthy host as a client of NUT, with the UPS of these facts."""
    return but(unit_file_states={"nut-monitor.service": "enabled"}, ups=facts.ups.value)


def unlocked(facts: HostBootFacts, key: str = "") -> HostBootFacts:
    """The healthy host with an encrypted root, and the initrd of these facts."""
    root = CrypttabLine(
        file="/etc/crypttab",
        line=1,
        name="root",
        device="UUID=1",
        key=key,
        options=(),
        key_exists=bool(key),
        early=True,
    )
    return but(crypttab=(root,), initrd_ssh_ip_settings=facts.initrd_ssh_ip_settings.value)


def mount_unit(path: str, **changes: str) -> str:
    """The unit of a mount that fstab has with ``nofail``."""
    name = f"{path.strip('/').replace('/', '-')}.mount"
    block = {
        "Id": name,
        "LoadState": "loaded",
        "ActiveState": "active",
        "SubState": "mounted",
        "UnitFileState": "generated",
        "FragmentPath": f"/run/systemd/generator/{name}",
        "SourcePath": "/etc/fstab",
        "Where": path,
        "NeedDaemonReload": "no",
        "WantedBy": "remote-fs.target",
        "After": "network-online.target",
        **changes,
    }
    return "\n".join(f"{key}={value}" for key, value in block.items())


def engine(
    *records: str, units: str = UNITS, about: Iterable[str] = (), **sections: Iterable[str]
) -> HostBootFacts:
    """The healthy host with these containers."""
    said = {
        **sections,
        "docker": ("active", "media-data", "", *records, "", *about),
        "units": units.split("\n"),
    }
    return parse_boot_facts(
        "a1",
        {
            **answers(),
            **{name: ScriptSectionOutput(lines=tuple(text)) for name, text in said.items()},
        },
    )


MEDIA = f"{UNITS}\n\n{mount_unit('/mnt/media')}"


def docker_after(*names: str, units: str = MEDIA) -> str:
    """The units, with more that Docker's own waits for."""
    return units.replace("After=basic.target", f"After={' '.join(names)} basic.target")


def nofail(path: str) -> str:
    """The units, with a local disk for which nobody waits."""
    kept = UNITS.replace("srv-local.mount zfs", "zfs")
    start = kept.index("Id=srv-local.mount")
    end = kept.index("\n\n", start)
    unit = mount_unit(path, WantedBy="local-fs.target", After="local-fs-pre.target")
    return kept[:start] + unit + kept[end:]


def without_waiter() -> str:
    """The units, with nothing that waits for the network."""
    return UNITS.replace("Id=networking.service", "Id=systemd-networkd.service").replace(
        "WantedBy=network-online.target", "WantedBy=multi-user.target"
    )


def sysctl(*lines: str) -> tuple[str, ...]:
    """The healthy host's files, and settings of the kernel."""
    rows = [f"{number}:{line}|" for number, line in enumerate(lines, 1)]
    return (*answers()["files"].lines, "file /etc/sysctl.d/90-docker.conf", *rows)


def built(release: str) -> str:
    """What tells that a kernel has a module that was built for it."""
    return f"/lib/modules/{release}/modules.dep:updates/dkms/r8125.ko"


STICK = "/dev/serial/by-id/usb-Stick_1-if00-port0"
VPN = container("vpn"), container("torrent", network="container:0a")
START_RED: list[tuple[str, Drift, str]] = [
    (
        "containers_wait_for_network_mounts",
        lambda: engine(container("web", "/mnt/media/films"), units=MEDIA),
        "Docker does not wait for the mount /mnt/media, used by web, so containers may "
        "start on an empty "
        "directory (ssh a1: /etc/fstab:6; ssh a1: docker",
    ),
    (
        "containers_wait_for_network_mounts",
        # Docker waits until it has failed, and starts all the same.
        lambda: engine(
            container("web", "/mnt/media"), units=docker_after("mnt-media.mount", units=MEDIA)
        ),
        "does not wait for the mount /mnt/media, used by web",
    ),
    (
        "containers_wait_for_local_mounts",
        lambda: engine(container("web", "/srv/local/web"), units=nofail("/srv/local")),
        "does not wait for the mount /srv/local, used by web, so containers may start on an empty "
        "directory (ssh a1: /etc/fstab:5",
    ),
    (
        "containers_wait_for_local_mounts",
        lambda: engine(container().replace(HOME, "/srv/local/docker"), units=nofail("/srv/local")),
        "does not wait for the mount /srv/local, used by all containers",
    ),
    (
        "published_addresses_are_up_first",
        lambda: engine(container(address="192.0.2.11"), units=without_waiter()),
        "web may fail to start at boot: it publishes a port on address 192.0.2.11, "
        "which may not be up "
        "when Docker starts (ssh a1",
    ),
    (
        "published_addresses_are_up_first",
        lambda: engine(container(address="192.0.2.250")),
        "web may fail to start at boot: it publishes a port on address 192.0.2.250",
    ),
    (
        "shared_network_is_there_first",
        lambda: engine(*VPN, about=['["version","28.5.2"]']),
        "Docker 28.5.2 may start torrent before the container whose network it shares",
    ),
    (
        "containers_get_devices_by_a_lasting_name",
        lambda: engine(
            container(devices=["/dev/ttyUSB0"]),
            links=[f"{STICK} ../../ttyUSB0"],
        ),
        "web uses /dev/ttyUSB0, which may be a different device after a reboot (ssh a1: docker "
        "inspect; ssh a1: find /dev",
    ),
    (
        "next_up_makes_the_same_containers",
        lambda: engine(
            container(made_of="5f"),
            definitions=["active", "project web", "unset DB_PASSWORD", "service web 6a"],
        ),
        "web has no value for DB_PASSWORD, so the next `up` would recreate its containers with "
        "empty values (ssh a1: docker inspect; ssh a1: docker compose config)",
    ),
    (
        "network_mounts_wait_for_the_network",
        lambda: saying("units", *without_waiter().split("\n")),
        "/mnt/media may start too early: nothing waits for the network at boot (ssh a1: "
        "/etc/fstab:6; ssh a1: systemctl",
    ),
    (
        "services_wait_for_the_network",
        lambda: saying("units", *without_waiter().split("\n")),
        "docker.service may start too early",
    ),
    (
        "network_mount_outlasts_the_boot_of_its_server",
        lambda: rewritten("files", "mount-timeout=15", "mount-timeout=5"),
        "/mnt/media is tried only for 5.0s, but its server may take 10s to boot (ssh a1: "
        "/etc/fstab:6",
    ),
    (
        "next_kernel_has_the_modules_in_use",
        lambda: saying("built_modules", built("6.8.12-15-pve")),
        "6.14.11-4-pve has no module r8125, which is in use now and would be missing after a "
        "reboot (ssh a1: /lib/modules/*/modules.dep",
    ),
    (
        "grub_reads_the_pool_with_the_kernels",
        lambda: saying("boot_pool", "not read"),
        "GRUB cannot read the ZFS pool that holds the kernel, so the host would not boot (ssh "
        "a1: grub-probe",
    ),
    (
        "grub_reads_the_pool_with_the_kernels",
        lambda: saying("boot_pool", "too old"),
        "the installed GRUB is older than 2.12 and cannot read the ZFS pool that holds the kernel",
    ),
    (
        "no_stopped_container_takes_a_port",
        lambda: engine(container("new"), container("old").replace("running", "exited")),
        "old is stopped now, but starts at boot and may take port 80/tcp from new (ssh a1: "
        "docker inspect)",
    ),
    (
        "engine_keeps_its_directory",
        lambda: engine(container(), about=['["next","/srv/docker"]']),
        "Docker's data is in /var/lib/docker, but after a reboot Docker will use /srv/docker and "
        "not find its containers (ssh a1",
    ),
    (
        "swarm_wants_no_key",
        lambda: engine(container(), about=['["locked",true]']),
        "stays locked until someone enters the key (ssh a1: docker info)",
    ),
    (
        "containers_keep_their_data",
        lambda: engine(container("web", "/tmp/web")),
        "web keeps data in /tmp/web, which is emptied at boot (ssh a1: docker inspect; ssh a1: "
        "/proc/self/mou",
    ),
    (
        "devices_keep_their_drivers",
        lambda: saying(
            "driver_changes",
            "rule /etc/modprobe.d/a.conf:2:options vfio-pci ids=8086:125c",
            "vfio",
            "device eno1 igc 8086:125C",
        ),
        "the network loses device eno1 at the next boot",
    ),
    (
        "selinux_lets_units_start",
        lambda: saying("labels", "docker.service u:r:user_home_t:s0 - /home/a/run"),
        "docker.service would not start: /home/a/run has the SELinux label user_home_t",
    ),
    (
        "ups_orders_no_shutdown",
        lambda: with_ups(saying("ups", "ups a@nas ends FSD OL")),
        "a@nas reports a forced shutdown (FSD OL)",
    ),
    (
        "due_packages_keep_containers_running",
        lambda: saying("upgrades", "due docker-ce 5:29.0.1-1", "client web traefik:v3 2025-03-01"),
        "docker-ce 5:29.0.1-1 drops the old Docker API version used by web",
    ),
    (
        "remote_unlock_has_its_own_address",
        lambda: unlocked(saying("unlock_address", "/proc/cmdline:1:dhcp")),
        "root is unlocked over ssh",
    ),
]

RIGHT: dict[str, Drift] = {
    "selinux_lets_units_start": lambda: saying("labels", "docker.service u:r:bin_t:s0 - /opt/run"),
    "ups_orders_no_shutdown": lambda: with_ups(saying("ups", "ups a@nas ends OL")),
    "remote_unlock_has_its_own_address": lambda: unlocked(
        saying("unlock_address", "/proc/cmdline:1:192.0.2.11::192.0.2.1:255.255.255.0")
    ),
    "published_addresses_are_up_first": lambda: engine(container(address="192.0.2.11")),
    "shared_network_is_there_first": lambda: engine(*VPN, about=['["version","29.1.0"]']),
    "containers_get_devices_by_a_lasting_name": lambda: engine(container(devices=[STICK])),
    "next_kernel_has_the_modules_in_use": lambda: saying("built_modules", built("6.14.11-4-pve")),
    "grub_reads_the_pool_with_the_kernels": lambda: saying("boot_pool", "read"),
}
"""Hosts that have what these checks look at, and have it right."""
