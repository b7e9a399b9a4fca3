"""ssh as root to the rack's machines, with the rack's own key and known host keys."""

import math
import shlex
import subprocess
from collections.abc import Sequence
from ipaddress import IPv4Address

from blackstart.practice.rack import enter, record
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.topology import RackGuest

CONNECT_TIMEOUT_S = 10
ALIVE_S = 5
ALIVE_COUNT = 4


def ssh_command_line(
    home: RackDirectory, address: IPv4Address, command: Sequence[str], *, terminal: bool = False
) -> list[str]:
    """Build the ssh command line for a machine, entering the rack's network if necessary.

    It never prompts; ``terminal`` is for interactive use. Timeouts are scaled by the running rack's
    slowness, because sshd greets late on a slow computer.
    """
    running = record.read()
    slowness = running.slowness if running is not None else 1.0
    options = [
        "StrictHostKeyChecking=yes",
        "BatchMode=yes",
        "IdentitiesOnly=yes",
        "LogLevel=ERROR",
        "KexAlgorithms=curve25519-sha256",  # the post-quantum default is slow under emulation
        f"UserKnownHostsFile={home.secrets_directory / 'known_hosts'}",
        "GlobalKnownHostsFile=none",
        f"ConnectTimeout={math.ceil(CONNECT_TIMEOUT_S * slowness)}",
        f"ServerAliveInterval={ALIVE_S}",
        f"ServerAliveCountMax={math.ceil(ALIVE_COUNT * slowness)}",
    ]
    words = [
        *enter.nsenter_prefix(),
        "ssh",
        "-F",
        "none",
        "-i",
        str(home.secrets_directory / "id_ed25519"),
    ]
    for option in options:
        words += ["-o", option]
    words += ["-t"] if terminal else ["-T"]
    return [*words, f"root@{address}", *(["--", *command] if command else [])]


def guest_command(guest: RackGuest, command: Sequence[str]) -> list[str]:
    """Build the command that a hypervisor runs to execute a command inside one of its guests.

    Without a command it opens a login shell. Arguments are joined by spaces and passed to a shell,
    as in ssh.
    """
    container = rf"system.slice/system-pve\x2dcontainer.slice/pve-container@{guest.vmid}.service"
    # libvirt notes its own process, whose child is the first of the guest.
    child = f'pgrep --oldest --parent "$(cat /run/libvirt/lxc/{guest.name}.pid)"'
    first_process = {
        "qemu": _read_init_pid_command(f"qemu.slice/{guest.vmid}.scope"),
        "lxc": _read_init_pid_command(container),
        "domain": f"pid=$({child} 2>/dev/null)",
    }
    shell = ["sh", "-c", shlex.quote(" ".join(command))] if command else ["bash", "-l"]
    words = [
        f"{first_process[guest.kind]} ||",
        f"{{ echo 'guest {guest.name} does not run' >&2; exit 1; }};",
        'exec nsenter --all --target "$pid" -- env -i "TERM=$TERM" HOME=/root',
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin",
        *shell,
    ]
    return [" ".join(words)]


def _read_init_pid_command(group: str) -> str:
    file = f"/sys/fs/cgroup/{group}/payload/init.scope/cgroup.procs"
    return f"read -r pid 2>/dev/null <{shlex.quote(file)}"


def run(
    home: RackDirectory, address: IPv4Address, script: str, timeout: float
) -> subprocess.CompletedProcess[str]:
    """Run a shell script on a machine, given on standard input.

    Raises ``subprocess.TimeoutExpired`` after ``timeout`` seconds; exit code 255 means that the
    connection failed.
    """
    return subprocess.run(
        ssh_command_line(home, address, ["sh"]),
        input=script,
        capture_output=True,
        text=True,
        timeout=timeout,
        check=False,
    )
