"""Send requests to one monitor, from its machine or from this computer.

``RESOLVE_S`` is enough to resolve 70 names that the inventory lacks. Targets with further such
names are assigned to no machine, so they can only cause a warning.
"""

import base64
import json
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from blackstart.drivers.timeouts import call_with_timeout, gather
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable, UsageError
from blackstart.model.site.compare_options import Comparing
from blackstart.model.site.monitors import MonitorServer
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.model import StateReadError
from blackstart.observe.monitors.labels import clean
from blackstart.observe.monitors.model import MonitoringServer
from blackstart.observe.monitors.probe.main import lookup, schedule, send_requests
from blackstart.pace import paced
from blackstart.runtime.redaction import register_secret
from blackstart.secrets import resolve

TIMEOUT_S = paced(20.0)
"""The timeout of all requests of one round trip."""
RESOLVE_S = paced(28.0)
Relay = Callable[[Mapping[str, Any]], dict[str, Any] | StateReadError]
"""Runs ``probe/`` on a machine, and returns its report or an error."""


class MonitorRequestRefusedError(Rejected):
    """A request must not be repeated: the server has refused it, or the inventory forbids it."""

    def __init__(self, text: str, fix: str = "", *, is_excluded: bool = False) -> None:
        super().__init__(text)
        self.fix, self.is_excluded = fix, is_excluded


@contextmanager
def parsing() -> Iterator[None]:
    """Convert the errors from an unexpected response, without quoting it."""
    try:
        yield
    except ValueError, LookupError, TypeError, AttributeError, ArithmeticError, RecursionError:
        raise DriverError("its response is malformed, or comes from another program") from None


@dataclass
class MonitorClient:
    """The ``MonitorClientProtocol`` of one server.

    Secrets travel to its machine on standard input.
    """

    server: MonitoringServer
    options: Comparing
    relay: Relay | None
    declared: MonitorServer | None = None
    rack_secrets: Path | None = None
    _refusal: MonitorRequestRefusedError | None = None
    _names: dict[str, dict[str, Any]] = field(default_factory=dict)

    def get(self, paths: Mapping[str, str]) -> dict[str, str]:
        """Request these paths, and return each body by its key. Raises ``DriverError``."""
        return self._request("GET", paths, None)

    def send(self, method: str, path: str, document: object = None) -> str:
        """Send a request that changes something. Raises ``DriverError``."""
        return self._request(method, {"": path}, json.dumps(document) if document else None)[""]

    def resolve(self, names: Collection[str]) -> Mapping[str, Mapping[str, Any]]:
        """Resolve each name once, on the machine that sends the requests."""
        if new := sorted({*names} - self._names.keys()):
            if self.relay is None:
                lookups = {name: partial(lookup, name, at) for name, at in schedule(new).items()}
                results = gather(lookups, workers=4, timeout_s=RESOLVE_S).items()
                found = {name: {"addresses": own} for name, own in results if isinstance(own, list)}
            else:
                found = self._run({"action": "resolve", "names": new, "timeout_s": RESOLVE_S})
            if not isinstance(found.get("failed"), str):
                self._names |= {name: found.get(name, {}) for name in new}
        return self._names

    def _run(self, request: Mapping[str, Any]) -> dict[str, Any]:
        request = {"kind": self.server.kind, "index": self.server.index, **request}
        call: Callable[[], dict[str, Any] | StateReadError] = partial(
            self.relay or send_requests, request
        )
        try:
            limit_s = 2 * TIMEOUT_S if self.relay else TIMEOUT_S
            report = call_with_timeout(call, timeout_s=limit_s, what=str(self.server))
        except TimedOut:
            return {"failed": TIMED_OUT}
        return {"failed": report.reason} if isinstance(report, StateReadError) else report

    def _request(self, method: str, paths: Mapping[str, str], body: str | None) -> dict[str, str]:
        if not self.options.requests:
            raise MonitorRequestRefusedError("`compare.requests` is false", is_excluded=True)
        if self._refusal is not None:
            raise self._refusal
        request = {"action": "send", "method": method, "paths": paths, "body": body}
        limits = {"timeout_s": TIMEOUT_S, "exclude_ports": self.options.exclude_ports}
        report = self._run({**request, **limits, **self._access()})
        if "bodies" in report:
            return dict(report["bodies"])
        if refusal := self._refusal_in(report):
            self._refusal = refusal if method == "GET" else None
            raise refusal
        if report["failed"] == TIMED_OUT:
            raise Unreachable(f"no complete response within {TIMEOUT_S:.0f} s")
        raise Unreachable(clean(report["failed"]))

    def _access(self) -> dict[str, Any]:
        declared, headers, ca = self.declared, {"Content-Type": "application/json"}, None
        try:
            if declared and declared.ca:
                ca = resolve(declared.ca, self.rack_secrets, private=False).get_secret_value()
            if declared and declared.auth:
                scheme, token = (
                    "Bearer",
                    resolve(declared.auth, self.rack_secrets).get_secret_value(),
                )
                if declared.user or declared.kind == "uptime-kuma":
                    login = f"{declared.user or ''}:{token}".encode()
                    scheme, token = "Basic", base64.b64encode(login).decode()
                    register_secret(token)
                elif not (token.isascii() and token.isprintable()):
                    raise MonitorRequestRefusedError(
                        f"{declared.auth} is not one line of ASCII text"
                    )
                headers["Authorization"] = f"{scheme} {token}"
        except UsageError as error:
            raise MonitorRequestRefusedError(str(error)) from None
        return {"url": declared and declared.url, "headers": headers, "ca": ca}

    def _refusal_in(self, report: Mapping[str, Any]) -> MonitorRequestRefusedError | None:
        kind = self.server.kind
        if report.get("is_excluded"):
            return MonitorRequestRefusedError(report["failed"], is_excluded=True)
        if report.get("tls_url"):
            problem, keys = (
                "it needs TLS",
                f'url: "{clean(report["tls_url"])}", ca: "file:~/ca.pem"',
            )
        elif report.get("status") not in (401, 403, 407, 429):
            return None
        elif self.declared and self.declared.auth:
            fix = f"correct `user:` or `auth:` in monitors.servers.{self.server.entry}"
            return MonitorRequestRefusedError(f"it refused the login: {report['failed']}", fix)
        elif kind == "uptime-kuma":
            problem, keys = "it needs a login", 'auth: "env:KUMA_API_KEY"'
        else:
            problem, keys = "it needs a login", f'user: USER, auth: "env:{kind.upper()}_PASSWORD"'
        if self.declared:
            return MonitorRequestRefusedError(
                problem, f"add to monitors.servers.{self.server.entry}: {keys}"
            )
        entry = f"{kind}: {{kind: {kind}, host: {self.server.machine}, {keys}}}"
        return MonitorRequestRefusedError(
            problem, f"add to the inventory: monitors: {{servers: {{{entry}}}}}"
        )
