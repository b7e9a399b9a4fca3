"""Turn the ``ssh:`` sections of an inventory into connections, and prompt for sudo passwords."""

import getpass
import json
import os
import socket
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from blackstart.drivers.base import CommandRunner, Tunnel
from blackstart.drivers.local import LocalCommandRunner
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.sudo import PASSWORDS, RootAccessMode, SudoSession
from blackstart.drivers.timeouts import gather
from blackstart.errors import UsageError
from blackstart.model.outages.subjects import AT_ONCE, behind_jump_hosts, hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import SshAccess, SshLogin
from blackstart.observe.collect.local_machine import local_nodes
from blackstart.pace import paced
from blackstart.runtime.invocation import sudo_password_command
from blackstart.runtime.permissions import user_name
from blackstart.runtime.redaction import register_secret
from blackstart.secrets import resolve, resolve_path

SWITCH = "BLACKSTART_SUDO"
"""The environment variable that turns sudo off for every host when it is ``no``."""
LOCAL = "localhost"
SUDO_S = paced(25.0)
"""The timeout for a login and a test of sudo. PAM delays its response to a wrong password."""


def ssh_target(
    access: SshAccess, address: str, names: tuple[str, ...] = (), secrets: Path | None = None
) -> SshTarget:
    """Build the ssh target for one login, resolving its references to keys and passwords.

    ``secrets`` is the rack's directory of secrets. Raises ``UsageError`` if a reference cannot be
    resolved.
    """
    jump: SshTarget | None = None
    for hop in access.jump:
        jump = replace(_build_target(hop, hop.address, secrets), jump=jump)
    target = replace(_build_target(access, address, secrets), names=names, jump=jump)
    if access.user == "root":
        return target
    return replace(target, sudo=_sudo_settings(access, _login_key(target), secrets))


def local_sudo(access: SshAccess) -> SudoSession | None:
    """Return the sudo settings for this computer, or ``None`` if this process is root."""
    return None if os.geteuid() == 0 else _sudo_settings(access, LOCAL, None)


def ssh_targets(
    inventory: Inventory,
    secrets: Path | None = None,
    here: Collection[str] = (),
    *,
    with_sudo: bool = True,
) -> Mapping[str, SshTarget]:
    """Return a target for every host that has a login and is not this machine."""
    guests = {name: guest.address for name, guest in inventory.guests.items()}
    nodes = {name: node.address for name, node in inventory.nodes.items()}
    return {
        name: ssh_target(
            access if with_sudo else access.model_copy(update={"sudo": False}),
            str(address),
            (name, f"{name}.{inventory.domain}"),
            secrets,
        )
        for name, address in {**guests, **nodes}.items()
        if name not in here and (access := inventory.ssh_of(name)) is not None
    }


@contextmanager
def ssh_runner(
    inventory: Inventory,
    secrets: Path | None = None,
    here: Collection[str] = (),
    reachability: UnreachableEndpoints | None = None,
) -> Iterator[SshRunner]:
    """Yield a runner for the hosts of an inventory, and disconnect it afterwards.

    On a terminal this first prompts for the sudo passwords that are needed.
    """
    targets = ssh_targets(inventory, secrets, here)
    closed = [name for name in inventory.nodes if inventory.ssh_of(name) is None]
    runner = SshRunner(targets, closed, reachability)
    try:
        local = local_runner(inventory, runner, local_nodes(inventory))
        remote_hosts = set(hosts_with_login(inventory)).difference(local.here)
        logins = [
            sudo_login(runner, host, target)
            for host, target in targets.items()
            if target.sudo is not None and host in remote_hosts
        ]
        logins += (local_sudo_login(local, host) for host in local.here if local.sudo is not None)
        prompt_for_passwords(logins)
        yield runner
    finally:
        runner.close()


