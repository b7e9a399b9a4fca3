"""Serve a site's status page and metrics over HTTP, rendered from the stored results.

Each request is rendered anew, so a missed run shows even if the watch has stopped running.
"""

import socket
import threading
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address
from pathlib import Path
from socketserver import TCPServer
from urllib.parse import urlsplit

from blackstart.errors import BlackstartError, UsageError
from blackstart.loader.inventory import load
from blackstart.runtime.directories import site_path
from blackstart.verify.automation import publish
from blackstart.verify.automation.notify import DRILLS
from blackstart.verify.automation.watch.state import read_state

_TEXT, _HTML = "text/plain; charset=utf-8", "text/html; charset=utf-8"
Response = tuple[HTTPStatus, str, str]
"""The status, content type and body of a response."""


class StatusServer(ThreadingHTTPServer):
    """An HTTP server with the paths ``/``, ``/metrics`` and ``/health``. It serves no files."""

    def __init__(
        self, address: tuple[str, int], inventory_file: Path, host_names: Collection[str]
    ) -> None:
        self.address_family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        self._inventory_file = inventory_file
        self._host_names = {"localhost", *map(str.lower, host_names)}
        self._rendering = threading.Lock()
        super().__init__(address, _StatusRequestHandler)

    def server_bind(self) -> None:
        """Bind the socket without the reverse DNS lookup that ``HTTPServer`` makes."""
        TCPServer.server_bind(self)

    def is_allowed_host(self, header: str) -> bool:
        """Return whether a Host header is an IP address or an allowed name.

        Other names are refused, because a web page could point its own name at this address and
        read the site's weaknesses through the user's browser (DNS rebinding).
        """
        with suppress(ValueError):
            name = urlsplit(f"//{header}").hostname or ""
            return name in self._host_names or ip_address(name) is not None
        return False

    def respond_to(self, path: str) -> Response:
        """Render the response for a request path."""
        if path not in {"/", "/metrics", "/health"}:
            return HTTPStatus.NOT_FOUND, _TEXT, "Not found. Try /, /metrics or /health.\n"
        try:
            with self._rendering:
                inventory = load(self._inventory_file)
                if path == "/":
                    return HTTPStatus.OK, _HTML, publish.render_page([inventory], site_path(DRILLS))
                if path == "/metrics":
                    return (
                        HTTPStatus.OK,
                        _TEXT,
                        publish.render_metrics(inventory, site_path(DRILLS)),
                    )
                return _report_health(inventory.site)
        except (BlackstartError, OSError) as error:
            return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, f"The status is unavailable: {error}\n"


def _report_health(site: str) -> Response:
    """Return 200 if the watch itself is working, whatever it decided, and otherwise 503."""
    state = read_state(site)
    if state is None:
        return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, "The watch has not finished a run yet.\n"
    if malfunctions := state.list_malfunctions(datetime.now(UTC)):
        text = "".join(f"{summary}.\n" for summary, _ in malfunctions)
        return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, text
    return HTTPStatus.OK, _TEXT, "The watch is running on schedule.\n"


class _StatusRequestHandler(BaseHTTPRequestHandler):
    server: StatusServer
    timeout = 30

    def do_GET(self) -> None:  # noqa: N802, RUF100 - the name that http.server calls
        refusal = "This host name is not allowed; add it with --allow-host.\n"
        status, content_type, text = HTTPStatus.MISDIRECTED_REQUEST, _TEXT, refusal
        if self.server.is_allowed_host(self.headers.get("Host", "localhost")):
            status, content_type, text = self.server.respond_to(self.path.partition("?")[0])
        body = text.encode(errors="replace")
        with suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Content-Type", content_type)
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Cache-Control", "no-store")
            self.send_header("X-Content-Type-Options", "nosniff")
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(body)

    do_HEAD = do_GET  # noqa: N815 - the name that http.server calls

    def log_message(self, *_: object, **__: object) -> None:
        """Suppress the access log, which would bury the output of the runs."""


@contextmanager
def serving_status(
    listen: str, inventory_file: Path, host_names: Collection[str] = ()
) -> Iterator[str]:
    """Serve the status on ``ADDRESS:PORT`` during the block, and yield the URL.

    Raises ``UsageError`` if the address is malformed or cannot be bound.
    """
    host, _, port = listen.rpartition(":")
    try:
        address = str(ip_address(host.strip("[]"))), int(port)
        server = StatusServer(address, inventory_file, host_names)
    except ValueError, OverflowError:
        example = "write an IP address and a port, such as 127.0.0.1:8080"
        raise UsageError(f"--listen {listen!r}: {example}") from None
    except OSError as error:
        raise UsageError(f"--listen {listen}: {error.strerror}; choose another address") from None
    with server:
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        try:
            yield f"http://{host}:{server.server_address[1]}/"
        finally:
            server.shutdown()
