"""Record before a fault what could lock the login out, because afterwards nothing can be read."""

from __future__ import annotations

from collections.abc import Iterator

from blackstart.collect.host.boot import DEADLINE_S, collect_boot_facts
from blackstart.drivers.base import CommandRunner
from blackstart.model import mounting
from blackstart.model.host_boot import HostBootFacts

_ACCESS_UNITS = ("ssh.service", "nftables.service", "netfilter-persistent.service")


def read_lockout_risks(runner: CommandRunner, host: str) -> tuple[str, ...]:
    """Return the saved settings that could keep a host from accepting a login after a boot."""
    return tuple(lockout_risks(collect_boot_facts(runner, host, timeout_s=DEADLINE_S)))


def lockout_risks(facts: HostBootFacts) -> Iterator[str]:
    """Yield a sentence for each such setting; a fact that could not be read yields none."""
    for unit, why in (facts.refused.value or {}).items():
        if unit in _ACCESS_UNITS:
            yield f"{unit} rejects its configuration: {why}"
    if login := facts.ssh_login.value:
        yield from (it.problem for it in login.obstacles)
    for firewall in facts.firewalls.value or ():
        if firewall.blocked:
            yield f"the rules in {firewall.file} block {', '.join(firewall.blocked)}"
    if nics := facts.cards.value:
        names = {name for nic in nics for name in (nic.name, *nic.other_names)}
        for stanza in facts.interfaces.value or ():
            if stanza.auto and stanza.name not in names:
                yield f"{stanza.where} configures {stanza.name}, which does not exist"
    rejected = [it for it in facts.mount_options.value or () if it.rejected]
    for line in filter(mounting.is_required, facts.fstab.value or ()):
        invalid = {
            *mounting.misspelled(line),
            *(it.name for it in rejected if it.line == line.line),
        }
        if invalid:
            options = ", ".join(sorted(invalid))
            yield f"{line.where}: the required mount {line.path} has the invalid option {options}"
