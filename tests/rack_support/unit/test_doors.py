"""What answers is found out by a connection alone, on real sockets."""

import socket
from collections.abc import Mapping

import pytest

from blackstart.practice.rack import reachability
from blackstart.practice.rack.topology import TOPOLOGIES, RackTopology
from tests.support.rack.small_topology import SMALL


async def test_readiness_scan_returns_only_requested_hosts_that_accept_a_connection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listening:
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            free = closed.getsockname()[1]
        there = ("127.0.0.1", listening.getsockname()[1])

        def made_up(_: RackTopology) -> Mapping[str, tuple[str, int]]:
            return {"one": there, "two": ("127.0.0.1", free), "inner": there}

        monkeypatch.setattr(reachability, "readiness_ports", made_up)
        assert await reachability.find_listening(SMALL, ["one", "two"]) == ["one"]


@pytest.mark.parametrize("topology", TOPOLOGIES.values(), ids=lambda topology: topology.name)
def test_every_machine_and_guest_has_a_readiness_port_other_than_ssh(
    topology: RackTopology,
) -> None:
    found = reachability.readiness_ports(topology)
    assert {*found} == {it.name for it in (*topology.machines, *topology.guests)}
    assert 22 not in {port for _, port in found.values()}
    first = topology.machines[0]
    assert found[first.name] == (str(first.address), reachability.PORTS[first.role])
