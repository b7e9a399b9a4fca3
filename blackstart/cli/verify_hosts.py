"""``blackstart verify HOST``: builds a temporary inventory for hosts on the command line."""

from __future__ import annotations

import re
import shlex
import shutil
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from blackstart.directories import VERIFIED
from blackstart.discover.hosts import HostFound
from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.invocation import program_command
from blackstart.model.act import REBOOT, UPGRADE
from blackstart.model.cause import Cause, needs_root_cause, no_systemd_cause
from blackstart.model.families import bracket_ipv6
from blackstart.model.finding import Breaks, Finding, Severity
from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Verdict

RECORDS = VERIFIED / "hosts"
"""The directory of the latest results for hosts without an inventory."""
FILES = (".yaml", ".yml", ".json", ".ini")
DOCTOR = re.compile(r"doctor --inventory (?:'[^']*'|\S+)")
"""Matches a ``doctor`` command for the temporary inventory, which is deleted after the run."""
OR_SUDO = "or allow the user to run sudo, and pass its password with --sudo-password env:NAME"
SUDO_FINDS = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""The PATH that sudo uses instead of the user's (secure_path in sudoers(5))."""


@dataclass(frozen=True, slots=True)
class Named:
    """The hosts given to ``blackstart verify HOST...``, with the inventory generated for them.

    - ``typed``: the host arguments and ssh options, as on the command line.
    - ``text``: the inventory as YAML.
    - ``here``: the hosts that are this computer.
    - ``act``: the operation to decide on by default, such as a reboot.
    - ``unseen``: unproven findings about what discovery could not read.
    - ``as_root``: for each host, the command that verifies it as root.
    """

    typed: str
    text: str
    inventory: Inventory
    here: tuple[str, ...]
    act: str
    unseen: tuple[Finding, ...]
    as_root: Mapping[str, str]

    @property
    def record(self) -> Path:
        """Return the file that stores the latest result for these hosts."""
        names = "+".join(sorted(self.inventory.nodes))
        return RECORDS / f"{names[:200]}.json"

    def adapt_findings(self, found: Iterable[Finding]) -> Iterator[Finding]:
        """Yield the findings, including those of discovery, with fixes that need no inventory."""
        remedies = {needs_root_cause(name).name: fix for name, fix in self.as_root.items()}
        for item in (*found, *self.unseen):
            if item.because is None:
                yield item
            else:
                fix = remedies.get(item.because.name, item.because.fix)
                fix = DOCTOR.sub(lambda _: f"verify {self.typed}", fix)
                yield item.model_copy(update={"because": replace(item.because, fix=fix)})


def read_named(
    hosts: Sequence[str], key: str | None, known: str | None, sudo_password: str | None = None
) -> Named:
    """Discover the hosts on the command line; this computer is read without ssh.

    Raises ``UsageError`` for an invalid host, and ``Unproven`` if a login is rejected or no host
    responds.
    """
    from blackstart.cli.discover_hosts import (
        LeftOut,
        hosts_to_read,
        parse_discovered_inventory,
        read_hosts,
    )
    from blackstart.cli.logins import default_ssh_access
    from blackstart.discover.document import render_hosts_inventory

    for text in hosts:
        if "/" in text or text.endswith(FILES):
            what = f"{text} looks like a file, not a host"
            raise UsageError(f"{what}; to verify an inventory, use --inventory {shlex.quote(text)}")
    wanted, _ = hosts_to_read(
        hosts, (), (), default_ssh_access(None, key, known, sudo_password), own=True
    )
    try:
        read = read_hosts(wanted, alone=False)
    except BlackstartError as error:  # a rejected login says nothing about the next boot
        raise Unproven(str(error)) from None
    if not read:
        raise Unproven("\n".join(read.left_out))
    text = render_hosts_inventory(read, datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"))
    inventory = parse_discovered_inventory(text)
    nodes = {str(node.address): name for name, node in inventory.nodes.items()}
    found = {nodes[host.address]: host for host in read.found if host.address in nodes}
    options = {"--ssh-key": key, "--known-hosts": known, "--sudo-password": sudo_password}
    given = [word for name, value in options.items() if value for word in (name, value)]
    return Named(
        typed=shlex.join([*hosts, *given]),
        text=text,
        inventory=inventory,
        here=tuple(name for name, host in found.items() if host.here),
        act=f"{REBOOT}:{next(iter(found))}" if len(wanted) == len(found) == 1 else UPGRADE,
        unseen=(
            *(
                _unreachable_finding(it.host, it.reason)
                for it in read.left_out
                if isinstance(it, LeftOut)
            ),
            *(item for name, host in found.items() for item in _container_findings(name, host)),
        ),
        as_root={name: _verify_as_root_command(host, given) for name, host in found.items()},
    )


def _unreachable_finding(name: str, reason: str) -> Finding:
    """Return the finding for a host that did not respond."""
    fix = f"check that {name} is powered on and reachable"
    cause = Cause(name, f"{name} could not be read: {reason}", fix)
    return _unproven_finding("host_is_read", "Every named host can be read.", name, cause)


def _container_findings(name: str, host: HostFound) -> Iterator[Finding]:
    """Yield an unproven finding for a container, because only its host shows whether it starts."""
    kind = host.seen.container.value
    if kind:
        claim = "A container is started by its host."
        yield _unproven_finding(
            "container_starts_with_its_host", claim, name, no_systemd_cause(name, kind)
        )


def _unproven_finding(check: str, claim: str, target: str, cause: Cause) -> Finding:
    return Finding(
        check=check,
        target=target,
        verdict=Verdict.UNPROVEN,
        severity=Severity.CRITICAL,
        breaks=Breaks.BOOT,
        claim=claim,
        problem=cause.problem,
        because=cause,
    )


def _verify_as_root_command(host: HostFound, options: Sequence[str]) -> str:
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
