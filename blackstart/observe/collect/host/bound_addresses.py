"""Find the specific addresses that servers are configured to listen on.

Only servers that need the address when they start are covered: BIND picks up new ones by itself,
and dnsmasq needs them only with ``bind-interfaces``.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from blackstart.model.hosts.boot import AddressBoundService
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.network import read_loopback
from blackstart.observe.collect.host.subject import FactParser, Files, HostFactTopic, derive_fact


@dataclass(frozen=True, slots=True)
class _ListenConfigSpec:
    """Describes where one kind of server configures the addresses that it listens on.

    - ``files``: a regex for its configuration files; the groups fill in the names in ``units``.
    - ``last``: if the option is repeated, the last line wins.
    - ``lasts``: the server starts even if the address is missing, but then never listens on it.
    - ``only``, ``unless``: the address is needed only with, or only without, this other option.
    - ``names``: the option lists interfaces instead of addresses.
    """

    files: str
    units: tuple[str, ...]
    option: str
    last: bool = False
    lasts: bool = False
    only: str = ""
    unless: str = ""
    names: bool = False


_SQL = ("mariadb.service", "mysql.service", "mysqld.service")
_MEMORY = ("redis-server.service", "redis.service", "valkey-server.service", "valkey.service")
_SERVERS = (
    _ListenConfigSpec("/etc/nginx/", ("nginx.service",), "listen"),
    _ListenConfigSpec("/etc/apache2/", ("apache2.service",), "listen"),
    _ListenConfigSpec("/etc/httpd/", ("httpd.service",), "listen"),
    _ListenConfigSpec("/etc/lighttpd/", ("lighttpd.service",), r"server\.bind"),
    _ListenConfigSpec("/etc/haproxy/", ("haproxy.service",), "bind"),
    _ListenConfigSpec("/etc/caddy/", ("caddy.service",), "(?:default_)?bind"),
    _ListenConfigSpec(
        r"/(?:etc|var/lib)/postgresql/([^/]+)/([^/]+)/",
        ("postgresql@{}-{}.service",),
        *("listen_addresses", True, True),
    ),
    _ListenConfigSpec(
        r"/var/lib/pgsql/data/", ("postgresql.service",), "listen_addresses", True, True
    ),
    _ListenConfigSpec(
        r"/var/lib/pgsql/(\d+)/", ("postgresql-{}.service",), "listen_addresses", True, True
    ),
    _ListenConfigSpec("/etc/(?:mysql/|my.cnf)", _SQL, "bind[-_]address", True),
    _ListenConfigSpec("/etc/(?:redis|valkey)", _MEMORY, "bind", True),
    _ListenConfigSpec("/etc/mosquitto/", ("mosquitto.service",), r"listener\s+\d+|bind_address"),
    _ListenConfigSpec(
        "/etc/dnsmasq", ("dnsmasq.service",), "listen-address", only="bind-interfaces"
    ),
    _ListenConfigSpec(
        "/etc/dnsmasq", ("dnsmasq.service",), "interface", only="bind-interfaces", names=True
    ),
    _ListenConfigSpec(
        *("/etc/unbound/", ("unbound.service",), "interface|ip-address"),
        unless=r"(?:ip-freebind|ip-transparent|interface-automatic)\s*:\s*yes",
    ),
    _ListenConfigSpec(
        *("/etc/unbound/", ("unbound.service",), "interface|ip-address"),
        unless=r"interface-automatic\s*:\s*yes",
        names=True,
    ),
    _ListenConfigSpec(
        *(r"/etc/systemd/system/([^/]+\.socket)", ("{}",), "Listen(?:Stream|Datagram)"),
        unless=r"FreeBind\s*=\s*(?:yes|true|on|1)",
    ),
)
_FILES = (
    *("/etc/nginx/nginx.conf", "/etc/nginx/conf.d/*.conf", "/etc/nginx/sites-enabled/*"),
    *("/etc/apache2/ports.conf", "/etc/apache2/listen.conf", "/etc/apache2/sites-enabled/*"),
    *("/etc/httpd/conf/httpd.conf", "/etc/httpd/conf.d/*.conf", "/etc/lighttpd/lighttpd.conf"),
    *("/etc/haproxy/haproxy.cfg", "/etc/caddy/Caddyfile"),
    *("/etc/postgresql/*/*/postgresql.conf", "/etc/postgresql/*/*/conf.d/*.conf"),
    *("/var/lib/postgresql/*/*/postgresql.auto.conf", "/var/lib/pgsql/data/postgresql*.conf"),
    *("/var/lib/pgsql/*/data/postgresql*.conf", "/etc/mysql/my.cnf", "/etc/mysql/*.d/*.cnf"),
    *("/etc/my.cnf", "/etc/my.cnf.d/*.cnf", "/etc/redis.conf", "/etc/redis/redis.conf"),
    *("/etc/valkey/valkey.conf", "/etc/mosquitto/mosquitto.conf", "/etc/mosquitto/conf.d/*.conf"),
    *("/etc/dnsmasq.conf", "/etc/dnsmasq.d/*", "/etc/unbound/unbound.conf"),
    *("/etc/unbound/unbound.conf.d/*.conf", "/etc/systemd/system/*.socket"),
    "/etc/systemd/system/*.socket.d/*.conf",
)
_ADDRESS = re.compile(
    r"(?:ipv[46]@)?(?:\[([0-9a-f:]+)\]|(\d+(?:\.\d+){3})|([0-9a-f]*:[0-9a-f:]*:[0-9a-f]*))"
    r"(?:[:@]\d+(?:-\d+)?)?",
    re.IGNORECASE,
)
_ANY = ("0.0.0.0", "::")  # noqa: S104 - no address is bound here


def parse_listen_addresses(files: Files) -> tuple[AddressBoundService, ...]:
    """Return each specific listen address in the server configurations, with its unit."""
    return tuple(found for server in _SERVERS for found in _listeners_of_server(server, files))


def _listeners_of_server(server: _ListenConfigSpec, files: Files) -> Iterator[AddressBoundService]:
    option = re.compile(rf"\s*(?:{server.option})(?:\s*[=:]\s*|\s+)([^#]*)", re.IGNORECASE)
    found: dict[str, list[AddressBoundService]] = {}
    told: dict[str, str] = {}
    for path, rows in files.items():
        place = re.match(server.files, path)
        if place is None:
            continue
        for unit in (name.format(*place.groups()) for name in server.units):
            listed = found.setdefault(unit, [])
            told[unit] = "\n".join((told.get(unit, ""), *(text.strip() for _, text in rows)))
            for number, text in rows:
                match = option.match(text)
                if match is None:
                    continue
                # An empty value resets all earlier ones (systemd.socket(5)).
                if server.last or not match[1].strip():
                    listed.clear()
                listed += [
                    AddressBoundService(
                        file=path, line=number, unit=unit, address=address, lasts=server.lasts
                    )
                    for address in (_parse_interface_list if server.names else _parse_address_list)(
                        match[1]
                    )
                ]
    for unit, listed in found.items():
        if re.search(server.only, told[unit]) and not (
            server.unless and re.search(server.unless, told[unit])
        ):
            yield from listed


def _parse_interface_list(text: str) -> Iterator[str]:
    """Yield the interface names in a list, without a port. A wildcard needs no interface."""
    for word in re.split(r"[\s,'\"]+", text):
        name = word.partition("@")[0]
        if re.fullmatch(r"[A-Za-z][\w.-]*", name) and name != "lo":
            yield name


def _parse_address_list(text: str) -> Iterator[str]:
    """Yield the specific addresses at the start of an option's value.

    Addresses that need not exist are skipped: those with HAProxy's ``transparent``, or with a
    leading dash for Redis.
    """
    words = re.split(r"[\s,;'\"]+", text.strip(" \t'\""))
    if "transparent" in words:
        return
    for word in filter(None, words):
        match = _ADDRESS.fullmatch(word)
        if match is None and not re.fullmatch(r"localhost|\*|-\S+", word):
            return
        address = (match[1] or match[2] or match[3]) if match else ""
        if address and canonical_address(address) not in _ANY:
            yield address


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    bound = reader.fact_from_files(
        "listen addresses in the server configurations in /etc", parse_listen_addresses
    )
    # The checks ignore the loopback interface, and would consider its extra addresses missing.
    own = reader.fact("cards", read_loopback).value or ()
    return {
        "address_bound_services": derive_fact(
            bound,
            lambda found: tuple(it for it in found if canonical_address(it.address) not in own),
        )
    }


BOUND = HostFactTopic(_parse_facts, files=dict.fromkeys(_FILES, "bound"))
