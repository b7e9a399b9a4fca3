"""The command that reboots a node, and the faults to which one without a login may consent."""

# Annotations are not postponed: pydantic would compile each of them again on import.
from collections.abc import Iterator

from pydantic import Field

from blackstart.model.faults.table import faults
from blackstart.model.site.document import Document, InventoryProblem, Path, Rule, entries, section
from blackstart.model.site.power_switch import Identifier
from blackstart.model.site.sections import InventorySection, Reference, ShellLine


class RebootCommand(InventorySection):
    """Your shell command that reboots a node. It runs on the machine that runs blackstart."""

    run: ShellLine
    """The command. It may return at once, fail when its connection drops, or never return."""
    secrets: dict[Identifier, Reference] = Field(default={})
    """References to secrets, which the command gets as environment variables."""


def _check_nodes(document: Document) -> Iterator[InventoryProblem]:
    for name, node in entries(document, "nodes"):
        if (node.get("ssh") or document.get("ssh")) == "none":
            yield from _check_consents_without_login(name, node)


def _check_consents_without_login(name: str, node: Document) -> Iterator[InventoryProblem]:
    consents = section(node, "may_break")
    possible = " and ".join(fault for fault, kind in faults().items() if not kind.needs_login)
    for fault, kind in faults().items():
        if fault not in consents or "nodes" not in kind.applies_to:
            continue
        path: Path = ("nodes", name, "may_break", fault)
        if kind.needs_login:
            yield InventoryProblem(
                path,
                f"{fault} needs a login, but node '{name}' has `ssh: none`",
                f"declare `ssh:` for the node, or remove this consent; only {possible} work "
                "without a login",
            )
        elif fault == "reboot" and node.get("reboot_command") is None:
            yield InventoryProblem(
                path,
                f"node '{name}' has `ssh: none` and no command that reboots it",
                "add `reboot_command: {run: COMMAND}` to the node; a power switch or BMC needs "
                "the consent `power-cut` instead",
            )


RULES: tuple[Rule, ...] = (_check_nodes,)
