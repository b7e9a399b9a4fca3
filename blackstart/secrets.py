"""Resolves references to secrets, into strings that hide their value when printed.

``env:NAME`` is an environment variable, ``file:/path`` is a file that other users cannot read, and
``rack:NAME`` is a secret of the built-in rack. Each resolved secret is registered with
``blackstart.runtime.redaction``, which removes it from output.
"""

import os
import stat
from contextlib import suppress
from pathlib import Path

from pydantic import SecretStr

from blackstart.errors import UsageError
from blackstart.model.values.encodings import STRAY, decode, find_markdown_fences, stray_name
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.redaction import REDACTED, SHORTEST, register_secret

MAX_BYTES = 1 << 16
_WORLD = stat.S_IRWXO
_WHOLE_FILES = ("ca", "known_hosts", "kubeconfig", "compare", "key", "more_keys")
"""The inventory's keys for files that have public lines, such as the PEM header by which ``mask``
recognises any private key."""


class SecretText(SecretStr):
    """Text that shows as ``<secret>`` in ``str``, ``repr``, ``format`` and JSON.

    ``get_secret_value()`` returns it; call it only where the secret is used.
    """

    def _display(self) -> str:
        return REDACTED

    def __format__(self, spec: str) -> str:
        return format(REDACTED, spec)

    def __reduce__(self) -> str:
        raise TypeError("a secret cannot be pickled or copied to another process")


def resolve(reference: str, rack_secrets: Path | None, *, private: bool = True) -> SecretText:
    """Return the value of a reference, without its trailing newline.

    ``rack_secrets`` is the directory for ``rack:`` references, or ``None`` without a rack. Use
    ``private=False`` for CA certificates and host keys, which may be world-readable. Raises
    ``UsageError`` if the value is missing, empty, not text, larger than 64 KiB, or private but
    world-readable. The error never contains the value.
    """
    scheme, name = _split_reference(reference)
    if scheme == "env":
        if name not in os.environ:
            raise UsageError(f"{reference} is not set; export the environment variable {name}")
        text = os.environ[name]
    else:
        text = _read_secret_file(resolve_path(reference, rack_secrets, private=private), reference)
    text = text.rstrip("\r\n")
    if not text.strip():
        raise UsageError(f"{reference} is empty; store the secret there")
    if stray := STRAY.search(text[0] + text[-1]):
        raise UsageError(
            f"{reference} begins or ends with {stray_name(stray[0])}; remove that character"
        )
    if "\n" in text and (fence := next(find_markdown_fences(text), None)):
        raise UsageError(f"{reference}: line {fence[0]}: {fence[1]}")
    if "\0" in text:
        raise UsageError(
            f"{reference} contains null characters, so it may be UTF-16; save it as UTF-8"
        )
    if private:
        if len(text) < SHORTEST:
            raise UsageError(
                f"{reference} is shorter than {SHORTEST} characters; use a longer secret"
            )
        register_secret(text)
    return SecretText(text)


def register_secrets(document: object) -> None:
    """Resolve the readable references in a dumped inventory, so that unused ones are masked too."""
    if isinstance(document, dict):
        register_secrets([value for key, value in document.items() if key not in _WHOLE_FILES])
    elif isinstance(document, list | tuple):
        for value in document:
            register_secrets(value)
    elif isinstance(document, str) and document.startswith(("env:", "file:")):
        with suppress(UsageError):
            resolve(document, None)


def resolve_path(reference: str, rack_secrets: Path | None, *, private: bool = True) -> Path:
    """Return the path of a ``file:`` or ``rack:`` reference, for programs that read it themselves.

    Raises ``UsageError`` for ``env:``, and if the file is missing, not a regular file, or private
    but world-readable.
    """
    scheme, name = _split_reference(reference)
    if scheme == "env":
        raise UsageError(
            f"{reference} is an environment variable, but a file is needed here; use file:/path"
        )
    if scheme == "rack":
        if rack_secrets is None:
            raise UsageError(
                f"{reference} needs the rack, which is not up; run: {blackstart_command('rack up')}"
            )
        path = rack_secrets / name
    else:
        try:
            path = Path(name).expanduser()
        except RuntimeError as error:
            raise UsageError(f"{reference}: {error}; use an absolute path") from error
    try:
        found = path.stat()
    except OSError as error:
        raise UsageError(
            f"{reference}: {error.strerror}: {path}; create the file, or correct the path"
        ) from error
    if not stat.S_ISREG(found.st_mode):
        raise UsageError(f"{reference}: {path} is not a regular file; correct the path")
    if private and found.st_mode & _WORLD:
        mode = stat.S_IMODE(found.st_mode)
        raise UsageError(
            f"{reference}: every user can access {path} (mode {mode:04o}); give it mode 0600"
        )
    return path


def _split_reference(reference: str) -> tuple[str, str]:
    scheme, colon, name = reference.partition(":")
    if scheme not in {"env", "file", "rack"} or not colon or not name:
        # The value is not shown, because an invalid reference may be the secret itself.
        raise UsageError("a secret must be given as a reference: env:NAME, file:/path or rack:NAME")
    return scheme, name


def _read_secret_file(path: Path, reference: str) -> str:
    try:
        with path.open("rb") as file:
            content = file.read(MAX_BYTES + 1)
    except OSError as error:
        raise UsageError(f"{reference}: {error.strerror}: {path}; check its permissions") from error
    if len(content) > MAX_BYTES:
        raise UsageError(f"{reference}: {path} is larger than {MAX_BYTES} bytes; check the path")
    try:
        return decode(content)
    except UnicodeDecodeError:
        raise UsageError(f"{reference}: {path} is not UTF-8 text; check the path") from None
