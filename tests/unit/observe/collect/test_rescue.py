"""Notes for a person: what is needed is in them, and nothing private is."""

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from blackstart.drivers.base import CommandResult
from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.errors import Unreachable
from blackstart.observe.collect import rescue
from blackstart.observe.collect.rescue import (
    NEEDED,
    SECTIONS,
    collect_rescue_notes,
    format_rescue_notes,
)
from blackstart.runtime.redaction import LEFT_OUT, redact_config_lines
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner

PRIVATE = [
    "cipassword: hunter2",
    "sshkeys: ssh-ed25519%20hunter2",
    "args: -vnc 0.0.0.0:77,password=hunter2",
    "//nas/media /mnt cifs username=me,password=hunter2,vers=3 0 0",
    "    wpa-psk hunter2",
    "    wpa-passphrase hunter2",
    "\twireless-key1 hunter2",
    "PrivateKey = hunter2",
    "PresharedKey=hunter2",
    "lxc.environment: FOO=hunter2",
    "lxc.environment.runtime: FOO=hunter2",
    "env: FOO=hunter2",
    "API_KEY=hunter2",
    "apikey: hunter2",
    "client_secret: hunter2",
    "MY_TOKEN=hunter2",
    "token: hunter2",
    "password:\thunter2",
    '  password: "hunter2"',
    "#root: hunter2",
    "  # hunter2",
    "; hunter2",
]
KEPT = [
    "iface vmbr0 inet static",
    "scsi0: local-lvm:vm-100-disk-0,size=32G",
    "net0: virtio=BC:24:11:00:00:35,bridge=vmbr0,tag=20",
    "UUID=9b1c /srv ext4 defaults,nofail 0 2",
    "smbios1: uuid=4e2c",
    "environment: production",
    "keyboard: de",
]


@pytest.mark.parametrize("line", PRIVATE)
def test_what_is_private_is_left_out(line: str) -> None:
    assert "hunter2" not in "".join(redact_config_lines([line]))


@pytest.mark.parametrize("line", KEPT)
def test_what_leads_back_is_kept_as_it_is(line: str) -> None:
    assert redact_config_lines([line]) == [line]


def test_a_key_in_a_block_is_left_out_and_what_follows_is_not() -> None:
    lines = ["a", "-----BEGIN OPENSSH PRIVATE KEY-----", "aGk=", "-----END OPENSSH x-----", "b"]
    assert redact_config_lines(lines) == ["a", "b"]


def test_a_block_without_an_end_takes_the_rest() -> None:
    assert redact_config_lines(["a", "-----BEGIN X-----", "secret stuff"]) == ["a"]


@pytest.mark.extended
@given(
    st.sampled_from(["password", "PASSWD", "cipassword", "secret", "token", "wpa-psk", "api-key"]),
    st.sampled_from([":", "=", " = ", ": ", " "]),
    st.text(st.characters(codec="ascii", categories=["L", "N", "P"]), min_size=1),
)
def test_no_value_of_a_private_key_is_kept(key: str, sign: str, value: str) -> None:
    assert redact_config_lines([f"iface {key}{sign}{value}"]) == [f"iface {key} {LEFT_OUT}"]


def read(tmp_path: Path, vmids: str) -> dict[str, ScriptSectionOutput]:
    """The guests' section in a real shell, on files of the test."""
    (section,) = [item for item in SECTIONS if item.name == "guests"]
    line = section.line.replace("/etc/pve", str(tmp_path)).replace("/etc/libvirt", str(tmp_path))
    section = replace(section, line=line)
    arguments = (vmids, "")
    return dict(run(LocalRunner(), "here", [section], arguments=arguments, timeout_s=30))


def test_configurations_of_the_wanted_guests(tmp_path: Path) -> None:
    for kind, vmid in (("qemu-server", 100), ("lxc", 101), ("qemu-server", 102)):
        (tmp_path / "nodes/a1" / kind).mkdir(parents=True, exist_ok=True)
        (tmp_path / "nodes/a1" / kind / f"{vmid}.conf").write_text(f"name: g{vmid}\n#my note\n")
    lines = read(tmp_path, "100 101")["guests"].lines
    assert [line for line in lines if line.startswith("name")] == ["name: g100", "name: g101"]
    assert read(tmp_path, "")["guests"] == ScriptSectionOutput()
    assert "guest 999 is not defined on this host" in str(read(tmp_path, "999")["guests"].error)


@pytest.mark.parametrize("wanted", ["web", "8f2c1111-2222-4333-8444-555566667777"])
def test_a_domain_of_libvirt_without_its_owners_notes(tmp_path: Path, wanted: str) -> None:
    (tmp_path / "qemu").mkdir()
    for name, uuid in (("web", "8f2c1111-2222-4333-8444-555566667777"), ("my old", "x")):
        (tmp_path / f"qemu/{name}.xml").write_text(
            f"<domain>\n  <name>{name}</name>\n  <uuid>{uuid}</uuid>\n"
            "  <description>root: hunter2\n  hunter2</description>\n  <metadata/>\n"
            "  <title>shop</title>\n  <graphics type='vnc' passwd='hunter2'/>\n"
            "  <qemu:commandline>\n    <qemu:arg value='hunter2'/>\n  </qemu:commandline>\n"
            "</domain>\n"
        )
    text = "\n".join(redact_config_lines(read(tmp_path, wanted)["guests"].lines))
    assert "<name>web</name>" in text
    assert "<title>shop</title>" in text
    assert text.endswith("</domain>")
    assert "hunter2" not in text
    assert "my old" not in text


def test_this_machine_is_written_down() -> None:
    seen = collect_rescue_notes(LocalRunner(), "here", ())
    assert seen.value is not None, seen.error
    assert seen.value.startswith("# State of here before the drill.")
    for section in SECTIONS:
        assert f"\n## {section.name}\n" in seen.value
    assert "127.0.0.1" in seen.value


def test_everything_goes_through_the_filter() -> None:
    answers = {item.name: ScriptSectionOutput(lines=tuple(PRIVATE + KEPT)) for item in SECTIONS}
    text = format_rescue_notes("a1", answers)
    assert "hunter2" not in text
    assert text.count("UUID=9b1c /srv ext4") == len(SECTIONS)


@pytest.mark.parametrize("name", NEEDED)
def test_without_what_is_needed_nothing_is_saved(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = {item.name: ScriptSectionOutput() for item in SECTIONS} | {
        name: ScriptSectionOutput(error="exit 1")
    }
    monkeypatch.setattr(rescue, "run", lambda *_, **__: answers)
    assert collect_rescue_notes(LocalRunner(), "a1", ()).error == f"{name}: exit 1"


def test_what_is_not_needed_says_why_it_is_missing() -> None:
    answers = {item.name: ScriptSectionOutput() for item in SECTIONS}
    answers["devices"] = ScriptSectionOutput(error="exit 127: lsblk: not found")
    assert "could not be read: 'exit 127: lsblk: not found'" in format_rescue_notes("a1", answers)


def test_a_host_that_does_not_answer() -> None:
    def refuse(_: str) -> CommandResult:
        raise Unreachable("a1: no route to host")

    assert (
        collect_rescue_notes(ScriptedRunner({"a1": refuse}), "a1", ()).error
        == "a1: no route to host"
    )
