"""The digests of the files in /etc, which are read only around an upgrade."""

import re
from collections.abc import Mapping

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.observe.hoststate.changes import OFFERED, SET_ASIDE
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import DIGEST_DIGITS
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicGroup,
    Lines,
    UnreadableHostStateError,
)
from blackstart.runtime.redaction import mask_and_shorten

_SH = ShellScriptFile(__file__)
_DIGEST = re.compile(r"\\?([0-9a-f]{64})  (/.*)")


def _parse_file_digests(lines: Lines) -> dict[str, str]:
    digests = {}
    for line in lines:
        if match := _DIGEST.fullmatch(line):
            digests[match[2]] = match[1][:DIGEST_DIGITS]
        elif "Permission denied" in line:
            raise UnreadableHostStateError("reading all of /etc requires root")
        elif "No such file" not in line:
            raise UnreadableHostStateError(mask_and_shorten(line, 80))
    if not digests:
        raise UnreadableHostStateError("no file in /etc could be read")
    return digests


def _compare_files(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    differing = sorted(path for path in {*old, *new} if old.get(path) != new.get(path))
    left_over = {path for path in differing if path.endswith((*OFFERED, *SET_ASIDE))}
    comparison.fields["questions"] = tuple(sorted(left_over & new.keys()))
    comparison.fields["files"] = {
        path: "new" if path not in old else "changed" if path in new else "removed"
        for path in differing
        if path not in left_over
    }


FILES = HostStateTopic(
    "files",
    "configuration files",
    _compare_files,
    lambda output: _parse_file_digests(output.lines("files")),
    (
        shell_section(
            "files", 90, _SH("files"), statuses=(0, 1), source="sha256sum of the files in /etc"
        ),
    ),
    category=HostStateTopicGroup.FILES,
)
