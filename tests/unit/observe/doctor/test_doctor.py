"""What the doctor says of each thing: reached, wrong with the command that mends it, or away."""

import os
import socket
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.maas.api import MaasApiClient, MaasApiKey
from blackstart.drivers.proxmox.api import ProxmoxApiClient, parse_token
from blackstart.drivers.proxmox.driver import examine_node, examine_token
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.model.results.reachability import ConnectivityResult, ConnectivityState, verdict_of
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.k3s_facts import K3sNode
from blackstart.model.values.observed import Observed
from blackstart.observe.doctor import run
from tests.support.servers.sshd import free_port
from tests.support.servers.tls_server import Authority, Reply, Server, fingerprint, serving
from tests.support.sites.doctor_site import MAC, Names, NoPower, contacts, declared, only
from tests.support.vendors.pve_recorded_cluster import BASE, GRANT, SEES_ALL, TOKEN, genuine, typed
from tests.support.vendors.pve_responses import data, needs_captures, replay


@needs_captures
class TestProxmox:
    """At a server that answers as the genuine one."""

    @pytest.fixture
    def authority(self, tmp_path: Path) -> Authority:
        return Authority.make(tmp_path)

    @pytest.fixture
    def certificate(self, authority: Authority, tmp_path: Path) -> Path:
        return authority.issue(tmp_path, "127.0.0.1")

    @pytest.fixture
    def node(self, certificate: Path) -> Iterator[Server]:
        with serving(certificate) as made:
            genuine(made)
            yield made

    @contextmanager
    def asking(
        self, port: int, ca: Path | None, **changes: Any
    ) -> Iterator[tuple[Inventory, ProxmoxApiClient]]:
        token = parse_token(TOKEN)
        pins: Mapping[str, str] = changes.get("fingerprints", {})
        api = ProxmoxApiClient(
            {"pve1": "127.0.0.1"}, token=token, ca=ca, port=port, fingerprints=pins
        )
        guest = {"vmid": 100, "kind": "qemu", "node": "pve1", "address": "192.0.2.100"}
        guest["mac"] = "bc:24:11:00:00:01"
        access = {"token": "env:PVE_TOKEN", "port": port}
        inventory = declared(proxmox=access, guests={"vm100": guest})
        yield inventory, api
        api.close()

    def both(
        self, port: int, ca: Path | None, **changes: Any
    ) -> tuple[ConnectivityResult, ConnectivityResult]:
        with self.asking(port, ca, **changes) as (inventory, api):
            return only(examine_node(inventory, api, "pve1")), only(examine_token(inventory, api))

    def test_reached(self, node: Server, authority: Authority) -> None:
        api, token = self.both(node.port, authority.ca)
        assert (api.state, api.said) == (ConnectivityState.REACHED, "Proxmox VE 9.1.7")
        assert (token.state, token.thing) == (ConnectivityState.REACHED, "token bob@pve!t1")
        assert {asked.method for asked in node.asked} == {"GET"}

    def test_nodes_that_stand_alone_are_told(self, node: Server, authority: Authority) -> None:
        nodes = {"pve1": "127.0.0.1", "pve2": "127.0.0.1"}
        api = ProxmoxApiClient(nodes, token=parse_token(TOKEN), ca=authority.ca, port=node.port)
        found = only(examine_token(declared(), api))
        api.close()
        assert found.state is ConnectivityState.WRONG
        assert found.said.startswith("pve2: not in the same cluster as pve1 (cluster/status); ")
        assert found.fix == ""

    def test_a_token_that_sees_nothing(self, node: Server, authority: Authority) -> None:
        node.answers[f"{BASE}/access/permissions"] = replay("200-token-permissions")
        node.answers[f"{BASE}/cluster/status"] = Reply(
            403, "Permission check failed (/, Sys.Audit)"
        )
        api, token = self.both(node.port, authority.ca)
        assert api.state is ConnectivityState.REACHED
        assert (token.state, token.fix) == (ConnectivityState.WRONG, GRANT)
        for words in ("Sys.Audit on /", "VM.Audit on /vms", "Datastore.Audit on /storage"):
            assert words in token.said

    def test_one_privilege_is_missing(self, node: Server, authority: Authority) -> None:
        paths = SEES_ALL | {"/storage": {"Datastore.Allocate": 1}}
        node.answers[f"{BASE}/access/permissions"] = data(paths)
        _, token = self.both(node.port, authority.ca)
        assert token.said.startswith("the token lacks Datastore.Audit on /storage (storage); note")

    @pytest.mark.parametrize("vmid", [100, 999])
    def test_something_is_hidden(self, vmid: int, node: Server, authority: Authority) -> None:
        """An owner may hide what is nobody's business; what is declared has to be seen."""
        entry = {"path": f"/vms/{vmid}", "type": "user", "ugid": "bob@pve", "roleid": "NoAccess"}
        node.answers[f"{BASE}/access/acl"] = data([entry])
        _, token = self.both(node.port, authority.ca)
        if vmid == 999:
            assert token.state is ConnectivityState.REACHED
            assert token.said.endswith("; hidden from the token: /vms/999")
        else:
            assert (token.state, token.said) == (
                ConnectivityState.WRONG,
                "the token has no access to /vms/100",
            )
            assert token.fix == (
                "unless /vms/100 is hidden on purpose: "
                "pveum acl delete /vms/100 --users bob@pve --roles NoAccess"
            )

    def test_a_token_that_is_refused(self, node: Server, authority: Authority) -> None:
        node.answers.clear()
        node.otherwise = replay("401-token-nosuch")
        for found in self.both(node.port, authority.ca):
            assert (found.state, found.said) == (
                ConnectivityState.WRONG,
                "401 Authentication failed!",
            )
            assert found.fix.endswith("pveum user token list bob@pve")

    def test_a_certificate_that_is_not_believed(self, node: Server, certificate: Path) -> None:
        api, _ = self.both(node.port, None)
        assert api.state is ConnectivityState.WRONG
        assert fingerprint(certificate) in api.fix
        api, _ = self.both(node.port, None, fingerprints={"pve1": "ab" * 32})
        assert (api.state, "not the pinned one" in api.said) == (ConnectivityState.WRONG, True)
        assert node.asked == []

    def test_another_node_at_that_address(self, node: Server, authority: Authority) -> None:
        other = {"type": "node", "name": "pve9", "local": 1, "online": 1}
        node.answers[f"{BASE}/cluster/status"] = data([other])
        api, _ = self.both(node.port, authority.ca)
        assert (api.state, api.said) == (
            ConnectivityState.WRONG,
            "the node that answers at this address is pve9",
        )

    def test_nobody_there(self, authority: Authority) -> None:
        for found in self.both(free_port(), authority.ca):
            assert (found.state, found.said) == (ConnectivityState.AWAY, "pve1: Connection refused")

    def test_as_a_person_types_it(self, node: Server, authority: Authority, tmp_path: Path) -> None:
        file = tmp_path / "home.yaml"
        ca = str(authority.ca)
        words = ("--proxmox", f"https://127.0.0.1:{node.port}", "--token", "env:PVE_TOKEN")
        assert typed("discover", *words, "--ca", ca, "-o", str(file)).code == 0
        out = tmp_path / "doctor.json"
        good = typed("doctor", "--inventory", str(file), "--json", str(out))
        first, *rest = good.stdout.splitlines()
        assert good.code == 0
        assert first == "PASS      pve1: 1 closed by the inventory, 2 reached"
        assert [line.split()[0] for line in rest] == ["closed", "reached", "reached", "next"]
        assert '"verdict": "pass"' in out.read_text()
        assert "\x1b" not in good.stdout
        node.answers[f"{BASE}/access/permissions"] = replay("200-token-permissions")
        bad = typed("doctor", "--inventory", str(file))
        assert bad.code == 1
        first, second, third, *_ = bad.stdout.splitlines()
        assert first.startswith("FAIL      pve1: 1 wrong or refused, 1 closed")
        assert second.startswith("wrong     token bob@pve!t1: the token lacks Sys.Audit on /")
        assert third == f"            fix: {GRANT}"
        file.write_text(file.read_text().replace(f"port: {node.port}", f"port: {free_port()}"))
        assert typed("doctor", "--inventory", str(file)).code == 3
        file.write_text("site: [")
        assert typed("doctor", "--inventory", str(file)).code == 2


