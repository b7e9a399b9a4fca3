"""Save what a person needs to restore a host manually, before any fault is armed.

Keys, passwords, tokens and all comments (people keep passwords in a guest's notes) are removed
before the text is written anywhere. A command may contain a secret in any form, so only commands
that configure a network are kept.
"""

import shlex
from collections.abc import Iterable, Mapping

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    ScriptSectionOutput,
    program_section,
    require_outputs,
    run,
    shell_section,
)
from blackstart.drivers.timeouts import observe
from blackstart.model.hypervisors.guest_tools import ROWS
from blackstart.model.snapshots.facts import Observed
from blackstart.pace import paced
from blackstart.runtime.redaction import redact_config_lines

TIMEOUT_S = paced(40.0)
_GUESTS = "\n".join(
    [
        "for vmid in $1; do",
        "    found=no",
        *(row.configuration for row in ROWS),
        '    [ "$found" = yes ] || { echo "guest $vmid is not defined on this host" >&2; exit 1; }',
        "done",
    ]
)
_FILES = """\
for file in %s; do
    [ -f "$file" ] || continue
    echo "== $file"; cat "$file" || exit 1
done"""
_NETWORK = "/etc/network/interfaces /etc/network/interfaces.d/* /etc/netplan/*.yaml "
_NETWORK += "/etc/systemd/network/*.network /etc/systemd/network/*.netdev"

SECTIONS = (
    shell_section("guests", 8, _GUESTS),
    shell_section("fstab", 4, _FILES % "/etc/fstab"),
    program_section("addresses", 4, "ip", "addr"),
    program_section("routes", 4, "ip", "route"),
    shell_section("network", 4, _FILES % _NETWORK),
    shell_section("exports", 4, _FILES % "/etc/exports /etc/exports.d/*"),
    program_section("devices", 8, "lsblk", "-f"),
    program_section("mounts", 5, "findmnt", "--noheadings", "-o", "TARGET,SOURCE,FSTYPE,OPTIONS"),
    shell_section("cluster", 5, _FILES % "/etc/pve/storage.cfg /etc/pve/corosync.conf"),
)
NEEDED = ("guests", "fstab", "addresses", "routes")
"""The sections without which a host cannot be restored; if one fails, the whole fact does."""


def collect_rescue_notes(runner: CommandRunner, host: str, guests: Iterable[str]) -> Observed[str]:
    """Collect the rescue notes for a host and these guests; an error if a needed part fails."""

    def read() -> str:
        answers = run(runner, host, SECTIONS, arguments=(" ".join(guests), ""), timeout_s=TIMEOUT_S)
        require_outputs({name: answers[name] for name in NEEDED})  # raises when one of them failed
        return format_rescue_notes(host, answers)

    return observe(f"ssh {host}", read)


def format_rescue_notes(host: str, answers: Mapping[str, ScriptSectionOutput]) -> str:
    """Format the rescue notes: each section's output under its name, without secrets."""
    parts = [f"# State of {host} before the drill. Secrets and comments have been removed."]
    for section in SECTIONS:
        answer = answers[section.name]
        parts.append(f"\n## {section.name}")
        if answer.error is not None:
            parts.append(f"could not be read: {shlex.quote(answer.error)}")
        parts += redact_config_lines(answer.lines)
    return "\n".join([*parts, ""])
