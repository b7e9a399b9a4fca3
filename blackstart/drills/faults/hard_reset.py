"""Restart a node's kernel at once, without syncing disks or shutting down (SysRq ``b``).

This tests recovery from an unclean stop, and needs no power control. The power stays on, so unlike
a power cut it tests neither the firmware's restart after a power loss nor the disks' write caches.
"""

import shlex
from contextlib import suppress
from dataclasses import dataclass

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.boot_state import COMMAND_TIMEOUT_S
from blackstart.drills.faults.reboot import RebootFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Refusal, Rejected, TimedOut, Unreachable
from blackstart.linux.virtualisation import SET_CONTAINER_TYPE, SHARES_KERNEL
from blackstart.runtime.redaction import quote_log

NAME = "hard-reset"
TRIGGER = "/proc/sysrq-trigger"
"""Root may write here whatever ``kernel.sysrq`` is set to: that limits only the keyboard."""
FIND_OBSTACLE = (
    f'{SET_CONTAINER_TYPE}if [ -n "$container_type" ] || {SHARES_KERNEL}; then echo container; '
    f"elif [ ! -e {TRIGGER} ]; then echo unsupported; "
    f"elif [ ! -w {TRIGGER} ]; then echo forbidden; else echo none; fi"
)
OBSTACLES = {
    "container": "{node} is a container, so SysRq would reset the machine that hosts it",
    "unsupported": "the kernel of {node} was built without SysRq (CONFIG_MAGIC_SYSRQ)",
    "forbidden": f"the login on {{node}} may not write to {TRIGGER}; log in as root or use sudo",
}
FIND_UNCLEAN_STOP = (
    "journalctl -b -q --no-pager -o cat _TRANSPORT=kernel + SYSLOG_IDENTIFIER=systemd-journald "
    "+ SYSLOG_IDENTIFIER=systemd-fsck | grep -m1 -E 'uncleanly shut down|recovering journal|"
    "recovery complete|orphan cleanup|Starting recovery|start tree-log replay|Dirty bit is set'"
)


def reset_command(boot_id: str) -> str:
    """Return the command that resets a machine, but only during the boot with this ID."""
    in_that_boot = f"grep -qx {shlex.quote(boot_id)} /proc/sys/kernel/random/boot_id"
    return f"{in_that_boot} && echo b > {TRIGGER}"


@dataclass(frozen=True, slots=True)
class HardResetFault(RebootFault):
    """A reset of the node ``target`` through SysRq."""

    @property
    def name(self) -> str:
        """The name under which a node consents to this fault."""
        return NAME

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Record the boot ID. Raises ``Refusal`` unless SysRq would reset exactly this node."""
        node = self.target
        result = site.runner.run(node, FIND_OBSTACLE, timeout_s=COMMAND_TIMEOUT_S)
        obstacle = result.stdout.strip()
        if obstacle != "none":
            unknown = "blackstart could not check whether {node} supports SysRq"
            raise Refusal([f"{NAME}: {OBSTACLES.get(obstacle, unknown).format(node=node)}"])
        plan, here = RebootFault.plan(self, site), site.circumstances.describe_local_machine().value
        if here is not None and here.boot_id == plan.state_before["boot_id"]:
            raise Refusal([f"{NAME}: blackstart itself runs on {node}; run it on another machine"])
        notice = (
            f"{node} will restart without a shutdown; data that is not yet on its disks is lost"
        )
        return plan.with_notice(notice)

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Trigger the reset. If it works, the command never returns."""
        command = reset_command(plan.state_before["boot_id"])
        try:
            result = site.runner.run(self.target, command, timeout_s=COMMAND_TIMEOUT_S)
        except Unreachable, TimedOut:
            site.runner.forget(self.target)
            return
        if result.exit_code in (1, 2):  # Any other code comes from the broken connection.
            why = result.stderr.strip() or "the node has rebooted since the drill was planned"
            raise Rejected(f"{self.target} was not reset: {why}")

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until the node has booted, and quote its journal's record of the unclean stop."""
        proof = RebootFault.prove_reverted(self, site, plan)
        if proof.holds:
            with suppress(DriverError):
                result = site.runner.run(
                    self.target, FIND_UNCLEAN_STOP, timeout_s=COMMAND_TIMEOUT_S
                )
                if line := result.stdout.strip():
                    stop = f"its journal shows an unclean stop: {quote_log(line)}"
                    return FaultConfirmation(True, f"{proof.detail}; {stop}")
        return proof


def hard_reset(node: str) -> HardResetFault:
    """Reset a node at once through SysRq, without syncing its disks or shutting it down."""
    return HardResetFault(node)
