"""Send notifications through Apprise, and heartbeats to a monitoring service.

Failed deliveries are returned, never raised, so that they cannot change the result of a run.

A service with a size limit, such as SMS, gets only the start of a long message.
"""

from collections.abc import Callable, Mapping
from functools import partial
from urllib.parse import parse_qs

import httpx
from tenacity import Retrying, retry_if_result, stop_after_attempt, wait_fixed
lazy import apprise

from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.pace import paced
from blackstart.runtime.redaction import mask

ATTEMPTS, PAUSE_S = 3, 5.0
MAX_REDIRECTS = 3
REQUEST_TIMEOUT_S = paced(20.0)
TOTAL_TIMEOUT_S = ATTEMPTS * (REQUEST_TIMEOUT_S + PAUSE_S) + paced(30.0)
"""The timeout for all deliveries together, including their retries."""
_WITH_PRIORITY = frozenset({"ntfy", "ntfys", "gotify", "gotifys", "pover"})


def send(
    urls: Mapping[str, str], title: str, body: str, *, good: bool, urgent: bool = False
) -> Mapping[str, str]:
    """Send a message, with secrets masked, to each Apprise URL; return the errors by URL name."""
    title, body = mask(title), mask(body)
    urls = {name: _with_high_priority(url) if urgent else url for name, url in urls.items()}
    calls = {name: partial(_send_to_url, url, title, body, good) for name, url in urls.items()}
    return _error_messages(gather(calls, workers=8, timeout_s=TOTAL_TIMEOUT_S))


def _with_high_priority(url: str) -> str:
    """Raise the priority for the services that have one, unless the URL sets its own."""
    scheme, query = url.partition("://")[0].lower(), url.partition("?")[2]
    if scheme not in _WITH_PRIORITY or "priority" in parse_qs(query):
        return url
    return f"{url}{'&' if '?' in url else '?'}priority=high"


def service_name(url: str) -> str:
    """Return the name of the service behind an Apprise URL, such as ntfy, or else ``unknown``.

    The name contains no part of the URL.
    """
    found = apprise.Apprise.instantiate(url, suppress_exceptions=True)
    return str(found.service_name) if found else "unknown"


def ping_monitors(urls: Mapping[str, str]) -> Mapping[str, str]:
    """Request the URL of each heartbeat monitor; return the errors by URL name."""
    calls = {name: partial(_ping_monitor, url) for name, url in urls.items()}
    return _error_messages(gather(calls, workers=8, timeout_s=TOTAL_TIMEOUT_S))


def _error_messages(results: Mapping[str, DriverError | None]) -> Mapping[str, str]:
    return {name: str(error) for name, error in results.items() if error is not None}


def _send_to_url(url: str, title: str, body: str, good: bool) -> None:
    """Send plain text to one URL. Apprise escapes it for services that expect HTML.

    Apprise sends no empty body, so the title is repeated then.
    """
    sender = apprise.Apprise(asset=apprise.AppriseAsset(async_mode=False))
    if not sender.add(url):
        raise Rejected("Apprise does not recognise this URL; see Apprise's list of services")
    for service in sender:  # some services reject a long message, however often it is retried
        if service.overflow_mode == apprise.OverflowMode.UPSTREAM:
            service.overflow_mode = apprise.OverflowMode.TRUNCATE
    kind = apprise.NotifyType.SUCCESS if good else apprise.NotifyType.FAILURE
    deliver = partial(
        sender.notify,
        title=title,
        body=body or title,
        notify_type=kind,
        body_format=apprise.NotifyFormat.TEXT,
    )
    _retry(lambda: None if deliver() else "")


def _ping_monitor(url: str) -> None:
    def request_error() -> str | None:
        try:
            response = _get_from_same_host(url)
        except httpx.InvalidURL as error:
            raise Rejected("the heartbeat URL is not a valid URL") from error
        except httpx.HTTPError as error:
            return type(error).__name__  # its text may contain the URL
        return None if response.is_success else f"HTTP status {response.status_code}"

    _retry(request_error)


def _get_from_same_host(url: str) -> httpx.Response:
    """Request a URL, following only redirects that keep its secret path with its host."""
    with httpx.Client(timeout=REQUEST_TIMEOUT_S) as client:
        response = client.get(url)
        for _ in range(MAX_REDIRECTS):
            request, previous = response.next_request, response.url
            if request is None or request.url.host != previous.host:
                break
            if previous.scheme == "https" != request.url.scheme:
                break
            response = client.send(request)
        return response


def _retry(attempt: Callable[[], str | None]) -> None:
    """Call ``attempt`` until it returns ``None`` instead of an error. Raises ``Rejected``."""
    retrying = Retrying(
        retry=retry_if_result(lambda error: error is not None),
        stop=stop_after_attempt(ATTEMPTS),
        wait=wait_fixed(PAUSE_S),
        retry_error_callback=lambda state: state.outcome and state.outcome.result(),
    )
    if (error := retrying(attempt)) is not None:
        raise Rejected(f"delivery failed after {ATTEMPTS} attempts{error and f' ({error})'}")
