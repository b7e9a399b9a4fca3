"""The listening ports."""

import re
from ipaddress import ip_address
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, UnexpectedOutputError, shell_section
from blackstart.model.values.ip_addresses import parse_proc_net_address
from blackstart.observe.hoststate.changes import ANY_CONTAINER
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import (
    RANDOM_PORTS,
    HostState,
    ListeningPort,
    ListeningPorts,
    SystemdState,
)
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicGroup,
    Lines,
    lines_with_tag,
    status_command,
)
from blackstart.observe.hoststate.subjects.units import should_stay_active, starts_only_masked_units
lazy from blackstart.model.values.versions import version_sort_key
lazy from blackstart.observe.hoststate.subjects.boot_jobs import boot_job_advice, job_after_boot

_SH = ShellScriptFile(__file__)
_SOCKET = re.compile(r"(tcp|udp)6?: *\d+: ([0-9A-F]+):([0-9A-F]{4}) \S+ (0A|07) ")
_UDP_SERVICES = frozenset(
    {53, 67, 69, 123, 137, 161, 162, 500, 514, 547, 1194, 1812, 3478, 4500, 4789, 5405, 8472}
    | {41641, 51820}  # Tailscale and WireGuard, among the random ones
)
_DHCP_CLIENTS = (68, 546)
_CONSOLES = range(5900, 6100)
"""The ports of guests' VNC consoles and forwarded X11 displays, which are assigned dynamically."""
_PICK_PORTS = re.compile(r"rpc.*|dhc.*|dnsmasq|pihole-FTL|unbound|named|pdns.*|avahi.*|kresd")
"""Programs that choose ports at random, also outside the kernel's range."""

_FORWARDERS = re.compile(r"docker-proxy|conmon|rootlessport.*|pasta.*|slirp4netns|aardvark-dns")
_SESSIONS = ("session-", "user@", "tmux-spawn-")
EVERY_ADDRESS = {"0.0.0.0", "::"}  # noqa: S104


def _parse_ports(lines: Lines) -> ListeningPorts:
    owners: dict[str, tuple[str, str]] = {}
    addresses: dict[str, set[str]] = {}
    for line in lines:
        if line.startswith("owner\t"):
            _, protocol, port, rest = line.split("\t", 3)
            program, _, group = rest.rpartition("\t")
            units = (it for it in group.split("/")[::-1] if it.endswith((".service", ".scope")))
            owners.setdefault(f"{port}/{protocol}", (program, next(units, "")))
        elif match := _SOCKET.match(line):
            if (match[1], match[4]) != ("tcp", "07"):
                key = f"{int(match[3], 16)}/{match[1]}"
                addresses.setdefault(key, set()).add(str(parse_proc_net_address(match[2])))
        elif not line.startswith("range "):
            raise UnexpectedOutputError(line)
    listeners = {}
    for key, own in addresses.items():
        program, unit = owners.get(key, ("", ""))
        listeners[key] = ListeningPort(
            loopback=all(ip_address(it).is_loopback for it in own),
            program=program,
            unit=unit,
            addresses=tuple(sorted(own)),
        )
    return ListeningPorts(
        listeners=listeners, random_from=int([*lines_with_tag(lines, "range"), "32768"][0])
    )


def _is_stable_port(key: str, ports: ListeningPorts) -> bool:
    """Return whether a port is expected to listen again after a reboot."""
    number, _, protocol = key.partition("/")
    port, listener = int(number), ports.listeners[key]
    if listener.unit.startswith(_SESSIONS) and (listener.loopback or protocol != "tcp"):
        return False
    if listener.loopback and (not listener.unit or port in _CONSOLES):
        return False
    if protocol == "udp" and port in _UDP_SERVICES:
        return True
    if port >= RANDOM_PORTS:
        return False
    chosen = bool(listener.program) and not _PICK_PORTS.fullmatch(listener.program)
    if protocol == "tcp":
        return port < ports.random_from or chosen
    return chosen and port < ports.random_from and port not in _DHCP_CLIENTS


