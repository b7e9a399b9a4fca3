"""Work and damage: the scripts in a real shell, and what the tools print, taken apart."""

import fcntl
import re
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.sections import ScriptSection, ScriptSectionOutput, run, run_section
from blackstart.errors import Unreachable
from blackstart.model.snapshots.precondition_facts import JobInterruptionEffect
from blackstart.observe.collect.maintenance import (
    ABSENT,
    STORAGE,
    WORK,
    collect_lasting_work,
    collect_running_maintenance,
    collect_storage_health,
    parse_running_maintenance,
    parse_storage_health,
)
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner, tool
from tests.support.sites.site_loader import Runner

NOTHING = {"arrays": (), "pools": (), **dict.fromkeys(("lvm", "zfs", "btrfs"), (ABSENT,))}
IDLE = {**NOTHING, "programs": (), "packages": (), "snaps": (), "inhibitors": ()}
NO_WAIT = SimpleNamespace(sleep=lambda _: None)
MD_SOUND = """\
Personalities : [raid1] [raid6]
md0 : active raid1 sdb1[1] sda1[0]
      976630464 blocks super 1.2 [2/2] [UU]
      bitmap: 0/8 pages [0KB], 65536KB chunk

unused devices: <none>"""
MD_ILL = """\
Personalities : [raid1]
md0 : active raid1 sdb1[1](F) sda1[0]
      976630464 blocks super 1.2 [2/1] [U_]
md1 : inactive sdc1[0](S)
      976630464 blocks super 1.2
md2 : active raid5 sdd1[3] sde1[1] sdf1[0]
      1953260928 blocks level 5, 512k chunk, algorithm 2 [3/3] [UUU]
      [=>...................]  check =  5.1% (50000000/976630464) finish=90.0min speed=171000K/sec
unused devices: <none>"""
ZFS_SCRUB = """\
  pool: tank
 state: ONLINE
  scan: scrub in progress since Sun Nov  8 00:24:01 2026
config:
errors: No known data errors

  pool: fast
 state: ONLINE
  scan: scrub repaired 0B in 00:10:00 with 0 errors on Sun Nov  8 00:34:02 2026"""
ZFS_ILL = """\
  pool: tank
 state: DEGRADED
status: One or more devices could not be used because the label is missing or invalid.
errors: No known data errors"""


def lines(text: str) -> tuple[str, ...]:
    return tuple(text.splitlines())


def describe_work(output: dict) -> tuple[str, ...]:
    return tuple(work.text for work in parse_running_maintenance(output))


class TestWork:
    """What is under way, from what the tools print."""

    def test_nothing(self) -> None:
        assert describe_work(IDLE) == ()
        assert describe_work({**IDLE, "arrays": lines(MD_SOUND)}) == ()

    @pytest.mark.parametrize("kind", ["check", "resync", "recovery", "reshape"])
    def test_an_array_at_work(self, kind: str) -> None:
        text = MD_ILL.replace("check", kind)
        assert describe_work({**IDLE, "arrays": lines(text)}) == (f"{kind} of md2",)

    @pytest.mark.parametrize("kind", ["scrub", "resilver"])
    def test_a_pool_at_work(self, kind: str) -> None:
        text = ZFS_SCRUB.replace("scrub in", f"{kind} in")
        assert describe_work({**IDLE, "zfs": lines(text)}) == (f"{kind} of pool tank",)

    @pytest.mark.parametrize("kind", ["recover", "resync", "check", "repair", "reshape"])
    def test_a_volume_of_lvm_at_work(self, kind: str) -> None:
        told = (
            f"vg-my--data: 0 8192 raid raid1 2 aA 128/8192 {kind} 0 0 -",
            "vg-idle: 0 8192 raid raid5_ls 3 AAA 8192/8192 idle 0 0 -",
        )
        assert describe_work({**IDLE, "lvm": told}) == (f"{kind} of vg-my--data",)

    def test_btrfs_at_work(self) -> None:
        running = "UUID: 1\nScrub started:    Sun\nStatus:           running"
        assert describe_work({**IDLE, "btrfs": lines(running)}) == ("scrub of btrfs",)
        assert describe_work({**IDLE, "btrfs": lines(running.replace("running", "finished"))}) == ()

    def test_programs_and_locks(self) -> None:
        told = {**IDLE, "programs": ("restic", "restic"), "packages": ("/var/lib/dpkg/lock",)}
        assert describe_work(told) == (
            "restic is running",
            "/var/lib/dpkg/lock is locked",
        )


