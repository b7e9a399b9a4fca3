"""The API over HTTP, as Proxmox VE's pveproxy and pvedaemon provide it.

The checks have Proxmox VE's order: the token, the path, the privilege, then (possibly on another
node) the parameters, and the call itself. An error's text is in the reason phrase and in the body.
"""

from __future__ import annotations

import asyncio
import json
import os
import ssl
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from pathlib import Path
from typing import Any

import aiohttp
from aiohttp import web

from .accounts import AuthenticatedToken, authenticate_token
from .endpoints import make_router
from .errors import PEER_TLS, BadParameters, NotImplementedHere, PeerUnreachable, PveCommandError
from .node import FakeProxmoxNode
from .routing import PaginatedResult, PveApiRequest, PveRoute

# --- Forwards a call for another node to it, as the vendor's proxy does.
#
# The other node's certificate is verified against the cluster's CA and its name. A dead node costs
# at most ``CONNECT_TIMEOUT_S`` and answers 595 with an empty body.

CONNECT_TIMEOUT_S = 30
"""How long Proxmox VE waits for a node that has just died."""
ANSWER_TIMEOUT_S = 90
FORWARDED = "PVEDisableProxy"
CERTIFICATE_VERIFY_FAILED = "error:0A000086:SSL routines::certificate verify failed"
_PASSED_ON = ("Authorization", "Content-Type")


class PveRequestForwarder:
    """Connections to the other nodes; ``port`` is the same on all of them."""

    def __init__(self, authority: Path, port: int) -> None:
        self._authority = authority
        self._port = port
        self._session: aiohttp.ClientSession | None = None

    async def open(self) -> None:
        """Load the CA; raises ``OSError`` or ``ssl.SSLError`` when that fails."""
        context = ssl.create_default_context(cafile=str(self._authority))
        self._session = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(ssl=context),
            timeout=aiohttp.ClientTimeout(
                total=CONNECT_TIMEOUT_S + ANSWER_TIMEOUT_S, sock_connect=CONNECT_TIMEOUT_S
            ),
        )

    async def close(self) -> None:
        """Close all connections."""
        if self._session is not None:
            await self._session.close()

    async def forward(self, name: str, address: str, request: web.Request) -> web.Response:
        """Return the other node's own answer; raises ``PeerUnreachable`` without one."""
        if self._session is None or FORWARDED in request.headers:
            raise PeerUnreachable("proxy loop detected")
        headers = {name: request.headers[name] for name in _PASSED_ON if name in request.headers}
        url = f"https://{address}:{self._port}{request.rel_url}"
        try:
            async with self._session.request(
                request.method,
                url,
                headers=headers | {FORWARDED: "true"},
                data=await request.read(),
                server_hostname=name,
                allow_redirects=False,
            ) as answer:
                return web.Response(
                    status=answer.status,
                    reason=answer.reason,
                    body=await answer.read(),
                    headers={"Content-Type": answer.headers.get("Content-Type", "text/plain")},
                )
        except (aiohttp.ClientError, TimeoutError) as error:
            raise unreachable(error) from error


def unreachable(error: aiohttp.ClientError | TimeoutError) -> PeerUnreachable:
    """Convert a failed connection to another node into the API error that Proxmox VE gives."""
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        return PeerUnreachable(CERTIFICATE_VERIFY_FAILED, PEER_TLS)
    if isinstance(error, aiohttp.ClientConnectorSSLError):
        return PeerUnreachable(str(error.os_error.strerror), PEER_TLS)
    if isinstance(error, aiohttp.ClientConnectorError):
        number = error.os_error.errno
        return PeerUnreachable(os.strerror(number) if number else "Connection refused")
    if isinstance(error, TimeoutError):
        return PeerUnreachable("Connection timed out")
    return PeerUnreachable("Connection reset by peer", PEER_TLS)


# --- The API over HTTP, as the vendor's pveproxy and pvedaemon provide it.

