"""The name servers that a host itself uses. A boot often regenerates ``/etc/resolv.conf``."""

from __future__ import annotations

from blackstart.drivers.sections import ShellFile, shell_section
from blackstart.hoststate.comparison import Comparison
from blackstart.hoststate.subject import Category, Output, Subject, Trait, lines_with_tag

_RESOLVED_STUB = "127.0.0.53"
_SH = ShellFile(__file__)
_FIX = (
    "ls -l /etc/resolv.conf  # test a lookup on the host; if the change is not intended, "
    "set the name servers in the network configuration or the DHCP server"
)


def _parse_name_servers(output: Output) -> tuple[str, ...]:
    """Return the servers in ``resolv.conf``, with systemd-resolved's in place of its stub."""
    lines = output.lines("name_servers")
    servers, upstream = lines_with_tag(lines, "host"), lines_with_tag(lines, "resolved")
    if _RESOLVED_STUB in servers:
        servers = [*(server for server in servers if server != _RESOLVED_STUB), *upstream]
    return tuple(dict.fromkeys(servers))


def _compare_name_servers(
    comparison: Comparison, old: tuple[str, ...], new: tuple[str, ...]
) -> None:
    """Warn of a server that is gone. It is not a loss, because its successor may answer too."""
    if comparison.rules.isolated:  # a copy gets its name servers from a substitute
        return
    # Routers advertise their IPv6 servers late, and with a prefix that may change.
    missing = [server for server in old if server not in new and not (":" in server and new)]
    if missing:
        before, after = ", ".join(missing), ", ".join(new)
        text = f"the host no longer sends its own DNS queries to {before}; "
        text += f"it now uses {after}" if new else "it has no name server"
        comparison.add_warning("name_servers", text, "host", fix=_FIX, before=before, after=after)


NAME_SERVERS = Subject(
    "name_servers",
    "name servers",
    _compare_name_servers,
    _parse_name_servers,
    (shell_section("name_servers", 20, _SH("name_servers"), source="/etc/resolv.conf"),),
    category=Category.NETWORK_SETTINGS,
    traits=Trait.SECONDARY,
)
