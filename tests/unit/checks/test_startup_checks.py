"""What is done right in one of the usual ways is green; what nobody can see is unproven."""

import pytest

from tests.support.checks.host_boots import answers, ask, fstab, rewritten, saying
from tests.support.checks.start_drifts import (
    MEDIA,
    STICK,
    UNITS,
    VPN,
    Drift,
    container,
    docker_after,
    engine,
    mount_unit,
    nofail,
    sysctl,
    without_waiter,
)
from tests.support.invariants.drill_evidence import document, site

ON_MEDIA = container("web", "/mnt/media/films")
REQUIRED = f"{UNITS}\n\n{mount_unit('/mnt/media', RequiredBy='docker.service')}"
BY_REMOTE = f"{UNITS}\n\n{mount_unit('/mnt/media', RequiredBy='remote-fs.target')}"
REMOTE = "\n\nId=remote-fs.target\nLoadState=loaded\nActiveState=active\nSubState=active\n" + (
    "UnitFileState=enabled\nFragmentPath=/usr/lib/systemd/system/remote-fs.target\n"
    "NeedDaemonReload=no\nAfter=mnt-media.mount"
)
MOUNTED = answers()["mounted"].lines
OVERRIDE = "file /etc/systemd/system/docker.service.d/override.conf"
VOLUME = container("web", "").replace('"Type": "bind"', '"Type": "volume", "Name": "films"')


def first(command: str) -> tuple[str, ...]:
    """The healthy host's files, and a command that Docker's unit runs first."""
    return (*answers()["files"].lines, OVERRIDE, "1:[Service]|", f"2:ExecStartPre={command}|")


def owned(name: str) -> str:
    """A unit of the owner's own, and Docker after it."""
    unit = mount_unit("/x", Id=name, FragmentPath=f"/etc/systemd/system/{name}", Where="")
    return f"{docker_after(name)}\n\n{unit}"


WELL: list[tuple[str, Drift]] = [
    # RequiresMountsFor=, or After= and Requires=
    (
        "containers_wait_for_network_mounts",
        lambda: engine(ON_MEDIA, units=docker_after("mnt-media.mount", units=REQUIRED)),
    ),
    (
        "containers_wait_for_network_mounts",
        lambda: engine(ON_MEDIA, units=docker_after("remote-fs.target", units=BY_REMOTE) + REMOTE),
    ),
    (
        "containers_wait_for_network_mounts",
        lambda: engine(
            ON_MEDIA, units=MEDIA, mounted=["systemd-1 /mnt/media autofs rw 0 0", *MOUNTED]
        ),
    ),
    # Docker mounts the NAS itself.
    (
        "containers_wait_for_network_mounts",
        lambda: engine(VOLUME, units=MEDIA, about=['["volume","films","nfs",":/export/films"]']),
    ),
    (
        "containers_wait_for_network_mounts",
        lambda: engine(container("web", "/mnt/media", policy="no"), container(), units=MEDIA),
    ),
    (
        "containers_wait_for_network_mounts",
        lambda: engine(
            ON_MEDIA, units=MEDIA, files=first("sh -c 'until mountpoint -q /mnt/media; do :; done'")
        ),
    ),
    # What local-fs.target requires
    ("containers_wait_for_local_mounts", lambda: engine(container("web", "/srv/local/web"))),
    (
        "containers_wait_for_local_mounts",
        lambda: engine(
            container("web", "/tank/web"), mounted=[*MOUNTED, "tank /tank zfs rw,xattr 0 0"]
        ),
    ),
    (
        "published_addresses_are_up_first",
        lambda: engine(
            container(address="192.0.2.250"), files=sysctl("net.ipv4.ip_nonlocal_bind = 1")
        ),
    ),
    ("published_addresses_are_up_first", lambda: engine(container(address="127.0.0.1"))),
    (
        "published_addresses_are_up_first",
        lambda: engine(
            container(address="192.0.2.250"), files=first("sh -c 'until ip a | grep 192.0.2.250'")
        ),
    ),
    ("network_mounts_wait_for_the_network", lambda: fstab("n:/e /m nfs x-systemd.automount")),
    # ifupdown2 is started before that target and not by it; so is what an owner wrote.
    (
        "network_mounts_wait_for_the_network",
        lambda: rewritten("units", "WantedBy=network-online.target", "WantedBy=basic.target"),
    ),
    (
        "services_wait_for_the_network",
        lambda: rewritten(
            "units",
            "FragmentPath=/usr/lib/systemd/system/networking.service",
            "FragmentPath=/etc/systemd/system/networking.service",
        ),
    ),
    (
        "network_mount_outlasts_the_boot_of_its_server",
        lambda: rewritten("files", "mount-timeout=15", "automount,x-systemd.mount-timeout=5"),
    ),
    (
        "network_mount_outlasts_the_boot_of_its_server",
        lambda: rewritten("files", "nofail,x-systemd.mount-timeout=15", "bg"),
    ),
    ("network_mount_is_bounded", lambda: fstab("192.0.2.20:/e /mnt/media nfs _netdev,bg")),
    # One graphics card: its first number stays.
    (
        "containers_get_devices_by_a_lasting_name",
        lambda: engine(
            container(devices=["/dev/dri/renderD128"]),
            links=["/dev/dri/by-path/pci-0000:00:02.0-render ../renderD128"],
        ),
    ),
    (
        "next_up_makes_the_same_containers",
        lambda: engine(
            container(made_of="5f"),
            definitions=["active", "project web", "unset NEVER_SET", "service web 5f"],
        ),
    ),
]


