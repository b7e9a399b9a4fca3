"""The guard ``open-writes`` refuses an outage of a NAS that could corrupt data."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.engine.client_effects import with_client_effects
from blackstart.drills.engine.strength import FaultBlockDuration, tune
from blackstart.drills.faults.base import POD_SERVERS
from blackstart.drills.faults.nas import unexport_nas_shares
from blackstart.drills.safety.guard import SafetyGuardContext, run_guards
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.hosts.open_writes import (
    HostShareWrites,
    NasClientOpenFile,
    NasClientTraffic,
    NasWriteActivity,
    NfsExport,
    ShareMount,
)
from blackstart.model.snapshots.facts import Observed
from blackstart.practice.simulation.snapshot import observed, unavailable
from tests.support.drills.guard_inputs import answer, at, planned, refusal, request_for
from tests.support.guards.open_writes import (
    CLIENT,
    HARD,
    SERVER,
    SITE,
    SOFT,
    lasting,
    outage,
    writing,
)
from tests.support.sites.inventories import small_site

NAME = "open-writes"
LAPTOP = "192.0.2.77"
SMB = ShareMount(path="/mnt/smb", source="//a2/media", protocol="smb", address=SERVER, mode="SMB")
EXPORTS = (
    NfsExport(path="/export/vms", devices=frozenset({"8:1"})),
    NfsExport(path="/export/other", devices=frozenset({"8:2"})),
)


def serving(**fields: Any) -> Observed[HostShareWrites]:
    return observed(HostShareWrites(served=NasWriteActivity(**{"exports": EXPORTS, **fields})))


def is_refused(request: SafetyGuardContext) -> bool:
    return answer(NAME, request).refusal is not None


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    ("fault", "mode", "strength", "expected"),
    [
        ("nas-stop", "soft", lasting(1), True),
        ("nas-block", "softerr", lasting(20), True),
        ("nas-cut-off", "soft", lasting(20), True),
        ("nas-stop", "hard", lasting(10), False),
        ("nas-cut-off", "hard", lasting(15), False),
        ("nas-stop", "hard", lasting(20), True),
        ("nas-cut-off", "hard", lasting(20), True),
        ("nas-block", "hard", lasting(20), True),
        ("nas-block", "hard", lasting(21), True),
        ("nas-stop", "hard", lasting(21), True),
        ("nas-block", "hard", FaultStrength(open_ended=True), True),
        ("nas-stale", "hard", lasting(1), True),
    ],
)
def test_open_disk_is_refused_by_mount_option_and_duration(
    tmp_path: Path, fault: str, mode: str, strength: FaultStrength, expected: bool
) -> None:
    request = outage(tmp_path, fault, strength, a1=observed(writing(HARD, mode=mode)))
    assert is_refused(request) == expected


@pytest.mark.parametrize(
    ("fault", "content", "seconds"),
    [
        ("nas-block", "guest disk", 15),
        ("nas-stop", "guest disk", 10),
        ("nas-block", "database", 20),
        ("nas-stop", "disk image", 20),
    ],
)
def test_refusal_suggests_a_duration_that_passes(tmp_path, fault, content, seconds):
    def request(duration):
        return outage(tmp_path, fault, lasting(duration), a1=observed(writing(HARD, content)))

    assert f"shorten the outage with --set duration={seconds}s" in refusal(NAME, request(120))
    assert not is_refused(request(seconds))
    assert is_refused(request(seconds + 2))


def test_no_duration_is_suggested_if_none_would_pass(tmp_path):
    disk = observed(writing(HARD))
    upload = serving(files=(NasClientOpenFile(protocol="nfs", client=LAPTOP, path="vms/a.tar"),))
    for request in (
        outage(tmp_path, a1=observed(writing(SOFT))),
        outage(tmp_path, strength=FaultStrength(open_ended=True), a1=disk),
        outage(tmp_path, strength=lasting(20), a1=disk, a2=upload),
        outage(tmp_path, strength=lasting(20), a1=disk, a2=unavailable()),
    ):
        assert "shorten" not in refusal(NAME, request)


def test_short_outage_is_refused_if_it_lasts_while_another_fault_runs(tmp_path):
    request = outage(tmp_path, a1=observed(writing(HARD)))
    plans = (request.plan, request_for(tmp_path).plan)
    combined, _ = with_client_effects(request.site, request.terms, plans)
    assert not is_refused(request)
    assert is_refused(replace(request, plan=combined))


def test_refusal_names_the_writer_the_waiver_and_the_twin_command(tmp_path: Path) -> None:
    request = outage(tmp_path, strength=lasting(300), a1=observed(writing(SOFT)))
    request = replace(request, terms=replace(request.terms, scenario="test_nas_stops[a2]"))
    text = refusal(NAME, request)
    assert "a1: kvm (pid 7) has the guest disk /mnt/vms/disk.raw open for writing" in text
    assert "on /mnt/vms (a2:/export/vms, soft)" in text
    assert "--waive open-writes=REASON" in text
    assert " drill --twin -k 'test_nas_stops[a2]' --set duration=5m" in text


def test_ordinary_file_on_a_readable_client_passes(tmp_path: Path) -> None:
    file = NasClientOpenFile(protocol="nfs", client="198.51.100.4", path="vms/app.log")
    client = writing(SOFT, None).model_copy(update={"addresses": {"198.51.100.4"}})
    assert not is_refused(outage(tmp_path, a1=observed(client), a2=serving(files=(file,))))


@pytest.mark.parametrize(
    ("host", "address", "expected"),
    [
        ("a1", SERVER, True),
        ("a1", "198.51.100.2", True),
        ("a1", "198.51.100.99", False),
        ("a1", "127.0.0.1", False),
        ("a2", "127.0.0.1", True),
    ],
)
def test_undeclared_mount_counts_at_any_address_of_the_server(
    tmp_path: Path, host: str, address: str, expected: bool
) -> None:
    hosts = {
        "a2": observed(HostShareWrites(addresses=frozenset({"198.51.100.2"}))),
        host: observed(writing(SOFT, path="/data", address=address)),
    }
    assert is_refused(outage(tmp_path, "nas-stop", None, **hosts)) == expected


@pytest.mark.parametrize("protocols", [("nfs",), ("nfs", "smb")])
def test_smb_writers_count_only_if_smb_is_interrupted(
    tmp_path: Path, protocols: tuple[str, ...]
) -> None:
    strength = lasting(20, protocols=protocols)
    file = NasClientOpenFile(protocol="smb", client=LAPTOP, path="/export/media/a.tar")
    upload = NasClientTraffic(protocol="smb", client=LAPTOP, received=900_000, sent=900)
    for hosts in (
        {"a1": observed(writing(SMB))},
        {"a2": serving(files=(file,))},
        {"a2": serving(traffic=(upload,))},
    ):
        assert is_refused(outage(tmp_path, "nas-stop", strength, **hosts)) == ("smb" in protocols)


@pytest.mark.parametrize(("name", "device"), [("vms", "8:1"), ("other", "8:2")])
def test_stale_handles_concern_only_the_removed_exports(
    tmp_path: Path, name: str, device: str
) -> None:
    client = writing(SOFT, path="/data", source=f":/export/{name}/app")
    by_device = NasClientOpenFile(protocol="nfs", client=LAPTOP, path="backup/a.tar", device=device)
    by_path = NasClientOpenFile(
        protocol="nfs", client=LAPTOP, path=f"/export/{name}/a", device="8:1"
    )
    for hosts in (
        {"a1": observed(client), "a2": serving()},
        {"a2": serving(files=(by_device,))},
        {"a2": serving(files=(by_path,))},
    ):
        assert is_refused(outage(tmp_path, "nas-stale", None, **hosts)) == (name == "vms")


def test_export_is_recognised_below_the_nfs4_root(tmp_path: Path) -> None:
    server = serving(exports=(*EXPORTS, NfsExport(path="/export", is_root=True)))
    for source, expected in ((":/vms", True), (":/", True), (":/other", False)):
        client = observed(writing(HARD, path="/data", source=source))
        assert is_refused(outage(tmp_path, "nas-stale", a1=client, a2=server)) == expected


@pytest.mark.parametrize(
    ("laptop", "client", "written", "expected"),
    [
        ((900_000, 900), 0, 890_000, True),
        ((900_000, 900), 5_000_000, 890_000, True),
        ((300, 280), 0, 40, True),
        ((0, 0), 9000, 8000, False),
        ((9000, 900_000), 9000, 8000, False),
        ((900_000, 900), 0, 0, False),
    ],
)
def test_nfs3_writer_is_told_from_a_reader_by_its_traffic(
    tmp_path: Path, laptop: tuple[int, int], client: int, written: int, expected: bool
) -> None:
    traffic = (
        NasClientTraffic(protocol="nfs", client=LAPTOP, received=laptop[0], sent=laptop[1]),
        NasClientTraffic(protocol="nfs", client=CLIENT, received=client, sent=100),
    )
    result = answer(NAME, outage(tmp_path, a2=serving(traffic=traffic, nfs_written=written)))
    assert (
        f"{LAPTOP}, which blackstart cannot read, is writing" in result.display_text
    ) == expected
    assert result.blocks_drill == expected


def test_nfs3_lock_counts_unless_a_readable_client_holds_it(tmp_path: Path) -> None:
    server = serving(
        locks=(NasClientOpenFile(protocol="nfs", client="", path="/export/a", inode=12),)
    )
    assert "NFSv3 write lock on /export/a" in refusal(NAME, outage(tmp_path, a2=server))
    assert not is_refused(outage(tmp_path, a1=observed(writing(HARD)), a2=server))


def test_disk_that_only_the_server_lists_is_refused(tmp_path: Path) -> None:
    file = NasClientOpenFile(
        protocol="nfs", client=CLIENT, path="vms/disk.raw", content="disk image"
    )
    server = serving(files=(file,))
    assert f"a1 ({CLIENT}), outside the mounts" in refusal(NAME, outage(tmp_path, a2=server))
    assert not is_refused(outage(tmp_path, a1=observed(writing(HARD)), a2=server))


@pytest.mark.parametrize("host", ["a1", "a2"])
def test_unreadable_client_or_server_is_refused(tmp_path: Path, host: str) -> None:
    text = refusal(NAME, outage(tmp_path, "nas-stop", None, **{host: unavailable()}))
    assert f"could not determine which files are open for writing on {host}" in text


def test_cutting_off_a_client_needs_no_login_on_the_server(tmp_path: Path) -> None:
    assert not is_refused(outage(tmp_path, "nas-cut-off", a2=unavailable()))


@pytest.mark.parametrize(("address", "expected"), [("192.0.2.90", True), ("192.0.2.91", False)])
def test_database_of_a_pod_counts_if_its_server_is_cut_off(tmp_path, address, expected):
    writes = writing(SOFT, "database", path="/config", address=address)
    request = outage(tmp_path, "nas-cut-off", a1=observed(writes))
    plan = replace(request.plan, blast_radius=("shares/a1",))
    request = replace(request, plan=plan.with_parameters({POD_SERVERS: [["192.0.2.90", "nfs"]]}))
    assert is_refused(request) == expected


def test_twins_are_not_suggested_for_a_nas_without_a_login(tmp_path: Path) -> None:
    nodes = {**SITE.nodes, "a2": SITE.nodes["a2"].model_copy(update={"ssh": "none"})}
    request = outage(tmp_path, "nas-cut-off", a1=observed(writing(SOFT)))
    request = at(request, inventory=SITE.model_copy(update={"nodes": nodes}))
    assert "--twin" not in refusal(NAME, request)


def test_other_faults_pass_without_reading_a_host(tmp_path: Path) -> None:
    request = planned(request_for(tmp_path), fault="cpu-load", nodes_down=())
    result = answer(NAME, at(request, circumstances=None, runner=None))
    assert not result.is_warning


def test_twins_skip_the_guard(tmp_path: Path) -> None:
    request = at(outage(tmp_path, a1=observed(writing(SOFT))), twin=True)
    assert NAME not in {result.guard for result in run_guards(request)}


@pytest.mark.parametrize(
    ("waive", "content", "exports", "affected"),
    [
        ({NAME: "accepted"}, "disk image", ("vms", "media"), ["media"]),
        ({NAME: "accepted"}, None, ("vms", "media"), ["vms", "media"]),
        ({NAME: "accepted"}, "disk image", ("vms",), ["vms"]),
        ({}, "disk image", ("vms", "media"), ["vms", "media"]),
    ],
    ids=["spared", "ordinary file", "only export", "left to the guard"],
)
def test_waived_stale_drill_spares_an_export_with_an_open_image(
    tmp_path, waive, content, exports, affected
):
    mounts = {
        name: {"host": "a1", "path": f"/mnt/{name}", "server": "a2", "export": f"/export/{name}"}
        for name in exports
    }
    request = outage(tmp_path, "nas-stale", a1=observed(writing(HARD, content)))
    request = at(request, inventory=small_site(mounts=mounts))
    terms = replace(request.terms, waive=waive)
    tuned = tune(request.site, terms, unexport_nas_shares("a2"), FaultBlockDuration())
    assert list(tuned.fault.mounts(request.site)) == affected
    notes = [text for text in tuned.strength.untested if text.startswith("/export/vms")]
    assert len(notes) == len(exports) - len(affected)


def test_declared_client_that_neither_side_can_read_is_refused(tmp_path: Path) -> None:
    guest = next(name for name in SITE.guests if SITE.ssh_of(name) is None)
    unlisted = (("nfs", CLIENT), ("nfs", str(SITE.guests[guest].address)))
    text = refusal(NAME, outage(tmp_path, a2=serving(unlisted=unlisted)))
    assert f"{guest} ({unlisted[1][1]}), which blackstart cannot read, may have files open" in text
    assert not is_refused(outage(tmp_path, a2=serving(unlisted=unlisted[:1])))
