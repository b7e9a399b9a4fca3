"""Open one verified ssh connection within a timeout, or fail with a reason and a fix.

fabric opens it, without the files that it reads by default (``~/.ssh/config``, ``fabric.yaml``):
only the inventory counts. fabric would also accept and store any unknown host key
(``AutoAddPolicy``); here a key that is not in the declared known_hosts file is refused.
"""

import logging
import shlex
import socket
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from fabric import Config, Connection
from paramiko import PKey, RejectPolicy, SSHClient, SSHConfig, Transport
from paramiko.ssh_exception import (
    AuthenticationException,
    BadHostKeyException,
    PasswordRequiredException,
    SSHException,
)

from blackstart.drivers import known_addresses
from blackstart.drivers.ssh import known_hosts
from blackstart.drivers.ssh.keys import SshKeyAuthStrategy
from blackstart.drivers.ssh.known_hosts import KnownHosts
from blackstart.drivers.ssh.refusals import KeyRefused, LoginRefused
from blackstart.drivers.sudo import SudoSession
from blackstart.errors import DriverError, TimedOut, Unreachable
from blackstart.model.results.cause import SSH_FAILED, FindingRootCause
from blackstart.pace import paced, paced_seconds
from blackstart.runtime.invocation import blackstart_command

# SYNs are sent after 0, 1, 3 and 7 s (tcp(7)): a host that answers none of them is down or behind
# a firewall that drops them; waiting for a minute would show nothing more.
CONNECT_S = paced(10.0)
KEEPALIVE_S = 5
PEER_SILENCE_S = paced_seconds(12)
LOG = "blackstart.ssh"
_CURVE25519, _CURVE25519_LIBSSH = "curve25519-sha256", "curve25519-sha256@libssh.org"
"""Two names of one key exchange. paramiko has only the second, and a server may allow either."""
IDLE_S = 1.0
"""The interval in seconds at which an idle connection checks whether a keepalive is due.

With paramiko's default of 0.1 s, a thousand open connections use half a processor.
"""
# Python, and pytest for a drill that did not pass, would print paramiko's own tracebacks to the
# terminal; our errors have the relevant part. Disabling propagation is not enough:
# pytest 9 also listens to such loggers.
logging.getLogger(LOG).disabled = True


@dataclass(frozen=True, slots=True)
class SshTarget:
    """The address and credentials with which one host is reached over ssh.

    - ``key``, ``more_keys``: the key files, which are offered first.
    - ``any_key``: offer the agent's keys as well. They are always offered if there is no ``key``.
    - ``agent``: the agent's socket, if it is not ``SSH_AUTH_SOCK``.
    - ``alias``, ``names``: the HostKeyAlias and other names under which known_hosts may list the
      host. ssh(1) stores a key under the name that was typed, without the address.
    - ``jump``, ``sudo``: the jump host and the sudo settings that ``SshRunner`` uses.
    - ``connect``: replaces the TCP connection; it takes a timeout in seconds and returns a socket.
    - ``is_stale``: the address is only the last known one, so another known host may have it now.
    """

    address: str
    port: int
    user: str
    key: Path | None
    known_hosts: Path
    names: tuple[str, ...] = ()
    alias: str | None = None
    more_keys: tuple[Path, ...] = ()
    any_key: bool = False
    agent: Path | None = None
    jump: SshTarget | None = None
    sudo: SudoSession | None = None
    connect: Callable[[float], socket.socket] | None = None
    is_stale: bool = False

    @property
    def known_hosts_name(self) -> str:
        """Return the host's address in the notation of known_hosts."""
        return self._known_hosts_name(self.address)

    def keys_in(self, known: KnownHosts) -> list[PKey]:
        """Return this host's keys from known_hosts.

        They are looked up under its alias and address, and failing that under each of ``names``.
        The keys of a stale address count only if there are no others.
        """
        # OpenSSH stores an alias without the port.
        aliases = (
            dict.fromkeys([self.alias, self._known_hosts_name(self.alias)]) if self.alias else ()
        )
        of_alias = [key for name in aliases for key in known.keys_of(name)]
        of_address = known.keys_of(self.known_hosts_name)
        of_names = filter(None, map(known.keys_of, map(self._known_hosts_name, self.names)))
        if self.is_stale:
            return of_alias or next(of_names, of_address)
        return [*of_alias, *of_address] or next(of_names, [])

    def _known_hosts_name(self, name: str) -> str:
        return name if self.port == 22 else f"[{name}]:{self.port}"


class ConnectTimeout(Unreachable):
    """The TCP connection got no reply: the host is off, or a firewall drops the packets."""


