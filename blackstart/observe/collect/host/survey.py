"""Read what a host is and which services it offers, for a first inventory. Read-only."""

from collections.abc import Mapping
from typing import get_args

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.hypervisors import DRIVERS
from blackstart.drivers.sections import ScriptSectionOutput, builtin_section, run, shell_section
from blackstart.errors import Rejected
from blackstart.linux.resolvers import BEHIND_RESOLVED, RESOLV_CONF
from blackstart.model.hosts.survey import HostDiscoveryFacts, Kind, RunningDaemons, TcpListener
from blackstart.model.hypervisors.libvirt_guests import TRUENAS_SOCKET
from blackstart.model.values.ip_addresses import parse_proc_net_address
from blackstart.observe.collect.host.automounts import AUTOMOUNTS, read_automounts
from blackstart.observe.collect.host.boot import SECTIONS as OF_BOOTS
from blackstart.observe.collect.host.docker import ACTIVE, read_engine
from blackstart.observe.collect.host.files import files_section
from blackstart.observe.collect.host.machine import parse_container_type
from blackstart.observe.collect.host.mounts import FSTAB, read_fstab, read_mounted
from blackstart.observe.collect.host.names import parse_search_domain, read_own_name
from blackstart.observe.collect.host.neighbours import NEIGHBOURS, parse_host_network
from blackstart.observe.collect.host.network import LISTENING, parse_interfaces
from blackstart.observe.collect.host.podman import COMPOSE_PROJECTS, read_compose_projects
from blackstart.observe.collect.host.storage import ETAB, read_exports
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines
from blackstart.observe.collect.host.ups import read_power

MOST_LISTENERS = 500
# Files whose presence identifies the kind of host.
_SIGNS: dict[Kind, tuple[str, ...]] = {
    **{api: driver.signs for api, driver in DRIVERS.items()},
    "truenas-libvirt": (TRUENAS_SOCKET,),
    "k3s-server": ("/var/lib/rancher/k3s/server",),
    "k3s-agent": ("/var/lib/rancher/k3s/agent",),
    # Synology, QNAP, openmediavault, Unraid, TrueNAS
    "nas": (
        *("/etc/synoinfo.conf", "/etc/config/qpkg.conf", "/etc/openmediavault"),
        *("/etc/unraid-version", "/usr/bin/midclt"),
    ),
}
KINDS = "\n".join(
    f'for path in {" ".join(paths)}; do [ ! -e "$path" ] || {{ echo {kind}; break; }}; done'
    for kind, paths in _SIGNS.items()
)
# 0A is LISTEN; addresses and ports are hexadecimal (proc_pid_net(5)).
_DAEMONS = """\
for file in /proc/net/udp /proc/net/udp6; do
    [ -r "$file" ] || continue
    while read -r slot local rest; do
        case $local in *:*) printf 'udp %s\\n' "${local#*:}" ;; esac
    done <"$file"
done
[ ! -d /run/systemd/system ] ||
    systemctl list-units --type=service --state=active --plain --no-legend --full"""
_FILES = HostFactTopic(
    lambda _: {}, files={RESOLV_CONF: "all", BEHIND_RESOLVED: "all", FSTAB: "table", ETAB: "all"}
)
_SHARED = ("own_name", "cards", "mounted", "docker", "container", "power")
SECTIONS = (
    builtin_section("kinds", KINDS, source="files that identify hypervisors, k3s and NAS systems"),
    builtin_section("listeners", LISTENING, source="/proc/net/tcp, /proc/net/tcp6"),
    shell_section("daemons", 10, _DAEMONS, source="systemctl list-units, /proc/net/udp"),
    NEIGHBOURS,
    AUTOMOUNTS,
    COMPOSE_PROJECTS,
    files_section((_FILES,)),
    *(section for section in OF_BOOTS if section.name in _SHARED),
)


def survey_host(runner: CommandRunner, host: str, *, timeout_s: float) -> HostDiscoveryFacts:
    """Survey one host within ``timeout_s`` seconds. Raises ``DriverError`` if nothing runs."""
    answers = run(runner, host, SECTIONS, timeout_s=timeout_s)
    if all(answer.error is not None for answer in answers.values()):
        what = "the login succeeded, but scripts do not run there; they need sh and timeout(1)"
        raise Rejected(f"{host}: {what} ({answers['kinds'].error})")
    return parse_survey(host, answers)


def parse_survey(host: str, answers: Mapping[str, ScriptSectionOutput]) -> HostDiscoveryFacts:
    """Parse one host's output into a survey; an unreadable fact has an error."""
    reader = FactParser(host, SECTIONS, answers)
    return HostDiscoveryFacts(
        own_name=reader.fact("own_name", read_own_name),
        domain=reader.fact_from_files(RESOLV_CONF, parse_search_domain),
        kinds=reader.fact("kinds", _parse_host_kinds),
        listeners=reader.fact("listeners", read_listeners),
        cards=reader.fact("cards", parse_interfaces),
        mounted=reader.fact("mounted", lambda lines: tuple(read_mounted(lines))),
        fstab=reader.fact_from_file(FSTAB, lambda rows: read_fstab(rows)[0]),
        exports=reader.fact_from_files(ETAB, lambda files: read_exports(files).now),
        # A first inventory does not need the current definitions in the Compose files.
        docker=reader.fact("docker", lambda lines: read_engine(lines, (ACTIVE,))),
        container=reader.fact("container", parse_container_type),
        power=reader.fact("power", read_power),
        daemons=reader.fact("daemons", _parse_daemons),
        automounts=reader.fact(AUTOMOUNTS.name, read_automounts),
        podman_projects=reader.fact(COMPOSE_PROJECTS.name, read_compose_projects),
        network=reader.fact(NEIGHBOURS.name, parse_host_network),
    )


def read_listeners(lines: Lines) -> tuple[TcpListener, ...]:
    """Parse the listening ports that other machines can reach. Raises ``ValueError``."""
    found = set()
    for line in lines[:MOST_LISTENERS]:
        text, _, port = line.partition(":")
        address = parse_proc_net_address(text)
        if not address.is_loopback:
            found.add(("" if address.is_unspecified else str(address), int(port, 16)))
    return tuple(TcpListener(address=address, port=port) for address, port in sorted(found))


def _parse_daemons(lines: Lines) -> RunningDaemons:
    rows = [row for line in lines if (row := line.split())]
    return RunningDaemons(
        units=tuple(row[0] for row in rows if row[0] != "udp"),
        udp_ports=tuple(sorted({int(row[1], 16) for row in rows if row[0] == "udp"})),
    )


def _parse_host_kinds(lines: Lines) -> tuple[Kind, ...]:
    return tuple(kind for kind in get_args(Kind) if kind in lines)
