"""Observe a guest's network from its hypervisor.

Addresses are tested with ARP, so a guest that the hypervisor reaches only through a router is not
tested.
"""

from __future__ import annotations

import array
import fcntl
import re
import socket
import struct
import time
from collections.abc import Collection, Mapping
from contextlib import suppress

from blackstart.observe.hoststate.guests.probe.host import HypervisorProbeContext, Report, key_of

UEFI_FRAMES = 2
"""The frames that OVMF sends on a NIC even when it boots from a disk."""
MOST_ADDRESSES = 3
ARP_ATTEMPTS = 3
ARP_WAIT_S = 0.5
USUAL_PORTS = (22, 53, 80, 443, 445, 2049, 3389, 8006, 8080, 8123)
_SYN = 0x02
_ETH_P_ARP = 0x0806
_SIOCETHTOOL, _ETHTOOL_GTXCSUM = 0x8946, 0x16
_RANDOM_PORTS = 32768


def machine_activity(
    host: HypervisorProbeContext, guest_id: str, pid: int | str, nics: Mapping[str, str]
) -> Report:
    """Return a virtual machine's traffic; ``nics`` has the guest's MAC for each host interface."""
    arguments = host.arguments(pid)
    activity: Report = {"resumed": bool({"-incoming", "-loadstate"} & {*arguments})}
    # Incus has its options in a file, and uses UEFI by default.
    is_uefi = any("pflash" in word or word.endswith("/qemu.conf") for word in arguments)
    for interface in nics:
        directory = f"/sys/class/net/{interface}"
        # A tap receives what its guest sends; a macvtap transmits it.
        is_tap = not host.path(f"{directory}/macvtap").exists()
        if count := host.text(f"{directory}/statistics/{'rx' if is_tap else 'tx'}_packets"):
            frames = max(int(count) - UEFI_FRAMES, 0) if is_uefi else int(count)
            activity["frames"] = activity.get("frames", 0) + frames
        if host.path(f"{directory}/tun_flags").exists() and offloads_checksums(interface):
            activity["nic_driver"] = True
    if host.may_send and nics:
        macs = {mac.lower() for mac in nics.values()}
        earlier = host.expected.get(key_of(guest_id, is_vm=True), {}).get("addresses", [])
        candidates = [*dict.fromkeys([*earlier, *_known_addresses(host, macs)[:MOST_ADDRESSES]])]
        with suppress(PermissionError):
            activity["addresses"] = [
                address for address in candidates if _answers_arp(host, address, macs)
            ]
    return activity


def add_open_ports(host: HypervisorProbeContext, guest: Report) -> None:
    """Add the ports of a machine without an agent, as a sign that its services have started."""
    activity = guest.get("activity", {})
    if not guest["is_vm"] or activity.get("agent") or not activity.get("addresses"):
        return
    earlier = host.expected.get(key_of(guest["id"], is_vm=True), {}).get("ports")
    ports = {*(earlier or USUAL_PORTS)} - {*host.exclude_ports}
    with suppress(OSError):
        activity["ports"] = _open_ports(activity["addresses"][0], ports)


def _open_ports(address: str, ports: Collection[int]) -> list[int]:
    """Send each port a SYN. The kernel resets the reply, so that no server sees a connection."""
    replies: dict[int, int] = {}
    raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP)
    with raw, socket.socket() as reserved:
        reserved.bind(("", 0))  # this keeps the source port from other programs
        raw.connect((address, 0))
        ends = socket.inet_aton(raw.getsockname()[0]) + socket.inet_aton(address)
        source_port = reserved.getsockname()[1]
        for _ in range(ARP_ATTEMPTS):
            for port in {*ports} - replies.keys():
                raw.send(_syn_segment(ends, source_port, port))
            deadline = time.monotonic() + ARP_WAIT_S
            with suppress(socket.timeout):
                while len(replies) < len(ports) and (left_s := deadline - time.monotonic()) > 0:
                    raw.settimeout(left_s)
                    packet = raw.recv(128)
                    port, to_port, flags = struct.unpack_from("!HH9xB", packet, packet[0] % 16 * 4)
                    if to_port == source_port:
                        replies[port] = flags
    return sorted(port for port, flags in replies.items() if flags & _SYN)


