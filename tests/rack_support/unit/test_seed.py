"""The composition of the machines' seeds: consistent with the topology and with itself."""

import hashlib
import json
import re
import stat
import subprocess
import tarfile
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import dns.reversename
import dns.zone
import pytest

from blackstart.practice.rack import seed
from blackstart.practice.rack.lifecycle import SAVED_FOR_S
from blackstart.practice.rack.seed import base, corosync, datacenter, files, maas, volumes
from blackstart.practice.rack.seed import dns as zones
from blackstart.practice.rack.seed import maas as dhcp
from blackstart.practice.rack.seed.volumes import create_guest_volumes
from blackstart.practice.rack.standins import k3s
from blackstart.practice.rack.standins.k3s.cluster import FakeK3sServerConfig
from blackstart.practice.rack.standins.k3s.server import K3sTokenAccounts
from blackstart.practice.rack.standins.maas.dhcpd import render_dhcpd_conf as configuration_of
from blackstart.practice.rack.standins.maas.first_state import first_state
from blackstart.practice.rack.standins.pve import shipping
from blackstart.practice.rack.topology import PVE, RackGuest
from tests import programs
from tests.support.common.privileges import may_mount

pytestmark = [may_mount, programs.needs("mkfs.ext4", "qemu-img", "zstd")]


