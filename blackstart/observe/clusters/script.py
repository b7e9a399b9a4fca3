"""Join the kinds' sections into a part of a host script, and parse its output into a view.

A host that belongs to no cluster starts one process for the detection, and no other.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from blackstart.drivers.sections import (
    ScriptSection,
    ScriptSectionOutput,
    ShellScriptFile,
    builtin_section,
    shell_section,
)
from blackstart.model.site.compare_options import Comparing
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
    MachineClusterReport,
)
from blackstart.observe.clusters.kind import ClusterKind
from blackstart.observe.clusters.kinds import all_kinds
from blackstart.observe.clusters.software import PROGRAMS, parse_software
from blackstart.runtime.redaction import mask_and_shorten

ABSENT = "no such cluster"
_FORBIDDEN = "requests are forbidden"
_NO_REQUESTS = ClusterVisibilityGap(
    text="its status needs requests, which are turned off",
    fix="allow them in the inventory's `compare:`, and leave out --no-state",
)
_SH = ShellScriptFile(__file__)
_DETECTION = builtin_section(
    "cluster_detection",
    _SH("detection", PROGRAMS=" ".join(PROGRAMS), PATTERN="|".join(PROGRAMS)),
    source="the clusters' status",
)
NAMES = shell_section("cluster_names", 10, _SH("names"))
"""Prints a machine's boot id, host name and addresses, for a script that has no other source."""


def cluster_sections(
    known_kinds: Collection[str] = (), options: Comparing | None = None, *, within_host: bool = True
) -> tuple[ScriptSection, ...]:
    """Return the sections of all kinds. The ``known_kinds`` are read even if not detected.

    A kind whose requests the ``options`` forbid is only detected. The kinds ``within_host`` have no
    detection; only the comparison of a host's states needs them.
    """
    sections = [_DETECTION]
    for kind in (kind for kind in all_kinds().values() if kind.detect or within_host):
        condition = "true" if kind.name in known_kinds else kind.detect
        own = kind.sections
        if (
            options
            and kind.ports
            and not (options.requests and {*kind.ports}.isdisjoint(options.exclude_ports))
        ):
            own = tuple(builtin_section(section.name, f"echo {_FORBIDDEN}") for section in own)
        sections += (_only_if(condition, section) if kind.detect else section for section in own)
    return tuple(sections)


def _only_if(condition: str, section: ScriptSection) -> ScriptSection:
    line = f"if {condition}; then {section.line}\nelse echo {ABSENT}; fi"
    return replace(section, line=line)


def parse_view(answers: Mapping[str, ScriptSectionOutput]) -> MachineClusterReport:
    """Return a machine's view. A kind whose commands failed has a cluster with an ``error``."""
    clusters = [it for kind in all_kinds().values() for it in _parse_kind(kind, answers)]
    lines = answers.get(NAMES.name, ScriptSectionOutput()).lines
    software = parse_software(answers.get(_DETECTION.name, ScriptSectionOutput()).lines)
    return MachineClusterReport(
        clusters=tuple(clusters), software=software, boot_id="".join(lines[:1]), names=lines[1:]
    )


def _parse_kind(kind: ClusterKind, answers: Mapping[str, ScriptSectionOutput]) -> Iterator[Cluster]:
    names = (section.name for section in kind.sections)
    own = {name: answers[name] for name in names if name in answers}
    if all(answer.lines == (ABSENT,) for answer in own.values()):
        return
    if all(answer.lines == (_FORBIDDEN,) for answer in own.values()):
        gap = {"lists_all_members": False, "blindspots": (_NO_REQUESTS,)}
        yield _unreadable(kind, "").model_copy(update=gap)
        return
    if error := next((answer.error for answer in own.values() if answer.error), None):
        yield _unreadable(kind, error)
        return
    try:
        clusters = [*kind.parse({name: answer.lines for name, answer in own.items()})]
    except (ValueError, LookupError, TypeError, AttributeError) as problem:
        clusters = [_unreadable(kind, mask_and_shorten(f"could not parse the output: {problem}"))]
    yield from clusters


def _unreadable(kind: ClusterKind, error: str) -> Cluster:
    return Cluster(
        kind=kind.name,
        title=kind.title,
        noun=f"{kind.title} on",
        members=(ClusterMember(is_local=True, health=ClusterMemberHealth.UNKNOWN),),
        is_within_host=not kind.detect,
        error=error,
    )
