"""Stands for a service that messages go to, on this computer."""

import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class Receiver(ThreadingHTTPServer):
    """Keeps what it gets; refuses the first ``refusing`` requests."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.got: list[tuple[str, Any]] = []
        self.refusing = 0
        self.redirects: dict[str, str] = {}

    def url(self, scheme: str) -> str:
        return f"{scheme}://127.0.0.1:{self.server_port}/s3cret-path"


class Handler(BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if location := self.server.redirects.get(self.path):
            self.send_response(308)
            self.send_header("Location", location)
            self.end_headers()
            return
        self.server.got.append((self.command, json.loads(body) if body else None))
        self.server.refusing -= 1
        self.send_response(503 if self.server.refusing >= 0 else 200)
        self.end_headers()

    do_GET = do_POST  # noqa: N815 - called by http.server

    def log_message(self, *_: object) -> None:
        """Say nothing."""