@pytest.mark.parametrize(
    ("reply", "state", "said"),
    [
        (Reply(body=b'{"is_superuser": true}'), ConnectivityState.REACHED, "as an administrator"),
        (
            Reply(body=b'{"is_superuser": false}'),
            ConnectivityState.WRONG,
            "is not an administrator",
        ),
        (
            Reply(401, "x", b"Invalid access token: t"),
            ConnectivityState.WRONG,
            "does not know the token",
        ),
        (Reply(503, "x", b"busy"), ConnectivityState.AWAY, "503"),
    ],
)
def test_maas(reply: Reply, state: ConnectivityState, said: str, tmp_path: Path) -> None:
    authority = Authority.make(tmp_path)
    with serving(authority.issue(tmp_path, "127.0.0.1")) as made:
        made.answers["GET /MAAS/api/2.0/users/"] = reply
        url = f"https://127.0.0.1:{made.port}/MAAS"
        api = MaasApiClient(url, key=MaasApiKey("c", "t0k3n", "s3cr3t"), ca=authority.ca)
        found = only(run.check_maas(declared(maas={"url": url, "key": "env:K"}), api))
        api.close()
    assert (found.state, said in found.said) == (state, True)
    assert ("create an administrator" in found.fix) is (
        reply.status == 200 and state is ConnectivityState.WRONG
    )


