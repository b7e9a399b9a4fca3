"""Switching a twin's sources to another release, with a real apt."""

import hashlib

import pytest

from blackstart.errors import Unproven
from blackstart.twin.upgrade import release
from blackstart.twin.upgrade.install import install, plan
from blackstart.upgrades import downloads
from blackstart.upgrades.collect_guest import AptSources
from tests.unit.drivers.tls_server import Reply
from tests.unit.upgrades.repositories import web

LIST = """\
deb [signed-by=/keys/old.gpg] http://example.org/old {0} main
deb-src http://example.org/ {0}-security main
deb http://example.org/ {0}/updates main
deb http://example.org/ oldstable main
# deb http://example.org/ old main
"""
SOURCES = """\
URIs: http://example.org/old
suites: {0} {0} {0}-updates
 {0}-backports
Signed-By: /keys/old.gpg
"""


def test_only_suites_are_rewritten(system):
    files = {"etc/apt/sources.list": LIST, "etc/apt/sources.list.d/a.sources": SOURCES}
    for path, text in files.items():
        system.write(path, text.format("old"))
    system.session().run(release.SH("switch"), "old", "older")
    for path, text in files.items():
        assert (system.root / path).read_text() == text.format("older")


def test_the_new_release_is_installed_without_a_request_by_apt(system):
    system.install(system.package("app", "1"))
    system.publish("new", system.package("app", "2"))
    with web() as closed:
        pass
    # apt's own http transport could not get past this proxy.
    system.write("etc/apt/apt.conf.d/proxy", f'Acquire::http::Proxy "{closed.url}";')
    release.switch_release(system.session(), "new", 600)
    install(system.session(), plan(system.session()), 600)
    assert system.versions == ["app=2"]


def test_lists_are_fetched_by_hash_from_a_mirror_as_in_debians_cloud_images(system):
    system.install(system.package("app", "1"))
    suite = system.publish("new", system.package("app", "2"))
    (suite / "Release").write_text(f"Acquire-By-Hash: yes\n{(suite / 'Release').read_text()}")
    index = suite / "main/binary-amd64/Packages.xz"
    (by_hash := index.parent / "by-hash/SHA256").mkdir(parents=True)
    index.rename(by_hash / hashlib.sha256(index.read_bytes()).hexdigest())
    system.write("mirrors", f"{system.server.url}/debian\n")
    source = f"URIs: mirror+file:{system.root}/mirrors\nSuites: old\nComponents: main\n"
    system.write("etc/apt/sources.list", "")
    system.write("etc/apt/sources.list.d/debian.sources", f"Types: deb\n{source}Trusted: yes\n")
    release.switch_release(system.session(), "new", 600)
    install(system.session(), plan(system.session()), 600)
    assert system.versions == ["app=2"]


def test_a_source_without_the_release_is_unproven(system):
    with pytest.raises(Unproven, match=r"fails for new: .*404 Not Found.*disable"):
        release.switch_release(system.session(), "new", 600)


def test_apt_refuses_an_unsigned_release(system):
    system.write("etc/apt/sources.list", f"deb {system.server.url}/debian old main\n")
    system.publish("new", system.package("app", "2"))
    with pytest.raises(Unproven, match="is not signed"):
        release.switch_release(system.session(), "new", 600)


def test_apt_refuses_a_list_with_another_digest(system):
    index = system.publish("new", system.package("app", "2")) / "main/binary-amd64/Packages.xz"
    index.write_bytes(bytes(index.stat().st_size))
    with pytest.raises(Unproven, match="Hash Sum mismatch"):
        release.switch_release(system.session(), "new", 600)


def test_a_system_without_a_codename_is_unproven(system):
    system.write("etc/os-release", "ID=debian\n")
    with pytest.raises(Unproven, match="has no codename"):
        release.switch_release(system.session(), "new", 600)


def test_the_number_of_requests_is_limited(system, monkeypatch):
    monkeypatch.setattr(release, "MOST_REQUESTS", 0)
    with pytest.raises(Unproven, match="more than 0 package lists"):
        release.switch_release(system.session(), "new", 600)
    assert system.requested == []
    (system.root / release.DIRECTORY.lstrip("/") / "method").unlink()  # ends the waiting apt


@pytest.mark.parametrize(
    ("uri", "allowed"),
    [
        ("http://example.org/debian/dists/new/InRelease", True),
        ("http://mirror.example.org/debian/dists/new/InRelease", True),
        ("http://example.org/debian-private/file", False),
        ("http://example.org/debian/%2e%2e/admin", False),
        ("http://example.org/debian/file?secret", False),
        ("http://example.net/debian/dists/new/InRelease", False),
    ],
)
def test_only_files_of_the_sources_are_fetched(uri, allowed):
    lines = (
        "source http://example.org/debian/ new main/Packages /lists/a",
        "source mirror+file:/mirrors/ new main/Packages /lists/b",
        "mirror /mirrors http://mirror.example.org/debian",
    )
    assert AptSources("nas", "192.0.2.10", lines).index_url(uri) == (uri if allowed else None)


@pytest.mark.parametrize(
    ("reply", "message"), [(Reply(401), "nas's credentials"), (Reply(body=b"12"), "more than")]
)
def test_a_list_that_cannot_be_fetched_is_unproven(system, monkeypatch, reply, message):
    monkeypatch.setattr(downloads, "MAX_INDEX_BYTES", 1)
    system.server.otherwise = reply
    with pytest.raises(Unproven, match=message):
        downloads.fetch_index(f"{system.server.url}/InRelease", None, "nas")
