"""Power through a management controller that speaks Redfish (DMTF DSP0266, DSP0268).

A power command is sent once, whatever becomes of its answer: a second one would cut a machine again
while it boots. Redirects are followed only within the controller's origin, because every request
carries the password.
"""

from __future__ import annotations

import time
from base64 import b64encode
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, Literal, TypeVar
from urllib.parse import urljoin, urlsplit

from blackstart.drivers.base import BackOn, PowerState
from blackstart.drivers.https import Answer, Bounds, JsonApi, Trust
from blackstart.errors import NotOffered, Rejected, TimedOut, Unreachable, UsageError
from blackstart.model.cause import Cause
from blackstart.model.document import section
from blackstart.pace import paced

CONNECT_S = paced(5.0)
READ_S = paced(15.0)
OPERATION_S = paced(45.0)
"""For all questions of one operation; a command that follows has its own time."""
ROOT = "/redfish/v1"
RESET = "#ComputerSystem.Reset"
# The only command that cuts the power and restores it (DSP0268). Not ForceRestart, which may keep
# the power on: a warm reset proves nothing about a power cut. Nor ForceOff: that needs a second
# command, and the harness may be gone by then.
CYCLE = "PowerCycle"
OFF, ON = "ForceOff", "On"
# DSP0268 has no command that keeps a machine off for a while. A controller with one lists it under
# Oem (DSP0266, "OEM actions"); the only name known here is the rack's.
TIMED = "#Blackstart.TimedPowerOn"
OF_ILO: Mapping[str, str] = {
    "PowerOn": "AlwaysOn",
    "RemainOff": "AlwaysOff",
    "Restore": "LastState",
}
"""iLO has ``PowerAutoOn`` in place of ``PowerRestorePolicy``: in ``Oem.Hpe``, iLO 4 in ``Hp``."""
_UNSUPPORTED = frozenset(
    {
        *("ActionNotSupported", "ActionParameterNotSupported", "ActionParameterValueNotInList"),
        *("PropertyValueNotInList", "LicenseRequired", "OemLicenseNotPassed"),
    }
)
"""Messages which say that nothing was done, because the controller lacks a feature or a licence."""
MAX_REDIRECTS = 5
_REPEAT_AT = (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)
"""The request was not processed, and is to be repeated unchanged (RFC 9110, 15.4). After any other
redirect a command may have been carried out, so only a GET follows it."""
_FOLLOWED = {
    "GET": (*_REPEAT_AT, HTTPStatus.MOVED_PERMANENTLY, HTTPStatus.FOUND, HTTPStatus.SEE_OTHER),
    "POST": _REPEAT_AT,
}
_FOREIGN_REDIRECT = "redirects, and the password is not sent there; correct `url:`"
_SEE = "see whether it has power and network; else correct nodes.{}.out_of_band"
# Some controllers fail with connections that are kept, and some with compression.
_HEADERS = {"Connection": "close", "Accept-Encoding": "identity", "OData-Version": "4.0"}

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Controller:
    """One machine's management controller. ``system``: its name below ``/redfish/v1/Systems``,
    or a whole path.
    """

    url: str
    system: str
    user: str
    password: str
    ca: Path | None

    def __repr__(self) -> str:
        return f"Controller({self.url}, {self.system})"


