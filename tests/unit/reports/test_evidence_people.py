"""A pack says who was told and which backups there were; packs of format 1 are read as before."""

import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from blackstart.drills.engine.rescue import known_backups
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.journal_append import reopen_journal
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Refusal
from blackstart.model.hypervisors.proxmox_facts import ProxmoxVolume
from blackstart.model.values.observed import Observed
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summarise, write_summary
from blackstart.reports.evidence.pack import PAGE, pack, unzip, verify_pack
from blackstart.reports.history.record import MissedScheduledRun, missed_runs_file, note_missed
from tests.support.reports.drill_directory import ScriptedClock, Story, make
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

FORMAT_1 = Path(__file__).with_name("format-1.zip")
"""Written by 30a4dd2."""
REFUSED = Story(refused=("window: it is closed",))


def cells(files: dict[str, bytes], title: str) -> list[str]:
    """The cells of a table of the page."""
    text = files[PAGE].decode().partition(f"<h2>{title}</h2>")[2].partition("</table>")[0]
    return re.findall(r"<td[^>]*>(.*?)</td>", text)


def packed(directory: Path) -> dict[str, bytes]:
    files = dict(pack(directory, made_at="2026-01-02T00:00:00+00:00", made_by="ops@home"))
    verify_pack(files)
    return files


def told(directory: Path, leases: Path, *to: dict[str, object]) -> None:
    sent = "2026-01-01T00:03:00+00:00"
    with reopen_journal(directory, ScriptedClock(), leases) as journal:
        journal.write("people.told", sent=sent, title="UNPROVEN rack: x", to=to)


def test_evidence_pack_in_format_1_can_still_be_read() -> None:
    manifest = verify_pack(unzip(FORMAT_1))
    assert (manifest.format, manifest.missed) == (1, ())
    assert [place.verdict for place in manifest.chain] == ["pass", "fail"]


def test_evidence_for_an_old_drill_says_that_notifications_and_backups_were_not_recorded(
    tmp_path: Path,
) -> None:
    files = packed(make(tmp_path, REFUSED))
    assert cells(files, "Notifications")[1] == "no notification was recorded"
    assert cells(files, "Backups known before the drill")[1] == "not recorded"


def test_notifications_are_recorded_in_the_journal_without_changing_the_drill_result(
    tmp_path: Path,
) -> None:
    directory = make(tmp_path / "drills", REFUSED)
    write_summary(directory)
    before = summarise(directory)
    arrived = {"service": "ntfy", "arrived": True, "why": ""}
    told(directory, tmp_path, arrived, {**arrived, "arrived": False, "why": "not delivered"})
    assert summarise(directory) == before
    found = cells(packed(directory), "Notifications")
    assert found[:4] == ["2026-01-01 00:03:00 UTC", "UNPROVEN rack: x", "ntfy", "yes"]
    assert found[7] == "NO: not delivered"


def test_notification_is_not_appended_to_a_killed_drills_journal_during_its_recovery(
    tmp_path: Path,
) -> None:
    directory = make(tmp_path / "drills", Story(stops_after="fault.injected"))
    before = summarise(directory)
    with (
        hold_site_lock("rack", "recover", ScriptedClock(), tmp_path / "leases"),
        pytest.raises(Refusal, match="recover"),
    ):
        told(directory, tmp_path / "leases")
    told(directory, tmp_path / "leases")
    assert summarise(directory) == before
    assert read_directory(directory).recover_entries == ()


def backups_of(site: SiteDrivers) -> dict[str, tuple[str, float | None, str]]:
    return {item.of: (item.name, item.age_s, item.note) for item in known_backups(site)}


def test_evidence_lists_the_newest_restorable_backup_with_its_age() -> None:
    world = SimulatedSiteState(small_site())
    found = backups_of(site_of(world))
    assert found["/etc/pve"] == ("a2:/srv/backups/etc-pve/etc-pve.tar", 86400.0, "")
    assert set(found) == {"/etc/pve", *world.inventory.guests}
    assert found["box"][1:] == (86400.0, "")


def test_evidence_does_not_call_a_backup_missing_when_no_storage_could_be_listed(
    tmp_path: Path,
) -> None:
    world = SimulatedSiteState(small_site())
    now, vmid = world.clock.wall(), world.inventory.guests["box"].vmid
    old, bad = (
        ProxmoxVolume(
            volid=name, content="backup", vmid=vmid, made_at=now - age_s, verified=verified
        )
        for name, age_s, verified in (("old", 9 * 86400.0, "ok"), ("bad", 60.0, "failed"))
    )
    lists = {
        "a1/nas": Observed(source="api", value=(bad, old)),
        "a2": Observed[tuple[ProxmoxVolume, ...]](source="api", error="no answer"),
    }
    site = site_of(world)
    object.__setattr__(site, "backups", lambda: lists)
    found = backups_of(site)
    assert found["box"] == ("old", 9 * 86400.0, "")
    other = next(name for name in world.inventory.guests if name != "box")
    assert found[other] == ("", None, "no backup was found; could not read a2 (no answer)")

    directory = make(tmp_path / "drills", REFUSED)
    journal = DrillJournal(directory, ScriptedClock())
    journal.write(
        "backups.known", backups=[item.model_dump(mode="json") for item in known_backups(site)]
    )
    journal.close()
    cell = cells(packed(directory), "Backups known before the drill")
    at = cell.index("box")
    assert cell[at + 1 : at + 4] == ["old", "9.0 days, TOO OLD", "at most 8.0 days"]


def test_evidence_pack_lists_scheduled_runs_that_never_started(tmp_path: Path) -> None:
    directory = make(tmp_path / "drills", REFUSED)
    seen = datetime(2026, 1, 3, 3, 20, tzinfo=UTC)
    note_missed(
        directory.parent, "rack", MissedScheduledRun(schedule="weekly", seen=seen, why="it was off")
    )
    with missed_runs_file(directory.parent, "rack").open("a") as torn:
        torn.write('{"schedule": "we')
    found = cells(packed(directory), "Missed scheduled runs")
    assert found == ["weekly", "2026-01-03 03:20 UTC", "it was off"]
