"""Run the configuration test of each active service, such as ``nginx -t``.

Each test may take 12 s, and none starts after the first 25 s. If lookups are allowed, the host's
sshd, BIND, Unbound, chrony, WireGuard and firewall are tested without the seccomp filter, because
their tests can only look up names. The guard before a MAAS drill always allows DNS lookups,
whatever ``compare:`` says.
"""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Literal

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    UnexpectedOutputError,
    run,
    shell_section,
)
from blackstart.errors import Rejected
from blackstart.model.hosts.services import SANDBOX_REASON
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.read_only_namespace import with_read_only_mounts
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines
from blackstart.observe.collect.host.unit_settings import for_each_service
from blackstart.pace import paced, paced_seconds
from blackstart.runtime.redaction import mask_log_line

_SH = ShellScriptFile(__file__)
_SUPERVISOR = Path(__file__).with_name("syscall_supervisor.py").read_text()
Network = Literal["dns", "none"]
"""What a configuration test may reach."""
DAEMONS = (
    "nginx|openresty|httpd|apache2|sshd|unbound|named|dnsmasq|haproxy|chronyd|mariadbd|mysqld|smbd"
    "|nmbd|winbindd|redis-server|valkey-server|mosquitto|postgres|postmaster|php-fpm*|lighttpd"
    "|caddy|dovecot"
)
"""A shell pattern for the daemons that ``by_binary`` tests."""
OFFLINE, _UNSUPERVISED = "offline", "unsupervised"
"""The lines that say that tests have no DNS, or that they run in an empty network namespace."""
LOOKUP_ERROR = re.compile(
    r"(?i)host not found|resol(ve|ution)|getaddrinfo|not known|invalid address|bad addr"
)
_NETWORK_ERROR = re.compile(
    rf"{LOOKUP_ERROR.pattern}|unreachable|assign requested|connect|lua|perl|command|child|script"
)
"""Matches errors that an empty network namespace can cause, also in a configuration's own code."""
NO_LOOKUPS = "looks up names, which `compare.requests` or `compare.exclude_ports` forbids"
_NO_NETWORK = "it has no network on a host without Linux 5.5, libseccomp 2.5 and Python 3.9"
_LINE = re.compile(r"(?:(unchecked|sandboxed) )?(\S+\.service) (.+)")
ENVIRONMENT_ERROR = re.compile(
    r"not permitted|Read-only file system|Temporary failure in name resolution|you must be root"
    r"|Cannot allocate memory|Protocol not supported"
)
"""Matches errors that come from the test's environment, not from the configuration."""
_TIMESTAMP = re.compile(
    r"^\[?(\d\d-\w{3}-)?[\d/:TZ. -]{10,}\]?:? *|(?<=\]) (\d+#\d+:| *\(\d+\) :)|\b\d{10}: "
    r"|^\d+:[CM] [\w :.]+ # "
)
"""Matches times and process ids, which would make the same finding differ between runs."""
_LONGEST = 300
SECTION_S = 40
"""The timeout of all tests: enough for one that starts at the end of the budget to time out."""
TIMEOUT_S = paced(45.0)


def clean_message(text: str) -> str:
    """Remove times, process ids and secrets from a test's message, and shorten it."""
    return mask_log_line(" ".join(_TIMESTAMP.sub("", text).split()))[:_LONGEST]


def _parse_test_results(lines: Lines) -> Iterator[tuple[str, str, bool]]:
    """Yield each unit, the message of its configuration test, and whether that test could run."""
    for line in lines:
        if line in ("", OFFLINE, _UNSUPERVISED):
            continue
        match = _LINE.fullmatch(line)
        if match is None:
            raise UnexpectedOutputError.quoting(mask_log_line(line))
        result, unit, message = match[1], match[2], clean_message(match[3])
        if result == "unchecked":
            yield unit, message, False
        elif result == "sandboxed":
            yield unit, f"{SANDBOX_REASON}: {message}", False
        elif OFFLINE in lines and LOOKUP_ERROR.search(message):
            yield unit, f"{SANDBOX_REASON}: it {NO_LOOKUPS}", False
        elif _UNSUPERVISED in lines and _NETWORK_ERROR.search(re.sub(r"\S*/\S*", "", message)):
            yield unit, f"{SANDBOX_REASON}: {_NO_NETWORK} ({message})", False
        else:
            yield unit, message, not ENVIRONMENT_ERROR.search(message)


def parse_rejected_configs(lines: Lines) -> dict[str, str]:
    """Parse the ``UNIT MESSAGE`` lines of services whose configuration test failed."""
    return {unit: message for unit, message, checked in _parse_test_results(lines) if checked}


def parse_untested_configs(lines: Lines) -> dict[str, str]:
    """Return the services whose configuration test could not run, with the reasons."""
    return {unit: message for unit, message, checked in _parse_test_results(lines) if not checked}


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "config_errors": reader.fact("refused", parse_rejected_configs),
        "unchecked_configs": reader.fact("refused", parse_untested_configs),
    }


def shell_functions(network: Network) -> str:
    """Return the shell functions that schedule and run the tests."""
    scheduler = _SH(
        "scheduler",
        SUPERVISOR=shlex.quote(_SUPERVISOR),
        NETWORK=network,
        BUDGET=paced_seconds(25),
        PATIENCE=paced_seconds(2),
    )
    return scheduler + _SH("checkers")


def _section(network: Network, units: str = "'*.service'") -> ScriptSection:
    functions = shell_functions(network) + _SH("units", DAEMONS=DAEMONS)
    return shell_section(
        "refused",
        SECTION_S,
        with_read_only_mounts(for_each_service(functions, units, suffix=" 3>&1 | cat")),
        source="sshd -t, nginx -t and other services' configuration tests",
    )


CHECKERS = HostFactTopic(_parse_facts, (_section("dns"),))
WITHOUT_LOOKUPS = _section("none")


def find_rejected_configs(runner: CommandRunner, host: str, units: Iterable[str]) -> dict[str, str]:
    """Test the configurations of some units, and return the message of each that fails.

    Raises ``DriverError`` if the tests could not be run.
    """
    section = _section("dns", shlex.join(units))
    answers = run(runner, host, (section,), timeout_s=TIMEOUT_S)
    rejected = FactParser(host, (section,), answers).fact(section.name, parse_rejected_configs)
    if rejected.value is None:
        raise Rejected(f"{host}: the configuration tests did not run: {rejected.error}")
    return rejected.value