class K3s:
    """A cluster of one server that answers as told."""

    def __init__(self, told: Any) -> None:
        self._told = told
        self.servers = {"k1": ("127.0.0.1", 6443)}

    def _say(self, answer: Any) -> Any:
        if isinstance(self._told, DriverError):
            raise self._told
        return answer

    def failing(self, name: str) -> tuple[str, ...]:
        answer: tuple[str, ...] = self._say(self._told)
        return answer

    def nodes(self) -> tuple[K3sNode, ...]:
        node = K3sNode(name="k1", ready=True, why="", addresses=("127.0.0.1",))
        answer: tuple[K3sNode, ...] = self._say((node,))
        return answer


@pytest.mark.parametrize(
    ("told", "state", "granted"),
    [
        ((), ConnectivityState.REACHED, False),
        (("etcd failed",), ConnectivityState.REACHED, False),
        (Rejected("k1: 403 nodes is forbidden"), ConnectivityState.WRONG, True),
        (Rejected("k1: 401 Unauthorized"), ConnectivityState.WRONG, True),
        (Rejected("k1: the answer is not the API's JSON"), ConnectivityState.WRONG, False),
        (Unreachable("k1: Connection refused"), ConnectivityState.AWAY, False),
        (TimedOut("k1: no answer within 5 s"), ConnectivityState.AWAY, False),
    ],
)
def test_k3s(told: Any, state: ConnectivityState, granted: bool) -> None:
    api: Any = K3s(told)
    for found in (only(run.check_k3s_server(api, "k1")), only(run.check_k3s_nodes(api))):
        assert found.state is state
        assert ("may list nodes" in found.fix) is granted
    if told == ("etcd failed",):
        assert "not ready: etcd failed" in only(run.check_k3s_server(api, "k1")).said


@pytest.mark.parametrize(
    ("told", "state", "mended"),
    [
        ("on", ConnectivityState.REACHED, False),
        (Rejected("pve1: its controller refuses user ops"), ConnectivityState.WRONG, True),
        (Unreachable("pve1: no route"), ConnectivityState.AWAY, False),
    ],
)
def test_a_management_controller(told: Any, state: ConnectivityState, mended: bool) -> None:
    found = only(run.check_bmc(contacts(declared(), power=NoPower(told)), "pve1", "redfish"))
    assert (found.state, "out_of_band" in found.fix) == (state, mended)


DNS = {
    "servers": {"ns": {"address": "192.0.2.53"}},
    "names": {"web.lab.test": {"addresses": ["192.0.2.9"]}},
}


@pytest.mark.parametrize(
    ("answer", "state"),
    [
        (
            Observed(source="dns @192.0.2.53: web.lab.test A", value=("192.0.2.9",)),
            ConnectivityState.REACHED,
        ),
        (
            Observed(source="dns @192.0.2.53: web.lab.test A: NXDOMAIN", value=()),
            ConnectivityState.REACHED,
        ),
        (
            Observed(source="dns @192.0.2.53: web.lab.test A: REFUSED", value=()),
            ConnectivityState.WRONG,
        ),
        (
            Observed(source="dns @192.0.2.53: web.lab.test A", error="timeout"),
            ConnectivityState.AWAY,
        ),
    ],
)
def test_a_name_server(answer: Observed[tuple[str, ...]], state: ConnectivityState) -> None:
    names = Names(answer)
    found = only(run.check_name_server(contacts(declared(dns=DNS), names=names), "ns"))
    assert (found.state, names.asked) == (state, [("192.0.2.53", "web.lab.test")])


