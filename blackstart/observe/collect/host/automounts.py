"""List systemd's automounts without triggering them, and trigger those that a snapshot needs."""

from collections.abc import Iterable

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import LOGIN_S, ShellScriptFile, shell_section
from blackstart.linux.systemd import parse_blocks
from blackstart.model.hosts.mount_probe import mount_probe_command
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.snapshots.facts import Mount, Observed
from blackstart.observe.collect.host.mounts import READ_S
from blackstart.observe.collect.host.state import collect_mounts
from blackstart.observe.collect.host.subject import Lines
from blackstart.pace import paced_seconds, timeout_factor

MOUNT_S = paced_seconds(2 * READ_S)
AUTOMOUNTS = shell_section(
    "automounts", 10, ShellScriptFile(__file__)("units"), source="systemctl show '*.automount'"
)


def read_automounts(lines: Lines) -> tuple[MountedFilesystem, ...]:
    """Parse the blocks of ``systemctl show``, each of which describes one mount unit."""
    return tuple(
        MountedFilesystem(
            source=unit["What"], target=unit["Where"], fstype=unit.get("Type", ""), options=()
        )
        for unit in parse_blocks(lines)
        if unit.get("What") and unit.get("Where")
    )


def collect_after_automount(
    runner: CommandRunner, host: str, paths: Iterable[str]
) -> Observed[tuple[Mount, ...]]:
    """Access each path once, which mounts an idle automount, and read the host's mounts.

    Raises ``DriverError``.
    """
    mount_s = MOUNT_S * timeout_factor(host)
    command = "".join(f"({mount_probe_command(path, mount_s)}) & " for path in paths) + "wait"
    runner.run(host, command, timeout_s=MOUNT_S + LOGIN_S)
    return collect_mounts(runner, host, timeout_s=MOUNT_S + LOGIN_S)
