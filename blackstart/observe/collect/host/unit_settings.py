"""Shell text that evaluates the unit files of active services as they are on disk."""

from blackstart.drivers.sections import ShellScriptFile
from blackstart.pace import paced_seconds

PROGRAM_S = paced_seconds(12)
"""The timeout of one configuration test or import probe."""

_SH = ShellScriptFile(__file__)


def for_each_service(definitions: str, units: str = "'*.service'", suffix: str = "") -> str:
    """Return a script that calls the function ``examine`` of ``definitions`` for each service.

    ``unit_settings.sh`` describes the variables and helpers that the function can use. ``units``
    is a shell word that selects the services, and ``suffix`` follows the loop, as a pipe does.
    """
    helpers = _SH("records", UNITS=units) + _SH("each_service", SECONDS=PROGRAM_S)
    return f"{helpers}{definitions}each_service{suffix}\n"
