"""The users whose group lets them become root."""

from collections.abc import Mapping

from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
)


def _compare_admins(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    for user in sorted(old.keys() - new.keys()):
        text = f"the administrator {user} is no longer in the group {old[user]}"
        fix = f"if that is not intended, add {user} to the group {old[user]} again"
        if comparison.rules.older:
            comparison.add_warning("admins", text, user, fix=fix)
        else:
            comparison.add_missing("admins", text, fix, user, final=True)


ADMINS = HostStateTopic(
    "admins",
    "administrators",
    _compare_admins,
    lambda it: dict(it.agent("admins")),
    category=HostStateTopicGroup.SERVICES,
    traits=HostStateTopicFlag.SECONDARY,
)
