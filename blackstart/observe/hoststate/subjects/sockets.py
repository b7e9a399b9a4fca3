"""Who may connect to the Unix sockets of services."""

from collections.abc import Mapping
from glob import escape
from typing import Any

from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState, UnixSocket
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
)
lazy from blackstart.observe.hoststate.agent.sockets import EVERYONE
lazy from blackstart.observe.hoststate.service_fixes import has_boot_settled
lazy from blackstart.observe.hoststate.subjects.unsaved_changes import group_access_advice

_EFFECTS = ("answers", "behaviour", "directories")
"""The parts in which a client shows that it cannot connect."""


def _compare_sockets(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, UnixSocket],
    new: Mapping[str, UnixSocket],
) -> None:
    packages = comparison.before.packages.value, comparison.after.packages.value
    # A new version of a program may restrict its socket on purpose.
    may_be_intended = comparison.rules.older or (all(packages) and packages[0] != packages[1])
    for path in sorted(old.keys() & new.keys()):
        was, now = old[path], new[path]
        if EVERYONE in now.clients or {*was.clients} <= {*now.clients}:
            continue
        before, after = (", ".join(it.clients) or "root" for it in (was, now))
        text = f"the socket {path} was open to {before}, and now only to {after}"
        users = _users_of(comparison.before, path)
        text += f", which excludes {join_first_names(users)}" if users else ""
        text += "; its permissions may have been set by hand" * comparison.rebooted
        # The server still works, so the loss belongs to its client.
        about: dict[str, Any] = {"owner": "".join(users[:1]), "before": before, "after": after}
        if may_be_intended:
            fix = "check that its clients can still connect"
            comparison.add_warning("sockets", text, path, fix=fix, **about)
        else:
            groups = [name[6:] for name in now.clients if name.startswith("group ")]
            group = groups[0] if len(groups) == 1 and now.gid else ""
            fix = group_access_advice(about["owner"], path, group, now.gid)
            about["final"] = comparison.rebooted and has_boot_settled(comparison.after)
            about["explains"] = tuple(
                f"{part}/of/{escape(user)}" for user in users for part in _EFFECTS
            )
            comparison.add_missing("sockets", text, fix, path, **about)


def _users_of(state: HostState, path: str) -> list[str]:
    """Return the services and containers that relied on a socket's changed permissions."""
    real_path = path.replace("/var/run/", "/run/")
    changes = state.unsaved_changes.value or ()
    return [change.owner for change in changes if change.path == real_path and change.owner]


SOCKETS = HostStateTopic(
    "sockets",
    "permissions of Unix sockets",
    _compare_sockets,
    lambda output: {path: UnixSocket(**it) for path, it in output.agent("sockets").items()},
    category=HostStateTopicGroup.SERVICES,
    traits=HostStateTopicFlag.SECONDARY,
)