class RedfishPower:
    """``PowerControl`` for the hosts that have a controller."""

    def __init__(self, controllers: Mapping[str, Controller]) -> None:
        """Raises ``UsageError`` for an address that is not https:

        the password would be readable.
        """
        for host, controller in controllers.items():
            if not controller.url.startswith("https://"):
                raise UsageError(f"{host}: {controller.url} is not https; write https://ADDRESS")
        self._controllers = dict(controllers)

    def supports(self, host: str) -> bool:
        """Whether the inventory names a controller for this host."""
        return host in self._controllers

    def by_protocol(self, host: str) -> Mapping[str, RedfishPower]:
        """This driver alone."""
        return {"redfish": self} if self.supports(host) else {}

    def state(self, host: str) -> PowerState:
        """``on`` or ``off``. Raises ``Rejected`` for anything in between."""
        said = self._do(host, lambda system: system.shown("PowerState"))
        match said:
            case "On":
                return "on"
            case "Off":
                return "off"
        raise Rejected(f"{host}: its controller says {said!r}, neither On nor Off")

    def power_cycle(self, host: str) -> None:
        """Cut the power and restore it: one command, sent once.

        Raises ``NotOffered`` when the controller has no such command, ``Rejected`` when it refuses,
        ``Unreachable`` without an answer, in which case the power may have been cut.
        """
        self._do(host, lambda system: system.cycle())

    def back_on_by(self, host: str) -> BackOn:
        """From the controller's list of actions. ``NotOffered`` when none could restore power."""
        return self._do(host, lambda system: system.back_on_by())

    def off_for(self, host: str, seconds: float) -> None:
        """Cut the power; the controller restores it after ``seconds``: one command, sent once.

        Raises as ``power_cycle``; without an answer it may have been done.
        """
        self._do(host, lambda system: system.off_for(seconds))

    def off(self, host: str) -> None:
        """Cut the power until ``power_on``, sent once. Raises as ``off_for``."""
        self._do(host, lambda system: system.off())

    def power_on(self, host: str) -> None:
        """Switch on; no error when it is on already."""
        if self.state(host) == "off":
            self._do(host, lambda system: system.reset(ON))

    def restore_policy(self, host: str) -> str:
        """``AlwaysOn``, ``AlwaysOff`` or ``LastState``; ``NotOffered`` when it is not shown."""
        return self._do(host, lambda system: system.restore_policy())

    def read(self, host: str, path: str) -> Mapping[str, Any]:
        """Any resource of a controller."""
        return self._do(host, lambda system: system.read(path))

    def post(self, host: str, path: str, body: Mapping[str, object]) -> None:
        """Any action of a controller, sent once."""
        self._do(host, lambda system: system.command(path, body))

    def _do(self, host: str, act: Callable[[_System], T]) -> T:
        controller = self._controllers.get(host)
        if controller is None:
            raise Rejected(f"{host}: the inventory names no management controller")
        name = f"the controller of {host}"
        api = _api(host, controller)
        try:
            return act(_System(host, controller, api))
        except (Unreachable, TimedOut) as error:
            error.because = Cause(name, f"{name} does not answer ({error})", _SEE.format(host))
            raise
        finally:
            api.close()


def _api(host: str, controller: Controller) -> JsonApi:
    login = f"{controller.user}:{controller.password}"
    try:
        encoded = login.encode("latin-1")
    except UnicodeEncodeError:
        encoded = login.encode()
    headers = {**_HEADERS, "Authorization": f"Basic {b64encode(encoded).decode()}"}
    return JsonApi(
        urlsplit(controller.url)._replace(path="", query="", fragment="").geturl(),
        name=f"{host}: controller {controller.url}",
        declared=f"`{{}}:` of nodes.{host}.out_of_band",
        headers=lambda: headers,
        trust=Trust(controller.ca),
    )


