"""Download from package repositories and registries, with size limits, timeouts and digests.

Unlike the site's APIs (``blackstart.drivers.https``), these servers are reached through this
computer's proxy, and their redirects are followed. Errors name only the server and never the path,
because some repository paths contain a token.
"""

import hashlib
import netrc
import os
import shutil
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import BinaryIO
from urllib.parse import urljoin, urlsplit

import requests
import urllib3
from requests.adapters import HTTPAdapter
from requests.utils import get_environ_proxies
from tenacity import Retrying, retry_if_exception, stop_after_attempt, wait_exponential

from blackstart.drivers.https import (
    CHUNK,
    allow_private_cas,
    error_class_for,
    root_cause,
    trust_store,
)
from blackstart.drivers.timeouts import call_with_timeout
from blackstart.errors import DriverError, Rejected, TimedOut, Unproven, Unreachable, Untrusted
from blackstart.pace import paced
from blackstart.predict.upgrades.model import DebianPackage
from blackstart.runtime.redaction import register_secret

CONNECT_S = paced(10.0)
READ_S = paced(30.0)
SLOWEST_BYTES_PER_S = 50_000
"""The timeout of a download is ``READ_S`` plus the time that it would take at this rate."""
ATTEMPTS = 3
PAUSE_S = 1.0
"""The pause before the second attempt; it doubles before the third."""
MAX_REDIRECTS = 5
MAX_DOCUMENT_BYTES = 4 << 20
"""The size limit for responses that are read into memory: mirror lists, manifests and tokens."""
MAX_INDEX_BYTES = 256 << 20
"""The size limit for a package list, whose size is not known in advance."""
NOT_FOUND = (404, 410)
LOGIN_WANTED = (401, 403)
_REDIRECTS = (301, 302, 303, 307, 308)
_TRANSIENT = (408, 500, 502, 503, 504)


class HttpError(Rejected):
    """An HTTP error status. ``challenge`` is the response's ``WWW-Authenticate`` header."""

    def __init__(self, url: str, status: int, challenge: str = "") -> None:
        self.url = url
        self.status = status
        self.challenge = challenge
        super().__init__(f"{server_of(url)} returned HTTP {status}")


class CorruptDownloadError(Rejected):
    """A download has the wrong size or digest."""


class _DownloadHttpAdapter(HTTPAdapter):
    def init_poolmanager(self, *args: object, **settings: object) -> None:
        context = allow_private_cas(urllib3.util.create_urllib3_context())
        super().init_poolmanager(*args, ssl_context=context, **settings)  # type: ignore[arg-type]


def server_of(url: str) -> str:
    """Return ``SCHEME://HOST[:PORT]`` of a URL, without credentials."""
    scheme, _, rest = url.partition("://")
    return f"{scheme}://{rest.partition('/')[0].rpartition('@')[2].partition('?')[0]}"


def basic_login(user: str, password: str) -> str:
    """Return the ``Authorization`` header value for HTTP basic authentication (RFC 7617)."""
    encoded = b64encode(f"{user}:{password}".encode()).decode()
    register_secret(encoded)
    return f"Basic {encoded}"


@contextmanager
def request(
    url: str,
    headers: Mapping[str, str] | None = None,
    *,
    method: str = "GET",
    proxy: str | None = None,
) -> Iterator[requests.Response]:
    """Send a request and yield the successful response, with its body unread.

    ``Authorization`` is sent only to the server of ``url``, and redirects from https to http are
    refused. Raises ``DriverError``.
    """
    sent = {"Accept-Encoding": "identity", "User-Agent": "blackstart", **(headers or {})}
    for _ in range(MAX_REDIRECTS + 1):
        with ExitStack() as stack:
            connections = _DownloadHttpAdapter()
            stack.callback(connections.close)
            response = stack.enter_context(_send(connections, method, url, sent, proxy))
            status = response.status_code
            if status == 200:
                yield response
                return
            if status not in _REDIRECTS or "Location" not in response.headers:
                raise HttpError(url, status, response.headers.get("WWW-Authenticate", ""))
        target = _redirect_target(url, response.headers["Location"])
        if server_of(target) != server_of(url):
            sent.pop("Authorization", None)
        url = target
    raise Rejected(f"{server_of(url)} redirects more than {MAX_REDIRECTS} times")


