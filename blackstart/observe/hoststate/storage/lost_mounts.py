"""Describe a lost mount: who uses it, what was written in its place, and how to restore it."""

from blackstart.model.hosts.units import mount_unit
from blackstart.model.results.coverage import count_items
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.model import HostState, StrayFiles
from blackstart.observe.hoststate.service_fixes import system_units
from blackstart.observe.hoststate.storage.users import users_of


def explain_lost_mount(comparison: HostStateChangesBuilder, point: str) -> None:
    """Add the users, the stray files and the repair to the loss that leads a mount's finding.

    That is the loss of its unit, if there is one.
    """
    keys = (f"units/{mount_unit(point)}", f"mounts/{point}")
    indexes = {problem.key: index for index, problem in enumerate(comparison.lost)}
    index = next((indexes[key] for key in keys if key in indexes), None)
    if index is None:  # the system is still booting
        return
    problem = comparison.lost[index]
    server = _fuse_server(comparison, point)
    users = [owner for owner in users_of([point], comparison.before) if owner != server]
    files = comparison.after.stray_files.get(point)
    text = problem.text
    if users:
        text += f"; it is used by {join_first_names(map(display_name, users))}"
    if files:
        text += f"; {count_items('file', files.count)} written to the local disk below {point}"
        text += f" ({_name_files(files)})"
    fix = Fix.parse(problem.fix)
    if not (problem.has_remedy or _is_predicted(comparison, point)):
        fix = fix.with_note(_repair_steps(comparison, point, users))
    comparison.lost[index] = problem.model_copy(update={"text": text, "fix": fix})


def _is_predicted(comparison: HostStateChangesBuilder, point: str) -> bool:
    """Return whether a check has predicted this loss of a boot, and thus provides the repair."""
    items = {item for check in comparison.before.failed_checks for item in check.items}
    return comparison.rebooted and not items.isdisjoint((point, mount_unit(point)))


def _name_files(files: StrayFiles) -> str:
    """Return the names of the newest files, and the number of the others."""
    names = ", ".join(files.names)
    others = files.count - len(files.names)
    return f"{names} and {others} more" if others else names


def _repair_steps(comparison: HostStateChangesBuilder, point: str, users: list[str]) -> str:
    steps = [f"stop {', '.join(users)}"] if users else []
    if point in comparison.after.stray_files:
        steps.append(f"move the new files out of {point}, because the mount would hide them")
    steps.append(_mount_step(comparison, point))
    if users:
        steps.append("start what you have stopped")
    return ", then ".join(steps)


def _mount_step(comparison: HostStateChangesBuilder, point: str) -> str:
    name = mount_unit(point)
    unit = system_units(comparison.before).get(name)
    if unit is not None and unit.file not in ("", "transient"):
        return f"start {name} once its source is available"
    if server := _fuse_server(comparison, point):
        return f"restart {server} to mount it again"
    return "restore the mount"  # the source of a bind mount is not the device that is shown


def _fuse_server(comparison: HostStateChangesBuilder, point: str) -> str:
    """Return the service that provided a FUSE mount, if only one has closed the FUSE device."""
    is_fuse = (comparison.before.mounts.value or {})[point].type.startswith("fuse")
    servers = _fuse_device_holders(comparison.before) - _fuse_device_holders(comparison.after)
    return servers.pop() if is_fuse and len(servers) == 1 else ""


def _fuse_device_holders(state: HostState) -> set[str]:
    services = state.behaviour.value.services if state.behaviour.value else {}
    return {owner for owner, service in services.items() if "/dev/fuse" in service.files}
