"""Packages and images, fetched from servers on loopback that behave well or badly."""

import json
import os
import tarfile
from base64 import b64encode
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.errors import DriverError, Unproven
from blackstart.predict.upgrades import downloads
from blackstart.predict.upgrades.downloads import fetch_package
from blackstart.predict.upgrades.model import ContainerImage, DebianPackage
from blackstart.predict.upgrades.registry import (
    DockerRegistrySettings,
    OciImageReference,
    OciRegistryClient,
    fetch_image,
)
from tests.support.servers.repositories import (
    DOCKER,
    OCI,
    Registry,
    Web,
    digest,
    isolate,
    trusted_certificate,
    web,
)
from tests.support.servers.tls_server import Asked, Authority, Reply

BODY = b"a package " * 10_000
LOGIN = "Basic " + b64encode(b"me:hunter22").decode()
AMD64 = "linux/amd64"


@pytest.fixture(autouse=True)
def _isolated(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    isolate(monkeypatch, tmp_path)


@pytest.fixture
def server() -> Iterator[Web]:
    with web() as it:
        yield it


@pytest.fixture
def secure(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[tuple[Web, Web]]:
    certificate = trusted_certificate(monkeypatch, tmp_path)
    with web(certificate) as one, web(certificate) as other:
        yield one, other


def fetched(*servers: str, **changes: object) -> bytes:
    package = DebianPackage(
        name="vim",
        version="2",
        architecture="all",
        file="vim_2_all.deb",
        size=len(BODY),
        digest=digest(BODY),
        urls=tuple(f"{it}/s3cret/vim.deb" for it in servers),
    )
    with fetch_package(package.model_copy(update=changes)) as file:
        assert os.fstat(file.fileno()).st_nlink == 0, "nothing is left after SIGKILL"
        return file.read()


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("reply", "message", "requests"),
    [
        (Reply(404), "lists are out of date: run `apt-get update`", 1),
        (Reply(401), "put the login into ~/.netrc", 1),
        (Reply(503), "HTTP 503", 3),
        (Reply(drop=True), "check that this computer can reach", 3),
        (Reply(body=BODY.upper()), "wrong sha256 digest", 1),
        (Reply(body=BODY[:-1]), "wrong sha256 digest", 1),
        (Reply(body=BODY, endless=True), "more than the expected", 1),
        (Reply(302, location="/s3cret/again"), "redirects more than 5 times", 6),
        (Reply(302, location="file:///etc/passwd"), "only http and https", 1),
        (Reply(302, location="http://[/"), "invalid URL", 1),
    ],
)
def test_failed_package_download_is_unproven_and_hides_the_password(
    server: Web, reply: Reply, message: str, requests: int
) -> None:
    server.otherwise = reply
    with pytest.raises(Unproven, match=message) as raised:
        fetched(server.url)
    assert len(server.asked) == requests
    assert "s3cret" not in str(raised.value)


def test_download_is_retried_and_succeeds_when_the_first_response_is_truncated(server: Web) -> None:
    cut = Reply(body=BODY[:999], headers={"Content-Length": str(len(BODY))})
    replies = [Reply(body=BODY), cut]
    server.otherwise = lambda _: replies.pop()
    assert fetched(server.url) == BODY


def test_download_raises_unproven_when_it_is_slower_than_the_minimum_rate(
    server: Web, monkeypatch: pytest.MonkeyPatch
) -> None:
    server.otherwise = Reply(body=BODY)
    monkeypatch.setattr(downloads, "SLOWEST_BYTES_PER_S", -1)
    with pytest.raises(Unproven, match="the download timed out"):
        fetched(server.url)


def test_corrupt_download_is_retried_from_the_next_mirror(server: Web) -> None:
    server.otherwise = Reply(body=BODY.upper())
    server.answers["GET /good/s3cret/vim.deb"] = Reply(body=BODY)
    assert fetched(server.url, f"{server.url}/good") == BODY


def test_download_tries_the_guest_proxy_before_a_direct_connection(server: Web) -> None:
    server.otherwise = Reply(body=BODY)
    with web() as proxy:
        assert fetched(server.url, proxy=proxy.url) == BODY
        proxy.otherwise = Reply(body=BODY)
        assert fetched(server.url, proxy=proxy.url) == BODY
    assert proxy.lines() == [f"GET {server.url}/s3cret/vim.deb"] * 2
    assert len(server.asked) == 1


def test_download_fails_early_without_enough_disk_space(server: Web) -> None:
    with pytest.raises(Unproven, match="set TMPDIR"):
        fetched(server.url, size=1 << 62)
    assert not server.asked


@pytest.mark.usefixtures("secure")
def test_download_rejects_an_untrusted_certificate(tmp_path: Path) -> None:
    with web(Authority.make(tmp_path, "other").issue(tmp_path, "127.0.0.1")) as stranger:
        with pytest.raises(Unproven, match=r"certificate verify failed.*SSL_CERT_FILE"):
            fetched(stranger.url)
        assert not stranger.asked


def test_download_rejects_a_redirect_from_https_to_http(
    secure: tuple[Web, Web], server: Web
) -> None:
    secure[0].otherwise = Reply(302, location=server.url)
    with pytest.raises(Unproven, match="without TLS"):
        fetched(secure[0].url)
    assert not server.asked


def test_netrc_credentials_are_sent_only_to_their_own_https_server(
    secure: tuple[Web, Web], server: Web, tmp_path: Path
) -> None:
    repository, storage = secure
    (tmp_path / "netrc").write_text("machine 127.0.0.1 login me password hunter22\n")
    moved = Reply(302, location=storage.url)
    repository.otherwise = lambda it: moved if LOGIN in it.headers.values() else Reply(401)
    storage.otherwise, server.otherwise = Reply(body=BODY), Reply(401)
    assert fetched(server.url, repository.url) == BODY
    assert not any("Authorization" in it.headers for it in (*server.asked, *storage.asked))


# --- Registries.


def newest(server: Web, platform: str = AMD64) -> ContainerImage:
    url = f"{server.url}/v2/app"
    manifest = OciRegistryClient(url).fetch_manifest_if_new((), "2", platform)
    assert manifest is not None
    return ContainerImage(
        project="shop",
        services=("web",),
        reference="registry.test/app:2",
        name="registry.test/app:2",
        url=url,
        manifest=manifest.digest,
        config=manifest.config.digest,
        size=sum(manifest.blob_sizes.values()),
    )


def members(image: ContainerImage) -> dict[str, bytes]:
    with fetch_image(image) as file, tarfile.open(fileobj=file) as archive:
        assert len(archive.getnames()) == len(set(archive.getnames()))
        return {it.name: archive.extractfile(it).read() for it in archive}


@pytest.mark.parametrize("types", [OCI, DOCKER], ids=["oci", "docker"])
def test_image_archive_is_valid_in_both_docker_and_oci_formats(
    server: Web, types: dict[str, str]
) -> None:
    digests = Registry(server, types).index("app", "2", "unknown/unknown", "linux/arm64", AMD64)
    files = members(image := newest(server))
    blobs = {name: body for name, body in files.items() if name.startswith("blobs/")}
    assert all(name == f"blobs/{digest(body).replace(':', '/')}" for name, body in blobs.items())
    (classic,) = json.loads(files["manifest.json"])
    assert classic["RepoTags"] == ["registry.test/app:2"]
    assert digest(blobs[classic["Config"]]) == image.config
    assert [it in blobs for it in classic["Layers"]] == [True, True]
    (entry,) = json.loads(files["index.json"])["manifests"]
    assert (entry["digest"], entry["mediaType"]) == (digests[AMD64], types["manifest"])
    assert entry["annotations"]["io.containerd.image.name"] == "registry.test/app:2"
    assert "oci-layout" in files


@pytest.mark.parametrize(
    ("wanted", "chosen"),
    [
        (AMD64, AMD64),
        ("linux/arm64", "linux/arm64/v8"),
        ("linux/arm/v7", "linux/arm/v7"),
        ("linux/arm/v6", "linux/arm/v5"),
    ],
)
def test_image_manifest_for_the_requested_cpu_architecture_is_chosen_from_the_index(
    server: Web, wanted: str, chosen: str
) -> None:
    offered = ("linux/amd64/v3", AMD64, "linux/arm64/v8", "linux/arm/v5", "linux/arm/v7")
    digests = Registry(server).index("app", "2", *offered)
    assert newest(server, wanted).manifest == digests[chosen]


def test_image_without_the_wanted_platform_raises_driver_error(server: Web) -> None:
    Registry(server).index("app", "2", "linux/arm64")
    with pytest.raises(DriverError, match="no image for linux/amd64"):
        newest(server)


def test_image_counts_as_up_to_date_if_its_index_manifest_or_config_digest_is_local(
    server: Web,
) -> None:
    registry = Registry(server)
    digests = registry.index("app", "2", AMD64)
    for known in (*digests.values(), registry.config_of("app", digests[AMD64])):
        assert (
            OciRegistryClient(f"{server.url}/v2/app").fetch_manifest_if_new({known}, "2", AMD64)
            is None
        )


@pytest.mark.parametrize("part", ["manifests/sha256", "blobs/sha256"])
def test_container_image_download_raises_unproven_when_a_manifest_or_blob_digest_is_wrong(
    server: Web, part: str
) -> None:
    Registry(server).image("app", "new", "2")
    image = newest(server)
    for line, reply in server.answers.items():
        if part in line:
            body = reply.body.replace(b"amd64", b"arm64").replace(b'Version": 2', b'Version": 3')
            server.answers[line] = replace(reply, body=body, headers={})
    with pytest.raises(Unproven, match=r"wrong (sha256 )?digest"):
        members(image)


@pytest.mark.parametrize(
    "body", [b"<html>", b'{"schemaVersion": 1}', b'{"config": {"digest": "../x", "size": 1}}']
)
def test_invalid_image_manifest_raises_driver_error(server: Web, body: bytes) -> None:
    server.otherwise = Reply(body=body)
    with pytest.raises(DriverError, match=r"invalid manifest|neither OCI"):
        newest(server)


def require_tokens(server: Web, storage: Web, login: str | None) -> None:
    """Each token is good for one request, and blobs are at another server."""
    Registry(storage).image("app", "new", "2")
    challenge = {"WWW-Authenticate": f'Bearer realm="{server.url}/token",service="registry"'}
    tokens: set[str] = set()

    def issue(asked: Asked) -> Reply:
        assert asked.path.endswith("?scope=repository%3Aapp%3Apull&service=registry")
        if asked.headers.get("Authorization") != login:
            return Reply(401)
        token = f"token-{len(server.asked)}"
        tokens.add(f"Bearer {token}")
        return Reply(body=json.dumps({"token": token}).encode())

    def answer(asked: Asked) -> Reply:
        if asked.headers.get("Authorization") not in tokens:
            return Reply(401, headers=challenge)
        tokens.clear()
        moved = Reply(307, location=storage.url + asked.path)
        return moved if "/blobs/" in asked.path else storage.answers[f"GET {asked.path}"]

    server.answers["GET /token"], server.otherwise = issue, answer


@pytest.mark.extended
def test_registry_token_is_renewed_and_not_sent_to_blob_storage(secure: tuple[Web, Web]) -> None:
    require_tokens(*secure, login=None)
    assert members(newest(secure[0]))
    assert ["Authorization" in it.headers for it in secure[1].asked] == [False, False]


def docker_login(directory: Path, server: Web) -> None:
    auths = {f"{server.url}/v1/": {"auth": LOGIN.split()[1]}}
    (directory / "config.json").write_text(json.dumps({"auths": auths}))


@pytest.mark.extended
def test_private_image_download_is_unproven_without_a_docker_login_for_its_registry(
    secure: tuple[Web, Web], tmp_path: Path
) -> None:
    require_tokens(*secure, login=LOGIN)
    docker_login(tmp_path, secure[0])
    image = newest(secure[0])
    assert members(image)
    docker_login(tmp_path, secure[1])
    with pytest.raises(Unproven, match="run `docker login` on this computer"):
        members(image)


def test_registry_password_is_not_sent_over_http_or_to_a_redirect(
    secure: tuple[Web, Web], server: Web, tmp_path: Path
) -> None:
    registry, storage = secure
    registry.otherwise = Reply(307, location=storage.url)
    for first, last in ((server, server), (registry, storage)):
        docker_login(tmp_path, first)
        last.otherwise = Reply(401, headers={"WWW-Authenticate": f'Bearer realm="{last.url}/t"'})
        with pytest.raises(DriverError, match="HTTP 401"):
            newest(first)
        assert not any("Authorization" in it.headers for it in last.asked)


@pytest.mark.parametrize(
    ("reference", "urls"),
    [
        ("redis", "https://mirror.test/v2/library/redis https://index.hub.test/v2/library/redis"),
        ("hub.test/me/app:1", "https://mirror.test/v2/me/app https://index.hub.test/v2/me/app"),
        ("other.test/a/b/c:1", "https://other.test/v2/a/b/c"),
        ("nas:5000/app", "https://nas:5000/v2/app http://nas:5000/v2/app"),
        ("nas:5001/app", "https://nas:5001/v2/app"),
        ("localhost/app", "https://localhost/v2/app http://localhost/v2/app"),
        ("192.0.2.1:5000/app", "https://192.0.2.1:5000/v2/app"),
    ],
)
def test_registry_urls_follow_the_docker_mirror_configuration(reference: str, urls: str) -> None:
    mirrors = ("https://mirror.test/",)
    engine = DockerRegistrySettings(
        "hub.test", "index.hub.test", mirrors, ["nas:5000"], ["127.0.0.0/8"]
    )
    assert engine.urls(OciImageReference.parse(reference)) == urls.split()
