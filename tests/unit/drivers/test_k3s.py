"""The k3s driver over real TLS: the API's words, its servers in turn, the token nowhere else."""

import json
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.drivers import k3s as module
from blackstart.drivers.k3s import K3sClient
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable, UsageError
from blackstart.model.snapshots.k3s_facts import K3sNode
from tests.support.servers.sshd import free_port
from tests.support.servers.tls_server import Authority, Reply, Server, serving
from tests.unit.drivers import k3s_responses as answers
from tests.unit.drivers.k3s_responses import NODES, READYZ, TOKEN, VERSION


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "RETRY_PAUSES_S", (0.01, 0.01))


@pytest.fixture
def api(node: Server, authority: Authority) -> Iterator[K3sClient]:
    """A cluster with one server."""
    made = cluster(authority, one=("127.0.0.1", node.port))
    yield made
    made.close()


def cluster(authority: Authority, **servers: tuple[str, int]) -> K3sClient:
    return K3sClient(servers, token=TOKEN, ca=authority.ca)


def refused(api: K3sClient) -> DriverError:
    """What asking for the nodes raises; it must."""
    with pytest.raises(DriverError) as caught:
        api.nodes()
    assert TOKEN not in str(caught.value)
    return caught.value


def test_nodes_with_their_readiness_and_their_own_addresses(api: K3sClient, node: Server) -> None:
    node.answers[NODES] = answers.nodes(
        answers.node("k2", "10.0.0.72", "Unknown"),
        answers.node("k1", "10.0.0.71", nodeInfoOfTomorrow={"a": 1}),
        answers.node("k3", "10.0.0.73", "False"),
    )
    assert api.nodes() == (
        K3sNode(
            name="k1", ready=True, why="KubeletReady: kubelet says so", addresses=("10.0.0.71",)
        ),
        K3sNode(
            name="k2",
            ready=False,
            why="NodeStatusUnknown: kubelet says so",
            addresses=("10.0.0.72",),
        ),
        K3sNode(
            name="k3", ready=False, why="KubeletNotReady: kubelet says so", addresses=("10.0.0.73",)
        ),
    )


