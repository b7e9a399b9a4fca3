"""The guests of a hypervisor, as its processes show them."""

import re

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.observe.hoststate.guests.model import VIRTUAL_MACHINE
from blackstart.observe.hoststate.subject_base import HostStateTopic, HostStateTopicGroup, Lines

_SH = ShellScriptFile(__file__)


def _parse_guests(lines: Lines) -> tuple[str, ...]:
    found = set()
    for line in lines:
        if match := re.match(r"\[lxc monitor\] \S+ (\S+)", line):
            found.add(f"container {match[1]}")
        elif match := re.search(r" -(?:id|name) (?:guest=)?([^,\s]+)", line):
            found.add(VIRTUAL_MACHINE + match[1])
        elif match := re.search(r"(?:libvirt_lxc --name|lxc-start.* -n) (\S+)", line):
            found.add(f"container {match[1]}")
    return tuple(sorted(found))


GUESTS = HostStateTopic(
    "guests",
    "guests",
    lambda *_: None,  # ``observe.hoststate.guests`` compares them
    lambda output: _parse_guests(output.lines("guests")),
    (shell_section("guests", 30, _SH("guests"), source="/proc"),),
    category=HostStateTopicGroup.GUESTS,
)
