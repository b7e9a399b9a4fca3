"""Read the DHCP servers running on a host: dnsmasq, Pi-hole, Kea, ISC dhcpd or AdGuard Home.

A server's configuration is located from its process. For a server in a Docker container, the files
are read inside that container.
"""

import posixpath
import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.dhcpd import adguard, kea
from blackstart.drivers.dhcpd.conf import DhcpServerConfig
from blackstart.drivers.dhcpd.dnsmasq import arguments_as_config, read_dnsmasq, read_dnsmasq_leases
from blackstart.drivers.dhcpd.files import DhcpConfigFiles
from blackstart.drivers.dhcpd.kea import read_kea, read_kea_leases
from blackstart.drivers.sections import ScriptSection, ShellScriptFile, run_section, shell_section
from blackstart.drivers.timeouts import observe
from blackstart.errors import DriverError, Rejected
from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpLease
from blackstart.model.values.ip_addresses import family
from blackstart.model.values.observed import Observed, unknown_fact, unknown_record
from blackstart.observe.collect.dhcp import collect_isc_dhcpd, parse_with_includes
from blackstart.pace import scaled_monotonic

READ_S = 5
ISC, KEA, PIHOLE, DNSMASQ = "dhcpd", "kea-dhcp4", "pihole-FTL", "dnsmasq"
ADGUARD = "AdGuardHome"
_DEFAULT_DNSMASQ_CONF = "/etc/dnsmasq.conf"
_PIHOLE = "/etc/pihole/dnsmasq.conf"
"""The file that Pi-hole 6 and later generates and reads instead of ``/etc/dnsmasq.conf``."""
_KEA_DATA = "KEA_DHCP_DATA_DIR="
"""The only environment variable read from a process; it is printed after the arguments."""
_INTERNAL_BRIDGE = re.compile(r"/(libvirt|lxc|lxd|incus|NetworkManager|multipass|waydroid-lxc)/")
"""Matches the arguments of a dnsmasq that another program runs for an internal network."""


_SH = ShellScriptFile(__file__)


@dataclass(frozen=True, slots=True)
class _DhcpServerProcess:
    """A DHCP server process: its program, its root directory on the host, and its arguments."""

    program: str
    root: str
    words: tuple[str, ...]

    def option(self, name: str, usual: str) -> str:
        """Return the value of a command-line option, or ``usual`` if it is not given."""
        pairs = zip(self.words, self.words[1:], strict=False)
        return next((value for word, value in pairs if word == name), usual)

    @property
    def serves_internal_bridge(self) -> bool:
        """Return whether this is a dnsmasq for a host-internal bridge, such as libvirt's."""
        return self.program == DNSMASQ and any(map(_INTERNAL_BRIDGE.search, self.words))


def collect_dhcp_servers(
    runner: CommandRunner,
    host: str,
    *,
    timeout_s: float,
    processes: str = "/proc",
    addresses: Collection[str] = (),
) -> DhcpFacts | None:
    """Read the host's DHCP servers that serve ``addresses``. Never raises ``DriverError``.

    A server is recognised by the network that it serves. If none matches, as behind a relay, all
    servers count except those of host-internal bridges. Returns ``None`` if no known server assigns
    addresses.
    """
    end = scaled_monotonic() + timeout_s

    def read_servers(*, serves_internal_bridge: bool) -> Iterator[DhcpFacts]:
        for server in (it for it in running if it.serves_internal_bridge == serves_internal_bridge):
            left_s = end - scaled_monotonic()
            if left_s <= 0:
                yield unknown_record(
                    DhcpFacts,
                    f"ssh {host}: {server.program}",
                    "the timeout expired before this DHCP server was read",
                )
            elif facts := _read_server_facts(runner, host, server, left_s):
                yield facts

    try:
        running = sorted(
            _list_running_servers(runner, host, processes, timeout_s), key=lambda it: it.words
        )
    except DriverError as error:
        return unknown_record(DhcpFacts, f"ssh {host}", error)
    own = list(read_servers(serves_internal_bridge=False))
    if not addresses:
        return _merge_server_facts(own or list(read_servers(serves_internal_bridge=True)))
    others = [address for address in addresses if not _servers_for_addresses(own, [address])]
    bridges = list(read_servers(serves_internal_bridge=True)) if others else []
    if all(_servers_for_addresses(bridges, [address]) for address in others):
        own = _servers_for_addresses(own, addresses)
    unreadable = [facts for facts in bridges if not facts.ranges.known]
    return _merge_server_facts([*own, *_servers_for_addresses(bridges, others)] or unreadable)


def _servers_for_addresses(
    servers: Sequence[DhcpFacts], addresses: Collection[str]
) -> list[DhcpFacts]:
    """Select the DHCP servers that serve the network of any of these addresses.

    A server matches if it has a range or a reservation in the same /24. The prefix length is
    assumed because the configuration often lacks it: dnsmasq takes it from its interface.
    """

    def slash24_of(address: str) -> int:
        return int(IPv4Address(address)) >> 8

    def serves_address(facts: DhcpFacts) -> bool:
        spans = [(it.first, it.last) for it in facts.ranges.value or ()]
        spans += [
            (it, it)
            for entry in facts.configured_host_entries.value or ()
            for it in entry.addresses
        ]
        return any(
            slash24_of(first) <= slash24_of(address) <= slash24_of(last)
            for first, last in spans
            if family(first) == 4
            for address in addresses
        )

    return list(filter(serves_address, servers))


