"""Hosts that are named on the command line, without an inventory."""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from blackstart.model.outages.operation import REBOOT
from blackstart.model.results.cause import FindingRootCause, needs_root_cause
from blackstart.model.results.finding import Finding
from blackstart.model.results.fixes import map_text
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.without_ssh import WITHOUT_SSH, ssh_none_cause
from blackstart.runtime.directories import VERIFIED
from blackstart.runtime.invocation import program_command

RECORDS = VERIFIED / "hosts"
"""The directory of the latest results for hosts without an inventory."""
DOCTOR = re.compile(r"doctor --inventory (?:'[^']*'|\S+)")
"""Matches a ``doctor`` command for the temporary inventory, which is deleted after the run."""
NEEDS_INVENTORY = re.compile(r"\b(power|addresses) --inventory (?:'[^']*'|[^\s`]+)")
"""Matches the commands for that inventory that have no form with host names."""


def ssh_endpoints(inventory: Inventory) -> dict[str, str]:
    """Return the address and port of each node that has a login."""
    return {
        name: f"{node.address}:{login.port}"
        for name, node in inventory.nodes.items()
        if (login := inventory.ssh_of(name))
    }


@dataclass(frozen=True, slots=True)
class AdHocInventory:
    """The hosts given to ``blackstart verify HOST...``, with the inventory generated for them.

    - ``typed``: the host arguments and ssh options, as on the command line.
    - ``text``: the inventory as YAML.
    - ``here``: the hosts that are this computer.
    - ``act``: the operation to decide on by default, such as a reboot.
    - ``unseen``: unproven findings about what discovery could not read.
    - ``as_root``: for each host, the command that verifies it as root.
    - ``operation``: the option to repeat in a suggested command, such as ``--after reboot:pve1``.
    - ``unreachable``: the error of each host that did not respond.
    - ``unresolved``: the DNS name of each node that was read at its last known address.
    """

    typed: str
    text: str
    inventory: Inventory
    here: tuple[str, ...]
    act: str
    unseen: tuple[Finding, ...]
    as_root: Mapping[str, str]
    operation: str = ""
    unreachable: Mapping[str, str] = field(default_factory=dict)
    unresolved: Mapping[str, str] = field(default_factory=dict)

    @property
    def record(self) -> Path:
        """Return the file that stores the latest result for these hosts."""
        names = "+".join(sorted(self.inventory.nodes))
        return RECORDS / f"{names[:200]}.json"

    def with_node(self, operation: str | None) -> str | None:
        """Complete ``reboot`` with the named host, because its cluster adds further nodes."""
        return self.act if operation == REBOOT and self.act.startswith(REBOOT) else operation

    def adapt_findings(self, found: Iterable[Finding]) -> Iterator[Finding]:
        """Yield the findings, including those of discovery, with fixes that need no inventory."""
        remedies = {needs_root_cause(name).name: fix for name, fix in self.as_root.items()}
        unnamed = self._unnamed_causes()
        for item in (*found, *self.unseen):
            update: dict[str, object] = {
                "fix": map_text(item.fix, self._adapt_commands),
                "evidence": tuple(map(self._adapt_commands, item.evidence)),
            }
            if item.because is not None and item.because in unnamed:
                update["because"] = cause = unnamed[item.because]
                update["problem"] = item.problem.replace(WITHOUT_SSH, cause.problem)
            elif item.because is not None:
                fix = remedies.get(item.because.name, item.because.fix)
                update["because"] = replace(item.because, fix=map_text(fix, self._adapt_commands))
            yield item.model_copy(update=update)

    def _unnamed_causes(self) -> dict[FindingRootCause, FindingRootCause]:
        """Replace the cause for each node that is known only through its cluster."""
        inventory = self.inventory
        nodes = [
            name
            for name, node in inventory.nodes.items()
            if node.api and not inventory.ssh_of(name)
        ]
        user, at, first = self.typed.partition(" ")[0].rpartition("@")
        # known_hosts probably lists the other nodes in the same way as the first.
        short, dot, domain = first.partition(".")
        hosts = [
            name + dot + domain if short in inventory.nodes else inventory.nodes[name].address
            for name in nodes
        ]
        logins = shlex.join(f"{user}{at}{host}" for host in hosts)
        command = f"{program_command()} verify {self.typed} {logins} {self.operation}".rstrip()
        return {
            ssh_none_cause(name): FindingRootCause(
                name, f"{name} was not named, so it is not read", command
            )
            for name in nodes
        }

    def _adapt_commands(self, text: str) -> str:
        """Replace each command for the temporary inventory by one that works after the run."""
        verify = f"verify {self.typed}"
        save = f"{verify} --save home.yaml; {program_command()}"
        text = NEEDS_INVENTORY.sub(lambda match: f"{save} {match[1]} --inventory home.yaml", text)
        return DOCTOR.sub(lambda _: verify, text)
