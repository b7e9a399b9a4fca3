"""Prepare what the drills and the report need in the background, while the machines are built."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module

from blackstart.reports.drill import allure_program
from blackstart.runtime.invocation import module_command
from blackstart.runtime.location import caller_environment, caller_prefix
from blackstart.runtime.signals import child_environment, end_with_parent, signals_as_interrupts

MODULES = (
    "blackstart.practice.rack.controller",
    "blackstart.cli.drill",
    "blackstart.plugin.scenarios",
    "blackstart.connect.wiring",
    "blackstart.drills.engine.run",
    "blackstart.reports.drill.timeline",
)
"""Importing these caches most of the bytecode that a drill needs, and matplotlib's font list."""


@contextmanager
def prefetching() -> Iterator[None]:
    """Run ``main`` during the block, as the calling user and at a low priority."""
    with subprocess.Popen(
        [*caller_prefix(), "nice", *module_command(__name__)],
        env=child_environment(caller_environment()),
        stdin=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    ) as process:
        try:
            yield
        finally:
            process.terminate()


def main() -> None:
    """Fill the caches and install Allure. After a failure, the report retries and explains it."""
    cache = allure_program.cache_directory()
    with suppress(allure_program.ReportGenerationError, KeyboardInterrupt), signals_as_interrupts():
        end_with_parent()
        for module in MODULES:
            with suppress(ImportError, RuntimeError):  # matplotlib may be absent or unusable
                import_module(module)
        if not allure_program.allure_cli_path(cache).exists():
            allure_program.ensure_allure_installed(allure_program.find_node(), cache)


if __name__ == "__main__":
    main()
