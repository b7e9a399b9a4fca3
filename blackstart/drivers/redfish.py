"""Power control through a BMC that speaks Redfish (DMTF DSP0266, DSP0268). A power command is sent
only once, even if its response is lost, because a second one would cut the machine again while it
boots. Redirects are followed only within the BMC's origin, because every request carries the
password.
"""

import time
from base64 import b64encode
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urljoin, urlsplit

from blackstart.drivers.base import BackOn, PowerState
from blackstart.drivers.https import HttpResponse, HttpTimeouts, JsonApiClient, TlsVerifyOptions
from blackstart.errors import NotOffered, Rejected, TimedOut, Unreachable, UsageError
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.document import section
from blackstart.pace import paced

CONNECT_S = paced(5.0)
READ_S = paced(15.0)
OPERATION_S = paced(45.0)
"""The timeout for all queries of one operation. A command that follows has its own timeout."""
ROOT = "/redfish/v1"
RESET = "#ComputerSystem.Reset"
# The only command that cuts the power and restores it (DSP0268). ForceRestart may keep the power
# on, and a warm reset proves nothing about a power cut. ForceOff needs a second command, and
# blackstart may be dead by then.
CYCLE = "PowerCycle"
OFF, ON = "ForceOff", "On"
# DSP0268 has no command that keeps a machine off for a given time. A BMC that has one lists it
# under Oem (DSP0266, "OEM actions"). Only the name that the rack uses is known here.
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
"""Message IDs that mean that nothing was done, because the BMC lacks a feature or a licence."""
MAX_REDIRECTS = 5
_REPEAT_AT = (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)
"""The request was not processed, and is to be repeated unchanged (RFC 9110, 15.4). After any other
redirect a command may have been carried out, so only a GET follows it."""
_FOLLOWED = {
    "GET": (*_REPEAT_AT, HTTPStatus.MOVED_PERMANENTLY, HTTPStatus.FOUND, HTTPStatus.SEE_OTHER),
    "POST": _REPEAT_AT,
}
_FOREIGN_REDIRECT = (
    "redirects to another server, and blackstart does not send the password there; correct `url:`"
)
_UNREACHABLE_FIX = "check that the BMC has power and network, or correct nodes.{}.out_of_band"
# Some BMCs fail with keep-alive connections, and some with compression.
_HEADERS = {"Connection": "close", "Accept-Encoding": "identity", "OData-Version": "4.0"}


@dataclass(frozen=True, slots=True)
class RedfishEndpoint:
    """The address and login of one machine's BMC. ``system`` is the machine's name below
    ``/redfish/v1/Systems``, or a full path.
    """

    url: str
    system: str
    user: str
    password: str
    ca: Path | None

    def __repr__(self) -> str:
        return f"RedfishEndpoint({self.url}, {self.system})"