def local_runner(
    inventory: Inventory, others: CommandRunner, here: Collection[str]
) -> LocalCommandRunner:
    """Return a runner that uses no ssh for the hosts in ``here``, which are this machine."""
    logins = (inventory.ssh_of(host) or SshAccess() for host in here)
    return LocalCommandRunner(here, others, next(map(local_sudo, logins), None))


@contextmanager
def command_runner(inventory: Inventory) -> Iterator[CommandRunner]:
    """Yield a runner like ``ssh_runner``, which reaches this machine's own node without ssh."""
    with ssh_runner(inventory) as over_ssh:
        yield local_runner(inventory, over_ssh, local_nodes(inventory))


@contextmanager
def runner_without_sudo(inventory: Inventory) -> Iterator[CommandRunner]:
    """Yield a runner like ``command_runner`` that never runs sudo, nor reads its passwords."""
    here = local_nodes(inventory)
    with closing(SshRunner(ssh_targets(inventory, here=here, with_sudo=False))) as remote:
        yield LocalCommandRunner(here, remote)


def tunnels_of(inventory: Inventory, runner: SshRunner) -> Mapping[str, Tunnel]:
    """Return, for each address behind a jump host, a function that opens a tunnel to it."""

    def connect(host: str, address: str, port: int, timeout_s: float) -> socket.socket:
        return runner.tunnel(host, address, port, timeout_s)

    return {
        address: partial(connect, host, address)
        for address, host in behind_jump_hosts(inventory).items()
    }


def _login_key(target: SshTarget) -> str:
    """Return the key under which the typed password of a login is passed to pytest."""
    return f"{target.user}@{target.known_hosts_name}"


@dataclass(frozen=True, slots=True)
class SudoLogin:
    """A login that may need a password; ``privilege(timeout_s=...)`` tests sudo on its host."""

    key: str
    user: str
    host: str
    sudo: SudoSession
    privilege: Callable[..., RootAccessMode]


def sudo_login(runner: SshRunner, host: str, target: SshTarget) -> SudoLogin:
    """Return the ``SudoLogin`` of an ssh target that uses sudo."""
    assert target.sudo is not None
    privilege = partial(runner.privilege, host)
    return SudoLogin(_login_key(target), target.user, host, target.sudo, privilege)


def local_sudo_login(runner: LocalCommandRunner, host: str) -> SudoLogin:
    """Return the ``SudoLogin`` of this process, which uses sudo on the local ``host``."""
    assert runner.sudo is not None
    return SudoLogin(LOCAL, user_name(), host, runner.sudo, partial(runner.privilege, host))


@contextmanager
def fresh_sudo_login(inventory: Inventory, host: str) -> Iterator[SudoLogin | None]:
    """Yield a host's ``SudoLogin`` without its declared password; ``None`` if it uses no sudo.

    Raises ``UsageError`` if the host has no login.
    """
    is_local, access = host in local_nodes(inventory), inventory.ssh_of(host)
    if access is None:
        raise UsageError(f"{host} has no ssh login in the inventory, so it runs no sudo")
    access = access.model_copy(update={"sudo_password": None})
    if is_local:
        local = LocalCommandRunner((host,), SshRunner({}), local_sudo(access))
        yield local_sudo_login(local, host) if local.sudo else None
        return
    address = (inventory.nodes.get(host) or inventory.guests[host]).address
    target = ssh_target(access, str(address), (host, f"{host}.{inventory.domain}"))
    with closing(SshRunner({host: target})) as runner:
        yield sudo_login(runner, host, target) if target.sudo else None


def prompt_for_passwords(logins: Collection[SudoLogin]) -> frozenset[str]:
    """Prompt once for all logins that need a password, then for each host that rejects it.

    Does nothing without a terminal. Returns the hosts on which a typed password works.
    """
    new = [it for it in logins if it.sudo.password is None and it.key not in _typed_passwords()]
    waiting = (
        logins_with_privilege(RootAccessMode.NEEDS_PASSWORD, new) if new and os.isatty(0) else []
    )
    accepted: set[str] = set()
    for user in dict.fromkeys(it.user for it in waiting):
        group = [it for it in waiting if it.user == user]
        for login in _prompt_for_password(group, ""):
            _prompt_for_password([login], f"sudo on {login.host} rejected that password.\n")
        accepted |= {it.host for it in group if _typed_passwords()[it.key]}
    return frozenset(accepted)