@pytest.mark.parametrize(("check", "host"), WELL, ids=[row[0] for row in WELL])
def test_startup_checks_pass_common_correct_configurations(check: str, host: Drift) -> None:
    said = ask(check, host())
    assert said.verdict in ("pass", "n/a"), said


UNSEEN: list[tuple[str, Drift, str]] = [
    (
        "containers_wait_for_network_mounts",
        lambda: engine(ON_MEDIA, units=MEDIA, files=first("/bin/sleep 30")),
        "docker.service.d/override.conf:2 makes Docker wait for /mnt/media",
    ),
    (
        "containers_wait_for_network_mounts",
        lambda: engine(ON_MEDIA, units=owned("wait-for-nas.service")),
        "whether wait-for-nas.service makes Docker wait for /mnt/media",
    ),
    (
        "containers_wait_for_local_mounts",
        lambda: engine(
            container("web", "/srv/local"),
            units=nofail("/srv/local").replace("After=basic.target", "X="),
        ),
        "the start order of docker.service could not be read",
    ),
    (
        "shared_network_is_there_first",
        lambda: engine(*VPN),
        "the Docker version could not be read",
    ),
    (
        "network_mounts_wait_for_the_network",
        lambda: saying(
            "units", *without_waiter().replace("Id=ssh.service", "Id=dhcpcd.service").split("\n")
        ),
        "cannot tell whether dhcpcd.service waits for an address",
    ),
]


@pytest.mark.parametrize(("check", "host", "words"), UNSEEN, ids=[row[0] for row in UNSEEN])
def test_host_startup_checks_are_unproven_when_the_host_data_is_inconclusive(
    check: str, host: Drift, words: str
) -> None:
    said = ask(check, host())
    assert (said.verdict, words in said.words) == ("unproven", True), said


