"""The rack's only background process, which runs the machines and their BMCs. ``rack up`` starts it
inside the rack's network namespace, and ``rack down`` stops it. The machines are its children and
end with it. Only the ``rack`` command uses its command socket, a UNIX socket for root. All other
clients use Redfish.
"""

import asyncio
import json
import logging
import signal
import sys
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

from aiohttp import web

from blackstart.practice.rack import ipmi, redfish, ups_ports
from blackstart.practice.rack.directories import CONTROLLER_SOCKET, RackDirectory
from blackstart.practice.rack.disks import seed_hash
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.image import RackImage
from blackstart.practice.rack.power import RackMachinePowerControl
from blackstart.practice.rack.qemu_command import QemuBootFiles
from blackstart.practice.rack.reachability import find_listening
from blackstart.practice.rack.topology import TOPOLOGIES, RackTopology
from blackstart.practice.rack.ups import EmulatedUps

log = logging.getLogger("blackstart.practice.rack.controller")


@dataclass(frozen=True, slots=True)
class RackSupervisorSettings:
    """The controller's settings, which it reads as JSON from its standard input."""

    topology: str
    home: str
    image: str
    kvm: bool
    load: bool


class RackSupervisor:
    """Controls all machines of a topology. ``build`` identifies the image behind their disks."""

    def __init__(
        self, machines: Mapping[str, RackMachinePowerControl], build: str, *, kvm: bool
    ) -> None:
        self.machines = machines
        self.build = build
        self.kvm = kvm
        self.ups: EmulatedUps | None = None
        self.cable: ups_ports.MinimalNutServer | None = None

    async def start(self, *, load: bool) -> None:
        """Switch all machines on. With ``load``, resume them together from the saved state."""
        machines = self.machines.values()
        await asyncio.gather(*(machine.on(load=load) for machine in machines))
        if load:
            await asyncio.gather(*(machine.resume() for machine in machines))

    async def stop(self) -> None:
        """Cut the power of all machines."""
        if self.ups is not None:
            await self.ups.discard_outage()
        await asyncio.gather(*(machine.off() for machine in self.machines.values()))
        if self.cable is not None:
            self.cable.drop_connections()

    async def save(self) -> None:
        """Save the state of all machines at one moment, then resume them."""
        machines = self.machines.values()
        await asyncio.gather(*(machine.stop() for machine in machines))
        try:
            await asyncio.gather(*(machine.save() for machine in machines))
        finally:
            await asyncio.gather(*(machine.resume() for machine in machines))

    async def restore(self) -> None:
        """Restore the saved state."""
        await self.stop()
        for machine in self.machines.values():
            machine.restore_policy = "AlwaysOn"
            machine.swallow_next = False
        await self.start(load=True)


def command_app(controller: RackSupervisor, topology: RackTopology) -> web.Application:
    """Build the command API: ``GET /``, ``/doors``; ``POST /save``, ``/restore``, ``/machines``."""

    async def get_status(_: web.Request) -> web.Response:
        machines = {
            name: {"power": machine.state, "pid": machine.pid, "crashes": machine.crashes}
            for name, machine in controller.machines.items()
        }
        return web.json_response(
            {"machines": machines, "kvm": controller.kvm, "build": controller.build}
        )

    async def list_open_ports(request: web.Request) -> web.Response:
        asked = request.query.getall("name", [])
        return web.json_response({"open": await find_listening(topology, asked)})

    async def run_command(request: web.Request) -> web.Response:
        verb = request.match_info["verb"]
        name = request.match_info.get("name")
        holder: object = controller if name is None else controller.machines[name]
        try:
            await getattr(holder, verb)()
        except RackMachineError as error:
            return web.json_response({"problem": error.problem}, status=409)
        return await get_status(request)

    app = web.Application()
    names = "|".join(controller.machines)
    app.add_routes(
        [
            web.get("/", get_status),
            web.get("/doors", list_open_ports),
            web.post("/{verb:save|restore}", run_command),
            web.post(f"/machines/{{name:{names}}}/{{verb:on|off|cycle}}", run_command),
        ]
    )
    return app


async def _plug_in_ups(
    controller: RackSupervisor, topology: RackTopology, home: RackDirectory
) -> list[web.RouteDef]:
    """Attach the topology's UPS, if it has one, and return the routes of its Redfish resources."""
    if topology.ups is None:
        return []
    names = sorted(controller.machines, key=lambda name: name != topology.ups)
    consoles = {name: home.machine_files(name).serial_log for name in names}
    controller.ups = EmulatedUps(
        controller.machines, consoles, partial(ups_ports.restart_nut, home, topology)
    )
    controller.cable = ups_ports.MinimalNutServer(controller.ups)
    await controller.cable.start_listening(str(topology.controller))
    return ups_ports.routes(controller.ups)


async def serve(settings: RackSupervisorSettings) -> None:
    """Switch the machines on and serve until SIGTERM."""
    topology = TOPOLOGIES[settings.topology]
    home = RackDirectory(Path(settings.home))
    image = RackImage(Path(settings.image))
    machines = {
        machine.name: RackMachinePowerControl(
            machine,
            QemuBootFiles(
                image, home, seed_hash(home.machine_files(machine.name).seed_archive), settings.kvm
            ),
            topology.guests_of(machine.name),
        )
        for machine in topology.machines
    }
    controller = RackSupervisor(machines, image.build, kvm=settings.kvm)
    ended = asyncio.Event()
    for sign in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(sign, ended.set)
    of_ups = await _plug_in_ups(controller, topology, home)
    runners: list[web.AppRunner] = []
    if not topology.is_container:
        runners = await redfish.serve(topology, controller.machines, home.secrets_directory, of_ups)
    ends: list[ipmi.End] = []
    try:
        await controller.start(load=settings.load)
        commands = web.AppRunner(command_app(controller, topology), access_log=None)
        await commands.setup()
        runners.append(commands)
        CONTROLLER_SOCKET.unlink(missing_ok=True)
        await web.UnixSite(commands, str(CONTROLLER_SOCKET)).start()
        CONTROLLER_SOCKET.chmod(0o600)
        if not topology.is_container:
            ends = await ipmi.start_emulators(topology, home, image.ipmi)
        log.info("serving %s: %s", topology.name, asdict(settings))
        await ended.wait()
    finally:
        for end in ends:
            await end()
        await controller.stop()
        if controller.cable is not None:
            controller.cable.stop_listening()
        for runner in runners:
            await runner.cleanup()
        CONTROLLER_SOCKET.unlink(missing_ok=True)


def main() -> None:
    """Run the controller. This is the entry point of its process."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
    logging.getLogger("qemu").setLevel(logging.CRITICAL)
    settings = RackSupervisorSettings(**json.loads(sys.stdin.read()))
    try:
        asyncio.run(serve(settings))
    except RackMachineError as error:
        sys.stderr.write(f"{error.problem}\n")  # 'rack up' shows the last line
        sys.exit(error.exit_code)


if __name__ == "__main__":
    main()
