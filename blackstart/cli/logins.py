"""Combine the command line and the user's ssh config into the ``ssh:`` section for one host."""

import getpass
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from blackstart.drivers import known_addresses
from blackstart.drivers.ssh import config, known_hosts
from blackstart.drivers.ssh.config import SshHostConfig
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.errors import UsageError
from blackstart.model.site.ssh_access import JumpHost, SshAccess, SshLogin
from blackstart.model.values.ip_addresses import family
from blackstart.secrets import resolve, resolve_path

DEFAULT_KNOWN = SshLogin().known_hosts
OTHER_KNOWN_HOSTS = ("~/.ssh/known_hosts2", "/etc/ssh/ssh_known_hosts")
"""Other files in which OpenSSH looks for host keys."""
NO_PROXY_COMMAND = "blackstart does not support ProxyCommand in the ssh config; use ProxyJump"


@dataclass(frozen=True, slots=True)
class HostLogin:
    """The address and ssh settings with which to log in to a host.

    - ``other_user``: the user to try if the host refuses the first one.
    - ``redirected``: the ssh config maps the name to another host, or uses a jump host.
    - ``note``: which part of the ssh config was ignored; shown if the login fails.
    """

    host: str
    access: SshAccess
    other_user: str | None = None
    redirected: bool = False
    note: str = ""


def default_ssh_access(
    user: str | None, key: str | None, known: str | None, sudo_password: str | None = None
) -> SshAccess:
    """Return the ssh settings that the command line gives for all hosts. Raises ``UsageError``."""
    given = {
        "user": user,
        "key": key and key_reference(key, "--ssh-key"),
        "known_hosts": known and file_reference(known),
        "sudo_password": sudo_password,
    }
    if sudo_password:
        try:
            resolve(sudo_password, None)
        except UsageError as error:
            raise UsageError(f"--sudo-password: {error}") from None
        if sudo_password.startswith("file:"):
            given["sudo_password"] = file_reference(sudo_password.removeprefix("file:"))
    return SshAccess.model_validate({name: value for name, value in given.items() if value})


def login_for(host: str, plain: SshAccess, own: Mapping[str, Any]) -> HostLogin:
    """Work out how to log in to a host.

    In order of precedence, the settings come from ``own`` (given for this host), ``plain`` (given
    for all hosts), and the user's ssh config.
    """
    given = plain.model_dump(exclude_unset=True) | {key: it for key, it in own.items() if it}
    try:
        found = config.resolve(host, given.get("user", ""), given.get("port"))
    except UsageError as error:
        return HostLogin(
            host, SshAccess.model_validate(given), note=f"the ssh config is ignored: {error}"
        )
    if found is None:
        return HostLogin(host, SshAccess.model_validate(given))
    settings = _ssh_settings(found)
    if "key" in given:
        settings |= {"more_keys": (), "agent_keys": False}
    jumps = [_jump_host_settings(hop, first=not number) for number, hop in enumerate(found.jumps)]
    access = SshAccess.model_validate(settings | given | {"jump": jumps})
    redirected = found.hostname.lower() != host.lower() or bool(jumps)
    other_user = None
    if "user" not in given and found.user == local_user() != "root":
        # No user is named anywhere. ssh then takes the local name, and blackstart takes root.
        first, other_user = (found.user, "root") if redirected else ("root", found.user)
        access = access.model_copy(update={"user": first})
    note = NO_PROXY_COMMAND if found.has_proxy_command else ""
    return HostLogin(found.hostname, access, other_user, redirected, note)


def local_user() -> str | None:
    """Return the name of the current user, or ``None`` if the user id has no name."""
    try:
        return getpass.getuser()
    except KeyError, OSError:
        return None


def file_reference(path: str) -> str:
    """Convert a path to a ``file:`` reference for the inventory."""
    return f"file:{path if path.startswith('~/') else Path(path).absolute()}"


def key_reference(path: str, option: str) -> str:
    """Return the reference to a private key. Raises ``UsageError`` if there is no such file."""
    reference = file_reference(path)
    try:
        resolve_path(reference, None, private=not path.endswith(".pub"))
    except UsageError as error:
        raise UsageError(f"{option}: {error}") from None
    return reference


def _ssh_settings(found: SshHostConfig) -> dict[str, Any]:
    keys = []
    for path in found.identity_files:
        with suppress(UsageError):  # ssh, too, skips a key that is missing or world-readable
            keys.append(key_reference(_abbreviate_home(path), "IdentityFile"))
    has_agent = found.agent is not None or "SSH_AUTH_SOCK" in os.environ
    return {
        "user": found.user,
        "port": found.port,
        "key": next(iter(keys), None),
        "more_keys": keys[1:],
        "agent_keys": bool(keys) and has_agent and not found.identities_only,
        "agent_socket": found.agent and file_reference(_abbreviate_home(found.agent)),
        "known_hosts": file_reference(_abbreviate_home(_file_with_host_key(found))),
        "host_key_alias": found.host_key_alias,
    }


def _file_with_host_key(found: SshHostConfig) -> Path:
    """Return the known_hosts file that has the host's key, or the first configured one."""
    default = Path(DEFAULT_KNOWN.removeprefix("file:")).expanduser()
    own = [it for it in found.known_hosts if str(it) != os.devnull] or [default]
    target = SshTarget(found.hostname, found.port, "", None, own[0], alias=found.host_key_alias)
    for path in (*own, *(Path(it).expanduser() for it in OTHER_KNOWN_HOSTS)):
        with suppress(OSError):
            if target.keys_in(known_hosts.read(path)):
                return path
    return own[0]


def _jump_host_settings(found: SshHostConfig, *, first: bool) -> JumpHost:
    """Convert a jump host's ssh config into its inventory settings.

    If the ``first`` hop's name resolves to a private address, that address is stored, so that
    logins work while the site's DNS is down. A public name is kept, because its address may change.
    The names of later hops are kept too: the previous hop resolves them.
    """
    settings = _ssh_settings(found) | {"address": found.hostname}
    if first and family(found.hostname) is None:
        with suppress(OSError):
            addresses, is_stale = known_addresses.resolve(found.hostname)
            address = min(map(ip_address, addresses), key=lambda address: address.version)
            if not (is_stale or address.is_global or address.is_link_local):
                alias = found.host_key_alias or found.hostname
                settings |= {"address": str(address), "host_key_alias": alias}
    return JumpHost.model_validate(settings)


def _abbreviate_home(path: Path) -> str:
    return f"~/{path.relative_to(Path.home())}" if path.is_relative_to(Path.home()) else str(path)
