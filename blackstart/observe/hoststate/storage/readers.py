"""Judge the services that read a share while it returned errors.

A library scanner may take an unreadable folder for an empty one, and delete what it knew about the
files. The files return at its next scan, but playlists and ratings do not.
"""

from collections.abc import Collection, Iterator

from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.fault_window import CLOCK_ERROR_S, FaultWindow
from blackstart.observe.hoststate.model import HostState, ServiceDirectoryState
lazy from blackstart.linux.mounts import PROTOCOL_OF_TYPE
lazy from blackstart.observe.hoststate.agent.behaviour_processes import generalise
lazy from blackstart.observe.hoststate.agent.mounts import is_below
lazy from blackstart.observe.hoststate.behaviour.templates import digest
lazy from blackstart.observe.hoststate.storage.users import users_of


def fails_during_outage(fstype: str, options: Collection[str]) -> bool:
    """Return whether a share returns errors while its server is down, instead of waiting."""
    return PROTOCOL_OF_TYPE.get(fstype) == "smb" or "soft" in options or "softerr" in options


def readers_of(point: str, state: HostState) -> list[str]:
    """Return the services that are known to use a share, also through a volume of their own."""
    return sorted({*users_of([point], state), *(own.owner for own in _views_of(point, state))})


def _views_of(point: str, state: HostState) -> Iterator[ServiceDirectoryState]:
    """Yield the directories in which services see the share that the host mounts at a path."""
    mount = (state.mounts.value or {}).get(point)
    for directory in (state.directories.value or {}).values():
        source = directory.file_system.partition(" ")[2]
        is_same_share = mount is not None and directory.is_remote and is_below(source, mount.source)
        if not directory.unused and (is_same_share or is_below(directory.source, point)):
            yield directory


def compare_share_readers(comparison: HostStateChangesBuilder) -> None:
    """Report each reader of a failed share that has emptied a table; list the others as gaps."""
    fault = comparison.rules.fault
    if fault is None:
        return
    for point in fault.failed_shares:
        affected = set(_services_with_errors(comparison, point, fault))
        readers = sorted({*affected, *readers_of(point, comparison.before)})
        if not readers:
            comparison.add_gap("", f"the data of the readers of {point}", "none was identified")
        for owner in readers:
            reason = "it may have deleted entries while it could not read the share"
            comparison.add_gap(owner, f"its data about {point}", reason)
            _report_emptied_tables(comparison, owner, point, has_failed=owner in affected)


def _services_with_errors(
    comparison: HostStateChangesBuilder, point: str, fault: FaultWindow
) -> Iterator[str]:
    """Yield the services that have logged an error about a share since the fault began."""
    behaviour = comparison.after.behaviour.value
    if behaviour is None:
        return
    views = list(_views_of(point, comparison.before))
    for owner, service in behaviour.services.items():
        paths = (point, *(view.path for view in views if view.owner == owner))
        names = {digest(generalise(path)) for path in paths}
        errors = (error for error in service.errors.values() if names.intersection(error.mentions))
        times = (behaviour.unix_time(time) for error in errors for time in error.times)
        if any(time >= fault.began_at - CLOCK_ERROR_S for time in times):
            yield owner


def _report_emptied_tables(
    comparison: HostStateChangesBuilder, owner: str, point: str, *, has_failed: bool
) -> None:
    """Report a loss if a read has failed; otherwise a doubt, because a queue empties, too."""
    later = comparison.after.directories.value or {}
    for key, was in (comparison.before.directories.value or {}).items():
        if was.owner != owner or key not in later:
            continue
        for name, had in was.sqlite_filled.items():
            has, subject = later[key].sqlite_filled.get(name, had), f"{owner}{was.path}"
            reported = {problem.subject for problem in (*comparison.lost, *comparison.pending)}
            if has >= had or subject in reported:
                continue
            path = f"{was.source or was.path}/{name}".rstrip("/")
            text = (
                f"{display_name(owner)} {'could not read' if has_failed else 'uses'} {point}, and "
                f"has emptied {had - has} of the {had} tables with rows in {path}"
            )
            fix = (
                "if it has lost entries, restore that database, and turn off its automatic clean-up"
            )
            report = comparison.add_loss if has_failed else comparison.add_doubt
            change = {"before": f"{had} tables with rows", "after": str(has)}
            report("directories", text, subject=subject, fix=fix, owner=owner, **change)
