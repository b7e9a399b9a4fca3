"""Collect the findings, terminal lines and JSON of ``verify`` before or after an upgrade."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any, Protocol

from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import Finding, FindingImpact, FindingOrigin, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.model import HostState
from blackstart.predict.upgrades import comparison
from blackstart.predict.upgrades.store import (
    state_files,
)
from blackstart.runtime.invocation import blackstart_command, program_command

KEPT, WAY_BACK, NEW_KERNEL = "state_is_kept", "way_back_is_open", "new_kernel_runs"
CLAIMS: Mapping[str, str] = {
    KEPT: "The host's state from before the upgrade is saved.",
    WAY_BACK: "The running kernel can still be booted after the upgrade.",
    NEW_KERNEL: "The host runs the kernel that the upgrade installed.",
    **comparison.CLAIMS,
}
"""The descriptions of the checks that exist only before or after an upgrade."""


class CommandLineHosts(Protocol):
    """Hosts that are named on the command line instead of in an inventory."""

    @property
    def typed(self) -> str:
        """Return the hosts and ssh options as they were typed."""

    @property
    def here(self) -> tuple[str, ...]:
        """Return the hosts that are this computer."""


def is_wholly_unreadable(state: HostState) -> bool:
    """Return whether not even the basic parts of a state could be read."""
    return not any(part.known for part in (state.system, state.units, state.ports))


def format_time(moment: datetime) -> str:
    """Return the time of a saved state for messages."""
    return f"{moment:%Y-%m-%d %H:%M} UTC"


@dataclass
class UpgradeVerifyRun:
    """The upgrade-specific part of one ``verify`` run, before or after an upgrade.

    It collects ``findings``, terminal ``lines`` (label and text), and a JSON ``document``.
    """

    inventory: Inventory
    named: CommandLineHosts | None
    now: datetime
    everything: bool = False
    findings: list[Finding] = field(default_factory=list)
    lines: list[tuple[str, str]] = field(default_factory=list)
    document: dict[str, Any] = field(default_factory=dict)
    step_lines: set[tuple[str, str]] = field(default_factory=set)

    def command(self, words: str) -> str:
        """Return the ``verify`` command line with these arguments, for the same hosts."""
        if self.named is None:
            return blackstart_command(f"verify {words}")
        return f"{program_command()} verify {self.named.typed} {words}"

    def state_files(self, host: str) -> tuple[Path, ...]:
        """Return where a host's saved state may be, the file to write to first."""
        return state_files(self.inventory, host, self.named.here if self.named else None)

    def add_finding(self, check: str, host: str, verdict: Verdict, **more: Any) -> None:
        """Record a finding, by default as a warning."""
        more = {"severity": Severity.WARNING, "breaks": FindingImpact.VISIBILITY, **more}
        finding = Finding(
            check=check,
            target=host,
            verdict=verdict,
            claim=CLAIMS[check],
            origin=FindingOrigin.UPGRADE,
            **more,
        )
        self.findings.append(finding)

    def report_unreadable_host(self, host: str, state: HostState, severity: Severity) -> None:
        """Record that nothing could be read of a host."""
        problem = f"the state of {host} could not be read: {state.system.error}"
        again = self.command(f"--{self.document['when']} upgrade")
        because = FindingRootCause(f"state of {host}", problem, f"try again: {again}")
        self.add_finding(
            KEPT, host, Verdict.UNPROVEN, problem=problem, because=because, severity=severity
        )

    def as_root(self, host: str, commands: str) -> str:
        """Add sudo to each command of a list, unless the host's login is root."""
        login = self.inventory.ssh_of(host)
        if not commands or login is None or login.user == "root":
            return commands
        return " && ".join(f"sudo {it}" for it in commands.split(" && "))
