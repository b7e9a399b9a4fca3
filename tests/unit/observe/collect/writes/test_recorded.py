"""The parsers and rules on output of Debian 12, with Linux 6.1 and Samba 4.17.

The host mounts its own shares. A network namespace with the address 198.51.100.7 is its other
client. Mounts without open files were removed from the recordings.
"""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.preconditions.open_writes import OpenWriteRiskAnalyzer, PlannedShareOutage
from blackstart.drivers.base import CommandResult
from blackstart.errors import DriverError
from blackstart.model.faults.table import ShareScope
from blackstart.model.hosts.open_writes import FileServerQuery, ShareProtocol
from blackstart.model.site.inventory import NfsMount
from blackstart.observe.collect.writes.host import read_open_writes
from blackstart.observe.collect.writes.samba import parse_smbstatus
from tests.support.sites.inventories import small_site

HERE = Path(__file__).parent
LAPTOP = "198.51.100.7, which blackstart cannot read,"
MOUNT = NfsMount(host="a1", path="/mnt/hard", server="a1", export="/srv/nas/hard")
ALL_VERSIONS = "versions +3 +4 +4.1 +4.2"
UNUSED = "proc3 22" + " 0" * 22
PINGED = "proc3 22 4" + " 0" * 21
READ = "proc3 22 4 0 0 0 0 0 9" + " 0" * 15


def recording(name: str) -> dict[str, Any]:
    return {"versions": [ALL_VERSIONS, READ]} | json.loads((HERE / f"{name}.json").read_text())


class Replay:
    """A runner that prints the recorded lines of each section; a number is an exit status."""

    def __init__(self, outputs: dict[str, Any]) -> None:
        self.outputs = outputs

    def run(self, *_: str, stdin: str, **__: float) -> CommandResult:
        mark, lines = re.findall(r"@@\w+", stdin)[0], []
        for name, output in self.outputs.items():
            status, text = (output, []) if isinstance(output, int) else (0, output)
            lines += [f"{mark} begin {name}", *text, "", f"{mark} end {name} {status}"]
        return CommandResult(0, "\n".join(lines), "")


def risks(
    outputs: dict[str, Any], scope: ShareScope = "server", *, is_long: bool = True
) -> list[str]:
    protocols: frozenset[ShareProtocol] = frozenset(
        {"nfs", "smb"} if scope == "server" else {"nfs"}
    )
    runner: Any = Replay(outputs)
    writes = read_open_writes(runner, "a1", FileServerQuery(["a1"], protocols))
    outage = PlannedShareOutage(scope, "a1", (MOUNT,), protocols, is_long)
    rules = OpenWriteRiskAnalyzer(small_site(), outage, {"a1": writes})
    return [text.partition(" open for")[0] for text in (*rules.on_clients(), *rules.on_server())]


def test_logs_media_a_read_only_loop_and_a_reading_client_are_no_risk() -> None:
    assert risks(recording("harmless")) == []


def test_short_outage_endangers_soft_mounts_and_other_clients() -> None:
    assert risks(recording("writers"), is_long=False) == [
        "a1: /dev/loop1 has the disk image /mnt/soft/disk.raw",
        "a1: python3 (pid 896) has the database /media/my library",
        "a1: python3 (pid 896) has the database /mnt/smb/mapped.mdb",
        f"{LAPTOP} has /srv/nas/other/backup/home.tar",
        f"{LAPTOP} has /srv/nas/smb/my photos.tar",
        f"{LAPTOP} has an NFSv3 write lock on /srv/nas/other/accounts.db on a1",
    ]


def test_removing_one_export_endangers_only_its_writers() -> None:
    assert risks(recording("writers"), "exports", is_long=False) == [
        "a1: the kernel has the swap file /mnt/hard/swap",
        "a1: postgres (pid 894) has the database /mnt/hard/pg",
        "a1: qemu-system-x86 (pid 893) has the guest disk /mnt/hard/vm-100-disk-0",
    ]


def test_growing_counters_reveal_an_nfs3_writer() -> None:
    outputs = recording("harmless")
    first, _, last = "\n".join(outputs["activity"]).rpartition("sample")
    last = last.replace("bytes_received:820 ", "bytes_received:400820 ")
    last = last.replace("io 192512 0", "io 192512 393216")
    outputs["activity"] = f"{first}sample{last}".splitlines()
    assert risks(outputs) == [f"{LAPTOP} is writing to a1 over NFS"]