def _merge_server_facts(servers: Sequence[DhcpFacts]) -> DhcpFacts | None:
    """Merge the facts of several servers; a fact is unknown if it is unknown for any of them."""
    if len(servers) <= 1:
        return servers[0] if servers else None
    times = (it.lease_s for it in servers)
    return DhcpFacts(
        configured_host_entries=_concatenate_facts([it.configured_host_entries for it in servers]),
        ranges=_concatenate_facts([it.ranges for it in servers]),
        failover_partners=_concatenate_facts([it.failover_partners for it in servers]),
        lease_s=max(times, key=lambda it: (not it.known, it.value or 0)),
        lease_file_host_entries=_concatenate_facts([it.lease_file_host_entries for it in servers]),
        leases=_concatenate_facts([it.leases for it in servers]),
        failover=next((it for it in servers if it.failover_partners.value), servers[0]).failover,
    )


def _concatenate_facts[T](facts: Sequence[Observed[tuple[T, ...]]]) -> Observed[tuple[T, ...]]:
    for fact in facts:
        if not fact.known:
            return fact
    return Observed(
        source=", ".join(dict.fromkeys(fact.source for fact in facts)),
        value=tuple(item for fact in facts for item in fact.value or ()),
    )


def servers_section(processes: str) -> ScriptSection:
    """Build the section that lists running DHCP servers: program, root directory, arguments."""
    return shell_section(
        "servers", READ_S, _SH("servers", PROC=shlex.quote(processes), KEA_DATA=_KEA_DATA)
    )


def _list_running_servers(
    runner: CommandRunner, host: str, processes: str, timeout_s: float
) -> Iterator[_DhcpServerProcess]:
    lines = run_section(runner, host, servers_section(processes), timeout_s=timeout_s)
    for line in dict.fromkeys(lines):  # a server may have two processes
        program, root, *words = line.rstrip("\t").split("\t")
        if program != ISC or "-6" not in words:  # DHCPv6 has a process of its own
            yield _DhcpServerProcess(program, root, tuple(words))


def _read_server_facts(
    runner: CommandRunner, host: str, server: _DhcpServerProcess, timeout_s: float
) -> DhcpFacts | None:
    if server.program == ISC:
        conf = server.option("-cf", "/etc/dhcp/dhcpd.conf")
        places = ((conf, server.option("-lf", "/var/lib/dhcp/dhcpd.leases")),)
        return collect_isc_dhcpd(runner, host, timeout_s=timeout_s, places=places, root=server.root)
    kea_file = server.option("-c", "/etc/kea/kea-dhcp4.conf")

    def parse_files(files: DhcpConfigFiles) -> DhcpServerConfig | None:
        if server.program == ADGUARD:
            return _read_adguard_config(server, files)
        if server.program == KEA:
            return read_kea(kea_file, files, _kea_data_directory(server))
        lines = arguments_as_config(server.words[1:])
        if server.program == PIHOLE:
            lines = (
                f"conf-file={_PIHOLE if files.files_at_path(_PIHOLE) else _DEFAULT_DNSMASQ_CONF}"
            )
        return read_dnsmasq(lines, files)

    source = f"ssh {host}: {kea_file if server.program == KEA else server.program}"
    try:
        found = parse_with_includes(
            runner, host, parse_files, root=server.root, timeout_s=timeout_s
        )
    except DriverError as error:
        return unknown_record(DhcpFacts, source, error)
    if found is None:
        return None
    return DhcpFacts(
        configured_host_entries=Observed(source=source, value=found.hosts),
        ranges=Observed(source=source, value=found.ranges),
        failover_partners=Observed(source=source, value=found.partners),
        lease_s=Observed(source=source, value=found.lease_s),
        lease_file_host_entries=Observed(source=source, value=()),
        leases=_fetch_leases(runner, host, server, found, timeout_s),
        failover=unknown_fact(source, "the failover state is read only from ISC dhcpd"),
    )


def _kea_data_directory(server: _DhcpServerProcess) -> str:
    """Return Kea's data directory, from its environment or else from its install location."""
    program, *words = server.words or ("",)
    if words and words[-1].startswith(_KEA_DATA):
        return words[-1].removeprefix(_KEA_DATA)
    return f"/usr/local{kea.DATA}" if program.startswith("/usr/local/") else kea.DATA


def _read_adguard_config(
    server: _DhcpServerProcess, files: DhcpConfigFiles
) -> DhcpServerConfig | None:
    """Read AdGuard Home's files, which are beside its program unless an option moves them."""
    beside = posixpath.dirname(server.words[0]) if server.words else ""
    usual = beside if beside.startswith("/") else adguard.USUAL
    home = server.option("-w", server.option("--work-dir", usual))
    config = server.option("-c", server.option("--config", "AdGuardHome.yaml"))
    return adguard.read_adguard(
        posixpath.join(home, config), posixpath.join(home, "data/leases.json"), files
    )


def _fetch_leases(
    runner: CommandRunner,
    host: str,
    server: _DhcpServerProcess,
    conf: DhcpServerConfig,
    timeout_s: float,
) -> Observed[tuple[DhcpLease, ...]]:
    paths = conf.lease_files
    if not paths:
        return unknown_fact(f"ssh {host}", conf.without_lease_file)

    def parse_files(files: DhcpConfigFiles) -> tuple[DhcpLease, ...]:
        texts = [text for path in paths for _, text in files.files_at_path(path)]
        if not texts and not files.wanted and conf.without_lease_file:
            raise Rejected(conf.without_lease_file)
        readers = {KEA: read_kea_leases, ADGUARD: adguard.read_adguard_leases}
        return readers.get(server.program, read_dnsmasq_leases)("".join(texts))

    return observe(
        f"ssh {host}: {paths[-1]}",
        lambda: parse_with_includes(
            runner, host, parse_files, root=server.root, timeout_s=timeout_s
        ),
    )
