"""The image's cache: by content, all or nothing. mmdebstrap and mke2fs are made up."""

import os
from pathlib import Path

import pytest

from blackstart.practice.rack import image
from blackstart.practice.rack.errors import RackError
from tests.rack_support.unit.programs import program

# Without a mirror the last argument is the root directory.
BUILDS = """
for root; do :; done
mkdir -p "$root/boot"
echo kernel >"$root/boot/vmlinuz-6"
echo initramfs >"$root/boot/initrd.img-6"
echo "I: done..."
"""
FAILS = """
for root; do :; done
mkdir -p "$root/half"; echo "E: no network"; exit 1
"""


@pytest.fixture
def tools(programs: Path) -> Path:
    program(programs, "mkfs.ext4", 'while [ $# -gt 2 ]; do shift; done; echo "$SOURCE" >"$1"')
    program(programs, "mmdebstrap", BUILDS)
    program(programs, "apt-get", "exit 0")
    return programs


def test_rack_image_is_built_once_and_then_reused(tools: Path, tmp_path: Path) -> None:
    said: list[str] = []
    built = image.ensure(tmp_path / "cache", said.append)
    assert built.kernel.read_text() == "kernel\n"
    assert built.disk.exists()
    assert said[:2] == ["done", "making the file system"]
    assert os.access(built.qemu, os.X_OK)
    assert os.access(built.ipmi, os.X_OK)
    program(tools, "mmdebstrap", FAILS)
    again = image.ensure(tmp_path / "cache", said.append)
    assert again.build == built.build


def test_emulator_is_added_to_an_image_that_a_container_used(tools: Path, tmp_path: Path) -> None:
    built = image.ensure(tmp_path, lambda _: None, with_emulator=False)
    build = built.build
    assert not built.qemu.exists()
    assert image.ensure(tmp_path, lambda _: None).build == build
    assert os.access(built.qemu, os.X_OK)


def test_a_build_that_fails_leaves_no_image_and_names_its_log(tools: Path, tmp_path: Path) -> None:
    program(tools, "mmdebstrap", FAILS)
    with pytest.raises(RackError) as failed:
        image.ensure(tmp_path / "cache", lambda _: None)
    log = tmp_path / "cache/images/build.log"
    assert str(log) in str(failed.value)
    assert "no network" in log.read_text()
    assert not (tmp_path / "cache/images" / image.content_hash()).exists()
    program(tools, "mmdebstrap", BUILDS)
    assert image.ensure(tmp_path / "cache", lambda _: None).disk.exists()
    assert not list((tmp_path / "cache/images").glob("*.partial"))


def test_two_image_builds_with_the_same_content_get_different_ids(
    tools: Path, tmp_path: Path
) -> None:
    first = image.ensure(tmp_path / "one", lambda _: None)
    second = image.ensure(tmp_path / "two", lambda _: None)
    assert first.directory.name == second.directory.name
    assert first.build != second.build


def test_image_hash_changes_with_the_packages_and_the_recipe(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = image.content_hash()
    monkeypatch.setattr(image, "packages", lambda: ["another"])
    assert image.content_hash() != before
    monkeypatch.undo()
    assert image.content_hash() == before
    assert image.content_hash(["keepalived"]) != before
    monkeypatch.setattr(image, "SUITE", "forky")
    assert image.content_hash() != before


def test_package_list_parser_ignores_comments(tmp_path: Path) -> None:
    listing = tmp_path / "packages.txt"
    listing.write_text("# first\nzstd\n\nbind9  # names\nzstd\n")
    assert image.packages(listing) == ["bind9", "zstd"]


@pytest.mark.parametrize(
    ("targets", "mirror"),
    [
        ("Debian|Debian|http://mirror.example/debian/", ["http://mirror.example/debian"]),
        ("Debian|Debian-Security|http://mirror.example/security/", []),
        ("Ubuntu|Ubuntu|http://archive.example/ubuntu/", []),
        ("", []),
    ],
)
def test_rack_image_build_reuses_the_hosts_apt_mirror_only_if_it_is_a_main_debian_mirror(
    programs: Path, targets: str, mirror: list[str]
) -> None:
    program(programs, "apt-get", f"echo '{targets}'")
    assert image.mirror() == mirror
