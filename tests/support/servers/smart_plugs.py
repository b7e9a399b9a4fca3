"""Smart plugs on loopback that behave as their vendors describe.

Shelly: https://shelly-api-docs.shelly.cloud/ (generation 1: ``/shelly``, ``/status``, ``/relay/N``
and ``/settings/relay/N``; later generations: the ``Switch`` and ``Input`` components and
"Authentication"). Tasmota: ``CmndPower``, ``CmndTimedPower``, ``CmndStatus``, ``CmndPowerOnState``
and ``HandleHttpCommand`` in its source.
"""

import base64
import hashlib
import json
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit
from urllib.request import parse_http_list, parse_keqv_list

NONCE = "60dc59c6"


def start_real_timer(seconds, action):
    timer = threading.Timer(seconds, action)
    timer.daemon = True
    timer.start()


@dataclass
class Plug:
    """One relay. ``feeds`` is told of each change; ``schedule`` runs an action some seconds later.

    ``locked``: commands are accepted and do nothing. ``drops_off_response``: the connection closes
    after the relay has opened, as when the plug feeds its own access point. ``settings``
    overrides the vendor's settings, by their own names; ``input`` is the wall switch, if any.
    """

    password: str | None = None
    mac: str = "A8032AB12345"
    feeds: Callable[[bool], None] = lambda _: None
    schedule: Callable[[float, Callable[[], None]], None] = start_real_timer
    is_on: bool = True
    locked: bool = False
    drops_off_response: bool = False
    settings: dict = field(default_factory=dict)
    input: bool | None = None
    requests: list[str] = field(default_factory=list)
    port: int = 0
    _timer: object = None

    def set(self, on, flip_back_s=None):
        if self.locked:
            return
        timer = self._timer = object() if flip_back_s else None
        if flip_back_s:
            self.schedule(flip_back_s, lambda: self._timer is timer and self.set(not on))
        if on != self.is_on:
            self.is_on = on
            self.feeds(on)

    def respond(self, target, authorization):
        """Return the status, the body and further headers."""
        raise NotImplementedError


class ShellyGen1(Plug):
    def respond(self, target, authorization):
        path, query = urlsplit(target).path, dict(parse_qsl(urlsplit(target).query))
        if path == "/shelly":
            return 200, {"type": "SHPLG-S", "mac": self.mac, "auth": bool(self.password)}, {}
        login = base64.b64encode(f"admin:{self.password}".encode()).decode()
        if self.password and authorization != f"Basic {login}":
            return 401, "401 Unauthorized", {"WWW-Authenticate": "Basic"}
        if path == "/settings/relay/0":
            self.settings |= query
            return 200, {"ison": self.is_on, "default_state": "last", **self.settings}, {}
        if path == "/status":
            return 200, {} if self.input is None else {"inputs": [{"input": int(self.input)}]}, {}
        if path != "/relay/0":
            return 404, "Not Found", {}
        return self.relay(query)

    def relay(self, query):
        if query.get("turn") in ("on", "off"):
            self.set(query["turn"] == "on", float(query.get("timer", 0)))
        elif "turn" in query:
            return 400, "Bad turn!", {}
        return 200, {"ison": self.is_on, "has_timer": bool(self._timer), "source": "http"}, {}


