"""Group the losses of a comparison by cause, so that one failure is reported once."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from blackstart.observe.hoststate.agent.behaviour_processes import UNMANAGED
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.behaviour.blame import (
    backends_of,
    peers_of,
    question_of,
    upstream_servers,
)
from blackstart.observe.hoststate.behaviour.supervised import daemon_of
from blackstart.observe.hoststate.changes import ANY_CONTAINER, StateRegression
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.addresses import SECONDARY
from blackstart.observe.hoststate.subjects.answers import BAD_GATEWAY, FROM_OUTSIDE
from blackstart.observe.hoststate.subjects.ports import owner_of_port

_CONTAINER_PARTS = ("containers", "podman")
_OF_SERVICE = ("ports", "databases", "directories", "behaviour", "answers", "errors")
"""The kinds of losses of a running service; each can explain those after it."""


@dataclass(frozen=True, slots=True)
class RegressionCauseGroup:
    """A loss that follows from no other, and the losses that follow from it."""

    problem: StateRegression
    consequences: tuple[StateRegression, ...] = ()


def owner_of(problem: StateRegression) -> str:
    """Return the unit, or ``container KEY``, whose log may explain a problem."""
    if problem.part in _CONTAINER_PARTS:
        return f"container {problem.subject}"
    return problem.subject if problem.part == "units" else problem.owner


def group_by_cause(
    problems: Sequence[StateRegression], before: HostState
) -> list[RegressionCauseGroup]:
    """Return the causes among these problems, in their order, each with its consequences."""
    distinct = list({it.key: it for it in reversed(problems)}.values())[::-1]
    daemons = {problem.key: _program_of(problem, before) for problem in distinct}
    providers: dict[str, list[StateRegression]] = {}
    for problem in distinct:
        for name in () if problem.is_doubt else _provides(problem, before):
            providers.setdefault(name, []).append(problem)

    def provider_of(name: str, chain: Sequence[StateRegression]) -> StateRegression | None:
        """Return the first problem with a name. Sharing a supervisor does not make it a cause."""
        effect = next((link for link in reversed(chain) if daemons[link.key]), None)
        for candidate in providers.get(name, ()):
            if effect is None or name in (candidate.key, *chain[-1].needs):
                return candidate
            if candidate.owner != effect.owner or daemons[candidate.key] in (
                "",
                daemons[effect.key],
            ):
                return candidate
        return None

    def root_of(problem: StateRegression) -> StateRegression:
        chain = [problem]
        while True:
            needed = (provider_of(name, chain) for name in _needs(chain[-1], before, distinct))
            parent = next((it for it in needed if it is not None and it is not chain[-1]), None)
            if parent is None:
                return chain[-1]
            if parent in chain:  # two units that require each other
                return min(chain[chain.index(parent) :], key=distinct.index)
            chain.append(parent)

    groups: dict[str, list[StateRegression]] = {}
    for problem in distinct:
        groups.setdefault(root_of(problem).key, []).append(problem)
    return [
        RegressionCauseGroup(it, tuple(other for other in groups[it.key] if other is not it))
        for it in distinct
        if it.key in groups
    ]


def repeats_loss(
    warning: StateRegression, problems: Sequence[StateRegression], before: HostState
) -> bool:
    """Return whether a warning is about a program whose lost port is reported, with its own fix."""
    ports = (problem for problem in problems if problem.part == "ports")
    programs = (_program_of(problem, before) for problem in ports)
    return warning.part == "programs" and warning.subject in programs


def _program_of(problem: StateRegression, before: HostState) -> str:
    """Return the program that has a problem, if its owner also runs unrelated programs."""
    if not UNMANAGED.fullmatch(problem.owner):
        return daemon_of(problem, before)
    listener = before.ports.value.listeners.get(problem.port) if before.ports.value else None
    return listener.program if listener else ""


def _provides(problem: StateRegression, before: HostState) -> Iterator[str]:
    """Yield the names under which other problems can refer to this one."""
    yield problem.key
    if problem.part in ("units", "user_units", "killed", *_CONTAINER_PARTS) and owner_of(problem):
        yield owner_of(problem)
    if problem.part in _CONTAINER_PARTS:
        yield ANY_CONTAINER
    if problem.part == "units" and (instance := re.search(r"@(.+)\.service", problem.subject)):
        yield f"interface {instance[1]}"
    if problem.part == "addresses" and problem.kind != SECONDARY:
        yield f"interface {problem.subject.partition('/')[0]}"
    if problem.part in ("ports", "firewall") and problem.port:
        yield problem.port if problem.part == "ports" else f"filter {problem.port}"
    if problem.part in _OF_SERVICE and problem.owner:
        yield f"{_aspect(problem)} of {problem.owner}"
    if _is_setup(problem):
        yield f"setup of {problem.owner}"
    if problem.part == "answers":
        yield _symptom(problem, before)


def _aspect(problem: StateRegression) -> str:
    """Return a problem's part. Logged errors have their own, because they follow from any other."""
    return "errors" if (problem.part, problem.kind) == ("behaviour", "errors") else problem.part


