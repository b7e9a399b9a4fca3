"""Run the scripts for ZFS's cache, mount options, addresses, modules and container engines."""

import json
import os
import shutil
import struct

import pytest

from blackstart.model.hosts.storage import RejectedMountOption, ZfsImportSettings
from tests.support.checks.host_boots import ask, fstab, well
from tests.support.common.files import write
from tests.support.common.privileges import may_mount
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool


def run(top, *sections, places):
    for name in places:
        (top / name).mkdir(exist_ok=True)
    return asked(*sections, tools=top, **{name: top / name for name in places})


def xdr_string(text):
    return struct.pack(">I", len(text)) + text.encode() + bytes(-len(text) % 4)


def zfs(top, pools, cached):
    """Return the facts of a host called tank, with these pools imported and in the cache."""
    write(top, "sys/module/zfs/version")
    pairs = [it for pool in cached for it in (("name", pool), ("hostname", "tank"))]
    write(top, "etc/zfs/zpool.cache").write_bytes(
        b"".join(
            struct.pack(">II", 32, 32) + xdr_string(key) + struct.pack(">II", 9, 1) + xdr_string(it)
            for key, it in pairs
        )
    )
    tool(top, "zfs", ":")
    tool(top, "zpool", f"[ \"$*\" = 'list -H -o name' ] && printf '%s\\n' {' '.join(pools)}")
    return run(top, "datasets", places=("sys", "etc", "usr"))


def test_pools_that_the_cache_lacks(tmp_path):
    long = "p" * 33
    facts = zfs(tmp_path, ["tank", "pool", "rpool", "tank-2", long], ["rpool", "tank-2", long])
    assert facts.pools_missing_from_zpool_cache.value == ("tank", "pool")
    assert zfs(tmp_path, ["tank"], ["tank"]).pools_missing_from_zpool_cache.value == ()
    assert zfs(tmp_path, ["tank"], []).pools_missing_from_zpool_cache.value == ("tank",)


def test_what_limits_the_import_of_pools(tmp_path):
    condition = f"ConditionFileNotEmpty=!{tmp_path}/etc/zfs/zpool.cache\n"
    write(tmp_path, "usr/lib/systemd/system/zfs-import-scan.service", condition)
    assert zfs(tmp_path, ["tank"], []).zfs_import_limits.value == ZfsImportSettings()
    write(tmp_path, "etc/pve/storage.cfg", "zfspool: local-zfs\n\tpool rpool/data\n\tsparse\n")
    assert zfs(tmp_path, ["rpool", "tank"], ["rpool"]).zfs_import_limits.value == ZfsImportSettings(
        scan_skipped=True, not_in_proxmox=("tank",)
    )


def options(top, *lines):
    write(top, "etc/fstab", "\n".join(lines))
    return run(top, "mount_options", places=("etc",)).suspect_fstab_options


@may_mount
@pytest.mark.skipif(not shutil.which("perl"), reason="needs perl")
def test_kernel_rejects_mount_options(tmp_path):
    lines = (
        "# tmpfs /old tmpfs wrong 0 0",
        'tmpfs /a tmpfs rw,noatime,nofail,size=50%,mode=1777,uid=pi,x-a.b,context="a,b,c" 0 0',
        "tmpfs /b tmpfs defaults,siez=64m,size=lots 0 0",
    )
    found = options(tmp_path, *lines)
    if not all(it.rejected for it in found.value):
        pytest.skip("needs fsopen(2)")
    assert found.value == tuple(
        RejectedMountOption(line=3, name=it, rejected=True) for it in ("siez", "size")
    )
    said = ask(
        "mount_options_are_valid", fstab(*lines).model_copy(update={"suspect_fstab_options": found})
    )
    assert "/b would not be mounted: tmpfs rejects the option siez, size" in said.words


def test_options_that_the_kernel_cannot_be_asked_about(tmp_path):
    tool(tmp_path, "perl", "exit 1")
    line = "tmpfs /b tmpfs defaults,siez=64m 0 0"
    facts = fstab(line).model_copy(update={"suspect_fstab_options": options(tmp_path, line)})
    assert ask("mount_options_are_valid", facts).verdict == "unproven"
    os.utime(tmp_path / "etc/fstab", (0, 0))
    assert run(tmp_path, "mount_options", places=("etc",)).suspect_fstab_options.value == ()


def test_root_is_examined_whatever_its_type(tmp_path):
    write(tmp_path, "proc/self/mounts", "overlay / overlay rw 0 0\ntmpfs /srv tmpfs rw 0 0\n")
    assert run(tmp_path, "content", places=("proc",)).mount_has_content.value == {"/": "something"}


