"""Record what ``recover`` or a person would need to repair the site after a drill."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePosixPath

from blackstart.drills.engine.context import DrillContext
from blackstart.drills.safety.etc_pve import save_copies
from blackstart.drills.safety.guard import SafetyGuardContext
from blackstart.drills.safety.journal_steps import BackupsKnown
from blackstart.drills.safety.lost_journals import undo_checks
from blackstart.drills.safety.open_drills import register_open_drill
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Refusal
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.hypervisors.proxmox_facts import ProxmoxVolume
from blackstart.model.hypervisors.restore_points import (
    LatestBackupRecord,
    backup_damage,
    restorable_backups,
)
from blackstart.model.snapshots.facts import Observed
from blackstart.runtime.permissions import private_directory

ETC_PVE = "/etc/pve"


def prepare_for_repair(drill: DrillContext, requests: Sequence[SafetyGuardContext]) -> None:
    """Register the drill as open, save the hosts' configuration, and list the known backups."""
    register_open_drill(
        drill.options.leases,
        drill.site.inventory.site,
        drill.log.journal.path,
        drill.plans,
        undo_checks(drill.plans),
    )
    _save_rescue_files(drill, requests)
    BackupsKnown(backups=[*known_backups(drill.site)]).write_to(drill.log)


def _save_rescue_files(drill: DrillContext, requests: Sequence[SafetyGuardContext]) -> None:
    """Save each affected host's configuration for manual recovery, or raise ``Refusal``."""
    inventory = drill.site.inventory
    guest_ids: dict[str, tuple[str, ...]] = {}
    for request in requests:
        for host in filter(None, (*request.affected_nodes_with_login, request.plan.undo_host)):
            node = inventory.nodes.get(host)
            guests = inventory.guests_of(host) if node and node.api else {}
            guest_ids[host] = tuple(str(guest_id_and_tool(inventory, name).id) for name in guests)
    if not guest_ids:
        return
    notes = drill.site.circumstances.rescue_notes(guest_ids)
    if errors := [f"{host} ({note.error})" for host, note in notes.items() if not note.known]:
        problem = "rescue: could not save the configuration needed for manual recovery of"
        raise Refusal([f"{problem} {'; '.join(errors)}"])
    directory = drill.log.directory / "rescue"
    private_directory(directory)
    for host, note in notes.items():
        drill.log.save(f"rescue/{host}.txt", note.value or "")
    if "etc-pve-backup" not in drill.options.waive:
        members = (node for request in requests for node in request.members_down)
        save_copies(drill.site, members, directory)
    drill.log.write("rescue.saved", hosts=list(notes))
    drill.log.note(
        f"saved the configuration of {', '.join(notes)} for manual recovery in {directory}"
    )


def known_backups(site: SiteDrivers) -> Iterator[LatestBackupRecord]:
    """Yield the newest backup of ``/etc/pve`` and of each declared guest. Never raises.

    They are recorded so that the user knows what could be restored if the drill goes wrong. Guards
    and checks decide whether they are too old.
    """
    declared = site.inventory.backups.etc_pve
    if declared is not None:
        fact = site.circumstances.newest_file(declared.host, declared.path)
        newest = fact.value
        yield LatestBackupRecord(
            of=ETC_PVE,
            rpo_s=declared.max_age,
            name=f"{declared.host}:{PurePosixPath(declared.path, newest.path)}" if newest else "",
            age_s=newest.age_s if newest else None,
            note="" if newest else f"could not be read: {fact.error or 'no response'}",
        )
    if site.backups is not None:
        yield from _newest_guest_backups(site, site.backups())


def _newest_guest_backups(
    site: SiteDrivers, lists: Mapping[str, Observed[tuple[ProxmoxVolume, ...]]]
) -> Iterator[LatestBackupRecord]:
    now = site.clock.wall()
    unavailable = [
        f"{place} ({listing.error})" for place, listing in lists.items() if not listing.known
    ]
    hidden = f"; could not read {', '.join(unavailable)}" if unavailable else ""
    volumes = (volume for listing in lists.values() for volume in listing.value or ())
    newest_first = sorted(
        (volume for volume in volumes if volume.content == "backup"),
        key=lambda volume: volume.made_at or 0.0,
        reverse=True,
    )
    for name, guest in site.inventory.guests.items():
        if guest.vmid is None:
            continue
        backups = [
            backup
            for backup in newest_first
            if backup.vmid == guest.vmid and backup.made_at is not None
        ]
        newest = next(iter((*restorable_backups(backups), *backups)), None)
        rpo_s = site.inventory.rpo_of(name)
        if newest is None or newest.made_at is None:
            yield LatestBackupRecord(of=name, rpo_s=rpo_s, note=f"no backup was found{hidden}")
        else:
            age_s = round(now - newest.made_at, 1)
            note = backup_damage(newest) or ""
            yield LatestBackupRecord(
                of=name, rpo_s=rpo_s, name=newest.volid, age_s=age_s, note=note
            )
