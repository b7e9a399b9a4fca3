"""Public-key authentication with key files and ssh-agent, in one connection.

paramiko's own logic cannot use an agent other than ``SSH_AUTH_SOCK``, nor pick the agent's copy of
a key file that has a passphrase. OpenSSH does both.
"""

import base64
import os
import socket
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cryptography.exceptions import UnsupportedAlgorithm
from paramiko import PKey, Transport
from paramiko.agent import AgentSSH
from paramiko.pkey import UnknownKeyType
from paramiko.ssh_exception import (
    AuthenticationException,
    BadAuthenticationType,
    PasswordRequiredException,
    SSHException,
)

DEFAULT_KEYS = ("~/.ssh/id_rsa", "~/.ssh/id_ecdsa", "~/.ssh/id_ed25519")
_UNUSABLE = (ValueError, TypeError, SSHException, UnknownKeyType, UnsupportedAlgorithm)


class _SshAgentClient(AgentSSH):
    """A client of the ssh-agent at one socket. An agent that is not running has no keys."""

    def __init__(self, path: str, timeout_s: float) -> None:
        super().__init__()
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(timeout_s)
        with suppress(OSError, SSHException):
            self._socket.connect(path)
            self._connect(self._socket)  # type: ignore[attr-defined]

    def close(self) -> None:
        self._socket.close()


@dataclass(frozen=True, slots=True)
class SshKeyAuthStrategy:
    """A paramiko ``auth_strategy`` that tries ssh keys in turn, beginning with ``files``.

    If ``any_key`` is set, the agent's keys follow, and then the default key files if ``files`` is
    empty. ``agent`` is the agent's socket; ``None`` means ``SSH_AUTH_SOCK``.
    """

    user: str
    files: Sequence[Path]
    any_key: bool
    agent: Path | None
    timeout_s: float

    def authenticate(self, transport: Transport) -> None:
        """Log in, or raise ``AuthenticationException``; ``OSError`` for an unreadable key file."""
        agent = _SshAgentClient(
            str(self.agent or os.environ.get("SSH_AUTH_SOCK", "")), self.timeout_s
        )
        locked: list[Path] = []
        refusal: SSHException | None = None
        try:
            for key in self._candidate_keys(agent.get_keys(), locked):
                try:
                    further = transport.auth_publickey(self.user, key)
                except BadAuthenticationType:
                    raise
                except SSHException as error:
                    if not transport.is_active():  # sshd hangs up after MaxAuthTries
                        raise refusal or error from None
                    refusal = error
                    continue
                if further:
                    raise AuthenticationException(f"sshd also requires {', '.join(further)}")
                return
        finally:
            agent.close()
        if locked and refusal is None:
            raise PasswordRequiredException(str(locked[0]))
        raise AuthenticationException(str(refusal or "no usable key in the agent or in a key file"))

    def _candidate_keys(self, in_agent: Sequence[PKey], locked: list[Path]) -> Iterator[PKey]:
        """Yield each key once, and add the files that need a passphrase to ``locked``."""
        unused = {key.asbytes(): key for key in in_agent}
        for path in self.files:
            if key := unused.pop(_read_public_key(path), None):
                if not path.with_name(f"{path.name}-cert.pub").exists():
                    yield key
                    continue
                unused[key.asbytes()] = key
            yield from _load_private_key(path, locked)
        if not self.any_key:
            return
        yield from unused.values()
        for name in () if self.files else DEFAULT_KEYS:
            path = Path(name).expanduser()
            with suppress(OSError):
                yield from (
                    key for key in _load_private_key(path, locked) if key.asbytes() not in unused
                )


def find_locked_keys(files: Sequence[Path]) -> list[Path]:
    """Return the key files that have a passphrase."""
    locked: list[Path] = []
    for path in files:
        with suppress(OSError):
            _load_private_key(path, locked)
    return locked


def _load_private_key(path: Path, locked: list[Path]) -> list[PKey]:
    """Return the private key in a file, or nothing if paramiko cannot use it."""
    try:
        return [PKey.from_path(path)]
    except _UNUSABLE as error:
        if "password" in str(error).lower():
            locked.append(path)
        return []


def _read_public_key(path: Path) -> bytes:
    """Return the public key of a key file, which needs no passphrase; empty if there is none.

    ``path`` may itself be a public key, which selects a key in the agent (ssh_config(5)).
    """
    for file in (path.with_name(f"{path.name}.pub"), path):
        with suppress(OSError, ValueError, IndexError):
            text = file.read_text()
            if not text.startswith("-----BEGIN OPENSSH PRIVATE KEY-----"):
                return base64.b64decode(text.split()[1], validate=True)
            # PROTOCOL.key: magic, cipher, KDF, KDF options, number of keys, first public key.
            rest = base64.b64decode("".join(text.strip().splitlines()[1:-1]))
            rest = rest.removeprefix(b"openssh-key-v1\0")
            for _ in range(3):
                rest = rest[4 + int.from_bytes(rest[:4]) :]
            return rest[8 : 8 + int.from_bytes(rest[4:8])]
    return b""
