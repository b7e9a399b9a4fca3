"""Match the losses of a host against the paths of the inventory's ``tolerate:`` entries."""

from collections.abc import Iterable, Iterator
from datetime import date
from fnmatch import fnmatchcase

from blackstart.model.site.inventory import Tolerance
from blackstart.model.snapshots.differences import tolerance_covers
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.guests.boot import NOT_BOOTED
lazy from blackstart.observe.hoststate.losses.grouping import owner_of


def path_of(host: str, problem: StateRegression) -> str:
    """Return the path that names a problem in reports and in ``tolerate:``."""
    return f"hosts/{host}/{problem.part}/{problem.subject.lstrip('/')}".rstrip("/")


def _other_paths(host: str, problem: StateRegression) -> Iterator[str]:
    """Yield the paths of a problem's owner, and those that earlier versions gave the problem."""
    start, owner = f"hosts/{host}", owner_of(problem)
    if owner.startswith("container "):
        key = owner.removeprefix("container ")
        yield from (f"{start}/containers/{key}", f"undeclared/{host}/containers/{key}")
        if "/" in key:  # Compose names a container PROJECT-SERVICE-1
            yield f"undeclared/{host}/containers/{key.replace('/', '-')}-1"
            yield "compose/{}/containers/{}".format(*key.split("/"))
    elif owner:
        yield f"{start}/units/{owner}"
    if problem.part == "units":
        failed = problem.subject and (problem.after == "failed" or problem.looping)
        yield f"{start}/failed_units/{problem.subject}" if failed else ""
        yield "" if problem.subject else f"{start}/system_state"
    elif problem.guest_names:
        yield from _guest_paths(host, problem)
    elif problem.part == "mounts":
        yield from (
            f"{start}/mounts/{problem.subject}",
            f"undeclared/{host}/mounts/{problem.subject}",
        )


def _guest_paths(host: str, problem: StateRegression) -> Iterator[str]:
    """Yield a problem's paths by its guest's id and declared name, and those of its inner owner."""
    name, _, item = problem.subject.partition("/")
    guest_id, *declared = problem.guest_names
    inner = _other_paths("", problem.inner) if problem.inner else ()
    items = [item, *(path.removeprefix("hosts//") for path in inner if path.startswith("hosts//"))]
    for start in (f"hosts/{host}/guests/{name}", f"hosts/{host}/guests/{guest_id}"):
        yield from (f"{start}/{path}".rstrip("/") for path in items)
    is_running = bool(item) or problem.kind == NOT_BOOTED
    yield f"undeclared/{host}/{guest_id}" + ("/inside" if is_running else "")
    if problem.inner is None:
        yield from (f"guests/{own}/{'booted' if is_running else 'status'}" for own in declared)


def find_tolerance(
    host: str, problem: StateRegression, tolerate: Iterable[Tolerance], today: date
) -> Tolerance | None:
    """Return the entry that covers a problem, preferring one that has not expired.

    An entry for a unit or container also covers its ports, answers and data.
    """
    paths = [path_of(host, problem), *filter(None, _other_paths(host, problem))]
    of_unit = f"hosts/{host}/failed_units/{owner_of(problem)}"

    def covers(entry: Tolerance) -> bool:
        names_unit = "/failed_units/" in entry.path and not entry.path.endswith("/*")
        return (names_unit and fnmatchcase(of_unit, entry.path)) or any(
            tolerance_covers(entry, path) for path in paths
        )

    entries = [*tolerate]
    matches = [*filter(covers, entries)]
    if inner := problem.inner:  # a guest is also a host
        own = (find_tolerance(name, inner, entries, today) for name in problem.guest_names)
        matches += filter(None, own)
    return max(matches, key=lambda entry: today <= entry.until, default=None)
