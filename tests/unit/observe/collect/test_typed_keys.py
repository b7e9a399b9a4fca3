"""Keys of web servers that a person has to unlock at each boot."""

from pathlib import Path

import pytest

from tests.support.hosts.boot_script import asked

LOCKED, OPEN = "-----BEGIN ENCRYPTED PRIVATE KEY-----\n", "-----BEGIN PRIVATE KEY-----\n"
APACHE = "SSLPassPhraseDialog exec:/usr/share/apache2/"


@pytest.fixture
def keys(tmp_path: Path) -> Path:
    """Two servers whose sites have a key with a passphrase, twice, and one without."""
    top = tmp_path / "etc"
    sites = {"nginx": "ssl_certificate_key", "apache2": "SSLCertificateKeyFile"}
    for server, word in sites.items():
        enabled = top / server / "sites-enabled"
        enabled.mkdir(parents=True)
        (top / server / "locked.key").write_text(LOCKED)
        (top / server / "open.key").write_text(OPEN)
        for site, name in (("one", "locked"), ("two", "open"), ("three", "locked"), ("four", "no")):
            (enabled / site).write_text(
                f"# {word} /no/comment\n  {word}  {top}/{server}/{name}.key;\n"
            )
    return top


def locked(top: Path) -> set[str]:
    found = asked("typed_keys", etc=top).password_prompts
    assert found.error is None
    return {f"{key.unit} {key.file}" for key in found.value or ()}


def test_a_key_with_a_passphrase_is_seen(keys: Path) -> None:
    assert locked(keys) == {
        "apache2.service /etc/apache2/locked.key",
        "nginx.service /etc/nginx/locked.key",
    }


def test_a_file_with_the_passphrase_unlocks_them(keys: Path) -> None:
    (keys / "nginx/nginx.conf").write_text("http {\n  ssl_password_file /etc/nginx/words;\n}\n")
    (keys / "apache2/mods-enabled").mkdir()
    (keys / "apache2/mods-enabled/ssl.conf").write_text(f"{APACHE}my-own\n")
    assert locked(keys) == set()


def test_a_program_that_asks_a_person_does_not(keys: Path) -> None:
    (keys / "apache2/mods-enabled").mkdir()
    (keys / "apache2/mods-enabled/ssl.conf").write_text(f"{APACHE}ask-for-passphrase\n")
    assert "apache2.service /etc/apache2/locked.key" in locked(keys)
