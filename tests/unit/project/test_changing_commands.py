"""A suggested command that changes a host is built only in ``model/repairs``, from a kind."""

import ast
import re

import pytest

from blackstart.model.results.fix_text import changing_commands
from tests.support.paths import ROOT

SUGGESTS = re.compile(r"\b(fix|Fix|remedy|advice)\b|_fix\b|add_(loss|missing|warning)")
EXEMPT_FILES = (
    "blackstart/model/repairs/",
    "blackstart/model/results/fix_text.py",
    # Public helpers for custom checks.
    "blackstart/checking/fixes.py",
    "blackstart/checking/packages.py",
    # These run their commands themselves: on the rack, in a twin, or as a fault or undo.
    "blackstart/practice/",
    "blackstart/drills/engine/measurements/restarts.py",
    *(
        f"blackstart/copies/twin/{name}.py"
        for name in ("boot", "shell", "races/holds", "site/catch_up")
    ),
    *(
        f"blackstart/drills/faults/{name}.py"
        for name in ("guest_stop", "lease_renewal", "nas", "nas_cut_off")
    ),
)
CUSTOM_HELPERS = re.compile(r"(?<!def )\b(append_lines|add_drop_in|rebuild_initrd)_command\(")
HARMLESS = re.compile(
    r"systemctl (daemon-reload|edit)|apt-get (update|-d )|dnf makecache|kubectl config view"
    r"|docker[ -]compose (config|version)"
)
PROSE = re.compile(
    r"(k3s|apt|btrfs|incus|ethtool) (?!install|replace|config|-)|mount /x$|\S+$|docker \w+$"
    r"|.*\)$|.* (is|names|expects|failed|filter)\b"
)
"""Matches a sentence that names a program or a mount."""
EXCEPTIONS = {
    # It describes what was done in the twin.
    "blackstart/copies/twin/guests/hypervisor.py": {"pvecm expected 1"},
    # It removes a file of blackstart on the controller.
    "blackstart/drills/safety/open_drills.py": {"rm /x"},
    # The mount exists only in the private namespace of a listing.
    "blackstart/observe/hoststate/subjects/network_mounts.py": {"mount --bind /x /tmp"},
    # This is the maintenance that the owner has asked about.
    "blackstart/predict/upgrades/steps.py": {
        "apt-get dist-upgrade",
        "dnf upgrade",
        "systemctl reboot",
    },
    # It shows an order.
    "blackstart/reports/boot_graph/outlook.py": {"x > /x"},
}


def literals(source):
    """Yield each string that is not a docstring, with a placeholder for its variable parts."""
    skipped = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Expr):
            skipped.add(node.value)
        elif isinstance(node, ast.JoinedStr | ast.TemplateStr):
            skipped.update(node.values)
            parts = (part.value if isinstance(part, ast.Constant) else "/x" for part in node.values)
            yield "".join(parts)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in skipped:
            yield node.value


def unproven_commands(source):
    commands = (command for text in literals(source) for command in changing_commands(text))
    unproven = {text for text in commands if not (HARMLESS.match(text) or PROSE.match(text))}
    return unproven | set(CUSTOM_HELPERS.findall(source))


@pytest.mark.parametrize(
    "source",
    [
        'fix = f"chown {user} {path}"',
        'fix = "correct the name, then: ifreload -a"',
        'fix = "ip route  # then run `ip route add default via 192.0.2.1`"',
        'fix = f"echo {line} >>{file}"',
        "fix = append_lines_command(file, line)",
    ],
)
def test_command_without_a_kind_is_detected(source):
    assert unproven_commands(source)


@pytest.mark.extended
def test_no_module_suggests_a_change_without_a_kind():
    unproven = {}
    for file in (*ROOT.glob("blackstart/**/*.py"), *ROOT.glob("checks/*.py")):
        name = str(file.relative_to(ROOT))
        source = file.read_text()
        if SUGGESTS.search(source) and not name.startswith(EXEMPT_FILES):
            unproven[name] = unproven_commands(source)
    assert {name: commands for name, commands in unproven.items() if commands} == EXCEPTIONS
