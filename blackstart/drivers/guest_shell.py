"""Run shell commands as root inside a Proxmox VE guest, through its host (pct(1), qm(1)).

This needs no network and no login in the guest; a virtual machine needs its guest agent.
"""

from __future__ import annotations

import json
import math
import shlex
from base64 import b64encode
from dataclasses import dataclass

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.drivers.bounded import KILL_AFTER_S
from blackstart.errors import Rejected, TimedOut
from blackstart.pace import paced_seconds

HOST_S = paced_seconds(15)
"""The time allowed for ``pct`` or ``qm`` itself, on top of the command's timeout."""
_TIMED_OUT = 124  # timeout(1)
_RAN = "blackstart-exit-status:"
_INPUT = 'printf %s "$3" | '
# pct(1) exits with either the command's status or its own, so the command's is printed separately.
_WRAPPER = (
    "export HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH; "
    f'{_INPUT}timeout -k {KILL_AFTER_S} "$1" sh -c "$2"; echo {_RAN}$? >&2'
)


@dataclass(frozen=True, slots=True)
class GuestRunner:
    """A ``CommandRunner`` for the guest ``vmid`` (``kind``: ``lxc`` or ``qemu``) on ``node``.

    The command and ``stdin`` are passed as arguments, so keep them to a few tens of kilobytes.
    ``data`` replaces ``stdin`` and is streamed; qm(1) accepts at most 1 MiB.
    """

    runner: CommandRunner
    node: str
    vmid: int
    kind: str

    def line(
        self, command: str, *, timeout_s: float, stdin: str | None = None, data: bytes | None = None
    ) -> str:
        """Return the command line that the node runs to execute ``command`` in the guest."""
        seconds = math.ceil(max(timeout_s, 1))
        wrapper, decode, passed = _WRAPPER, "", ""
        if data is not None:
            wrapper, decode, passed = (
                _WRAPPER.replace(_INPUT, ""),
                "base64 -d | ",
                " --pass-stdin 1",
            )
        words = shlex.join(["sh", "-c", wrapper, "sh", str(seconds), command, stdin or ""])
        if self.kind == "lxc":
            return f"{decode}pct exec {self.vmid} -- {words}"
        options = f"--timeout {seconds + 2 * KILL_AFTER_S}{passed}"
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
        line = self.line(command, timeout_s=timeout_s, stdin=stdin, data=data)
        encoded = None if data is None else b64encode(data).decode()
        result = self.runner.run(self.node, line, timeout_s=timeout_s + HOST_S, stdin=encoded)
        late = f"{host}: the command timed out after {timeout_s:.0f} s"
        stdout, stderr = result.stdout, result.stderr
        if self.kind != "lxc" and result.ok:
            stdout, stderr = _parse_agent_output(host, result.stdout, late)
        before, ran, after = stderr.rpartition(_RAN)
        status = after.partition("\n")[0].strip()
        if not ran or not status.isdecimal():
            reason = " ".join(stderr.split())[-300:] or f"exit {result.exit_code}"
            raise Rejected(f"{host}: {self.node} cannot run a command in this guest: {reason}")
        if int(status) == _TIMED_OUT:
            raise TimedOut(late, stdout=stdout, stderr=before)
        return CommandResult(int(status), stdout, before)

    def forget(self, host: str) -> None:
        """Do nothing, because there is no connection to the guest to drop."""


def _parse_agent_output(host: str, text: str, late: str) -> tuple[str, str]:
    """Parse stdout and stderr from ``qm guest exec``, which prints only a pid after a timeout."""
    try:
        answer = json.loads(text[text.index("{") :])
    except ValueError:
        raise Rejected(f"{host}: the guest agent's answer is not JSON: {text[:120]!r}") from None
    if not answer.get("exited"):
        raise TimedOut(late)
    if answer.get("out-truncated") or answer.get("err-truncated"):
        raise Rejected(f"{host}: the guest agent truncated the command's output")
    return str(answer.get("out-data", "")), str(answer.get("err-data", ""))
