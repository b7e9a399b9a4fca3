"""Files as people save them are read, or refused with the character and its line."""

from pathlib import Path

import pytest

from blackstart.cli.discover_merge import add_entries
from blackstart.drivers.ssh import known_hosts
from blackstart.errors import DocumentError, InventoryError, UsageError
from blackstart.loader.ansible import read_ansible
from blackstart.loader.document import read_yaml
from blackstart.loader.inventory import load, parse
from blackstart.practice.replay.rack_control import inventory_with_changes
from blackstart.practice.simulation.failure_modes import load_world_file
from blackstart.secrets import resolve

SITE = """\
site: lab
domain: lab.test
ssh: {user: root, known_hosts: file:/etc/known_hosts}
nodes:
  box:
    address: 192.0.2.9
    role: host
"""
NO_BREAK = "the character U+00A0 (no-break space)"


def saved(path: Path, text: str, encoding: str = "utf-8") -> Path:
    path.touch(0o600)
    path.write_text(text, encoding, newline="\r\n")
    return path


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le"])
def test_yaml_input_files_load_with_a_utf8_utf16_or_utf32_byte_order_mark(
    tmp_path: Path, encoding: str
) -> None:
    def marked(text: str) -> Path:
        return saved(tmp_path / "file", f"\ufeff{text}", encoding)

    site = parse(SITE, "site")
    assert load(marked(SITE)) == site
    assert load_world_file(marked("suspended: [10s, 20s]\n"), site).suspended == (10, 20)
    for hosts in ("[all]\nbox\n", "all:\n  hosts:\n    box:\n"):
        assert [host.name for host in read_ansible(marked(hosts))] == ["box"]
    secret = marked("correct-h\u00f6rse\n")
    assert resolve(f"file:{secret}", None).get_secret_value() == "correct-h\u00f6rse"
    assert known_hosts.read(marked("@revoked * ssh-ed25519 AAAA\n")).revoked == {"AAAA"}
    (tmp_path / "copy").mkdir()
    assert (
        load(inventory_with_changes(marked(SITE), {"site": "other"}, tmp_path / "copy")).site
        == "other"
    )
    add_entries(marked(SITE), {("nodes",): {"new": {"address": "192.0.2.10", "role": "host"}}})
    assert list(load(tmp_path / "file").nodes) == ["box", "new"]


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("site: ", "site:\u00a0", f"1: {NO_BREAK}"),
        ("domain: ", "domain:\u00a0", f"2: {NO_BREAK}"),
        ("domain:", "domain\u00a0:", f"2: {NO_BREAK}"),
        ("root, ", "root,\u00a0", f"3: {NO_BREAK}"),
        ("root,", "root\u00a0,", f"3: {NO_BREAK}"),
        ("nodes:", "nodes:\u00a0", f"4: {NO_BREAK}"),
        ("nodes:", "\u00a0\nnodes:", f"4: {NO_BREAK}"),
        ("  box", "\u00a0 box", f"5: {NO_BREAK}"),
        ("role: ", "role:\u202f", "7: the character U+202F"),
        ("root", "ro\u200bot", "3: there is an invisible character, U+200B (zero width space)"),
        ("root", "\u201croot\u201d", "3: U+201C is a typographic quotation mark"),
        (SITE, f"```yaml\n{SITE}```\n", "1: ``` is a Markdown code fence"),
        (SITE, f"Here it is:\n\n~~~\n{SITE}~~~\n", "3: ~~~ is a Markdown code fence"),
        (SITE, f"{SITE}```\n", "8: ``` is a Markdown code fence"),
        (
            "nodes:",
            'probing: {rate_hz: "10"}\nnodes:',
            "4: 'rate_hz' must be a number, but quotes",
        ),
        ("nodes:", "note: 10\u00a0km away\nnodes: ]", "5: invalid YAML"),
    ],
)
def test_invisible_character_in_the_inventory_is_reported_with_its_line_number(
    tmp_path: Path, old: str, new: str, problem: str
) -> None:
    with pytest.raises(InventoryError) as error:
        load(saved(tmp_path / "site", SITE.replace(old, new)))
    assert f"site:{problem}" in str(error.value)


def test_no_break_spaces_are_accepted_in_yaml_text_values_and_comments() -> None:
    text = 'a: M.\u00a0Roy a dit\u00a0! #\u00a0x\nb: "\u00a0"\nc: |\n  ```\n  \u00a0\n'
    assert read_yaml(text).data == {
        "a": "M.\u00a0Roy a dit\u00a0!",
        "b": "\u00a0",
        "c": "```\n\u00a0\n",
    }


def test_truncated_or_bomless_utf16_inventory_is_rejected_with_an_encoding_error(
    tmp_path: Path,
) -> None:
    with pytest.raises(InventoryError, match="looks like UTF-16"):
        load(saved(tmp_path / "site", SITE, "utf-16-le"))
    (tmp_path / "site").write_bytes(SITE.encode("utf-16")[:-1])
    with pytest.raises(InventoryError, match=r"site:7: byte \d+ is not valid UTF-16"):
        load(tmp_path / "site")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("```ini\n[all]\nbox\n```\n", "1: ``` is a Markdown code fence"),
        ("[all]\nbox\u00a0ansible_host=192.0.2.9\n", f"2: {NO_BREAK}"),
        ("all:\n  hosts:\n    one:\n\u00a0   two:\n", f"4: {NO_BREAK}"),
    ],
)
def test_ansible_inventory_with_a_code_fence_or_no_break_space_is_rejected(
    tmp_path: Path, text: str, problem: str
) -> None:
    with pytest.raises(DocumentError) as error:
        read_ansible(saved(tmp_path / "hosts", text))
    assert f"hosts:{problem}" in str(error.value)


@pytest.mark.parametrize(
    ("text", "encoding", "problem"),
    [
        ("battery-staple\u00a0\n", "utf-8", "no-break space"),
        ("```\nbattery-staple\n```\n", "utf-8", "code fence"),
        ("battery-staple", "utf-16-le", "UTF-16"),
    ],
)
def test_secret_file_with_a_code_fence_or_no_break_space_is_rejected_without_being_shown(
    tmp_path: Path, text: str, encoding: str, problem: str
) -> None:
    with pytest.raises(UsageError, match=problem) as error:
        resolve(f"file:{saved(tmp_path / 'secret', text, encoding)}", None)
    assert "staple" not in str(error.value)
