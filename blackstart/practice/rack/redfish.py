"""A stand-in for a machine's BMC: Redfish over HTTPS, as DMTF DSP0266 describes it. It has only the
standard resources that power drills need, and two actions under ``Oem``. One is a power-on that the
BMC times itself, so that it does not depend on the client. The other makes the BMC ignore the next
power command while reporting success.
"""

import base64
import binascii
import hmac
import logging
import ssl
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol, get_args

from aiohttp import web

from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.power import PowerState, RestorePolicy
from blackstart.practice.rack.topology import RackTopology

# --- The readable resources of a BMC (DMTF DSP8010) that power drills need.

ROOT = "/redfish/v1"
Resource = dict[str, Any]


class BmcPowerOperations(Protocol):
    """The operations of a BMC on its machine. `RackMachinePowerControl` implements them."""

    name: str
    restore_policy: RestorePolicy
    swallow_next: bool

    @property
    def state(self) -> PowerState:
        """Whether the machine is on."""

    async def on(self) -> None:
        """Switch the machine on."""

    async def off(self) -> None:
        """Cut the power."""

    async def cycle(self) -> None:
        """Cut the power and switch on again."""

    async def reset(self) -> None:
        """Reset the processor."""

    async def press_power_button(self) -> None:
        """Press the power button briefly."""

    async def off_for(self, seconds: float) -> None:
        """Cut the power, and restore it after ``seconds`` without a further command."""


class RedfishResourceBuilder:
    """Builds the readable Redfish resources of one machine's BMC from its current state."""

    def __init__(self, machine: BmcPowerOperations, resets: Sequence[str]) -> None:
        self._machine = machine
        self._resets = resets
        self.system_path = f"{ROOT}/Systems/{machine.name}"
        self.manager_path = f"{ROOT}/Managers/BMC"

    def by_path(self) -> dict[str, Resource]:
        """Return every resource by its path."""
        systems, managers = f"{ROOT}/Systems", f"{ROOT}/Managers"
        return {
            "/redfish": {"v1": f"{ROOT}/"},
            ROOT: _service_root(),
            systems: _collection_resource("ComputerSystem", systems, self.system_path),
            self.system_path: self.system(),
            managers: _collection_resource("Manager", managers, self.manager_path),
            self.manager_path: self.manager_resource(),
        }

    def system(self) -> Resource:
        """Return the machine's ``ComputerSystem`` resource."""
        actions = f"{self.system_path}/Actions"
        return {
            "@odata.id": self.system_path,
            "@odata.type": "#ComputerSystem.v1_20_0.ComputerSystem",
            "Id": self._machine.name,
            "Name": self._machine.name,
            "SystemType": "Virtual",
            "PowerState": self._machine.state,
            "PowerRestorePolicy": self._machine.restore_policy,
            "Status": {"State": "Enabled", "Health": "OK"},
            "Links": {"ManagedBy": [{"@odata.id": self.manager_path}]},
            "Actions": {
                "#ComputerSystem.Reset": {
                    "target": f"{actions}/ComputerSystem.Reset",
                    "ResetType@Redfish.AllowableValues": list(self._resets),
                },
                "Oem": {
                    "#Blackstart.TimedPowerOn": {
                        "target": f"{actions}/Oem/Blackstart.TimedPowerOn",
                    },
                },
            },
        }

    def manager_resource(self) -> Resource:
        """Return the ``Manager`` resource, which describes the BMC itself."""
        return {
            "@odata.id": self.manager_path,
            "@odata.type": "#Manager.v1_19_0.Manager",
            "Id": "BMC",
            "Name": f"Management controller of {self._machine.name}",
            "ManagerType": "BMC",
            "PowerState": "On",
            "Status": {"State": "Enabled", "Health": "OK"},
            "Links": {"ManagerForServers": [{"@odata.id": self.system_path}]},
            "Actions": {
                "Oem": {
                    "#Blackstart.SwallowNextPowerCommand": {
                        "target": f"{self.manager_path}/Actions/Oem"
                        "/Blackstart.SwallowNextPowerCommand",
                    },
                },
            },
        }


def _service_root() -> Resource:
    return {
        "@odata.id": f"{ROOT}/",
        "@odata.type": "#ServiceRoot.v1_15_0.ServiceRoot",
        "Id": "RootService",
        "Name": "Root Service",
        "RedfishVersion": "1.17.0",
        "Product": "blackstart rack",
        "Vendor": "blackstart",
        "Systems": {"@odata.id": f"{ROOT}/Systems"},
        "Managers": {"@odata.id": f"{ROOT}/Managers"},
        "Links": {},
    }


