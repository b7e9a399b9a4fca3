"""Choose between a command and advice for the options of an fstab entry."""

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
_TRIGGERS = (".timer", ".path", ".socket")


def invalid_mount_option_fix(line: FstabLine, option: str, facts: HostBootFacts) -> str:
    """Return the fix that corrects a misspelled mount option, or else opens its line."""
    if intended := fstab.misspelled_mount_options(line).get(option):
        mount = fstab.visible_mount_at(facts.mounted.value or (), line.path)
        is_in_effect = mount is not None and intended in ("defaults", *mount.options)
        entries = value_of(facts.fstab)
        return correct_option(line, option, intended, entries, is_in_effect=is_in_effect)
    return edit_file_command(line, "correct or remove the option", then=DAEMON_RELOAD_COMMAND)


def required_network_mount_fix(lines: Sequence[FstabLine], facts: HostBootFacts) -> str:
    """Return the fix that adds ``nofail`` to network mounts, or advice if a service may need them.

    With ``nofail`` alone, a service that now starts after the mount would find an empty directory.
    """
    try:
        is_unused = bool(lines) and all(_is_unused_share(line, facts) for line in lines)
        is_safe = is_unused and not _may_rely_on_remote_fs(facts)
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


def _may_rely_on_remote_fs(facts: HostBootFacts) -> bool:
    """Return whether any unit or container may rely on the boot's wait for network mounts.

    A unit counts even if it is idle, because a timer, a path or another unit may start it.
    """
    if value_of(facts.podman) or any(unit.lingers for unit in value_of(facts.user_units)):
        return True
    units = value_of(facts.units)
    dependents = {unit.name for unit in units if _REMOTE_FS in unit.after}
    for unit in units:
        if unit.name == _REMOTE_FS:
            dependents.update(unit.before, unit.wanted_by)
        elif unit.file.startswith(CUSTOM_UNIT_DIRECTORIES) and (
            unit.name.endswith(_TRIGGERS) or _REMOTE_FS in units_ordered_before(units, unit.name)
        ):
            return True
    return any(
        not (name.startswith("systemd-") or name.endswith(".target") or name in _SCHEDULERS)
        for name in dependents
    )
