"""Choose between a command and advice for the options of an fstab entry."""

from __future__ import annotations

from collections.abc import Sequence

from blackstart.checking import Unproven, value_of
from blackstart.checking.directory_users import services_using_path_at_boot
from blackstart.checking.fixes import DAEMON_RELOAD_COMMAND, edit_file_command
from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import FstabLine, HostBootFacts
from blackstart.model.hosts.units import CUSTOM_UNIT_DIRECTORIES, units_ordered_before
from blackstart.model.repairs.fstab import add_nofail, correct_option, is_editable

_REMOTE_FS = "remote-fs.target"
_DATA_DIRECTORIES = ("/mnt/", "/media/", "/srv/")
_SCHEDULERS = ("cron.service", "crond.service", "atd.service")


def invalid_mount_option_fix(line: FstabLine, option: str, facts: HostBootFacts) -> str:
    """Return the fix that corrects a misspelled mount option, or else opens its line."""
    if intended := fstab.misspelled_mount_options(line).get(option):
        return correct_option(line, option, intended, value_of(facts.fstab))
    return edit_file_command(line, "correct or remove the option", then=DAEMON_RELOAD_COMMAND)


def required_network_mount_fix(lines: Sequence[FstabLine], facts: HostBootFacts) -> str:
    """Return the fix that adds ``nofail`` to network mounts, or advice if a service may need them.

    With ``nofail`` alone, a service that now starts after the mount would find an empty directory.
    """
    try:
        is_unused = bool(lines) and all(_is_unused_share(line, facts) for line in lines)
        is_safe = is_unused and not _has_service_after_network_mounts(facts)
    except Unproven:
        is_safe = False
    if not is_safe:
        return fstab.network_mount_options_fix(lines, facts)
    # What an @reboot job reads is unknown, so its scheduler has to keep waiting.
    schedulers = [
        unit.name
        for unit in value_of(facts.units)
        if unit.name in _SCHEDULERS and _REMOTE_FS in unit.after
    ]
    return add_nofail(lines, before=schedulers)


def _is_unused_share(line: FstabLine, facts: HostBootFacts) -> bool:
    """Return whether an entry is a plain network mount, of which no use at boot is known."""
    entries = value_of(facts.fstab)
    return (
        is_editable(line, entries)
        and fstab.is_network_type_known_to_systemd(line)
        and line.path.startswith(_DATA_DIRECTORIES)
        and not fstab.units_pulling_in_mount(line)
        and not any(entry.path.startswith(f"{line.path}/") for entry in entries)
        and not services_using_path_at_boot(line.path, facts)
    )


def _has_service_after_network_mounts(facts: HostBootFacts) -> bool:
    """Return whether a service or container may rely on the boot's wait for network mounts."""
    if value_of(facts.podman) or any(unit.lingers for unit in value_of(facts.user_units)):
        return True
    units = value_of(facts.units)
    for unit in units:
        is_generic = unit.name.startswith("systemd-") or unit.name in _SCHEDULERS
        is_used = unit.wanted_by or unit.active == "active"
        if is_generic or not is_used or not unit.name.endswith(".service"):
            continue
        is_custom = unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        if _REMOTE_FS in (units_ordered_before(units, unit.name) if is_custom else unit.after):
            return True
    return False