API_ROOT = "/api2/json"
CALL_TIMEOUT_S = 60
WORKERS = 8
SERVER = "pve-api-daemon/3.0"
JSON = "application/json;charset=UTF-8"
UNDEFINED = "property is not defined in schema and the schema does not allow additional properties"


def make_app(node: FakeProxmoxNode, forwarder: PveRequestForwarder) -> web.Application:
    """Return the web application of one node."""
    server = _FakeProxmoxApiServer(node, forwarder)
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", server.handle)
    app.on_startup.append(server.open)
    app.on_cleanup.append(server.close)
    return app


class _FakeProxmoxApiServer:
    def __init__(self, node: FakeProxmoxNode, forwarder: PveRequestForwarder) -> None:
        self._node = node
        self._forwarder = forwarder
        self._router = make_router()
        self._workers = ThreadPoolExecutor(WORKERS)

    async def open(self, _app: web.Application) -> None:
        await self._forwarder.open()

    async def close(self, _app: web.Application) -> None:
        await self._forwarder.close()
        self._workers.shutdown(wait=False, cancel_futures=True)

    async def handle(self, request: web.Request) -> web.Response:
        try:
            response = await self._dispatch_request(request)
        except PveCommandError as error:
            response = _error_response(error)
        response.headers["Server"] = SERVER
        return response

    async def _dispatch_request(self, request: web.Request) -> web.Response:
        root, _, rest = request.path.partition(f"{API_ROOT}/")
        if root:
            raise NotImplementedHere(f"no such file '{request.path}'")
        identity = authenticate_token(
            self._node.layout.etc_pve, request.headers.get("Authorization")
        )
        endpoint, in_path = self._router.find(request.method, f"/{rest}")
        if endpoint.needs:
            path, *privileges = endpoint.needs
            identity.require_any_privilege(path.format_map(in_path), *privileges)
        name = in_path.get("node", self._node.name)
        if name != self._node.name:
            return await self._forward_to_node(name, request)
        form = await request.post() if request.can_read_body else {}
        given = {key: str(value) for key, value in (*request.query.items(), *form.items())}
        unknown = given.keys() - set(endpoint.parameters)
        if unknown:
            raise BadParameters(dict.fromkeys(unknown, UNDEFINED))
        return _success_response(await self._call(endpoint, identity, given | in_path))

    async def _call(
        self, endpoint: PveRoute, identity: AuthenticatedToken, values: Mapping[str, str]
    ) -> Any:
        loop = asyncio.get_running_loop()
        call = PveApiRequest(self._node, identity, values)
        work = loop.run_in_executor(self._workers, endpoint.handler, call)
        try:
            return await asyncio.wait_for(work, CALL_TIMEOUT_S)
        except TimeoutError as error:
            raise PeerUnreachable("Connection timed out", PEER_TLS) from error

    async def _forward_to_node(self, name: str, request: web.Request) -> web.Response:
        loop = asyncio.get_running_loop()
        membership = self._node.membership()
        address = await loop.run_in_executor(self._workers, membership.address, name)
        return await self._forwarder.forward(name, address, request)


def _success_response(data: Any) -> web.Response:
    body = (
        {"data": data.data, "total": data.total}
        if isinstance(data, PaginatedResult)
        else {"data": data}
    )
    return web.Response(body=_encode_json(body), headers={"Content-Type": JSON})


def _error_response(error: PveCommandError) -> web.Response:
    reason = " ".join(error.text.split())
    headers: dict[str, str] = {}
    content = b""
    if error.has_body:
        line_end = "" if error.status == HTTPStatus.NOT_IMPLEMENTED else "\n"
        body: dict[str, Any] = {"message": f"{error.text}{line_end}", "data": None}
        if isinstance(error, BadParameters):
            body["errors"] = error.errors
        content, headers = _encode_json(body), {"Content-Type": JSON}
    response = web.Response(status=error.status, reason=reason, body=content, headers=headers)
    response.force_close()
    return response


def _encode_json(body: dict[str, Any]) -> bytes:
    return json.dumps(body, separators=(",", ":")).encode()
