"""Calls of the MAAS API: signed anew each time, bounded, to nobody else, and nothing sent twice."""

import re
import socket
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from blackstart.drivers.https import HttpResponse, JsonApiClient
from blackstart.drivers.maas import api as maas_api
from blackstart.drivers.maas.api import MaasApiClient, MaasApiKey, parse_key
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable, UsageError
from blackstart.model.results.reachability import ConnectivityState
from blackstart.observe.doctor.run import result_for_error
from blackstart.runtime.redaction import REDACTED, redact
from tests.support.servers.sshd import free_port
from tests.support.servers.tls_server import Authority, Reply, Server, serving

TOKEN, SECRET = "tok4Zq8sWx2eRt6yUi", "sEc9kLm3nBv7cXz1aQwErTyUiOp"
KEY = MaasApiKey("cOnSuMeR1", TOKEN, SECRET)
BASE = "/MAAS/api/2.0"


@pytest.fixture
def api(node: Server, authority: Authority) -> Iterator[MaasApiClient]:
    """A client of the server ``node``."""
    made = MaasApiClient(f"https://127.0.0.1:{node.port}/MAAS/", key=KEY, ca=authority.ca)
    yield made
    made.close()


def refusal(api: MaasApiClient, method: str = "get") -> DriverError:
    """What a call raises; it must raise."""
    with pytest.raises(DriverError) as caught:
        getattr(api, method)("version/")
    return caught.value


def login(node: Server) -> list[dict[str, str]]:
    """What each request was signed with."""
    return [
        dict(re.findall(r'(oauth_\w+)="([^"]*)"', asked.headers["Authorization"]))
        for asked in node.asked
    ]


def test_every_call_is_signed_anew_and_one_connection_serves_them(
    node: Server, api: MaasApiClient
) -> None:
    node.answers[f"GET {BASE}/version/"] = Reply(body=b'{"version": "3.6.1"}')
    for _ in range(3):
        assert api.get("version/") == {"version": "3.6.1"}
    signed = login(node)
    assert {len({entry[name] for entry in signed}) for name in ("oauth_nonce",)} == {3}
    assert {entry["oauth_signature"] for entry in signed} == {f"%26{SECRET}"}
    assert {entry["oauth_signature_method"] for entry in signed} == {"PLAINTEXT"}
    assert node.connections == 1


def test_parameters_go_into_the_query(node: Server, api: MaasApiClient) -> None:
    node.answers[f"GET {BASE}/events/"] = Reply(body=b"{}")
    node.answers[f"POST {BASE}/boot-resources/"] = Reply(body=b"Import of boot resources started")
    api.get("events/", op="query", limit=5)
    api.post("boot-resources/", op="import")
    assert node.lines() == [
        f"GET {BASE}/events/?op=query&limit=5",
        f"POST {BASE}/boot-resources/?op=import",
    ]


@pytest.mark.parametrize("text", ["", "a:b", "a:b:c:d", "a::c", "a:b:", "a:b:c d", "a=b:c:d"])
def test_what_is_no_key_is_refused_without_being_shown(text: str) -> None:
    with pytest.raises(UsageError, match=r"not of the form CONSUMER:TOKEN:SECRET$"):
        parse_key(text)


def test_a_key_is_taken_apart_and_its_private_parts_are_known_as_secrets() -> None:
    assert parse_key(f"cOnSuMeR1:{TOKEN}:{SECRET}\n") == KEY
    assert redact(f"a {TOKEN} b {SECRET} c") == f"a {REDACTED} b {REDACTED} c"
    assert not any(private in repr(KEY) for private in (TOKEN, SECRET))


def test_a_redirect_is_not_followed_with_the_key(
    node: Server, api: MaasApiClient, authority: Authority, tmp_path: Path
) -> None:
    with serving(authority.issue(tmp_path, "127.0.0.1")) as other:
        other.otherwise = Reply(body=b"{}")
        elsewhere = f"https://127.0.0.1:{other.port}{BASE}/version/"
        node.otherwise = Reply(302, "Found", headers={"Location": elsewhere})
        error = refusal(api)
    assert (
        str(error)
        == "302 the server redirects, and blackstart does not send the API key to a redirect "
        "target; correct `url:`"
    )
    assert other.asked == []


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("status", [502, 503, 504])
def test_a_gateways_answer_is_no_answer_of_maas(
    status: int, node: Server, api: MaasApiClient
) -> None:
    node.otherwise = Reply(status, "busy", b"<title>\nBad  Gateway</title><body>long</body>")
    assert (type(refusal(api)), str(refusal(api))) == (
        Unreachable,
        f"MAAS responded with status {status}: Bad Gateway",
    )


def test_an_error_of_its_own_is_cut_to_a_line(node: Server, api: MaasApiClient) -> None:
    node.otherwise = Reply(500, "no", b"Traceback\n" + b"x" * 5000)
    error = refusal(api)
    assert isinstance(error, Rejected)
    assert re.fullmatch(r"500 Traceback x+…", str(error))
    assert len(str(error)) < 250


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("body", [b"<html><title>captive portal</title>", b"", b"[" * 100_000])
def test_what_is_no_json_is_rejected(body: bytes, node: Server, api: MaasApiClient) -> None:
    node.otherwise = Reply(body=body)
    assert str(refusal(api)).startswith("MAAS did not respond with JSON: ")


def test_a_dropped_connection_is_unreachable_and_a_post_is_not_sent_again(
    node: Server, api: MaasApiClient
) -> None:
    node.otherwise = Reply(drop=True)
    assert isinstance(refusal(api, "post"), Unreachable)
    assert len(node.asked) == 1


