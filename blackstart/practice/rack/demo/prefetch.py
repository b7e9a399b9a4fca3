"""Install Allure in a background process, so that the report does not wait for the download."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from blackstart.reports.drill import allure_program
from blackstart.runtime.invocation import module_command
from blackstart.runtime.location import caller_environment, caller_prefix
from blackstart.runtime.signals import child_environment, end_with_parent, signals_as_interrupts


@contextmanager
def installing_allure() -> Iterator[None]:
    """Install Allure during the block, as the calling user and at a low priority."""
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
    """Install Allure if it is missing. After a failure, the report tries again and explains it."""
    cache = allure_program.cache_directory()
    with suppress(allure_program.NoReport, KeyboardInterrupt), signals_as_interrupts():
        end_with_parent()
        if not allure_program.allure_cli_path(cache).exists():
            allure_program.ensure_allure_installed(allure_program.find_node(), cache)


if __name__ == "__main__":
    main()