def _redirect_target(url: str, location: str) -> str:
    try:
        target = urljoin(url, location)
    except ValueError:
        raise Rejected(f"{server_of(url)} redirects to an invalid URL") from None
    if url.startswith("https:") and not target.startswith("https:"):
        raise Rejected(f"{server_of(url)} redirects to an address without TLS")
    return target


def _send(
    connections: HTTPAdapter, method: str, url: str, headers: Mapping[str, str], proxy: str | None
) -> requests.Response:
    """Send one request without a session, which would add credentials and read redirect bodies."""
    if not url.startswith(("http://", "https://")):
        raise Rejected(f"only http and https are supported, not {url.partition(':')[0][:20]!r}")
    name = server_of(url) + (f" through {server_of(proxy)}" if proxy else "")

    def send() -> requests.Response:
        try:
            return connections.send(
                requests.Request(method, url, dict(headers)).prepare(),
                stream=True,
                timeout=(CONNECT_S, READ_S),
                verify=trust_store(None) if url.startswith("https:") else True,
                proxies={"all": proxy} if proxy else get_environ_proxies(url),
            )
        except requests.Timeout:
            raise TimedOut(f"the request to {name} timed out") from None
        except ValueError:
            raise Rejected(f"{name}: the URL or a header is invalid") from None
        except (OSError, urllib3.exceptions.HTTPError) as error:
            cause = root_cause(error)
            text = "no connection" if "url: " in cause else cause  # urllib3 quotes the path
            raise error_class_for(cause)(f"{name}: {text}") from None

    # The timeout of requests applies to each read, not to the whole response.
    return call_with_timeout(send, timeout_s=CONNECT_S + 2 * READ_S, what=name)


def _iter_body(response: requests.Response, most: int) -> Iterator[bytes]:
    """Yield the response body in chunks; fail if it exceeds ``most`` bytes or takes too long."""
    name, bound_s = server_of(response.url), READ_S + most / SLOWEST_BYTES_PER_S
    deadline, size = time.monotonic() + bound_s, 0
    while True:
        try:
            chunk = response.raw.read1(CHUNK, decode_content=False)
        except OSError, urllib3.exceptions.HTTPError:
            raise Unreachable(f"{name}: the download stopped after {size} bytes") from None
        if not chunk:
            return
        size += len(chunk)
        if size > most:
            raise CorruptDownloadError(f"{name} sent more than the expected {most} bytes")
        if time.monotonic() > deadline:
            raise TimedOut(f"{name}: the download timed out after {bound_s:.0f} s")
        yield chunk


def read_small_body(response: requests.Response) -> bytes:
    """Read a size-limited response body into memory. Raises ``DriverError``."""
    return b"".join(_iter_body(response, MAX_DOCUMENT_BYTES))


def save_verified_body(response: requests.Response, file: BinaryIO, size: int, digest: str) -> None:
    """Append a response body to a file, verifying its size and digest (``sha256:HEX``).

    On ``DriverError`` the file is left as it was.
    """
    algorithm, _, expected = digest.partition(":")
    hashed, start = hashlib.new(algorithm), file.tell()
    try:
        for chunk in _iter_body(response, size):
            hashed.update(chunk)
            file.write(chunk)
        if file.tell() - start != size or hashed.hexdigest() != expected:
            raise CorruptDownloadError(
                f"{server_of(response.url)} sent a file with the wrong {algorithm} digest"
            )
    except DriverError:
        file.seek(start)
        file.truncate()
        raise


def with_retries[T](call: Callable[[], T]) -> T:
    """Call a function, and retry after transient errors: broken connections and server errors."""

    def is_transient(error: BaseException) -> bool:
        if isinstance(error, HttpError):
            return error.status in _TRANSIENT
        return type(error) is Unreachable

    return Retrying(
        retry=retry_if_exception(is_transient),
        stop=stop_after_attempt(ATTEMPTS),
        wait=wait_exponential(multiplier=PAUSE_S),
        reraise=True,
    )(call)


@contextmanager
def unnamed_temporary_file(what: str, size: int) -> Iterator[BinaryIO]:
    """Yield an unnamed temporary file, which leaves nothing behind however the process ends.

    After the block the file is rewound and stays open; after an error it is closed. Raises
    ``Unproven`` if there is not enough free space.
    """
    remedy = "set TMPDIR to a directory with more free space"
    try:
        directory = tempfile.gettempdir()
        if shutil.disk_usage(directory).free < size:
            raise Unproven(f"{what}: {directory} has less than {size >> 20} MiB free; {remedy}")
        with ExitStack() as stack:
            file = stack.enter_context(tempfile.TemporaryFile())
            yield file
            file.seek(0)
            stack.pop_all()
    except OSError as error:
        raise Unproven(f"{what} cannot be stored: {error.strerror}; {remedy}") from None


