"""``blackstart verify --twin``: choose the hosts that get a twin, and where the twins run."""

from collections.abc import Callable, Collection

from blackstart.cli.twins.options import TwinOptions, take_twin_options, twin_options
from blackstart.errors import UsageError
from blackstart.model.outages.operation import PlannedOperation
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.directories import VERIFIED, site_path
from blackstart.verify.verification.request import CheckedSite, TwinResults
lazy from blackstart.cli.twins.engine import boot_on_workers
lazy from blackstart.cli.twins.local import run_trials
lazy from blackstart.cli.twins.trials import merge, no_twin, result_of

__all__ = ["TwinOptions", "TwinResults", "boot_twins", "take_twin_options", "twin_options"]

RECORDS = VERIFIED / "twin"


def boot_twins(  # noqa: PLR0913, PLR0917
    options: TwinOptions | None,
    inventory: Inventory,
    act: PlannedOperation | None,
    here: Collection[str],
    command: str,
    run_checks: Callable[[], CheckedSite] | None = None,
) -> TwinResults:
    """Boot a twin of each node that the operation reboots.

    Args:
        here: The hosts that are this computer.
        command: The ``verify`` command for the same hosts, without ``--twin``.
        run_checks: Called at most once. The checks go first, so that no twin slows them down.
    """
    if options is None:
        return TwinResults()
    names = [act.node] if act is not None and act.node else list(inventory.nodes)
    if options.shell and len(names) > 1:
        remedy = f"add --before reboot:{names[0]}"
        if options.upgrade:
            remedy = "name it on the command line, as in: verify root@HOST"
        raise UsageError(f"--shell is for one host; {remedy}")
    if inventory.rack is not None:
        raise UsageError("--twin: the rack's machines have no boot loader; name a real host")
    skipped = {
        name: "a twin is read over ssh; name this computer by its address instead of localhost"
        if name in here
        else "the inventory has no ssh login for this host"
        for name in names
        if name in here or inventory.ssh_of(name) is None
    }
    without_twin = [no_twin(name, reason) for name, reason in skipped.items()]
    if not (names := [it for it in names if it not in skipped]):
        return merge(without_twin)
    command = command.replace("verify  ", "verify ", 1).strip()
    if act is not None and act.node and len(inventory.nodes) > 1:
        command += f" --before {act}"
    records, site = site_path(RECORDS), run_checks() if run_checks else CheckedSite(inventory)
    if options.engine is not None and options.local_reason is None:
        twins = boot_on_workers(
            options.engine, options, site.inventory, names, command=command, records=records
        )
    else:
        trials = run_trials(options, site, names, here=here, records=records)
        twins = result_of(trials, options, command)
    return merge([twins, *without_twin])
