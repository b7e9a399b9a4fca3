"""The service behind port 8006: API, proxy to the other node, and the node's figures.

``/cluster/resources`` shows these figures, which each node publishes every ten seconds (Proxmox
VE's pvestatd), so it is up to that far behind ``status/current``.
"""

from __future__ import annotations

import asyncio
import signal
import ssl
from typing import Any

from aiohttp import web

from . import API_PORT, hoststats, notify
from .errors import PveCommandError
from .guestviews import resource_stats
from .node import FakeProxmoxNode, this_node
from .pvesh import PveshEmulator, serving
from .runtime import STOPPED
from .server import PveRequestForwarder, make_app

EVERYWHERE = "0.0.0.0"  # noqa: S104  the vendor listens on every address too
PERIOD_S = 10


def main(_arguments: list[str]) -> int:
    """Serve until SIGTERM."""
    node = this_node()
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(node.layout.certificate(node.name), node.layout.key(node.name))
    with serving(PveshEmulator(node, API_PORT)):
        asyncio.run(_serve(node, context))
    return 0


async def _serve(node: FakeProxmoxNode, context: ssl.SSLContext) -> None:
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    app = make_app(node, PveRequestForwarder(node.layout.ca_certificate_file, API_PORT))
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=1)
    await runner.setup()
    await web.TCPSite(runner, EVERYWHERE, API_PORT, ssl_context=context).start()
    collector = asyncio.create_task(_collect_for_ever(node))
    notify.notify_systemd_ready()
    stopping = asyncio.create_task(stop.wait())
    await asyncio.wait([stopping, collector], return_when=asyncio.FIRST_COMPLETED)
    stopping.cancel()
    await runner.cleanup()
    if collector.done():
        collector.result()  # it has failed: raise its error, and systemd restarts the service
    collector.cancel()


async def _collect_for_ever(node: FakeProxmoxNode) -> None:
    cpu = hoststats.CpuUsageSampler()
    while True:
        try:
            await asyncio.to_thread(publish_node_statistics, node, cpu)
        except (OSError, PveCommandError) as error:
            print(f"figures could not be collected: {error}", flush=True)
        await asyncio.sleep(PERIOD_S)


def publish_node_statistics(node: FakeProxmoxNode, cpu: hoststats.CpuUsageSampler) -> None:
    """Measure the node, its guests and its storages once, and publish the figures.

    A dead guest or storage raises nothing.
    """
    node.tasks.archive_dead_tasks()
    node.broadcast.publish(
        "stats",
        {
            "node": hoststats.node_summary_stats() | {"cpu": cpu.busy_fraction_since_last_call()},
            "guests": _guest_figures(node),
            "stores": _storage_figures(node),
        },
    )
    node.broadcast.announce_tasks(node.tasks)


def _guest_figures(node: FakeProxmoxNode) -> dict[str, dict[str, Any]]:
    try:
        vitals = node.runtime.vitals()
    except PveCommandError as error:
        print(f"guests cannot be observed: {error.text}", flush=True)
        return {}
    return {
        str(guest.vmid): resource_stats(guest, config, vitals.get(guest.vmid, STOPPED))
        for guest, config in node.guests.configs(node.name)
    }


def _storage_figures(node: FakeProxmoxNode) -> dict[str, dict[str, Any]]:
    stores = {}
    for section in node.storage.declared_on_this_node():
        usage = node.storage.usage(section)
        if usage:
            stores[section.name] = {"maxdisk": usage.total, "disk": usage.used}
    return stores