class TestDhcp:
    """This machine's own way to ask; nothing is sent."""

    @pytest.fixture
    def networks(self) -> dict[str, bool]:
        return {"lo": True, "eno1": False}

    def test_the_interfaces_are_those_of_our_own_network(self) -> None:
        seen = run.list_interfaces()
        assert seen["lo"] is True
        assert set(seen) == {name for _, name in socket.if_nameindex()}

    def test_an_interface_that_is_not_there(self, networks: dict[str, bool]) -> None:
        found = only(run.check_dhcp_interface("eno2", networks))
        said = "this machine has no interface eno2 (it has eno1, lo)"
        assert (found.state, found.said) == (ConnectivityState.WRONG, said)

    def test_one_that_is_down(self, networks: dict[str, bool]) -> None:
        found = only(run.check_dhcp_interface("eno1", networks))
        assert (found.state, found.fix) == (
            ConnectivityState.WRONG,
            "connect eno1, and bring it up",
        )

    @pytest.mark.parametrize(
        ("code", "fix"),
        [
            (1, "run blackstart as root"),
            (13, "run blackstart as root"),
            (98, "find the program that uses the port"),
        ],
    )
    def test_a_port_that_is_not_ours(
        self, networks: dict[str, bool], code: int, fix: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        def refuse(_: object) -> None:
            raise OSError(code, os.strerror(code))

        monkeypatch.setattr(run.DhcpSocketAddresses, "open", refuse)
        found = only(run.check_dhcp_interface("lo", networks))
        assert (found.state, found.fix.startswith(fix)) == (ConnectivityState.WRONG, True)

    def test_one_that_can_be_used(
        self, networks: dict[str, bool], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        closed: list[bool] = []

        class Open:
            def close(self) -> None:
                closed.append(True)

        monkeypatch.setattr(run.DhcpSocketAddresses, "open", lambda _: Open())
        assert only(run.check_dhcp_interface("lo", networks)).state is ConnectivityState.REACHED
        assert closed == [True]


def test_everything_that_is_declared_is_asked() -> None:
    guest = {**MAC, "address": "127.0.0.2", "ssh": True}
    dhcp = {"ns": {"address": "192.0.2.53", "interface": "no-such-card"}}
    inventory = declared(guests={"web": guest}, dns=DNS, dhcp=dhcp)
    known = contacts(
        inventory,
        power=NoPower("on"),
        names=Names(Observed(source="dns", value=())),
        k3s=K3s(()),
    )
    found = run.check_all_endpoints(known)
    assert [item.thing for item in found] == [
        *("ssh pve1", "ssh web", "k3s k1", "k3s nodes"),
        *("redfish pve1", "dns ns", "dhcp no-such-card"),
    ]


@pytest.mark.extended
def test_who_hangs_is_away_and_keeps_nobody_waiting() -> None:
    class Hanging(NoPower):
        def state(self, host: str) -> Any:
            time.sleep(30)

    guests = {"web": {**MAC, "address": "127.0.0.2"}}
    known = contacts(declared(ssh="none", guests=guests), power=Hanging("on"))
    began = time.monotonic()
    found = run.check_all_endpoints(known, deadline_s=1.0)
    assert time.monotonic() - began < 25  # it hangs for 30 s
    states = {item.thing: item.state for item in found}
    assert states == {"ssh pve1": ConnectivityState.CLOSED, "redfish pve1": ConnectivityState.AWAY}


@pytest.mark.parametrize(
    ("states", "code"),
    [
        ([ConnectivityState.REACHED, ConnectivityState.CLOSED], 0),
        ([ConnectivityState.REACHED, ConnectivityState.AWAY], 3),
        ([ConnectivityState.REACHED, ConnectivityState.AWAY, ConnectivityState.WRONG], 1),
        ([ConnectivityState.CLOSED], 3),
        ([], 3),
    ],
)
def test_the_exit_code(states: list[ConnectivityState], code: int) -> None:
    things = [ConnectivityResult(thing="x", state=state, said="y") for state in states]
    assert verdict_of(things).exit_code == code
