"""The API over HTTPS.

The checks have MAAS' order: the path, the login, the operation, the privilege, then the parameters.
A failure of the stand-in itself is a 500 with its text, as in Django.
"""

from __future__ import annotations

import json
import ssl
import sys
import traceback
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from .endpoints import make_router
from .errors import TEXT, MaasHttpError, missing_credentials_error, unknown_operation_error
from .oauth import MaasUser, OAuthVerifier
from .routing import (
    MaasApiRequest,
    MaasApiResponse,
    MaasHandlerContext,
    MaasRoute,
    select_endpoint,
)

IDLE_LIMIT_S = 30.0
MAX_BODY_BYTES = 256 * 1024
FORM = "application/x-www-form-urlencoded"


class MaasApiDispatcher:
    """Answers MAAS API requests, without any network I/O of its own."""

    def __init__(
        self, maas: MaasHandlerContext, gatekeeper: OAuthVerifier, *, has_database: bool = True
    ) -> None:
        self._has_database = has_database
        self._maas = maas
        self._gatekeeper = gatekeeper
        self._router = make_router()

    def answer(self, method: str, target: str, login: str | None, form: str) -> MaasApiResponse:
        """Return the answer to one request; never raises."""
        if not self._has_database:  # MAAS's nginx answers while the region controller cannot start
            return MaasApiResponse("502 Bad Gateway", int(HTTPStatus.BAD_GATEWAY), TEXT)
        try:
            return self._dispatch(method, target, login, form)
        except MaasHttpError as refused:
            return MaasApiResponse(refused.text, refused.status, refused.kind)
        except Exception as error:
            # After any error the next request must still be answered.
            traceback.print_exc()
            return MaasApiResponse(str(error), int(HTTPStatus.INTERNAL_SERVER_ERROR), TEXT)

    def _dispatch(self, method: str, target: str, login: str | None, form: str) -> MaasApiResponse:
        parts = urlsplit(target)
        endpoints, in_path = self._router.match_path(parts.path)
        values = dict(parse_qsl(parts.query, keep_blank_values=True))
        operation = values.pop("op", None)
        user = self._authenticate(endpoints, method, operation, login)
        endpoint = select_endpoint(endpoints, method, operation)
        endpoint.require_permission(user)
        values |= dict(parse_qsl(form, keep_blank_values=True))
        found = endpoint.handler(MaasApiRequest(self._maas, user, in_path, values))
        return found if isinstance(found, MaasApiResponse) else MaasApiResponse(found)

    def _authenticate(
        self, endpoints: list[MaasRoute], method: str, operation: str | None, login: str | None
    ) -> MaasUser | None:
        if any(each.open_to_all and each.method == method for each in endpoints):
            return None
        user = self._gatekeeper.authenticate(login, self._maas.store.snapshot())
        if user is None and any(each.for_anonymous for each in endpoints):
            raise unknown_operation_error(method, operation)
        if user is None:
            raise missing_credentials_error()
        return user


class _MaasRequestHandler(BaseHTTPRequestHandler):
    """Handles the HTTP requests of one keep-alive connection."""

    server: FakeMaasHttpsServer
    protocol_version = "HTTP/1.1"
    server_version = "TwistedWeb/24.3.0"
    sys_version = ""
    timeout = IDLE_LIMIT_S

    def _handle_request(self) -> None:
        length = int(self.headers.get("Content-Length") or 0)
        if length > MAX_BODY_BYTES:
            self.close_connection = True
            self._send(MaasApiResponse("", int(HTTPStatus.REQUEST_ENTITY_TOO_LARGE), TEXT))
            return
        body = self.rfile.read(length)
        kind = (self.headers.get("Content-Type") or "").partition(";")[0]
        form = body.decode("utf-8", "replace") if kind == FORM else ""
        login = self.headers.get("Authorization")
        self._send(self.server.api.answer(self.command, self.path, login, form))

    do_GET = do_POST = do_PUT = do_DELETE = _handle_request  # noqa: N815 - http.server's names

    def _send(self, answer: MaasApiResponse) -> None:
        is_text = isinstance(answer.content, str) and "json" not in answer.kind
        refused = answer.status >= HTTPStatus.BAD_REQUEST
        content = answer.content if is_text or refused else json.dumps(answer.content)
        body = content.encode()
        self.send_response(answer.status)
        self.send_header("Content-Type", answer.kind)
        if answer.status != HTTPStatus.NO_CONTENT:
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Log nothing, because drills send many requests."""


class FakeMaasHttpsServer(ThreadingHTTPServer):
    """An HTTPS server that does each TLS handshake in the connection's thread, with a timeout."""

    daemon_threads = True

    def __init__(
        self, address: tuple[str, int], api: MaasApiDispatcher, context: ssl.SSLContext
    ) -> None:
        super().__init__(address, _MaasRequestHandler)
        self.api = api
        self._context = context

    def finish_request(self, request: Any, client_address: Any) -> None:
        """Do the TLS handshake, then answer; a client that disconnects is only logged."""
        request.settimeout(IDLE_LIMIT_S)
        try:
            with self._context.wrap_socket(request, server_side=True) as secure:
                super().finish_request(secure, client_address)
        except OSError as error:
            print(f"{client_address[0]}: {error}", file=sys.stderr, flush=True)
