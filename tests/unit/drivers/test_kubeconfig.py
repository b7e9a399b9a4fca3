"""Kubeconfig files as people have them: which login is taken, and what is refused, and why."""

import ssl
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives import serialization as s
from ruamel.yaml import YAML

from blackstart.drivers.k3s import K3sClient
from blackstart.drivers.kubeconfig import KubeconfigCredentials, read_login
from blackstart.errors import Rejected, Unreachable, UsageError
from blackstart.runtime.redaction import redact
from blackstart.secrets import resolve_path
from tests.support.servers.tls_server import Authority, Server, serving
from tests.unit.drivers import k3s_responses as answers
from tests.unit.drivers.k3s_responses import NODES, TOKEN

# As k3s writes it, in this order, on one line each.
K3S_YAML = """\
apiVersion: v1
clusters:
- cluster:
    certificate-authority-data: {ca}
    server: https://127.0.0.1:6443
  name: default
contexts:
- context:
    cluster: default
    user: default
  name: default
current-context: default
kind: Config
preferences: {{}}
users:
- name: default
  user:
    client-certificate-data: {certificate}
    client-key-data: {key}
"""
HOME, WORK = "https://192.0.2.71:6443", "https://[2001:DB8::0:71]:6443"
SERVERS = {("192.0.2.71", 6443), ("192.0.2.72", 6443)}


def encoded(content: bytes) -> str:
    return b64encode(content).decode()


def parts(pem: Path) -> tuple[bytes, bytes]:
    """Certificate and key of a file that has both."""
    key, mark, certificate = pem.read_bytes().partition(b"-----BEGIN CERTIFICATE-----")
    return mark + certificate, key


def login(path: Path, context: str | None = None, servers: Any = SERVERS) -> KubeconfigCredentials:
    """As the harness reads it."""
    path.chmod(0o600)
    directory = path.parent / "made"
    directory.mkdir(exist_ok=True)
    return read_login(
        path,
        context,
        servers,
        checked=lambda file, private: resolve_path(f"file:{file}", None, private=private),
        directory=directory,
    )


def written(tmp_path: Path, *, current: str = "home", **users: dict[str, Any]) -> Path:
    """A kubeconfig with a context for each user; each has a cluster of its own."""
    places = {"home": HOME, "work": WORK}
    (tmp_path / "ca.crt").write_text("a CA")
    names = list(users)
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": current,
        "clusters": [
            {
                "name": f"{name}-cluster",
                "cluster": {
                    "server": places.get(name, "https://k3s.example.net"),
                    "certificate-authority": "ca.crt",
                },
            }
            for name in names
        ],
        "contexts": [
            {"name": name, "context": {"cluster": f"{name}-cluster", "user": f"{name}-user"}}
            for name in names
        ],
        "users": [{"name": f"{name}-user", "user": user} for name, user in users.items()],
    }
    path = tmp_path / "config"
    with path.open("w") as file:
        YAML(typ="safe", pure=True).dump(document, file)
    return path


def refusal(path: Path, *arguments: Any) -> str:
    with pytest.raises(UsageError) as caught:
        login(path, *arguments)
    assert str(path) in str(caught.value)
    return str(caught.value)


@pytest.fixture
def mutual(authority: Authority, tmp_path: Path) -> Iterator[Server]:
    """A server that wants a certificate of its own CA from its clients."""
    with serving(authority.issue(tmp_path, "127.0.0.1")) as server:
        assert server.context is not None
        server.context.load_verify_locations(authority.ca)
        server.context.verify_mode = ssl.CERT_REQUIRED
        server.answers[NODES] = answers.nodes(answers.node("k1", "192.0.2.71"))
        yield server


def k3s_yaml(tmp_path: Path, authority: Authority, signer: Authority | None = None) -> Path:
    certificate, key = parts((signer or authority).issue(tmp_path, "192.0.2.1"))
    path = tmp_path / "k3s.yaml"
    data = {"ca": authority.ca.read_bytes(), "certificate": certificate, "key": key}
    path.write_text(K3S_YAML.format(**{name: encoded(value) for name, value in data.items()}))
    return path


def servers(found: KubeconfigCredentials, server: Server) -> K3sClient:
    return K3sClient(
        {"k1": ("127.0.0.1", server.port)},
        token=found.token,
        ca=found.ca,
        identity=found.identity,
        source=found.source,
    )


def test_the_file_of_k3s_logs_in_by_its_client_certificate(
    mutual: Server, authority: Authority, tmp_path: Path
) -> None:
    found = login(k3s_yaml(tmp_path, authority))
    api = servers(found, mutual)
    assert [node.name for node in api.nodes()] == ["k1"]
    assert "Authorization" not in mutual.asked[0].headers
    api.close()
    left = [path.name for path in (tmp_path / "made").iterdir()]
    assert "client-key" not in left, "the key stays in the kubeconfig alone"


def test_with_it_nobody_else_is_trusted(
    mutual: Server, authority: Authority, tmp_path: Path
) -> None:
    """The server's CA is the kubeconfig's, neither the system's nor that of the login."""
    other = Authority.make(tmp_path, "other CA")
    found = login(k3s_yaml(tmp_path, other, signer=authority))
    with pytest.raises(Unreachable, match=r"certificate verify failed.*see context 'default' in /"):
        servers(found, mutual).nodes()
    assert mutual.asked == []


def test_a_login_that_has_expired_names_the_kubeconfig(
    node: Server, authority: Authority, tmp_path: Path
) -> None:
    node.answers[NODES] = answers.refusal(401, "Unauthorized")
    path = k3s_yaml(tmp_path, authority)
    with pytest.raises(Rejected) as caught:
        servers(login(path), node).nodes()
    assert str(caught.value) == (
        f"k1: 401 Unauthorized; the login is wrong or has expired, see context 'default' in {path}"
    )


