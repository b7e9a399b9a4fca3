"""Runs the commands of ``pvesh get`` and ``pvesh create``, which ``pvesh.pl`` passes on.

As Proxmox VE's pvesh, it calls the API as root@pam, waits for a task that it has started, and
prints errors without an HTTP status. Only ``--output-format json`` is supported.
"""

from __future__ import annotations

import json
import os
import socket
import ssl
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingUnixStreamServer
from typing import Any
from urllib.parse import quote, urlencode

from .accounts import authenticate_token, peer_ticket
from .endpoints import make_router
from .errors import BadParameters, NotImplementedHere, PveCommandError
from .node import FakeProxmoxNode
from .routing import PaginatedResult, PveApiRequest

SOCKET = Path("/run/pvesh.sock")
METHODS = {"get": "GET", "create": "POST"}
FAILED = 255
PEER_TIMEOUT_S = 60
TASK_POLL_S = 0.2
PROXY_FAILED = "proxy handler failed: command 'ssh' failed: exit code 255"


class PveshEmulator:
    """Emulates the pvesh command on one node; ``port`` is the API port of the other nodes."""

    def __init__(self, node: FakeProxmoxNode, port: int) -> None:
        self._node = node
        self._port = port
        self._router = make_router()

    def run(self, arguments: Sequence[str]) -> tuple[int, str, str]:
        """Run one command; return its exit status, stdout and stderr."""
        verb, path, *options = (*arguments, "", "")[: max(len(arguments), 2)]
        usage = f"pvesh {verb} <api_path> [OPTIONS] [FORMAT_OPTIONS]\n"
        try:
            endpoint, in_path = self._router.find(METHODS.get(verb, verb), f"/{path.strip('/')}")
        except NotImplementedHere:
            return 1, "", f"No '{verb}' handler defined for '{path}'\n"
        values = dict(zip((it.lstrip("-") for it in options[::2]), options[1::2], strict=False))
        if values.pop("output-format", "") != "json":
            return FAILED, "", "the stand-in needs --output-format json\n"
        if unknown := sorted(values.keys() - {*endpoint.parameters}):
            return FAILED, "", f"Unknown option: {unknown[0]}\n400 unable to parse option\n{usage}"
        try:
            node = in_path.get("node", self._node.name)
            data = self._call(node, endpoint.method, path.strip("/"), values)
            log = self._wait_for(node, data) if str(data).startswith("UPID:") else ""
        except BadParameters as error:
            details = "".join(f"{name}: {text}\n" for name, text in error.errors.items())
            return FAILED, "", f"400 {error.text}\n{details}{usage}"
        except PveCommandError as error:
            return FAILED, "", f"{error.text}\n"
        return 0, json.dumps(data, separators=(",", ":"), sort_keys=True) + "\n", log

    def _call(self, node: str, method: str, path: str, values: Mapping[str, str]) -> Any:
        if node != self._node.name:
            return self._on_peer(node, method, path, values)
        endpoint, in_path = self._router.find(method, f"/{path}")
        etc_pve = self._node.layout.etc_pve
        root = authenticate_token(etc_pve, peer_ticket(etc_pve))
        data = endpoint.handler(PveApiRequest(self._node, root, {**values, **in_path}))
        return data.data if isinstance(data, PaginatedResult) else data

    def _wait_for(self, node: str, upid: str) -> str:
        """Wait for a task, and return its error text, or "" if it succeeded.

        As with the real pvesh, a failed task does not change the command's exit status.
        """
        while True:
            task = self._call(node, "GET", f"nodes/{node}/tasks/{upid}/status", {})
            if task["status"] == "stopped":
                return "" if task["exitstatus"] == "OK" else f"{task['exitstatus']}\n"
            time.sleep(TASK_POLL_S)

    def _on_peer(self, node: str, method: str, path: str, values: Mapping[str, str]) -> Any:
        """Call another node's API, failing with the errors of the real pvesh, which uses ssh."""
        layout, address = self._node.layout, self._node.membership().address(node)
        context = ssl.create_default_context(cafile=layout.ca_certificate_file)
        url = f"/api2/json/{quote(path)}?{urlencode(values)}"
        try:
            with closing(HTTPConnection(address, self._port)) as connection:
                plain = socket.create_connection((address, self._port), PEER_TIMEOUT_S)
                connection.sock = context.wrap_socket(plain, server_hostname=node)
                connection.request(
                    method, url, None, {"Authorization": peer_ticket(layout.etc_pve)}
                )
                response = connection.getresponse()
                body = response.read()
        except (OSError, HTTPException) as error:
            reason = getattr(error, "strerror", None) or "Connection timed out"
            failure = f"ssh: connect to host {address} port 22: {reason}"
            raise PveCommandError(f"{failure}\n{PROXY_FAILED}") from error
        if response.status != HTTPStatus.OK:
            raise PveCommandError(f"{response.reason}\n{PROXY_FAILED}")
        return json.loads(body)["data"]


@contextmanager
def serving(pvesh: PveshEmulator, path: Path = SOCKET) -> Iterator[None]:
    """Serve commands on a socket that only this user may open."""

    class Handler(StreamRequestHandler):
        def handle(self) -> None:
            result = pvesh.run(self.rfile.read().decode().split("\0"))
            self.wfile.write("\0".join(map(str, result)).encode())

    class Server(ThreadingUnixStreamServer):
        daemon_threads = True
        request_queue_size = 64

    path.unlink(missing_ok=True)
    with Server(os.fspath(path), Handler) as server:
        path.chmod(0o600)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