class RedfishPowerDriver:
    """A ``PowerControl`` for the hosts that have a Redfish BMC."""

    def __init__(self, controllers: Mapping[str, RedfishEndpoint]) -> None:
        """Raise ``UsageError`` for a URL that is not https, which would expose the password."""
        for host, controller in controllers.items():
            if not controller.url.startswith("https://"):
                raise UsageError(f"{host}: {controller.url} is not https; write https://ADDRESS")
        self._controllers = dict(controllers)

    def supports(self, host: str) -> bool:
        """Return whether the inventory declares a Redfish BMC for this host."""
        return host in self._controllers

    def by_protocol(self, host: str) -> Mapping[str, RedfishPowerDriver]:
        """Return this driver under the name ``redfish``, if it supports the host."""
        return {"redfish": self} if self.supports(host) else {}

    def state(self, host: str) -> PowerState:
        """Return ``on`` or ``off``. Raises ``Rejected`` for a transitional state."""
        text = self._run_system_action(host, lambda system: system.read_property("PowerState"))
        match text:
            case "On":
                return "on"
            case "Off":
                return "off"
        raise Rejected(f"{host}: its BMC reports the power state {text!r}, not On or Off")

    def power_cycle(self, host: str) -> None:
        """Cut the power and restore it with one command, which is sent only once. Raises
        ``NotOffered`` if the BMC has no such command, ``Rejected`` if it refuses, and
        ``Unreachable`` without a response, in which case the power may have been cut.
        """
        self._run_system_action(host, lambda system: system.power_cycle())

    def back_on_by(self, host: str) -> BackOn:
        """Return what would restore the power. Raises ``NotOffered`` if no listed action can."""
        return self._run_system_action(host, lambda system: system.back_on_by())

    def off_for(self, host: str, seconds: float) -> None:
        """Cut the power with one command, and have the BMC restore it after ``seconds``. Raises the
        same errors as ``power_cycle``.
        """
        self._run_system_action(host, lambda system: system.off_for(seconds))

    def off(self, host: str) -> None:
        """Cut the power until ``power_on`` is called. Raises the same errors as ``power_cycle``."""
        self._run_system_action(host, lambda system: system.off())

    def power_on(self, host: str) -> None:
        """Switch the machine on. Does nothing if it is already on."""
        if self.state(host) == "off":
            self._run_system_action(host, lambda system: system.reset(ON))

    def restore_policy(self, host: str) -> str:
        """Return ``AlwaysOn``, ``AlwaysOff`` or ``LastState``. Raises ``NotOffered`` if unknown."""
        return self._run_system_action(host, lambda system: system.restore_policy())

    def read(self, host: str, path: str) -> Mapping[str, Any]:
        """Fetch the resource at ``path`` from a host's BMC."""
        return self._run_system_action(host, lambda system: system.read(path))

    def post(self, host: str, path: str, body: Mapping[str, object]) -> None:
        """Invoke the action at ``path`` on a host's BMC. The request is sent only once."""
        self._run_system_action(host, lambda system: system.command(path, body))

    def _run_system_action[T](self, host: str, act: Callable[[_RedfishSystem], T]) -> T:
        controller = self._controllers.get(host)
        if controller is None:
            raise Rejected(f"{host}: the inventory declares no Redfish BMC")
        name = f"the BMC of {host}"
        api = _open_api(host, controller)
        try:
            return act(_RedfishSystem(host, controller, api))
        except (Unreachable, TimedOut) as error:
            fix = _UNREACHABLE_FIX.format(host)
            error.because = FindingRootCause(name, f"{name} does not respond ({error})", fix)
            raise
        finally:
            api.close()


def _open_api(host: str, controller: RedfishEndpoint) -> JsonApiClient:
    login = f"{controller.user}:{controller.password}"
    try:
        encoded = login.encode("latin-1")
    except UnicodeEncodeError:
        encoded = login.encode()
    headers = {**_HEADERS, "Authorization": f"Basic {b64encode(encoded).decode()}"}
    return JsonApiClient(
        urlsplit(controller.url)._replace(path="", query="", fragment="").geturl(),
        name=f"{host}: BMC {controller.url}",
        declared=f"`{{}}:` of nodes.{host}.out_of_band",
        headers=lambda: headers,
        trust=TlsVerifyOptions(controller.ca),
    )


