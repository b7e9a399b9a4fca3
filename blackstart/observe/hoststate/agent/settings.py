"""Find the data directories that a service names in its settings files."""

from __future__ import annotations

import html
import os
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache

from blackstart.linux.mounts import may_hang
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.jobs import read_text
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.processes import HostProcess

MOST_FILES = 4
MOST_PER_FILE = 4
MOST_FOLDERS = 16
_PATH_SETTING = re.compile(
    r"""(?im)(?:^|[{,])[ \t]*["']?([\w.-]{0,30}(?:data|storage|store|persist|library|media|upload"""
    r"""|state|db|download|music|folder)[\w.-]{0,30})["']?[ \t]*[:= \t][ \t]*(?:[\w.]*Path\()?"""
    r"""["']?(/[\w./@+-]*\w)/?(?=["';,\s]|$)"""
)
"""Matches a setting such as ``data_dir = /srv/wiki`` in INI, JSON, TOML, YAML or a script."""
_XML_FOLDER = re.compile(r'<folder id="([^"]+)"[^>]* path="(~?/[^"]*[^"/])/?"')
"""Matches a shared folder of Syncthing."""
_SYSTEM_FILE = re.compile(r"/(etc|opt|usr/local)/.*\.(conf|cfg|ini|json|toml|ya?ml|py|js|sh)")
_USER_FILE = re.compile(r"(config|settings)\.(ini|json|toml|xml|ya?ml)|.*\.conf")
_DIRECTORY_OPTIONS = ("--home", "-home", "--config", "--config-dir")


def configured_paths(process: HostProcess, disks: FilesystemDeviceIndex) -> dict[str, str]:
    """Return a service's data paths by the name of their setting.

    The settings are in the files that its command line names, in /etc/NAME, or in its user's
    configuration directory. Of a repeated setting, all but the last have the path in their name.
    """
    mounts = mounts_of("self")
    system = mount_at("/etc", mounts)

    def is_idle_or_remote(path: str) -> bool:
        mount = mount_at(path, mounts)
        if mount is None or mount is system:
            return False
        return bool(may_hang(mount.type) or disks.reason_to_spare(mount))

    def may_read(path: str) -> bool:
        """Return whether a read can neither hang nor wake a disk."""
        return not (is_idle_or_remote(path) or is_idle_or_remote(resolve(path, mounts)))

    paths: dict[str, str] = {}
    for file in filter(may_read, _system_files(process)):
        for name, path in _parse_settings(file, process):
            if paths.get(name, path) != path:
                paths[f"{name} {paths[name]}"] = paths[name]
            paths[name] = path
    for file in filter(may_read, _user_files(process, may_read)):
        for name, path in _parse_settings(file, process):
            paths[name if paths.get(name, path) == path else f"{name} {path}"] = path
    return paths


def _parse_settings(file: str, process: HostProcess) -> Iterator[tuple[str, str]]:
    if not os.path.isfile(file):
        return
    if not file.endswith(".xml"):
        yield from _PATH_SETTING.findall(read_text(file, 1 << 15))[:MOST_PER_FILE]
        return
    home = process.environment.get("HOME", "~")
    for name, escaped in _XML_FOLDER.findall(read_text(file, 1 << 18))[:MOST_FOLDERS]:
        path = html.unescape(escaped)
        yield f"folder {name}", home + path[1:] if path.startswith("~") else path


def _system_files(process: HostProcess) -> list[str]:
    name = re.split("[@.]", process.unit)[0]
    files = [argument.rpartition("=")[2] for argument in process.arguments[1:]]
    files += [f"/etc/{file}" for file in _list_directory("/etc") if file.startswith(f"{name}.")]
    files += [f"/etc/{name}/{file}" for file in _list_directory(f"/etc/{name}")]
    return [*dict.fromkeys(filter(_SYSTEM_FILE.fullmatch, files))][:MOST_FILES]


def _user_files(process: HostProcess, may_read: Callable[[str], bool]) -> list[str]:
    name, variable = re.split("[@.]", process.unit)[0], process.environment.get
    home = variable("HOME", "~")
    usual = [
        f"{variable('XDG_CONFIG_HOME') or f'{home}/.config'}/{name}",
        f"{variable('XDG_STATE_HOME') or f'{home}/.local/state'}/{name}",
    ]
    given = process.option(*_DIRECTORY_OPTIONS)
    return [
        f"{directory}/{file}"
        for directory in ([given] if given else usual)
        if directory.startswith("/") and may_read(directory)
        for file in filter(_USER_FILE.fullmatch, _list_directory(directory))
    ][:MOST_FILES]


@cache
def _list_directory(path: str) -> list[str]:
    with suppress(OSError):
        return sorted(name for name in os.listdir(path) if not name.startswith("."))
    return []