TWO = (
    "/dev/dri/by-path/pci-0000:00:02.0-render ../renderD128",
    "/dev/dri/by-path/pci-0000:01:00.0-render ../renderD129",
)
ILL: list[tuple[str, Drift, str]] = [
    (
        "containers_get_devices_by_a_lasting_name",
        lambda: engine(container(devices=["/dev/dri/renderD129"]), links=TWO),
        "/dev/dri:/dev/dri instead of /dev/dri/renderD129",
    ),
    (
        "containers_get_devices_by_a_lasting_name",
        lambda: engine(container(devices=["/dev/ttyUSB0"]), links=[f"{STICK} ../../ttyUSB0"]),
        f"use {STICK}:/dev/ttyUSB0 instead of /dev/ttyUSB0 in the container's definition",
    ),
    (
        "containers_get_devices_by_a_lasting_name",
        lambda: engine(
            container(devices=["/dev/ttyUSB0"]),
            links=["/dev/serial/by-path/pci-0000:00:14.0-usb-0:1:1.0-port0 ../../ttyUSB0"],
        ),
        "use source: /dev/serial/by-path/pci-0000:00:14.0-usb-0:1:1.0-port0, target: /dev/ttyU",
    ),
    # A volume that is a directory of the NAS by another name.
    (
        "containers_wait_for_network_mounts",
        lambda: engine(VOLUME, units=MEDIA, about=['["volume","films","none","/mnt/media/f"]']),
        "Docker does not wait for the mount /mnt/media, used by web",
    ),
    (
        "published_addresses_are_up_first",
        lambda: engine(
            container(address="192.0.2.250"), files=sysctl("net.ipv4.ip_nonlocal_bind=0")
        ),
        "net.ipv4.ip_nonlocal_bind = 1",
    ),
    # ifupdown is enabled, and something else has the network.
    (
        "network_mounts_wait_for_the_network",
        lambda: rewritten("files", "auto vmbr0", ""),
        "/mnt/media may start too early",
    ),
    (
        "network_mount_outlasts_the_boot_of_its_server",
        lambda: fstab("//nas-local/m /mnt/media cifs _netdev,nofail,x-systemd.mount-timeout=2min"),
        "/mnt/media is tried only once",
    ),
]


@pytest.mark.parametrize(("check", "host", "words"), ILL, ids=[row[0] for row in ILL])
def test_startup_checks_fail_when_a_common_configuration_is_broken(
    check: str, host: Drift, words: str
) -> None:
    said = ask(check, host())
    assert (said.verdict, words in said.words) == ("fail", True), said


def test_container_port_check_fails_when_the_port_is_bound_to_a_virtual_ip() -> None:
    """keepalived puts it there seconds after its host's own."""
    well = engine(container(address="192.0.2.11"))
    assert ask("published_addresses_are_up_first", well).verdict == "pass"
    declared = site(virtual_addresses={"web": {"address": "192.0.2.11", "held_by": ["a1"]}})
    assert ask("published_addresses_are_up_first", well, declared).verdict == "fail"


def test_mount_timeout_check_is_skipped_when_the_server_has_no_declared_boot_time() -> None:
    nodes = document()["nodes"]
    del nodes["nas"]["boot_budget"]
    facts = rewritten("files", "mount-timeout=15", "mount-timeout=5")
    said = ask("network_mount_outlasts_the_boot_of_its_server", facts, site(nodes=nodes))
    assert said.verdict == "n/a"


@pytest.mark.parametrize(
    ("starter", "unit", "file"),
    [
        (["--name pihole"], "dns.service", "dns.service"),
        (["--name=%N"], "pihole.service", "pihole.service"),
        (["docker start -a %i"], "docker-box@pihole.service", "docker-box@.service"),
        (["WorkingDirectory=/opt", "compose -f c.yaml up"], "web.service", "web.service"),
        (["compose --ansi never -f /opt/c.yaml up"], "web.service", "web.service"),
    ],
)
def test_restart_policy_check_passes_a_container_that_an_enabled_systemd_unit_starts(
    starter: list[str], unit: str, file: str
) -> None:
    path = f"/etc/systemd/system/{file}"
    own = mount_unit("/x", Id=unit, FragmentPath=path, Where="", UnitFileState="enabled")
    lines = [f"{path}:{text}" for text in starter]
    facts = engine(container("pihole", policy="no"), units=f"{UNITS}\n\n{own}", starters=lines)
    assert ask("containers_start_with_the_engine", facts).verdict == "pass"
    off = facts.model_copy(update={"units": engine(units=UNITS).units})
    assert ask("containers_start_with_the_engine", off).verdict == "fail"


def test_restart_policy_finding_names_containers_that_must_be_healthy_first() -> None:
    facts = engine(container("web", policy="no", needs="db:service_healthy:false,log:x:true"))
    said = ask("containers_start_with_the_engine", facts)
    assert "web has restart: no, and db must be healthy first" in said.words