def test_the_boot_id_is_found_by_address_and_then_by_name(api: K3sClient, node: Server) -> None:
    renamed = answers.node("new", "10.0.0.71", nodeInfo={"bootID": "current"})
    renamed["metadata"]["creationTimestamp"] = "2026-02-01T00:00:00Z"
    stale = answers.node("old", "10.0.0.71", nodeInfo={"bootID": "stale"})
    stale["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    other = answers.node("k2", "10.0.0.72", nodeInfo={"bootID": "other"})
    node.answers[NODES] = answers.nodes(stale, renamed, other, answers.node("k3", "10.0.0.73"))
    assert api.boot_id("k2", "10.0.0.71") == "current"
    assert api.boot_id("k2", "10.0.1.72") == "other"
    assert api.boot_id("k3", "10.0.0.73") is None
    assert api.boot_id("router", "10.0.0.1") is None


def test_what_keeps_pods_from_a_node(api: K3sClient, node: Server) -> None:
    ill = answers.node("k1", "10.0.0.71")
    ill["spec"]["unschedulable"] = True
    ill["status"]["conditions"].append({"type": "DiskPressure", "status": "True"})
    node.answers[NODES] = answers.nodes(ill)
    (found,) = api.nodes()
    assert (found.ready, found.cordoned, found.full) == (True, True, True)


def test_a_node_that_says_nothing_yet_is_not_ready(api: K3sClient, node: Server) -> None:
    node.answers[NODES] = answers.nodes({"metadata": {"name": "new"}})
    assert api.nodes() == (
        K3sNode(name="new", ready=False, why="the node has no Ready condition", addresses=()),
    )


def test_the_token_goes_into_the_header_and_nowhere_else(api: K3sClient, node: Server) -> None:
    node.answers |= {NODES: answers.nodes(), READYZ: Reply(body=b"ok"), VERSION: answers.version()}
    assert (api.nodes(), api.failing("one"), api.version()) == ((), (), "v1.33.6+k3s1")
    assert {asked.headers.get("Authorization") for asked in node.asked} == {f"Bearer {TOKEN}"}
    assert node.lines() == [NODES, READYZ, VERSION]
    assert TOKEN not in repr(api)


def test_the_answer_is_never_one_from_a_cache(api: K3sClient, node: Server) -> None:
    """With ``resourceVersion=0`` a server without quorum would tell old news."""
    node.answers[NODES] = answers.nodes()
    api.nodes()
    assert "resourceVersion" not in node.asked[0].path


def test_a_redirect_is_not_followed_with_the_token(api: K3sClient, node: Server) -> None:
    node.answers[NODES] = Reply(302, "Found", location="/elsewhere")
    refused(api)
    assert len(node.asked) == 1


FORBIDDEN = (
    'nodes is forbidden: User "system:serviceaccount:kube-system:drill" cannot list resource '
    '"nodes" in API group "" at the cluster scope'
)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("reply", "kind", "words"),
    [
        (
            answers.refusal(401, "Unauthorized"),
            Rejected,
            "one: 401 Unauthorized; the token is wrong or has expired, see `token:` of k3s",
        ),
        (
            answers.refusal(403, FORBIDDEN),
            Rejected,
            f"one: 403 {FORBIDDEN}; "
            "see docs/how-to/kubernetes.md for the permissions that the account needs",
        ),
        (
            answers.refusal(500, "etcdserver: request timed out"),
            Unreachable,
            "one: 500 etcdserver: request timed out",
        ),
        (
            Reply(503, "Service Unavailable", b"starting"),
            Unreachable,
            "one: 503 Service Unavailable",
        ),
        (Reply(404, "Not Found", b"[]"), Rejected, "one: 404 Not Found"),
    ],
)
def test_the_apis_own_words_are_the_message(
    reply: Reply, kind: type[DriverError], words: str, api: K3sClient, node: Server
) -> None:
    node.answers[NODES] = reply
    error = refused(api)
    assert (type(error), str(error)) == (kind, words)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "body",
    [
        b"<html>captive portal</html>",
        b"",
        b"null",
        b"[]",
        b'"text"',
        b"\xff\xfe",
        b'{"kind": "Status"}',
        b'{"items": null}',
        b'{"items": [1]}',
        b'{"items": [{}]}',
        b'{"items": [{"metadata": {"name": 7}}]}',
        b'{"items": [{"metadata": {"name": "a"}, "status": {"addresses": [{"type": "x"}]}}]}',
    ],
)
def test_what_is_no_list_of_nodes_is_rejected(body: bytes, api: K3sClient, node: Server) -> None:
    node.answers[NODES] = Reply(body=body)
    error = refused(api)
    assert isinstance(error, Rejected)
    assert str(error).startswith("one: the response is not Kubernetes API JSON: ")
    assert "\n" not in str(error)


def test_a_certificate_of_another_ca_is_refused(node: Server, tmp_path: Path) -> None:
    other = cluster(Authority.make(tmp_path, "other CA"), one=("127.0.0.1", node.port))
    error = refused(other)
    assert isinstance(error, Unreachable)
    assert str(error).startswith("one: certificate verify failed: ")
    assert str(error).endswith("; see `ca:` of k3s")
    assert node.asked == []


def test_a_certificate_for_another_address_is_refused(authority: Authority, tmp_path: Path) -> None:
    """What peers of a node that moved see."""
    with serving(authority.issue(tmp_path, "127.0.0.9")) as node:
        error = refused(cluster(authority, one=("127.0.0.1", node.port)))
    assert "IP address mismatch" in str(error)
    assert node.asked == []


def test_neither_proxy_nor_ca_comes_from_the_environment(
    node: Server, authority: Authority, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.answers[NODES] = answers.nodes()
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
    assert cluster(authority, one=("127.0.0.1", node.port)).nodes() == ()
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.ca))
    other = cluster(Authority.make(tmp_path, "other CA"), one=("127.0.0.1", node.port))
    assert "certificate verify failed" in str(refused(other))


