"""Resolve tags at container registries, and download images (OCI distribution API).

The default registry, the mirrors and the registries without TLS are taken from the guest's own
Docker configuration.
"""

import hashlib
import json
import os
import re
import tarfile
from base64 import b64decode
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import BinaryIO, NamedTuple
from urllib.parse import urlencode, urlsplit

import requests
from pydantic import BaseModel, Field, ValidationError

from blackstart.errors import DriverError, NotOffered, Rejected, Unproven
from blackstart.predict.upgrades.downloads import (
    LOGIN_WANTED,
    NOT_FOUND,
    CorruptDownloadError,
    HttpError,
    basic_login,
    read_small_body,
    remedy_for_connection,
    request,
    save_verified_body,
    server_of,
    unnamed_temporary_file,
    with_retries,
)
from blackstart.predict.upgrades.model import ContainerImage, Digest, Size
from blackstart.runtime.redaction import register_secret

MANIFESTS = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
INDEXES = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
)
_ACCEPT = {"Accept": ", ".join((*INDEXES, *MANIFESTS))}
_REFERENCE = re.compile(
    r"(?:(?P<host>localhost(?::\d+)?|[\w.-]+:\d+|[\w-]+(?:\.[\w-]+)+|\[[0-9a-fA-F:]+\](?::\d+)?)/)?"
    r"(?P<path>[a-z0-9][a-z0-9._-]*(?:/[a-z0-9][a-z0-9._-]*)*)"
    r"(?::(?P<tag>\w[\w.-]{0,127}))?",
    re.ASCII,
)
_PARAMETER = re.compile(r'(\w+)=(?:"([^"]*)"|([^\s,]+))')
_DEFAULT_VARIANTS = {"amd64": "v1", "arm64": "v8", "arm": "v7"}


# --- Image references, and where Docker looks for them.


class OciImageReference(NamedTuple):
    """An image reference, ``[HOST/]PATH[:TAG]``; ``host`` is empty if the reference has none."""

    host: str
    path: str
    tag: str

    @classmethod
    def parse(cls, text: str) -> OciImageReference:
        """Parse an image reference. Raises ``ValueError`` if it is invalid or has a digest."""
        match = _REFERENCE.fullmatch(text)
        if match is None:
            raise ValueError(f"{text!r} is not a valid image reference")
        return cls(match["host"] or "", match["path"], match["tag"] or "latest")


@dataclass(frozen=True, slots=True)
class DockerRegistrySettings:
    """The registry settings of a Docker engine, from ``docker info``.

    ``default_name`` is the default registry as written in references, and ``default_host`` its
    server. Registries in ``insecure`` (hosts) and ``insecure_networks`` may use plain http.
    """

    default_name: str
    default_host: str
    mirrors: tuple[str, ...] = ()
    insecure: Collection[str] = ()
    insecure_networks: Collection[str] = ()

    def fully_qualified(self, reference: OciImageReference) -> OciImageReference:
        """Qualify a reference with the default registry, and ``library/`` for official images."""
        host, path, tag = reference
        if host not in ("", self.default_name, self.default_host):
            return reference
        return OciImageReference(self.default_name, path if "/" in path else f"library/{path}", tag)

    def urls(self, reference: OciImageReference) -> list[str]:
        """Return the repository's URL at each server that the engine would try, in order."""
        host, path, _ = self.fully_qualified(reference)
        servers = []
        if host == self.default_name:
            servers, host = [it.rstrip("/") for it in self.mirrors], self.default_host
        servers += [f"https://{host}", *([f"http://{host}"] if self._is_insecure(host) else [])]
        return [f"{server}/v2/{path}" for server in servers]

    def _is_insecure(self, host: str) -> bool:
        if host in self.insecure:
            return True
        try:
            name = urlsplit(f"//{host}").hostname or ""
            address = ip_address("127.0.0.1" if name == "localhost" else name)
            return any(address in ip_network(it, strict=False) for it in self.insecure_networks)
        except ValueError:
            return False


# --- The registry client.


class _OciPlatform(BaseModel):
    os: str = ""
    architecture: str = ""
    variant: str = ""


class _OciDescriptor(BaseModel):
    digest: Digest
    size: Size
    platform: _OciPlatform = _OciPlatform()


class _OciManifestOrIndex(BaseModel):
    """A registry document: an image index, which has ``manifests``, or one image's manifest."""

    media_type: str = Field(default="", alias="mediaType")
    manifests: list[_OciDescriptor] | None = None
    config: _OciDescriptor | None = None
    layers: list[_OciDescriptor] = []


class OciImageManifest(NamedTuple):
    """The manifest of one image, exactly as the registry sent it, with the blobs that it lists."""

    digest: str
    media_type: str
    body: bytes
    config: _OciDescriptor
    layers: list[_OciDescriptor]

    @property
    def blob_sizes(self) -> dict[str, int]:
        """Return the size of each distinct blob by digest; an image may repeat a layer."""
        return {it.digest: it.size for it in (self.config, *self.layers)}


