"""Resolve host names, and fall back to their last known addresses while DNS is down.

An old address may belong to another machine by now. So use this module only for connections that
verify the peer under its name, by a host key or a certificate, and never for probes.

The fallback applies to hosts on the command line, jump hosts, and the ``https://`` URLs of BMCs and
MAAS.
"""

import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from blackstart.drivers.timeouts import in_background
from blackstart.model.values.ip_addresses import family
from blackstart.runtime.directories import user_state_directory
lazy from blackstart.ui.output import write_atomically

LOOKUP_S = 1.5
"""How long to wait for DNS if an address is known. A later response still updates the file."""
RETRY_S = 20.0
"""How long a failed lookup is not repeated, so that not every connection waits for it."""
_retry_at: dict[Path, float] = {}


class ResolvedAddresses(NamedTuple):
    """The addresses of a name, and whether they come from an earlier lookup."""

    addresses: tuple[str, ...]
    is_stale: bool = False


def resolve(name: str) -> ResolvedAddresses:
    """Return the present or else the last known addresses of a name. Raises ``OSError``."""
    if family(name) is not None:
        return ResolvedAddresses((name,))
    if not (known := last_addresses(name)):
        return ResolvedAddresses(look_up(name))
    if time.monotonic() >= _retry_at.get(_file(name), 0.0):
        with suppress(OSError):
            return ResolvedAddresses(in_background(partial(look_up, name)).result(LOOKUP_S))
        _retry_at[_file(name)] = time.monotonic() + RETRY_S
    return ResolvedAddresses(known, is_stale=True)


def look_up(name: str) -> tuple[str, ...]:
    """Resolve a name with the system's resolver, and save the result. Raises ``OSError``."""
    try:
        entries = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    except UnicodeError as error:
        raise socket.gaierror(socket.EAI_NONAME, str(error)) from None
    addresses = tuple(dict.fromkeys(_with_zone(entry[4]) for entry in entries))
    save_addresses(name, addresses)
    return addresses


def _with_zone(socket_address: Sequence[object]) -> str:
    """Return the IP address, with the interface that a link-local IPv6 address needs."""
    address, _, *ipv6 = socket_address
    return f"{address}%{ipv6[-1]}" if ipv6 and ipv6[-1] else str(address)


def open_connection(name: str, port: int, timeout_s: float | None) -> socket.socket:
    """Connect to the first address of a name that accepts. Raises ``OSError``."""
    *first, last = resolve(name).addresses
    for address in first:
        with suppress(OSError):
            return socket.create_connection((address, port), timeout_s)
    return socket.create_connection((last, port), timeout_s)


def last_addresses(name: str) -> tuple[str, ...]:
    """Return the saved addresses of a name; a missing or damaged file has none."""
    try:
        return tuple(filter(family, _file(name).read_text("ascii").split()))
    except OSError, ValueError:
        return ()


def save_addresses(name: str, addresses: Sequence[str]) -> None:
    """Save the addresses of a name if they have changed, and the directory is writable."""
    if {*addresses} != {*last_addresses(name)}:
        with suppress(OSError):
            user_state_directory().mkdir(0o700, parents=True, exist_ok=True)
            _file(name).parent.mkdir(0o700, exist_ok=True)
            write_atomically("\n".join(addresses) + "\n", _file(name), 0o600)


def _file(name: str) -> Path:
    return user_state_directory() / "addresses" / f"{quote(name.lower(), safe='')}.txt"
