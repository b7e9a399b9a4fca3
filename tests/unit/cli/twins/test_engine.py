"""Twins on the workers of a real Dask cluster on loopback. QEMU boots a disk that stops in GRUB."""

import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
from distributed import Client

from blackstart.cli import verify_twin
from blackstart.cli.twins import engine, progress, worker
from blackstart.cli.verify_twin import TwinOptions, boot_twins
from blackstart.model.site.inventory import Inventory
from tests.support.copies.twin_decision import decision
from tests.support.copies.twin_host import wait_until
from tests.support.servers.dask_cluster import Cluster, running
from tests.support.servers.sshd import free_port
from tests.unit.cli.twins import jobs
from tests.unit.copies.twin.conftest import qemu  # noqa: F401

TIMEOUT_S = 600
pytestmark = [pytest.mark.integration, pytest.mark.timeout(2 * TIMEOUT_S)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ExitStack() as stack:
        yield Cluster(tmp_path_factory.mktemp("dask"), stack)


class Site:
    def __init__(self, directory, cluster, stack):
        self.directory, self._cluster, self._stack = directory, cluster, stack
        self._client = stack.enter_context(Client(cluster.address, set_as_default=False))
        self._threads = stack.enter_context(ThreadPoolExecutor())
        self.files, self.printed = directory / "worker", []
        self.files.mkdir()

    def workers(self, *resources):
        """Start a worker with each of these resources besides the site's."""
        wait_until(lambda: not self._client.nthreads())
        words = ("worker", self._cluster.address, "--no-nanny", "--nthreads=1")
        started = [
            self._stack.enter_context(
                running(self.files, *words, f"--resources=blackstart-home=1 {it}")
            )
            for it in resources
        ]
        self._client.wait_for_workers(len(started), timeout=TIMEOUT_S)
        return started

    def verify(self, *names, **keys):
        nodes = {name: {"address": f"127.0.0.{n}"} for n, name in enumerate(names, 1)}
        site = Inventory.model_validate({"site": "home", "domain": "lan", "nodes": nodes} | keys)
        options = TwinOptions(False, 1 << 30, None, engine=self._cluster.engine)
        return self._threads.submit(boot_twins, options, site, None, (), "blackstart verify")

    def started(self):
        file = self.directory / "started"
        return [*map(json.loads, file.read_text().splitlines())] if file.exists() else []

    def held(self):
        """Return the processes of the first twin, once its loss has been printed."""
        wait_until(lambda: "lost      small: nginx has failed" in self.printed, TIMEOUT_S)
        (self.directory / "hold").unlink()
        return self.started()[0]


@pytest.fixture
def site(cluster, tmp_path, monkeypatch):
    with ExitStack() as stack:
        made = Site(tmp_path, cluster, stack)
        for name in ("TMPDIR", "XDG_STATE_HOME"):
            monkeypatch.setenv(name, str(made.files))
        monkeypatch.setattr(verify_twin, "RECORDS", tmp_path / "records")
        monkeypatch.setattr(
            progress.TwinProgressDisplay, "echo", lambda _, text: made.printed.append(text)
        )
        yield made


@pytest.fixture
def boot_sectors(qemu, monkeypatch):  # noqa: F811
    monkeypatch.setattr(worker, "boot", jobs.boot)
    monkeypatch.setattr(worker, "measure", jobs.measure)


def open_files(pid, directory):
    try:
        links = [str(it.readlink()) for it in Path(f"/proc/{pid}/fd").iterdir()]
    except FileNotFoundError, ProcessLookupError, PermissionError:  # it has ended
        return []
    return [it for it in links if it.startswith(str(directory)) and it.endswith("(deleted)")]


def assert_blocks_are_freed(site, twin):
    wait_until(lambda: not any(open_files(twin[it], site.files) for it in ("qemu", "process")))
    files = (it for it in site.files.rglob("*") if it.is_file())
    assert [it for it in files if b"grub rescue>" in it.read_bytes() or it.suffix == ".png"] == []


@pytest.mark.smoke
@pytest.mark.usefixtures("boot_sectors")
def test_twins_are_assigned_to_workers_by_memory_and_rerun_if_a_worker_is_killed(site):
    workers = site.workers("MEMORY=1e9", "MEMORY=4e9")
    little, big = workers
    (site.directory / "hold").touch()
    result = site.verify("small", "large")
    wait_until(lambda: len(site.started()) == 2, TIMEOUT_S)
    twins = {it["host"]: it for it in site.started()}
    assert (twins["small"]["worker"], twins["large"]["worker"]) == (little.pid, big.pid)
    assert all(open_files(twins["small"][it], site.files) for it in ("qemu", "process"))
    site.held()

    little.kill()
    assert_blocks_are_freed(site, twins["small"])
    os.kill(twins["large"]["process"], signal.SIGKILL)  # as the out-of-memory killer would
    done = result.result(TIMEOUT_S)

    found = {it.target: it for it in done.findings if it.check == "twin_boots"}
    assert found["small"].verdict == "fail", found["small"].problem
    assert "GRUB stops in its rescue shell" in found["small"].problem
    assert found["large"].verdict == "unproven"
    assert "has ended; see that worker's log" in found["large"].problem
    document = done.document["twins"]["small"]
    assert (document["boots"][:2], len({*document["workers"]})) == (["power cut"] * 2, 2)
    screenshot = site.directory / "records/small.png"
    assert done.screenshots == {"small": screenshot}
    assert f"screenshot: {screenshot}" in found["small"].evidence
    assert screenshot.read_bytes().startswith(b"\x89PNG")
    for twin in site.started():
        assert_blocks_are_freed(site, twin)


@pytest.mark.usefixtures("boot_sectors")
def test_remote_twin_stops_on_client_timeout_and_is_unproven_if_no_worker_is_left(
    site, monkeypatch
):
    (only,) = site.workers("")
    (site.directory / "hold").touch()
    result = site.verify("small")
    twin = site.held()
    with monkeypatch.context() as patch:
        patch.setattr(engine, "SILENCE_S", 0)
        (finding,) = result.result(TIMEOUT_S).findings
    assert (finding.verdict, only.poll()) == ("unproven", None)
    assert "no Dask worker reported any progress" in finding.problem
    assert_blocks_are_freed(site, twin)

    site.printed.clear()
    (site.directory / "hold").touch()
    monkeypatch.setattr(engine, "REPLACEMENT_S", 1)
    result = site.verify("small")
    site.held()
    only.kill()
    (finding,) = result.result(TIMEOUT_S).findings
    assert finding.verdict == "unproven"
    assert "no Dask worker is left for it" in finding.problem
    assert "had confirmed that nginx has failed" in finding.problem


def test_twin_is_unproven_and_not_booted_when_the_dask_worker_lacks_the_ssh_key(site):
    site.workers("MEMORY=4e9")
    done = site.verify("nas", ssh={"key": "file:/nowhere/id"}).result(TIMEOUT_S)
    assert (decision(done.findings), done.booted) == ("unproven", False)
    assert "no twin was booted: file:/nowhere/id" in done.findings[0].problem


def test_unreachable_dask_scheduler_makes_the_twin_unproven(monkeypatch):
    monkeypatch.setattr("blackstart.plugin.engine.CONNECT_S", 1.0)
    nodes = {"nas": {"address": "127.0.0.1"}}
    inventory = Inventory.model_validate({"site": "home", "domain": "lan", "nodes": nodes})
    options = TwinOptions(False, 1, None, engine=f"dask://127.0.0.1:{free_port()}")
    (finding,) = boot_twins(options, inventory, None, (), "blackstart verify").findings
    assert (finding.verdict, "does not respond" in finding.problem) == ("unproven", True)
