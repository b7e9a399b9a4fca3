"""Read the domains of a libvirt host: which ones autostart, and what they need to start."""

import html
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from datetime import datetime
from functools import cache, partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.libvirt.guests import addresses_seen_by_host, read_domain
from blackstart.drivers.libvirt.hooks import hook_path, hooks_section, parse_hooks
from blackstart.drivers.libvirt.needs import (
    LibvirtResourceReference,
    LibvirtResourceResults,
    bridge_created_by,
    need_sections,
    parse_xml_documents,
    required_resources,
    strip_definitions,
)
from blackstart.drivers.sections import (
    ScriptSection,
    ScriptSectionOutput,
    ShellScriptFile,
    run,
    shell_section,
)
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.hosts.survey import Domains, SshDiscoveredGuest
from blackstart.model.hypervisors.domain_needs import LibvirtDomainRequirement
from blackstart.model.hypervisors.guest_tools import safe_domain_name_or_uuid
from blackstart.model.hypervisors.libvirt_guests import (
    CONNECTIONS,
    LXC,
    QEMU,
    TREES,
    LibvirtConnection,
)
from blackstart.model.snapshots.facts import GuestFacts
from blackstart.model.snapshots.readiness import (
    LibvirtDomain,
    LibvirtDomainDisk,
    LibvirtDomainNic,
    LibvirtFacts,
    LibvirtLogEvent,
    LibvirtLogEvents,
    LibvirtResource,
)
from blackstart.model.values.observed import (
    Observed,
    propagate_unknown,
    unknown_fact,
    unknown_record,
)
from blackstart.pace import paced
from blackstart.runtime.redaction import mask_and_shorten

_SH = ShellScriptFile(__file__)

# --- The VLANs that each guest NIC gets at its next start, and scripts that may set them

LINES = "<interface |</interface>|<mac address=|<vlan|<tag id="
"""A pattern for grep -E that selects the NIC and VLAN lines of a domain's XML."""
_PLACES = "/etc/udev/rules.d /etc/systemd/network /etc/systemd/system /etc/NetworkManager"
SCRIPTS = shell_section("vlan_scripts", 4, _SH("vlan_scripts", PLACES=_PLACES))
_TAG = re.compile(r"\s*<tag id='(\d+)'(?: nativeMode='(\w+)')?/>")
_MAC = re.compile(r"\s*<mac address='([^']+)'/>")
_NETWORK = re.compile(r"\s*<source network='([^']*)'.*")


def parse_guest_nics(
    source: str, answer: ScriptSectionOutput
) -> Observed[tuple[LibvirtDomainNic, ...]]:
    """Parse guest NICs and their VLANs from the XML lines after each ``domain UUID`` line.

    Lines of the form ``port NAME MAC`` name the host ports of containers' NICs.
    """
    if answer.error is not None:
        return answer.unknown_fact(source)
    told = (line.split() for line in answer.lines if line.startswith("port "))
    ports = {mac.lower(): port for _, port, mac in told}
    return Observed(source=source, value=tuple(_parse_nics(answer.lines, ports)))


def _parse_nics(lines: Iterable[str], ports: Mapping[str, str]) -> Iterator[LibvirtDomainNic]:
    domain = mac = network = ""
    tags: list[tuple[int, bool]] = []
    for line in lines:
        if line.startswith("domain "):
            domain = line.removeprefix("domain ")
        elif "<interface " in line:
            mac, network, tags = "", "", []
        elif found := _MAC.match(line):
            mac = found[1].lower()
        elif found := _NETWORK.match(line):
            network = html.unescape(found[1])
        elif found := _TAG.match(line):
            tags.append((int(found[1]), found[2] is not None))
        elif "</interface>" in line and mac:
            # Without a trunk, the only VLAN is the untagged one.
            native = [vlan for vlan, marked in tags if marked or len(tags) == 1]
            yield LibvirtDomainNic(
                domain=domain,
                mac=mac,
                vlans=tuple(vlan for vlan, _ in tags),
                untagged=native[0] if native else None,
                network=network,
                port=ports.get(mac, ""),
            )


def parse_vlan_scripts(source: str, answer: ScriptSectionOutput) -> Observed[tuple[str, ...]]:
    """Return the paths of the host's scripts that may set VLANs."""
    if answer.error is not None:
        return answer.unknown_fact(source)
    return Observed(source=source, value=tuple(filter(None, answer.lines)))


# --- How each guest last started or stopped, according to its log, and when the host booted

_LINE = re.compile(r"(\S+ \S+?): (starting up|shutting down)(?:, reason=(\w+))?")


