"""Decide whether a check that had failed before a boot is about a loss of that boot."""

import re
from collections.abc import Iterable

from blackstart.model.hosts.units import mount_unit
from blackstart.model.repairs.catalogue import kinds_of
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import services_of
from blackstart.observe.hoststate.diagnosing.predictions import (
    DYNAMIC_ADDRESS_CHECK,
    checks_predicting,
)
from blackstart.observe.hoststate.model import FailedCheck, HostState
lazy from blackstart.observe.hoststate.behaviour.blame import upstream_servers

_SERVICE_PARTS = ("units", "user_units", "containers", "podman", "ports", "mounts", "directories")
"""The parts whose losses any check may predict, by naming the lost item."""
_OF_INTERFACE = ("addresses", "wireguard")
"""The parts whose subjects begin with the name of an interface."""
_TERM = re.compile(r"[\w@-]+(?:\.[\w@-]+)+|[\da-f]*:[\da-f]*:[\da-f:]+|(?<![\w/.])\d{2,5}\b")
"""Matches a dotted name, an IP address or a port number, but no prefix length."""
_COMMON_TERMS = frozenset({"", "0.0.0.0", "127.0.0.1", "::1"})  # noqa: S104


def predicts(check: FailedCheck, problem: StateRegression, before: HostState) -> bool:
    """Return whether a check names the lost item, and does not point to another cause."""
    if _has_other_repair(check, problem):
        return False
    is_mount = problem.part == "mounts" or problem.subject.endswith("mount")
    is_of_part = check.name in checks_predicting("mounts" if is_mount else problem.part)
    is_of_service = problem.part in _SERVICE_PARTS
    servers = upstream_servers(problem, before)
    is_of_one_site = check.is_warning or check.name == DYNAMIC_ADDRESS_CHECK
    if is_of_one_site and servers and not _mentions(check, servers):
        return False  # it is about another site of that proxy
    if _names_of(problem, before).intersection(check.items):
        return is_of_service or is_of_part
    if is_of_service or not (check.is_of_host and is_of_part):
        return False
    is_listed = any(item in problem.subject for item in check.items)
    # A warning may list many settings, whose fixes would replace that of the loss.
    return is_listed or (not check.is_warning and _mentions(check, _terms_of(problem)))


def _mentions(check: FailedCheck, terms: Iterable[str]) -> bool:
    """Return whether a check's text has one of these terms, and not as a part of a longer one."""
    patterns = (rf"(?<![\w.-]){re.escape(term)}(?![\w-]|\.\w)" for term in terms)
    return any(re.search(pattern, check.problem) for pattern in patterns)


def _has_other_repair(check: FailedCheck, problem: StateRegression) -> bool:
    """Return whether the state shows a loss's cause, and a check's repair changes another thing."""
    of_check = {kind.name for kind in kinds_of(check.fix)}
    of_loss = {kind.name for kind in kinds_of(problem.fix)}
    return problem.fix_is_preventive and bool(of_check and of_loss) and not of_check & of_loss


def _names_of(problem: StateRegression, before: HostState) -> set[str]:
    """Return the names under which a check may list a lost item."""
    names = {problem.subject, problem.port, *services_of([problem], before)}
    if problem.part == "mounts":
        names.add(mount_unit(problem.subject))
    mounts = before.mounts.value or ()
    names.update(point for point in mounts if mount_unit(point) == problem.subject)
    return names - {""}


def _terms_of(problem: StateRegression) -> set[str]:
    """Return the words that identify a lost item in the text of a check that lists no items."""
    terms = {*_TERM.findall(f"{problem.subject} {problem.port}")}
    first, separator, _ = problem.subject.partition("/")
    if problem.part in _OF_INTERFACE or not separator:
        terms.add(first)
    return terms - _COMMON_TERMS