def test_a_program_that_runs_for_a_moment_is_no_lasting_work() -> None:
    host = dict.fromkeys(IDLE, ScriptSectionOutput()) | {"programs": ScriptSectionOutput(("zfs",))}
    clock = SimpleNamespace(sleep=lambda _: host.update(programs=ScriptSectionOutput()))
    assert collect_lasting_work(Runner({"nas": host}), "nas", clock).value == ()


class TestDamage:
    """What is damaged, and that absence is told as such."""

    def test_nothing_there(self) -> None:
        health = parse_storage_health(NOTHING)
        assert health.damage == ()
        assert health.seen == ("no md", "no lvm", "no zfs", "no btrfs")

    def test_sound(self) -> None:
        told = {
            "arrays": lines(MD_SOUND),
            "pools": ("lvm ONLINE vg-data", "btrfs UNKNOWN 1-a-b-c-d"),
            "zfs": ("all pools are healthy",),
            "btrfs": ("[/dev/sda].write_io_errs    0",),
        }
        health = parse_storage_health(told)
        assert health.damage == ()
        assert health.seen[0] == "md checked"

    def test_what_a_controllers_firmware_keeps_around_its_arrays_is_no_damage(self) -> None:
        text = MD_SOUND.replace(
            "unused", "md127 : inactive sda[0](S)\n      10402 blocks super external:imsm\nunused"
        )
        assert parse_storage_health({**NOTHING, "arrays": lines(text)}).damage == ()

    def test_arrays(self) -> None:
        assert parse_storage_health({**NOTHING, "arrays": lines(MD_ILL)}).damage == (
            "md0 has a failed disk",
            "md0 has 1 of 2 disks",
            "md1 is inactive",
        )

    @pytest.mark.parametrize(
        ("is_synology", "bays", "system", "data", "damage"),
        [
            (True, 4, "sata1p1[0] sata2p1[1]", "sata1p5[0] sata2p5[1]", ()),
            (True, 4, "sda1[0] sdb1[1]", "nvme0n1p1[0] sdga5[1]", ()),
            (True, 12, "sda1[0] sdb1[1]", "sda5[0] sdb5[1]", ()),
            (True, 4, "sata1p1[0]", "sata1p5[0] sata2p5[1]", ("md0 has 1 of 2 disks",)),
            (True, 4, "sda1[0]", "sda5[0]", ("md2 has 1 of 2 disks",)),
            (False, 4, "sda1[0] sdb1[1]", "sda5[0] sdb5[1]", ("md0 has 2 of 4 disks",)),
        ],
    )
    def test_empty_bays_of_a_synology_are_no_damage(
        self, tmp_path: Path, *, is_synology: bool, bays: int, system: str, data: str, damage: tuple
    ) -> None:
        (tmp_path / "mdstat").write_text(
            "Personalities : [raid1]\n"
            f"md2 : active raid1 {data}\n  3896285824 blocks super 1.2 [2/{len(data.split())}]\n"
            f"md0 : active raid1 {system}\n  2490176 blocks [{bays}/{len(system.split())}]\n"
        )
        if is_synology:
            (tmp_path / "synoinfo.conf").touch()
        section = moved(STORAGE, "arrays", ("/proc", tmp_path), ("/etc", tmp_path))
        arrays = run(LocalRunner(), "here", [section], timeout_s=30)["arrays"].lines
        assert parse_storage_health({**NOTHING, "arrays": arrays}).damage == damage

    @pytest.mark.parametrize("letters", ["AD", "A-", "DA"])
    def test_volumes_of_lvm(self, letters: str, tmp_path: Path) -> None:
        (tmp_path / "module/dm_raid").mkdir(parents=True)
        row = f"vg-data: 0 8192 raid raid1 2 {letters} 8192/8192 idle 0 0 -"
        tool(tmp_path, "dmsetup", f"echo {row}")
        damage = parse_storage_health({**NOTHING, "pools": pools_below(tmp_path)}).damage
        assert damage == ("volume vg-data has lost a disk",)

    def test_a_btrfs_that_lacks_a_disk_and_has_counted_no_error(self, tmp_path: Path) -> None:
        disk = tmp_path / "fs/btrfs/1-a-b-c-d/devinfo/2"
        disk.mkdir(parents=True)
        (disk / "missing").write_text("1\n")
        answers = {"pools": pools_below(tmp_path), "btrfs": ("[devid:2].write_io_errs    0",)}
        assert parse_storage_health(NOTHING | answers).damage == (
            "btrfs 1-a-b-c-d has lost a disk",
        )

    @pytest.mark.parametrize(("slots", "damage"), [(32, ()), (3, ("md9 has 2 of 3 disks",))])
    def test_a_mirror_over_every_bay_of_a_nas_is_never_full(
        self, slots: int, damage: tuple[str, ...]
    ) -> None:
        text = MD_SOUND.replace("md0", "md9").replace("[2/2]", f"[{slots}/2]")
        assert parse_storage_health({**NOTHING, "arrays": lines(text)}).damage == damage

    def test_an_unreadable_list_of_arrays_is_not_a_sound_one(self) -> None:
        with pytest.raises(ValueError, match="something else"):
            parse_storage_health({**NOTHING, "arrays": ("something else",)})

    def test_a_degraded_pool_is_named_once(self) -> None:
        answers = {"pools": ("zfs DEGRADED tank",), "zfs": lines(ZFS_ILL)}
        assert parse_storage_health(NOTHING | answers).damage == ("pool tank is DEGRADED",)

    def test_pools(self) -> None:
        assert parse_storage_health({**NOTHING, "zfs": lines(ZFS_ILL)}).damage == (
            "pool tank is DEGRADED",
        )
        odd = parse_storage_health({**NOTHING, "zfs": ("something else",)})
        assert odd.damage == ("zpool reports: something else",)

    def test_btrfs(self) -> None:
        told = ("[/dev/sda].write_io_errs    0", "[/dev/sdb].corruption_errs  7")
        damage = parse_storage_health({**NOTHING, "btrfs": told}).damage
        assert damage == ("/dev/sdb has 7 corruption_errs",)


