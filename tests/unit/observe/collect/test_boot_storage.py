"""What lies below file systems, read by the script itself from directories of the test's own."""

from pathlib import Path

import pytest

from blackstart.model.hosts.raid_status import read_arrays
from blackstart.model.hosts.storage import EncryptedDataset, MultiDiskPool, NfsExports, RaidArray
from blackstart.observe.collect.host.storage import read_declared_arrays
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool


def put(directory: Path, **files: str) -> Path:
    """Files by their names, in which ``__`` is a directory's end."""
    for name, text in files.items():
        path = directory / name.replace("__", "/").replace("_dot_", ".")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return directory


def test_own_options_of_thin_check_are_told(tmp_path: Path) -> None:
    lvm = "# thin_check_options = []\n\tthin_check_options = [ '-q' ] # --clear\n"
    assert thin_checks(tmp_path, lvm) == [("/etc/lvm/lvm.conf:2", "thin_check_options = [ '-q' ]")]


def thin_checks(directory: Path, lvm: str, local: str = "local {\n}\n") -> list[tuple[str, str]]:
    etc = put(directory / "etc", lvm__lvm_dot_conf=lvm, lvm__lvmlocal_dot_conf=local)
    facts = asked("lvm", etc=etc)
    assert facts.thin_check_options.error is None
    return [(line.where, line.text) for line in facts.thin_check_options.value or ()]


def test_options_of_thin_check_may_take_several_lines(tmp_path: Path) -> None:
    lvm = """\
devices { filter = [ "r|#|", "a|.*|" ]
}
global {
    thin_check_options = [
        "-q", # quiet, and not "--never"
        # "--not-this"
        "--clear-needs-check-flag"
    ]
}
"""
    assert thin_checks(tmp_path, lvm) == [
        ("/etc/lvm/lvm.conf:4", 'thin_check_options = [ "-q", "--clear-needs-check-flag" ]')
    ]


@pytest.mark.parametrize("written", ["global { %s }", "global/%s", "global {\n%s\n}"])
def test_a_section_may_be_written_in_more_than_one_way(tmp_path: Path, written: str) -> None:
    found = thin_checks(tmp_path, written % 'thin_check_options="-q"')
    assert [text for _, text in found] == ['thin_check_options = "-q"']


def test_the_local_file_comes_before_the_other(tmp_path: Path) -> None:
    first, second = (f"thin_check_options = [ {word} ]" for word in ("'-q'", "'--clear'"))
    assert thin_checks(tmp_path, first, second) == [("/etc/lvm/lvmlocal.conf:1", second)]


def test_options_without_an_end_prove_nothing(tmp_path: Path) -> None:
    etc = put(tmp_path / "etc", lvm__lvm_dot_conf="thin_check_options = [\n'-q'\n")
    assert "thin_check_options" in str(asked("lvm", etc=etc).thin_check_options.error)


def test_without_lvm_nothing_is_told(tmp_path: Path) -> None:
    assert asked("lvm", etc=tmp_path).thin_check_options.value == ()


def test_a_file_that_cannot_be_searched_proves_nothing(tmp_path: Path) -> None:
    etc = put(tmp_path / "etc", lvm__lvm_dot_conf="")
    boot = put(tmp_path / "boot", grub__grub_dot_cfg="")
    tool(tmp_path, "grep", "echo 'grep: Permission denied' >&2; exit 2")
    facts = asked("lvm", "menus", tools=tmp_path, boot=boot, etc=etc)
    assert "Permission denied" in str(facts.thin_check_options.error)
    assert "Permission denied" in str(facts.boot_menu_timeouts.error)


