"""Add sudo to the commands in a fix."""

from __future__ import annotations

import re
import shlex

from blackstart.model.results.fixes import EDITOR_COMMAND, QUOTED, ROOT_PROGRAMS
from blackstart.model.site.inventory import Inventory

_COMMAND = re.compile(
    r"(?:^|(?<=[;:] )|(?<=&& |\|\| ))"
    rf"(?:(?:sudo|{re.escape(EDITOR_COMMAND)}|\S*kubectl(?= --kubeconfig)"
    rf"|{'|'.join(ROOT_PROGRAMS)})"
    r"(?=[ ;,]|$)|mount(?= ['/-]))"
    rf"(?:{QUOTED}|(?![;,.] | && | \|\| | \(| +#)[^'\"])*"
)
"""Matches a command, from the start of a clause to the punctuation that ends it."""
_WRITES_TEXT = re.compile(rf"((?:echo|printf) (?:{QUOTED}|[^'\">|])+?) (>>?) ?(['/].*)")


def with_sudo(fix: str) -> str:
    """Return a fix in which each command that needs root runs through sudo."""

    def elevated(match: re.Match[str]) -> str:
        command = match[0]
        if command.startswith("sudo ") or " | sudo tee " in command:
            return command
        if "$(" not in command and (written := _WRITES_TEXT.fullmatch(command)):
            return f"{written[1]} | sudo tee {'-a ' * (written[2] == '>>')}{written[3]}"
        if "--user" in command.split() and not re.search(r"^runuser| (-M|--machine)", command):
            return command
        needs_shell = re.search(r"[>|]", re.sub(QUOTED, "", command))
        return f"sudo sh -c {shlex.quote(command)}" if needs_shell else f"sudo {command}"

    return _COMMAND.sub(elevated, fix)


def for_login_of(host: str, inventory: Inventory, fix: str) -> str:
    """Return a fix with sudo, if the host has a login other than root."""
    login = inventory.ssh_of(host) if host in inventory.nodes or host in inventory.guests else None
    return with_sudo(fix) if login and login.user != "root" else fix
