"""The name servers that a host itself uses. A boot often regenerates ``/etc/resolv.conf``."""

from __future__ import annotations

from functools import partial

from blackstart.drivers.sections import shell_section
from blackstart.hoststate.comparison import Comparison
from blackstart.hoststate.model import UNAVAILABLE
from blackstart.hoststate.subject import Category, Output, Subject, Trait, Unknown
from blackstart.linux import resolvers

_FIX = (
    "ls -l /etc/resolv.conf  # test a lookup on the host; if the change is not intended, "
    "set the name servers in the network configuration or the DHCP server"
)


def _parse_name_servers(output: Output) -> tuple[str, ...]:
    """Return the servers in ``resolv.conf``, and those behind a stub.

    dnsmasq's own address is kept, because the states of version 0.5.0 have only that one.
    """
    read = partial(resolvers.file_in_output, output.lines("name_servers"))
    try:
        servers = resolvers.parse_servers(read(resolvers.RESOLV_CONF))
        servers += resolvers.upstream_servers(read)
    except OSError as error:
        raise Unknown(f"{UNAVAILABLE}{error}") from None
    return tuple(server for server in dict.fromkeys(servers) if server != resolvers.RESOLVED_STUB)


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
    (shell_section("name_servers", 20, resolvers.SCRIPT, source=resolvers.RESOLV_CONF),),
    category=Category.NETWORK_SETTINGS,
    traits=Trait.SECONDARY,
)
