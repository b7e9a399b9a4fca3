"""Adapt this computer's name and ssh settings for the sandbox, which has no DNS or jump host."""

import glob
import os
import pwd
import re
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from blackstart.drivers.ssh import config
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.timeouts import call_with_timeout
from blackstart.errors import BlackstartError
from blackstart.pace import paced

SYSTEM_SSH_CONFIG = Path("/etc/ssh/ssh_config")
LOOKUP_S = paced(5.0)
_NAME = re.compile(r"\w[\w.-]*", re.ASCII)


def names_of(name: str, target: SshTarget) -> list[str]:
    """Return the names by which the owner's tools may know a host."""
    names = [name, *target.names, f"{name}.local", target.alias or ""]
    with suppress(BlackstartError):
        names += [it.hostname for it in (config.resolve(name),) if it]
    with suppress(BlackstartError, OSError):
        lookup = lambda: socket.gethostbyaddr(target.address)  # noqa: E731
        canonical, aliases, _ = call_with_timeout(lookup, timeout_s=LOOKUP_S, what="DNS")
        names += [canonical, *aliases]
    return [it for it in dict.fromkeys(names) if _NAME.fullmatch(it) and it != "localhost"]


def files_for(names: list[str], target: SshTarget) -> dict[str, str]:
    """Return the content of each file that the sandbox replaces."""
    files = {"/etc/hosts": f"{_read('/etc/hosts')}\n{target.address} {' '.join(names)}\n"}
    # In a user namespace root's files belong to nobody, and ssh refuses to include such a file.
    _add_included(SYSTEM_SSH_CONFIG, files)
    with suppress(KeyError):
        user = pwd.getpwuid(os.getuid())
        if f"\n{user.pw_name}:" not in f"\n{_read('/etc/passwd')}":  # it is in LDAP, for example
            files["/etc/passwd"] = f"{':'.join(map(str, user))}\n{_read('/etc/passwd')}"
        if target.jump is not None:
            own = f"{user.pw_dir}/.ssh/config"
            direct = f"Host {' '.join(names)} {target.address}\n  ProxyCommand none\nHost *\n"
            files[own] = direct + _read(own)
    return files


def _add_included(file: Path, files: dict[str, str]) -> None:
    for path in _included_by(file):
        if path not in files:
            files[path] = _read(path)
            _add_included(Path(path), files)


def _included_by(file: Path) -> Iterator[str]:
    for patterns in re.findall(r"(?im)^\s*Include[\s=]+(.*)", _read(file)):
        for pattern in patterns.split():
            found = glob.glob(str(SYSTEM_SSH_CONFIG.parent / pattern.strip('"')))  # noqa: PTH207
            yield from (it for it in found if os.access(it, os.R_OK) and Path(it).is_file())


def _read(path: str | Path) -> str:
    try:
        return Path(path).read_text(errors="surrogateescape")
    except OSError:
        return ""
