"""Run the configuration tests of the daemons in Docker and Podman containers.

The tests are those of ``config_tests.sh``; ``container_sandbox.py`` and ``syscall_supervisor.py``
confine them.

A container's entrypoint is not run, so a file that it generates is tested as it is now.
``pg_hba.conf``, and the certificates of Redis and Mosquitto, are checked only outside containers.
"""

import re
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    UnexpectedOutputError,
    shell_section,
)
from blackstart.model.hosts.services import SANDBOX_REASON, ContainerConfigTests
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.config_tests import (
    DAEMONS,
    ENVIRONMENT_ERROR,
    LOOKUP_ERROR,
    NO_LOOKUPS,
    OFFLINE,
    SECTION_S,
    WITHOUT_LOOKUPS,
    Network,
    clean_message,
    shell_functions,
)
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines
from blackstart.observe.collect.host.unit_settings import PROGRAM_S

_SH = ShellScriptFile(__file__)
_SANDBOX = Path(__file__).with_name("container_sandbox.py").read_text()
_LINE = re.compile(r"(tested|unchecked|sandboxed|refused) (\S+) ?(.*)")
_SANDBOX_ERROR = re.compile(
    r"(?i)permission denied|unable to (open|create)|address (already )?in use"
    r"|cannot assign requested|cannot bind|network is unreachable|try again|/proc/|/dev/(std|fd/)"
)
"""Matches errors that the sandbox can cause, or the privileges that a daemon has since dropped."""
_DNS_PORT = 53


def parse_container_config_tests(lines: Lines) -> ContainerConfigTests:
    """Parse lines of the form ``RESULT CONTAINER MESSAGE``. Raises ``ValueError``."""
    tested: set[str] = set()
    errors: dict[str, str] = {}
    gaps: dict[str, str] = {}
    for line in lines:
        if line in ("", OFFLINE):
            continue
        match = _LINE.fullmatch(line)
        if match is None:
            raise UnexpectedOutputError.quoting(clean_message(line))
        result, name, message = match[1], match[2], clean_message(match[3])
        if result == "tested":
            tested.add(name)
        elif result == "sandboxed":
            gaps[name] = f"{SANDBOX_REASON}: {message}"
        elif result == "unchecked" or ENVIRONMENT_ERROR.search(message):
            gaps[name] = message or "the configuration test did not run"
        elif OFFLINE in lines and LOOKUP_ERROR.search(message):
            gaps[name] = f"its test {NO_LOOKUPS}"
        elif _SANDBOX_ERROR.search(message):
            gaps[name] = message
        else:
            errors.setdefault(name, message)
    accepted = tuple(sorted(tested - errors.keys() - gaps.keys()))
    return ContainerConfigTests(accepted=accepted, errors=errors, gaps=gaps)


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {"container_configs": reader.fact("container_configs", parse_container_config_tests)}


def _section(network: Network) -> ScriptSection:
    script = (
        _SH("find_daemons", NAMES=DAEMONS.replace("*", ".*"), SANDBOX=shlex.quote(_SANDBOX))
        + shell_functions(network)
        + _SH("each_container", SECONDS=PROGRAM_S)
    )
    source = "nginx -t and other configuration tests, in read-only copies of containers"
    return shell_section("container_configs", SECTION_S, script, source=source)


CONTAINER_CONFIG_TESTS = HostFactTopic(_parse_facts, (_section("none"),))
_WITH_LOOKUPS = _section("dns")


def with_name_lookups(
    sections: tuple[ScriptSection, ...], inventory: Inventory
) -> tuple[ScriptSection, ...]:
    """Let the tests on hosts and in containers use DNS if, and only if, the inventory allows it."""
    allows_dns = inventory.compare.requests and _DNS_PORT not in inventory.compare.exclude_ports
    variant = _WITH_LOOKUPS if allows_dns else WITHOUT_LOOKUPS
    return tuple(variant if section.name == variant.name else section for section in sections)
