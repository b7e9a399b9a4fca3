"""The JSON client of every API: one server, nothing sent twice that could matter, all bounded."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.drivers.https import JsonApiClient
from blackstart.drivers.timeouts import gather
from blackstart.errors import Unreachable, Untrusted
from tests.support.servers.json_client import BOUNDS, asking
from tests.support.servers.tls_server import Asked, Authority, Reply, Server


@pytest.fixture
def api(node: Server, authority: Authority) -> Iterator[JsonApiClient]:
    made = asking(node, authority.ca)
    yield made
    made.close()


def breaking(times: int) -> Iterator[Reply]:
    """Connections that are closed in place of an answer, as by a server that restarts."""
    yield from [Reply(drop=True)] * times
    while True:
        yield Reply(body=b"{}")


def test_a_question_whose_connection_broke_is_asked_once_more(
    node: Server, api: JsonApiClient
) -> None:
    replies = breaking(1)
    node.otherwise = lambda _: next(replies)
    assert api.request("GET", "/", BOUNDS).json() == {}
    logins = [asked.headers["Authorization"] for asked in node.asked]
    assert logins == ["No. 0", "No. 1"], "each has a login of its own"


def test_it_is_not_asked_a_third_time(node: Server, api: JsonApiClient) -> None:
    replies = breaking(2)
    node.otherwise = lambda _: next(replies)
    with pytest.raises(
        Unreachable, match=r"^one: the connection was closed before the response arrived$"
    ):
        api.request("GET", "/", BOUNDS)
    assert len(node.asked) == 2


def test_a_command_whose_connection_broke_is_never_sent_again(
    node: Server, api: JsonApiClient
) -> None:
    replies = breaking(1)
    node.otherwise = lambda _: next(replies)
    with pytest.raises(
        Unreachable, match=r"^one: the connection was closed before the response arrived$"
    ):
        api.request("POST", "/", BOUNDS)
    assert node.lines() == ["POST /"]


def test_a_command_gets_a_connection_of_its_own(node: Server, api: JsonApiClient) -> None:
    """The server may be closing an idle one right now."""
    node.otherwise = Reply(body=b"{}")
    for method in ("GET", "GET", "POST", "GET"):
        api.request(method, "/", BOUNDS, body={"a": 1} if method == "POST" else None)
    assert node.connections == 2
    assert (node.asked[2].body, node.asked[2].headers["Content-Type"]) == (
        b'{"a": 1}',
        "application/json",
    )


@pytest.mark.extended
@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
def test_a_redirect_is_an_answer(status: int, node: Server, api: JsonApiClient) -> None:
    node.otherwise = Reply(status, "Elsewhere", location="http://[not-an-address")
    assert api.request("GET", "/", BOUNDS)[:2] == (status, "Elsewhere")
    assert api.request("POST", "/", BOUNDS).status == status
    assert node.lines() == ["GET /", "POST /"]


def test_a_cookie_is_not_kept(node: Server, api: JsonApiClient) -> None:
    node.otherwise = Reply(body=b"{}", headers={"Set-Cookie": "sessionid=1; Path=/"})
    for _ in range(2):
        api.request("GET", "/", BOUNDS)
    assert not any("Cookie" in asked.headers for asked in node.asked)


@pytest.mark.extended
def test_parallel_requests_do_not_mix(node: Server, api: JsonApiClient) -> None:
    def echo(asked: Asked) -> Reply:
        return Reply(body=asked.path.encode())

    node.otherwise = echo
    paths = [f"/{number}" for number in range(40)]
    calls = {path: lambda path=path: api.request("GET", path, BOUNDS).text for path in paths}
    assert gather(calls, workers=8, timeout_s=60) == {path: path for path in paths}
    assert node.connections <= 8


@pytest.mark.parametrize("content", ["", "a CA", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END"])
def test_a_ca_file_without_a_certificate_is_named(
    content: str, node: Server, tmp_path: Path
) -> None:
    (tmp_path / "ca.crt").write_text(content)
    with pytest.raises(Untrusted) as caught:
        asking(node, tmp_path / "ca.crt").request("GET", "/", BOUNDS)
    assert str(caught.value) == (
        "one: certificate verify failed: the CA file contains no readable "
        "certificate; see `ca:` of it"
    )


def test_a_ca_file_that_is_gone_by_now_is_no_defect(
    node: Server, authority: Authority, api: JsonApiClient
) -> None:
    authority.ca.unlink()
    with pytest.raises(Unreachable, match=r"^one: .*invalid path: /.*crt$"):
        api.request("GET", "/", BOUNDS)
    assert node.asked == []
