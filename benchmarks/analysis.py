"""Boot graph and forecast of large sites: the time by number of guests, and how it grows.

    tox -e bench -- analysis

Sites are made up: 30 guests on each hypervisor, disks on a local store, a NAS that all mount, two
name servers, a DHCP server, and a service on each guest. ``exponent``: time grows with the number
of guests to this power, between two sizes.
"""

import gc
import time
from math import log
from typing import Any

import results

from blackstart.cli.main import GC_THRESHOLD
from blackstart.model.hosts.boot import FstabLine
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts, ProxmoxClusterFacts, SiteFacts
from blackstart.model.snapshots.precondition_facts import HaManagerState
from blackstart.model.values.observed import Observed
from blackstart.predict.graph.build import boot_graph
from blackstart.predict.graph.builder import BootGraphInputs, HostNameResolution
from blackstart.predict.graph.outlook import analyse_boot_graph

SIZES = (100, 1_000) if results.SHORT else (100, 1_000, 10_000)
ON_EACH = 30


def seen(value: Any, source: str = "read") -> Observed[Any]:
    """A fact."""
    return Observed[Any](value=value, source=source)


def address(number: int) -> str:
    """The address of a guest."""
    return f"10.{1 + (number >> 16)}.{number >> 8 & 255}.{number & 255}"


def inventory(guests: int) -> Inventory:
    """A site of so many guests."""
    nodes = [f"pve{number}" for number in range(-(-guests // ON_EACH))]
    names = {f"guest{number}": number for number in range(guests)}
    return Inventory.model_validate(
        {
            "site": "large",
            "domain": "lab.test",
            "proxmox": {"token": "env:TOKEN"},
            "nodes": {
                **{
                    name: {"address": f"10.0.{place >> 8}.{place & 255}", "api": "proxmox"}
                    for place, name in enumerate(nodes, 1)
                },
                "nas1": {"address": "10.0.255.1", "role": "nas"},
            },
            "guests": {
                name: {
                    "vmid": 100 + number,
                    "kind": "qemu",
                    "node": nodes[number // ON_EACH],
                    "address": address(number),
                    "mac": number.to_bytes(6).hex(":"),
                }
                for name, number in names.items()
            },
            "dns": {
                "servers": {
                    name: {"address": address(names[name]), "guest": name}
                    for name in ("guest0", "guest31")
                },
                "names": {"nas1.lab.test": {"addresses": ["10.0.255.1"]}},
            },
            "dhcp": {"guest1": {"address": address(1), "interface": "eno1", "guest": "guest1"}},
            "services": {
                name: {"tcp": f"{address(number)}:443", "guest": name}
                for name, number in names.items()
            },
            "mounts": {
                f"{node}-vms": {
                    **{"host": node, "path": "/mnt/nas"},
                    **{"server": "nas1", "export": "/export/vms"},
                }
                for node in nodes
            },
            "never_down": {"names": {"any_of": ["dns/guest0", "dns/guest31"]}},
        }
    )


def guest(number: int, node: str) -> GuestFacts:
    """A guest that runs: its turn, its disk, its address by DHCP except for the servers'."""
    config = {
        "net0": "virtio=BC:24:11:00:00:00,bridge=vmbr0",
        "scsi0": f"local:{100 + number}/vm-{100 + number}-disk-0.raw,size=8G",
        "startup": f"order={number % ON_EACH + 1}",
    }
    if number not in (0, 1, 31):
        config["ipconfig0"] = "ip=dhcp"
    return GuestFacts(
        node=seen(node),
        status=seen("running"),
        onboot=seen(True),
        config=seen(config),
        booted=seen(True),
        interfaces=seen({}),
    )


def inputs(guests: int) -> BootGraphInputs:
    """A healthy site of so many guests, all of it read."""
    site = inventory(guests)
    hypervisors = tuple(name for name in site.nodes if name != "nas1")
    mounts = tuple(
        FstabLine(file="/etc/fstab", line=line, spec=spec, path=path, fstype=kind, options=options)
        for line, (spec, path, kind, options) in enumerate(
            (
                ("UUID=1111", "/", "ext4", ("errors=remount-ro",)),
                ("10.0.255.1:/export/vms", "/mnt/nas", "nfs", ("_netdev", "nofail")),
            ),
            1,
        )
    )
    resolvers = tuple(str(server.address) for server in site.dns.servers.values())
    return BootGraphInputs(
        inventory=site,
        facts=SiteFacts(
            taken_at=0.0,
            guests={
                name: guest(number, site.guests[name].node)
                for number, name in enumerate(site.guests)
            },
            dns_answers={
                f"{name}/nas1.lab.test": seen(("10.0.255.1",)) for name in site.dns.servers
            },
            proxmox_cluster=ProxmoxClusterFacts(
                quorate=seen(True),
                online=seen(hypervisors),
                votes=seen(len(hypervisors)),
                quorum=seen(len(hypervisors) // 2 + 1),
            ),
        ),
        fstab={name: seen(mounts if name != "nas1" else ()) for name in site.nodes},
        names={
            name: HostNameResolution(table=seen({}), resolvers=seen(resolvers))
            for name in site.nodes
        },
        stores=seen((ProxmoxStorageConfig(name="local", kind="dir", path="/var/lib/vz"),)),
        high_availability=seen(HaManagerState(managed=(), maintenance=(), disarmed=False)),
    )


def seconds(given: BootGraphInputs) -> float:
    """Processor seconds of the graph with its whole forecast, which must be good."""
    began = time.process_time()
    found = analyse_boot_graph(boot_graph(given), given.inventory)
    took = time.process_time() - began
    if found.verdict is not Verdict.PASS:
        raise ValueError(f"not as built: {found.never[:3]} {found.graph.unknown[:3]}")
    return took


def main() -> None:
    """Print a line for each size, and keep all."""
    gc.set_threshold(GC_THRESHOLD)  # as every command does
    rows: list[dict[str, Any]] = []
    rounds: dict[int, list[float]] = {}
    for size in SIZES:
        given = inputs(size)
        rounds[size] = [seconds(given) for _ in range(3)]
        took = min(rounds[size])
        row: dict[str, Any] = {"guests": size, "seconds": round(took, 3)}
        if rows:
            before = rows[-1]
            row["exponent"] = round(log(took / before["seconds"]) / log(size / before["guests"]), 2)
        rows.append(row)
        print(", ".join(f"{name} {value}" for name, value in row.items()), flush=True)
    figures = {f"{size} guests{results.SECONDS}": took for size, took in rounds.items()}
    results.keep("analysis", {"sizes": rows}, figures)


if __name__ == "__main__":
    main()