def _is_local_server(key: str, ports: ListeningPorts) -> bool:
    """Return whether a loopback port looks like a daemon's, where no unit can show that."""
    listener, port = ports.listeners[key], int(key.partition("/")[0])
    is_fixed = key.endswith("/tcp") and port < min(ports.random_from, RANDOM_PORTS)
    is_tunnel = listener.program.startswith(("ssh", "dropbear")) or port in _CONSOLES
    return listener.loopback and is_fixed and bool(listener.program) and not is_tunnel


def _is_transient_listener(listener: ListeningPort, units: SystemdState | None) -> bool:
    """Return whether a port is open only while a unit runs on demand, as those of CUPS."""
    if units is None or listener.unit not in units.units:
        return False
    on_demand = listener.unit in units.triggers or not should_stay_active(
        listener.unit, units.units
    )
    return on_demand and (listener.loopback or units.units[listener.unit].type == "dbus")


def sockets_at(state: HostState, key: str, listener: ListeningPort) -> list[str]:
    """Return the socket units for which systemd holds a port."""
    units = state.units.value.units if state.units.value and listener.unit == "init.scope" else {}
    port = key.partition("/")[0]
    return [name for name, it in units.items() if it.is_up and it.listens.endswith(f":{port}")]


def _is_of_masked_service(state: HostState, key: str, listener: ListeningPort) -> bool:
    units = state.units.value.units if state.units.value else {}
    sockets = (units[name] for name in sockets_at(state, key, listener))
    return any(starts_only_masked_units(socket, units) for socket in sockets)


def _format_port(key: str, listener: ListeningPort) -> str:
    return f"{key} ({listener.program})" if listener.program else key


def lasting_listeners(state: HostState) -> dict[str, ListeningPort]:
    """Return the listeners that are expected to listen again after a boot."""
    ports, units = state.ports.value, state.units.value
    return {
        key: listener
        for key, listener in (ports.listeners.items() if ports else ())
        if ports
        if _is_stable_port(key, ports) or (not state.runs_systemd and _is_local_server(key, ports))
        if not _is_transient_listener(listener, units)
        if not _is_of_masked_service(state, key, listener)
    }


def is_forwarded(listener: ListeningPort) -> bool:
    """Return whether a listener is a container's published port."""
    return _FORWARDERS.fullmatch(listener.program) is not None


def owner_of_port(state: HostState, key: str, listener: ListeningPort) -> str:
    """Return the unit or the container that a port belongs to."""
    if not is_forwarded(listener):
        # A container in the host's network listens from its own scope.
        engines = (state.engines.value or {}).items()
        inside = (name for name, own in engines if own.id and f"-{own.id}" in listener.unit)
        return next((f"container {name}" for name in inside), listener.unit)
    for name, container in (state.engines.value or {}).items():
        for inner, bindings in container.published.items():
            if any(f"{port}/{inner.partition('/')[2]}" == key for _, port in bindings):
                return f"container {name}"
    return ANY_CONTAINER


def _is_of_idle_container(state: HostState, key: str, listener: ListeningPort) -> bool:
    """Return whether a port belongs to a container that is stopped whenever it is idle."""
    name = owner_of_port(state, key, listener).removeprefix("container ")
    container = (state.engines.value or {}).get(name)
    return container is not None and container.on_demand


def _compare_ports(
    comparison: HostStateChangesBuilder, old: ListeningPorts, new: ListeningPorts
) -> None:
    closed, lasting = [], lasting_listeners(comparison.before)
    triggers = comparison.after.units.value.triggers if comparison.after.units.value else {}
    for key, was in sorted(old.listeners.items(), key=lambda item: version_sort_key(item[0])):
        now = new.listeners.get(key)
        if _is_of_idle_container(comparison.before, key, was):
            continue
        if key in lasting and not triggers.get(was.unit, "").endswith(".timer"):
            _compare_listener(comparison, key, was, now)
        elif now is None and key.endswith("/tcp") and int(key[:-4]) < RANDOM_PORTS:
            closed.append(_format_port(key, was))
    opened = [
        key for key in new.listeners if key not in old.listeners and _is_stable_port(key, new)
    ]
    opened.sort(key=version_sort_key)
    for key in (it for it in opened if not new.listeners[it].loopback and comparison.rebooted):
        listener = new.listeners[key]
        text = f"port {_format_port(key, listener)} was closed, and now listens on the network"
        fix = "if it should not be reachable, disable its service or block the port"
        comparison.add_warning("ports", text, key, fix=fix, after="listens", owner=listener.unit)
    comparison.add_note("new ports", (_format_port(key, new.listeners[key]) for key in opened))
    comparison.add_note("closed ports (temporary or loopback only)", closed)


