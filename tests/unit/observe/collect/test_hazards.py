"""Drivers, SELinux, UPS, due packages and remote unlocking: from a host's files to the verdict."""

import shutil
from collections.abc import Mapping
from pathlib import Path

import pytest

from blackstart.model.hosts.boot import HostBootFacts
from tests.support.checks.check_cases import verdict
from tests.support.checks.host_boots import ask, but, checks, saying
from tests.support.checks.start_drifts import unlocked, with_ups
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool
from tests.support.invariants.drill_evidence import site

FACT_OF_SECTION = {
    "driver_changes": "modprobe_changes_since_boot",
    "labels": "selinux_labels",
    "shutdowns": "shutdown_durations_s",
    "unlock_address": "initrd_ssh_ip_settings",
    "upgrades": "docker_upgrades",
}


def read(section: str, top: Path, files: Mapping[str, str]) -> HostBootFacts:
    """One section's facts on a host with these files."""
    for name, text in {"proc/stat": "btime 1000", "proc/cmdline": "ro", **files}.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(f"{text}\n")
    places = {name: top / name for name in ("var", "run", "usr", "etc", "sys", "proc")}
    facts = asked(section, tools=top, **places)
    fact = getattr(facts, FACT_OF_SECTION.get(section, section))
    assert fact.known, fact.error
    return facts


@pytest.mark.parametrize(
    "section", ["driver_changes", "labels", "ups", "shutdowns", "upgrades", "unlock_address"]
)
def test_no_process_starts_where_it_does_not_apply(tmp_path: Path, section: str) -> None:
    tool(tmp_path, "timeout", "exit 9")
    fact = FACT_OF_SECTION.get(section, section)
    assert getattr(read(section, tmp_path, {}), fact).value == getattr(but(), fact).value


GUEST = "etc/pve/lxc/100.conf"
IDS = "options vfio-pci disable_vga=1 ids=10de:1c82,8086:46d1"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("rules", "more", "right"),
    [
        ("blacklist i915", {}, "fail"),
        ("install i915 /bin/false", {}, "fail"),
        (f"{IDS}\nsoftdep i915 pre: vfio-pci", {}, "fail"),
        (IDS, {"etc/modules": "vfio_pci"}, "fail"),
        ("blacklist i915", {GUEST: "lxc.mount.entry: /dev/dri dev/dri none bind"}, "fail"),
        (IDS, {}, "pass"),
        ("# blacklist i915\nblacklist pcspkr", {}, "pass"),
        ("blacklist i915", {"proc/stat": "btime 99999999999"}, "pass"),
        ("blacklist i915", {GUEST: "[snapshot]\ndev0: /dev/dri/renderD128"}, "pass"),
    ],
)
def test_a_rule_that_takes_a_gpu(
    tmp_path: Path, rules: str, more: dict[str, str], right: str
) -> None:
    node = "sys/class/drm/renderD128"
    (tmp_path / node / "device/driver").mkdir(parents=True)
    (tmp_path / node / "device/driver/module").symlink_to(tmp_path / "sys/module/i915")
    files = {
        "sys/module/i915/refcnt": "1",
        f"{node}/uevent": "DEVNAME=dri/renderD128",
        f"{node}/device/uevent": "DRIVER=i915\nPCI_ID=8086:46D1",
        "etc/modprobe.d/gpu.conf": rules,
        GUEST: "dev0: path=/dev/dri/renderD128,gid=44",
    }
    changes = read("driver_changes", tmp_path, files | more).modprobe_changes_since_boot.value
    assert (
        ask("devices_keep_their_drivers", but(modprobe_changes_since_boot=changes)).verdict == right
    )


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("written", "now", "label", "right"),
    [
        ("enforcing", "1", "user_home_t:s0 9000", "fail"),
        ("enforcing", "0", "admin_home_t:s0 5", "fail"),
        ("enforcing", "1", "user_home_t:s0 5", "pass"),
        ("enforcing", "1", "bin_t:s0 9000", "pass"),
        ("permissive", "1", "user_home_t:s0 9000", "n/a"),
    ],
)
def test_the_label_of_a_program(
    tmp_path: Path, written: str, now: str, label: str, right: str
) -> None:
    shown = "ExecStart={ path=/bin/sh ; argv[]=/bin/sh hunter2 ; ignore_errors=no }"
    tool(tmp_path, "systemctl", f"echo '{shown}'; echo Id=docker.service")
    tool(tmp_path, "stat", f"echo unconfined_u:object_r:{label}")
    files = {
        "etc/selinux/config": f"SELINUX={written}",
        "sys/fs/selinux/enforce": now,
        "etc/systemd/system/docker.service": "",
    }
    labels = read("labels", tmp_path, files).selinux_labels.value
    assert "hunter2" not in repr(labels)
    assert ask("selinux_lets_units_start", but(selinux_labels=labels)).verdict == right


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("monitor", "status", "right"),
    [
        ("1 u hunter2 secondary", "echo FSD OL CHRG", "fail"),
        ("1 u hunter2 slave", "echo OL", "pass"),
        ("0 u hunter2 secondary", "echo FSD OL", "pass"),
        ("1 u hunter2 secondary", "exit 1", "unproven"),
        ('1 u hunter2 primary\nSHUTDOWNCMD "/bin/true"', "echo OL", "fail"),
        ('1 u hunter2 primary\nSHUTDOWNCMD "logger down; poweroff"', "echo OL", "pass"),
    ],
)
def test_what_a_ups_orders(tmp_path: Path, monitor: str, status: str, right: str) -> None:
    tool(tmp_path, "upsc", f"case $1 in -c) echo ::1; echo 192.0.2.5 ;; a@nas) {status} ;; esac")
    facts = read("ups", tmp_path, {"etc/nut/upsmon.conf": f"MONITOR a@nas {monitor}"})
    assert "hunter2" not in repr(facts)
    assert ask("ups_orders_no_shutdown", with_ups(facts)).verdict == right