@pytest.fixture(scope="module")
def composed(secrets: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The seeds of all machines, in a directory per machine."""
    directory = tmp_path_factory.mktemp("seeds")
    for machine in PVE.machines:
        seed.compose(PVE, machine, secrets, directory / machine.name)
    return directory


def configuration(composed: Path, guest: RackGuest) -> dict[str, str]:
    kind = "qemu-server" if guest.kind == "qemu" else "lxc"
    nodes = composed / guest.node / "root" / datacenter.CONFIG / "nodes"
    text = (nodes / guest.node / kind / f"{guest.vmid}.conf").read_text()
    return dict(line.split(": ", 1) for line in text.splitlines())


def on_disk(composed: Path, guest: RackGuest, path: str) -> str:
    """A file of the guest's own, read out of its disk image."""
    disk = volumes.volume_path(composed / guest.node / "data/vz/images", volumes.disk_volume(guest))
    done = subprocess.run(
        ["debugfs", "-R", f"cat /upper/{path}", disk],
        capture_output=True,
        text=True,
        check=True,
        timeout=20,
        stdin=subprocess.DEVNULL,
    )
    assert done.stdout, f"{path} is not on the disk of {guest.name}: {done.stderr}"
    return done.stdout


def modes(composed: Path, guest: RackGuest, *paths: str) -> set[str]:
    """The permissions of files of the guest's own, in octal digits."""
    disk = volumes.volume_path(composed / guest.node / "data/vz/images", volumes.disk_volume(guest))
    found = set()
    for path in paths:
        done = subprocess.run(
            ["debugfs", "-R", f"stat /upper/{path}", disk],
            capture_output=True,
            text=True,
            check=True,
            timeout=20,
            stdin=subprocess.DEVNULL,
        )
        (mode,) = re.findall(r"Type: regular +Mode: +0([0-7]+)", done.stdout)
        found.add(mode)
    return found


def by_name(name: str) -> RackGuest:
    return next(guest for guest in PVE.guests if guest.name == name)


@pytest.mark.parametrize("guest", PVE.guests, ids=lambda guest: guest.name)
def test_a_guest_references_only_volumes_that_exist(composed: Path, guest: RackGuest) -> None:
    images = composed / guest.node / "data/vz/images"
    keys = configuration(composed, guest)
    referenced = [value.split(",")[0] for value in keys.values() if value.startswith("local:")]
    assert len(referenced) == (3 if guest.kind == "qemu" else 1)
    for volume in referenced:
        assert volumes.volume_path(images, volume).is_file(), volume
    made = {path.name for path in (images / str(guest.vmid)).iterdir()}
    assert made == {volume.rpartition("/")[2] for volume in referenced}


def test_an_efi_disk_has_the_size_that_its_configuration_says(composed: Path) -> None:
    maas = by_name("maas")
    images = composed / maas.node / "data/vz/images"
    size = volumes.volume_path(images, volumes.firmware_volume(maas)).stat().st_size
    assert size == 528 * 1024
    assert configuration(composed, maas)["efidisk0"].endswith("efitype=4m,size=528K")


def test_a_node_holds_the_disks_of_its_own_guests_only(composed: Path) -> None:
    for node in corosync.nodes(PVE):
        images = composed / node.name / "data/vz/images"
        assert {path.name for path in images.iterdir()} == {
            str(guest.vmid) for guest in PVE.guests_of(node.name)
        }


def test_both_nodes_start_from_the_same_cluster_configuration(composed: Path) -> None:
    def tree(node: str) -> dict[str, bytes]:
        root = composed / node / "root" / datacenter.CONFIG
        return {
            str(path.relative_to(root)): path.read_bytes()
            for path in root.rglob("*")
            if path.is_file()
        }

    first, second = (tree(node.name) for node in corosync.nodes(PVE))
    assert first == second
    assert {"storage.cfg", "jobs.cfg", "user.cfg", "corosync.conf"} <= first.keys()


def test_no_backup_timer_is_due_before_the_test_rack_snapshot_expires(composed: Path) -> None:
    today = datetime.now(UTC).date()
    soon = {(today + timedelta(days=days)).day for days in range(int(SAVED_FOR_S / 86400) + 2)}
    for node in corosync.nodes(PVE):
        timers = sorted((composed / node.name / "root/etc/systemd/system").glob("*backup.timer"))
        assert len(timers) == 2
        for timer in timers:
            (day,) = re.findall(r"^OnCalendar=\*-\*-(\d\d) \d\d:\d\d$", timer.read_text(), re.M)
            assert int(day) not in soon


def test_seeded_dhcp_reservations_match_the_topology(composed: Path) -> None:
    maas = by_name("maas")
    text = on_disk(composed, maas, f"{dhcp.DIRECTORY}/dhcpd.conf")
    found = re.findall(
        r"host ([0-9a-f-]+) \{\s+hardware ethernet (\S+);\s+fixed-address (\S+);", text
    )
    assert found == [
        # MAAS' own guest has a static link, of which MAAS makes a host as well.
        (guest.mac.replace(":", "-"), guest.mac, str(guest.address))
        for guest in (maas, *(guest for guest in PVE.guests if not guest.static))
    ]
    low, high = (PVE.network[last] for last in dhcp.POOL)
    assert not any(low <= guest.address <= high for guest in PVE.guests)


def test_guest_nic_has_the_mac_of_its_dhcp_reservation(composed: Path) -> None:
    for guest in PVE.guests:
        assert guest.mac.upper() in configuration(composed, guest)["net0"]


def test_seeded_dns_zones_are_valid_and_consistent(composed: Path) -> None:
    maas = by_name("maas")
    forward = dns.zone.from_text(
        on_disk(composed, maas, f"etc/bind/zones/{PVE.domain}"), origin=PVE.domain
    )
    name = zones.reverse_zone_name(PVE)
    reverse = dns.zone.from_text(on_disk(composed, maas, f"etc/bind/zones/{name}"), origin=name)
    names = {machine.name: str(machine.address) for machine in PVE.machines}
    names |= {guest.name: str(guest.address) for guest in PVE.guests}
    for each, address in names.items():
        (record,) = forward.find_rdataset(each, "A")
        assert record.address == address
        (pointer,) = reverse.find_rdataset(dns.reversename.from_address(address), "PTR")
        assert str(pointer.target.derelativize(reverse.origin)) == f"{each}.{PVE.domain}."
    for zone in (forward, reverse):
        assert zone.get_soa().serial == zones.SERIAL


def test_seeded_network_mounts_use_ip_addresses_and_never_block_the_boot(composed: Path) -> None:
    nas = corosync.quorum_device_host(PVE)
    for node in corosync.nodes(PVE):
        lines = (composed / node.name / "root/etc/fstab").read_text().splitlines()
        mounts = [line.split() for line in lines if " nfs " in line]
        assert [mount[1] for mount in mounts] == ["/mnt/nas/vms", "/mnt/nas/backups"]
        for source, point, _, options, *_ in mounts:
            assert source == f"{nas.address}:/export/{Path(point).name}"
            assert {"_netdev", "nofail", "x-systemd.device-timeout=10"} <= set(options.split(","))
        (disk,) = (line for line in lines if " /srv/local " in line)
        assert disk.startswith(f"UUID={base.data_uuid(PVE, node)} ")


def test_node_hostname_never_resolves_to_loopback(composed: Path) -> None:
    for machine in PVE.machines:
        for line in (composed / machine.name / "root/etc/hosts").read_text().splitlines():
            assert not (line.startswith("127.") and machine.name in line)


def test_every_enabled_rack_unit_has_a_unit_file(composed: Path) -> None:
    ours = {"etc-pve-backup.timer", "guest-backup.timer"}
    for node in corosync.nodes(PVE):
        root = composed / node.name / "root"
        links = [path for path in root.glob("etc/systemd/system/*.wants/*") if path.is_symlink()]
        assert ours | set(shipping.enabled_units()) <= {link.name for link in links}
        for link in links:
            target = str(link.readlink())
            if link.name in ours or target.startswith("/etc/"):
                assert (root / target.lstrip("/")).is_file(), f"{link.name} -> {target}"


def test_programs_are_executable_and_keys_are_private(composed: Path) -> None:
    root = composed / "pve1/root"
    for program in ("guest", "ready", "backup-guests", "backup-etc-pve"):
        assert (root / "usr/lib/blackstart-rack" / program).stat().st_mode & stat.S_IXOTH
    token = "usr/lib/blackstart-rack/k3s-token"
    for private in ("etc/corosync/authkey", "etc/ssh/ssh_host_ed25519_key", token):
        assert not (root / private).stat().st_mode & (stat.S_IRWXG | stat.S_IRWXO)


def test_k3s_guest_is_seeded_with_the_member_list_and_tokens(
    composed: Path, secrets: Path, tmp_path: Path
) -> None:
    guest = by_name("k3s2")
    server = "var/lib/rancher/k3s/server"
    path = tmp_path / "cluster.json"
    path.write_text(on_disk(composed, guest, "etc/rancher/k3s/cluster.json"))
    told = FakeK3sServerConfig.read(path)
    assert (told.name, told.address, told.port, told.bind) == (
        "k3s2",
        "10.77.0.72",
        6443,
        "0.0.0.0",
    )
    assert set(told.peers) == {"k3s1", "k3s3"}
    assert str(told.tokens) == f"/{server}/cred/tokens.csv"
    (tmp_path / "tokens.csv").write_text(on_disk(composed, guest, str(told.tokens)[1:]))
    accounts = K3sTokenAccounts.read(told._replace(tokens=tmp_path / "tokens.csv"))
    for name, may in (("k3s-token", True), ("k3s-blind-token", False)):
        user = accounts.user_for_token(f"Bearer {(secrets / name).read_text()}")
        assert user is not None
        assert accounts.may_list_nodes(user) is may
    private = (str(told.tokens)[1:], str(told.key)[1:])
    assert modes(composed, guest, *private) == {"600"}
    assert on_disk(composed, guest, str(told.authority)[1:]) == (secrets / "ca.crt").read_text()


def test_k3s_guest_is_seeded_with_all_files_of_the_stand_in(composed: Path) -> None:
    package = Path(k3s.__file__).parent
    names = {path.name for path in package.glob("*.py")}
    assert {"__init__.py", "__main__.py", "server.py"} <= names
    for name in names:
        shipped = on_disk(composed, by_name("k3s1"), f"usr/lib/blackstart-rack/k3s/{name}")
        assert shipped == (package / name).read_text()


@pytest.mark.parametrize("guest", PVE.guests, ids=lambda guest: guest.name)
def test_guest_is_seeded_with_ssh_access_and_its_own_host_key(
    composed: Path, secrets: Path, guest: RackGuest
) -> None:
    public = on_disk(composed, guest, "etc/ssh/ssh_host_ed25519_key.pub").split()[:2]
    known = (secrets / "known_hosts").read_text()
    assert f"{guest.name}.{PVE.domain},{guest.address} {' '.join(public)}\n" in known
    assert modes(composed, guest, "etc/ssh/ssh_host_ed25519_key") == {"600"}
    authorized = on_disk(composed, guest, "root/.ssh/authorized_keys")
    assert authorized == (secrets / "id_ed25519.pub").read_text()


def test_same_secrets_generate_identical_seed_files(
    composed: Path, secrets: Path, tmp_path: Path
) -> None:
    def state(root: Path) -> dict[str, object]:
        return {
            str(path.relative_to(root)): (
                str(path.readlink())
                if path.is_symlink()
                else (stat.S_IMODE(path.stat().st_mode), path.is_file() and path.read_bytes())
            )
            for path in sorted(root.rglob("*"))
        }

    again = tmp_path / "again"
    seed.compose(PVE, PVE.machine("pve1"), secrets, again)
    assert state(again / "root") == state(composed / "pve1/root")


def test_generating_a_seed_twice_in_one_directory_is_rejected(
    composed: Path, secrets: Path
) -> None:
    with pytest.raises(FileExistsError):
        seed.compose(PVE, PVE.machine("nas1"), secrets, composed / "nas1")


def test_copying_the_packaged_files_of_an_unknown_role_raises_file_not_found(
    tmp_path: Path,
) -> None:
    with pytest.raises(FileNotFoundError):
        files.copy_packaged_tree("no-such-role", tmp_path)


def test_guest_overlay_hides_the_systemd_units_of_the_base_image(composed: Path) -> None:
    maas = by_name("maas")
    disk = volumes.volume_path(composed / maas.node / "data/vz/images", volumes.disk_volume(maas))
    done = subprocess.run(
        ["debugfs", "-R", "ea_list /upper/etc/systemd/system", disk],
        capture_output=True,
        text=True,
        check=True,
        timeout=20,
        stdin=subprocess.DEVNULL,
    )
    assert 'trusted.overlay.opaque (1) = "y"' in done.stdout


def test_seeded_maas_state_matches_the_dhcpd_configuration(composed: Path) -> None:
    maas = by_name("maas")
    state = json.loads(on_disk(composed, maas, f"{dhcp.DIRECTORY}/state.json"))
    assert on_disk(composed, maas, f"{dhcp.DIRECTORY}/dhcpd.conf") == configuration_of(state)
    assert f"default-lease-time {PVE.lease_s};" in configuration_of(state)
    assert {each["ip"] for each in state["reservedips"]} == {
        str(guest.address) for guest in PVE.guests if not guest.static
    }


def test_dhcp_lease_time_is_scaled_by_the_slowness_factor(secrets: Path) -> None:
    """There DHCP is away for longer, and the survivors must keep their addresses."""
    site = PVE.with_scaled_leases(3.5)
    assert site.lease_s == 4 * PVE.lease_s
    state = first_state(site, maas.initial_settings(site, secrets))
    assert f"default-lease-time {site.lease_s};" in configuration_of(state)


def test_seeded_maas_dns_names_match_the_zone(composed: Path) -> None:
    maas = by_name("maas")
    forward = dns.zone.from_text(
        on_disk(composed, maas, f"etc/bind/zones/{PVE.domain}"), origin=PVE.domain
    )
    served = {
        (str(name), kind, str(record).rstrip("."))
        for kind in ("A", "CNAME")
        for name, records in forward.iterate_rdatasets(kind)
        for record in records
    }
    state = json.loads(on_disk(composed, maas, f"{dhcp.DIRECTORY}/state.json"))
    held = {each["id"]: each["ip"] for each in state["addresses"]}
    known = {
        (each["name"], "A", held[number])
        for each in state["dnsresources"]
        for number in each["addresses"]
    }
    known |= {
        (each["name"], record["rrtype"], record["rrdata"])
        for each in state["dnsresources"]
        for record in each["records"]
    }
    assert served - known == {("maas", "A", str(maas.address))}, "its rack controller's own name"
    assert known <= served


def test_seeded_maas_api_keys_match_the_rack_secrets(composed: Path, secrets: Path) -> None:
    state = json.loads(on_disk(composed, by_name("maas"), f"{dhcp.DIRECTORY}/state.json"))
    keys = {
        user["is_superuser"]: ":".join(
            user["keys"][0][part] for part in ("consumer", "token", "secret")
        )
        for user in state["users"]
    }
    assert keys == {
        True: (secrets / "maas-api-key").read_text(),
        False: (secrets / "maas-onlooker-key").read_text(),
    }


def test_seeded_maas_boot_images_are_complete_on_disk(composed: Path) -> None:
    maas = by_name("maas")
    state = json.loads(on_disk(composed, maas, f"{dhcp.DIRECTORY}/state.json"))
    files = [
        file
        for resource in state["boot_resources"]
        for held in resource["sets"].values()
        for file in held["files"].values()
    ]
    assert len(files) == 24
    text = on_disk(composed, maas, f"{dhcp.DIRECTORY}/image-storage/{files[0]['on_disk']}")
    assert len(text) == files[0]["size"]
    assert hashlib.sha256(text.encode()).hexdigest() == files[0]["sha256"]


def test_every_unit_enabled_in_the_maas_guest_exists(composed: Path) -> None:
    for unit in ("maas-regiond.service", "maas-dhcpd.service", "named.service"):
        where = f"etc/systemd/system/multi-user.target.wants/{unit}"
        disk = volumes.volume_path(
            composed / "pve1/data/vz/images", volumes.disk_volume(by_name("maas"))
        )
        done = subprocess.run(
            ["debugfs", "-R", f"stat /upper/{where}", disk],
            capture_output=True,
            text=True,
            check=True,
            timeout=20,
            stdin=subprocess.DEVNULL,
        )
        assert "Type: symlink" in done.stdout, unit
    assert "Type=notify" in on_disk(
        composed, by_name("maas"), "usr/lib/systemd/system/maas-regiond.service"
    )


def test_a_new_site_has_a_backup_of_every_guest_and_of_its_configuration(composed: Path) -> None:
    store = composed / "nas1/data/backups"
    for guest in PVE.guests:
        (archive,) = (store / "dump").glob(f"vzdump-{guest.kind}-{guest.vmid}-*.tar.zst")
        listed = subprocess.run(
            ["tar", "--list", "--file", archive],
            capture_output=True,
            text=True,
            check=True,
            timeout=20,
        ).stdout.splitlines()
        assert {"GUEST.conf", "./upper/etc/hostname"} <= set(listed)
    for node in corosync.nodes(PVE):
        (day,) = (store / "etc-pve" / node.name).iterdir()
        with tarfile.open(day / "etc-pve.tar") as archive:
            held = {entry.name for entry in archive if entry.isfile()}
            for line in (day / "MANIFEST").read_text().splitlines():
                digest, name = line.split("  ")
                content = archive.extractfile(name)
                assert content is not None
                assert hashlib.sha256(content.read()).hexdigest() == digest
                held.remove(name)
        assert not held
        assert stat.S_IMODE((day / "etc-pve.tar").stat().st_mode) == 0o600


def test_disk_is_formatted_without_sbin_in_the_path_as_after_su(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    guest = SimpleNamespace(name="dns1", role="dns1", kind="domain", uses_efi=False)
    (tmp_path / "content").mkdir()
    uuid = "00000000-0000-0000-0000-000000000001"
    create_guest_volumes(guest, tmp_path / "content", uuid, tmp_path)
    with (tmp_path / "dns1.raw").open("rb") as disk:
        assert b"dns1" in disk.read(2048)
