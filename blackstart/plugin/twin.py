"""``--twin``: runs drills on copies of the site's machines in QEMU.

The pytest process that the user starts becomes the reader process, and starts pytest again in a
sandbox (see ``blackstart.copies.twin.site``). Only that second process collects and runs tests.
"""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from blackstart.errors import UsageError
from blackstart.runtime.directories import VERIFIED
lazy from blackstart.connect.access import ssh_runner, ssh_targets
lazy from blackstart.connect.locate import location_of
lazy from blackstart.copies.twin import stored
lazy from blackstart.copies.twin.resources import parse_limit
lazy from blackstart.copies.twin.site import reader_process
lazy from blackstart.copies.twin.site.plan import TwinSiteOptions, TwinSitePlan, plan_site
lazy from blackstart.copies.twin.site.sandbox import take_handover
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.plugin.missing_site import suggest_inventory_option
lazy from blackstart.plugin.service_source import with_services
lazy from blackstart.plugin.twin_session import TwinSessionPlugin
lazy from blackstart.runtime.signals import signals_as_interrupts
lazy from blackstart.ui.console import EscapingConsole
lazy from blackstart.ui.terminal import print_line

EXCLUDED = {
    "simulated": "a drill runs either on twins or on an in-memory model",
    "unattended": "a drill on twins cannot replace a scheduled drill, and sends no notification",
    "arm": "the real site is only read, so it needs no arming",
    "findings": "checks read the real hosts, and verify has its own --twin",
    "engine": "Dask workers can read only real sites",
    "rehearsal": "twins cannot reach your backups",
    "here": "a twin is read over ssh",
    "numprocesses": "the drills share one set of twins",
}
"""The options that cannot be combined with ``--twin``, each with the reason."""


def add_options(group: pytest.OptionGroup) -> None:
    """Add ``--twin`` and its options."""
    group.addoption(
        "--twin",
        action="store_true",
        help="run drills on copies of the machines in QEMU (twins); the real site is only read",
    )
    group.addoption(
        "--twin-of",
        action="append",
        default=[],
        metavar="NAME",
        help="with --twin: copy only this node or guest, and the machines that it needs",
    )
    group.addoption(
        "--twin-limit",
        metavar="SIZE",
        help="with --twin: stop a twin that reads or writes more than this (default: 4G)",
    )
    group.addoption(
        "--twin-cache",
        metavar="DIR",
        help="with --twin: keep disk blocks here for the next run; they include keys and user data",
    )


def check_options(given: argparse.Namespace) -> None:
    """Raise ``UsageError`` for options that need ``--twin``, or that conflict with it."""
    if not given.twin:
        names = ("twin_of", "twin_limit", "twin_cache")
        if stray := next((name for name in names if getattr(given, name)), None):
            raise UsageError(f"--{stray.replace('_', '-')} needs twins; add --twin")
        return
    if given.inventory is None:
        raise UsageError(f"--twin needs {suggest_inventory_option()}")
    for name, why in EXCLUDED.items():
        if getattr(given, name, None):
            raise UsageError(f"--twin cannot be combined with --{name}: {why}")


def drill_process_session() -> TwinSessionPlugin | None:
    """Return the plugin of the drill process; ``None`` if this is not that process."""
    if (handover := take_handover()) is None:
        return None
    assert isinstance(handover.content, TwinSitePlan)
    return TwinSessionPlugin(handover.content, handover.descriptors)


def become_reader_process(
    given: argparse.Namespace, inventory: Inventory, command: Sequence[str]
) -> TwinSessionPlugin:
    """Read the real site, run ``command`` in the sandbox, and exit with its exit code.

    The process must already be in the site's network. Returns only with ``--plan``, for which
    nothing boots. Raises ``BlackstartError``.
    """
    limit, kept = parse_limit(given.twin_limit), stored.cache_directory(given.twin_cache)
    location, console = location_of(inventory), EscapingConsole(highlight=False)
    reader_process.die_with_parent()
    records = Path.cwd() / VERIFIED / "twin"
    options = TwinSiteOptions(
        given.twin_of, limit, records, kept, location.secrets, location.boot_files
    )

    def report(label: str, text: str) -> None:
        print_line(console, label, text, "bold")

    report("read", f"the machines of {inventory.site}, over ssh; no fault reaches them")
    try:
        with signals_as_interrupts(), ssh_runner(inventory, location.secrets) as runner:
            plan = plan_site(inventory, runner, options, lambda text: report("twin", text))
            plan = with_services(plan, runner, given)
            for label, text in plan.lines():
                report(label, text)
            if given.plan or given.collectonly:
                for label, text in reader_process.describe_snapshots(plan, runner):
                    report(label, text)
                plan.require_memory()
                return TwinSessionPlugin(plan, None)
            targets = ssh_targets(inventory, location.secrets)
            code = reader_process.run_drill_process(command, plan, runner, targets, report)
    except KeyboardInterrupt:
        sys.exit(pytest.ExitCode.INTERRUPTED)
    sys.exit(code if code >= 0 else 128 - code)
