"""Read which program manages each network setting of the host, and where its servers listen."""

from __future__ import annotations

import glob
import json
import os
import re
import socket
import struct
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress

from blackstart.linux.networks import ENGINE_BRIDGE, TRANSIENT_INTERFACE
from blackstart.linux.resolvers import RESOLV_CONF
from blackstart.observe.hoststate.agent.behaviour_processes import ProcessFileDescriptors
from blackstart.observe.hoststate.agent.client_network import mtu_of
from blackstart.observe.hoststate.agent.jobs import Json, read_text
from blackstart.observe.hoststate.agent.processes import ListeningSocket, listening_sockets
from blackstart.observe.hoststate.agent.services import RunningServices

INTERFACES, DAEMON_JSON = "/etc/network/interfaces", "/etc/docker/daemon.json"
DHCP_PORT = "67/udp"
_MULTICAST_GROUPS = {"5353/udp": "224.0.0.251", "1900/udp": "239.255.255.250"}
_STANZA = re.compile(r"(?m)^[ \t]*iface\s+(\S+)\s+inet\s+(\w+)")


def read_links() -> Json:
    """Describe the host's lasting interfaces, each after those that it is built on."""
    stanzas, links = _read_stanzas(), {}
    for index, name in sorted(socket.if_nameindex()):
        if name == "lo" or TRANSIENT_INTERFACE.match(name) or ENGINE_BRIDGE.match(name):
            continue
        ports = (
            path.rpartition("/lower_")[2] for path in glob.glob(f"/sys/class/net/{name}/lower_*")
        )
        with suppress(OSError):
            links[name] = {
                "mtu": mtu_of(name),
                "ports": sorted(port for port in ports if not TRANSIENT_INTERFACE.match(port)),
                **(_find_daemon(index, name) or stanzas.get(name, {})),
            }
    return links


def _find_daemon(index: int, name: str) -> Json:
    """Return the profile with which networkd or NetworkManager has configured an interface."""
    if match := re.search(
        r"(?m)^NETWORK_FILE=(.+)", read_text(f"/run/systemd/netif/links/{index}")
    ):
        return {"manager": "networkd", "profile": match[1]}
    device = read_text(f"/run/NetworkManager/devices/{index}")
    if match := re.search(r"(?m)^connection-uuid=([\w-]+)", device):
        profiles = glob.glob("/run/NetworkManager/system-connections/*")
        if not any(
            match[1] in text and "external=true" in text for text in map(read_text, profiles)
        ):
            profiles += glob.glob("/etc/NetworkManager/system-connections/*")
            profile_type = dedicated_profile_type(profiles, match[1], name)
            return {"manager": "NetworkManager", "profile": match[1], "profile_type": profile_type}
    return {}


def dedicated_profile_type(keyfiles: Iterable[str], uuid: str, interface: str) -> str:
    """Return the type of a profile, unless it is generated, temporary or fits other interfaces."""
    for path in keyfiles:
        text = read_text(path)
        section = text.partition("[connection]")[2].partition("\n[")[0]
        settings: dict[str, str] = dict(re.findall(r"(?m)^([\w-]+)=(.*)", section))
        if settings.get("uuid") == uuid:
            is_temporary = path.startswith("/run/") and "nm-generated=true" not in text
            if is_temporary or "cloud-init" in path or settings.get("interface-name") != interface:
                return ""
            return settings.get("type", "").removeprefix("802-3-")
    return ""


def _read_stanzas() -> Json:
    """Locate the first IPv4 stanza of each interface, if ifupdown has run in this boot."""
    if not glob.glob("/run/network/ifstate*"):
        return {}
    texts = {INTERFACES: read_text(INTERFACES)}
    for is_directory, pattern in re.findall(r"(?m)^source(-directory)?\s+(\S+)", texts[INTERFACES]):
        paths = glob.glob(os.path.join("/etc/network", f"{pattern}/*" if is_directory else pattern))
        texts |= {path: read_text(path) for path in sorted(paths)}
    automatic = " ".join(re.findall(r"(?m)^\s*(?:auto|allow-\w+)\s(.*)", "\n".join(texts.values())))
    stanzas: Json = {}
    for path, text in texts.items():
        # cloud-init, Proxmox VE's SDN and its container set-up write their files anew.
        is_generated = re.search(r"cloud-init|/sdn$", path) or "BEGIN PVE" in read_text(RESOLV_CONF)
        for name, method in () if is_generated else _STANZA.findall(text):
            stanza = {"manager": "ifupdown", "profile": path, "method": method}
            stanza["is_automatic"] = name in automatic.split()
            stanzas.setdefault(name, stanza)
    return stanzas