def _syn_segment(addresses: bytes, source_port: int, port: int) -> bytes:
    header = struct.pack("!HHIIBBH", source_port, port, 1, 0, 5 << 4, _SYN, 1024)
    summed = addresses + struct.pack("!HH", socket.IPPROTO_TCP, 20) + header
    return header + struct.pack("!HH", -int.from_bytes(summed, "big") % 0xFFFF, 0)


def offloads_checksums(tap: str) -> bool:
    """Return whether QEMU has enabled a tap's offloading, as it does for the guest's driver."""
    value = array.array("I", [_ETHTOOL_GTXCSUM, 0])
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as handle:
        request = struct.pack("16sP16x", tap.encode(), value.buffer_info()[0])
        fcntl.ioctl(handle, _SIOCETHTOOL, request)
    return bool(value[1])


def _known_addresses(host: HypervisorProbeContext, macs: Collection[str]) -> list[str]:
    rows = (line.split() for line in host.text("/proc/net/arp").splitlines()[1:])
    learned = (row[0] for row in rows if row[3] in macs and not row[0].startswith("169.254."))
    return [*(host.addresses[mac] for mac in macs if mac in host.addresses), *sorted(learned)]


def _interface_of(routes: str, address: str) -> str:
    """Return the interface on whose link an address is, given the text of /proc/net/route."""
    (number,) = struct.unpack("=I", socket.inet_aton(address))
    for row in (line.split() for line in routes.splitlines()[1:]):
        network, gateway, mask = (int(row[column], 16) for column in (1, 2, 7))
        if mask and not gateway and number & mask == network:
            return row[0]
    return ""


def _answers_arp(host: HypervisorProbeContext, address: str, macs: Collection[str]) -> bool:
    """Send an ARP request from the host's own address, to the guest's NICs only."""
    interface = _interface_of(host.text("/proc/net/route"), address)
    if not interface:
        return False
    target, owners = socket.inet_aton(address), [bytes.fromhex(m.replace(":", "")) for m in macs]
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as link, suppress(OSError):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as route:
            route.connect((address, 9))  # this sends nothing
            source = socket.inet_aton(route.getsockname()[0])
        link.bind((interface, _ETH_P_ARP))
        header = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1)
        request = header + link.getsockname()[4] + source + bytes(6) + target
        for _ in range(ARP_ATTEMPTS):
            for owner in owners:
                link.sendto(request, (interface, _ETH_P_ARP, 0, 0, owner))
            deadline = time.monotonic() + ARP_WAIT_S
            with suppress(socket.timeout):
                while (left_s := deadline - time.monotonic()) > 0:
                    link.settimeout(left_s)
                    reply = link.recv(64)
                    if reply[8:14] in owners and reply[14:18] == target:
                        return True
    return False


def container_activity(host: HypervisorProbeContext, init: int | str) -> Report:
    """Return the addresses and ports in the network namespace of a container's init."""
    directory = f"/proc/{init or 0}/net"
    if not (sockets := host.text(f"{directory}/tcp")):
        return {}
    routes = host.text(f"{directory}/route")
    local = re.findall(r"([\d.]+)\n\s+/32 host LOCAL", host.text(f"{directory}/fib_trie"))
    listeners = re.findall(r": (\w+):(\w{4}) 0+:0000 0A ", sockets + host.text(f"{directory}/tcp6"))
    ports = {
        int(port, 16)
        for address, port in listeners
        if not re.fullmatch(r"(0{16}FFFF0000)?\w{6}7F|0{25}10{6}", address)  # loopback
    }
    return {
        "addresses": sorted(
            {address for address in local if _interface_of(routes, address).startswith("e")}
        ),
        "ports": sorted(port for port in ports if port < _RANDOM_PORTS),
    }