def _digest_of(body: bytes, algorithm: str = "sha256") -> str:
    return f"{algorithm}:{hashlib.new(algorithm, body).hexdigest()}"


def _select_for_platform(entries: list[_OciDescriptor], platform: str) -> _OciDescriptor:
    """Select the entry for ``OS/ARCHITECTURE[/VARIANT]``, or else the nearest older variant."""
    system, architecture, variant, *_ = [*platform.split("/"), "", ""]
    default = _DEFAULT_VARIANTS.get(architecture, "")
    fitting = [
        it
        for it in entries
        if (it.platform.os, it.platform.architecture) == (system, architecture)
        and (it.platform.variant or default) <= (variant or default)
    ]
    if not fitting:
        raise NotOffered(f"the registry has no image for {platform}")
    return max(fitting, key=lambda it: it.platform.variant or default)


class OciRegistryClient:
    """A client for one registry repository (``https://HOST/v2/PATH``); raises ``DriverError``."""

    def __init__(self, url: str) -> None:
        self.url = url
        self._login: dict[str, str] = {}

    def fetch_manifest_if_new(
        self, known: Collection[str], tag: str, platform: str
    ) -> OciImageManifest | None:
        """Return the manifest of a tag, or ``None`` if one of its digests is already ``known``."""
        # HEAD requests do not count towards a registry's pull limit.
        if (
            known
            and self._request_with_login(f"manifests/{tag}", _digest_header, method="HEAD") in known
        ):
            return None
        body, parsed = self._fetch_document(tag)
        digests = {_digest_of(body)}
        if parsed.manifests is None:
            manifest = self._build_manifest(_digest_of(body), body, parsed)
        else:
            manifest = self.fetch_manifest(_select_for_platform(parsed.manifests, platform).digest)
        digests |= {manifest.digest, manifest.config.digest}
        return manifest if digests.isdisjoint(known) else None

    def fetch_manifest(self, digest: str) -> OciImageManifest:
        """Download and verify the manifest with this digest."""
        return self._build_manifest(digest, *self._fetch_document(digest))

    def save_blob(self, digest: str, size: int, file: BinaryIO) -> None:
        """Download and verify a blob, appending it to a file."""
        self._request_with_login(
            f"blobs/{digest}", partial(save_verified_body, file=file, size=size, digest=digest)
        )

    def _build_manifest(
        self, digest: str, body: bytes, parsed: _OciManifestOrIndex
    ) -> OciImageManifest:
        if parsed.config is None or parsed.media_type not in MANIFESTS:
            raise NotOffered(
                f"the image on {server_of(self.url)} is neither OCI nor Docker schema 2"
            )
        return OciImageManifest(digest, parsed.media_type, body, parsed.config, parsed.layers)

    def _fetch_document(self, name: str) -> tuple[bytes, _OciManifestOrIndex]:
        """Download and verify a manifest or index, by tag or digest."""
        body, headers = self._request_with_login(
            f"manifests/{name}", lambda it: (read_small_body(it), it.headers)
        )
        expected = name if ":" in name else headers.get("Docker-Content-Digest", "")
        try:
            parsed = _OciManifestOrIndex.model_validate_json(body)
        except ValidationError:
            raise Rejected(f"{server_of(self.url)} sent an invalid manifest") from None
        algorithm = "sha512" if expected.startswith("sha512:") else "sha256"
        if expected and _digest_of(body, algorithm) != expected:
            raise CorruptDownloadError(
                f"{server_of(self.url)} sent a manifest with the wrong digest"
            )
        parsed.media_type = parsed.media_type or headers.get("Content-Type", "").partition(";")[0]
        return body, parsed

    def _request_with_login[T](
        self, path: str, read: Callable[[requests.Response], T], method: str = "GET"
    ) -> T:
        """Send a request, logging in if the registry demands it, also when a token expires."""

        def attempt() -> T:
            with request(f"{self.url}/{path}", _ACCEPT | self._login, method=method) as response:
                return read(response)

        try:
            return with_retries(attempt)
        except HttpError as error:
            # A server reached by a redirect must not decide who receives the password.
            if error.status != 401 or server_of(error.url) != server_of(self.url):
                raise
            self._login = self._answer_challenge(error)
        return with_retries(attempt)

    def _answer_challenge(self, refusal: HttpError) -> dict[str, str]:
        secure = self.url.startswith("https:")
        login = _docker_login_header(urlsplit(self.url).netloc) if secure else {}
        scheme, _, rest = refusal.challenge.partition(" ")
        given = {key.lower(): quoted or bare for key, quoted, bare in _PARAMETER.findall(rest)}
        realm = given.get("realm", "")
        if scheme.lower() == "basic" and login:
            return login
        if scheme.lower() != "bearer" or not realm:
            raise refusal
        if secure and not realm.startswith("https:"):
            raise Rejected(f"{server_of(self.url)} names a token server without TLS")
        query = {"scope": given.get("scope") or f"repository:{self.url.partition('/v2/')[2]}:pull"}
        query |= {"service": given["service"]} if "service" in given else {}

        def fetch_token() -> bytes:
            url = f"{realm}{'&' if '?' in realm else '?'}{urlencode(query)}"
            with request(url, login) as response:
                return read_small_body(response)

        try:
            answer = _RegistryAuthToken.model_validate_json(with_retries(fetch_token))
        except ValidationError:
            raise Rejected(f"{server_of(realm)} sent no valid token") from None
        token = answer.token or answer.access_token
        register_secret(token)
        return {"Authorization": f"Bearer {token}"}