def _prompt_for_password(group: list[SudoLogin], note: str) -> list[SudoLogin]:
    """Prompt for one password for logins of the same user, and return those that reject it."""
    hosts = ", ".join(it.host for it in group)
    try:
        password = getpass.getpass(
            f"{note}[sudo] password for {group[0].user} on {hosts} (Enter to skip): "
        )
    except EOFError:
        password = ""
    rejecting = []
    if password:
        register_secret(password)
        for login in group:
            login.sudo.use_password(password)
        rejecting = logins_with_privilege(RootAccessMode.WRONG_PASSWORD, group)
    kept = {it.key: "" if it in rejecting else password for it in group}
    os.environ[PASSWORDS] = json.dumps(_typed_passwords() | kept)
    return rejecting


def logins_with_privilege(privilege: RootAccessMode, logins: list[SudoLogin]) -> list[SudoLogin]:
    """Test sudo for these logins in parallel, and return those with the given result."""
    tests = {it.host: partial(it.privilege, timeout_s=SUDO_S) for it in logins}
    answers = gather(tests, workers=AT_ONCE, timeout_s=2 * SUDO_S)
    return [it for it in logins if answers[it.host] is privilege]


def describe_missing_passwords(
    inventory: Inventory, remote: SshRunner, local: LocalCommandRunner
) -> dict[str, str]:
    """Return the remedy for each host on which sudo has lacked a password. Contacts no host."""
    sessions = {
        host: local.sudo if host in local.here else remote.target(host).sudo
        for host in hosts_with_login(inventory)
    }
    return {
        host: f"sudo on {host} needs a valid password; set `sudo_password:` in `ssh:`, or run: "
        f"{sudo_password_command(host)}"
        for host, session in sessions.items()
        if session is not None and session.lacks_password
    }


def _typed_passwords() -> dict[str, str]:
    """Return the sudo passwords that the user typed at the start of this command, by login.

    An empty password means that the user skipped the prompt, or that sudo rejected it.
    """
    typed: dict[str, str] = json.loads(os.environ.get(PASSWORDS, "{}"))
    return typed


def _sudo_settings(access: SshAccess, key: str, secrets: Path | None) -> SudoSession | None:
    if not access.sudo or os.environ.get(SWITCH) == "no":
        return None
    if access.sudo_password is not None:
        return SudoSession(resolve(access.sudo_password, secrets).get_secret_value())
    password = _typed_passwords().get(key)
    if password:
        register_secret(password)
    return SudoSession(password or None)


def _build_target(login: SshLogin, address: str, secrets: Path | None) -> SshTarget:
    def key_path(reference: str) -> Path:
        # A public key selects a key in the agent.
        return resolve_path(reference, secrets, private=not reference.endswith(".pub"))

    agent = login.agent_socket
    return SshTarget(
        address=address,
        port=login.port,
        user=login.user,
        key=key_path(login.key) if login.key else None,
        known_hosts=_resolve_known_hosts(login.known_hosts, secrets),
        alias=login.host_key_alias,
        more_keys=tuple(map(key_path, login.more_keys)),
        any_key=login.agent_keys,
        agent=Path(agent.removeprefix("file:")).expanduser() if agent else None,
    )


def _resolve_known_hosts(reference: str, secrets: Path | None) -> Path:
    """Resolve a file of host keys. It may be missing: each login then says how to add its key."""
    with suppress(RuntimeError, OSError):
        path = Path(reference.removeprefix("file:")).expanduser()
        if reference.startswith("file:") and not path.exists():
            return path
    return resolve_path(reference, secrets, private=False)