def added_by_hand(top, files, address="inet 192.0.2.53/24"):
    main = f"iface eth0 inet static\n address 192.0.2.10/24\nsource {top}/etc/network/more/*\n"
    for name, text in {"network/interfaces": main, **files}.items():
        write(top, f"etc/{name}", text)
    write(top, "proc/cmdline", "quiet\n")
    shown = f"2: eth0 inet 192.0.2.10/24 scope global\\n2: eth0 {address} scope global\\n"
    tool(top, "ip", f"case $* in *addr*) printf '{shown}' ;; esac")
    tool(top, "iptables", ":")
    tool(top, "systemctl", "echo Id=systemd-journald.service")
    places = ("etc", "proc", "sys", "usr", "run", "var", "root", "opt")
    found = run(top, "unwritten", "hooks", places=places).unsaved_settings
    return [it.text for it in found.value if it.kind == "address"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("unbound/unbound.conf", "server:\n  interface: 192.0.2.53\n"),
        ("samba/smb.conf", "interfaces = 192.0.2.53/24\n"),
        ("hosts", "192.0.2.53 dns\n"),
        ("network/interfaces.bak", " address 192.0.2.53/24\n"),
        ("network/more/a", "  # address 192.0.2.53/24\n dns-nameservers 192.0.2.53\n"),
        ("netplan/a.yaml", "  nameservers:\n    addresses: [192.0.2.53]\n"),
        ("systemd/network/a.network", "Address=192.0.2.531/24\nGateway=192.0.2.53\n"),
    ],
)
def test_mention_of_an_address_does_not_configure_it(tmp_path, name, text):
    assert added_by_hand(tmp_path, {name: text}) == ["192.0.2.53/24 on eth0"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "files",
    [
        {"network/more/a": "iface eth0:1 inet static\n\taddress 192.0.2.53\n"},
        {"network/more/a": " up ip addr add 192.0.2.53/24 dev eth0\n"},
        {"netplan/a.yaml": "    addresses:\n      - 192.0.2.53/24\n"},
        {"systemd/network/a.network.d/b.conf": "Address=192.0.2.53/24\n"},
        {"NetworkManager/system-connections/Wired 1": "address2=192.0.2.53/24\n"},
        {"sysconfig/network-scripts/ifcfg-eth0": "IPADDR1=192.0.2.53\n"},
        {"dhcpcd.conf": "static ip_address=192.0.2.53/24\n"},
        {"default/vip": "VIP=192.0.2.53/24\n", "vip.sh": "ip addr add $VIP dev eth0\n"},
    ],
    ids=lambda files: next(iter(files)),
)
def test_address_in_the_network_configuration(tmp_path, files):
    assert added_by_hand(tmp_path, files) == []


def test_single_and_ipv6_addresses(tmp_path):
    assert added_by_hand(tmp_path, {}, "inet 192.0.2.53/32") == ["192.0.2.53/32 on eth0"]
    assert added_by_hand(tmp_path, {}, "inet6 2001:db8::53/64") == ["2001:db8::53/64 on eth0"]
    files = {"network/more/a": " address 2001:DB8:0:0:0:0:0:0053/64\n", "keepalived/x": ""}
    assert added_by_hand(tmp_path, files, "inet6 2001:db8::53/64") == []
    assert added_by_hand(tmp_path, files, "inet 192.0.2.53/32") == []


def test_lease_of_another_address_hides_nothing(tmp_path):
    lease = write(tmp_path, "var/lib/dhcp/dhclient.leases", "  fixed-address 192.0.2.77;\n")
    assert added_by_hand(tmp_path, {}) == ["192.0.2.53/24 on eth0"]
    lease.write_text("  fixed-address 192.0.2.53;\n")
    assert added_by_hand(tmp_path, {}) == []


def test_modules_of_mounts_and_devices(tmp_path):
    files = ("fs/aufs/aufs", "fs/jfs/jfs", "drivers/net/virtio_net")
    write(tmp_path, "lib/modules/1/modules.dep", "".join(f"kernel/{it}.ko:\n" for it in files))
    write(tmp_path, "lib/modules/2/modules.dep", "kernel/x.ko:\n")
    write(tmp_path, "proc/self/mounts", "none /var/lib/docker/aufs/mnt/a aufs rw 0 0\n")
    for name in ("aufs", "jfs", "virtio_net"):
        write(tmp_path, f"sys/module/{name}/refcnt", "3\n")
    driver = write(tmp_path, "sys/class/net/eth0/device/driver/bind").parent
    (driver / "module").symlink_to(tmp_path / "sys/module/virtio_net")
    found = run(tmp_path, "built_modules", places=("lib", "sys", "proc")).kernels_by_needed_module
    assert found.value == {"aufs": ("1",), "virtio_net": ("1",)}