def log_directory(connection: LibvirtConnection) -> str:
    """Return the directory that holds the guest logs of a libvirt connection."""
    return f"/var/log/libvirt/{connection.driver}"


ENDS = {
    it: shell_section("guest_ends", 8, _SH("ends", LOGS=log_directory(it)))
    for it in CONNECTIONS.values()
}
"""The section that reads the guests' logs, by connection."""


def parse_last_events(source: str, answer: ScriptSectionOutput) -> Observed[LibvirtLogEvents]:
    """Parse the host's boot time, and each guest's last start or stop."""
    if answer.error is not None:
        return answer.unknown_fact(source)
    times: dict[str, float] = {}
    found: dict[str, LibvirtLogEvent] = {}
    try:
        for line in filter(None, answer.lines):
            said, tab, name = line.partition("\t")
            if not tab:
                key, _, value = line.partition(" ")
                times |= {key: float(value)} if value else {}
            elif match := _LINE.match(said):
                at = datetime.fromisoformat(match[1]).timestamp()
                ended = match[2] == "shutting down"
                reason = (match[3] or "unknown") if ended else ""
                found[name] = LibvirtLogEvent(at=at, reason=reason, line=said)
        ends = LibvirtLogEvents(booted_at=times["booted"], before=times.get("before"), guests=found)
    except (KeyError, ValueError) as error:
        return Observed(source=source, error=f"the output could not be parsed: {error}")
    return Observed(source=source, value=ends)


# --- Domains, their disks, and the networks and pools that they use

TIMEOUT_S = paced(25.0)
NEEDS_S = paced(15.0)
LIST_S = paced(15.0)
WORKERS = 4
EACH_S = paced(30.0)
"""The timeout for reading all domains of a host, once they are listed."""
_DOMAINS = "every dominfo UUID:"
_DRIVES = "drives() { every 'domblklist --inactive --details' Type; }"
_USED = re.compile(r"\s*<source (network|pool)='([^']*)'.*")


@cache
def _build_sections(connection: LibvirtConnection) -> tuple[ScriptSection, ...]:
    virsh, of_containers = connection.virsh, connection.driver == "lxc"
    start = f"{connection.has_started}\n{_SH('every', VIRSH=virsh)}"
    drives = f"{TREES}\n{_SH('file_systems')}" if of_containers else f"{_DRIVES}\n"
    networks = start + _SH("networks", VIRSH=virsh)
    needed = _SH("needed", VIRSH=virsh, LINES=LINES, PORTS=_SH("ports") if of_containers else "")
    return (
        hooks_section(connection),
        shell_section("domains", 10, start + _DOMAINS),
        shell_section("domain_xml", 10, networks + _SH("definitions", VIRSH=virsh)),
        shell_section("disks", 10, start + drives + _SH("disks", VIRSH=virsh)),
        shell_section("needed", 10, networks + needed),
        SCRIPTS,
        ENDS[LXC if of_containers else QEMU],
    )


NO_VIRSH = "virsh is not installed"
_REQUIRE_VIRSH = f'command -v virsh >/dev/null || {{ echo "{NO_VIRSH}" >&2; exit 1; }}'
SECTIONS = {connection: _build_sections(connection) for connection in CONNECTIONS.values()}


def _list_section(connection: LibvirtConnection) -> ScriptSection:
    script = f"{_REQUIRE_VIRSH}\n{connection.has_started}\n{connection.virsh} list --all --uuid"
    return shell_section("listed", 8, script)


LISTED = {connection: _list_section(connection) for connection in CONNECTIONS.values()}


def list_domains(
    runner: CommandRunner, host: str, connection: LibvirtConnection = QEMU
) -> tuple[str, ...]:
    """Return the UUIDs of all domains. Raises ``Rejected`` or ``TimedOut``."""
    section = LISTED.get(connection) or _list_section(connection)
    answer = run(runner, host, (section,), timeout_s=LIST_S)["listed"]
    answer.raise_for_error(f"virsh on {host}")
    return tuple(line for line in answer.lines if line.strip())


def collect_domains(
    runner: CommandRunner, host: str, connection: LibvirtConnection = QEMU
) -> LibvirtFacts:
    """Read all domains of a host, running or not. Never raises ``DriverError``."""
    try:
        return parse_domain_facts(host, query_domains(runner, host, connection), connection)
    except DriverError as error:
        return unknown_record(LibvirtFacts, f"ssh {host}: virsh", error)


