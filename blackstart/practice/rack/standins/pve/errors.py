"""Refusals of the stand-in.

PveCommandError             500, a task's exit status, or exit code 255 of a command
└── PveHttpError            any other status of the API
    ├── BadParameters       400, with a text for each parameter
    ├── Forbidden           403
    ├── Unauthorized        401
    ├── NotImplementedHere  501
    └── PeerUnreachable     595 and 596, which have an empty body
"""

from __future__ import annotations

from http import HTTPStatus

PEER_UNREACHABLE = 595
PEER_TLS = 596


class PveCommandError(Exception):
    """An error with one line of text for the caller, like Perl's ``die`` in Proxmox VE."""

    status = int(HTTPStatus.INTERNAL_SERVER_ERROR)
    has_body = True

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.text = text


class PveHttpError(PveCommandError):
    """An API error with its own HTTP status."""


class BadParameters(PveHttpError):
    """The API error 400; ``errors`` has a message for each invalid parameter."""

    status = int(HTTPStatus.BAD_REQUEST)

    def __init__(self, errors: dict[str, str]) -> None:
        super().__init__("Parameter verification failed.")
        self.errors = errors


class Forbidden(PveHttpError):
    """The API error 403: the caller is authenticated but lacks a privilege."""

    status = int(HTTPStatus.FORBIDDEN)

    def __init__(self, what: str) -> None:
        super().__init__(f"Permission check failed ({what})")


class Unauthorized(PveHttpError):
    """The API error 401, which has an empty body."""

    status = int(HTTPStatus.UNAUTHORIZED)
    has_body = False


class NotImplementedHere(PveHttpError):
    """The API error 501: there is no such path, or it does not support the HTTP method."""

    status = int(HTTPStatus.NOT_IMPLEMENTED)


class PeerUnreachable(PveHttpError):
    """The API error 595 (no connection) or 596 (TLS) for a request forwarded to another node."""

    has_body = False

    def __init__(self, text: str, status: int = PEER_UNREACHABLE) -> None:
        super().__init__(text)
        self.status = status