class _RedfishSystem:
    """A machine's Redfish ``ComputerSystem`` resource, fetched for one operation."""

    def __init__(self, host: str, controller: RedfishEndpoint, api: JsonApiClient) -> None:
        """Fetch the resource. Raises ``DriverError``."""
        self._host, self._controller, self._api = host, controller, api
        self._until = time.monotonic() + OPERATION_S
        path = controller.system
        self.read(f"{ROOT}/")
        self._resource = self.read(path if path.startswith("/") else f"{ROOT}/Systems/{path}")

    def read_property(self, name: str) -> str:
        """Return one property as text. Raises ``NotOffered`` if it is missing."""
        value = self._resource.get(name)
        if value is None:
            raise NotOffered(f"{self._host}: its BMC does not report {name}")
        return str(value)

    def restore_policy(self) -> str:
        """Return ``PowerRestorePolicy``, or iLO's equivalent."""
        for vendor in ("Hpe", "Hp"):
            of_ilo = str(section(self._resource, "Oem", vendor).get("PowerAutoOn"))
            if self._resource.get("PowerRestorePolicy") is None and of_ilo in OF_ILO:
                return OF_ILO[of_ilo]
        return self.read_property("PowerRestorePolicy")

    def power_cycle(self) -> None:
        """Send ``PowerCycle``, even if the BMC lists no reset types: it rejects unknown ones."""
        offered = self._list_reset_types()
        if offered and CYCLE not in offered:
            raise NotOffered(
                f"{self._host}: its BMC offers {_format_types(offered)}, but not {CYCLE}, "
                "which cuts and restores the power; use `reboot` or `hard-reset`, or declare a "
                "`power_switch:`"
            )
        self._reset(CYCLE)

    def back_on_by(self) -> BackOn:
        """Return ``timer`` if the BMC has one, or ``command`` if it can switch off and on."""
        if self._find_timer_action() is not None:
            return "timer"
        self._require_off_and_on()
        return "command"

    def off_for(self, seconds: float) -> None:
        """Switch the machine off, and start the BMC's timer that switches it on again."""
        target = self._find_timer_action()
        if target is None:
            raise NotOffered(f"{self._host}: its BMC offers no timed power-on ({TIMED})")
        self.command(target, {"Seconds": seconds})

    def off(self) -> None:
        """Switch the machine off, but only if the BMC can also switch it on."""
        self._require_off_and_on()
        self._reset(OFF)

    def reset(self, kind: str) -> None:
        """Send a reset type. Raises ``NotOffered`` if the BMC lists only other types."""
        offered = self._list_reset_types()
        if offered and kind not in offered:
            raise NotOffered(f"{self._host}: its BMC offers {_format_types(offered)}, not {kind}")
        self._reset(kind)

    def _require_off_and_on(self) -> None:
        """Raise ``NotOffered`` unless the BMC lists both ``ForceOff`` and ``On``."""
        offered = self._list_reset_types()
        if not {OFF, ON} <= offered:
            raise NotOffered(
                f"{self._host}: its BMC offers {_format_types(offered)}; "
                "ForceOff and On are both needed"
            )

    def _list_reset_types(self) -> frozenset[str]:
        """Return the reset types that the action or its ``ActionInfo`` lists, if any (DSP0266)."""
        action = section(self._resource, "Actions", RESET)
        listed = action.get("ResetType@Redfish.AllowableValues")
        info = action.get("@Redfish.ActionInfo")
        if not listed and isinstance(info, str):
            with suppress(Rejected):  # Then the BMC counts as listing none.
                for parameter in _as_objects(self.read(info).get("Parameters")):
                    if parameter.get("Name") == "ResetType":
                        listed = parameter.get("AllowableValues")
        return frozenset(map(str, listed if isinstance(listed, list) else ()))

    def _find_timer_action(self) -> str | None:
        """Return the path of the timed power-on action, if the BMC has one."""
        target = section(self._resource, "Actions", "Oem", TIMED).get("target")
        return None if target is None else str(target)

    def _reset(self, kind: str) -> None:
        target = section(self._resource, "Actions", RESET).get("target")
        if not isinstance(target, str):
            raise NotOffered(f"{self._host}: its BMC has no action {RESET}")
        self.command(target, {"ResetType": kind})

    def read(self, path: str) -> Mapping[str, Any]:
        """Fetch a resource from the same BMC."""
        answer = self._request("GET", path, self._until)
        self._require_success(answer)
        try:
            resource = answer.json()
        except ValueError as error:
            raise self._not_redfish_error(str(error)) from None
        if not isinstance(resource, dict) or "Id" not in resource:
            raise self._not_redfish_error("it has no Id")
        return resource

    def command(self, target: str, body: Mapping[str, object]) -> None:
        """Invoke an action on the same BMC."""
        until = time.monotonic() + CONNECT_S + READ_S
        self._require_success(self._request("POST", target, until, body))

    def _request(
        self, method: Literal["GET", "POST"], link: str, until: float, body: object = None
    ) -> HttpResponse:
        """Send a request to the BMC, following redirects to the same origin.

        iLO, for example, redirects to add a final slash. A redirect that cannot be followed raises
        ``NotOffered``: the request had no effect, so another protocol may be tried.
        """
        path, who = _link_path(link), f"{self._host}: its BMC"
        for _ in range(MAX_REDIRECTS + 1):
            bounds = HttpTimeouts(CONNECT_S, READ_S, max(until - time.monotonic(), 0.0))
            answer = self._api.request(method, path, bounds, body=body)
            if answer.status not in _FOLLOWED[method]:
                return answer
            target = _same_origin_path(self._controller.url, path, answer.location)
            if target is None:
                raise NotOffered(f"{who} {_FOREIGN_REDIRECT}")
            path = target
        raise NotOffered(f"{who} redirects more than {MAX_REDIRECTS} times; check `system:`")

    def _require_success(self, answer: HttpResponse) -> None:
        status, text = answer.status, f"{self._host}: its BMC"
        if _is_unsupported(answer):
            raise NotOffered(f"{text} responded with HTTP {status}: {_error_message(answer)}")
        if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            raise Rejected(f"{text} refuses the login of user {self._controller.user}")
        if HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST:
            if _same_origin_path(self._controller.url, "/", answer.location) is None:
                raise Rejected(f"{text} {_FOREIGN_REDIRECT}")
            raise Rejected(
                f"{text} responded with HTTP {status} {answer.reason}; the command may have been "
                "carried out, so it is not sent again"
            )
        if status >= HTTPStatus.BAD_REQUEST:
            raise Rejected(f"{text} responded with HTTP {status}: {_error_message(answer)}")

    def _not_redfish_error(self, why: str) -> Rejected:
        """Return the error for a login page, or for JSON that is not a Redfish resource."""
        problem = f"{self._host}: the response of BMC {self._controller.url} is not Redfish"
        return Rejected(f"{problem}: {why}; correct `url:` and `system:` under `out_of_band:`")


