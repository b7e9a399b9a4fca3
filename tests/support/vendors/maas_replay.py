"""The recorded requests sent to the stand-in, and what of its answers must be the same."""

import http.client
import json
import re
import ssl
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode, urlsplit

from blackstart.practice.rack.standins.maas.endpoints.nodes import SERVICES
from tests.support.vendors.maas_coverage import asked
from tests.support.vendors.maas_recorded import EXCHANGES_FILE, Exchange
from tests.support.vendors.maas_recorded_state import catch_up, happen
from tests.support.vendors.maas_standin import LOOPBACK, STOPPED, StandIn

RESERVING = {("POST", "reservedips/"), ("DELETE", "reservedips/{id}/")}
"""What ``maas-reservation`` calls beside the driver."""
ANY_CALL = (
    *("unknown path", "reserved-ips (hyphen)", "bad op", "method not allowed"),
    *("is_importing no slash", "devices set_data"),
)
"""Refusals that any call may meet."""
OF_NO_CALL = ("events too many", "events badlevel", "config get bad")
"""Refusals of values that the driver never sends."""
# What the recorded MAAS, started from its source, said of itself.
_VERSION = {"version": "None", "subversion": ""}
_TIME = re.compile(
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z|[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2}\. \d{4} [\d:]{8}"
)


def held_to(exchange: Exchange) -> bool:
    """Whether the stand-in must answer it as recorded: a command of ours makes that request."""
    if exchange.title in OF_NO_CALL:
        return False
    return asked(exchange) or exchange.endpoint in RESERVING or exchange.title in ANY_CALL


def recorded_kinds() -> dict[int, str]:
    """The content type of each answer by the number of its exchange."""
    entries = json.loads(EXCHANGES_FILE.read_text())
    return {number: entry["content_type"] for number, entry in enumerate(entries)}


@dataclass
class Replayer:
    """Sends exchanges in their order; ``done`` are the changes that happened between them."""

    site: StandIn
    done: set[str] = field(default_factory=set)

    def catch_up(self, exchange: Exchange) -> None:
        """Have the state be as it was before an exchange."""
        with self.site.maas.store.transaction() as state:
            catch_up(state, exchange.number, self.done)
            if not held_to(exchange):
                happen(state, exchange)
            elif exchange.endpoint == ("POST", "reservedips/") and exchange.status == 200:
                state["next_id"]["reservedips"] = exchange.body["id"]

    def send(self, exchange: Exchange) -> tuple[int, str, Any]:
        """Status, content type and body of the stand-in's answer."""
        entry = json.loads(EXCHANGES_FILE.read_text())[exchange.number]
        target, form = entry["path"], None
        given = entry["params"] or {}
        if given and exchange.method == "GET":
            parts = urlsplit(target)
            target = f"{parts.path}?{'&'.join(filter(None, (parts.query, urlencode(given))))}"
        elif given:
            form = urlencode(given)
        return self._ask(exchange.method, target, self._login(exchange), form)

    def _login(self, exchange: Exchange) -> str | None:
        client = self.site.client(1 if exchange.title.startswith("nonadmin") else 0)
        changed = {
            "bad consumer": {"consumer": "nosuch"},
            "bad token": {"token": "bbbbbbbbbbbbbbbbbb"},
            "bad secret": {"secret": "wrong"},
        }
        if exchange.title in ("no auth", "no auth subnets", "version"):
            return None
        if exchange.title == "garbage auth header":
            return "OAuth garbage"
        login = self.site.client(**changed.get(exchange.title, {}))._oauth_header()
        if exchange.title.startswith("nonadmin"):
            login = client._oauth_header()
        if exchange.title == "missing timestamp param":
            login = re.sub(r', oauth_timestamp="\d+"', "", login)
        if exchange.title == "stale timestamp":
            then = re.findall(r"given (\d+)", exchange.body)[0]
            login = re.sub(r'oauth_timestamp="\d+"', f'oauth_timestamp="{then}"', login)
        return login

    def _ask(
        self, method: str, target: str, login: str | None, form: str | None
    ) -> tuple[int, str, Any]:
        headers = {"Authorization": login} if login is not None else {}
        if form is not None:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        trust = ssl.create_default_context(cafile=str(self.site.ca))
        server = http.client.HTTPSConnection(LOOPBACK, self.site.port, timeout=30, context=trust)
        try:
            server.request(method, target, form, headers)
            answer = server.getresponse()
            text, kind = answer.read().decode(), answer.headers["Content-Type"]
        finally:
            server.close()
        is_json = kind.startswith("application/json")
        return answer.status, kind, json.loads(text) if is_json else text


def excused(exchange: Exchange, body: Any) -> Any:
    """A body in which what may differ is the same: moments, and what the rack does not run."""
    if exchange.title == "version":
        return {**body, **_VERSION}
    return json.loads(_TIME.sub("<moment>", json.dumps(list(_without_unrun([body])))))[0]


def _without_unrun(bodies: list[Any]) -> Iterator[Any]:
    """The same, but that services which the stand-in does not have are off."""
    for body in bodies:
        if isinstance(body, dict):
            if body.get("name") in SERVICES and "status_info" in body:
                unrun = SERVICES[body["name"]] is None
                yield {**body, **({"status": "off", "status_info": ""} if unrun else {})}
            else:
                yield {key: next(_without_unrun([value])) for key, value in body.items()}
        elif isinstance(body, list):
            yield list(_without_unrun(body))
        else:
            yield body


def set_the_scene(site: StandIn) -> None:
    """How the recorded rack controller's services were."""
    site.units.states_of["named.service"] = STOPPED
