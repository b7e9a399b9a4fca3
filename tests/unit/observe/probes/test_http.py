"""HTTP: the declared status, verified TLS, no redirect followed, bounded."""

import socket
import time
from pathlib import Path

import pytest

from blackstart.drivers.ssh.link import ForwardingRefused
from blackstart.errors import ProbeBroken, UsageError
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.http import HttpProbe, create_tls_context
from tests.support.servers.loopback import HttpServer, certificate


def probe(
    url: str, expect_status: int = 200, ca: Path | None = None, timeout_s: float = 30.0
) -> HttpProbe:
    return HttpProbe(
        "http web", "service/web", url, expect_status, timeout_s, create_tls_context(ca)
    )


async def test_http_probe_succeeds_only_on_the_expected_status() -> None:
    async with HttpServer() as server:
        asking = probe(server.url)
        assert (await asking.probe_once()).ok
        server.status = 503
        assert (await asking.probe_once()).detail == "status 503 instead of 200"
    assert await asking.probe_once() == ProbeResult(False, "Connection refused")
    await asking.close()


@pytest.mark.extended
async def test_http_probe_does_not_follow_redirects() -> None:
    async with HttpServer(status=302) as server:
        asking, content = probe(server.url), probe(server.url, expect_status=302)
        assert (await asking.probe_once()).detail == "status 302 instead of 200"
        assert (await content.probe_once()).ok
        assert server.paths == ["/", "/"]
    await asking.close()
    await content.close()


async def test_http_probe_reports_down_for_a_certificate_from_an_untrusted_ca(
    tmp_path: Path,
) -> None:
    ours, context = certificate(tmp_path, "ours")
    other, _ = certificate(tmp_path, "other")
    async with HttpServer(tls=context) as server:
        trusting, wary = probe(server.url, ca=ours), probe(server.url, ca=other)
        assert (await trusting.probe_once()).ok
        answer = await wary.probe_once()
    assert not answer.ok
    assert "certificate verify failed" in answer.detail.lower()
    await trusting.close()
    await wary.close()


@pytest.mark.extended
async def test_http_probe_fails_at_the_timeout_when_the_response_is_slow() -> None:
    async with HttpServer() as server:
        server.delay_s = 20.0
        asking = probe(server.url, timeout_s=1.0)
        began = time.monotonic()
        assert (await asking.probe_once()).detail == "no answer within 1 s"
        assert time.monotonic() - began < server.delay_s
        await asking.close()


def test_invalid_ca_file_raises_a_usage_error(tmp_path: Path) -> None:
    wrong = tmp_path / "ca.pem"
    wrong.write_text("no certificate")
    with pytest.raises(UsageError, match="PEM"):
        create_tls_context(wrong)


@pytest.mark.extended
@pytest.mark.parametrize("tunnelled", [False, True])
async def test_http_probe_sends_the_same_request_directly_and_through_a_tunnel(
    tmp_path: Path, tunnelled: bool
) -> None:
    ca, context = certificate(tmp_path, "ours")
    async with HttpServer(tls=context) as server:
        trusting, wary = probe(f"{server.url.rstrip('/')}/café?a=b c", ca=ca), probe(server.url)
        if tunnelled:
            trusting.tunnel = wary.tunnel = lambda port, _: socket.create_connection(
                ("127.0.0.1", port)
            )
        assert (await trusting.probe_once()).ok
        assert "certificate verify failed" in (await wary.probe_once()).detail.lower()
        assert server.paths == ["/caf%C3%A9?a=b%20c"]
    await trusting.close()
    await wary.close()


async def test_probe_with_a_failing_tunnel_never_connects_directly() -> None:
    errors = [OSError("No route to host"), ForwardingRefused("prohibited")]

    def tunnel(_port: int, _timeout_s: float) -> socket.socket:
        raise errors.pop(0)

    async with HttpServer() as server:
        tunnelled = probe(server.url)
        tunnelled.tunnel = tunnel
        assert await tunnelled.probe_once() == ProbeResult(False, "No route to host")
        with pytest.raises(ProbeBroken, match="prohibited"):
            await tunnelled.probe_once()
        assert server.paths == []
    await tunnelled.close()