def test_keys_of_datasets(tmp_path: Path) -> None:
    key = tmp_path / "key"
    key.touch()
    module = tmp_path / "sys"
    (module / "module/zfs").mkdir(parents=True)
    told = f"none\ttank\n-\ttank/x\nprompt\ttank/my vault\nfile://{key}\ttank/a\nfile:///no\tb"
    tool(tmp_path, "zfs", f"printf '{told}\\n'")
    assert asked("datasets", tools=tmp_path, sys=module).encrypted_datasets.value == (
        EncryptedDataset(name="tank/my vault", key="prompt", key_exists=False),
        EncryptedDataset(name="tank/a", key=f"file://{key}", key_exists=True),
        EncryptedDataset(name="b", key="file:///no", key_exists=False),
    )
    hexadecimal = "case $* in *keyformat*) echo hex ;; *) printf 'prompt\\ttank/b\\n' ;; esac"
    tool(tmp_path, "zfs", hexadecimal)
    (found,) = asked("datasets", tools=tmp_path, sys=module).encrypted_datasets.value or ()
    assert (found.key, found.uses_passphrase) == ("prompt", False)
    tool(tmp_path, "zfs", "echo 'internal error' >&2; exit 1")
    assert "internal error" in str(
        asked("datasets", tools=tmp_path, sys=module).encrypted_datasets.error
    )


def test_without_the_module_zfs_is_not_asked(tmp_path: Path) -> None:
    tool(tmp_path, "zfs", f"touch {tmp_path}/asked")
    assert asked("datasets", tools=tmp_path, sys=tmp_path).encrypted_datasets.value == ()
    assert not (tmp_path / "asked").exists()


@pytest.mark.parametrize(("theirs", "said"), [("one", "same"), ("two", "differs"), (None, None)])
def test_how_the_clusters_file_compares(tmp_path: Path, theirs: str | None, said: str) -> None:
    put(tmp_path, corosync__corosync_dot_conf="one")
    (tmp_path / "pve").mkdir()
    if theirs is not None:
        put(tmp_path, pve__corosync_dot_conf=theirs)
    assert asked("cluster_file", etc=tmp_path).corosync_config_match.value == said


def test_corosync_without_proxmox_has_no_other_file_beside_its_own(tmp_path: Path) -> None:
    """As a third vote that is no node has it."""
    put(tmp_path, corosync__corosync_dot_conf="one")
    assert asked("cluster_file", etc=tmp_path).corosync_config_match.value == "alone"


@pytest.mark.parametrize(
    ("cluster", "said"),
    [({"pve__corosync_dot_conf": "one"}, "differs"), ({"pve__storage_dot_cfg": ""}, None)],
    ids=["lost", "not mounted"],
)
def test_a_node_that_lost_its_own_file(
    tmp_path: Path, cluster: dict[str, str], said: str | None
) -> None:
    """It is no node without a cluster: it would start corosync with nothing."""
    put(tmp_path, corosync__uidgid="", **cluster)
    assert asked("cluster_file", etc=tmp_path).corosync_config_match.value == said


def test_a_node_that_stands_alone_has_no_file(tmp_path: Path) -> None:
    put(tmp_path, corosync__uidgid="", pve__storage_dot_cfg="")
    (tmp_path / "pve" / "local").symlink_to("nodes/a1")
    assert asked("cluster_file", etc=tmp_path).corosync_config_match.value == "none"


def test_a_host_without_corosync_is_in_no_cluster(tmp_path: Path) -> None:
    assert asked("cluster_file", etc=tmp_path).corosync_config_match.value == "none"


def test_exports_of_all_files(tmp_path: Path) -> None:
    etc = put(
        tmp_path / "etc",
        exports='# /no\n/a 192.0.2.0/24(rw)\n"/b c" \\\n  *(ro)\n/d\\040e *\n\n',
        exports_dot_d__x_dot_exports="/f *(ro)\n",
        exports_dot_d__x_dot_txt="/g *(ro)\n",
    )
    var = put(tmp_path / "var", lib__nfs__etab="/a\t192.0.2.0/24(rw)\n/a\t*(ro)\n/h\\040i\t*(ro)\n")
    facts = asked("files", "export_links", etc=etc, var=var)
    assert facts.nfs_exports.value == NfsExports(
        now=("/a", "/h i"), written=("/a", "/b c", "/d e", "/f")
    )


