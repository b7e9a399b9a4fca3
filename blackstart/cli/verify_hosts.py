"""``blackstart verify HOST``: hosts that no inventory declares, read as ``discover`` reads them."""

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
from blackstart.invocation import program
from blackstart.model.act import REBOOT, UPGRADE
from blackstart.model.cause import Cause, not_booted, only_root
from blackstart.model.families import in_url
from blackstart.model.finding import Breaks, Finding, Severity
from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Verdict

RECORDS = VERIFIED / "hosts"
"""The last decisions about named hosts."""
FILES = (".yaml", ".yml", ".json", ".ini")
DOCTOR = re.compile(r"doctor --inventory (?:'[^']*'|\S+)")
"""In a remedy it names the temporary inventory of these hosts, which is gone when one reads it."""
OR_SUDO = "or let the user run sudo; --sudo-password env:NAME gives its password"
SUDO_FINDS = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""Where sudo looks for a program, whatever the user's own PATH (sudoers(5), secure_path)."""


@dataclass(frozen=True, slots=True)
class Named:
    """Hosts as the command line names them: ``typed`` are the words, with the options for ssh.

    ``text`` is the inventory that ``discover`` would write, ``here`` those of it that are this
    machine, ``act`` what the decision is for, ``unseen`` what nobody can say without a declaration,
    ``as_root`` the command that reads a host as root.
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
        """The file for the last decision about these hosts; that of a declared site is another."""
        names = "+".join(sorted(self.inventory.nodes))
        return RECORDS / f"{names[:200]}.json"

    def told(self, found: Iterable[Finding]) -> Iterator[Finding]:
        """The findings, with the remedy that fits a host without an inventory."""
        remedies = {only_root(name).name: fix for name, fix in self.as_root.items()}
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
    """Read hosts, this machine without ssh.

    Raises ``UsageError`` for what is no host, ``Unproven`` with every refusal or when none answers.
    """
    from blackstart.cli.discover_hosts import as_declared, asked, read_hosts
    from blackstart.cli.logins import plain_access
    from blackstart.discover.document import hosts_text

    for text in hosts:
        if "/" in text or text.endswith(FILES):
            what = f"{text} is a file and not a host"
            raise UsageError(f"{what}; write --inventory {shlex.quote(text)}")
    wanted, _ = asked(hosts, (), (), plain_access(None, key, known, sudo_password), own=True)
    try:
        read = read_hosts(wanted, alone=False)
    except BlackstartError as error:  # a refusal says nothing about the next boot
        raise Unproven(str(error)) from None
    if not read:
        raise Unproven("\n".join(read.left_out))
    text = hosts_text(read, datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"))
    inventory = as_declared(text)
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
            *map(_unread, read.left_out),
            *(item for name, host in found.items() for item in _undeclared(name, host)),
        ),
        as_root={name: _as_root(host, given) for name, host in found.items()},
    )


def _unread(why: str) -> Finding:
    """A host that gave no answer."""
    name, _, reason = why.partition(": ")
    cause = Cause(name, f"{name} is not read: {reason}", f"see whether {name} is on and reachable")
    return _unproven("host_is_read", "Every host that was named is read.", name, cause)


def _undeclared(name: str, host: HostFound) -> Iterator[Finding]:
    """Yield the finding that only a container's host shows whether it starts."""
    kind = host.seen.container.value
    if kind:
        claim = "A container is started by its host."
        yield _unproven("container_starts_with_its_host", claim, name, not_booted(name, kind))


def _unproven(check: str, claim: str, target: str, cause: Cause) -> Finding:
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


def _as_root(host: HostFound, options: Sequence[str]) -> str:
    """The command that reads a host as root."""
    if not host.here:
        port = "" if host.access.port == 22 else f":{host.access.port}"
        place = f"root@{in_url(host.called) if port else host.called}{port}"
        return f"{program()} verify {shlex.join([place, *options])}  # {OR_SUDO}"
    own = Path(sys.argv[0]).absolute()
    found = shutil.which("blackstart", path=SUDO_FINDS)
    words = [sys.executable, "-m", "blackstart"]
    if own.name == "blackstart":
        words = ["blackstart" if found and own.samefile(found) else str(own)]
    return shlex.join(["sudo", *words, "verify", "localhost"])
