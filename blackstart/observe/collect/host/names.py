"""Read a host's name and its DNS resolvers (hosts(5), resolv.conf(5))."""

from collections.abc import Mapping
from ipaddress import ip_address
from typing import Any

from blackstart.drivers.sections import shell_section
from blackstart.linux import resolvers
from blackstart.model.hosts.boot import EtcHostsLine
from blackstart.model.hosts.network import ResolvedHostname
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, Files, HostFactTopic, Lines, Rows

HOSTS, RESOLVED = "/etc/hosts", "/etc/systemd/resolved.conf"
TEMPLATES = "/etc/cloud/templates/hosts."
_MANAGED = "'manage_etc_hosts' as True"
# getent exits with 2 if the name is unknown, which is a valid result.
_OWN_NAME = """\
read -r own </proc/sys/kernel/hostname; printf '%s\\n' "$own"
exec getent ahosts "$own" """


def read_hosts(rows: Rows) -> tuple[EtcHostsLine, ...]:
    """Parse the entries of a hosts file; a ``#`` starts a comment anywhere."""
    lines = ((number, text.partition("#")[0].split()) for number, text in rows)
    return tuple(
        EtcHostsLine(file=HOSTS, line=number, address=fields[0], names=tuple(fields[1:]))
        for number, fields in lines
        if len(fields) > 1
    )


def parse_hosts_with_persistence(files: Files) -> tuple[EtcHostsLine, ...]:
    """Parse ``/etc/hosts``, marking the entries that cloud-init will remove at the next boot."""
    rows = files.get(HOSTS, ())
    templates = [read_hosts(files[path]) for path in files if path.startswith(TEMPLATES)]
    if not templates or not any(_MANAGED in text for _, text in rows):
        return read_hosts(rows)
    kept = {(line.address, name) for lines in templates for line in lines for name in line.names}
    # Template lines for the host's own name, such as `127.0.1.1 {{fqdn}} {{hostname}}`.
    filled = {address for address, name in kept if name.startswith(("{", "$"))}
    return tuple(
        line
        if line.address in filled or {(line.address, name) for name in line.names} & kept
        else line.model_copy(update={"is_lost_at_boot": True})
        for line in read_hosts(rows)
    )


def read_own_name(lines: Lines) -> ResolvedHostname:
    """Parse the host's name, and the addresses that getent(1) resolves it to."""
    name, *rest = lines
    addresses = tuple(dict.fromkeys(line.split()[0] for line in rest))
    for address in addresses:
        ip_address(address)  # raises ValueError for any other text
    return ResolvedHostname(name=name, addresses=addresses)


def read_resolvers(files: Files) -> Lines:
    """Return the name servers; for a local stub resolver, return its upstream servers."""
    return resolvers.upstream_servers(lambda path: (text for _, text in files.get(path, ())))


def is_stub_listener_disabled(files: Files) -> bool:
    """Return whether systemd-resolved's stub listener is disabled (``DNSStubListener``)."""
    rows = (text for path in files if path.startswith(RESOLVED) for _, text in files[path])
    pairs = (text.partition("=") for text in rows)
    settings = [value for key, _, value in pairs if key.strip() == "DNSStubListener"]
    return bool(settings) and settings[-1].strip().lower() in ("no", "false", "off", "0")


def parse_search_domain(files: Files) -> str:
    """Return the first DNS search domain, or an empty text."""
    for path in (resolvers.RESOLV_CONF, resolvers.BEHIND_RESOLVED):
        for _, text in files.get(path, ()):
            match text.split():
                case ["search" | "domain", domain, *_] if domain != ".":
                    return domain
    return ""


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "hosts_file": reader.fact_from_files(HOSTS, parse_hosts_with_persistence),
        "hostname_resolution": reader.fact("own_name", read_own_name),
        "resolvers": reader.fact_from_files(resolvers.RESOLV_CONF, read_resolvers),
        "resolved_stub_disabled": reader.fact_from_files(RESOLVED, is_stub_listener_disabled),
    }


NAMES = HostFactTopic(
    _parse_facts,
    (shell_section("own_name", 6, _OWN_NAME, statuses=(0, 2), source="getent ahosts $(hostname)"),),
    {
        **dict.fromkeys((HOSTS, *resolvers.FILES), "all"),
        f"{TEMPLATES}*.tmpl": "all",
        **dict.fromkeys((RESOLVED, f"{RESOLVED}.d/*.conf"), "all"),
    },
)
