"""Read each host's kernel, packages and /etc, and describe how they changed between two runs.

Only names, versions and short hashes are stored, never the content of a file.
"""

import hashlib
import json
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from datetime import UTC, datetime
from functools import partial

from pydantic import AwareDatetime

from blackstart.drivers import sections
from blackstart.model.values.observed import Record
lazy from blackstart.drivers.base import CommandRunner
lazy from blackstart.drivers.timeouts import gather
lazy from blackstart.model.outages.subjects import AT_ONCE

_SCRIPTS = sections.ShellScriptFile(__file__)
_TIMEOUTS_S = {"kernel": 10, "packages": 30, "files": 60}
_RUNNING = "running"
_CHECKSUM_LINE = re.compile(r"\\?([0-9a-f]{64})  (/.*)")
_NOT_INSTALLED = {"not-installed", "config-files"}
Entries = dict[str, str]


class HostFingerprint(Record):
    """The kernel, packages and /etc of one host. A part that could not be read is ``None``.

    Attributes:
        kernel: The running release, and the size and modification time of each boot file.
        packages: The version of each package.
        files: A short hash of each path's content, link target, mode and owner.
    """

    at: AwareDatetime
    kernel: Entries | None = None
    packages: Entries | None = None
    files: Entries | None = None

    @property
    def is_complete(self) -> bool:
        """Whether every part could be read."""
        return None not in (self.kernel, self.packages, self.files)

    @property
    def digest(self) -> str:
        """A hash that changes when any part changes."""
        return _short_hash(json.dumps([self.kernel, self.packages, self.files], sort_keys=True))

    def filled_from(self, earlier: HostFingerprint | None) -> HostFingerprint:
        """Return a copy in which the unreadable parts keep their earlier values."""
        if earlier is None:
            return self
        missing = (part for part in _TIMEOUTS_S if getattr(self, part) is None)
        return self.model_copy(update={part: getattr(earlier, part) for part in missing})


def read_fingerprints(runner: CommandRunner, hosts: Collection[str]) -> dict[str, HostFingerprint]:
    """Read the fingerprints of hosts in parallel, omitting hosts that do not respond."""
    script = [
        sections.shell_section(name, limit, _SCRIPTS(name)) for name, limit in _TIMEOUTS_S.items()
    ]
    timeout_s = sections.max_duration_s(script) + sections.LOGIN_S

    def read_host(host: str) -> HostFingerprint:
        results = sections.run(runner, host, script, timeout_s=timeout_s)
        parsers = {"kernel": _parse_kernel, "packages": _parse_packages, "files": _parse_files}
        parts = {name: parsers[name](it.lines) for name, it in results.items() if it.error is None}
        return HostFingerprint(at=datetime.now(UTC), **parts)

    results = gather(
        {host: partial(read_host, host) for host in hosts},
        workers=AT_ONCE,
        timeout_s=timeout_s * (1 + len(hosts) // AT_ONCE),
    )
    return {host: it for host, it in results.items() if isinstance(it, HostFingerprint)}


def _parse_kernel(lines: Iterable[str]) -> Entries:
    return {name: value for name, _, value in (it.partition("//") for it in lines) if value}


def _parse_packages(lines: Iterable[str]) -> Entries:
    versions = defaultdict(list)  # rpm can have several versions of a package installed
    for fields in map(str.split, lines):
        if len(fields) == 3 and fields[0] not in _NOT_INSTALLED:
            status, name, version = fields
            versions[name].append(version if status == "installed" else f"{version} ({status})")
    return {name: ", ".join(sorted(installed)) for name, installed in versions.items()}


def _parse_files(lines: Iterable[str]) -> Entries | None:
    attributes = defaultdict(list)
    for line in lines:
        if checksum := _CHECKSUM_LINE.fullmatch(line):
            attributes[checksum[2]].append(checksum[1])
        elif line.startswith("/") and "//" in line:
            path, _, value = line.partition("//")
            attributes[path].append(value)
    # No system has an empty /etc, so an empty result means that find or stat does not work.
    return {path: _short_hash(str(sorted(values))) for path, values in attributes.items()} or None


def _short_hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()[:12]


def describe_changes(before: HostFingerprint, after: HostFingerprint) -> dict[str, list[str]]:
    """Describe each difference between two fingerprints, grouped by "kernel", "files", "packages".

    Parts that are missing from either fingerprint are not compared.
    """
    return {
        "kernel": [
            f"running {old} -> {new}" if name == _RUNNING else _describe_entry(name, old, new)
            for name, old, new in _differing_entries(before.kernel, after.kernel)
        ],
        "files": [_describe_entry(*it) for it in _differing_entries(before.files, after.files)],
        "packages": [
            f"{name} {old} -> {new}" if old and new else _describe_entry(name, old, new)
            for name, old, new in _differing_entries(before.packages, after.packages)
        ],
    }


def _differing_entries(
    before: Mapping[str, str] | None, after: Mapping[str, str] | None
) -> Iterator[tuple[str, str | None, str | None]]:
    if before is not None and after is not None:
        for name in sorted(before.keys() | after.keys()):
            if before.get(name) != after.get(name):
                yield name, before.get(name), after.get(name)


def _describe_entry(name: str, old: str | None, new: str | None) -> str:
    return f"{name} {'added' if old is None else 'removed' if new is None else 'modified'}"
