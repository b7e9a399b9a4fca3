"""Read credentials from a kubeconfig, the file that kubectl uses and k3s writes as ``k3s.yaml``.

Only the CA and the credentials are used. The servers' addresses come from the inventory, because
``k3s.yaml`` has 127.0.0.1 and a kubeconfig names only one of several servers. Credential plugins
(``exec``) are rejected: they would run for every request, and may wait for user input.

``insecure-skip-tls-verify``, ``proxy-url`` and ``tls-server-name`` are ignored.
"""

import ssl
from base64 import b64decode
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError
from urllib3.util.ssl_ import create_urllib3_context

from blackstart.errors import UsageError
from blackstart.model.values.encodings import decode, find_markdown_fences, find_stray_characters
from blackstart.runtime.redaction import register_secret

MAX_BYTES = 1 << 20
DEFAULT_PORT = 443
_UNSUPPORTED_LOGINS = {
    "exec": "logs in by running a program (exec), which blackstart does not support",
    "auth-provider": "logs in with an auth-provider, which kubectl no longer supports",
    "username": "logs in with a password, which Kubernetes no longer accepts",
}
_NO_LOGIN = "has neither a token nor a client certificate"

Entry = Mapping[str, object]


@dataclass(frozen=True, slots=True)
class KubeconfigCredentials:
    """The credentials of one kubeconfig context; ``source`` names the context in error messages.

    It has a token, or an ``identity`` with a client certificate, or both.
    """

    source: str
    ca: Path
    token: str
    identity: ssl.SSLContext | None

    def __repr__(self) -> str:
        return f"KubeconfigCredentials({self.source})"


Checked = Callable[[Path, bool], Path]
"""A function that returns a path after checking that it exists, or raises ``UsageError``.

If its second argument is true, it also checks that other users cannot read the file.
"""


def read_login(
    path: Path,
    context: str | None,
    servers: Collection[tuple[str, int]],
    *,
    checked: Checked,
    directory: Path,
) -> KubeconfigCredentials:
    """Read the credentials of ``context`` from the kubeconfig at ``path``.

    Without ``context``, the context that points to one of ``servers`` is used, so that ``kubectl
    config use-context`` has no effect. The current context is the last resort.

    An embedded CA is written to a file in ``directory``. Raises ``UsageError`` if the credentials
    cannot be used.
    """
    kubeconfig = _Kubeconfig(path)
    name = kubeconfig.choose_context(context, servers)
    chosen = kubeconfig.find_entry("context", name)
    cluster = kubeconfig.find_entry("cluster", _string_value(chosen, "cluster"))
    user = kubeconfig.find_entry("user", _string_value(chosen, "user"))
    source = f"context '{name}' in {path}"
    files = _CredentialFiles(source, path.parent, directory, checked)
    ca = files.file_for(cluster, "certificate-authority")
    if ca is None:
        remedy = "add the cluster's CA: /var/lib/rancher/k3s/server/tls/server-ca.crt"
        raise UsageError(f"{source} has no certificate-authority; {remedy}")
    token = _string_value(user, "token")
    if not token and (named := files.referenced_file(user, "tokenFile", private=True)):
        token = _read_text(named).strip()
    if token:
        register_secret(token)
    identity = _load_client_certificate(files, user)
    if not token and identity is None:
        why = next(
            (problem for key, problem in _UNSUPPORTED_LOGINS.items() if key in user), _NO_LOGIN
        )
        raise UsageError(
            f"{source} {why}; create a service account token as in docs/how-to/kubernetes.md"
        )
    return KubeconfigCredentials(source, ca, token, identity)


@dataclass(frozen=True, slots=True)
class _CredentialFiles:
    """The credential files of one context, given by a path or embedded in the kubeconfig."""

    source: str
    base: Path
    directory: Path
    checked: Checked

    def file_for(self, entry: Entry, key: str, *, private: bool = False) -> Path | None:
        """Return a file with the content of ``key``; embedded data overrides a path."""
        data = _string_value(entry, f"{key}-data")
        if not data:
            return self.referenced_file(entry, key, private=private)
        made = self.directory / key
        made.touch(mode=0o600)
        try:
            made.write_bytes(b64decode("".join(data.split()), validate=True))
        except ValueError:
            raise UsageError(f"{self.source}: {key}-data is not base64; copy it again") from None
        return made

    def referenced_file(self, entry: Entry, key: str, *, private: bool) -> Path | None:
        """Return the file whose path is the value of ``key``, relative to the kubeconfig."""
        name = _string_value(entry, key)
        return self.checked(self.base / name, private) if name else None


