"""Find the lost units and ports that went with a removed Debian package.

A removal is intended only if the owner named the package. Formats: dpkg(1), "--log", and the
history.log of apt.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

from blackstart.drivers import sections
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.model import HostState

_REMOVING = {"remove", "purge", "autoremove", "autopurge"}
_SH = sections.ShellScriptFile(__file__)


@dataclass(frozen=True, slots=True)
class PackageRemoval:
    """A package that has been removed; it ``is_named`` if the owner's command named it."""

    package: str
    is_named: bool


def removal_scripts(before: HostState, lost: Collection[StateRegression]) -> dict[str, str]:
    """Return the scripts whose output ``find_removals`` needs, by name."""
    ports = [problem.subject for problem in lost if problem.part == "ports"]
    units = sorted({*map(_unit_of, lost)} - {""})
    if not units:
        return {}
    scripts = {name: _SH(name, SINCE=before.taken_at) for name in ("dpkg", "apt")}
    scripts["installed"] = _SH("installed", UNITS=shlex.join(units))
    if ports:
        scripts["protocols"] = _SH("protocols", PORTS=shlex.join(ports))
    return scripts


def find_removals(
    output: Mapping[str, Sequence[str]], before: HostState, lost: Iterable[StateRegression]
) -> dict[str, PackageRemoval]:
    """Return the removal with which each lost unit or port went, by its key."""
    removals, found = _parse_logs(output.get("dpkg", ()), output.get("apt", ())), {}
    rows = map(str.split, output.get("protocols", ()))  # the lines of services(5)
    protocols = {row[1]: (row[0], *row[2:]) for row in rows if len(row) > 1}
    for problem in lost:
        if not (unit := _unit_of(problem)):
            continue
        is_installed = unit in output.get("installed", ())  # perhaps by another package
        if not is_installed and (removal := _removal_of_unit(removals, before, unit)):
            found[f"units/{unit}"] = removal
        elif removal := _removal_of_plugin(removals, unit, protocols.get(problem.port, ())):
            found[problem.key] = removal
    return found


def _unit_of(problem: StateRegression) -> str:
    return {"units": problem.subject, "ports": problem.owner}.get(problem.part, "")


def _parse_logs(dpkg: Iterable[str], apt: Iterable[str]) -> dict[str, PackageRemoval]:
    """Return the packages that were removed, and not installed again."""
    named_in_apt: dict[str, bool] = {}
    command: list[str] = []
    for line in apt:
        field, _, value = line.partition(": ")
        if field in ("Remove", "Purge"):
            for package in re.findall(r"([^\s:,]+):\S+ \(", value):
                named_in_apt[package] = _names(command, package)
        else:
            command = value.split() if field == "Commandline" else []
    removals: dict[str, PackageRemoval] = {}
    is_direct = False
    for action, argument, *_ in (line.split() for line in dpkg if " " in line.strip()):
        package = argument.partition(":")[0]
        if action == "startup":  # `dpkg --install` also removes the packages that conflict
            is_direct = argument == "packages"
        elif action == "remove":
            removals[package] = PackageRemoval(package, named_in_apt.get(package, is_direct))
        else:
            removals.pop(package, None)
    return removals


def _names(command: Sequence[str], package: str) -> bool:
    """Return whether an apt command asks for the removal of a package."""
    if f"{package}-" in command:
        return True
    patterns = (re.split("[:=/]", word)[0] for word in command[1:])
    return not _REMOVING.isdisjoint(command) and any(
        fnmatchcase(package, pattern) for pattern in patterns
    )


def _removal_of_unit(
    removals: Mapping[str, PackageRemoval], before: HostState, unit: str
) -> PackageRemoval | None:
    stem = unit.rpartition(".")[0].partition("@")[0]
    package = before.units.value.packages.get(unit) if before.units.value else None
    if package is None:  # such as the instance of a template, with one package for each version
        versioned = (name for name in removals if re.fullmatch(rf"{re.escape(stem)}-[\d.]+", name))
        removal = removals.get(next(versioned, stem))
        return None if removal is None or removal.is_named else removal
    if package not in removals:
        return None
    # The unit of `nginx` is in `nginx-common`.
    return removals[stem] if stem in removals and removals[stem].is_named else removals[package]


def _removal_of_plugin(
    removals: Mapping[str, PackageRemoval], unit: str, protocols: Sequence[str]
) -> PackageRemoval | None:
    """Return the removal of a package that is named after a service and a protocol of its port."""
    prefix = f"{unit.removesuffix('.service')}-"
    plain = [name.removesuffix("s") for name in protocols]  # as in pop3s
    for package, removal in removals.items():
        if package.startswith(prefix) and any(name in package[len(prefix) :] for name in plain):
            return removal
    return None


def with_side_effects(
    result: RecoveryAssessment, removals: Mapping[str, PackageRemoval]
) -> RecoveryAssessment:
    """Name the package of each loss that the package manager has caused, and end its wait."""

    def explained(loss: CauseWithRegressions) -> CauseWithRegressions:
        removal = removals.get(loss.problem.key) or removals.get(f"units/{loss.problem.owner}")
        if removal is None or removal.is_named or loss.is_pending:
            return loss
        cause = f"; the package manager removed {removal.package} as a side effect"
        fix = Fix.advice(
            f"reinstall the package {removal.package}, and check what that would remove"
        )
        update = {"text": loss.problem.text + cause, "fix": fix, "final": True}
        problem = loss.problem.model_copy(update=update)
        return replace(loss, problem=problem, explanation=loss.explanation + cause)

    return replace(result, losses=tuple(map(explained, result.losses)))
