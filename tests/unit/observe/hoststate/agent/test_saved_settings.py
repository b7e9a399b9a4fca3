"""The agent reports edits of sysctl files, fstab and daemon.json that are not yet in effect."""

import json
import os

import pytest

from blackstart.observe.hoststate.agent.saved_settings import (
    BOOT_MARKER,
    DAEMON_JSON,
    NOT_NEEDED,
    compare_docker,
    compare_mounts,
    compare_sysctls,
)
from blackstart.observe.hoststate.model import UnsavedChange
from tests.support.agent.client_site import ClientSite
from tests.support.agent.fake_host import ROOT_MOUNT

SYSCTL_FILE, DOCKER_MARKER = "/etc/sysctl.d/90.conf", "/run/systemd/units/invocation:docker.service"
LONG_AGO, FUTURE = (1, 1), (2**31 - 1, 2**31 - 1)


@pytest.fixture(autouse=True)
def _boot_long_ago(host):
    os.utime(host.write(BOOT_MARKER), LONG_AGO)


@pytest.fixture
def docker(host, monkeypatch):
    """Return a site whose Docker has run with its defaults since long ago."""
    site = ClientSite(host, monkeypatch)
    site.start_docker()
    site.add_container("web")
    os.utime(host.write(DOCKER_MARKER), LONG_AGO)
    install_docker(host)
    return site


def install_docker(host, *security_options):
    engine = {"Driver": "overlay2", "SecurityOptions": security_options}
    options = {"host_binding_ipv4": "0.0.0.0", "enable_icc": "true", "enable_ip_masquerade": "true"}
    bridge = [{"Options": {f"com.docker.network.bridge.{key}": options[key] for key in options}}]
    script = f"info) echo '{json.dumps(engine)}';; network) echo '{json.dumps(bridge)}';;"
    host.install("docker", f"case $3 in {script} esac")


def parse(changes):
    return [UnsavedChange.model_validate(change) for change in changes]


def mount_changes(host, mount, fstab_line):
    host.write("/proc/1/mountinfo", f"{ROOT_MOUNT}21 20 {mount}\n")
    host.write("/etc/fstab", f"{fstab_line}\n")
    changes = parse(compare_mounts(host.services()))
    return [(change.setting, change.now, change.at_boot) for change in changes]


def test_edited_sysctl_is_reported_with_both_values(host):
    host.write("/proc/sys/net/ipv4/tcp_rmem", "4096\t8192\n")
    host.write(SYSCTL_FILE, "-net.ipv4.tcp_rmem = 1024   2048\n")
    assert parse(compare_sysctls(host.services())) == [
        UnsavedChange(
            kind="setting",
            path=SYSCTL_FILE,
            owner="net.ipv4.tcp_rmem",
            setting="net.ipv4.tcp_rmem",
            now="4096 8192",
            at_boot="1024 2048",
            doubt=NOT_NEEDED,
        )
    ]


def test_sysctl_file_in_etc_hides_the_packaged_file_of_the_same_name(host):
    host.write("/proc/sys/vm/swappiness", "60\n")
    host.write("/usr/lib/sysctl.d/90.conf", "vm.swappiness = 10\n")
    host.write(SYSCTL_FILE)
    assert parse(compare_sysctls(host.services())) == []


def test_nothing_counts_as_edited_if_the_time_of_the_boot_is_unknown(host):
    host.path(BOOT_MARKER).unlink()
    host.write("/proc/sys/vm/swappiness", "60\n")
    host.write(SYSCTL_FILE, "vm.swappiness = 10\n")
    assert parse(compare_sysctls(host.services())) == []


@pytest.mark.parametrize(
    ("scope", "value", "doubt"), [("00", 1, ""), ("20", 1, NOT_NEEDED), ("00", 0, NOT_NEEDED)]
)
def test_disabling_ipv6_is_a_certain_loss_only_with_a_global_address(host, scope, value, doubt):
    host.write("/proc/net/if_inet6", f"{'0' * 32} 02 40 {scope} 80 eth0\n")
    host.write("/proc/sys/net/ipv6/conf/all/disable_ipv6", f"{1 - value}\n")
    host.write(SYSCTL_FILE, f"net.ipv6.conf.all.disable_ipv6 = {value}\n")
    assert [change.doubt for change in parse(compare_sysctls(host.services()))] == [doubt]


