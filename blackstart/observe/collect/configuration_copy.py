"""Verify the newest backup archive of ``/etc/pve`` by listing, unpacking and parsing it.

The archive is unpacked on its own host. Only files without secrets are transferred, and only their
keys and names are kept.
"""

import base64
import re
import shlex
from collections.abc import Sequence

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ScriptSection, ShellScriptFile, run_section, shell_section
from blackstart.drivers.timeouts import observe
from blackstart.model.site.inventory import Backup
from blackstart.model.snapshots.readiness import PveConfigBackup
from blackstart.model.values.observed import Observed
from blackstart.pace import paced

SECONDS = 25
_LISTED = "--"
_NONE = "none"
_PUBLIC = r"(^|/)(storage\.cfg|nodes/[^/]+/(qemu-server|lxc)/[0-9]+\.conf)$"
_SH = ShellScriptFile(__file__)
_SECTION = re.compile(r"^[a-z]+:\s*(\S+)\s*$")
_ENTRY = re.compile(r"^([a-z][a-z0-9_-]*):")


def config_backup_section(path: str) -> ScriptSection:
    """Build the script section that reads the newest archive below a directory."""
    return shell_section("copy", SECONDS, _SH("copy", DIRECTORY=shlex.quote(path), PUBLIC=_PUBLIC))


def collect_config_backup(runner: CommandRunner, declared: Backup) -> Observed[PveConfigBackup]:
    """Read the newest archive below the declared directory. Never raises ``DriverError``."""
    source = f"ssh {declared.host}: archives below {declared.path}"
    section, timeout_s = config_backup_section(declared.path), paced(SECONDS + 14.0)
    return observe(
        source,
        lambda: _parse_archive(run_section(runner, declared.host, section, timeout_s=timeout_s)),
    )


def _parse_archive(lines: Sequence[str]) -> PveConfigBackup:
    """Parse the archive's listing and the transferred files. Raises ``ValueError``."""
    if [line for line in lines if line] == [_NONE]:
        return PveConfigBackup.none()
    now, made_at, path = lines[0].split(" ", 2)
    end = list(lines).index(_LISTED)
    entries = [line.split(None, 5) for line in lines[1:end] if line.startswith("-")]
    names = [(int(parts[2]), parts[5]) for parts in entries if len(parts) == 6]
    texts = base64.b64decode("".join(lines[end + 1 :]))
    parsed: dict[str, tuple[str, ...]] = {}
    for size, name in names:
        if re.search(_PUBLIC, name):
            text, texts = texts[:size].decode(errors="replace"), texts[size:]
            parsed[relative_to_etc_pve(name)] = (
                _storage_names(text) if "nodes/" not in name else _config_keys(text)
            )
    return PveConfigBackup(
        path=path,
        age_s=float(int(now) - int(made_at)),
        files=tuple(sorted(relative_to_etc_pve(name) for _, name in names)),
        parsed=parsed,
    )


def relative_to_etc_pve(name: str) -> str:
    """Return an archive member's path relative to ``/etc/pve``, whatever the archive's layout."""
    return re.sub(r"^(\./|/)*((etc/)?pve/)?", "", name)


def _storage_names(text: str) -> tuple[str, ...]:
    found = (_SECTION.match(line) for line in text.splitlines())
    return tuple(match[1] for match in found if match)


def _config_keys(text: str) -> tuple[str, ...]:
    """Return the keys of a guest's current configuration, ignoring its snapshot sections."""
    current = text.partition("\n[")[0]
    found = (_ENTRY.match(line) for line in current.splitlines())
    return tuple(match[1] for match in found if match)