class _RegistryAuthToken(BaseModel):
    token: str = Field(default="", pattern=r"^[!-~]*$")
    access_token: str = Field(default="", pattern=r"^[!-~]*$")


def _digest_header(response: requests.Response) -> str | None:
    return response.headers.get("Docker-Content-Digest")


def _docker_login_header(host: str) -> dict[str, str]:
    """Return the authorization header from this computer's ``docker login``, if it is on file."""
    directory = Path(os.environ.get("DOCKER_CONFIG") or "~/.docker").expanduser()
    try:
        for name, entry in json.loads((directory / "config.json").read_bytes())["auths"].items():
            if name.rpartition("://")[2].partition("/")[0] == host and entry.get("auth"):
                user, _, password = b64decode(entry["auth"]).decode().partition(":")
                return {"Authorization": basic_login(user, password)}
    except OSError, ValueError, LookupError, TypeError, AttributeError:
        pass
    return {}


def remedy_for(error: DriverError) -> str:
    """Suggest a fix for an error from a registry."""
    status = error.status if isinstance(error, HttpError) else None
    local = "set `pull_policy: never` if the image is built on the guest"
    if status in LOGIN_WANTED:
        return (
            "for a private image, run `docker login` on this computer (credential helpers are not "
            f"supported, and a login is sent only over https); {local}"
        )
    if status in NOT_FOUND or isinstance(error, NotOffered):
        return f"correct the image in the Compose file, or {local}"
    if status == 429:
        return (
            "the registry's pull limit is reached: try again later, or run `docker login` "
            "on this computer"
        )
    if isinstance(error, CorruptDownloadError):
        return "the registry or a proxy sent corrupt data: try again later"
    return remedy_for_connection(error)


# --- The archive for `docker load`.


def fetch_image(image: ContainerImage) -> BinaryIO:
    """Download an image into a temporary archive for ``docker load``; the caller must close it.

    The archive is an OCI image layout, which containerd's image store reads, plus the
    ``manifest.json`` that the classic store reads. Raises ``Unproven``.
    """
    repository = OciRegistryClient(image.url)
    try:
        with unnamed_temporary_file(image.reference, image.size) as file:
            manifest = repository.fetch_manifest(image.manifest)
            for name, body in _oci_layout_files(image, manifest).items():
                _write_tar_member(file, name, len(body), partial(file.write, body))
            for digest, size in manifest.blob_sizes.items():
                _write_tar_member(
                    file,
                    _blob_path(digest),
                    size,
                    partial(repository.save_blob, digest, size, file),
                )
            file.write(bytes(2 * tarfile.BLOCKSIZE))
            return file
    except DriverError as error:
        raise Unproven(
            f"{image.reference} cannot be fetched: {error}; {remedy_for(error)}"
        ) from None


def _oci_layout_files(image: ContainerImage, manifest: OciImageManifest) -> Mapping[str, bytes]:
    entry = {
        "mediaType": manifest.media_type,
        "digest": manifest.digest,
        "size": len(manifest.body),
        "annotations": {
            "io.containerd.image.name": image.name,
            "org.opencontainers.image.ref.name": image.name.rpartition(":")[2],
        },
    }
    classic = {
        "Config": _blob_path(manifest.config.digest),
        "RepoTags": [image.name],
        "Layers": [_blob_path(it.digest) for it in manifest.layers],
    }
    documents = {
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
        "index.json": {"schemaVersion": 2, "mediaType": INDEXES[0], "manifests": [entry]},
        "manifest.json": [classic],
    }
    files = {name: json.dumps(it).encode() for name, it in documents.items()}
    return files | {_blob_path(manifest.digest): manifest.body}


def _blob_path(digest: str) -> str:
    return f"blobs/{digest.replace(':', '/')}"


def _write_tar_member(file: BinaryIO, name: str, size: int, write: Callable[[], object]) -> None:
    """Write one tar member. ``TarFile`` is not used, because it cannot retry a broken download."""
    member = tarfile.TarInfo(name)
    member.size = size
    file.write(member.tobuf(tarfile.PAX_FORMAT))
    write()
    file.write(bytes(-size % tarfile.BLOCKSIZE))
