"""Look up the category and traits of the parts of a host's state."""

from collections.abc import Collection

from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subject_base import HostStateTopicFlag, HostStateTopicGroup
from blackstart.observe.hoststate.subjects import SUBJECTS
from blackstart.observe.hoststate.subjects.clusters import PART as CLUSTERS


def category_of(part: str) -> HostStateTopicGroup:
    """Return the category of a part; that of a custom subject is ``OTHER``."""
    if part == CLUSTERS:
        return HostStateTopicGroup.CLUSTERS
    return next(
        (subject.category for subject in SUBJECTS if subject.name == part),
        HostStateTopicGroup.OTHER,
    )


def parts_with(trait: HostStateTopicFlag) -> set[str]:
    """Return the names of the parts that have a trait."""
    return {subject.name for subject in SUBJECTS if trait in subject.traits}


def known_categories(state: HostState, omit: Collection[str] = ()) -> set[HostStateTopicGroup]:
    """Return the categories for which a state has data, without the parts in ``omit``."""
    parts = {subject.name for subject in SUBJECTS if getattr(state, subject.name).known}
    if state.custom:
        parts.add("custom")
    return {
        category_of(part) for part in parts - parts_with(HostStateTopicFlag.SECONDARY) - {*omit}
    }
