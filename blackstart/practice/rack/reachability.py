"""Tests from the host whether each machine and guest of a rack accepts TCP connections. Opening and
closing a connection costs an emulated processor almost nothing. A login with a few commands costs
seconds, which a booting machine cannot spare.
"""

import asyncio
from collections.abc import Collection, Mapping

from blackstart.practice.rack.topology import RackTopology

TRIED_S = 2.0
PORTS = {
    "hypervisor": 8006,
    "libvirt": 9100,
    "nas": 2049,
    "maas": 5443,
    "dns1": 53,
    "dns2": 53,
    "docker": 80,
    "k3s": 6443,
    "app": 80,
    "router": 9100,
}
"""The port to test for each role. It is never the ssh port, because sshd locks out clients that
connect without logging in (sshd_config(5)).
"""


def readiness_ports(topology: RackTopology) -> Mapping[str, tuple[str, int]]:
    """Return the address and port to test by name: machines first, then guests in start order."""
    machines = {it.name: (str(it.address), PORTS[it.role]) for it in topology.machines}
    guests = sorted(topology.guests, key=lambda guest: (guest.order, guest.vmid))
    return machines | {it.name: (str(it.address), PORTS[it.role]) for it in guests}


async def find_listening(topology: RackTopology, names: Collection[str]) -> list[str]:
    """Return those of ``names`` that accept a connection within 2 s."""
    asked = [(name, door) for name, door in readiness_ports(topology).items() if name in names]
    answers = await asyncio.gather(*(_accepts_connection(*door) for _, door in asked))
    return [name for (name, _), answer in zip(asked, answers, strict=True) if answer]


async def _accepts_connection(address: str, port: int) -> bool:
    try:
        async with asyncio.timeout(TRIED_S):
            _, writer = await asyncio.open_connection(address, port)
    except OSError, TimeoutError:
        return False
    writer.close()
    return True