def test_exports_are_compared_as_exportfs_resolves_them(tmp_path: Path) -> None:
    """Not as they are written: there ``/export/media`` may be a link to where the disk is."""
    (tmp_path / "tank" / "my media").mkdir(parents=True)
    (tmp_path / "a link").symlink_to(tmp_path / "tank" / "my media")
    real, link = (str(tmp_path / name) for name in ("tank/my media", "a link"))
    escaped, table = (path.replace(" ", "\\040") for path in (link, f"{real}\t*(ro)\n"))
    for written in (f'"{link}" *(ro)\n', f"{escaped}\t*(ro)", f"{escaped} \\\n  *(ro)\n"):
        etc = put(tmp_path / "etc", exports=written)
        var = put(tmp_path / "var", lib__nfs__etab=table)
        facts = asked("files", "export_links", etc=etc, var=var)
        assert facts.nfs_exports.value == NfsExports(now=(real,), written=(real,))
        assert asked("files", etc=etc, var=var).nfs_exports.error == "not asked"


def test_arrays_as_the_kernel_lists_them() -> None:
    lines = (
        "Personalities : [raid1] [raid0]",
        "md127 : inactive sdb1[0](S)",
        "      1024 blocks super 1.2",
        "md1 : active (auto-read-only) raid0 sdc1[0]",
        "      1024 blocks",
        "md0 : active raid1 sda1[0](F) sdb2[1]",
        "      1024 blocks [2/1] [_U]",
        "unused devices: <none>",
    )
    assert read_arrays(lines) == (
        RaidArray(name="md127", state="inactive", failed=False),
        RaidArray(name="md1", state="active", failed=False, level="raid0"),
        RaidArray(name="md0", state="active", failed=True, disks=2, present=1, level="raid1"),
    )


def test_uuids_of_declared_arrays() -> None:
    rows = ((1, "MAILADDR root"), (2, "ARRAY /dev/md/0  metadata=1.2 UUID=AB:cd name=x:0"))
    assert read_declared_arrays({"/etc/mdadm.conf": rows}) == ("ab:cd",)


def test_raid_volumes_of_lvm(tmp_path: Path) -> None:
    sys = tmp_path / "sys"
    (sys / "module/dm_raid").mkdir(parents=True)
    rows = (
        "vg-my--data: 0 8192 raid raid1 2 AD 8192/8192 idle 0 0 -",
        "vg-new: 0 8192 raid raid5_ls 3 Aaa 12/8192 resync 0 0 -",
    )
    tool(tmp_path, "dmsetup", f"printf '%s\\n' '{rows[0]}' '{rows[1]}'")
    assert asked("pools", tools=tmp_path, sys=sys).storage_pools.value == (
        MultiDiskPool(kind="lvm", name="vg-my--data", health="DEGRADED"),
        MultiDiskPool(kind="lvm", name="vg-new", health="ONLINE"),
    )
    tool(tmp_path, "dmsetup", "echo 'Permission denied' >&2; exit 1")
    assert "Permission denied" in str(asked("pools", tools=tmp_path, sys=sys).storage_pools.error)


def test_pools_of_zfs_and_btrfs(tmp_path: Path) -> None:
    sys = tmp_path / "sys"
    (sys / "module/zfs").mkdir(parents=True)
    tool(tmp_path, "zpool", "printf 'ONLINE\\ttank\\nDEGRADED\\tmy pool\\n'")
    for number, missing in (("1", ("0", "0")), ("2", ("0", "1")), ("3", ())):
        disks = sys / f"fs/btrfs/{number}-a-b-c-d/devinfo"
        disks.mkdir(parents=True)
        for disk, value in enumerate(missing):
            (disks / str(disk)).mkdir()
            (disks / str(disk) / "missing").write_text(f"{value}\n")
    (sys / "fs/btrfs/features").mkdir()
    assert asked("pools", tools=tmp_path, sys=sys).storage_pools.value == (
        MultiDiskPool(kind="zfs", name="tank", health="ONLINE"),
        MultiDiskPool(kind="zfs", name="my pool", health="DEGRADED"),
        MultiDiskPool(kind="btrfs", name="1-a-b-c-d", health="ONLINE"),
        MultiDiskPool(kind="btrfs", name="2-a-b-c-d", health="DEGRADED"),
        MultiDiskPool(kind="btrfs", name="3-a-b-c-d", health="UNKNOWN"),
    )
    tool(tmp_path, "zpool", "echo 'internal error' >&2; exit 1")
    assert "internal error" in str(asked("pools", tools=tmp_path, sys=sys).storage_pools.error)
    assert asked("pools", tools=tmp_path, sys=tmp_path).storage_pools.value == ()