def _is_setup(problem: StateRegression) -> bool:
    """Return whether a service was started in a way that can explain its other losses."""
    return problem.part == "behaviour" and problem.kind in ("mounts", "groups", "users")


def _losses_of(owners: Sequence[str]) -> Iterator[str]:
    for owner in owners:
        yield owner
        yield from (f"{part} of {owner}" for part in _OF_SERVICE)


def _symptom(problem: StateRegression, before: HostState) -> str:
    """Name an answer's failure, so that a server's sites with the same one share a finding."""
    servers = sorted(upstream_servers(problem, before))
    return f"{problem.owner} answers {problem.after} for {problem.needs} at {servers}"


def _stated_needs(problem: StateRegression, before: HostState) -> Iterator[str]:
    """Yield a problem's ``needs``, without those that would match another item by coincidence."""
    servers = upstream_servers(problem, before)
    # The port of a container or of another machine is not the host's port with that number.
    has_foreign_ports = bool(servers) and all(_is_other_host(name, before) for name in servers)
    listener = before.ports.value.listeners.get(problem.port) if before.ports.value else None
    for need in problem.needs:
        if need == ANY_CONTAINER and listener is not None:
            yield owner_of_port(before, problem.port, listener)
        elif not (has_foreign_ports and need.endswith("/tcp")):
            yield need


def _is_other_host(name: str, state: HostState) -> bool:
    """Return whether a name or address is certainly that of a container or of another machine."""
    addresses = {address.partition("/")[0] for address in state.addresses.value or ()}
    if re.fullmatch(r"[\d.]+", name):
        return bool(addresses) and name not in addresses and not name.startswith(("127.", "0."))
    # A container without an address uses the host's network.
    containers = (state.engines.value or {}).values()
    return any(container.name == name and container.addresses for container in containers)


def _needs(
    problem: StateRegression, before: HostState, others: Sequence[StateRegression]
) -> Iterator[str]:
    """Yield the names of what would explain a problem, the most direct first."""
    part, owner = problem.part, problem.owner
    yield from (other.key for other in others if other.explains and problem.matches(other.explains))
    if part == "units":
        units = before.units.value.units if before.units.value else {}
        yield from units[problem.subject].requires if problem.subject in units else ()
        if problem.looping or problem.after == "failed":
            yield from peers_of(problem.subject, before)
    elif part == "containers":
        yield "docker.service"
    elif part == "addresses" and problem.subject.startswith("docker0/"):
        yield "docker.service"
    elif part != "user_units" and owner:
        yield owner
    for need in _stated_needs(problem, before):
        mounts = (it for it in others if it.part == "mounts" and it.subject != "/")
        holding = [it.key for it in mounts if is_below(need.removeprefix("path "), it.subject)]
        yield from holding if need.startswith("path ") else (need,)
    if part in _OF_SERVICE:
        yield f"setup of {owner}"
        yield from _needs_of_service(problem, before)


def _needs_of_service(problem: StateRegression, before: HostState) -> Iterator[str]:
    """Yield the other losses of the same service, or of one behind it, that explain a problem."""
    part, owner = problem.part, problem.owner
    if part == "answers":
        inside = problem.key.replace(FROM_OUTSIDE, "")
        yield from (problem.port, f"filter {problem.port}", inside)
        question = question_of(problem, before)
        # A proxy that cannot reach a server over the network lacks none of its own data.
        if problem.kind != BAD_GATEWAY or not upstream_servers(problem, before):
            yield from (f"{aspect} of {owner}" for aspect in ("databases", "directories"))
        yield from _losses_of(backends_of(problem, before))
        if question is not None and not question.upstreams:
            yield from peers_of(owner, before)
            yield f"behaviour of {owner}"
        yield _symptom(problem, before)
    elif part == "behaviour" and not _is_setup(problem):
        earlier = _OF_SERVICE[: _OF_SERVICE.index(_aspect(problem)) + 1]
        yield from (f"{other} of {owner}" for other in earlier)
    elif part in ("ports", "databases", "directories"):
        yield from (f"{it} of {owner}" for it in ("ports", "databases")[: 1 + (part != "ports")])
