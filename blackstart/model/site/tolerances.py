"""An inventory rule that rejects ``tolerate`` entries that can never match a fact.

Without it, a misspelt path would be noticed only when a drill fails because of it.
"""

from collections.abc import Iterator, Mapping

from blackstart.model.site.document import (
    Document,
    InventoryProblem,
    Path,
    Rule,
    did_you_mean,
    section,
    text,
)
lazy from blackstart.model.snapshots.facts import SiteFacts
lazy from blackstart.model.snapshots.k3s_facts import KUBERNETES

OFFLINE_PREFIX = "offline/"
"""The start of a path that applies only while a host has no internet."""

_OFFLINE_SECTIONS = ("hosts", "node", "guest", "dns", "dhcp", "maas", "service", "mount")
"""What can follow that prefix: the state of hosts, or a kind of probed subject."""

_NOT_COMPARED = {"taken_at", "leases", "ipv6_records"}

_NAMED_IN: Mapping[str, tuple[str, ...]] = {
    "hosts": ("nodes",),
    "guests": ("guests",),
    "names": ("dns", "servers"),
    "reverse": ("dns", "servers"),
    "dhcp-offers": ("dhcp",),
    "compose": ("compose",),
    "certificates": ("certificates",),
    "mounts": ("mounts",),
    "service": ("services",),
    "dns": ("dns", "servers"),
    "mount": ("mounts",),
}
"""The sections of facts that are keyed by name, and where the inventory declares those names."""

_WILD = "*?["
"""The wildcard characters of fnmatch; an asterisk matches slashes too."""


def fact_sections() -> tuple[str, ...]:
    """Return the top-level sections of the facts that a drill compares."""
    # Paths use the stored keys. Every key `undeclared_*` is compared below `undeclared`.
    keys = (field.alias or name for name, field in SiteFacts.model_fields.items())
    omitted = {*_NOT_COMPARED, "census"}
    return tuple(key for key in keys if key not in omitted and not key.startswith("undeclared_"))


def _check_tolerated_paths(document: Document) -> Iterator[InventoryProblem]:
    entries = document.get("tolerate")
    sections = (*fact_sections(), "monitors") if entries else ()
    for index, entry in enumerate(entries if isinstance(entries, list) else []):
        path = text(entry, "path") if isinstance(entry, Mapping) else None
        if path is None:
            continue
        at: Path = ("tolerate", index, "path")
        part, _, below = path.removeprefix(OFFLINE_PREFIX).partition("/")
        if path.startswith(OFFLINE_PREFIX) and part not in _OFFLINE_SECTIONS:
            what = f"the tolerated path '{path}' names nothing that is checked without the internet"
            remedy = f"continue {OFFLINE_PREFIX} with one of {', '.join(_OFFLINE_SECTIONS)}"
            yield InventoryProblem(at, what, remedy)
        elif not path.startswith(OFFLINE_PREFIX) and part not in sections:
            what = f"the tolerated path '{path}' does not begin with a known section"
            remedy = f"begin with one of {', '.join(sections)}, as in hosts/*/failed_units"
            yield InventoryProblem(at, what, remedy)
        elif (
            part in _NAMED_IN
            and below
            and not _may_match_a_name(below, _declared_names(document, part))
        ):
            declared_in = "nodes or guests" if part == "hosts" else ".".join(_NAMED_IN[part])
            what = f"the tolerated path '{path}' matches no name in {declared_in}"
            name = below.partition("/")[0]
            yield InventoryProblem(at, what, did_you_mean(name, _declared_names(document, part)))


def _declared_names(document: Document, part: str) -> Document:
    names = section(document, *_NAMED_IN[part])
    cluster = {KUBERNETES: None} if "k3s" in document else {}
    return {**names, **section(document, "guests"), **cluster} if part == "hosts" else names


def _may_match_a_name(below: str, names: Document) -> bool:
    """Return whether a path's first part, which may be a wildcard pattern, can match any name."""
    name = below.partition("/")[0]
    plain = next((name[:at] for at, letter in enumerate(name) if letter in _WILD), None)
    return name in names if plain is None else any(other.startswith(plain) for other in names)


RULES: tuple[Rule, ...] = (_check_tolerated_paths,)