def query_domains(
    runner: CommandRunner, host: str, connection: LibvirtConnection
) -> Mapping[str, ScriptSectionOutput]:
    """Fetch the domain definitions, then test what they refer to. Raises ``DriverError``."""
    answers = dict(run(runner, host, _build_sections(connection), timeout_s=TIMEOUT_S))
    named: list[LibvirtResourceReference] = []
    if answers["domain_xml"].error is None:
        try:
            answers["domain_xml"] = ScriptSectionOutput(
                strip_definitions(answers["domain_xml"].lines)
            )
            named = [item for items in _resources_by_domain(answers).values() for item in items]
        except ValueError as error:
            answers["domain_xml"] = ScriptSectionOutput(
                error=f"the output could not be parsed: {error}"
            )
    sections = need_sections(named, connection)
    if not named:
        return answers | {it.name: ScriptSectionOutput() for it in sections}
    try:
        return {**answers, **run(runner, host, sections, timeout_s=NEEDS_S)}
    except DriverError as error:
        return answers | {it.name: ScriptSectionOutput(error=str(error)) for it in sections}


def parse_domain_facts(
    host: str, answers: Mapping[str, ScriptSectionOutput], connection: LibvirtConnection
) -> LibvirtFacts:
    """Parse the output of ``query_domains`` into facts; an unreadable fact has an error."""
    source = f"ssh {host}: virsh"
    return LibvirtFacts(
        domains=_parse_domains(f"{source} dominfo", answers["domains"]),
        disks=_parse_disks(
            f"{source} {'dumpxml' if connection.driver == 'lxc' else 'domblklist'}",
            answers["disks"],
        ),
        needed=_parse_networks_and_pools(
            f"{source} net-info, pool-info, dumpxml", answers["needed"]
        ),
        hooks=parse_hooks(f"ssh {host}: {hook_path(connection)}", answers["hooks"]),
        nics=parse_guest_nics(f"{source} dumpxml --inactive", answers["needed"]),
        ends=parse_last_events(f"ssh {host}: {log_directory(connection)}", answers["guest_ends"]),
        vlan_scripts=parse_vlan_scripts(f"ssh {host}: grep vlan", answers["vlan_scripts"]),
        needs=_parse_needs(
            f"{source} dumpxml --inactive, and the files and devices named there", answers
        ),
    )


def _resources_by_domain(
    answers: Mapping[str, ScriptSectionOutput],
) -> dict[str, list[LibvirtResourceReference]]:
    """Return the host resources that each domain refers to, by UUID. Raises ``ValueError``."""
    found = parse_xml_documents(answers["domain_xml"].lines)
    networks = [it for it in found if it.tag == "network"]
    disks = _parse_disks("", answers["disks"]).value or ()
    return {
        uuid: [
            *required_resources(
                root, networks, {it.target: it.path for it in disks if it.domain == uuid}
            )
        ]
        for root in found
        if root.tag == "domain"
        for uuid in (root.findtext("uuid", ""),)
    }


def _parse_needs(
    source: str, answers: Mapping[str, ScriptSectionOutput]
) -> Observed[tuple[LibvirtDomainRequirement, ...]]:
    for name in ("domain_xml", "disks", "needs", "need_makers"):
        if answers[name].error is not None:
            return answers[name].unknown_fact(source)
    try:
        named = _resources_by_domain(answers)
    except ValueError as error:
        return Observed(source=source, error=f"the output could not be parsed: {error}")
    for domain in _parse_domains("", answers["domains"]).value or ():
        if domain.uuid not in named:
            return Observed(
                source=source, error=f"the XML definition of {domain.name} could not be read"
            )
    networks = (
        it for it in parse_xml_documents(answers["domain_xml"].lines) if it.tag == "network"
    )
    seen = LibvirtResourceResults.parse(
        (line for it in ("needs", "need_makers", "needs_in_libvirt") for line in answers[it].lines),
        {bridge_created_by(it): it.findtext("name", "") for it in networks},
    )
    found = (need for uuid, items in named.items() for need in seen.resource_states(uuid, items))
    return Observed(source=source, value=tuple(found))


def survey_domains(
    runner: CommandRunner,
    host: str,
    connection: LibvirtConnection = QEMU,
    skip: Collection[object] = (),
    patience: int = 1,
) -> Domains:
    """Read every domain whose name or UUID is not in ``skip``; never raises ``DriverError``."""
    source = f"ssh {host}: virsh dominfo"
    sections = [section for section in _build_sections(connection) if section.name == "domains"]
    try:
        seen = _parse_domains(
            source, run(runner, host, sections, timeout_s=TIMEOUT_S, patience=patience)["domains"]
        )
    except DriverError as error:
        return unknown_fact(source, error)
    if seen.value is None:
        return propagate_unknown(seen)
    wanted = [item for item in seen.value if item.name not in skip and item.uuid not in skip]
    answers = gather(
        {
            item.uuid: partial(_describe_domain, runner, host, item, connection, patience)
            for item in wanted
        },
        workers=WORKERS,
        timeout_s=EACH_S * patience,
    )
    found = [
        _unreadable_domain(item, seen.source, answer) if isinstance(answer, DriverError) else answer
        for item in wanted
        for answer in (answers[item.uuid],)
    ]
    return Observed(source=seen.source, value=tuple(found))


