"""Run shell commands as root inside a guest, through its host: Proxmox VE, Incus or libvirt.

This needs no network and no login in the guest; a virtual machine needs its guest agent.
"""

import json
import math
import shlex
import threading
from base64 import b64encode
from dataclasses import dataclass
from pathlib import Path

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.drivers.timeouts import KILL_AFTER_S
from blackstart.errors import DriverError, Rejected, TimedOut
from blackstart.model.hypervisors.guest_access import entry_obstacle
from blackstart.model.hypervisors.guest_ids import (
    guest_id_and_tool,
    hypervisor_of,
    proxmox_cluster_members,
)
from blackstart.model.hypervisors.guest_tools import GuestId
from blackstart.model.hypervisors.incus_guests import INCUS_CLI, MAY_ASK, split_id
from blackstart.model.site.inventory import Inventory
from blackstart.pace import paced_seconds, timeout_factor
from blackstart.runtime.redaction import mask_and_shorten

HOST_S = paced_seconds(15)
"""The time allowed for ``pct`` or ``qm`` itself, on top of the command's timeout."""
MAX_READ_S = max(600, paced_seconds(120))
"""The longest timeout of a read in a guest, where a script's sections would add up to hours."""
_TIMED_OUT = 124  # timeout(1)
_RAN = "blackstart-exit-status:"
AT_ONCE = 4
"""The most commands in the guests of one node at a time; each ``qm`` takes about 100 MB."""
_ELSEWHERE = "does not exist"
"""Part of Proxmox VE's error for a guest that is on another node."""
_LIBVIRT_RUNS = (
    "[ ! -d /run/systemd/system ] || systemctl is-active --quiet libvirtd virtqemud || "
    "{ echo 'libvirt is not running, and a request would start it' >&2; exit 1; }"
)
# pct(1) exits with either the command's status or its own, so the command's is printed separately.
_WRAPPER = (
    "export HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH"
    ":/run/current-system/sw/bin; "  # NixOS
    'timeout -k 1 9 true 2>/dev/null || timeout() { shift 3; "$@"; }; '  # older BusyBox
    f'timeout -k {KILL_AFTER_S} "$1" sh -c "$2"; echo {_RAN}$? >&2'
)


@dataclass(frozen=True, slots=True)
class GuestCommandRunner:
    """A ``CommandRunner`` for the guest ``vmid`` on ``node``.

    ``kind`` is ``incus``, ``libvirt``, or on Proxmox VE ``lxc`` or ``qemu``; ``attach`` runs what
    ``pct exec`` would, without the second that Perl takes to start. The command is passed as an
    argument, so keep it to a few tens of kilobytes. ``stdin`` or ``data`` is streamed; qm(1)
    accepts at most 1 MiB. ``max_timeout_s`` caps each timeout, after its scaling for a slow node.
    """

    runner: CommandRunner
    node: str
    vmid: GuestId
    kind: str
    max_timeout_s: float = math.inf
    libvirt_uri: str = ""
    """The connection, if it is not ``qemu:///system``."""

    def line(self, command: str, *, timeout_s: float, has_input: bool = False) -> str:
        """Return the command line that the node runs to execute ``command`` in the guest."""
        seconds = math.ceil(max(timeout_s, 1))
        decode = "base64 -d | " if has_input else ""
        wrapper = _WRAPPER if has_input else f"exec </dev/null; {_WRAPPER}"
        words = shlex.join(["sh", "-c", wrapper, "sh", str(seconds), command])
        if self.kind == "incus":
            project, name = map(shlex.quote, split_id(self.vmid))
            return f"{MAY_ASK}\n{decode}{INCUS_CLI} exec {name} --project {project} -T -- {words}"
        if self.kind == "libvirt":
            source = Path(__file__).with_name("libvirt").joinpath("guest_exec.py").read_text()
            program = shlex.join([source, str(self.vmid), str(seconds + 2 * KILL_AFTER_S)])
            uri = self.libvirt_uri and f"BLACKSTART_LIBVIRT_URI={shlex.quote(self.libvirt_uri)} "
            return f"{_LIBVIRT_RUNS}\n{decode or ': | '}{uri}python3 -BISc {program} {words}"
        if self.kind == "attach":
            return f"{decode}lxc-attach -n {self.vmid} --clear-env -- {words}"
        if self.kind == "lxc":
            return f"{decode}pct exec {self.vmid} -- {words}"
        options = f"--timeout {seconds + 2 * KILL_AFTER_S}" + " --pass-stdin 1" * has_input
        return f"{decode}qm guest exec {self.vmid} {options} -- {words}"

    def run(
        self,
        host: str,
        command: str,
        *,
        timeout_s: float,
        stdin: str | None = None,
        data: bytes | None = None,
    ) -> CommandResult:
        """Run ``command`` in the guest, named ``host`` in errors; a non-zero exit is not an error.

        Raises ``Rejected`` if the command did not run (the guest is off, or its agent does not
        answer) or its exit was not seen. Also raises ``TimedOut`` and the errors of the node's
        runner.
        """
        data = stdin.encode() if stdin else data
        factor = timeout_factor(self.node)
        timeout_s = min(timeout_s, self.max_timeout_s / factor)
        in_guest_s = timeout_s * factor
        line = self.line(command, timeout_s=in_guest_s, has_input=data is not None)
        encoded = None if data is None else b64encode(data).decode()
        result = self.runner.run(self.node, line, timeout_s=timeout_s + HOST_S, stdin=encoded)
        late = f"{host}: the command timed out after {in_guest_s:.0f} s"
        stdout, stderr = result.stdout, result.stderr
        if self.kind in ("qemu", "libvirt") and result.ok:
            stdout, stderr = _parse_agent_output(host, result.stdout, late)
        before, ran, after = stderr.rpartition(_RAN)
        status = after.partition("\n")[0].strip()
        if not ran or not status.isdecimal():
            reason = mask_and_shorten(stderr, keep_end=True) or f"exit {result.exit_code}"
            raise Rejected(f"{host}: {self.node} cannot run a command in this guest: {reason}")
        if int(status) == _TIMED_OUT:
            raise TimedOut(late, stdout=stdout, stderr=before)
        return CommandResult(int(status), stdout, before)

    def forget(self, host: str) -> None:
        """Do nothing, because there is no connection to the guest to drop."""


