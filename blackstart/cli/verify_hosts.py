"""``blackstart verify HOST``: builds a temporary inventory for hosts on the command line."""

import shlex
import shutil
import sys
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.model.outages.operation import REBOOT, UPGRADE
from blackstart.model.results.cause import FindingRootCause, no_systemd_cause
from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.ip_addresses import bracket_ipv6
from blackstart.observe.discover.hosts import DiscoveredHost
from blackstart.runtime.invocation import program_command
from blackstart.verify.verification.named_hosts import AdHocInventory
lazy from blackstart.cli.discover_hosts import (
    DiscoveryTarget,
    KeysRefused,
    SkippedHostMessage,
    hosts_to_read,
    parse_discovered_inventory,
    read_hosts,
    report_stale_address,
)
lazy from blackstart.cli.logins import default_ssh_access
lazy from blackstart.drivers.ssh.connection import SshTarget
lazy from blackstart.observe.discover.document import render_hosts_inventory

FILES = (".yaml", ".yml", ".json", ".ini")
OR_SUDO = "or allow the user to run sudo, and pass its password with --sudo-password env:NAME"
SUDO_FINDS = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""The PATH that sudo uses instead of the user's (secure_path in sudoers(5))."""


class NoHostResponds(Unproven):
    """None of the named hosts could be reached."""


class LoginsRefused(Unproven):
    """These ``targets`` accept none of our keys, which is normal for a moment during a boot."""

    def __init__(self, message: str, targets: Mapping[str, SshTarget]) -> None:
        super().__init__(message)
        self.targets = targets


def read_named(
    hosts: Sequence[str], key: str | None, known: str | None, sudo_password: str | None = None
) -> AdHocInventory:
    """Discover the hosts on the command line; this computer is read without ssh.

    Raises ``UsageError`` for an invalid host, and ``Unproven`` if a login is rejected or no host
    responds.
    """
    for text in hosts:
        if "/" in text or text.endswith(FILES):
            what = f"{text} looks like a file, not a host"
            raise UsageError(f"{what}; to verify an inventory, use --inventory {shlex.quote(text)}")
    wanted, _ = hosts_to_read(
        hosts, (), (), default_ssh_access(None, key, known, sudo_password), own=True
    )
    stale: dict[str, str] = {}

    def note_stale_address(item: DiscoveryTarget, host: DiscoveredHost) -> None:
        report_stale_address(item, host)
        if not item.access.jump:
            stale[host.address] = item.host

    try:
        read = read_hosts(wanted, alone=False, on_stale=note_stale_address)
    except KeysRefused as error:
        raise LoginsRefused(str(error), error.targets) from None
    except BlackstartError as error:  # a rejected login says nothing about the next boot
        raise Unproven(str(error)) from None
    if not read:
        raise NoHostResponds("\n".join(read.left_out))
    text = render_hosts_inventory(read, datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"))
    inventory = parse_discovered_inventory(text)
    found = {name: host for host in read.found if (name := _node_name(host, inventory))}
    options = {"--ssh-key": key, "--known-hosts": known, "--sudo-password": sudo_password}
    given = [word for name, value in options.items() if value for word in (name, value)]
    skipped = [message for message in read.left_out if isinstance(message, SkippedHostMessage)]
    return AdHocInventory(
        typed=shlex.join([*hosts, *given]),
        text=text,
        inventory=inventory,
        here=tuple(name for name, host in found.items() if host.here),
        act=f"{REBOOT}:{next(iter(found))}" if len(wanted) == len(found) == 1 else UPGRADE,
        unseen=(
            *(_unreachable_finding(message.host, message.reason) for message in skipped),
            *(item for name, host in found.items() for item in _container_findings(name, host)),
        ),
        as_root={name: _verify_as_root_command(host, given) for name, host in found.items()},
        unreachable={message.host: message.reason for message in skipped},
        unresolved={
            name: stale[host.address] for name, host in found.items() if host.address in stale
        },
    )


def _node_name(host: DiscoveredHost, inventory: Inventory) -> str | None:
    """Return a host's name as a node. Its cluster may list it under another of its addresses."""
    names = {str(node.address): name for name, node in inventory.nodes.items()}
    addresses = (host.address, *sorted(host.addresses))
    return next((names[address] for address in addresses if address in names), None)


def _unreachable_finding(name: str, reason: str) -> Finding:
    """Return the finding for a host that did not respond."""
    fix = f"check that {name} is powered on and reachable"
    cause = FindingRootCause(name, f"{name} could not be read: {reason}", fix)
    return _unproven_finding("host_is_read", "Every named host can be read.", name, cause)


def _container_findings(name: str, host: DiscoveredHost) -> Iterator[Finding]:
    """Yield an unproven finding for a container, because only its host shows whether it starts."""
    kind = host.seen.container.value
    if kind:
        claim = "A container is started by its host."
        yield _unproven_finding(
            "container_starts_with_its_host", claim, name, no_systemd_cause(name, kind)
        )


def _unproven_finding(check: str, claim: str, target: str, cause: FindingRootCause) -> Finding:
    return Finding(
        check=check,
        target=target,
        verdict=Verdict.UNPROVEN,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim=claim,
        problem=cause.problem,
        because=cause,
    )


def _verify_as_root_command(host: DiscoveredHost, options: Sequence[str]) -> str:
    """Return the command that verifies a host as root."""
    if not host.here:
        port = "" if host.access.port == 22 else f":{host.access.port}"
        place = f"root@{bracket_ipv6(host.called) if port else host.called}{port}"
        return f"{program_command()} verify {shlex.join([place, *options])}  # {OR_SUDO}"
    own = Path(sys.argv[0]).absolute()
    found = shutil.which("blackstart", path=SUDO_FINDS)
    words = [sys.executable, "-m", "blackstart"]
    if own.name == "blackstart":
        words = ["blackstart" if found and own.samefile(found) else str(own)]
    return shlex.join(["sudo", *words, "verify", "localhost"])
