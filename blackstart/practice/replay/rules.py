"""Rules that the model cannot check: existing names, and fields that belong together."""

from collections.abc import Iterable, Iterator

from blackstart.model.site.document import InventoryProblem, Path, did_you_mean
from blackstart.practice.replay.known_names import ValidIncidentNames
from blackstart.practice.replay.model import (
    ConfigDrift,
    ExpectedCheckFinding,
    Incident,
    InvariantReference,
)


def problems(incident: Incident, known: ValidIncidentNames) -> Iterator[InventoryProblem]:
    """Yield every problem of an incident with its place in the file."""
    for name, drift in incident.drifts.items():
        here: Path = ("drifts", name)
        yield from _check_required_keys(drift, here)
        yield from _check_findings(drift, here, known)
        yield from _check_drill(drift, here, known)
        yield from _check_step_hosts(drift, here, known)
        wrong = known.operation_error(drift.before)
        if wrong is not None:
            what, _, remedy = wrong.partition("; ")
            yield InventoryProblem(
                (*here, "before"),
                what,
                remedy or f"write an operation that --before accepts: {what}",
            )


def _check_required_keys(drift: ConfigDrift, here: Path) -> Iterator[InventoryProblem]:
    """Check that a harmful drift has a fix and either a drill or a reason for having none."""
    if drift.harmless:
        for key, given in (
            *(("drill", drift.drill), ("predict_only", drift.predict_only)),
            *(("fix", drift.fix), ("stays", drift.stays), ("follows", drift.follows)),
        ):
            if given:
                what = (
                    "a drift (deliberate misconfiguration) that makes no check fail cannot "
                    f"have '{key}'"
                )
                yield InventoryProblem(
                    (*here, key), what, "list failing checks in `red:`, or remove the key"
                )
        if drift.decision != "go":
            what = f"no check is expected to fail, but the decision is {drift.decision}"
            yield InventoryProblem(
                (*here, "decision"), what, "list failing checks in `red:`, or set `decision: go`"
            )
        return
    if (drift.drill is None) == (drift.predict_only is None):
        remedy = "write one of the two: `drill:`, or `predict_only:` with the reason"
        both = "both a drill and predict_only" if drift.drill else "neither drill nor predict_only"
        yield InventoryProblem(here, f"the drift has {both}", remedy)
    if not drift.fix:
        yield InventoryProblem(
            here, "the drift has no fix", "write the commands that revert it in `fix:`"
        )


def _check_findings(
    drift: ConfigDrift, here: Path, known: ValidIncidentNames
) -> Iterator[InventoryProblem]:
    for key, claims in (
        *(("red", drift.red), ("follows", drift.follows)),
        *(("unseen", drift.unseen), ("stays", drift.stays)),
    ):
        for place, claim in enumerate(claims):
            at = (*here, key, place)
            yield from _check_name_exists(at, "check", claim.check, known.checks)
            yield from _check_name_exists(at, "target", claim.target, known.targets)
    yield from _check_duplicates(
        here, ("red", "follows", "unseen"), (drift.red, drift.follows, drift.unseen)
    )


def _check_drill(
    drift: ConfigDrift, here: Path, known: ValidIncidentNames
) -> Iterator[InventoryProblem]:
    drill, at = drift.drill, (*here, "drill")
    if drill is None:
        return
    function, bracket, rest = drill.scenario.partition("[")
    yield from _check_name_exists(at, "scenario", function, known.scenarios)
    if not bracket or not rest.endswith("]"):
        what = f"{drill.scenario!r} names no target"
        yield InventoryProblem((*at, "scenario"), what, "write it as FILE::FUNCTION[TARGET]")
    else:
        yield from _check_name_exists(at, "scenario", rest[:-1], known.targets, noun="target")
    for key, promises in (("red", drill.red), ("follows", drill.follows)):
        for place, promise in enumerate(promises):
            yield from _check_name_exists(
                (*at, key, place), "promise", promise.promise, known.promises
            )
            yield from _check_name_exists(
                (*at, key, place), "target", promise.target, known.targets
            )
    yield from _check_duplicates(at, ("red", "follows"), (drill.red, drill.follows))
    for guard in drill.waive:
        if guard not in known.guards:
            what = f"there is no guard '{guard}' to waive"
            yield InventoryProblem(
                (*at, "waive", guard), what, did_you_mean(guard, sorted(known.guards))
            )


def _check_step_hosts(
    drift: ConfigDrift, here: Path, known: ValidIncidentNames
) -> Iterator[InventoryProblem]:
    for key, steps in (("apply", drift.apply), ("fix", drift.fix)):
        for place, step in enumerate(steps):
            yield from _check_name_exists((*here, key, place), "host", step.host, known.hosts)


def _check_name_exists(
    at: Path, key: str, word: str, there: Iterable[str], *, noun: str | None = None
) -> Iterator[InventoryProblem]:
    if word not in there:
        what = f"there is no {noun or key} '{word}'"
        yield InventoryProblem((*at, key), what, did_you_mean(word, sorted(there)))


def _check_duplicates(
    here: Path,
    keys: tuple[str, ...],
    lists: tuple[tuple[ExpectedCheckFinding | InvariantReference, ...], ...],
) -> Iterator[InventoryProblem]:
    """Yield a problem for each finding that is listed in more than one of these lists."""
    first: dict[tuple[str, str], Path] = {}
    for key, items in zip(keys, lists, strict=True):
        for place, item in enumerate(items):
            at: Path = (*here, key, place)
            if item.key in first:
                what = f"{item.key[0]} of {item.key[1]} is named twice"
                yield InventoryProblem(
                    at, what, "keep only one of these two entries", also=first[item.key]
                )
            else:
                first[item.key] = at
