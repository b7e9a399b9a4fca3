"""The ``ssh:`` section of an inventory, and the OpenSSH command line that is equivalent to it."""

import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Annotated

from pydantic import AfterValidator

from blackstart.model.site.sections import FileReference, InventorySection, Port, Reference
from blackstart.model.values.ip_addresses import bracket_ipv6, family

_HOST_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,252}")


def _validate_host(text: str) -> str:
    if family(text) is None and not _HOST_NAME.fullmatch(text):
        raise ValueError(f"{text!r} is neither an address nor a host name; write it as 192.0.2.1")
    return text


class SshLogin(InventorySection):
    """The ssh settings that hosts and jump hosts have in common."""

    user: str = "root"
    """The user to log in as."""
    port: Port = 22
    """The ssh port."""
    key: FileReference | None = None
    """A reference to the private key. Without one, the ssh agent's keys are used."""
    known_hosts: FileReference = "file:~/.ssh/known_hosts"
    """A reference to the file of trusted host keys."""
    host_key_alias: str | None = None
    """A name under which to look up the host key, besides the host's address and name."""
    more_keys: tuple[FileReference, ...] = ()
    """References to further private keys, which are offered after ``key``."""
    agent_keys: bool = False
    """Whether the ssh agent's keys are offered even though ``key`` is set."""
    agent_socket: FileReference | None = None
    """A reference to the ssh agent's socket, instead of ``SSH_AUTH_SOCK``."""


class JumpHost(SshLogin):
    """A jump host through which ssh connects, like OpenSSH's ``ProxyJump``."""

    address: Annotated[str, AfterValidator(_validate_host)]
    """The IP address or name of the jump host."""


class SshAccess(SshLogin):
    """How blackstart logs in to hosts over ssh. Host keys are always verified."""

    jump: tuple[JumpHost, ...] = ()
    """The jump hosts to connect through, the nearest first."""
    sudo: bool = True
    """Whether a user other than root runs commands through sudo."""
    sudo_password: Reference | None = None
    """A reference to the user's password for sudo."""


def ssh_command(access: SshAccess, address: str, *program: str) -> str:
    """Return ``program`` with the arguments that log in as blackstart does."""
    return shlex.join([*program, *_ssh_options(access, access.jump), f"{access.user}@{address}"])


def _ssh_options(login: SshLogin, jumps: Sequence[JumpHost]) -> Iterator[str]:
    """Yield the ssh(1) options for the login settings that differ from OpenSSH's defaults."""
    usual = SshLogin()
    if login.port != usual.port:
        yield from ("-p", str(login.port))
    for key in filter(None, (login.key, *login.more_keys)):
        yield from ("-i", key.removeprefix("file:"))
    if login.known_hosts != usual.known_hosts:
        yield from ("-o", f"UserKnownHostsFile={_quote_file_option(login.known_hosts)}")
    if login.host_key_alias is not None:
        yield from ("-o", f"HostKeyAlias={login.host_key_alias}")
    if login.agent_socket is not None:
        yield from ("-o", f"IdentityAgent={_quote_file_option(login.agent_socket)}")
    if not jumps:
        return
    if all(_fits_proxy_jump_option(hop) for hop in jumps):
        yield from (
            "-J",
            ",".join(f"{it.user}@{bracket_ipv6(it.address)}:{it.port}" for it in jumps),
        )
        return
    *before, last = jumps
    proxy = shlex.join(["ssh", *_ssh_options(last, before), f"{last.user}@{last.address}"])
    # Each level of ssh expands the percent signs once.
    yield from ("-o", f"ProxyCommand={proxy.replace('%', '%%')} -W '[%h]:%p'")


def _quote_file_option(reference: str) -> str:
    """Return a file as the value of an ssh option, which ssh splits at unquoted spaces."""
    path = reference.removeprefix("file:")
    return f'"{path}"' if " " in path else path


def _fits_proxy_jump_option(hop: JumpHost) -> bool:
    """Return whether a jump host has only a user, address and port, as ``ssh -J`` requires."""
    return set(hop.model_dump(exclude_defaults=True)) <= {"user", "address", "port"}