def test_a_token_that_no_header_can_carry_is_a_mistake_and_not_shown(authority: Authority) -> None:
    with pytest.raises(UsageError, match="without spaces") as caught:
        K3sClient({"one": ("127.0.0.1", 1)}, token=f"{TOKEN}\n{TOKEN}", ca=authority.ca)
    assert TOKEN not in str(caught.value)


def test_a_ca_that_is_not_there_is_a_mistake(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"ca\.crt does not exist"):
        K3sClient({"one": ("127.0.0.1", 1)}, token=TOKEN, ca=tmp_path / "ca.crt")


def test_a_server_that_is_away_or_lost_its_datastore_is_passed_over(
    node: Server, authority: Authority, tmp_path: Path
) -> None:
    with serving(authority.issue(tmp_path, "127.0.0.2"), "127.0.0.2") as second:
        servers = {"gone": ("127.0.0.1", free_port()), "one": ("127.0.0.1", node.port)}
        api = cluster(authority, **servers, two=("127.0.0.2", second.port))
        node.answers[NODES] = answers.refusal(500, "etcdserver: no leader")
        second.answers[NODES] = answers.nodes(answers.node("k1", "10.0.0.71"))
        assert [item.name for item in api.nodes()] == ["k1"]
        assert len(node.asked) == 1
        api.nodes()
        assert len(node.asked) == 1, "the one that answered is asked first the next time"
        second.answers[NODES] = Reply(drop=True)
        error = refused(api)
        api.close()
    assert isinstance(error, Unreachable)
    assert str(error) == (
        "two: the connection was closed before the response arrived; "
        "gone: Connection refused; one: 500 etcdserver: no leader"
    )


def test_a_port_without_tls_is_named_and_passed_over(node: Server, authority: Authority) -> None:
    with socket.create_server(("127.0.0.1", 0)) as plain:
        greeting = threading.Thread(target=greet, args=(plain,))
        greeting.start()
        servers = {"ssh": ("127.0.0.1", plain.getsockname()[1]), "one": ("127.0.0.1", node.port)}
        api = cluster(authority, **servers)
        with pytest.raises(Unreachable, match=r"^ssh: this port does not speak TLS"):
            api.failing("ssh")
        node.answers[NODES] = answers.nodes()
        assert api.nodes() == ()
        api.close()
        greeting.join(5)


def greet(server: socket.socket) -> None:
    """Say what an ssh server says, to two clients."""
    for _ in range(2):
        connection, _ = server.accept()
        with connection:
            connection.sendall(b"SSH-2.0-OpenSSH_10.0\r\n")
            connection.recv(1 << 12)


def test_a_no_is_final(node: Server, authority: Authority) -> None:
    node.answers[NODES] = answers.refusal(401, "Unauthorized")
    endpoint = ("127.0.0.1", node.port)
    assert isinstance(refused(cluster(authority, one=endpoint, two=endpoint)), Rejected)
    assert len(node.asked) == 1


def in_turn(*replies: Reply):
    pending = iter(replies)
    return lambda _: next(pending)


@pytest.mark.parametrize("status", [403, 429])
def test_a_starting_or_busy_server_is_skipped(
    status: int, node: Server, authority: Authority, tmp_path: Path
) -> None:
    node.answers[NODES] = answers.refusal(status, FORBIDDEN)
    with serving(authority.issue(tmp_path, "127.0.0.1")) as ready:
        ready.answers[NODES] = answers.nodes()
        api = cluster(authority, one=("127.0.0.1", node.port), two=("127.0.0.1", ready.port))
        assert api.nodes() == ()
    assert len(node.asked) == 1


@pytest.mark.parametrize("status", [403, 429])
def test_the_only_server_is_retried(status: int, api: K3sClient, node: Server) -> None:
    refusal = answers.refusal(status, FORBIDDEN)
    node.answers[NODES] = in_turn(refusal, refusal, answers.nodes())
    node.answers[READYZ] = in_turn(refusal, Reply(body=b"ok"))
    assert (api.nodes(), api.failing("one")) == ((), ())


