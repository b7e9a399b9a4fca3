"""How the rack's UPS is reached: by its driver on the NAS, and by the harness.

In place of a USB cable, NUT's dummy-ups repeats what a server at the rack's own address says
(RFC 9271; only ``LIST VAR``). The harness uses the management controller of the NAS.
"""

import asyncio
import subprocess
from contextlib import suppress

from aiohttp import web
from pydantic import ValidationError

from blackstart.model.faults.practice_ups import PATH, PowerSequenceRequest
from blackstart.model.outages.power_history import check_history
from blackstart.pace import paced
from blackstart.practice.rack import ssh
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.redfish import RedfishError
from blackstart.practice.rack.topology import UPS, RackTopology
from blackstart.practice.rack.ups import EmulatedUps
from blackstart.runtime.failures import describe_failure

PORT = 3493
SILENT_S = paced(60.0)
REARM_S = paced(60.0)
# A new upsd has no forced shutdown, and a new upsmon removes the flag file.
REARM = "systemctl restart nut-server.service nut-monitor.service"


class MinimalNutServer:
    """A minimal NUT server that stands in for the UPS's USB cable."""

    def __init__(self, ups: EmulatedUps) -> None:
        self._ups = ups
        self._server: asyncio.Server | None = None
        self._open: set[asyncio.StreamWriter] = set()

    async def start_listening(self, address: str, port: int = PORT) -> int:
        """Start listening, and return the port."""
        self._server = await asyncio.start_server(self._serve_connection, address, port)
        return int(self._server.sockets[0].getsockname()[1])

    def drop_connections(self) -> None:
        """Drop all connections, so that a machine restored from a saved state reconnects."""
        for writer in self._open:
            writer.transport.abort()

    def stop_listening(self) -> None:
        """Stop listening."""
        self.drop_connections()
        if self._server is not None:
            self._server.close()

    async def _serve_connection(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._open.add(writer)
        with suppress(OSError, ValueError):  # also a silent driver, and a line without end
            while line := await asyncio.wait_for(reader.readline(), SILENT_S):
                writer.write(self._reply_to(line.decode(errors="replace").split()).encode())
                await writer.drain()
        self._open.discard(writer)
        writer.close()

    def _reply_to(self, words: list[str]) -> str:
        if words == ["STARTTLS"]:
            return "ERR FEATURE-NOT-CONFIGURED\n"
        if words != ["LIST", "VAR", UPS]:
            return "ERR UNKNOWN-COMMAND\n"
        rows = (f'VAR {UPS} {key} "{value}"\n' for key, value in self._ups.nut_variables().items())
        return f"BEGIN LIST VAR {UPS}\n{''.join(rows)}END LIST VAR {UPS}\n"


def routes(ups: EmulatedUps) -> list[web.RouteDef]:
    """Return the HTTP routes through which the harness controls the UPS on the NAS's BMC."""

    async def get_outage_progress(_: web.Request) -> web.Response:
        return web.json_response(
            {"Id": "Ups", "Course": ups.outage_progress.model_dump(mode="json")}
        )

    async def start_outage(request: web.Request) -> web.Response:
        try:
            order = PowerSequenceRequest.model_validate_json(await request.read())
            check_history(order.history)
            ups.start_outage(order)
        except (ValidationError, ValueError) as error:
            raise RedfishError(400, "ActionParameterValueError", str(error)) from error
        except RackMachineError as error:
            raise RedfishError(409, "PowerStateConflict", error.problem) from error
        return web.Response(status=204)

    async def end_outage(_: web.Request) -> web.Response:
        ups.end_outage()
        return web.Response(status=204)

    return [
        web.get(PATH, get_outage_progress),
        web.post(f"{PATH}/Play", start_outage),
        web.post(f"{PATH}/Restore", end_outage),
    ]


async def restart_nut(home: RackDirectory, topology: RackTopology, name: str) -> None:
    """Restart NUT on a machine. Raises `RackMachineError`."""
    address = topology.machine(name).address
    try:
        done = await asyncio.to_thread(ssh.run, home, address, REARM, REARM_S)
    except subprocess.TimeoutExpired as error:
        raise RackMachineError(f"{name}: NUT did not restart within {REARM_S:.0f} s") from error
    if done.returncode != 0:
        reason = describe_failure(done.returncode, done.stderr)
        raise RackMachineError(f"{name}: NUT did not restart: {reason}")