def remedy_for_connection(error: DriverError) -> str:
    """Suggest a fix for a server that cannot be reached or is not trusted."""
    if isinstance(error, Untrusted):
        return "add the server's CA to this computer's trust store, or set SSL_CERT_FILE to it"
    return "check that this computer can reach the server (http_proxy and https_proxy are used)"


def fetch_mirror_list(url: str) -> list[str]:
    """Download a mirror list (apt-transport-mirror(1)) as lines. Raises ``DriverError``."""

    def read() -> bytes:
        with request(url) as response:
            return read_small_body(response)

    return with_retries(read).decode(errors="replace").splitlines()


def fetch_index(url: str, proxy: str | None, system: str) -> BinaryIO:
    """Download a Release file or a package list of ``system``, whose apt must verify it.

    The caller must close the temporary file. Raises ``HttpError`` if the server does not have the
    file, and otherwise ``Unproven``.
    """
    errors: list[DriverError] = []
    with unnamed_temporary_file("a package list", 0) as file:

        def save(response: requests.Response) -> None:
            file.seek(0)
            file.truncate()
            file.writelines(_iter_body(response, MAX_INDEX_BYTES))

        for route in dict.fromkeys((proxy, None)):
            try:
                _download(url, route, save)
            except DriverError as error:
                if isinstance(error, HttpError) and error.status in NOT_FOUND:
                    raise
                errors.append(error)
            else:
                return file
        raise _download_failure("a package list", errors, system)


def fetch_package(package: DebianPackage, system: str = "the guest") -> BinaryIO:
    """Download and verify a package into a temporary file, which the caller must close.

    Each mirror is tried through the proxy of ``system``, if it has one, and then directly. Raises
    ``Unproven``.
    """
    what = f"{package.name} {package.version}"
    errors: list[DriverError] = []
    with unnamed_temporary_file(what, package.size) as file:
        save = partial(save_verified_body, file=file, size=package.size, digest=package.digest)
        for url in package.urls:
            for proxy in dict.fromkeys((package.proxy, None)):
                try:
                    _download(url, proxy, save)
                except DriverError as error:
                    errors.append(error)
                else:
                    return file
        raise _download_failure(what, errors, system)


def _download_failure(what: str, errors: list[DriverError], system: str) -> Unproven:
    reasons = "; ".join(dict.fromkeys(map(str, errors)))
    return Unproven(f"{what} cannot be fetched: {reasons}; {_suggest_download_fix(errors, system)}")


def _download(url: str, proxy: str | None, save: Callable[[requests.Response], None]) -> None:
    headers: dict[str, str] = {}

    def attempt() -> None:
        with request(url, headers, proxy=proxy) as response:
            save(response)

    try:
        with_retries(attempt)
    except HttpError as error:
        login = _netrc_login(url) if error.status in LOGIN_WANTED else None
        if login is None:
            raise
        headers["Authorization"] = login
        with_retries(attempt)


def _netrc_login(url: str) -> str | None:
    """Return the .netrc credentials for an https server; the ``default`` entry is never used."""
    try:
        entry = netrc.netrc(os.environ.get("NETRC")).hosts.get(urlsplit(url).hostname or "")
    except OSError, ValueError, netrc.NetrcParseError:
        return None
    if entry is None or not url.startswith("https:") or urlsplit(url).hostname == "default":
        return None
    return basic_login(entry[0], entry[2] or "")


def _suggest_download_fix(errors: list[DriverError], system: str) -> str:
    statuses = {it.status for it in errors if isinstance(it, HttpError)}
    update = "run `apt-get update` there, and try again"
    if any(isinstance(it, CorruptDownloadError) for it in errors):
        return f"the file does not match {system}'s package lists: {update}"
    if statuses & {*NOT_FOUND}:
        return f"{system}'s package lists are out of date: {update}"
    if statuses & {*LOGIN_WANTED}:
        return (
            f"{system}'s credentials are not used: put the login into ~/.netrc on this computer "
            "(mode 600; it is sent only over https)"
        )
    return remedy_for_connection(errors[-1])