def test_a_backup_without_its_key_waits_for_nobody(tmp_path: Path) -> None:
    module = tmp_path / "sys"
    (module / "module/zfs").mkdir(parents=True)
    received = (
        "case $* in *keystatus*) echo unavailable ;; *keyformat*) echo passphrase ;; "
        "*canmount*) ;; *) printf 'prompt\\ttank/backup/pc\\n' ;; esac"
    )
    tool(tmp_path, "zfs", received)
    assert asked("datasets", tools=tmp_path, sys=module).encrypted_datasets.value == ()
    tool(tmp_path, "zfs", received.replace("unavailable", "available"))
    (found,) = asked("datasets", tools=tmp_path, sys=module).encrypted_datasets.value or ()
    assert found.name == "tank/backup/pc"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("mounted", "early"),
    [
        ("{0}/dm-1 / ext4 rw 0 0", {"root_crypt"}),
        ("{0}/md0p1 / ext4 rw 0 0", {"left", "right"}),
        ("{0}/dm-1 /usr xfs rw 0 0", {"root_crypt"}),
        ("{0}/dm-4 / btrfs rw 0 0", {"left", "right"}),
        ("{0}/dm-1 /srv/data ext4 rw 0 0", set()),
        ("rpool/ROOT / zfs rw 0 0", {"right"}),
    ],
)
def test_what_the_root_is_built_on_is_opened_early(
    tmp_path: Path, mounted: str, early: set[str]
) -> None:
    """LVM on an encrypted disk, and an array or btrfs on two of them."""
    real = tmp_path / "sys/devices"
    for name, called, slaves in (
        *(("dm-0", "root_crypt", ()), ("dm-1", "pve-root", ("dm-0",))),
        *(("dm-4", "left", ()), ("dm-5", "right", ()), ("md0", "", ("dm-4", "dm-5"))),
    ):
        (real / name / "slaves").mkdir(parents=True)
        for slave in slaves:
            (real / name / "slaves" / slave).symlink_to(real / slave)
        if called:
            (real / name / "dm").mkdir()
            (real / name / "dm/name").write_text(f"{called}\n")
    (real / "md0/md0p1").mkdir()
    classes, pool = tmp_path / "sys/class/block", tmp_path / "sys/fs/btrfs/0a/devices"
    classes.mkdir(parents=True)
    pool.mkdir(parents=True)
    for path in (*real.iterdir(), real / "md0/md0p1"):
        (classes / path.name).symlink_to(path)
    for name in ("dm-4", "dm-5"):
        (pool / name).symlink_to(real / name)
    lines = "".join(f"{name} UUID=1 none luks\n" for name in ("root_crypt", "left", "right"))
    put(tmp_path / "etc", crypttab=lines)
    devices = put(tmp_path / "dev", null="")
    for path in classes.iterdir():
        (devices / path.name).touch()
    (tmp_path / "proc/self").mkdir(parents=True)
    (tmp_path / "proc/self/mounts").write_text(f"{mounted.format(devices)}\n")
    (tmp_path / "proc/swaps").write_text("Filename Type Size Used Priority\n")
    tool(tmp_path, "zpool", f"printf 'rpool\\t1G\\n\\t{devices}/dm-5\\t1G\\n'")
    places = {name: tmp_path / name for name in ("proc", "sys", "etc", "dev")}
    entries = asked("files", "crypt_keys", tools=tmp_path, **places).crypttab.value or ()
    assert {entry.name for entry in entries if entry.early} == early
