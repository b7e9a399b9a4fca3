"""The jails of fail2ban. A jail without a ban leaves no trace in the firewall."""

from blackstart.drivers.sections import only_if_installed, program_section
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicGroup,
)

_NOT_RUNNING = 255
_STATUS = program_section(
    "jails", 30, "fail2ban-client", "status", statuses=(0, _NOT_RUNNING), source="fail2ban-client"
)


def _parse_jails(output: HostScriptOutput) -> tuple[str, ...]:
    listed = " ".join(output.lines("jails")).partition("Jail list:")[2]
    return tuple(sorted(listed.replace(",", " ").split()))


def _compare_jails(
    comparison: HostStateChangesBuilder, old: tuple[str, ...], new: tuple[str, ...]
) -> None:
    for jail in (it for it in old if it not in new):
        text, unit = f"the fail2ban jail {jail} no longer runs", "fail2ban.service"
        comparison.add_missing(
            "jails", text, "fail2ban-client --test", jail, owner=unit, before="running"
        )


JAILS = HostStateTopic(
    "jails",
    "jails of fail2ban",
    _compare_jails,
    _parse_jails,
    (only_if_installed(_STATUS, "fail2ban-client", ":"),),
    counts=("jail", len),
    category=HostStateTopicGroup.NETWORK_SETTINGS,
)
