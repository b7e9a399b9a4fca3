"""Calls the API for commands in the guest, with an administrator's key."""

from __future__ import annotations

import http.client
import json
import secrets
import ssl
import time
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode

from . import API_PORT, API_ROOT
from .layout import MaasPaths
from .store import State

CALL_LIMIT_S = 90.0
"""A change of reservations is answered once dhcpd has started again."""


class MaasRequestRefusedError(Exception):
    """MAAS or dhcpd refused a request; the message is the server's own."""


@dataclass(frozen=True, slots=True)
class MaasClient:
    """A client for MAAS' API at one address, with the three parts of an API key."""

    address: str
    consumer: str
    token: str
    secret: str = field(repr=False)
    trust: ssl.SSLContext = field(repr=False)
    port: int = API_PORT

    @classmethod
    def of_administrator(cls, layout: MaasPaths, state: State) -> MaasClient:
        """Create a client with the first administrator's key. Raises ``MaasRequestRefusedError`` if
        there is none.
        """
        keys = [key for user in state["users"] if user["is_superuser"] for key in user["keys"]]
        if not keys:
            raise MaasRequestRefusedError("no administrator has a key")
        trust = ssl.create_default_context(cafile=str(layout.ca_certificate_file))
        return cls(state["dhcp"]["server"], **keys[0], trust=trust)

    def call(self, method: str, path: str, form: dict[str, str] | None = None) -> Any:
        """Send a request, and return the response as JSON or text.

        Raises ``MaasRequestRefusedError`` for a status other than 2xx, ``OSError`` without a
        response.
        """
        server = http.client.HTTPSConnection(
            self.address, self.port, timeout=CALL_LIMIT_S, context=self.trust
        )
        headers = {"Authorization": self._oauth_header()}
        body = urlencode(form) if form is not None else None
        if body is not None:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        try:
            server.request(method, API_ROOT + path, body, headers)
            answer = server.getresponse()
            text, kind = answer.read().decode(), answer.headers.get_content_type()
        except http.client.HTTPException as error:
            raise MaasRequestRefusedError(f"no answer of the API: {error!r}") from error
        finally:
            server.close()
        if answer.status >= 300:
            raise MaasRequestRefusedError(f"{answer.status} {text}")
        return json.loads(text) if kind == "application/json" else text

    def _oauth_header(self) -> str:
        fields = {
            "oauth_version": "1.0",
            "oauth_signature_method": "PLAINTEXT",
            "oauth_consumer_key": self.consumer,
            "oauth_token": self.token,
            "oauth_signature": f"%26{self.secret}",
            "oauth_nonce": secrets.token_hex(8),
            "oauth_timestamp": str(int(time.time())),
        }
        return "OAuth " + ", ".join(f'{name}="{value}"' for name, value in fields.items())