def podman(top, directory):
    """Return the verdict for root's container, whose monitor names this temporary directory."""
    write(top, "usr/bin/podman")
    write(top, "proc/70/comm", "conmon\n")
    words = ("conmon", "--exit-command-arg", "--tmpdir", "--exit-command-arg", directory, "--x")
    write(top, "proc/70/cmdline", "\0".join(words))
    tool(top, "id", "echo 0")
    tool(top, "stat", "case $* in *%u*) echo 0 ;; *shm*) echo tmpfs ;; *) echo xfs ;; esac")
    tool(
        top,
        "podman",
        "case $1 in ps) echo 0a ;; info) echo /srv/runroot ;; "
        "*) echo 'web|always|false|false|web.service||' ;; esac",
    )
    found = run(top, "podman", places=("usr", "etc", "proc")).podman
    return ask("podman_starts_its_containers", well().model_copy(update={"podman": found}))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("directory", "tmpfiles", "right"),
    [
        ("/var/tmp/podman/tmp", "q /var/tmp 1777 root root 30d", "fail"),
        ("/tmp/podman-run-0/libpod/tmp", "q /tmp 1777 root root 10d", "fail"),
        ("", "", "fail"),
        ("/tmp/podman-run-0/libpod/tmp", "D /tmp 1777 root root -", "pass"),
        ("/tmp/podman-run-0/libpod/tmp", "R! /tmp/podman-run-*", "pass"),
        ("/dev/shm/podman", "", "pass"),
        ("/run/libpod", "", "pass"),
    ],
)
def test_podman_state_that_survives_a_boot(tmp_path, directory, tmpfiles, right):
    write(tmp_path, "usr/lib/tmpfiles.d/tmp.conf", f"{tmpfiles}\n")
    assert podman(tmp_path, directory).verdict == right


def test_fix_for_podman_works_as_printed(tmp_path):
    assert "R! /var/tmp/podman" in podman(tmp_path, "/var/tmp/podman").words
    write(tmp_path, "etc/tmpfiles.d/podman-state.conf", "R! /var/tmp/podman\n")
    assert podman(tmp_path, "/var/tmp/podman").verdict == "pass"


def container(top, files, *, socket="020011AC", static=None):
    """Return the verdict for a container at 172.17.0.2 whose process has these files in /proc."""
    table = f"sl local_address rem_address st\n0: {socket}:0050 00000000:0000 0A 0\n"
    for name, text in {"net/tcp": table, "cmdline": "httpd\0", "environ": "", **files}.items():
        os.utime(write(top, f"proc/70/{name}", text), (9, 99 if "generated" in name else 9))
    if "root/etc/hosts" not in files:
        os.utime(write(top, "proc/70/root/etc/hosts", "172.17.0.2 web\n"), (50, 50))
    network = {"IPAMConfig": static and {"IPv4Address": static}, "IPAddress": "172.17.0.2"}
    record = ["/web", "running", "always", *[None] * 17, {"bridge": network}, 70, ""]
    write(top, "inspect", json.dumps(record, separators=(",", ":")) + "\n")
    tool(top, "systemctl", ":")
    tool(top, "docker", f'case "$1 $2" in "ps -aq") echo a ;; inspect*) cat {top}/inspect ;; esac')
    found = run(top, "docker", "definitions", places=("proc",)).docker
    return ask("servers_wait_for_their_address", well().model_copy(update={"docker": found}))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("files", "right"),
    [
        ({"cmdline": "httpd\0-p\000172.17.0.2:80\0"}, "fail"),
        ({"environ": "BIND=172.17.0.2\0"}, "fail"),
        ({"root/config/app.yaml": "host: 172.17.0.2\n"}, "fail"),
        ({"root/config/app.yaml": "peer: 172.17.0.21\n", "root/a.log": "172.17.0.2"}, "pass"),
        ({"root/etc/generated.conf": "listen 172.17.0.2\n"}, "pass"),
    ],
    ids=["argument", "environment", "file", "looked up", "generated at the start"],
)
def test_server_at_the_address_of_its_container(tmp_path, files, right):
    assert container(tmp_path, files).verdict == right


def test_server_at_every_or_at_a_static_address(tmp_path):
    files = {"environ": "BIND=172.17.0.2\0"}
    assert container(tmp_path, files, socket="00000000").verdict == "n/a"
    assert container(tmp_path, files, static="172.17.0.2").verdict == "n/a"


def test_container_that_cannot_be_searched(tmp_path):
    tool(tmp_path, "find", "exit 124")
    assert container(tmp_path, {}).verdict == "unproven"
