"""Refusals of the API: a status, a text or one text for each field, and the content type."""

from __future__ import annotations

import json
from http import HTTPStatus

TEXT = "text/plain; charset=utf-8"
BARE_TEXT = "text/plain"
"""The content type of Django's own errors, such as that for a missing object."""
HTML = "text/html; charset=utf-8"
JSON = "application/json; charset=utf-8"
ADMIN_ONLY = "This method is reserved for admin users."


class MaasHttpError(Exception):
    """An HTTP error response of the MAAS API."""

    def __init__(self, status: int, text: str, kind: str = TEXT) -> None:
        super().__init__(text)
        self.status = int(status)
        self.text = text
        self.kind = kind


class MaasValidationError(MaasHttpError):
    """The API error 400. ``errors`` has the messages by field, or under ``__all__`` if general."""

    def __init__(self, errors: dict[str, list[str]], kind: str = JSON) -> None:
        super().__init__(HTTPStatus.BAD_REQUEST, json.dumps(errors), kind)


def invalid_field_error(field: str, text: str) -> MaasValidationError:
    """Build the 400 error for one invalid field."""
    return MaasValidationError({field: [text]})


def unauthorized(text: str) -> MaasHttpError:
    """Build the 401 error for wrong credentials."""
    return MaasHttpError(HTTPStatus.UNAUTHORIZED, f"Authorization Error: {text}", HTML)


def missing_credentials_error() -> MaasHttpError:
    """Build the 401 error for missing or unreadable credentials."""
    return MaasHttpError(HTTPStatus.UNAUTHORIZED, "Forbidden", BARE_TEXT)


def forbidden(text: str = ADMIN_ONLY) -> MaasHttpError:
    """Build a 403 error."""
    return MaasHttpError(HTTPStatus.FORBIDDEN, text)


def not_found_error(kind: str) -> MaasHttpError:
    """Build the 404 error for an object that does not exist, or that the user may not see."""
    return MaasHttpError(HTTPStatus.NOT_FOUND, f"No {kind} matches the given query.", BARE_TEXT)


def unknown_operation_error(method: str, operation: str | None) -> MaasHttpError:
    """Build the 400 error for an unknown operation on a known path."""
    text = f"Unrecognised signature: method={method} op={operation}"
    return MaasHttpError(HTTPStatus.BAD_REQUEST, text)
