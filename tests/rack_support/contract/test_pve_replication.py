"""The cluster file system between two processes: carried over, kept, and closed without quorum."""

import asyncio
import json
import shutil
import socket
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from blackstart.practice.rack.standins.pve.broadcast import ClusterStatusBroadcaster
from blackstart.practice.rack.standins.pve.layout import PveNodePaths
from blackstart.practice.rack.standins.pve.replication import daemon
from blackstart.practice.rack.standins.pve.replication.corosync import (
    CorosyncConfig,
    CorosyncNode,
    QuorumState,
)
from blackstart.practice.rack.standins.pve.replication.mount import BindMount
from blackstart.practice.rack.standins.pve.replication.peers import (
    ClusterPeerConnections,
    ClusterPeerCredentials,
)
from blackstart.practice.rack.standins.pve.replication.replica import EtcPveReplica
from blackstart.practice.rack.standins.pve.replication.service import (
    LOOK_S,
    ClusterFsDependencies,
    ClusterFsService,
    watch_quorum,
)
from blackstart.practice.rack.standins.pve.replication.tree import EtcPveReplicaDirectory
from tests.support.vendors.pve_cluster_fs import (
    ARRIVES_S,
    CONVERGES_S,
    NODES,
    FileSystemNode,
    await_that,
)

Cluster = tuple[FileSystemNode, FileSystemNode]
VM = "nodes/pve1/qemu-server/100.conf"


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


@pytest.fixture
def cluster(tmp_path: Path, pve_secrets: Path) -> Iterator[Cluster]:
    """Two nodes, laid out and not yet started; both see both."""
    port = _free_port()
    nodes = []
    for name in NODES:
        directory = tmp_path / name
        keys = directory / "keys"
        keys.mkdir(parents=True)
        for source, target in (
            (f"{name}.crt", "own.crt"),
            (f"{name}.key", "own.key"),
            ("ca.crt", "ca.crt"),
            ("corosync-authkey", "authkey"),
        ):
            shutil.copy(pve_secrets / source, keys / target)
        node = FileSystemNode(directory, name, port)
        node.config.mkdir(parents=True)
        node.quorum(*NODES)
        nodes.append(node)
    yield (nodes[0], nodes[1])
    for node in nodes:
        node.kill()


def _start(cluster: Cluster) -> None:
    for node in cluster:
        node.start()
    await_that(lambda: all(node.mount == "rw" for node in cluster), ARRIVES_S)


def _reads(node: FileSystemNode, path: str, content: str) -> bool:
    return _is(node.config / path, content)


def _is(file: Path, content: str | None) -> bool:
    return (file.read_text() if file.exists() else None) == content


def test_file_writes_and_deletions_replicate_between_cluster_nodes_in_both_directions(
    cluster: Cluster,
) -> None:
    for node in cluster:
        node.look_s = LOOK_S
    _start(cluster)
    for number, (here, there) in enumerate((cluster, cluster[::-1])):
        file = here.config / f"nodes/{here.name}/qemu-server/10{number}.conf"
        file.write_text("name: a\n")
        file.chmod(0o640)
        arrived = there.config / file.relative_to(here.config)
        took = await_that(arrived.exists, CONVERGES_S)
        assert arrived.read_text() == "name: a\n"
        assert arrived.stat().st_mode & 0o777 == 0o640
        file.write_text("name: b\n")
        changed = await_that(partial(_is, arrived, "name: b\n"), CONVERGES_S)
        file.unlink()
        gone = await_that(partial(_is, arrived, None), CONVERGES_S)
        print(f"{here.name}: created {took:.2f} s, changed {changed:.2f} s, gone {gone:.2f} s")


