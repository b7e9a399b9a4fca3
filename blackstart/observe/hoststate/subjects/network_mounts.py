"""Whether each network mount answers, and whether files were written beneath it."""

import posixpath
import shlex
from collections.abc import Mapping

from blackstart.model.results.coverage import count_items
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.model import NetworkMountState
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
)
lazy from blackstart.observe.hoststate.storage.repair import remount_advice
lazy from blackstart.observe.hoststate.storage.users import users_of


def _parse_network_mounts(output: HostScriptOutput) -> dict[str, NetworkMountState]:
    return {point: NetworkMountState(**fields) for point, fields in output.agent(_NAME).items()}


def _compare_network_mounts(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, NetworkMountState],
    new: Mapping[str, NetworkMountState],
) -> None:
    if comparison.rules.isolated or "mounts" in comparison.rules.omit:
        return
    for point, mount in (comparison.before.mounts.value or {}).items():
        was, now = old.get(point), new.get(point)
        if was is None or now is None:
            continue
        users = join_first_names(map(display_name, users_of([point], comparison.before)))
        name, used_by = f"{point} ({mount.source})", f"; it is used by {users}" if users else ""
        if now.error and not was.error:
            comparison.add_missing(
                "mounts",
                f"{name} is mounted, but cannot be read ({now.error}){used_by}",
                remount_advice(comparison.before, point),
                point,
                before="readable",
                after=now.error,
                external=True,
            )
        if was.hidden_files is not None and (now.hidden_files or 0) > was.hidden_files:
            files = count_items("new file", (now.hidden_files or 0) - was.hidden_files)
            text = f"{name} hides {files}, written to the local disk while it was not mounted"
            if now.hidden_names:
                text += f" (most recently {', '.join(now.hidden_names)})"
            _add_hidden_files(comparison, point, text + used_by)


def _add_hidden_files(comparison: HostStateChangesBuilder, point: str, text: str) -> None:
    subject = f"{point}#hidden"
    parent, name = map(shlex.quote, posixpath.split(point))
    listing = f"mount --bind {parent} /tmp && cd /tmp && find ./{name} -type f -ls"
    # The bind mount exists only in the private namespace of that listing.
    fix = Fix.advice("", shlex.join(["unshare", "-m", "sh", "-c", listing]))
    if comparison.rebooted:  # other subjects judge a service that starts before its mount
        comparison.add_doubt("mounts", text, subject, fix=fix)
        return
    comparison.add_loss("mounts", text, fix, subject, after="hides files", final=True)


_NAME = "network_mounts"
NETWORK_MOUNTS = HostStateTopic(
    _NAME,
    "network mounts",
    _compare_network_mounts,
    _parse_network_mounts,
    category=HostStateTopicGroup.MOUNTS,
    traits=HostStateTopicFlag.SECONDARY,
)
