"""Start, stop, shutdown and reboot of a guest, with their refusals.

Each function returns the body of a task; ``PveCommandError`` becomes the task's exit status. Texts
as recorded from Proxmox VE 9.1.7.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from .accounts import ROOT
from .errors import PveCommandError
from .guestconfig import PveGuestConfig, PveGuestDrive
from .guests import GuestId, require_unlocked
from .node import FakeProxmoxNode
from .runtime import STOPPED, GuestStatus
from .tasks import RunningPveTask

Work = Callable[[RunningPveTask], None]
SHUTDOWN_TIMEOUT_S = 60
CLOUD_INIT_BYTES = 4 * 2**20
NO_EFI_DISK = "no efidisk configured! Using temporary efivars disk."
_PREFIX = {"qemu": "qm", "lxc": "vz"}


def task_kind(guest: GuestId, verb: str) -> str:
    """Return the task type of an operation on a guest, such as ``qmstart`` or ``vzshutdown``."""
    return f"{_PREFIX[guest.kind]}{verb}"


def vitals_of(node: FakeProxmoxNode, guest: GuestId) -> GuestStatus:
    """Return the guest's present state."""
    return node.runtime.vitals().get(guest.vmid, STOPPED)


def start(node: FakeProxmoxNode, guest: GuestId) -> Work:
    """Start a guest whose volumes all exist."""

    def start_guest(task: RunningPveTask) -> None:
        with node.guests.locked(guest):
            config = node.guests.config(guest)
            require_unlocked(guest, config)
            if vitals_of(node, guest).running:
                raise PveCommandError(f"{guest.title} already running")
            if config.pending:
                config = config.with_pending_applied()
                node.guests.write(guest, config)
            _require_volumes(node, config)
            _require_bridges(node, config)
            if config.values.get("bios") == "ovmf" and "efidisk0" not in config.values:
                task.warn(NO_EFI_DISK)
            node.runtime.start(guest.vmid)

    return start_guest


def stop(node: FakeProxmoxNode, guest: GuestId) -> Work:
    """Kill a guest; no error when it is stopped already."""

    def kill_guest(_task: RunningPveTask) -> None:
        with node.guests.locked(guest):
            require_unlocked(guest, node.guests.config(guest))
            if vitals_of(node, guest).running:
                node.runtime.stop(guest.vmid)

    return kill_guest


def shutdown(
    node: FakeProxmoxNode, guest: GuestId, *, timeout_s: int | None = None, force: bool = False
) -> Work:
    """Ask a guest to power off; ``force`` kills it after the timeout.

    The default timeout is the guest's own ``startup`` property (``down=``), else
    ``SHUTDOWN_TIMEOUT_S``.
    """

    def shut_down_guest(task: RunningPveTask) -> None:
        with node.guests.locked(guest):
            config = node.guests.config(guest)
            require_unlocked(guest, config)
            if vitals_of(node, guest).running:
                _power_down(node, guest, _shutdown_timeout_s(config, timeout_s), force, task)

    return shut_down_guest


def reboot(node: FakeProxmoxNode, guest: GuestId, *, timeout_s: int | None = None) -> Work:
    """Return the work of a reboot task. As in Proxmox VE, a VM is started by a separate task."""

    def reboot_guest(task: RunningPveTask) -> None:
        shutdown(node, guest, timeout_s=timeout_s)(task)
        if guest.kind == "lxc":
            start(node, guest)(task)
        else:
            node.tasks.spawn(task_kind(guest, "start"), str(guest.vmid), ROOT, start(node, guest))

    return reboot_guest


def _shutdown_timeout_s(config: PveGuestConfig, timeout_s: int | None) -> int:
    if timeout_s is not None:
        return timeout_s
    down_s = config.startup.down_s
    return SHUTDOWN_TIMEOUT_S if down_s is None else down_s


def _power_down(
    node: FakeProxmoxNode, guest: GuestId, timeout_s: int, force: bool, task: RunningPveTask
) -> None:
    if node.runtime.shutdown(guest.vmid, timeout_s):
        return
    if guest.kind == "qemu":
        failure = "VM quit/powerdown failed - got timeout"
    else:
        command = f"lxc-stop -n {guest.vmid} --nokill --timeout {timeout_s}"
        failure = f"command '{command}' failed: exit code 1"
    if not force:
        raise PveCommandError(failure)
    task.log_line(failure)
    task.log_line(f"{guest.title} still running - terminating now with SIGKILL")
    node.runtime.stop(guest.vmid)


def _require_volumes(node: FakeProxmoxNode, config: PveGuestConfig) -> None:
    for drive in config.drives():
        if drive.volume.startswith("/"):
            continue  # a device or a bind mount, which is on no store
        if drive.is_cloud_init:
            _generate_cloud_init(node, drive)
        else:
            node.storage.require_volume(drive.volume)


def _generate_cloud_init(node: FakeProxmoxNode, drive: PveGuestDrive) -> None:
    """Create a missing cloud-init drive; Proxmox VE generates it at each start."""
    path: Path = node.storage.volume_path(drive.volume)
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as stream:
            stream.truncate(CLOUD_INIT_BYTES)


def _require_bridges(node: FakeProxmoxNode, config: PveGuestConfig) -> None:
    for bridge in config.bridges():
        if not (node.layout.interfaces / bridge).exists():
            raise PveCommandError(f"bridge '{bridge}' does not exist")