def test_initial_cluster_files_of_both_nodes_are_merged(cluster: Cluster) -> None:
    for node in cluster:
        seed = node.config / f"nodes/{node.name}/qemu-server"
        seed.mkdir(parents=True)
        (seed / "100.conf").write_text(f"name: of-{node.name}\n")
        (node.config / "storage.cfg").write_text("dir: local\n")
    _start(cluster)
    for node in cluster:
        for name in NODES:
            path = f"nodes/{name}/qemu-server/100.conf"
            await_that(partial(_reads, node, path, f"name: of-{name}\n"), ARRIVES_S)
        assert _reads(node, "storage.cfg", "dir: local\n")


def test_node_local_files_are_not_replicated(cluster: Cluster) -> None:
    _start(cluster)
    first, second = cluster
    for node in cluster:
        assert (node.config / "qemu-server").readlink() == Path(f"nodes/{node.name}/qemu-server")
        members = json.loads((node.config / ".members").read_text())
        assert members["nodename"] == node.name
        assert members["cluster"]["quorate"] == 1
    (first.config / ".only-here").write_text("x")
    (first.config / "storage.cfg").write_text("dir: local\n")
    await_that((second.config / "storage.cfg").exists, ARRIVES_S)
    assert not (second.config / ".only-here").exists()


def test_cluster_file_system_is_read_only_and_reports_it_without_quorum(cluster: Cluster) -> None:
    _start(cluster)
    first, second = cluster
    second.kill()
    first.quorum()
    took = await_that(lambda: first.mount == "ro", ARRIVES_S)
    members = json.loads((first.config / ".members").read_text())
    assert members["cluster"]["quorate"] == 0
    assert [m["online"] for m in members["nodelist"].values()] == [1, 0]
    first.quorum(*NODES)
    second.start()
    await_that(lambda: first.mount == "rw", ARRIVES_S)
    print(f"closed {took:.2f} s after quorum was lost")


def test_members_file_shows_lost_quorum_before_the_mount_turns_read_only(tmp_path: Path) -> None:
    """``.members`` says that there is no quorum before the mount shows it, not a moment later."""
    told: list[tuple[bool, int]] = []

    class Watched(BindMount):
        def attach(self) -> None:
            """Nobody looks yet."""

        def set_writable(self, writable: bool) -> bool:
            members = json.loads((tmp_path / "config/.members").read_text())
            told.append((writable, members["cluster"]["quorate"]))
            return True

    nowhere = Path("/nonexistent")
    nodes = tuple(CorosyncNode(name, at, "127.0.0.1") for at, name in enumerate(NODES, start=1))
    configuration = CorosyncConfig("lab", 2, nodes)
    mount = Watched(nowhere, nowhere)
    replica = daemon.prepare("pve1", configuration, tmp_path, mount)
    credentials = ClusterPeerCredentials("pve1", nowhere, nowhere, nowhere, nowhere)
    setting = ClusterFsDependencies(
        configuration, credentials, mount, watch_quorum, ("127.0.0.1", 0), patience_s=-1.0
    )
    service = ClusterFsService(
        setting, replica, ClusterStatusBroadcaster(PveNodePaths("pve1", *[nowhere] * 6))
    )
    service.apply_quorum_state(QuorumState(True, frozenset({1, 2})))
    service.apply_quorum_state(QuorumState(False, frozenset()))
    assert told == [(True, 1), (False, 0)]


def test_power_cut_leaves_no_partly_written_cluster_file(cluster: Cluster) -> None:
    """ext4 may leave a file empty or old; what counts after a boot is the file of all versions."""
    _start(cluster)
    first, second = cluster
    for name in ("a", "b", "c"):
        (first.config / f"{name}.cfg").write_text(f"{name}: whole\n")
    await_that(lambda: all(_reads(second, f"{n}.cfg", f"{n}: whole\n") for n in "abc"), ARRIVES_S)
    first.kill()
    (first.config / "a.cfg").write_bytes(b"")
    (first.config / "b.cfg").unlink()
    (first.config / "half-written").write_text("?")
    (second.config / "c.cfg").write_text("c: meanwhile\n")
    first.start()
    for node in cluster:
        assert _reads(node, "a.cfg", "a: whole\n")
        assert _reads(node, "b.cfg", "b: whole\n")
    assert not (first.config / "half-written").exists()
    await_that(lambda: _reads(first, "c.cfg", "c: meanwhile\n"), ARRIVES_S)