def _collection_resource(kind: str, path: str, member: str) -> Resource:
    return {
        "@odata.id": path,
        "@odata.type": f"#{kind}Collection.{kind}Collection",
        "Name": f"{kind} Collection",
        "Members@odata.count": 1,
        "Members": [{"@odata.id": member}],
    }


# --- Redfish's error responses (DMTF DSP0266, "Error responses").

REGISTRY = "Base.1.18"
OWN_REGISTRY = "Blackstart.1.0"
OWN_MESSAGES = ("PowerStateConflict",)
UNAUTHORIZED = 401


class RedfishError(Exception):
    """A refused Redfish request, with its HTTP status and its message registry key."""

    def __init__(self, status: int, key: str, message: str, *, resolution: str = "None.") -> None:
        super().__init__(message)
        self.status = status
        self.key = key
        self.message = message
        self.resolution = resolution

    def body(self) -> dict[str, Any]:
        """Return the error object in the format of DSP0266."""
        registry = OWN_REGISTRY if self.key in OWN_MESSAGES else REGISTRY
        details = {
            "@odata.type": "#Message.v1_1_2.Message",
            "MessageId": f"{registry}.{self.key}",
            "Message": self.message,
            "MessageSeverity": "Warning",
            "Resolution": self.resolution,
        }
        return {
            "error": {
                "code": f"{registry}.{self.key}",
                "message": self.message,
                "@Message.ExtendedInfo": [details],
            }
        }


@web.middleware
async def render_errors(
    request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
) -> web.StreamResponse:
    """Convert a refused request into a Redfish error response."""
    try:
        return await handler(request)
    except RedfishError as error:
        refusal = error
    except web.HTTPMethodNotAllowed as error:
        refusal = RedfishError(error.status, "OperationNotAllowed", "method not allowed here")
    headers = {"WWW-Authenticate": 'Basic realm="Redfish"'}
    return web.json_response(
        refusal.body(),
        status=refusal.status,
        headers=headers if refusal.status == UNAUTHORIZED else None,
    )


# --- The request handlers and the HTTPS server.

USER = "blackstart"
PORT = 443
LONGEST_OFF_S = 3600

log = logging.getLogger(__name__)
Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


# For each ResetType (DSP8010, Resource.ResetType): the power state it needs, and its action.
RESETS: dict[str, tuple[PowerState, Callable[[BmcPowerOperations], Awaitable[None]]]] = {
    "On": ("Off", lambda machine: machine.on()),
    "ForceOff": ("On", lambda machine: machine.off()),
    "ForceRestart": ("On", lambda machine: machine.reset()),
    "GracefulShutdown": ("On", lambda machine: machine.press_power_button()),
    "PowerCycle": ("On", lambda machine: machine.cycle()),
}