def test_a_lasting_403_names_the_role_even_if_another_server_is_down(
    node: Server, authority: Authority
) -> None:
    node.answers[NODES] = node.answers[READYZ] = answers.refusal(403, FORBIDDEN)
    api = cluster(authority, gone=("127.0.0.1", free_port()), one=("127.0.0.1", node.port))
    for call in (api.nodes, lambda: api.failing("one")):
        with pytest.raises(Rejected, match="permissions that the account needs"):
            call()
    assert len(node.asked) == 6


def test_a_lasting_429_is_not_blamed_on_the_login(api: K3sClient, node: Server) -> None:
    node.answers[NODES] = answers.refusal(429, "Too many requests")
    error = refused(api)
    assert (type(error), str(error)) == (Unreachable, "one: 429 Too many requests")


NOT_READY = b"[+]ping ok\n[-]etcd failed: reason withheld\n[+]log ok\nreadyz check failed\n"


def test_a_server_says_why_it_is_not_ready(api: K3sClient, node: Server) -> None:
    node.answers[READYZ] = Reply(500, "Internal Server Error", NOT_READY)
    assert api.failing("one") == ("etcd failed: reason withheld",)
    node.answers[READYZ] = Reply(503, "Service Unavailable", b"shutting down\n")
    assert api.failing("one") == ("503 shutting down",)


def test_a_server_that_does_not_say_is_not_taken_for_ready(api: K3sClient, node: Server) -> None:
    node.answers[READYZ] = answers.refusal(401, "Unauthorized")
    with pytest.raises(Rejected, match="401 Unauthorized"):
        api.failing("one")
    for reply in (Reply(drop=True), Reply(302, "Found")):
        node.answers[READYZ] = reply
        with pytest.raises(Unreachable):
            api.failing("one")


def test_a_silent_server_is_bounded(authority: Authority, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "READ_S", 0.3)
    monkeypatch.setattr(module, "CONNECT_S", 0.5)
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        api = cluster(authority, one=("127.0.0.1", listener.getsockname()[1]))
        began = time.monotonic()
        assert isinstance(refused(api), DriverError)
        assert time.monotonic() - began < 60  # it is silent for ever


def test_an_answer_that_trickles_for_ever_is_bounded(
    api: K3sClient, node: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "READ_S", 0.5)
    monkeypatch.setattr(module, "CONNECT_S", 0.5)
    body = json.dumps({"items": []}).encode()
    node.answers[NODES] = Reply(body=body, byte_s=0.2)
    assert isinstance(refused(api), TimedOut)


LEFT_BEHIND = """
import sys
from pathlib import Path
from blackstart.drivers import k3s
from blackstart.errors import DriverError

k3s.CONNECT_S = k3s.READ_S = 0.5
api = k3s.K3sClient({{"one": ("127.0.0.1", {port})}}, token="{token}", ca=Path("{ca}"))
try:
    api.{call}()
except DriverError as error:
    print(error)
sys.exit(3)
"""


@pytest.mark.extended
@pytest.mark.parametrize("call", ["nodes", "version"])
def test_a_call_that_was_left_behind_takes_no_exit_code(
    call: str, node: Server, authority: Authority
) -> None:
    """Its thread is still at work when Python ends: the process must end with its own code."""
    node.otherwise = Reply(body=b" " * 100_000, byte_s=0.002)
    program = LEFT_BEHIND.format(port=node.port, token=TOKEN, ca=authority.ca, call=call)
    ended = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, timeout=240, check=False
    )
    assert "no answer within" in ended.stdout
    assert ended.returncode == 3


def test_roles_are_read_from_labels(api: K3sClient, node: Server) -> None:
    server = answers.node("k1", "10.0.0.71")
    server["metadata"]["labels"] = {"node-role.kubernetes.io/etcd": "true", "kubernetes.io/os": "x"}
    node.answers[NODES] = answers.nodes(server)
    assert [it.roles for it in api.nodes()] == [("etcd",)]