def _unreadable_domain(item: LibvirtDomain, source: str, why: DriverError) -> SshDiscoveredGuest:
    facts = unknown_record(GuestFacts, source, why)
    return SshDiscoveredGuest(
        name=item.name, id=safe_domain_name_or_uuid(item.name, item.uuid), facts=facts, outside={}
    )


def _describe_domain(
    runner: CommandRunner,
    host: str,
    item: LibvirtDomain,
    connection: LibvirtConnection,
    patience: int,
) -> SshDiscoveredGuest:
    facts = read_domain(runner, host, item.uuid, connection, patience)
    outside: Mapping[str, tuple[str, ...]] = {}
    if item.running and not any((facts.interfaces.value or {}).values()):
        outside = addresses_seen_by_host(runner, host, item.uuid, connection, patience)
    return SshDiscoveredGuest(
        name=item.name,
        id=safe_domain_name_or_uuid(item.name, item.uuid),
        facts=facts,
        outside=dict(outside),
        kind=connection.driver,
    )


def _split_blocks(lines: Iterable[str], first: str) -> list[dict[str, str]]:
    """Split ``KEY: VALUE`` lines into blocks, each starting at the key ``first``."""
    blocks: list[dict[str, str]] = []
    for line in lines:
        key, colon, value = line.partition(":")
        if key == first:
            blocks.append({})
        if colon and blocks:
            blocks[-1][key] = value.strip()
    return blocks


def _parse_domains(source: str, answer: ScriptSectionOutput) -> Observed[tuple[LibvirtDomain, ...]]:
    if answer.error is not None:
        return answer.unknown_fact(source)
    blocks = _split_blocks(answer.lines, "Id")
    try:
        found = tuple(
            LibvirtDomain(
                name=block["Name"],
                uuid=block["UUID"],
                running=block["State"] not in ("shut off", "crashed"),
                autostart=block["Autostart"] == "enable",
                persistent=block["Persistent"] == "yes",
            )
            for block in blocks
        )
    except KeyError as error:
        return Observed(source=source, error=f"the output of virsh has no field {error}")
    return Observed(source=source, value=found)


def _parse_disks(
    source: str, answer: ScriptSectionOutput
) -> Observed[tuple[LibvirtDomainDisk, ...]]:
    if answer.error is not None:
        return answer.unknown_fact(source)
    rows = [line.split(" ", 5) for line in answer.lines if line.strip()]
    wrong = [" ".join(row) for row in rows if len(row) != 6]
    if wrong:
        excerpt = mask_and_shorten(wrong[0], 120)
        return Observed(source=source, error=f"the output could not be parsed: {excerpt}")
    found = tuple(
        LibvirtDomainDisk(
            domain=domain,
            kind=kind,
            device=device,
            target=target,
            path=path,
            exists={"yes": True, "no": False}.get(there),
        )
        for domain, kind, device, target, there, path in rows
    )
    return Observed(source=source, value=found)


def _parse_networks_and_pools(
    source: str, answer: ScriptSectionOutput
) -> Observed[tuple[LibvirtResource, ...]]:
    """Parse the networks and pools, including undefined ones that a domain refers to."""
    if answer.error is not None:
        return answer.unknown_fact(source)
    users: dict[tuple[str, str], list[str]] = {}
    domain = ""
    for line in answer.lines:
        if line.startswith("domain "):
            domain = line.removeprefix("domain ")
        elif used := _USED.fullmatch(line):
            users.setdefault((used[1], html.unescape(used[2])), []).append(domain)
    try:
        known = {
            ("pool" if "State" in block else "network", block["Name"]): (
                block["Persistent"] == "yes",
                block["Autostart"] == "yes",
                (block["State"] == "running" if "State" in block else block["Active"] == "yes"),
            )
            for block in _split_blocks(answer.lines, "Name")
        }
    except KeyError as error:
        return Observed(source=source, error=f"the output of virsh has no field {error}")
    found = []
    for key in dict.fromkeys([*known, *users]):
        defined, autostart, active = known.get(key, (False, False, False))
        found.append(
            LibvirtResource(
                kind="pool" if key[0] == "pool" else "network",
                name=key[1],
                defined=defined,
                autostart=autostart,
                active=active,
                domains=tuple(dict.fromkeys(users.get(key, ()))),
            )
        )
    return Observed(source=source, value=tuple(found))