def connect_verified(host: str, target: SshTarget, *, timeout_s: float) -> Connection:
    """Open and verify a connection, allowing ``timeout_s`` seconds for each step.

    The first step, the TCP connection, takes at most 10 s: that is enough to tell a slow host from
    an address that drops packets. Raises ``LoginRefused`` for an unknown or changed host key and
    for a refused login, otherwise ``TimedOut`` or ``Unreachable``.
    """
    files = (target.key, *target.more_keys) if target.key else target.more_keys
    login = SshKeyAuthStrategy(
        target.user, files, target.any_key or not target.key, target.agent, timeout_s
    )
    connection = Connection(
        target.address,
        user=target.user,
        port=target.port,
        config=Config(lazy=True, ssh_config=SSHConfig()),
        connect_kwargs={
            # Not fabric's connect_timeout: it is truncated to whole seconds, so 0.9 s would mean no
            # timeout.
            "timeout": timeout_s,
            "auth_strategy": login,
            "banner_timeout": timeout_s,
            "auth_timeout": timeout_s,
            "channel_timeout": timeout_s,
            "transport_factory": _create_transport,
        },
    )
    known = _load_known_hosts(host, target)
    name, keys = target.known_hosts_name, target.keys_in(known)
    try:
        try:
            _open_connection(connection, _client_trusting(name, keys), target, timeout_s)
        except BadHostKeyException as error:
            if error.key not in keys:
                raise
            # paramiko keeps one key of a type for a host; any line counts (sshd(8)).
            connection.client.close()
            _open_connection(connection, _client_trusting(name, [error.key]), target, timeout_s)
        if connection.transport.get_remote_server_key().get_base64() in known.revoked:
            raise LoginRefused(f"{host}: its host key is marked @revoked in {target.known_hosts}")
        _enable_dead_peer_detection(connection)
    except Exception as error:
        connection.client.close()
        raise to_driver_error(host, target, error) from error
    return connection


def _open_connection(
    connection: Connection, client: SSHClient, target: SshTarget, timeout_s: float
) -> None:
    connection.client = client
    # Connect the socket here: paramiko has one timeout for that and the whole key exchange, which
    # takes more than 10 s on a busy emulated processor.
    connection.connect_kwargs["sock"] = _open_socket(target, min(timeout_s, CONNECT_S))
    connection.open()


def close_connection(connection: Connection) -> None:
    """Close an open connection, and wake paramiko's thread so that it ends at once.

    The thread would otherwise wait in ``recv`` for up to ``IDLE_S``, and prevent a fork.
    """
    with suppress(OSError):
        connection.transport.sock.shutdown(socket.SHUT_RD)
    connection.client.close()


def _create_transport(sock: socket.socket, **settings: Any) -> Transport:
    """Create a transport that prefers AES-GCM, and knows both names of the Curve25519 key exchange.

    With any other cipher, paramiko compares the MAC of each packet byte by byte in Python, and a
    host's output comes in hundreds of small packets.
    """
    transport = Transport(sock, **settings)
    options = transport.get_security_options()
    options.ciphers = sorted(options.ciphers, key=lambda name: "-gcm" not in name)
    # paramiko has no public way to add a key exchange.
    methods = getattr(transport, "_kex_info", {})
    if _CURVE25519_LIBSSH in methods and _CURVE25519 not in methods:
        vars(transport)["_kex_info"] = {**methods, _CURVE25519: methods[_CURVE25519_LIBSSH]}
        options.kex = (*options.kex, _CURVE25519)
    return transport


def _open_socket(target: SshTarget, timeout_s: float) -> socket.socket:
    if target.connect is not None:
        return target.connect(timeout_s)
    return known_addresses.open_connection(target.address, target.port, timeout_s)


def _load_known_hosts(host: str, target: SshTarget) -> KnownHosts:
    try:
        return known_hosts.read(target.known_hosts)
    except OSError as error:
        words = f"known_hosts file {target.known_hosts} cannot be read ({error.strerror})"
        refused = LoginRefused(f"{host}: {words}; {_add_host_key_advice(target)}")
        refused.because = unreachable_cause(host, words, _add_host_key_advice(target), refused=True)
        raise refused from error


def _client_trusting(name: str, keys: Iterable[PKey]) -> SSHClient:
    client = SSHClient()
    client.set_missing_host_key_policy(RejectPolicy())
    client.set_log_channel(LOG)
    # paramiko keeps the last key of each type, and asks the host for the type that it got first.
    first: dict[str, PKey] = {}
    for key in keys:
        first.setdefault(key.get_name(), key)
    for key in first.values():
        client.get_host_keys().add(name, key.get_name(), key)
    return client