class _System:
    """A machine as its controller shows it, for one operation."""

    def __init__(self, host: str, controller: Controller, api: JsonApi) -> None:
        """Reads it. Raises ``DriverError``."""
        self._host, self._controller, self._api = host, controller, api
        self._until = time.monotonic() + OPERATION_S
        path = controller.system
        self.read(f"{ROOT}/")
        self._shown = self.read(path if path.startswith("/") else f"{ROOT}/Systems/{path}")

    def shown(self, name: str) -> str:
        """One of its properties as text. Raises ``NotOffered`` when there is none."""
        value = self._shown.get(name)
        if value is None:
            raise NotOffered(f"{self._host}: its controller does not tell {name}")
        return str(value)

    def restore_policy(self) -> str:
        """What it does when mains power returns, by either name."""
        for vendor in ("Hpe", "Hp"):
            of_ilo = str(section(self._shown, "Oem", vendor).get("PowerAutoOn"))
            if self._shown.get("PowerRestorePolicy") is None and of_ilo in OF_ILO:
                return OF_ILO[of_ilo]
        return self.shown("PowerRestorePolicy")

    def cycle(self) -> None:
        """The command is also sent to a controller that lists none: it refuses unknown ones."""
        offered = self._offered()
        if offered and CYCLE not in offered:
            raise NotOffered(
                f"{self._host}: its controller offers {_listed(offered)}: none cuts the power and "
                f"restores it ({CYCLE}); use `reboot`, or unplug it by hand"
            )
        self._reset(CYCLE)

    def back_on_by(self) -> BackOn:
        """By its own timer where it has one, else by ``On``."""
        if self._timer() is not None:
            return "timer"
        self._require_off_and_on()
        return "command"

    def off_for(self, seconds: float) -> None:
        """Off, and on again by its own timer."""
        target = self._timer()
        if target is None:
            raise NotOffered(f"{self._host}: its controller offers no timed power-on ({TIMED})")
        self.command(target, {"Seconds": seconds})

    def off(self) -> None:
        """Off, where it can also be switched on."""
        self._require_off_and_on()
        self._reset(OFF)

    def reset(self, kind: str) -> None:
        """A kind of reset, unless others are listed and this one is not."""
        offered = self._offered()
        if offered and kind not in offered:
            raise NotOffered(f"{self._host}: its controller offers {_listed(offered)}, not {kind}")
        self._reset(kind)

    def _require_off_and_on(self) -> None:
        """ForceOff *and* On must be listed: the machine must be able to start again."""
        offered = self._offered()
        if not {OFF, ON} <= offered:
            raise NotOffered(
                f"{self._host}: its controller lists {_listed(offered)}; "
                "ForceOff and On are both needed"
            )

    def _offered(self) -> frozenset[str]:
        """The listed kinds of Reset, at the action or in its ActionInfo (DSP0266); maybe none."""
        action = section(self._shown, "Actions", RESET)
        listed = action.get("ResetType@Redfish.AllowableValues")
        info = action.get("@Redfish.ActionInfo")
        if not listed and isinstance(info, str):
            with suppress(Rejected):  # then it lists none
                for parameter in _rows(self.read(info).get("Parameters")):
                    if parameter.get("Name") == "ResetType":
                        listed = parameter.get("AllowableValues")
        return frozenset(map(str, listed if isinstance(listed, list) else ()))

    def _timer(self) -> str | None:
        """The path of the timed power-on, if the controller has one."""
        target = section(self._shown, "Actions", "Oem", TIMED).get("target")
        return None if target is None else str(target)

    def _reset(self, kind: str) -> None:
        target = section(self._shown, "Actions", RESET).get("target")
        if not isinstance(target, str):
            raise NotOffered(f"{self._host}: its controller has no action {RESET}")
        self.command(target, {"ResetType": kind})

    def read(self, path: str) -> Mapping[str, Any]:
        """Fetch a resource of the same controller."""
        answer = self._request("GET", path, self._until)
        self._require_success(answer)
        try:
            resource = answer.json()
        except ValueError as error:
            raise self._not_redfish(str(error)) from None
        if not isinstance(resource, dict) or "Id" not in resource:
            raise self._not_redfish("a resource has an Id")
        return resource

    def command(self, target: str, body: Mapping[str, object]) -> None:
        """Invoke an action of the same controller."""
        until = time.monotonic() + CONNECT_S + READ_S
        self._require_success(self._request("POST", target, until, body))

    def _request(
        self, method: Literal["GET", "POST"], link: str, until: float, body: object = None
    ) -> Answer:
        """Send a request and follow same-origin redirects: iLO redirects to add a final slash.

        Raises ``NotOffered`` for a redirect that cannot be followed and has had no effect, so that
        another protocol may be tried.
        """
        path, who = _path(link), f"{self._host}: its controller"
        for _ in range(MAX_REDIRECTS + 1):
            bounds = Bounds(CONNECT_S, READ_S, max(until - time.monotonic(), 0.0))
            answer = self._api.ask(method, path, bounds, body=body)
            if answer.status not in _FOLLOWED[method]:
                return answer
            target = _same_origin_path(self._controller.url, path, answer.location)
            if target is None:
                raise NotOffered(f"{who} {_FOREIGN_REDIRECT}")
            path = target
        raise NotOffered(f"{who} redirects more than {MAX_REDIRECTS} times; check `system:`")

    def _require_success(self, answer: Answer) -> None:
        status, said = answer.status, f"{self._host}: its controller"
        if _is_unsupported(answer):
            raise NotOffered(f"{said} answers {status}: {_reason(answer)}")
        if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            raise Rejected(f"{said} refuses user {self._controller.user}")
        if HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST:
            if _same_origin_path(self._controller.url, "/", answer.location) is None:
                raise Rejected(f"{said} {_FOREIGN_REDIRECT}")
            raise Rejected(
                f"{said} answers {status} {answer.reason}; the command may have been carried out, "
                "so it is not sent again"
            )
        if status >= HTTPStatus.BAD_REQUEST:
            raise Rejected(f"{said} answers {status}: {_reason(answer)}")

    def _not_redfish(self, why: str) -> Rejected:
        """For a login page, or JSON that is no resource."""
        words = f"{self._host}: the answer of controller {self._controller.url} is not Redfish"
        return Rejected(f"{words}: {why}; correct `url:` and `system:` of its out_of_band")


