"""Build the command that sets a service's restart policy in its Compose file."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Mapping

from blackstart.observe.hoststate.agent.jobs import read_text

_BLOCK = r"[ \t]*(?:#.*)?\n((?:(?:{indent} .*|[ \t]*(?:#.*)?)\n)*)"
"""Matches what follows the colon of a mapping in block style."""


def restart_policy_edit(labels: Mapping[str, str]) -> str:
    """Return the edit of the last file that defines a container; nothing if that is not plain."""
    service, directory, names = (
        labels.get(f"com.docker.compose.{key}", "")
        for key in ("service", "project.working_dir", "project.config_files")
    )
    if not re.fullmatch(r"[\w-]+", service):
        return ""
    for name in reversed(names.split(",")):
        path = os.path.join(directory, name)
        if not (os.path.isabs(path) and os.path.isfile(path)):
            break
        if service in (text := read_text(path)):
            script = _sed_script(text + "\n", service)
            return script and shlex.join(["sed", "-i", "--follow-symlinks", script, path])
    return ""


def _child_block(text: str, key: str, indent: str) -> tuple[str, str]:
    """Return the lines below a key, and their indentation."""
    block = re.search(rf"(?m)^{indent}{key}:" + _BLOCK.format(indent=indent), text)
    first = re.search(r"(?m)^( +)[\w<]", block[1]) if block else None
    return (block[1], first[1]) if block and first else ("", "")


def _sed_script(text: str, service: str) -> str:
    """Address lines by their content, so that the edits of several services can be combined."""
    services, outer = _child_block(text, "services", "")
    settings, inner = _child_block(services, service, outer)
    if not settings or "restart_policy" in settings:
        return ""
    heading, following = f"^{outer}{service}:", f"^{outer}[^ #]"
    remove = f"/{heading}/,/{following}/{{/^{inner}restart:/d}}"
    add = rf"s/{heading}.*/&\n{inner}restart: unless-stopped/"
    return f"/^services:/,/^[^ #]/{{{remove};{add}}}"
