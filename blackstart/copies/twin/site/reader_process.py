"""The process that reaches the real site. It serves the hosts' disks to the drill process."""

import ctypes
import os
import signal
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import partial

from blackstart import pace
from blackstart.copies.twin import frozen
from blackstart.copies.twin.launcher import PR_SET_PDEATHSIG
from blackstart.copies.twin.site import disk_relay, sandbox
from blackstart.copies.twin.site.plan import TwinSitePlan
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.pace import paced
from blackstart.runtime.signals import PARENT, end_with_parent

SYNC_S = paced(120.0)
CONNECT_S = paced(60.0)
SLOWNESS_WITH_KVM, SLOWNESS_EMULATED = 2, 6
"""The factors for timeouts and budgets. Even with KVM, a twin's disks are behind ssh."""


def slowness_of_twins(*, uses_kvm: bool) -> float:
    """Return the factor for the twins' timeouts and budgets.

    The environment can only raise it, because the rack sets a factor for its own, faster machines.
    """
    return max(SLOWNESS_WITH_KVM if uses_kvm else SLOWNESS_EMULATED, pace.SLOWNESS)


def die_with_parent() -> None:
    """Have the kernel kill this process, and so the twins, if ``blackstart drill`` is killed.

    Unlike a real drill, this has no fault to revert first. The dead-man timer removes snapshots.
    """
    if os.environ.get(PARENT) == str(os.getppid()):
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL))
    end_with_parent()  # in case it has ended already, or started this process through sudo


def describe_snapshots(plan: TwinSitePlan, runner: SshRunner) -> Iterator[tuple[str, str]]:
    """Yield labelled lines on what would be snapshotted on each host, or why nothing would."""
    for name, host in plan.survey.hosts.items():
        for line in frozen.plan(runner, plan.real, name, host).lines:
            yield "snapshot", f"{name}: {line}"


def run_drill_process(
    command: Sequence[str],
    plan: TwinSitePlan,
    runner: SshRunner,
    targets: Mapping[str, SshTarget],
    report: Callable[[str, str], None],
) -> int:
    """Run pytest in the sandbox, serve its disk reads until it ends, and return its exit code.

    Raises ``Unproven`` if the twins cannot run here, and ``DriverError`` if a host does not answer.
    """
    sandbox.require_support()
    plan.require_memory()
    with ExitStack() as stack:
        sockets = {}
        for name, host in plan.survey.hosts.items():
            runner.run(name, "sync", timeout_s=SYNC_S)
            stream = partial(runner.stream, name, timeout_s=CONNECT_S)
            disks = stack.enter_context(frozen.hold(runner, plan.real, name, host, stream))
            for line in disks.lines if frozen.CONSENT in plan.real.may_break(name) else ():
                report("snapshot", f"{name}: {line}")
            ours, sockets[name] = map(stack.enter_context, socket.socketpair())
            disk_relay.serve(ours, disks, host.disks)
        agents = [str(it.agent) for it in targets.values() if it.agent]
        agents += filter(None, [os.environ.get("SSH_AUTH_SOCK")])
        servers = "".join(f"nameserver {address}\n" for address in plan.layout.resolvers)
        os.environ[pace.VARIABLE] = str(slowness_of_twins(uses_kvm=plan.uses_kvm))
        return sandbox.run_isolated(
            command,
            plan,
            sockets,
            resolvers=f"search {plan.inventory.domain}\n{servers}",
            agents=agents,
        )