class ShellyGen2(ShellyGen1):
    def respond(self, target, authorization):  # noqa: PLR0911
        path, query = urlsplit(target).path, dict(parse_qsl(urlsplit(target).query))
        realm = f"shellyplusplugs-{self.mac.lower()}"
        if path == "/shelly":
            return 200, {"id": realm, "mac": self.mac, "gen": 2, "auth_en": bool(self.password)}, {}
        if self.password and not self._is_valid_digest(target, authorization, realm):
            challenge = f'Digest qop="auth", realm="{realm}", nonce="{NONCE}", algorithm=SHA-256'
            return 401, "", {"WWW-Authenticate": challenge}
        if path == "/relay/0":
            return self.relay(query)
        if path == "/rpc/Input.GetStatus" and self.input is not None:
            return 200, {"id": 0, "state": self.input}, {}
        if not re.fullmatch(r"/rpc/Switch\.(GetStatus|Set|GetConfig|SetConfig)", path):
            return 404, "Not Found", {}
        if query.get("id") != "0":
            message = f"Argument 'id', value {query.get('id')} not found!"
            return 500, {"code": -105, "message": message}, {}
        if path == "/rpc/Switch.GetConfig":
            return 200, {"id": 0, "initial_state": "restore_last", **self.settings}, {}
        if path == "/rpc/Switch.SetConfig":
            self.settings |= json.loads(query["config"])
            return 200, {"restart_required": False}, {}
        if path == "/rpc/Switch.GetStatus":
            return 200, {"id": 0, "source": "http", "output": self.is_on}, {}
        if query.get("on") not in ("true", "false"):
            return 500, {"code": -103, "message": "Missing required argument 'on'!"}, {}
        was_on = self.is_on
        self.set(query["on"] == "true", float(query.get("toggle_after", 0)))
        return 200, {"was_on": was_on}, {}

    def _is_valid_digest(self, target, authorization, realm):
        def sha256(*parts):
            return hashlib.sha256(":".join(parts).encode()).hexdigest()

        if not authorization.startswith("Digest "):
            return False
        given = parse_keqv_list(parse_http_list(authorization.removeprefix("Digest ")))
        secret, request = sha256("admin", realm, self.password), sha256("GET", target)
        return given["response"] == sha256(
            secret, NONCE, given["nc"], given["cnonce"], "auth", request
        )


class Tasmota(Plug):
    knows_timed_power = True

    def respond(self, target, authorization):
        query = dict(parse_qsl(urlsplit(target).query))
        if urlsplit(target).path != "/cm":
            return 404, "File Not Found", {}
        if self.password and (query.get("user"), query.get("password")) != ("admin", self.password):
            return 200, {"WARNING": "Need user=<username>&password=<password>"}, {}
        return 200, self._run(*re.fullmatch(r"([A-Za-z]+)(\d*) ?(.*)", query["cmnd"]).groups()), {}

    def _run(self, command, index, argument):  # noqa: PLR0911
        if (command, argument) == ("Status", ""):
            return {"Status": {"PowerOnState": 3, "SaveData": 1, "SaveState": 1, **self.settings}}
        if command == "PowerOnState":
            self.settings[command] = int(argument)
            return {command: int(argument)}
        if command == "PulseTime":
            return {f"PulseTime{index}": {"Set": self.settings.get(command, 0), "Remaining": 0}}
        if (command, argument) == ("Status", "5"):
            return {"StatusNET": {"Hostname": "tasmota", "Mac": self.mac}}
        if command not in ("Power", *["TimedPower"] * self.knows_timed_power):
            return {"Command": "Unknown"}
        if index not in ("", "1"):
            return {"Command": "Error"}
        if command == "TimedPower":
            if not argument:
                return {"TimedPower": "Done" if index else "Empty"}
            milliseconds, _, first = argument.partition(",")
            on = first not in ("0", "off")
            # Unlike Shelly's, this timer is not cancelled by a later Power command.
            self.schedule(int(milliseconds) / 1000, lambda: self.set(not on))
            self.set(on)
        elif argument:
            self.set(argument.lower() in ("1", "on"))
        return {"POWER": "ON" if self.is_on else "OFF"}


class OldTasmota(Tasmota):
    knows_timed_power = False


@contextmanager
def serving(plug: Plug) -> Iterator[Plug]:
    """Serve a plug on a free loopback port, which is stored in ``plug.port``."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            plug.requests.append(self.path)
            was_on = plug.is_on
            status, body, headers = plug.respond(self.path, self.headers.get("Authorization", ""))
            if plug.drops_off_response and was_on and not plug.is_on:
                return
            content = (body if isinstance(body, str) else json.dumps(body)).encode()
            self.send_response(status)
            for name, value in {**headers, "Content-Length": str(len(content))}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(content)

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        plug.port = server.server_port
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield plug
        finally:
            server.shutdown()


def declare(plug: Plug, **keys) -> dict:
    """Return the ``power_switch`` entry for a plug that is being served."""
    kind = "tasmota" if isinstance(plug, Tasmota) else "shelly"
    return {kind: {"address": "127.0.0.1", "port": plug.port, **keys}}