def _compare_listener(
    comparison: HostStateChangesBuilder, key: str, was: ListeningPort, now: ListeningPort | None
) -> None:
    port = f"port {_format_port(key, was)}"
    fix = status_command(was.unit) if was.unit.endswith(".service") else "ss -lntup"
    cause = ""
    if comparison.is_user_unit(was.unit):
        fix, cause = comparison.log_command(was.unit), f": it belongs to a user's {was.unit}"
        lingering = (comparison.before.user_units.value or {}).values()
        if not any(was.unit in own.units for own in lingering):
            cause += ", which starts at boot only if that user lingers (see loginctl(1))"
    about: dict[str, Any] = {"owner": owner_of_port(comparison.before, key, was), "port": key}
    about["needs"] = tuple(sockets_at(comparison.before, key, was))
    before = f"listens on {', '.join(was.addresses)}" if was.addresses else "listens"
    job = job_after_boot(key, comparison.before, comparison.after) if comparison.rebooted else None
    if now is None and job is not None:
        text = f"{port} no longer listens: its @reboot job in {job.file} "
        text += "ran and ended" if job.has_ended else "has not opened it"
        text += f", because {job.servers[key]}" if job.servers[key] else ""
        about |= {"final": job.has_ended, "fix_is_preventive": True}
        fix = boot_job_advice(job, key)
        comparison.add_missing("ports", text, fix, key, before=before, **about)
    elif now is None and was.unit.startswith(_SESSIONS):
        text = f"{port} no longer listens: it was started by hand in a login session"
        fix = f"start {was.program} from a systemd unit"
        comparison.add_missing(
            "ports", text, fix, key, before=before, final=True, fix_is_preventive=True, **about
        )
    elif now is None:
        comparison.add_missing(
            "ports", f"{port} no longer listens{cause}", fix, key, before=before, **about
        )
    elif now.loopback != was.loopback:
        what = "now listens on loopback only"
        if was.loopback:
            what = "listened on loopback only, and now listens on the network"
        after = f"listens on {', '.join(now.addresses)}"
        comparison.add_missing(
            "ports", f"{port} {what}", fix, key, before=before, after=after, **about
        )
    elif dropped := _dropped_addresses(comparison.before, was, now):
        text = f"{port} no longer listens on {', '.join(dropped)}"
        after = f"listens on {', '.join(now.addresses)}"
        comparison.add_missing("ports", text, fix, key, before=before, after=after, **about)


def _dropped_addresses(state: HostState, was: ListeningPort, now: ListeningPort) -> list[str]:
    """Return the IPv4 addresses of the uplink on which a port has stopped listening."""
    if not now.addresses or EVERY_ADDRESS & {*now.addresses}:
        return []
    served = [
        address
        for address in state.uplink_addresses
        if ":" not in address and {address, *EVERY_ADDRESS} & {*was.addresses}
    ]
    return (
        []
        if {*served} & {*now.addresses} and EVERY_ADDRESS & {*was.addresses}
        else [it for it in served if it not in now.addresses]
    )


PORTS = HostStateTopic(
    "ports",
    "listening ports",
    _compare_ports,
    lambda output: _parse_ports(output.lines("ports")),
    (shell_section("ports", 30, _SH("ports"), source="/proc/net, ss"),),
    counts=("port", lambda ports: sum(_is_stable_port(key, ports) for key in ports.listeners)),
    category=HostStateTopicGroup.PORTS,
)