@pytest.mark.extended
def test_silence_is_bounded(
    authority: Authority, monkeypatch: pytest.MonkeyPatch, node: Server, api: MaasApiClient
) -> None:
    monkeypatch.setattr(maas_api, "READ_S", 0.3)
    monkeypatch.setattr(maas_api, "CALL_S", 0.9)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        started = time.monotonic()
        error = refusal(MaasApiClient(f"https://127.0.0.1:{port}/MAAS", key=KEY, ca=authority.ca))
        assert time.monotonic() - started < 60  # it is silent for ever
    assert isinstance(error, TimedOut | Unreachable)
    node.otherwise = Reply(body=b"[" * 1000, byte_s=0.1)
    assert "no answer within 1 s" in str(refusal(api))
    monkeypatch.setattr(maas_api, "CONNECT_S", 0.2)
    monkeypatch.setattr(maas_api, "CALL_S", 60.0)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        error = refusal(MaasApiClient(f"https://127.0.0.1:{port}/MAAS", key=KEY, ca=authority.ca))
    assert "no TLS connection within 0 s" in str(error)


def test_silence_without_tls_says_nothing_of_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(maas_api, "READ_S", 0.3)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        error = refusal(MaasApiClient(f"http://127.0.0.1:{port}/MAAS", key=KEY, ca=None))
    assert str(error) == "MAAS: no answer within 0 s"


def test_nobody_at_the_port(authority: Authority) -> None:
    url = f"https://127.0.0.1:{free_port()}/MAAS"
    error = refusal(MaasApiClient(url, key=KEY, ca=authority.ca))
    assert (type(error), str(error)) == (Unreachable, "MAAS: Connection refused")


def test_another_ca_and_another_address_are_refused(
    node: Server, authority: Authority, tmp_path: Path
) -> None:
    other = Authority.make(tmp_path, "other CA")
    url = f"https://127.0.0.1:{node.port}/MAAS"
    assert "certificate verify failed" in str(refusal(MaasApiClient(url, key=KEY, ca=other.ca)))
    with serving(authority.issue(tmp_path, "127.0.0.9")) as stranger:
        url = f"https://127.0.0.1:{stranger.port}/MAAS"
        error = refusal(MaasApiClient(url, key=KEY, ca=authority.ca))
    assert "certificate verify failed" in str(error)
    assert node.asked == stranger.asked == []


def test_the_environment_changes_neither_trust_nor_way(
    node: Server, authority: Authority, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    netrc = tmp_path / "netrc"
    netrc.write_text("machine 127.0.0.1 login other password other\n")
    monkeypatch.setenv("NETRC", str(netrc))
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
    other = Authority.make(tmp_path, "other CA")
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(authority.ca))
    url = f"https://127.0.0.1:{node.port}/MAAS"
    node.otherwise = Reply(body=b"1")
    assert "certificate verify failed" in str(refusal(MaasApiClient(url, key=KEY, ca=other.ca)))
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(other.ca))
    api = MaasApiClient(url, key=KEY, ca=authority.ca)
    assert api.get("version/") == 1
    api.close()
    assert login(node)[0]["oauth_token"] == TOKEN


class _Plain(BaseHTTPRequestHandler):
    status = 200

    def do_GET(self) -> None:
        """Whoever asks is answered."""
        self.send_response(self.status)
        self.send_header("Content-Length", "1")
        self.end_headers()
        self.wfile.write(b"1")

    def log_message(self, *_: object) -> None:
        """Silence."""


@pytest.fixture
def plain() -> Iterator[str]:
    """Address and port of a server without TLS."""
    with HTTPServer(("127.0.0.1", 0), _Plain) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield f"127.0.0.1:{server.server_address[1]}"
        server.shutdown()
        thread.join(5)


def test_without_tls_where_the_inventory_says_so(plain: str) -> None:
    api = MaasApiClient(f"http://{plain}/MAAS", key=KEY, ca=None)
    assert api.get("version/") == 1
    api.close()


def test_https_to_a_port_without_tls(plain: str, authority: Authority) -> None:
    error = refusal(MaasApiClient(f"https://{plain}/MAAS", key=KEY, ca=authority.ca))
    assert str(error) == (
        "MAAS: this port does not speak TLS; use the server's TLS port, "
        f"or set the URL to http://{plain}/MAAS"
    )
    assert result_for_error("maas", error).state is ConnectivityState.WRONG


@pytest.mark.extended
@pytest.mark.parametrize("says_so", [False, True])
def test_http_to_a_port_with_tls(
    says_so: bool, node: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Python's server closes the connection; nginx and Go's answer 400, without TLS."""
    if says_so:
        words = b"<title>400 The plain HTTP request was sent to HTTPS port</title>"
        answer = HttpResponse(400, "Bad Request", words)
        monkeypatch.setattr(JsonApiClient, "request", lambda *_, **__: answer)
    url = f"127.0.0.1:{node.port}/MAAS"
    error = refusal(MaasApiClient(f"http://{url}", key=KEY, ca=None))
    assert str(error) == f"MAAS: this port accepts only TLS; set the URL to https://{url}"
    assert result_for_error("maas", error).state is ConnectivityState.WRONG
    assert node.asked == []


@pytest.mark.extended
def test_what_maas_itself_refuses_over_http_stays_its_answer(
    plain: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_Plain, "status", 400)
    assert str(refusal(MaasApiClient(f"http://{plain}/MAAS", key=KEY, ca=None))) == "400 1"
