"""Separate the failures that an upgrade caused from those that the twin had or causes itself."""

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from blackstart.copies.twin.blame.decision import MissingTwinDependency
from blackstart.copies.twin.loss import (
    BOOTS,
    LOGIN,
    NO_NETWORK,
    REBOOTS,
    RESEMBLES,
    SLOW,
    UPGRADE_BOOTS,
    UPGRADE_KEEPS,
    TwinLimitation,
    TwinRegression,
)
from blackstart.copies.twin.machine import TwinVmSpec
from blackstart.predict.upgrades import job_log

ALREADY_LOST = TwinLimitation(
    "the twin also had this loss before the upgrade, perhaps for another reason"
)
_DISK_NAME = re.compile(r"/dev/disk/by-(?:id|path)/[\w:.@+-]*\w")


def new_losses(
    after: Iterable[TwinRegression], before: Iterable[TwinRegression]
) -> Iterator[TwinRegression]:
    """Yield the losses of the upgraded twin that its earlier boots have not reported.

    A service that reached for a missing dependency, and now stops before that, has failed. Any
    other loss that was unproven and now looks like a failure stays unproven, but is yielded.
    """
    earlier = {loss.key: loss for loss in before if not loss.power_cut_only}
    for loss in after:
        if (was := earlier.get(loss.key)) is None:
            yield loss
        elif was.lack is not None and not was.lack.minor and loss.lack is None:
            yield (
                loss
                if isinstance(was.lack, MissingTwinDependency)
                else replace(loss, lack=ALREADY_LOST)
            )


def as_upgrade_loss(loss: TwinRegression, *, logged_in: bool) -> TwinRegression:
    """Move a loss of the upgraded twin to the check of the upgrade that it belongs to."""
    check = UPGRADE_KEEPS
    if loss.lack is not None and loss.lack.minor:
        check = RESEMBLES
    elif loss.subject == "hold":
        pass  # the twin has booted, but its services did not settle
    elif not logged_in or loss.check in (BOOTS, LOGIN, REBOOTS):
        check = UPGRADE_BOOTS
    return replace(loss, check=check, text=f"after the upgrade, {loss.text}")


def lack_of_script(
    output: str, before: Iterable[TwinRegression], plan: TwinVmSpec, dropped: Collection[str]
) -> TwinLimitation | None:
    """Return why a package's script may fail only in the twin, given the end of its output.

    ``before`` are the twin's losses before the upgrade, and ``dropped`` the addresses that it tried
    in vain to reach during the installation. Something else may have done so, so the script must
    also report a network error.
    """
    if dropped and job_log.NO_NETWORK.search(output):
        return NO_NETWORK
    if any(name in plan.host.block_devices for name in _DISK_NAME.findall(output)):
        return TwinLimitation("this disk may have another name in the twin")
    if not plan.emulator.kvm and re.search(r"timed out|timeout was exceeded", output, re.I):
        return SLOW
    for loss in before:
        unit = re.escape(loss.unit)
        named = rf"(?<![\w@.-]){unit}\b|initscript {unit.removesuffix(re.escape('.service'))},"
        if loss.unit and not loss.power_cut_only and re.search(named, output):
            return TwinLimitation(f"{loss.unit} did not run in the twin before the upgrade either")
    return None
