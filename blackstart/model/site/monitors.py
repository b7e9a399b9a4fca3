"""The inventory's ``monitors:`` section."""

import re
from typing import Annotated, Literal

from pydantic import AfterValidator, model_validator

from blackstart.model.site.sections import (
    FileReference,
    Hostname,
    InventorySection,
    Label,
    Reference,
)

MonitorKind = Literal["prometheus", "alertmanager", "uptime-kuma"]
_URL = re.compile(r"https?://(?:[\w.-]+|\[[\da-fA-F:]+\])(?::(\d{1,5}))?(?:/[\w.~/-]*)?", re.ASCII)


def _validate_url(text: str) -> str:
    match = _URL.fullmatch(text)
    if match is None or not 0 < int(match[1] or 80) < 65536:
        raise ValueError(
            "this is not a monitor's base URL; write it as http://192.0.2.11:9090, without a "
            "query, and put a login in `user:` and `auth:`"
        )
    return text.rstrip("/")


def _validate_user(text: str) -> str:
    if not text or ":" in text or not text.isprintable():  # RFC 7617, section 2
        raise ValueError(
            "this is not a user name; write it without a colon, and put the password in `auth:`"
        )
    return text


class MonitorServer(InventorySection):
    """A monitoring server that needs a login, or that blackstart cannot find by itself."""

    kind: MonitorKind
    """The server's software."""
    host: Hostname | None = None
    """The node or guest that sends the requests. Without it, this computer sends them."""
    url: Annotated[str, AfterValidator(_validate_url)] | None = None
    """The base URL, with any route prefix. Without it, the server's process on `host` is used."""
    user: Annotated[str, AfterValidator(_validate_user)] | None = None
    """The user for HTTP basic authentication."""
    auth: Reference | None = None
    """A reference to that user's password. Without `user`: a bearer token, or Uptime Kuma's API
    key."""
    ca: FileReference | None = None
    """A reference to the server's CA certificate, instead of the sending machine's trust store."""

    @model_validator(mode="after")
    def _require_location_and_password(self) -> MonitorServer:
        if self.host is None and self.url is None:
            raise ValueError("the monitor has no location; add `host:` or `url:`")
        if self.user is not None and self.auth is None:
            raise ValueError("the user has no password; add `auth: env:NAME`")
        return self


class Monitors(InventorySection):
    """Your monitoring, which `verify` and drills use as evidence."""

    discover: bool = True
    """Whether to look for Prometheus, Alertmanager and Uptime Kuma on the nodes and guests."""
    silence: bool = False
    """Whether a drill silences the affected machines in Alertmanager while it runs."""
    servers: dict[Label, MonitorServer] = {}  # noqa: RUF012 - pydantic copies defaults
    """The servers that must be readable."""
