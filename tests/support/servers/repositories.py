"""A package repository and a container registry on loopback."""

import gzip
import hashlib
import io
import json
import os
import ssl
import tarfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from blackstart.predict.upgrades import downloads
from tests.support.servers.tls_server import Asked, Authority, Reply, Server

OCI = {
    "index": "application/vnd.oci.image.index.v1+json",
    "manifest": "application/vnd.oci.image.manifest.v1+json",
    "config": "application/vnd.oci.image.config.v1+json",
    "layer": "application/vnd.oci.image.layer.v1.tar+gzip",
}
DOCKER = {
    "index": "application/vnd.docker.distribution.manifest.list.v2+json",
    "manifest": "application/vnd.docker.distribution.manifest.v2+json",
    "config": "application/vnd.docker.container.image.v1+json",
    "layer": "application/vnd.docker.image.rootfs.diff.tar.gzip",
}


def digest(body: bytes) -> str:
    return f"sha256:{hashlib.sha256(body).hexdigest()}"


def isolate(monkeypatch: pytest.MonkeyPatch, home: Path) -> None:
    """Without this computer's proxies and logins, and without pauses."""
    for name in [it for it in os.environ if it.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("NETRC", str(home / "netrc"))
    monkeypatch.setenv("DOCKER_CONFIG", str(home))
    monkeypatch.setattr(downloads, "PAUSE_S", 0)


def trusted_certificate(monkeypatch: pytest.MonkeyPatch, directory: Path) -> Path:
    """One for loopback, of a CA that this process trusts."""
    authority = Authority.make(directory)
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.ca))
    return authority.issue(directory, "127.0.0.1")


@dataclass
class Web(Server):
    """``url`` is that of the server."""

    url: str = ""


@contextmanager
def web(certificate: Path | None = None) -> Iterator[Web]:
    """A server, with TLS if it has a certificate; what is not prepared is not found."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            reply = script.reply(Asked("GET", self.path, dict(self.headers), b""))
            if reply.drop:
                return
            self.send_response(reply.status)
            headers = {} if reply.endless else {"Content-Length": str(len(reply.body))}
            headers |= {"Location": reply.location} if reply.location else {}
            for name, value in {**headers, **reply.headers}.items():
                self.send_header(name, value)
            self.end_headers()
            while self.command == "GET" and self.wfile.write(reply.body) and reply.endless:
                pass

        do_HEAD = do_GET  # noqa: N815 - http.server's names

        def log_message(self, *_: object) -> None:
            """Requests are recorded instead."""

    class Quiet(ThreadingHTTPServer):
        def handle_error(self, *_: object) -> None:
            """Clients hang up on purpose."""

    server = Quiet(("127.0.0.1", 0), Handler)
    if certificate is not None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        server.socket = context.wrap_socket(server.socket, server_side=True)
    port = server.server_address[1]
    url = f"http{'s' if certificate else ''}://127.0.0.1:{port}"
    script = Web(port, otherwise=Reply(404), url=url)
    thread = threading.Thread(target=server.serve_forever, args=(0.01,))
    thread.start()
    try:
        yield script
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


@dataclass
class Registry:
    """Publishes images on a server."""

    server: Web
    types: dict[str, str] = field(default_factory=OCI.copy)

    def image(self, path: str, content: str, tag: str = "") -> dict[str, object]:
        """An image with one file, in two equal layers; returns its descriptor."""
        layer = io.BytesIO()
        with tarfile.open(fileobj=layer, mode="w") as archive:
            archive.addfile(tarfile.TarInfo(content))
        rootfs = {"type": "layers", "diff_ids": [digest(layer.getvalue())] * 2}
        config = json.dumps({"os": "linux", "architecture": "amd64", "rootfs": rootfs}).encode()
        parts = {
            "config": self._put(path, "config", config),
            "layers": [self._put(path, "layer", gzip.compress(layer.getvalue(), mtime=0))] * 2,
        }
        return self._document(path, "manifest", parts, tag)

    def index(self, path: str, tag: str, *platforms: str) -> dict[str, str]:
        """An image for each platform; returns their digests, and that of the ``index``."""
        entries = {
            it: self.image(path, it)
            | {
                "platform": dict(
                    zip(("os", "architecture", "variant"), it.split("/"), strict=False)
                )
            }
            for it in platforms
        }
        index = self._document(path, "index", {"manifests": [*entries.values()]}, tag)
        return {name: str(it["digest"]) for name, it in (entries | {"index": index}).items()}

    def config_of(self, path: str, tag: str) -> str:
        """The id of a tagged image in the classic image store."""
        return json.loads(self.reply(f"/v2/{path}/manifests/{tag}").body)["config"]["digest"]

    def reply(self, path: str) -> Reply:
        reply = self.server.answers[f"GET {path}"]
        assert isinstance(reply, Reply)
        return reply

    def _document(self, path: str, kind: str, parts: dict, tag: str) -> dict[str, object]:
        body = json.dumps({"schemaVersion": 2, "mediaType": self.types[kind], **parts}).encode()
        return self._put(path, kind, body, tag)

    def _put(self, path: str, kind: str, body: bytes, tag: str = "") -> dict[str, object]:
        folder = "blobs" if kind in ("config", "layer") else "manifests"
        headers = {"Content-Type": self.types[kind], "Docker-Content-Digest": digest(body)}
        for name in {digest(body), tag} - {""}:
            reply = Reply(body=body, headers=headers)
            self.server.answers[f"GET /v2/{path}/{folder}/{name}"] = reply
        return {"mediaType": self.types[kind], "digest": digest(body), "size": len(body)}
