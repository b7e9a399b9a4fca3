"""Switching a twin's sources to another release, with a real apt."""

import hashlib

import pytest

from blackstart.copies.twin.upgrade import release
from blackstart.copies.twin.upgrade.install import install, plan
from blackstart.errors import Unproven
from blackstart.predict.upgrades import downloads
from blackstart.predict.upgrades.collect_guest import AptSources
from tests.support.servers.repositories import web
from tests.support.servers.tls_server import Reply

pytestmark = pytest.mark.integration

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


def test_release_switch_rewrites_only_the_suite_names_in_apt_sources(system):
    files = {"etc/apt/sources.list": LIST, "etc/apt/sources.list.d/a.sources": SOURCES}
    for path, text in files.items():
        system.write(path, text.format("old"))
    system.session().run(release.SH("switch"), "old", "older")
    for path, text in files.items():
        assert (system.root / path).read_text() == text.format("older")


def test_release_upgrade_installs_new_packages_when_apt_in_the_twin_has_no_network_access(system):
    system.install(system.package("app", "1"))
    system.publish("new", system.package("app", "2"))
    with web() as closed:
        pass
    # apt's own http transport could not get past this proxy.
    system.write("etc/apt/apt.conf.d/proxy", f'Acquire::http::Proxy "{closed.url}";')
    release.switch_release(system.session(), "new", 600)
    install(system.session(), plan(system.session()), 600)
    assert system.versions == ["app=2"]


def test_release_upgrade_works_with_a_mirror_file_source_that_serves_lists_by_hash(system):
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


def test_release_switch_raises_unproven_when_an_apt_source_lacks_the_new_release(system):
    with pytest.raises(Unproven, match=r"fails for new: .*404 Not Found.*disable"):
        release.switch_release(system.session(), "new", 600)


def test_release_switch_raises_unproven_when_the_new_release_is_unsigned(system):
    system.write("etc/apt/sources.list", f"deb {system.server.url}/debian old main\n")
    system.publish("new", system.package("app", "2"))
    with pytest.raises(Unproven, match="is not signed"):
        release.switch_release(system.session(), "new", 600)


def test_release_switch_raises_unproven_when_a_package_list_has_a_hash_mismatch(system):
    index = system.publish("new", system.package("app", "2")) / "main/binary-amd64/Packages.xz"
    index.write_bytes(bytes(index.stat().st_size))
    with pytest.raises(Unproven, match="Hash Sum mismatch"):
        release.switch_release(system.session(), "new", 600)


def test_release_switch_raises_unproven_when_os_release_has_no_codename(system):
    system.write("etc/os-release", "ID=debian\n")
    with pytest.raises(Unproven, match="has no codename"):
        release.switch_release(system.session(), "new", 600)


def test_distro_upgrade_raises_unproven_when_apt_requests_too_many_package_lists(
    system, monkeypatch
):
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
def test_package_list_url_is_allowed_only_when_it_belongs_to_a_configured_apt_source(uri, allowed):
    lines = (
        "source http://example.org/debian/ new main/Packages /lists/a",
        "source mirror+file:/mirrors/ new main/Packages /lists/b",
        "mirror /mirrors http://mirror.example.org/debian",
    )
    assert AptSources("nas", "192.0.2.10", lines).index_url(uri) == (uri if allowed else None)


@pytest.mark.parametrize(
    ("reply", "message"), [(Reply(401), "nas's credentials"), (Reply(body=b"12"), "more than")]
)
def test_package_list_download_raises_unproven_on_http_401_or_an_oversized_response(
    system, monkeypatch, reply, message
):
    monkeypatch.setattr(downloads, "MAX_INDEX_BYTES", 1)
    system.server.otherwise = reply
    with pytest.raises(Unproven, match=message):
        downloads.fetch_index(f"{system.server.url}/InRelease", None, "nas")