class GuestRunnerViaHypervisor:
    """A ``CommandRunner`` for an inventory's guests, which follows one that migrates."""

    def __init__(self, inventory: Inventory, runner: CommandRunner) -> None:
        self._inventory, self._runner = inventory, runner
        self._last_node = {name: it.node for name, it in inventory.guests.items()}
        self._slots = {name: threading.BoundedSemaphore(AT_ONCE) for name in inventory.nodes}

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run ``command`` in the guest ``host``. Raises ``DriverError``."""
        errors: list[DriverError] = []
        for shell in self._shells(host):
            try:
                with self._slots[shell.node]:
                    result = shell.run(host, command, timeout_s=timeout_s, stdin=stdin)
            except TimedOut:
                raise
            except DriverError as error:
                if isinstance(error, Rejected) and _ELSEWHERE not in str(error):
                    raise
                errors.append(error)
            else:
                self._last_node[host] = shell.node
                return result
        raise errors[0]

    def forget(self, host: str) -> None:
        """Do nothing, because there is no connection to the guest to drop."""

    def _shells(self, name: str) -> list[GuestCommandRunner]:
        """Return a runner for each node that may have the guest. Raises ``Rejected`` for none."""
        inventory, guest = self._inventory, self._inventory.guests[name]
        if obstacle := entry_obstacle(inventory, name):
            raise Rejected(f"{name}: the guest has no ssh login, and {obstacle}")
        api, identity = hypervisor_of(inventory, guest.node).api, guest_id_and_tool(inventory, name)
        kind = str(identity.tool.kind) if api == "proxmox" else api
        others = proxmox_cluster_members(inventory) if api == "proxmox" else ()
        nodes = filter(inventory.ssh_of, dict.fromkeys((self._last_node[name], *others)))
        uri = inventory.nodes[guest.node].libvirt_uri or ""
        return [
            GuestCommandRunner(self._runner, node, identity.id, kind, MAX_READ_S, uri)
            for node in nodes
        ]


def _parse_agent_output(host: str, text: str, late: str) -> tuple[str, str]:
    """Parse stdout and stderr from ``qm guest exec``, which prints only a pid after a timeout."""
    try:
        answer = json.loads(text[text.index("{") :])
    except ValueError:
        excerpt = mask_and_shorten(text, 120)
        raise Rejected(f"{host}: the guest agent's answer is not JSON: {excerpt!r}") from None
    if not answer.get("exited"):
        raise TimedOut(late)
    if answer.get("out-truncated") or answer.get("err-truncated"):
        raise Rejected(f"{host}: the guest agent truncated the command's output")
    return str(answer.get("out-data", "")), str(answer.get("err-data", ""))
