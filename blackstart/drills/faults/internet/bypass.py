"""Find the restarted services whose network namespace has a route around the cut's rules.

A process that has ended is not seen, unless its unit has a ``NetworkNamespacePath=``.
"""

import json
import shlex
from collections.abc import Collection, Sequence

from blackstart.drills.faults.internet.network import SCRIPTS, TIMEOUT_S, Json, is_tunnel, kind_of
from blackstart.drills.faults.internet.steps import CutHostInternetStep, CutInternetStep
from blackstart.drivers.base import CommandRunner
from blackstart.errors import Rejected
from blackstart.model.faults.service_target import service_label
from blackstart.observe.services.collect import read_services
from blackstart.observe.services.model import HostService, HostServices


def find_bypassing(
    runner: CommandRunner, step: CutInternetStep, before: HostServices, keys: Collection[str]
) -> list[str]:
    """Return the labels of the restarted services that kept the internet. Raises ``DriverError``.

    ``keys`` were restarted on purpose, and may have started containers. After a guest's boot, there
    are no keys, and every service counts.
    """

    def is_restarted(service: HostService) -> bool:
        earlier = before.by_key.get(service.key)
        is_new = earlier is None or earlier.pids.isdisjoint(service.pids)
        return not keys or service.key in keys or (is_new and service.kind == "container")

    services = filter(is_restarted, read_services(runner, before.host).running)
    script = SCRIPTS("namespaces", CALLS="\n".join(map(_inspect_command, services)))
    result = runner.run(before.host, "sh -s", stdin=script, timeout_s=TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"{before.host}: {result.describe_failure()}")
    try:
        first, *lines = result.stdout.splitlines()
        host_links = json.loads(first)
        return [
            service_label(key)
            for key, _, text in (line.partition("\t") for line in lines)
            if _has_other_route(step, host_links, *json.loads(text))
        ]
    except ValueError:
        raise Rejected(f"{before.host}: ip did not print JSON") from None


def _inspect_command(service: HostService) -> str:
    command = shlex.join(["inspect", service.key, *(f"/proc/{pid}/ns/net" for pid in service.pids)])
    show = f"systemctl show --value --property=NetworkNamespacePath -- {shlex.quote(service.name)}"
    return f'{command} "$({show})"' if service.kind == "unit" else command


def _has_other_route(
    step: CutInternetStep, host_links: Sequence[Json], links: Sequence[Json], routes: Sequence[Json]
) -> bool:
    """Return whether a namespace has a default route whose packets the rules do not see."""
    uplinks = {route.get("dev") for route in routes if route["dst"] == "default"} - {"lo"}
    shared_bridges = {link.get("master") for link in host_links if kind_of(link) != "veth"} - {None}

    def is_filtered(link: Json) -> bool:
        peer = next(
            (peer for peer in host_links if peer["ifindex"] == link.get("link_index")), None
        )
        if kind_of(link) != "veth" or peer is None:
            # An ipvlan interface has the MAC address of its guest, which the hypervisor filters.
            is_by_mac = kind_of(link) == "ipvlan" and not isinstance(step, CutHostInternetStep)
            return is_tunnel(link) or is_by_mac
        if isinstance(step, CutHostInternetStep):
            return step.filters(peer.get("master", peer["ifname"]))
        return peer.get("master") not in shared_bridges

    return not all(is_filtered(link) for link in links if link["ifname"] in uplinks)