def _link_path(target: str) -> str:
    """Return a link's path. Some BMCs write full URLs, with a host name of their own."""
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


def _as_objects(listed: object) -> list[Mapping[str, object]]:
    """Return the objects of a list, or the single object that some BMCs send instead."""
    return [section(row) for row in (listed if isinstance(listed, list) else [listed])]


def _format_types(offered: frozenset[str]) -> str:
    return ", ".join(sorted(offered)) or "nothing"


def _parse_error(answer: HttpResponse) -> Mapping[str, object]:
    try:
        return section(answer.json(), "error")
    except ValueError:
        return {}


def _is_unsupported(answer: HttpResponse) -> bool:
    """Return whether the BMC lacks this command. After other errors, it may have acted."""
    if answer.status in (HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.NOT_IMPLEMENTED):
        return True
    if answer.status not in (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN):
        return False
    error = _parse_error(answer)
    ids = (row.get("MessageId") for row in _as_objects(error.get("@Message.ExtendedInfo")))
    return any(str(it).rpartition(".")[2] in _UNSUPPORTED for it in (error.get("code"), *ids))


def _error_message(answer: HttpResponse) -> str:
    """Return the most severe message of an error response (DSP0266, "Error responses")."""
    error = _parse_error(answer)
    extended = _as_objects(error.get("@Message.ExtendedInfo"))
    for severity in ("Critical", "Warning"):
        for row in extended:
            if row.get("Severity") == severity and row.get("Message"):
                return str(row["Message"])
    return str(error.get("message") or "no reason given")
