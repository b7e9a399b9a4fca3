"""TCP: connects where it may, and never to a secure shell."""

import asyncio
import socket
import struct

import pytest

from blackstart.errors import ProbeBroken, UsageError
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.tcp import TcpProbe
from tests.support.servers.loopback import LOOPBACK, TcpServer


def probe(port: int, ssh_ports: frozenset[int] = frozenset()) -> TcpProbe:
    return TcpProbe("tcp web", "service/web", LOOPBACK, port, 30.0, ssh_ports)


async def test_tcp_probe_succeeds_on_a_listening_port_and_fails_on_a_closed_port() -> None:
    async with TcpServer() as server:
        asking = probe(server.port)
        assert (await asking.probe_once()).ok
    assert await asking.probe_once() == ProbeResult(False, "Connection refused")


@pytest.mark.parametrize(("port", "declared"), [(22, frozenset()), (2222, frozenset({2222}))])
def test_tcp_probe_of_an_ssh_port_raises_a_usage_error(port: int, declared: frozenset[int]) -> None:
    with pytest.raises(UsageError, match="ssh port"):
        probe(port, declared)


async def test_tcp_probe_stops_connecting_after_it_receives_an_ssh_banner() -> None:
    async with TcpServer(greeting=b"SSH-2.0-OpenSSH_10.0\r\n") as server:
        asking = probe(server.port)
        for _ in range(5):
            with pytest.raises(ProbeBroken, match="ssh port"):
                await asking.probe_once()
        assert server.connections == 1


async def test_local_send_error_raises_probe_broken_instead_of_reporting_an_outage() -> None:
    # connect(2): EACCES for a broadcast address; nothing leaves the machine.
    asking = TcpProbe("tcp web", "service/web", "255.255.255.255", 80, 30.0)
    with pytest.raises(ProbeBroken, match="this machine cannot send the probe"):
        await asking.probe_once()


async def test_tcp_probe_succeeds_if_the_connection_is_reset_after_being_accepted() -> None:
    """The first question looks for a greeting, and the service may end meanwhile."""

    async def reset(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await asyncio.sleep(0.02)
        at_once = struct.pack("ii", 1, 0)
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, at_once)
        writer.transport.abort()

    async with await asyncio.start_server(reset, LOOPBACK, 0) as server:
        port = server.sockets[0].getsockname()[1]
        asking = TcpProbe("tcp web", "service/web", LOOPBACK, port, timeout_s=5.0)
        assert await asking.probe_once() == ProbeResult(True)
