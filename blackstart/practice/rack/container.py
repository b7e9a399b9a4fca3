"""One machine as a systemd container, which runs at native speed on this computer's kernel."""

import asyncio
import contextlib
import os
import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from blackstart.pace import paced
from blackstart.practice.rack import network
from blackstart.practice.rack.command import SYSTEM_PATH, run
from blackstart.practice.rack.directories import RUNTIME
from blackstart.practice.rack.errors import RackError, RackMachineError
from blackstart.practice.rack.qemu_command import QemuBootFiles
from blackstart.practice.rack.seed.volumes import disk_volume
from blackstart.practice.rack.topology import RackGuest, RackMachine

SCRIPT = Path(__file__).with_name("container.sh")
PROCESS = Path("/proc/self")
CGROUP_LINK = RUNTIME / "container.cgroup"
DISK_LINK = RUNTIME / "container.disk"
"""These links are made before what they point to is used, so that ``rack down`` can clean up."""
START_TIMEOUT_S = paced(60.0)
RELEASE_TIMEOUT_S = 120.0
POLL_S = 0.05


def find_own_cgroup() -> Path:
    """Return this process's directory in the cgroup v2 hierarchy, wherever that is mounted.

    Raises ``RackMachineError`` if only cgroup v1 is mounted.
    """
    memberships = (PROCESS / "cgroup").read_text().splitlines()
    groups = [Path(line.removeprefix("0::")) for line in memberships if line.startswith("0::")]
    for line in (PROCESS / "mountinfo").read_text(errors="replace").splitlines():
        mount, _, file_system = line.partition(" - ")
        root, mount_point = mount.split()[3:5]
        if file_system.startswith("cgroup2 ") and groups and groups[0].is_relative_to(root):
            return Path(mount_point, groups[0].relative_to(root))
    raise RackMachineError("cgroup v2 is not mounted")


def cpu_seconds() -> float:
    """Return the CPU time that the container has used, which is zero before it starts."""
    try:
        lines = (CGROUP_LINK / "cpu.stat").read_text().splitlines()
    except FileNotFoundError:
        return 0.0
    return int(dict(line.split() for line in lines)["usage_usec"]) / 1e6


def release() -> None:
    """Remove the cgroups of a killed container, and wait until its loop devices are detached.

    Raises ``RackError`` if the kernel has not released them after two minutes.
    """
    deadline = time.monotonic() + RELEASE_TIMEOUT_S
    while resource := _remove_cgroups() or _find_loop_device():
        if time.monotonic() > deadline:
            raise RackError(f"the container still uses {resource}", "run this command again")
        time.sleep(POLL_S)
    CGROUP_LINK.unlink(missing_ok=True)
    DISK_LINK.unlink(missing_ok=True)


def _remove_cgroups() -> str:
    """Remove the container's empty cgroups, and return the path of the top one if it remains."""
    if CGROUP_LINK.exists():
        for directory, _, _ in os.walk(CGROUP_LINK.readlink(), topdown=False):
            with contextlib.suppress(OSError):
                Path(directory).rmdir()
    return str(CGROUP_LINK.readlink()) if CGROUP_LINK.exists() else ""


def _find_loop_device() -> str:
    """Return the loop device of the container's disk. Those of its guests are detached earlier."""
    if not DISK_LINK.exists():
        return ""
    return run(["losetup", "-nO", "NAME", "-j", DISK_LINK.readlink()], timeout=30).strip()


class ContainerProcess:
    """The process that runs a container through all its reboots. It dies with its parent."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process = process

    @classmethod
    async def start(
        cls, machine: RackMachine, boot: QemuBootFiles, guests: Sequence[RackGuest]
    ) -> ContainerProcess:
        """Boot the container with its guests' disks mounted, and return once its systemd runs.

        Raises ``RackMachineError`` with the reason if this computer cannot run it.
        """
        files = boot.home.machine_files(machine.name)
        # No controller is enabled below this cgroup, so both cgroup layouts behave alike.
        cgroup = find_own_cgroup() / f"blackstart-rack-{os.getpid()}"
        CGROUP_LINK.symlink_to(cgroup)
        DISK_LINK.symlink_to(files.data_image)
        try:
            cgroup.mkdir()
        except OSError as error:
            raise RackMachineError(f"cannot create {cgroup}: {error.strerror}") from error
        volumes = (disk_volume(guest).partition(":")[2] for guest in guests)
        environment = {
            "PATH": SYSTEM_PATH,
            "PYTHON": sys.executable,
            "NAME": machine.name,
            "MAC": machine.mac,
            "BRIDGE": network.BRIDGE,
            "CGROUP": str(cgroup),
            "IMAGE": str(boot.image.disk),
            "DISK": str(files.data_image),
            "SEED": str(files.seed_archive),
            "GUEST_DISKS": " ".join(volumes),
        }
        with files.serial_log.open("a") as log:
            process = await asyncio.create_subprocess_exec(
                *("setpriv", "--pdeathsig", "KILL", "--"),
                *("unshare", "--mount-proc", "--pid", "--kill-child", "sh", SCRIPT, "supervise"),
                env=environment,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        container, deadline = cls(process), time.monotonic() + START_TIMEOUT_S
        while not any(cgroup.glob("*/payload/init.scope")):
            if not container.alive or time.monotonic() > deadline:
                await container.kill()
                output = files.serial_log.read_text(errors="replace").strip().splitlines()
                reason = " ".join(line.strip() for line in output[-2:]) or "no output"
                raise RackMachineError(f"{machine.name} did not start: {reason}")
            await asyncio.sleep(POLL_S)
        return container

    @property
    def pid(self) -> int:
        """The process ID of the parent of all the container's processes."""
        return self.process.pid

    @property
    def alive(self) -> bool:
        """Whether the process is still running: it ends when the machine powers itself off."""
        return self.process.returncode is None

    async def kill(self) -> None:
        """Kill every process of the container, and release its cgroups and loop devices."""
        if self.alive:
            # unshare ends after its child. If it were killed first, the child would be an orphan.
            children = Path(f"/proc/{self.pid}/task/{self.pid}/children")
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                pids = children.read_text().split() if children.exists() else []
                os.kill(int(pids[0]) if pids else self.pid, signal.SIGKILL)
        await self.process.wait()
        await asyncio.to_thread(release)