class RedfishBmcEmulator:
    """Handles the Redfish requests to one machine's BMC."""

    def __init__(self, machine: BmcPowerOperations) -> None:
        self.machine = machine
        self.shown = RedfishResourceBuilder(machine, tuple(RESETS))

    async def handle_get(self, request: web.Request) -> web.Response:
        """Handle a GET of any resource."""
        path = request.path.rstrip("/")
        resource = self.shown.by_path().get(path)
        if resource is None:
            raise RedfishError(404, "ResourceMissingAtURI", f"there is no resource {path}")
        return web.json_response(resource, headers={"OData-Version": "4.0"})

    async def handle_patch(self, request: web.Request) -> web.Response:
        """Handle a PATCH of the system. Only the power restore policy is writable."""
        body = await _read_json_body(request)
        unknown = sorted(set(body) - {"PowerRestorePolicy"})
        if unknown or not body:
            raise RedfishError(400, "PropertyUnknown", f"cannot write {', '.join(unknown) or '{}'}")
        policy = body["PowerRestorePolicy"]
        if policy not in get_args(RestorePolicy):
            raise RedfishError(400, "PropertyValueNotInList", f"no such policy: {policy}")
        self.machine.restore_policy = policy
        return web.json_response(self.shown.system())

    async def reset(self, request: web.Request) -> web.Response:
        """Handle the action ``ComputerSystem.Reset``."""
        body = await _read_json_body(request)
        kind = body.get("ResetType")
        if kind is None:
            raise RedfishError(400, "ActionParameterMissing", "ResetType is missing")
        if kind not in RESETS:
            raise RedfishError(400, "ActionParameterValueNotInList", f"no such ResetType: {kind}")
        needed, act = RESETS[kind]
        return await self._run_power_command(kind, needed, act)

    async def timed_power_on(self, request: web.Request) -> web.Response:
        """Switch the machine off now, and on again after ``Seconds`` (1 to 3600)."""
        seconds = (await _read_json_body(request)).get("Seconds")
        if isinstance(seconds, bool) or not isinstance(seconds, int | float):
            raise RedfishError(
                400, "ActionParameterMissing", "the parameter Seconds is missing or not a number"
            )
        if not 1 <= seconds <= LONGEST_OFF_S:
            raise RedfishError(
                400, "ActionParameterValueOutOfRange", f"Seconds must be 1 to {LONGEST_OFF_S}"
            )
        return await self._run_power_command(
            "TimedPowerOn", "On", lambda machine: machine.off_for(float(seconds))
        )

    async def ignore_next_power_command(self, _: web.Request) -> web.Response:
        """Make the BMC report success for the next power command without executing it."""
        self.machine.swallow_next = True
        return web.Response(status=204)

    async def _run_power_command(
        self, kind: str, needed: PowerState, act: Callable[[BmcPowerOperations], Awaitable[None]]
    ) -> web.Response:
        if self.machine.state != needed:
            raise RedfishError(
                409,
                "PowerStateConflict",
                f"{kind} needs the power state {needed}, but it is {self.machine.state}",
                resolution="Read PowerState before the action.",
            )
        if self.machine.swallow_next:
            self.machine.swallow_next = False
            log.info("%s: %s ignored on request", self.machine.name, kind)
            return web.Response(status=204)
        log.info("%s: %s", self.machine.name, kind)
        try:
            await act(self.machine)
        except RackMachineError as error:
            raise RedfishError(500, "InternalError", error.problem) from error
        return web.Response(status=204)


async def _read_json_body(request: web.Request) -> dict[str, Any]:
    try:
        body = await request.json()
    except ValueError as error:
        raise RedfishError(400, "MalformedJSON", "the body is not JSON") from error
    if not isinstance(body, dict):
        raise RedfishError(400, "MalformedJSON", "the body is not a JSON object")
    return body


def make_bmc_app(
    machine: BmcPowerOperations, password: str, more: Sequence[web.RouteDef] = ()
) -> web.Application:
    """Build the web application of one machine's BMC, with the extra routes in ``more``."""
    controller = RedfishBmcEmulator(machine)
    expected = f"{USER}:{password}".encode()

    @web.middleware
    async def authenticate(request: web.Request, handler: Handler) -> web.StreamResponse:
        public = request.path.rstrip("/") in ("/redfish", ROOT)  # DSP0266: no authentication
        kind, _, coded = request.headers.get("Authorization", "").partition(" ")
        try:
            given = base64.b64decode(coded, validate=True) if kind.lower() == "basic" else b""
        except binascii.Error:
            given = b""
        if not public and not hmac.compare_digest(given, expected):
            raise RedfishError(401, "NoValidSession", "user name and password are needed")
        return await handler(request)

    app = web.Application(middlewares=[render_errors, authenticate])
    actions = f"{controller.shown.system_path}/Actions"
    faults = f"{controller.shown.manager_path}/Actions/Oem"
    app.router.add_patch(controller.shown.system_path, controller.handle_patch)
    app.router.add_post(f"{actions}/ComputerSystem.Reset", controller.reset)
    app.router.add_post(f"{actions}/Oem/Blackstart.TimedPowerOn", controller.timed_power_on)
    app.router.add_post(
        f"{faults}/Blackstart.SwallowNextPowerCommand", controller.ignore_next_power_command
    )
    app.add_routes(more)
    app.router.add_get("/{path:.*}", controller.handle_get)
    return app


async def serve(
    topology: RackTopology,
    machines: Mapping[str, BmcPowerOperations],
    secrets: Path,
    of_ups: Sequence[web.RouteDef] = (),
) -> list[web.AppRunner]:
    """Serve each machine's BMC at its own address, on port 443."""
    password = (secrets / "bmc-password").read_text()
    runners = []
    for machine in topology.machines:
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        name = f"{machine.name}-bmc"
        tls.load_cert_chain(secrets / f"{name}.crt", secrets / f"{name}.key")
        more = of_ups if machine.name == topology.ups else ()
        runner = web.AppRunner(
            make_bmc_app(machines[machine.name], password, more), access_log=None
        )
        await runner.setup()
        await web.TCPSite(runner, str(machine.bmc_address), PORT, ssl_context=tls).start()
        runners.append(runner)
    return runners