def test_last_write_before_an_orderly_stop_is_kept(cluster: Cluster) -> None:
    _start(cluster)
    first, _ = cluster
    (first.config / VM).write_text("name: last words\n")
    first.stop()
    assert first.mount == "detached"
    first.start()
    assert _reads(first, VM, "name: last words\n")


def test_replication_ignores_a_peer_without_the_corosync_key(cluster: Cluster) -> None:
    first, second = cluster
    (second.directory / "keys/authkey").write_bytes(b"x" * 128)
    for node in cluster:
        node.start()
    (second.config / VM).write_text("name: intruder\n")
    await_that(lambda: "is no member of this cluster" in first.log(), ARRIVES_S)
    await_that(lambda: second.mount == "rw", ARRIVES_S)  # it goes on without the silent one
    await_that(lambda: second.log().count("connection from another node ends") > 0, ARRIVES_S)
    assert not (first.config / VM).exists()


async def test_replication_task_can_be_cancelled_while_its_connection_fails(
    tmp_path: Path, pve_secrets: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Before Python 3.12 ``asyncio.wait_for`` then hides the end of its task."""
    calling: list[asyncio.Task[None]] = []

    async def fails(*_args: object, **_kwargs: object) -> None:
        calling[0].cancel()
        raise OSError("no route to host")

    monkeypatch.setattr(asyncio, "open_connection", fails)
    keys = [pve_secrets / name for name in ("pve1.crt", "pve1.key", "ca.crt", "corosync-authkey")]
    replica = EtcPveReplica(
        EtcPveReplicaDirectory(tmp_path, "pve1", NODES), tmp_path / "versions.json", 1
    )
    nowhere = Path("/nonexistent")
    broadcast = ClusterStatusBroadcaster(PveNodePaths("pve1", *[nowhere] * 6))
    peers = ClusterPeerConnections(ClusterPeerCredentials("pve1", *keys), replica, broadcast, print)
    calling.append(
        asyncio.create_task(peers.keep_peer_in_sync(CorosyncNode("pve2", 2, "127.0.0.2"), 1))
    )
    done, _ = await asyncio.wait(calling, timeout=0.5)
    calling[0].cancel()
    assert done == set(calling)


def test_guest_statistics_replicate_to_the_other_node(cluster: Cluster) -> None:
    _start(cluster)
    first, second = cluster

    def broadcast(node: FileSystemNode) -> ClusterStatusBroadcaster:
        nowhere = Path("/nonexistent")
        status = node.directory / "status"
        return ClusterStatusBroadcaster(
            PveNodePaths(node.name, nowhere, nowhere, status, nowhere, nowhere, nowhere)
        )

    broadcast(first).publish("stats", {"guests": {"100": {"status": "running"}}})
    await_that(lambda: broadcast(second).published_value("pve1", "stats") is not None, ARRIVES_S)
    assert broadcast(second).published_value("pve1", "stats") == {
        "guests": {"100": {"status": "running"}}
    }


def test_cluster_file_system_waits_while_the_hostname_resolves_to_loopback(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    answers = iter([["127.0.1.1"], ["127.0.1.1", "::1"], ["10.77.0.11"]])
    asked = []

    def getaddrinfo(name: str, *_args: object, **_kwargs: object) -> list[tuple[object, ...]]:
        asked.append(name)
        return [(None, None, None, "", (address, 0)) for address in next(answers)]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    daemon.await_address("pve1", poll_s=0)

    assert asked == ["pve1"] * 3
    assert capsys.readouterr().err.count("Unable to resolve node name 'pve1'") == 1
