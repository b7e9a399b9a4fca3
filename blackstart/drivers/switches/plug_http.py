"""The plain HTTP requests that smart plugs accept."""

from collections.abc import Mapping
from typing import Any

import requests
import urllib3
from requests.auth import AuthBase

from blackstart.drivers.https import (
    HttpResponse,
    HttpTimeouts,
    limit_response_size,
    to_driver_error,
)
from blackstart.drivers.timeouts import call_with_timeout
from blackstart.errors import Rejected
from blackstart.pace import paced
from blackstart.runtime.redaction import mask_and_shorten

TIMEOUTS = HttpTimeouts(connect_s=paced(4.0), read_s=paced(5.0), call_s=paced(12.0))
QUOTED_CHARACTERS = 200


def get_json(
    url: str, query: Mapping[str, object], *, label: str, auth: AuthBase | None = None
) -> dict[str, Any]:
    """Send one GET request and return the JSON object in its response.

    The request is never repeated or redirected, and uses no proxy. ``label`` begins every error.
    Raises ``Unreachable`` or ``TimedOut`` without a response, although the plug may still have
    acted, and ``Rejected`` for any response other than a JSON object with status 200.
    """

    def send() -> HttpResponse:
        with requests.Session() as session:
            session.trust_env = False
            limit_response_size(session)
            try:
                response = session.get(
                    url,
                    params={name: str(value) for name, value in query.items()},
                    auth=auth,
                    timeout=(TIMEOUTS.connect_s, TIMEOUTS.read_s),
                    allow_redirects=False,
                )
            except (OSError, urllib3.exceptions.HTTPError) as error:
                failure = to_driver_error(error, label, "", TIMEOUTS)
                # An HTTP library's message may quote the query, which has Tasmota's password.
                raise type(failure)(str(failure).partition("?")[0]) from None
            return HttpResponse(response.status_code, response.reason, response.content)

    answer = call_with_timeout(send, timeout_s=TIMEOUTS.call_s, what=label)
    if answer.status == requests.codes.unauthorized:
        raise login_refused(label)
    try:
        body = answer.json()
    except ValueError:
        body = None
    if answer.status != requests.codes.ok or not isinstance(body, dict):
        text = "a body that is not JSON" if body is None else repr(body)
        quoted = mask_and_shorten(text, QUOTED_CHARACTERS)
        raise Rejected(f"{label} responded with HTTP {answer.status} and {quoted}")
    return body


def login_refused(label: str) -> Rejected:
    """Return the error for a missing or wrong password."""
    return Rejected(f"{label} refused the login; set or correct its `password:` in the inventory")