@pytest.mark.parametrize("kept", ["token", "tokenFile"])
def test_a_token(kept: str, tmp_path: Path) -> None:
    (tmp_path / "token").write_text(f"{TOKEN}\n")
    (tmp_path / "token").chmod(0o600)
    user = {"token": TOKEN} if kept == "token" else {"tokenFile": "token"}
    found = login(written(tmp_path, home=user))
    assert (found.token, found.identity, found.ca) == (TOKEN, None, tmp_path / "ca.crt")
    assert TOKEN not in repr(found)
    assert TOKEN not in redact(f"it said {TOKEN}")


def test_a_file_with_a_secret_that_others_may_read_is_refused(tmp_path: Path) -> None:
    (tmp_path / "token").write_text(TOKEN)
    (tmp_path / "token").chmod(0o644)
    with pytest.raises(UsageError, match="every user can access"):
        login(written(tmp_path, home={"tokenFile": "token"}))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("context", "servers", "current", "token"),
    [
        (None, SERVERS, "home", "of home"),
        (None, SERVERS, "work", "of home"),  # kubectl works on another cluster now
        (None, {("2001:db8::71", 6443)}, "home", "of work"),
        (None, {("192.0.2.99", 6443)}, "cloud", "of cloud"),  # its server is a name
        ("cloud", SERVERS, "home", "of cloud"),
    ],
)
def test_the_context_of_the_declared_servers(
    context: str | None, servers: Any, current: str, token: str, tmp_path: Path
) -> None:
    users = {name: {"token": f"of {name}"} for name in ("home", "work", "cloud")}
    assert login(written(tmp_path, current=current, **users), context, servers).token == token


def test_contexts_that_cannot_be_told_apart_are_named(tmp_path: Path) -> None:
    path = written(tmp_path, current="", a={"token": "t"}, b={"token": "t"})
    assert "has the contexts a, b; select this cluster's" in refusal(path)
    assert "has no context 'c', only a, b" in refusal(path, "c")
    assert login(path, "b").token == "t"


@pytest.mark.parametrize(
    ("user", "words"),
    [
        ({"exec": {"command": "aws", "args": ["eks"]}}, "logs in by running a program"),
        ({"auth-provider": {"name": "oidc"}}, "logs in with an auth-provider"),
        ({"username": "admin", "password": "hunter22"}, "logs in with a password"),
        ({}, "has neither a token nor a client certificate"),
    ],
)
def test_a_login_of_another_kind_is_refused_with_a_way_out(
    user: dict[str, Any], words: str, tmp_path: Path
) -> None:
    said = refusal(written(tmp_path, home=user))
    assert f"{words}" in said
    assert said.endswith("create a service account token as in docs/how-to/kubernetes.md")
    assert "hunter22" not in said


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("spoil", "words"),
    [
        (lambda text: "", "is not a kubeconfig"),
        (lambda text: "[\n" * 5000, "is not a kubeconfig"),
        (lambda text: text.replace("contexts:", "contexts: ["), "is not a kubeconfig"),
        (lambda text: text.replace("certificate-authority-data: ", "x: "), "no certificate-auth"),
        (lambda text: text.replace("authority-data: ", "authority-data: ä"), "is not base64"),
        (lambda text: text.replace("client-key-data: ", "client-key-data: AAAA"), "are not usable"),
        (lambda text: text.replace("cluster: default", "cluster: gone"), "the cluster 'gone' but"),
        (lambda text: text.replace("- context:", "- other:"), "has the contexts none"),
        (lambda text: text + " " * (1 << 20), "is larger than 1 MiB"),
    ],
)
def test_a_file_that_was_damaged(
    spoil: Any, words: str, authority: Authority, tmp_path: Path
) -> None:
    path = k3s_yaml(tmp_path, authority)
    path.write_text(spoil(path.read_text()))
    assert words in refusal(path)


def test_a_key_with_a_password_is_refused_and_nobody_is_asked_for_it(
    authority: Authority, tmp_path: Path
) -> None:
    path = k3s_yaml(tmp_path, authority)
    certificate, key = parts(authority.issue(tmp_path, "192.0.2.1"))
    locked = s.load_pem_private_key(key, None).private_bytes(
        s.Encoding.PEM, s.PrivateFormat.PKCS8, s.BestAvailableEncryption(b"hunter22")
    )
    data = {"ca": b"a CA", "certificate": certificate, "key": locked}
    path.write_text(K3S_YAML.format(**{name: encoded(value) for name, value in data.items()}))
    assert "are not usable" in refusal(path)


@pytest.mark.parametrize("encoding", ["utf-16", "utf-8-sig"])
def test_files_that_windows_wrote(tmp_path: Path, encoding: str) -> None:
    path = written(tmp_path, home={"tokenFile": "token"})
    path.write_text(path.read_text(), encoding, newline="\r\n")
    (tmp_path / "token").touch(0o600)
    (tmp_path / "token").write_text(f"{TOKEN}\r\n", encoding)
    assert login(path).token == TOKEN


def test_what_was_pasted_with_it_is_named(tmp_path: Path) -> None:
    path = written(tmp_path, home={"token": TOKEN})
    text = path.read_text()
    path.write_text(f"```yaml\n{text}```\n")
    assert ":1: ``` is a Markdown code fence" in refusal(path)
    path.write_text(text.replace("token: ", "token:\u00a0"))
    assert "U+00A0 (no-break space)" in refusal(path)
    assert TOKEN not in refusal(path)