def moved(
    sections: tuple[ScriptSection, ...], name: str, *moves: tuple[str, Path]
) -> ScriptSection:
    """One section that looks below a directory of the test."""
    (section,) = [item for item in sections if item.name == name]
    for old, new in moves:
        assert old in section.line
        section = replace(section, line=section.line.replace(old, str(new)))
    return section


def pools_below(directory: Path) -> tuple[str, ...]:
    """The pools of a host whose /sys and programs are in this directory."""
    section = moved(STORAGE, "pools", ("/sys", directory))
    return run_section(LocalRunner(directory), "here", section, timeout_s=30)


@contextmanager
def locked(path: Path) -> Iterator[None]:
    """Held as dpkg holds it: fcntl(2), by another process of this machine."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        yield


class TestScripts:
    """The sections in a real shell."""

    def asked(
        self, section: ScriptSection, tools: Path | None = None
    ) -> tuple[tuple[str, ...], str]:
        answer = run(LocalRunner(tools), "here", [section], timeout_s=30)[section.name]
        return answer.lines, answer.error or ""

    def test_this_machine_answers(self) -> None:
        runner = LocalRunner()
        assert collect_running_maintenance(runner, "here").error is None
        health = collect_storage_health(runner, "here")
        assert health.error is None
        assert health.value is not None
        assert len(health.value.seen) == 4

    def test_a_held_lock_of_the_package_manager_is_seen(self, tmp_path: Path) -> None:
        lock = tmp_path / "dpkg" / "lock"
        section = moved(WORK, "packages", ("/var/lib/dpkg", lock.parent))
        with locked(lock):
            assert self.asked(section) == ((str(lock),), "")
        assert self.asked(section) == ((), "")

    def test_programs_are_seen_and_daemons_are_not(self, tmp_path: Path) -> None:
        for number, name, words in (
            (1, "restic", "restic\0backup"),
            (2, "rsync", "rsync\0--daemon\0--no-detach"),
            (3, "bash", "bash"),
            (4, "rsync", "rsync\0-a\0/a\0/b"),
            (5, "rclone", "/usr/bin/rclone\0mount\0remote:\0/mnt"),
            (6, "rclone", "rclone\0copy\0/a\0remote:"),
            (7, "kopia", "kopia\0server\0start"),
            (8, "borg", "borg\0serve"),
            (9, "btrfs", ""),
        ):
            process = tmp_path / str(number)
            process.mkdir()
            (process / "comm").write_text(f"{name}\n")
            (process / "cmdline").write_text(words)
        section = moved(WORK, "programs", ("/proc", tmp_path))
        assert self.asked(section) == (("restic", "rsync", "rclone", "borg"), "")

    def busy_programs(self, proc: Path, *commands: str) -> tuple[str, ...]:
        """Run the section on processes of which each is the child of the previous one."""
        for pid, command in enumerate(commands, 7):
            name = Path(command.split()[0]).name[:15]
            (proc / str(pid)).mkdir()
            (proc / f"{pid}/comm").write_text(f"{name}\n")
            (proc / f"{pid}/stat").write_text(f"{pid} ({name}) S {pid - 1} 1 1\n")
            (proc / f"{pid}/cmdline").write_text(f"{command} ".replace(" ", "\0"))
        programs, error = self.asked(moved(WORK, "programs", ("/proc", proc)))
        assert not error
        return programs

    @pytest.mark.parametrize(
        "command",
        [
            "rclone sync /srv remote:srv",
            "rclone move /srv remote:srv",
            "rclone --config /etc/rclone.conf sync mount remote:",
            "kopia snapshot create /srv",
            "kopia maintenance run",
            "/usr/bin/proxmox-backup-client backup root.pxar:/",
            "restic backup --tag mount /srv",
            "rsync --server --daemon .",
            "rsync -a /srv/mount /srv/--daemon",
            "pg_dump wiki",
        ],
    )
    def test_running_backup_makes_a_host_busy(self, tmp_path: Path, command: str) -> None:
        assert self.busy_programs(tmp_path, command) == (Path(command.split(maxsplit=1)[0]).name,)

    @pytest.mark.parametrize(
        "command",
        [
            "rclone mount remote: /mnt",
            "rclone --config /etc/rclone.conf mount remote: backup",
            "rclone serve webdav /srv",
            "rclone rcd",
            "kopia --log-level info server start",
            "restic -r /srv/repository mount /mnt",
            "proxmox-backup-client mount host/a root.pxar /mnt",
            "/usr/lib/x86_64-linux-gnu/proxmox-backup/proxmox-backup-proxy",
            "rsync --daemon --no-detach",
        ],
    )
    def test_idle_server_or_mount_does_not_make_a_host_busy(
        self, tmp_path: Path, command: str
    ) -> None:
        assert self.busy_programs(tmp_path, command) == ()

    def test_transfer_of_an_rsync_daemon_makes_a_host_busy(self, tmp_path: Path) -> None:
        assert self.busy_programs(tmp_path, "rsync --daemon", "rsync --daemon") == ("rsync",)

    def test_unfinished_snap_refresh_makes_a_host_busy(self, tmp_path: Path) -> None:
        at = "2026-06-15T10:00:00Z"
        changes = (
            "ID   Status  Spawn                 Ready                 Summary\n"
            f'7    Done    {at}  {at}  Install "lxd" snap\n'
            f'8    Wait    {at}  -                     Refresh "pc-kernel" snap\n'
            f"9    Doing   {at}  -                     Initialize device\n"
            f'10   Doing   {at}  -                     Auto-refresh snap "maas"'
        )
        tool(tmp_path, "systemctl", "exit 0")
        tool(tmp_path, "snap", f"echo '{changes}'")
        output, _ = self.asked(moved(WORK, "snaps"), tmp_path)
        assert describe_work({**IDLE, "snaps": output}) == (
            'snapd is busy: Auto-refresh snap "maas"',
        )

    @pytest.mark.parametrize(
        ("systemctl", "message", "is_unknown"),
        [(0, "no changes found", False), (0, "cannot connect", True), (3, "cannot connect", False)],
    )
    def test_snap_changes_are_unknown_only_if_a_running_snapd_fails(
        self, tmp_path: Path, systemctl: int, message: str, is_unknown: bool
    ) -> None:
        tool(tmp_path, "systemctl", f"exit {systemctl}")
        tool(tmp_path, "snap", f"echo error: {message} >&2; exit 1")
        assert bool(self.asked(moved(WORK, "snaps"), tmp_path)[1]) is is_unknown

    @pytest.mark.parametrize(
        ("operations", "mode", "blocks"),
        [
            ("shutdown:sleep:idle", "block", True),
            ("shutdown", "block-weak", True),
            ("shutdown", "delay", False),
            ("sleep:handle-power-key", "block", False),
        ],
    )
    def test_only_an_inhibitor_that_blocks_a_shutdown_is_work(
        self, tmp_path: Path, operations: str, mode: str, blocks: bool
    ) -> None:
        (tmp_path / "reply").write_text(
            'a(ssssuu) 2 "sleep" "NetworkManager" "shutdown of networks" "delay" 0 5 '
            rf'"{operations}" "backup" "of \"B\303\274ro\"" "{mode}" 0 77'
        )
        tool(tmp_path, "systemctl", "exit 0")
        tool(tmp_path, "busctl", f"cat {tmp_path}/reply")
        section = moved(WORK, "inhibitors", ("/run/systemd/inhibit", tmp_path))
        output, _ = self.asked(section, tmp_path)
        expected = ('backup (pid 77) blocks a shutdown: of "Büro"',) if blocks else ()
        assert describe_work({**IDLE, "inhibitors": output}) == expected

    def test_a_real_process_is_seen(self, tmp_path: Path) -> None:
        program = tmp_path / "restic"
        program.write_bytes(Path("/bin/sleep").read_bytes())
        program.chmod(0o755)
        with subprocess.Popen([program, "60"]) as process:
            try:
                seen = collect_running_maintenance(LocalRunner(), "here")
            finally:
                process.kill()
        assert seen.value is not None
        assert "restic is running" in [work.text for work in seen.value]

    def test_peers_name_the_program_behind_a_connection(self, tmp_path: Path) -> None:
        program = tmp_path / "restic"
        program.write_bytes(Path("/bin/sleep").read_bytes())
        program.chmod(0o755)
        with (
            socket.create_server(("127.0.0.7", 0)) as server,
            socket.create_connection(server.getsockname()) as client,
            subprocess.Popen([program, "60"], stdin=client) as process,
        ):
            try:
                client.close()
                seen = collect_lasting_work(LocalRunner(), "here", NO_WAIT)
            finally:
                process.kill()
        (work,) = (work for work in seen.value or () if work.name == "restic")
        assert "127.0.0.7" in work.peers or not shutil.which("ss")

    def test_a_module_without_its_tool_is_unknown(self, tmp_path: Path) -> None:
        (tmp_path / "zfs").mkdir()
        section = moved(STORAGE, "zfs", ("/sys/module", tmp_path), ("zpool", Path("no-zpool")))
        assert "not found" in self.asked(section)[1]

    def test_a_pool_is_asked_for(self, tmp_path: Path) -> None:
        (tmp_path / "zfs").mkdir()
        tool(tmp_path, "zpool", '[ "$2" = -x ] && echo "all pools are healthy"')
        section = moved(STORAGE, "zfs", ("/sys/module", tmp_path))
        assert self.asked(section, tmp_path) == (("all pools are healthy",), "")

    @pytest.mark.parametrize(("sections", "verb"), [(WORK, "scrub"), (STORAGE, "device")])
    def test_each_btrfs_is_asked_once(
        self, tmp_path: Path, sections: tuple[ScriptSection, ...], verb: str
    ) -> None:
        tool(tmp_path, "btrfs", 'echo "asked $1 $3"')
        table = tmp_path / "mounts"
        table.write_text(
            "/dev/sda /srv btrfs rw 0 0\n/dev/sda /home btrfs rw 0 0\n/dev/sdb / ext4 rw 0 0\n"
        )
        section = moved(sections, "btrfs", ("/proc/self/mounts", table))
        assert self.asked(section, tmp_path) == ((f"asked {verb} /srv",), "")
        table.write_text("/dev/sdb / ext4 rw 0 0\n")
        assert self.asked(section, tmp_path) == ((ABSENT,), "")

    def test_a_tool_that_fails_is_unknown(self, tmp_path: Path) -> None:
        tool(tmp_path, "btrfs", "echo no permission >&2; exit 1")
        table = tmp_path / "mounts"
        table.write_text("/dev/sda /srv btrfs rw 0 0\n")
        section = moved(STORAGE, "btrfs", ("/proc/self/mounts", table))
        assert self.asked(section, tmp_path) == ((), "exit 1: no permission")

    def test_a_host_that_does_not_answer(self) -> None:
        def refuse(_: str) -> CommandResult:
            raise Unreachable("a1: no route to host")

        runner = ScriptedRunner({"a1": refuse})
        assert collect_running_maintenance(runner, "a1").error == "a1: no route to host"
        assert collect_storage_health(runner, "a1").error == "a1: no route to host"

    def test_half_an_answer_is_none(self) -> None:
        runner = ScriptedRunner({"a1": lambda _: CommandResult(0, "", "")})
        assert "arrays: the script timed out or ended before it reached this command" in str(
            collect_running_maintenance(runner, "a1").error
        )


def work_with_rpm_lock(root, program, database="var/lib/rpm", mode="WRITE"):
    """Run the scripts on a host on which a program has locked the RPM database."""
    lock = root / database / ".rpm.lock"
    for directory in (lock.parent, root / "proc/7"):
        directory.mkdir(parents=True, exist_ok=True)
    lock.touch()
    (root / "proc/7/comm").write_text(f"{program}\n")
    (root / "proc/7/cmdline").write_text(f"{program}\0")
    held = f"1: POSIX  ADVISORY  {mode} 7 fd:00:{lock.stat().st_ino} 0 EOF\n"
    (root / "proc/locks").write_text(held)
    lines = dict(IDLE)
    for section in WORK:
        if section.name in ("programs", "packages"):
            moved = replace(section, line=re.sub(r"/(proc|usr|var)/", rf"{root}/\1/", section.line))
            lines[section.name] = run_section(LocalRunner(), "here", moved, timeout_s=60)
    return [(work.name, work.kind) for work in parse_running_maintenance(lines)]


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize("database", ["var/lib/rpm", "usr/lib/sysimage/rpm"])
@pytest.mark.parametrize("program", ["dnf", "dnf-automatic", "packagekitd", "rpm"])
def test_rpm_transaction_makes_a_host_busy(tmp_path, program, database):
    assert ("rpm", JobInterruptionEffect.LOCAL) in work_with_rpm_lock(tmp_path, program, database)


def test_rpm_query_is_no_work(tmp_path):
    assert work_with_rpm_lock(tmp_path, "rpm", mode="READ") == []


def test_linked_rpm_database_is_reported_once(tmp_path):
    (tmp_path / "var/lib").mkdir(parents=True)
    (tmp_path / "var/lib/rpm").symlink_to("../../usr/lib/sysimage/rpm")
    assert len(work_with_rpm_lock(tmp_path, "rpm", "usr/lib/sysimage/rpm")) == 1