def _enable_dead_peer_detection(connection: Connection) -> None:
    """Make the connection fail if the peer acknowledges nothing for ``PEER_SILENCE_S`` seconds.

    paramiko sends keepalives but never checks for a reply, and TCP alone would wait for a quarter
    of an hour. TCP_USER_TIMEOUT (tcp(7)) turns an unacknowledged keepalive into an error.
    Only Linux has it; elsewhere, a dead connection costs each command its timeout.
    """
    connection.transport.set_keepalive(KEEPALIVE_S)
    raw = connection.transport.sock
    raw.settimeout(IDLE_S)
    if raw.family != socket.AF_UNIX and hasattr(socket, "TCP_USER_TIMEOUT"):
        raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, PEER_SILENCE_S * 1000)


def _add_host_key_advice(target: SshTarget) -> str:
    port = f"-p {target.port} " if target.port != 22 else ""
    return (
        f"read the host key on the host's own console, then add it to {target.known_hosts} "
        f"(`ssh-keyscan {port}{target.address}` prints the key of whatever answers now, which "
        "may be an impostor: compare before adding)"
    )


def to_driver_error(host: str, target: SshTarget, error: Exception) -> DriverError:
    """Convert a connection error to a ``DriverError`` with a readable reason and a fix."""
    if isinstance(error, DriverError):
        return error
    kind: type[DriverError] = LoginRefused
    fix = ""
    match error:
        case BadHostKeyException():
            words = (
                f"its host key differs from the one in {target.known_hosts}: the host was "
                "reinstalled, or this is an impostor"
            )
            fix = f"{_add_host_key_advice(target)} and remove the old line"
        case PasswordRequiredException():
            words = f"the key {error} has a passphrase, and blackstart cannot prompt for it"
            fix = f"load it into ssh-agent: ssh-add {shlex.quote(str(error))}"
        case AuthenticationException():
            kind = KeyRefused
            words = (
                f"login as {target.user} with {target.key or 'the keys in ssh-agent'} was "
                f"refused: {error}"
            )
        case TimeoutError():
            kind, words = ConnectTimeout, "the connection attempt timed out"
        case OSError() if error.filename is not None:
            words = f"key {error.filename} cannot be read: {error.strerror}"
        case OSError():
            kind, words = Unreachable, error.strerror or str(error)
        case EOFError():
            kind, words = Unreachable, "the connection was closed"
        case SSHException() if "not found in known_hosts" in str(error):
            words = f"its host key is not in {target.known_hosts}"
            fix = _add_host_key_advice(target)
        case SSHException() if _handshake_timed_out(error):
            kind, words = TimedOut, "the port is open, but the ssh handshake timed out"
        case _:
            kind, words = Unreachable, str(error) or type(error).__name__
    told = f"{host} ({target.address}:{target.port}): {words}"
    failure = kind(f"{told}; {fix}" if fix else told)
    if isinstance(failure, KeyRefused):
        failure.user = target.user
    failure.because = unreachable_cause(
        host, words, fix or _default_fix(error, host, target), kind is LoginRefused
    )
    return failure


def unreachable_cause(
    host: str, words: str, fix: str = "", refused: bool = False
) -> FindingRootCause:
    """Build the cause that groups all findings about a host that cannot be read over ssh."""
    what = "cannot be read" if refused else "does not answer"
    # The operating system's messages begin with a capital: "Connection refused".
    message = f"{words[:1].lower()}{words[1:]}"
    fix = fix or (
        f"check that {host} is on and reachable, then test the connection with: "
        f"{blackstart_command('doctor')}"
    )
    return FindingRootCause(host, f"{host} {what} (ssh: {message})", fix, SSH_FAILED)


def _default_fix(error: Exception, host: str, target: SshTarget) -> str:
    """Return the usual fix for a refused connection or login; empty for other errors."""
    match error:
        case ConnectionRefusedError():
            return (
                f"start sshd from the console of {host}; or correct its address or `port:`"
                f" in the inventory ({target.address}:{target.port})"
            )
        case AuthenticationException():
            return f"add your public key to authorized_keys of {target.user} on {host}"
    return ""


def _handshake_timed_out(error: SSHException) -> bool:
    """Return whether a paramiko error means that the ssh handshake timed out.

    Either ``start_client`` or paramiko's transport thread may notice the timeout first. The thread
    uses the same message for a closed connection, so its underlying exception is checked instead.
    """
    return str(error) == "No existing session" or isinstance(error.__context__, TimeoutError)
