"""Debian packages and container images made at test time, and the servers that offer them."""

import gzip
import hashlib
import io
import json
import ssl
import tarfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from email.utils import formatdate
from functools import cached_property
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path, PurePosixPath
from socketserver import ThreadingTCPServer
from urllib.parse import unquote

from blackstart.practice.rack import pki
from blackstart.practice.rack.topology import PVE
from tests.support.rack.network_namespace import within

ADDRESS = PVE.controller
MADE_AT = 1764547200
MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
Files = Mapping[str, str | bytes]
"""Content by path, without the leading slash. Scripts and programs become executable."""


def _tar(files: Files, prefix: str = "./") -> bytes:
    buffer = io.BytesIO()
    directories = {str(it) for path in files for it in PurePosixPath(path).parents} - {"."}
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for path in sorted({*directories, *files}):
            entry = tarfile.TarInfo(prefix + path)
            entry.mtime, entry.mode = MADE_AT, 0o755
            if path in directories:
                entry.type = tarfile.DIRTYPE
                archive.addfile(entry)
                continue
            text = files[path]
            content = text.encode() if isinstance(text, str) else text
            entry.size = len(content)
            entry.mode = 0o755 if content.startswith((b"#!", b"\x7fELF")) else 0o644
            archive.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()


def _packed(content: bytes) -> bytes:
    return gzip.compress(content, compresslevel=1, mtime=0)


def _sha256(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


@dataclass(frozen=True)
class Deb:
    """A package (deb(5)). ``control`` has its maintainer scripts; all below etc/ is a conffile."""

    name: str
    version: str
    files: Files = field(default_factory=dict)
    control: Files = field(default_factory=dict)
    fields: Mapping[str, str] = field(default_factory=dict)

    @property
    def file(self) -> str:
        """Its path in a suite."""
        return f"pool/{self.name}_{self.version}_{self.fields.get('Architecture', 'all')}.deb"

    @property
    def paragraph(self) -> str:
        """What deb-control(5) says of it."""
        fields = {
            "Package": self.name,
            "Version": self.version,
            "Architecture": "all",
            "Maintainer": "blackstart <tests@example.org>",
            "Installed-Size": str(sum(map(len, self.files.values())) // 1024 + 1),
            **self.fields,
            "Description": "made for a test",
        }
        return "".join(f"{key}: {value}\n" for key, value in fields.items())

    @cached_property
    def content(self) -> bytes:
        """The file."""
        control = {"control": self.paragraph, **self.control}
        if kept := [path for path in self.files if path.startswith("etc/")]:
            control["conffiles"] = "".join(f"/{path}\n" for path in kept)
        members = {
            "debian-binary": b"2.0\n",
            "control.tar.gz": _packed(_tar(control)),
            "data.tar.gz": _packed(_tar(self.files)),
        }
        return b"!<arch>\n" + b"".join(
            f"{name:<16}{MADE_AT:<12}{0:<6}{0:<6}{100644:<8}{len(data):<10}`\n".encode()
            + data
            + b"\n" * (len(data) % 2)
            for name, data in members.items()
        )


@dataclass
class Repository:
    """An apt repository with a suite for each host, and a registry with the authority ``ca``.

    ``asked`` is called with the path of each request before it is answered.
    """

    ca: Path
    port: int = 0
    registry: str = ""
    asked: Callable[[str], None] = lambda _path: None
    served: dict[str, bytes] = field(default_factory=dict)

    def source(self, host: str) -> str:
        """The host's line of sources.list(5)."""
        return f"deb [trusted=yes] http://{ADDRESS}:{self.port}/{host} practice main"

    def offer(self, host: str, packages: Iterable[Deb]) -> None:
        """From now on the host's suite has these packages and no others."""
        paragraphs = []
        for it in packages:
            self.served[f"/{host}/{it.file}"] = it.content
            size, digest = len(it.content), _sha256(it.content)
            paragraphs.append(
                f"{it.paragraph}Filename: {it.file}\nSize: {size}\nSHA256: {digest}\n"
            )
        index, path = "\n".join(paragraphs).encode(), "main/binary-amd64/Packages"
        # The clock of a machine that was reset may be behind, and apt refuses the future.
        date = formatdate(time.time() - 3600, usegmt=True)
        release = (
            f"Origin: practice\nSuite: practice\nCodename: practice\nDate: {date}\n"
            f"Architectures: amd64\nComponents: main\n"
            f"SHA256:\n {_sha256(index)} {len(index)} {path}\n"
        )
        self.served[f"/{host}/dists/practice/{path}"] = index
        self.served[f"/{host}/dists/practice/Release"] = release.encode()

    def push(self, name: str, tag: str, layers: Iterable[Files], command: list[str]) -> None:
        """From now on the tag means this image."""
        plain = [_tar(it, prefix="") for it in layers]
        config = {
            "architecture": "amd64",
            "os": "linux",
            "config": {"Cmd": command},
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{_sha256(it)}" for it in plain]},
        }

        def blob(content: bytes, kind: str) -> dict[str, object]:
            digest = f"sha256:{_sha256(content)}"
            self.served[f"/v2/{name}/blobs/{digest}"] = content
            kind = f"application/vnd.docker.{kind}"
            return {"mediaType": kind, "size": len(content), "digest": digest}

        described = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": blob(json.dumps(config).encode(), "container.image.v1+json"),
            "layers": [blob(_packed(it), "image.rootfs.diff.tar.gzip") for it in plain],
        }
        manifest = json.dumps(described).encode()
        self.served["/v2/"] = b"{}"
        for reference in (tag, f"sha256:{_sha256(manifest)}"):
            self.served[f"/v2/{name}/manifests/{reference}"] = manifest


def _handler(repository: Repository) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle(self) -> None:
            with suppress(OSError):  # the client was killed
                super().handle()

        def do_HEAD(self) -> None:
            self._head()

        def do_GET(self) -> None:
            self.wfile.write(self._head())

        def _head(self) -> bytes:
            path = unquote(self.path)
            repository.asked(path)
            found = repository.served.get(path)
            self.send_response(HTTPStatus.NOT_FOUND if found is None else HTTPStatus.OK)
            content = found or b""
            self.send_header("Content-Length", str(len(content)))
            if "/manifests/" in path:
                self.send_header("Content-Type", MANIFEST)
                self.send_header("Docker-Content-Digest", f"sha256:{_sha256(content)}")
            self.end_headers()
            return content

        def log_message(self, *_said: object) -> None:
            """Nothing."""

    return Handler


@contextmanager
def serving(secrets: Path, network: Path) -> Iterator[Repository]:
    """Both servers, in this network namespace; ``secrets`` is a new directory."""
    registry = replace(PVE.machines[0], name="registry", address=ADDRESS)
    pki.generate_secrets(secrets, replace(PVE, site="registry", machines=(registry,), guests=()))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(secrets / "registry.crt", secrets / "registry.key")
    repository = Repository(secrets / "ca.crt")
    with within(network):
        plain, secure = (_Server((str(ADDRESS), 0), _handler(repository)) for _ in range(2))
    secure.socket = context.wrap_socket(
        secure.socket, server_side=True, do_handshake_on_connect=False
    )
    repository.port = plain.server_address[1]
    repository.registry = f"{ADDRESS}:{secure.server_address[1]}"
    with plain, secure:
        for server in (plain, secure):
            threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield repository
        finally:
            for server in (plain, secure):
                server.shutdown()


class _Server(ThreadingTCPServer):
    """Unlike ``HTTPServer`` it asks no name server for its own name."""

    daemon_threads = True