def find_resolv_conf_manager(services: RunningServices) -> str:
    """Return the program that writes the host's resolv.conf, if that is known."""
    if not os.path.exists(RESOLV_CONF):
        return ""
    comments = re.findall(r"(?m)^#.*", read_text(RESOLV_CONF))
    target = os.path.realpath(RESOLV_CONF)
    running = {process.name for own in services.owners.values() for process in own}
    if "/systemd/" in target:
        return "systemd-resolved"
    if "/resolvconf/" in target or "# Generated by resolvconf" in comments:
        return "openresolv" if os.path.exists("/etc/resolvconf.conf") else "resolvconf"
    for program in ("NetworkManager", "dhcpcd", "tailscaled"):
        if program in running and program.removesuffix("d") in "".join(comments):
            return program
    return "dhclient" if "dhclient" in running and not comments else ""


def find_dangling_resolv_conf() -> str:
    """Return the target of the host's resolv.conf, if that is a link to a missing file."""
    is_dangling = os.path.islink(RESOLV_CONF) and not os.path.exists(RESOLV_CONF)
    return os.path.realpath(RESOLV_CONF) if is_dangling else ""


def find_hosts_template() -> str:
    """Return the template that cloud-init names in an /etc/hosts that it has written."""
    paths = re.findall(r"/etc/cloud/templates/hosts\.\w+\.tmpl", read_text("/etc/hosts", 4096))
    return next(filter(os.path.exists, paths), "")


def read_docker_settings(services: RunningServices) -> Json | None:
    """Return the content of daemon.json, or ``None`` if Docker takes such settings elsewhere."""
    daemons = [own for own in services.owners.get("docker.service", ()) if own.name == "dockerd"]
    if not daemons or daemons[0].option("--dns", "--dns-search", "--mtu", "--config-file"):
        return None
    try:
        return dict(json.loads(read_text(DAEMON_JSON).strip() or "{}"))
    except (ValueError, TypeError):
        return None


def is_daemon_json_loaded(services: RunningServices) -> bool:
    """Return whether Docker has started since daemon.json was last changed or removed."""
    with suppress(OSError, KeyError):
        path = DAEMON_JSON if os.path.exists(DAEMON_JSON) else os.path.dirname(DAEMON_JSON)
        started_at = (
            time.time() - ProcessFileDescriptors(services.owners["docker.service"][0]).age_s
        )
        return os.stat(path).st_ctime <= started_at
    return True


def read_bindings(services: RunningServices, details: Mapping[int, ListeningSocket]) -> Json:
    """Return the sockets of each listening port. ``details`` have their interfaces, by inode."""
    holders = {
        link: {"owner": owner, "program": process.name}
        for owner, own in sorted(services.owners.items(), key=lambda item: item[0] == "init.scope")
        for process in reversed(own[:64])
        for link in process.descriptors
        if link.startswith("socket:")
    }
    names = dict(socket.if_nameindex())
    devices = {listener.inode: names.get(listener.device) for listener in details.values()}
    bindings: Json = {}
    for listener in listening_sockets("self"):
        if holder := holders.get(listener.inode):
            port, device = f"{listener.port}/{listener.transport}", devices.get(listener.inode)
            interfaces = [device] if device else _joined_interfaces(port)
            if port == DHCP_PORT and not device:  # dhcpd and Kea receive through packet sockets
                rows = (line.split() for line in read_text("/proc/net/packet").splitlines()[1:])
                indexes = {
                    int(row[4]) for row in rows if holders.get(f"socket:[{row[8]}]") == holder
                }
                interfaces = sorted(names[index] for index in indexes & names.keys()) or None
            binding = {**holder, "address": listener.address, "interfaces": interfaces}
            if binding not in bindings.setdefault(port, []):
                bindings[port].append(binding)
    return bindings


def _joined_interfaces(port: str) -> list[str] | None:
    """Return the interfaces that receive mDNS or SSDP; ``None`` for any other port."""
    if port not in _MULTICAST_GROUPS:
        return None
    (group,) = struct.unpack("=I", socket.inet_aton(_MULTICAST_GROUPS[port]))
    blocks = re.findall(r"(?m)^\d+\t([^\s:]+).*((?:\n\t.*)*)", read_text("/proc/net/igmp"))
    return [name for name, groups in blocks if f"{group:08X}" in groups] or None