def _path(target: str) -> str:
    """Where a link leads on this controller: some write whole URLs, with names of their own."""
    return urlsplit(target)._replace(scheme="", netloc="").geturl()


def _same_origin_path(url: str, path: str, location: str) -> str | None:
    """Resolve a redirect from ``path``; ``None`` unless scheme, host and port are as in ``url``."""
    try:
        own = urlsplit(url)
        target = urlsplit(urljoin(f"{own.scheme}://{own.netloc}/{path.lstrip('/')}", location))
        origins = {(it.scheme, it.hostname, it.port or 443) for it in (own, target)}
    except ValueError:
        return None
    if not location or len(origins) > 1:
        return None
    return target._replace(scheme="", netloc="", fragment="").geturl()


def _rows(listed: object) -> list[Mapping[str, object]]:
    """The objects of a list, or the only one where a controller leaves the list out."""
    return [section(row) for row in (listed if isinstance(listed, list) else [listed])]


def _listed(offered: frozenset[str]) -> str:
    return ", ".join(sorted(offered)) or "nothing"


def _error(answer: Answer) -> Mapping[str, object]:
    try:
        return section(answer.json(), "error")
    except ValueError:
        return {}


def _is_unsupported(answer: Answer) -> bool:
    """Whether the controller cannot do this at all; after an error of its own it may have acted."""
    if answer.status in (HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.NOT_IMPLEMENTED):
        return True
    if answer.status not in (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN):
        return False
    error = _error(answer)
    ids = (row.get("MessageId") for row in _rows(error.get("@Message.ExtendedInfo")))
    return any(str(it).rpartition(".")[2] in _UNSUPPORTED for it in (error.get("code"), *ids))


def _reason(answer: Answer) -> str:
    """The gravest message of an error (DSP0266, "Error responses")."""
    error = _error(answer)
    extended = _rows(error.get("@Message.ExtendedInfo"))
    for severity in ("Critical", "Warning"):
        for row in extended:
            if row.get("Severity") == severity and row.get("Message"):
                return str(row["Message"])
    return str(error.get("message") or "no reason given")