@pytest.mark.parametrize(
    ("setting", "kernel", "right"),
    [
        ("", "ro", "fail"),
        ("IP=:::::eno1:dhcp", "ro", "fail"),
        ('IP="192.0.2.11::192.0.2.1:255.255.255.0:a1"', "ro", "pass"),
        ("IP=192.0.2.11::192.0.2.1:255.255.255.0", "ip=dhcp", "fail"),
        ("IP=dhcp", "ip=192.0.2.11:::::eno1:off", "pass"),
    ],
)
def test_the_address_of_an_initrd(tmp_path: Path, setting: str, kernel: str, right: str) -> None:
    files = {
        "usr/share/initramfs-tools/hooks/dropbear": "",
        "etc/initramfs-tools/conf.d/ip": setting,
        "proc/cmdline": kernel,
    }
    facts = read("unlock_address", tmp_path, files)
    assert ask("remote_unlock_has_its_own_address", unlocked(facts)).verdict == right
    assert ask("remote_unlock_has_its_own_address", unlocked(facts, "/key")).verdict == "pass"


DUE = "due_packages_keep_containers_running"
DOCKER = """case $* in
ps*) echo 0a ;;
*.Config.Image*) echo /web,{},sha256:0b ;;
*.Mounts*) echo '[{{"Source":"/run/docker.sock"}}]' ;;
*.Created*) echo {}T10:00:00Z ;;
esac"""


def upgrading(top: Path, package: str, want: str, now: str, due: str) -> HostBootFacts:
    """A container of LXC, read by the real dpkg-query and apt-cache from lists of the test."""
    dpkg, apt = shutil.which("dpkg-query"), shutil.which("apt-cache")
    if not (dpkg and apt):
        pytest.skip("needs dpkg-query and apt-cache")
    tool(top, "systemctl", "exit 0")
    tool(top, "dpkg-query", f'exec {dpkg} --admindir={top}/var/lib/dpkg "$@"')
    tool(top, "apt-cache", f'APT_CONFIG={top}/apt.conf exec {apt} "$@"')
    entry = f"Package: {package}\nArchitecture: all\nVersion: "
    files = {
        "apt.conf": f'Dir "{top}";',
        "etc/apt/sources.list": "deb [trusted=yes] file:/repo ./",
        "var/lib/apt/lists/_repo_._Packages": entry + due,
        "var/lib/dpkg/status": f"{entry}{now}\nStatus: {want} ok installed",
        "var/lib/dpkg/info/containerd.io.list": "",
        "var/cache/apt/lock": "",
        "run/systemd/container": "lxc",
        "proc/self/attr/current": "lxc-100_</var/lib/lxc> (enforce)",
    }
    facts = read("upgrades", top, files)
    assert not list(top.rglob("*.bin")), "apt wrote a cache"
    return but(docker_upgrades=facts.docker_upgrades.value)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("want", "due", "client", "right"),
    [
        ("install", "29.0.1", "traefik:v3.3 2025-02-01", "fail"),
        ("hold", "29.0.1", "traefik:v3.3 2025-02-01", "pass"),
        ("install", "28.5.2", "traefik:v3.3 2025-02-01", "pass"),
        ("install", "29.0.1", "traefik:v3.6 2025-12-01", "pass"),
        ("install", "29.0.1", "traefik/whoami 2025-02-01", "pass"),
        ("install", "29.0.1", "portainer/portainer-ce 2025-02-01", "fail"),
    ],
)
def test_docker_29_is_due(tmp_path: Path, want: str, due: str, client: str, right: str) -> None:
    tool(tmp_path, "docker", DOCKER.format(*client.split()))
    facts = upgrading(tmp_path, "docker-ce", want, "5:28.1.1-1~debian.12", f"5:{due}-1~debian.12")
    assert ask(DUE, facts).verdict == right


def test_containerd_is_due_in_a_container(tmp_path: Path) -> None:
    facts = upgrading(tmp_path, "containerd.io", "install", "1.7.28-1~debian.13", "2.1.5-1")
    assert ask(DUE, facts).verdict == "unproven"
    rights = {"6.0.0-1": "fail", "6.0.0-2": "pass", "6.0.4-2": "fail", "6.0.5-3": "pass"}
    for lxc, right in rights.items():
        boots = {"box": facts, "a1": saying("upgrades", f"installed lxc-pve {lxc}")}
        given = {"host": "box", "host_boot_facts": boots, "inventory": site()}
        assert verdict(checks()[DUE], given) == right, lxc