@pytest.mark.parametrize(
    ("program", "container", "is_reported"),
    [("/my apps/app", "", True), ("/usr/bin/app", "", False), ("/my apps/app", "ab" * 32, False)],
)
def test_noexec_is_reported_if_a_service_runs_from_the_mount(host, program, container, is_reported):
    host.start(20, [program], container=container)
    mount, line = r"8:2 / /my\040apps rw - ext4 /dev/sda2 rw", r"/dev/sda2 /my\040apps ext4 noexec"
    change = ("/my apps", "running a service's program", "noexec")
    assert mount_changes(host, mount, line) == ([change] if is_reported else [])


@pytest.mark.parametrize(
    ("mount", "line"),
    [
        ("8:2 / /data ro - ext4 /dev/sda2 ro", "/dev/sda2 /data ext4 ro"),
        ("0:9 / /data rw - autofs systemd-1 rw", "/dev/sda2 /data ext4 ro"),
        ("8:2 / /data rw - ext4 /dev/sda2 rw", "#/dev/sda2 /data ext4 ro"),
        ("8:2 / /data rw - ext4 /dev/sda2 rw", "/dev/sda2 /data ext4"),
        ("8:2 / /data rw - ext4 /dev/sda2 rw", "/data/below /data none bind"),
        ("0:9 / /data rw - tmpfs tmpfs rw", "none /data tmpfs defaults"),
    ],
    ids=["already read-only", "automount", "comment", "incomplete", "hidden source", "no device"],
)
def test_fstab_line_that_changes_nothing_known_is_not_reported(host, mount, line):
    assert mount_changes(host, mount, line) == []


@pytest.mark.parametrize(
    ("source", "options", "is_reported"),
    [
        ('UUID="absent"', "nofail", True),
        ("UUID=absent", "defaults", False),
        ("UUID=present", "nofail", False),
        ("LABEL=absent", "nofail", False),
    ],
)
def test_missing_uuid_is_reported_only_if_the_boot_would_ignore_it(
    host, source, options, is_reported
):
    host.write("/dev/sda2")
    host.link("/dev/disk/by-uuid/present", "../../sda2")
    host.link("/dev/disk/by-label/present", "../../sda2")
    changes = mount_changes(
        host, "8:2 / /data rw - ext4 /dev/sda2 rw", f"{source} /data/ ext4 {options}"
    )
    assert changes == ([("the source of /data", "/dev/sda2", "UUID=absent")] if is_reported else [])


@pytest.mark.parametrize(
    ("key", "value", "now", "at_boot", "doubt"),
    [
        ("storage-driver", "zfs", "overlay2", "zfs", ""),
        ("ip", "127.0.0.1", "0.0.0.0", "127.0.0.1", NOT_NEEDED),
        ("icc", False, "true", "false", NOT_NEEDED),
        ("ip-masq", False, "true", "false", ""),
    ],
)
def test_edited_docker_setting_is_reported(docker, host, *, key, value, now, at_boot, doubt):
    host.write(DAEMON_JSON, json.dumps({key: value}))
    (change,) = parse(compare_docker(docker.services()))
    assert (change.path, change.setting) == (DAEMON_JSON, f"Docker's {key}")
    assert (change.now, change.at_boot, change.doubt) == (now, at_boot, doubt)


def test_user_namespaces_that_are_already_in_effect_are_not_reported(docker, host):
    install_docker(host, "name=userns")
    host.write(DAEMON_JSON, '{"userns-remap": "default"}')
    assert parse(compare_docker(docker.services())) == []


def test_daemon_json_is_not_compared_after_a_restart_of_docker(docker, host):
    host.write(DAEMON_JSON, '{"icc": false}')
    os.utime(host.path(DOCKER_MARKER), FUTURE)
    assert parse(compare_docker(docker.services())) == []


def test_daemon_json_is_not_compared_without_containers(docker, host):
    host.write(DAEMON_JSON, '{"icc": false}')
    docker.containers.clear()
    assert parse(compare_docker(docker.services())) == []


def test_daemon_json_is_not_compared_without_the_docker_command(docker, host):
    host.write(DAEMON_JSON, '{"icc": false}')
    (host.directory.parent / "bin/docker").unlink()
    assert parse(compare_docker(docker.services())) == []


@pytest.mark.parametrize(
    "name", ["net.ipv4.conf.eth0/10.proxy_arp", "net/ipv4/conf/eth0.10/proxy_arp"]
)
def test_sysctl_of_an_interface_with_a_dot_is_compared(host, name):
    host.write("/proc/sys/net/ipv4/conf/eth0.10/proxy_arp", "1\n")
    host.write(SYSCTL_FILE, f"{name} = 0\n")
    (change,) = parse(compare_sysctls(host.services()))
    assert (change.setting, change.doubt) == ("net.ipv4.conf.eth0.10.proxy_arp", "")
