"""The ``ssh:`` section of an inventory, and the OpenSSH command line that is equivalent to it."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Annotated

from pydantic import AfterValidator

from blackstart.model.families import family, in_url
from blackstart.model.parts import FileReference, Part, Port, Reference

_HOST_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,252}")


def _host(text: str) -> str:
    if family(text) is None and not _HOST_NAME.fullmatch(text):
        raise ValueError(f"{text!r} is neither an address nor a host name; write it as 192.0.2.1")
    return text


class SshLogin(Part):
    """The settings that hosts and jump hosts have in common."""

    user: str = "root"
    port: Port = 22
    key: FileReference | None = None
    known_hosts: FileReference = "file:~/.ssh/known_hosts"
    host_key_alias: str | None = None
    more_keys: tuple[FileReference, ...] = ()
    agent_keys: bool = False
    agent_socket: FileReference | None = None


class JumpHost(SshLogin):
    """A host through which ssh connects (ssh_config(5), ProxyJump).

    ``address`` may be a name. The other keys mean the same as in ``ssh:``.
    """

    address: Annotated[str, AfterValidator(_host)]


class SshAccess(SshLogin):
    """How hosts are reached by ssh. Host keys are verified against ``known_hosts``.

    A host key is looked up by the host's address, its name, or ``host_key_alias``. ``key`` and
    ``more_keys`` are offered first, then the agent's keys if there is no ``key`` or ``agent_keys``
    is true. ``agent_socket`` replaces ``SSH_AUTH_SOCK``. ``jump`` lists jump hosts, the nearest
    first. A ``user`` other than root runs commands through sudo, unless ``sudo`` is false;
    ``sudo_password`` refers to the password for that.
    """

    jump: tuple[JumpHost, ...] = ()
    sudo: bool = True
    sudo_password: Reference | None = None


def ssh_command(access: SshAccess, address: str, *program: str) -> str:
    """Return ``program`` with the arguments that log in as blackstart does."""
    return shlex.join([*program, *_options(access, access.jump), f"{access.user}@{address}"])


def _options(login: SshLogin, jumps: Sequence[JumpHost]) -> Iterator[str]:
    """Yield the options of ssh(1) for all that differs from its defaults."""
    usual = SshLogin()
    if login.port != usual.port:
        yield from ("-p", str(login.port))
    for key in filter(None, (login.key, *login.more_keys)):
        yield from ("-i", key.removeprefix("file:"))
    if login.known_hosts != usual.known_hosts:
        yield from ("-o", f"UserKnownHostsFile={_file(login.known_hosts)}")
    if login.host_key_alias is not None:
        yield from ("-o", f"HostKeyAlias={login.host_key_alias}")
    if login.agent_socket is not None:
        yield from ("-o", f"IdentityAgent={_file(login.agent_socket)}")
    if not jumps:
        return
    if all(_fits_dash_j(hop) for hop in jumps):
        yield from ("-J", ",".join(f"{it.user}@{in_url(it.address)}:{it.port}" for it in jumps))
        return
    *before, last = jumps
    proxy = shlex.join(["ssh", *_options(last, before), f"{last.user}@{last.address}"])
    # Each level of ssh expands the percent signs once.
    yield from ("-o", f"ProxyCommand={proxy.replace('%', '%%')} -W '[%h]:%p'")


def _file(reference: str) -> str:
    """Return a file as the value of an ssh option, which ssh splits at unquoted spaces."""
    path = reference.removeprefix("file:")
    return f'"{path}"' if " " in path else path


def _fits_dash_j(hop: JumpHost) -> bool:
    """Whether user, address and port say it all: ``ssh -J`` takes nothing else."""
    return set(hop.model_dump(exclude_defaults=True)) <= {"user", "address", "port"}