def _load_client_certificate(files: _CredentialFiles, user: Entry) -> ssl.SSLContext | None:
    """Return a TLS context with the user's client certificate, or ``None`` if there is none."""
    certificate = files.file_for(user, "client-certificate")
    if certificate is None:
        return None
    # Unlike the standard library's default context, this one trusts no CA yet.
    context = create_urllib3_context()
    try:
        key = files.file_for(user, "client-key", private=True)
        # The empty password keeps OpenSSL from prompting on the terminal.
        context.load_cert_chain(certificate, key, password="")
    except ssl.SSLError as error:
        problem = f"{files.source}: the client certificate and key are not usable: {error.reason}"
        raise UsageError(f"{problem}; copy the file again") from None
    finally:
        (files.directory / "client-key").unlink(missing_ok=True)
    return context


class _Kubeconfig:
    """A parsed kubeconfig file that tolerates malformed entries."""

    def __init__(self, path: Path) -> None:
        self._path = path
        try:
            # Load all scalars as strings, because a token may look like a number.
            document = YAML(typ="base", pure=True).load(_read_text(path))
        except YAMLError, ValueError, OverflowError, RecursionError:
            document = None  # The parser's error would quote the file, which contains secrets.
        if not isinstance(document, Mapping) or "contexts" not in document:
            raise UsageError(f"{path} is not a kubeconfig; `kubectl config view` shows the format")
        self._document: Entry = document

    def choose_context(self, context: str | None, servers: Collection[tuple[str, int]]) -> str:
        """Return the name of the context to use. Raises ``UsageError`` if it is missing or
        ambiguous.
        """
        names = [name for name, _ in self._entries("context")]
        if context is not None:
            if context not in names:
                raise UsageError(
                    f"{self._path} has no context '{context}', only {', '.join(names) or 'none'}; "
                    "correct `context:` under `k3s:` in the inventory"
                )
            return context
        current = _string_value(self._document, "current-context")
        matching = [name for name in names if self._server_endpoint(name) in servers]
        candidates = matching or [name for name in names if name == current] or names
        if len(candidates) != 1 and current not in candidates:
            raise UsageError(
                f"{self._path} has the contexts {', '.join(candidates) or 'none'}; select this "
                "cluster's context with `context:` under `k3s:` in the inventory"
            )
        return current if current in candidates else candidates[0]

    def find_entry(self, kind: str, name: str) -> Entry:
        """Return a context, cluster or user by name. Raises ``UsageError`` if there is none."""
        for known, entry in self._entries(kind):
            if known == name:
                return entry
        raise UsageError(f"{self._path} refers to the {kind} '{name}' but does not define it")

    def _entries(self, kind: str) -> Iterator[tuple[str, Entry]]:
        listed = self._document.get(f"{kind}s")
        for item in listed if isinstance(listed, list) else ():
            entry = item.get(kind) if isinstance(item, Mapping) else None
            if isinstance(entry, Mapping):
                yield _string_value(item, "name"), entry

    def _server_endpoint(self, context: str) -> tuple[str, int] | None:
        """Return the IP address and port of a context's server; ``None`` for a host name."""
        clusters = dict(self._entries("cluster"))
        cluster = clusters.get(_string_value(self.find_entry("context", context), "cluster"), {})
        try:
            url = urlsplit(_string_value(cluster, "server"))
            return str(ip_address(url.hostname or "")), url.port or DEFAULT_PORT
        except ValueError:
            return None


def _string_value(entry: Entry, key: str) -> str:
    value = entry.get(key)
    return value if isinstance(value, str) else ""


def _read_text(path: Path) -> str:
    try:
        with path.open("rb") as file:
            content = file.read(MAX_BYTES + 1)
    except OSError as error:
        raise UsageError(f"{path}: {error.strerror}; check permissions") from None
    if len(content) > MAX_BYTES:
        raise UsageError(f"{path} is larger than {MAX_BYTES >> 20} MiB; name another file")
    text = decode(content, "replace")
    if pasted := min((*find_markdown_fences(text), *find_stray_characters(text)), default=None):
        raise UsageError(f"{path}:{pasted[0]}: {pasted[1]}")
    return text
