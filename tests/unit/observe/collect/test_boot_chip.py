"""Keys that a volume's own header has for the machine's TPM."""

import base64
from pathlib import Path

import pytest

from tests.support.hosts.boot_script import asked

TOKEN = '{"tokens":{"0":{"type":"%s","keyslots":["1"]%s}}}'


def put_header(top: Path, uuid: str, tokens: str) -> None:
    """The beginning of a volume of LUKS2: 4 KiB in binary, then text and zeros."""
    disks = top / "dev/disk/by-uuid"
    disks.mkdir(parents=True, exist_ok=True)
    (top / "dev/null").touch()
    (disks / uuid).write_bytes(b"LUKS\xba\xbe" + bytes(4090) + tokens.encode() + bytes(60000))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("kind", "more", "chip"),
    [
        ("systemd-tpm2", "", True),
        ("systemd-tpm2", ',"tpm2-pin":false', True),
        ("systemd-tpm2", ',"tpm2-pin":true', False),
        ("systemd-recovery", "", False),
    ],
)
def test_tpm_key_is_detected_in_the_luks_header(
    tmp_path: Path, kind: str, more: str, chip: bool
) -> None:
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/crypttab").write_text("luks-1 UUID=1a none discard\nb UUID=2b /etc/key luks")
    put_header(tmp_path, "1a", TOKEN % (kind, more))
    places = {name: tmp_path / name for name in ("etc", "dev")}
    entries = asked("files", "crypt_keys", **places).crypttab.value or ()
    assert [entry.chip for entry in entries] == [chip, False]


def _bound(*pins: str) -> str:
    """Tokens of ``clevis luks bind``: each has its pin in the protected header of a JWE."""
    algorithms = {"tang": "ECDH-ES"}
    heads = (
        f'{{"alg":"{algorithms.get(pin, "dir")}","clevis":{{"pin":"{pin}","{pin}":{{}}}}}}'
        for pin in pins
    )
    text = (base64.urlsafe_b64encode(head.encode()).decode().rstrip("=") for head in heads)
    tokens = (
        f'"{n}":{{"type":"clevis","jwe":{{"protected":"{it}"}}}}' for n, it in enumerate(text)
    )
    return f'{{"keyslots":{{}},"tokens":{{{",".join(tokens)}}}}}'


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("pins", "bound"),
    [
        (("tang",), "tang"),
        (("tang", "tang"), "tang"),
        (("tpm2",), ""),
        # Either of them opens it.
        (("tang", "tpm2"), ""),
        (("sss",), "shares"),
        ((), "nothing"),
    ],
)
def test_clevis_binding_is_read_from_the_luks_header(
    tmp_path: Path, pins: tuple[str, ...], bound: str
) -> None:
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/crypttab").write_text("vault UUID=1a none luks\n")
    put_header(tmp_path, "1a", _bound(*pins))
    places = {name: tmp_path / name for name in ("etc", "dev")}
    (entry,) = asked("files", "crypt_keys", **places).crypttab.value or ()
    assert entry.bound == bound


def test_tpm_key_of_an_early_volume_is_ignored_under_initramfs_tools(tmp_path: Path) -> None:
    hooks = tmp_path / "usr/share/initramfs-tools/hooks"
    hooks.mkdir(parents=True)
    (hooks / "cryptroot").touch()
    (tmp_path / "etc").mkdir()
    lines = "root_crypt UUID=1a none luks,initramfs\ndata UUID=2b none luks\n"
    (tmp_path / "etc/crypttab").write_text(lines)
    for uuid in ("1a", "2b"):
        put_header(tmp_path, uuid, TOKEN % ("systemd-tpm2", ""))
    places = {name: tmp_path / name for name in ("etc", "usr", "dev")}
    entries = asked("files", "crypt_keys", **places).crypttab.value or ()
    assert [(entry.chip, entry.debian) for entry in entries] == [(False, True), (True, True)]
