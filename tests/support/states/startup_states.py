"""A host whose application uses Redis, a VPN's address and a data disk."""

import json

from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    ListeningPort,
    ListeningPorts,
    MountedFilesystemState,
    SystemdState,
    SystemdUnit,
)
from blackstart.observe.hoststate.startup.ordering import parse_ordering
from tests.support.states.behaviour_states import APP, connected, holding, host, service

REDIS, VPN, DNS, DISK = "redis.service", "wg-quick@wg0.service", "unbound.service", "srv-data.mount"
MESSAGES = {
    "starting": "7d4958e842da4a758f6c1cdc7b36dcc5",
    "started": "39f53479d3a045ac8e11786248231fbf",
    "failed": "d9b373ed55a64feb8242e02dbe79a49c",
}


def server(boot_id="first", failed=(), app=None, redis_type="notify", address="192.0.2.10"):
    usual = connected(6379, "127.0.0.1", peer=REDIS) | holding("/srv/data/app.db")
    services = {APP: service(**usual | (app or {})), REDIS: service(), DNS: service()}
    types = {APP: "simple", REDIS: redis_type, VPN: "oneshot", DNS: "notify"}
    units = {
        name: SystemdUnit(active="active", sub="running", file="enabled", type=kind)
        for name, kind in types.items()
    } | {name: SystemdUnit(active="failed", sub="failed", file="enabled") for name in failed}
    listeners = {
        "6379/tcp": ListeningPort(unit=REDIS, addresses=("127.0.0.1",)),
        "53/udp": ListeningPort(unit=DNS, addresses=("::",)),
        "8000/tcp": ListeningPort(unit=APP, addresses=("198.51.100.1",)),
    }
    return host(
        {name: report for name, report in services.items() if name not in failed},
        boot_id,
        units=SystemdState(state="running", units=units),
        ports=ListeningPorts(
            listeners={k: it for k, it in listeners.items() if it.unit not in failed}
        ),
        addresses={
            f"{address}/24": AddressInterfaceInfo(name="eth0"),
            "198.51.100.1/24": AddressInterfaceInfo(name="wg0"),
        },
        mounts={
            point: MountedFilesystemState(source="/dev/sda", type="ext4")
            for point in ("/", "/srv/data")
        },
    )


def journal(*events):
    return [
        json.dumps(
            {"UNIT": unit, "MESSAGE_ID": MESSAGES[event], "__MONOTONIC_TIMESTAMP": f"{at}000000"}
        )
        for unit, event, at in events
    ]


def ordering(after, idle=(), triggers=None):
    lines = []
    for unit in {*after, *" ".join(after.values()).split()}:
        lines += [f"Id={unit}", f"After={after.get(unit, '')}"]
        lines += [f"TriggeredBy={(triggers or {}).get(unit, '')}"]
        lines += [f"ActiveState={'inactive' if unit in idle else 'active'}", ""]
    return parse_ordering(lines)


def client(port, address):
    return host({APP: service(**connected(port, address))})
