"""ICMP: real echoes on loopback, a real outage in a network namespace, real refusals."""

import json
import os
import socket
import subprocess
import sys
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.errors import ProbeBroken
from blackstart.observe.probes import icmp
from blackstart.observe.probes.base import ProbeRequestSkippedError, ProbeResult
from blackstart.observe.probes.icmp import IcmpEchoSocket, IcmpProbe

NAMESPACE = ["unshare", "--net", "--map-root-user"]
PREPARE = "ip link set lo up; "
SILENCE = """
import json, time
from itertools import pairwise
from pathlib import Path
from blackstart.drivers.time import SystemClock
from blackstart.model.outages.samples import longest_silence_s, outages
from blackstart.observe.probes.icmp import IcmpEchoSocket, IcmpProbe
from blackstart.observe.probes.runner import ProbeRunner

ignore = Path("/proc/sys/net/ipv4/icmp_echo_ignore_all")
sockets, clock = IcmpEchoSocket(), SystemClock()
probes = [IcmpProbe(f"icmp {a}", f"guest/{a}", a, 0.5, sockets) for a in ("127.0.0.1", "127.0.0.2")]
lost = IcmpProbe("icmp lost", "guest/lost", "198.51.100.1", 0.5, sockets)
runner = ProbeRunner([*probes, lost], clock, 20.0)
runner.start()
def write(answer):
    before = clock.monotonic()
    ignore.write_text(answer)
    return before, clock.monotonic()

time.sleep(0.7)
fell = write("1")
time.sleep(1.0)
back = write("0")
time.sleep(0.7)
*seen, unreachable = runner.stop()
print(json.dumps({
    "down_at_least_s": back[0] - fell[1],
    "down_at_most_s": back[1] - fell[0],
    "outages": [
        [o.model_dump() for o in outages(s.samples, longest_silence_s(s.period_s))] for s in seen
    ],
    "gaps": [max(b.at - a.at for a, b in pairwise(s.samples)) for s in seen],
    "broken": unreachable.broken,
}))
"""


def run_in_namespace(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*NAMESPACE, "sh", "-c", PREPARE + 'exec "$@"', "sh", *command],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


@pytest.fixture(scope="module")
def silence() -> dict[str, Any]:
    """What two probes saw when loopback stopped answering for about a second."""
    if run_in_namespace("true").returncode != 0:
        pytest.skip("not permitted to create a network namespace (unshare --net)")
    done = run_in_namespace(sys.executable, "-c", SILENCE)
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = json.loads(done.stdout)
    return found


@pytest.mark.extended
def test_measured_outage_range_contains_the_real_outage_duration(silence: dict[str, Any]) -> None:
    for seen, gap in zip(silence["outages"], silence["gaps"], strict=True):
        (outage,) = seen
        assert outage["lower_s"] <= silence["down_at_most_s"]
        assert silence["down_at_least_s"] <= outage["upper_s"]
        assert outage["upper_s"] - outage["lower_s"] < 0.2 + 3 * gap


def test_missing_local_route_is_a_probe_error_rather_than_an_outage(
    silence: dict[str, Any],
) -> None:
    assert "this machine cannot send the probe" in silence["broken"]
    assert "unreachable" in silence["broken"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may drop a privilege it has")
def test_missing_icmp_permission_raises_probe_broken_with_a_fix() -> None:
    asking = (
        "import asyncio; from blackstart.observe.probes.icmp import *;"
        "asyncio.run(IcmpProbe('icmp a','guest/a','127.0.0.1',1.0,IcmpEchoSocket()).probe_once())"
    )
    done = run_in_namespace("setpriv", "--bounding-set=-net_raw", sys.executable, "-c", asking)
    assert "ProbeBroken: no permission to send ICMP; run as root" in done.stderr


@pytest.mark.extended
async def test_ping_to_loopback_succeeds() -> None:
    sockets = IcmpEchoSocket()
    asking = IcmpProbe("icmp a", "guest/a", "127.0.0.1", 1.0, sockets)
    try:
        answer = await asking.probe_once()
    except ProbeBroken:
        pytest.skip("not permitted to send ICMP")
    finally:
        await asking.close()
    assert answer.ok


def sends_by(monkeypatch: pytest.MonkeyPatch, kind: type[socket.socket]) -> None:
    """Requests go out by this socket."""

    def opened(_: int) -> SimpleNamespace:
        sock = kind(socket.AF_INET, socket.SOCK_DGRAM)
        return SimpleNamespace(sock=sock, is_privileged=False, close=sock.close)

    monkeypatch.setattr(icmp, "_open_icmp_socket", opened)


@pytest.mark.extended
async def test_ping_without_a_reply_fails_at_the_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    class Lost(socket.socket):
        def sendto(self, *_: object) -> int:
            return 1

    sends_by(monkeypatch, Lost)
    asking = IcmpProbe("icmp a", "guest/a", "127.0.0.1", 0.1, IcmpEchoSocket())
    assert await asking.probe_once() == ProbeResult(False, "no ping reply within 0.1 s")
    await asking.close()


@pytest.mark.extended
async def test_full_send_buffer_skips_the_ping_instead_of_reporting_an_outage(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Dead hosts fill it: their packets wait for an answer to ARP."""

    class Full(socket.socket):
        def sendto(self, *_: object) -> int:
            raise BlockingIOError

    sends_by(monkeypatch, Full)
    asking = IcmpProbe("icmp a", "guest/a", "127.0.0.1", 1.0, IcmpEchoSocket())
    with pytest.raises(ProbeRequestSkippedError):
        await asking.probe_once()
    await asking.close()


CHOOSE_PROBE = """
from blackstart.connect.wiring import connect
from blackstart.model.site.inventory import Inventory

nodes = {"pve": {"address": "192.0.2.10"}}
inventory = Inventory.model_validate({"site": "home", "domain": "home.arpa", "nodes": nodes})
with connect(inventory) as site:
    print(site.probes().only_pings)
"""


@pytest.mark.extended
@pytest.mark.parametrize("drops_pings", [False, True])
def test_host_that_drops_pings_is_probed_through_its_login(drops_pings):
    if run_in_namespace("true").returncode != 0:
        pytest.skip("not permitted to create a network namespace (unshare --net)")
    script = (
        "ip address add 192.0.2.10/32 dev lo && "
        f'echo {drops_pings:d} >/proc/sys/net/ipv4/icmp_echo_ignore_all && exec "$@"'
    )
    result = run_in_namespace("sh", "-c", script, "sh", sys.executable, "-c", CHOOSE_PROBE)
    assert result.stdout.strip() == str(not drops_pings), result.stderr