def test_state_of_a_vanished_nfs4_client_is_ignored() -> None:
    outputs = recording("writers")
    outputs["nfs4"] = [line.replace(": confirmed", ": courtesy") for line in outputs["nfs4"]]
    assert not any("home.tar" in risk for risk in risks(outputs))


def test_text_and_json_forms_of_smbstatus_agree() -> None:
    files = parse_smbstatus((HERE / "smbstatus.txt").read_text().splitlines())
    assert len(files) == 3
    assert files == parse_smbstatus(recording("writers")["samba"])


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"root": []}, "log in as root"),
        ({"samba": 1}, "smbstatus: exit 1"),
        ({"files": 124}, "/proc"),
    ],
)
def test_failed_section_is_an_error(change: dict[str, Any], message: str) -> None:
    with pytest.raises(DriverError, match=message):
        risks(recording("harmless") | change)


@pytest.mark.parametrize(
    ("hidden", "mounts", "expected"),
    [
        (":740", (), []),
        ("nothing", (), ["NFSv3"]),
        ("nothing", (MOUNT,), []),
        (":740|^samba", (), ["smbstatus"]),
    ],
    ids=["only NFSv4", "also NFSv3", "beside a declared mount", "ksmbd"],
)
def test_client_whose_open_files_the_server_cannot_list_is_a_risk(hidden, mounts, expected):
    outputs = {
        name: [line for line in lines if not re.search(hidden, f"{name} {line}")]
        for name, lines in recording("harmless").items()
    }
    protocols = frozenset({"nfs", "smb"})
    writes = read_open_writes(Replay(outputs), "a1", FileServerQuery(["a1"], protocols))
    outage = PlannedShareOutage("server", "a1", mounts, protocols, is_long=True)
    texts = [*OpenWriteRiskAnalyzer(small_site(), outage, {"a1": writes}).unlisted_clients()]
    assert [re.findall("NFSv3|smbstatus", text)[0] for text in texts] == expected
    assert all(text.startswith(LAPTOP) for text in texts)


def unlisted_with(versions, nfs4=lambda lines: lines):
    """Return the refusals for an NFSv4 client that has two connections."""
    outputs = recording("harmless")
    outputs |= {"versions": versions, "nfs4": nfs4(outputs["nfs4"])}
    protocols = frozenset({"nfs"})
    writes = read_open_writes(Replay(outputs), "a1", FileServerQuery(["a1"], protocols))
    outage = PlannedShareOutage("server", "a1", (), protocols, is_long=True)
    return [*OpenWriteRiskAnalyzer(small_site(), outage, {"a1": writes}).unlisted_clients()]


@pytest.mark.parametrize(
    "versions",
    [[ALL_VERSIONS, UNUSED], [ALL_VERSIONS, PINGED], ["versions -2 -3 +4 +4.1 +4.2", READ]],
    ids=["unused", "only pinged", "disabled after its use"],
)
def test_nconnect_is_no_risk_without_nfs3(versions):
    assert unlisted_with(versions) == []


@pytest.mark.parametrize(
    "versions",
    [
        [ALL_VERSIONS, READ],
        [ALL_VERSIONS],
        [UNUSED],
        ["versions +2 -3 +4", "proc2 18 0 1" + " 0" * 16, UNUSED],
        [ALL_VERSIONS, UNUSED, "user-space"],
    ],
    ids=["used", "no counters", "no versions", "NFSv2", "Ganesha"],
)
def test_refusal_names_nconnect_if_nfs3_cannot_be_ruled_out(versions):
    (text,) = unlisted_with(versions)
    assert "may be NFSv3 instead of `nconnect` (disable NFSv3 on the NAS" in text


@pytest.mark.parametrize(
    "nfs4", [lambda _: [], lambda lines: [*lines, "skipped"]], ids=["no list", "skipped client"]
)
def test_unused_nfs3_does_not_excuse_an_incomplete_nfs4_list(nfs4):
    assert len(unlisted_with([ALL_VERSIONS, UNUSED], nfs4)) == 1
