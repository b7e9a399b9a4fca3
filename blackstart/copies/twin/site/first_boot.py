"""Boot a site's twins, and confirm with a second boot whatever fails in the first."""

from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from dataclasses import replace

from blackstart.copies.twin.boot import TwinBootExpectations, TwinBootWatcher
from blackstart.copies.twin.judge import confirm
from blackstart.copies.twin.loss import (
    TwinRegression,
)
from blackstart.copies.twin.site.catch_up import (
    LEAST_BOOT_S,
    FirstBootDifferences,
    TwinStateReconciler,
)
from blackstart.copies.twin.site.running import TwinVmSupervisor
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.pace import paced


def boot_site(
    twins: TwinVmSupervisor,
    targets: Mapping[str, SshTarget],
    connect: Callable[[], AbstractContextManager[SiteDrivers]],
    report: Callable[[str], None],
) -> FirstBootDifferences:
    """Follow the twins' boot, and start what is missing. Raises ``Unproven`` if QEMU fails.

    A slow computer can spoil a boot. So after a failure new twins boot, without the changes made in
    the first ones, and ``judge.confirm`` decides what has failed.
    """

    def boot() -> FirstBootDifferences:
        if stuck := wait_for_logins(twins, targets):
            failures = [it for it in stuck if it[1].lack is None]
            return FirstBootDifferences(
                [], failures, [it for it in stuck if it[1].lack], is_usable=False
            )
        twins.power.allow_reboots()
        report("every twin accepts the login; comparing them with the real site")
        with connect() as site:
            return TwinStateReconciler(twins, site, report).run()

    report(f"{', '.join(twins.machines)}: as after a power cut")
    first = boot()
    if not first.failures or twins.broken:
        return first
    name, loss = first.failures[0]
    report(f"{name}: {loss.text}; booting new twins to confirm that")
    twins.start()
    second = boot()
    boots = [{(name, it.key): it for name, it in run.failures} for run in (first, second)]
    judged = [(name, loss) for (name, _), loss in confirm(boots).items()]
    return replace(
        second,
        failures=[it for it in judged if it[1].lack is None],
        lacking=[*second.lacking, *(it for it in judged if it[1].lack)],
        is_usable=second.is_usable and not second.failures,
    )


def wait_for_logins(
    twins: TwinVmSupervisor, targets: Mapping[str, SshTarget]
) -> list[tuple[str, TwinRegression]]:
    """Follow all boots until ssh and systemd are up, and return why some twins did not get there.

    Raises ``Unproven`` if QEMU or the disks fail.
    """

    def follow(name: str) -> TwinRegression | None:
        node, target = twins.plan.inventory.nodes[name], targets[name]
        expected = TwinBootExpectations(
            name=name,
            target=target,
            address=target.address,
            port=target.port,
            same_path=True,
            baseline=twins.plan.baseline(name),
            probes=(),
            hold_s=0,
            timeout_s=max(LEAST_BOOT_S, paced(2 * node.boot_budget)),
        )
        boot = TwinBootWatcher(
            twins.machines[name], expected, lambda _stage: None, lambda _prompt: None
        )
        return boot.wait_until_started()

    pool = ThreadPoolExecutor(len(twins.machines))
    try:
        losses = dict(zip(twins.machines, pool.map(follow, twins.machines), strict=True))
    finally:
        pool.shutdown(wait=False)  # after an interrupt, the threads end when QEMU does
    return [(name, loss) for name, loss in losses.items() if loss is not None]
