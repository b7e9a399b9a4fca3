"""Who may connect to the Unix sockets of services."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.agent.sockets import EVERYONE
from blackstart.observe.hoststate.comparison import HostStateChangesBuilder
from blackstart.observe.hoststate.model import UnixSocket
from blackstart.observe.hoststate.subject import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
)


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
        text += "; its permissions may have been set by hand" * comparison.rebooted
        about = {"owner": was.owner * was.owner.endswith(".service"), "before": before}
        if may_be_intended:
            fix = "check that its clients can still connect"
            comparison.add_warning("sockets", text, path, fix=fix, after=after, **about)
        else:
            fix = Fix.advice("", f"ls -l {shlex.quote(path)}")
            comparison.add_missing("sockets", text, fix, path, after=after, **about)


SOCKETS = HostStateTopic(
    "sockets",
    "permissions of Unix sockets",
    _compare_sockets,
    lambda output: {path: UnixSocket(**it) for path, it in output.agent("sockets").items()},
    category=HostStateTopicGroup.SERVICES,
    traits=HostStateTopicFlag.SECONDARY,
)
