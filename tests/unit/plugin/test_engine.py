"""Hosts are read by the workers of a real Dask cluster: processes of their own, on loopback."""

import os
import pwd
import signal
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from distributed import Client, get_worker

from blackstart.checking.state_gaps import STATES_DISABLED
from blackstart.connect.wiring import connect
from blackstart.errors import TimedOut, Unproven, UsageError
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.site.compare_options import Comparing
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import unknown_record
from blackstart.observe.collect.snapshots import ALL, FACTS, HOSTS, take_snapshots
from blackstart.plugin import census, engine, fact_fixtures
from blackstart.verify.verification.current_boot import read_boot
from tests.support.servers import sshd
from tests.support.servers.dask_cluster import BOUND_S, Cluster, until

pytestmark = pytest.mark.integration

HOSTS_OF_SITE = {"box": "127.0.0.1", "store": "127.0.0.2", "router": "127.0.0.3"}


def test_only_one_worker_asks_what_all_hosts_share() -> None:
    """Name servers and APIs get as many questions as without workers: their limits are for one."""
    hosts = tuple(f"host{number}" for number in range(7))
    for workers in range(1, 10):
        parts = engine._split_tasks(hosts, workers)
        asked = [snapshot for only, _ in parts for snapshot in only if snapshot != HOSTS]
        assert sorted(asked) == sorted({*ALL} - {HOSTS})
        read = [host for only, share in parts for host in share if HOSTS in only]
        assert sorted(read) == sorted(hosts)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with ExitStack() as stack:
        yield Cluster(tmp_path_factory.mktemp("dask"), stack)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[sshd.Sshd, Inventory]]:
    """Three plain hosts: one real sshd at three addresses, which takes its time for a command."""
    directory = tmp_path_factory.mktemp("sshd")
    more = [f"ListenAddress {address}" for address in HOSTS_OF_SITE.values() if address[-1] != "1"]
    slow = 'ForceCommand sleep 0.3; exec sh -c "$SSH_ORIGINAL_COMMAND"'
    with sshd.running(directory, *more, slow) as server:
        key = server.known_hosts.read_text().split(None, 1)[1].strip()
        server.write_known_hosts(
            *(f"[{address}]:{server.port} {key}" for address in HOSTS_OF_SITE.values())
        )
        login = {
            "user": pwd.getpwuid(os.getuid()).pw_name,
            "key": f"file:{server.key}",
            "known_hosts": f"file:{server.known_hosts}",
            "port": server.port,
        }
        nodes = {
            name: {"address": address, "role": "host"} for name, address in HOSTS_OF_SITE.items()
        }
        yield (
            server,
            Inventory.model_validate(
                {"site": "home", "domain": "home.test", "ssh": login, "nodes": nodes}
            ),
        )


def test_a_scheduler_without_a_worker_for_the_site_says_how_to_start_one(
    cluster: Cluster, site: tuple[sshd.Sshd, Inventory]
) -> None:
    with pytest.raises(
        UsageError, match=r"no worker for the site home; start one there: dask worker tcp://"
    ):
        engine.read_site_on_workers(cluster.engine, site[1])


def test_workers_read_the_same_and_a_lost_one_hides_nothing(
    cluster: Cluster, site: tuple[sshd.Sshd, Inventory], monkeypatch: pytest.MonkeyPatch
) -> None:
    server, inventory = site
    with connect(inventory) as here:
        right = take_snapshots(here)
    lost, other = cluster.worker(), cluster.worker()
    with engine.Client(cluster.address, set_as_default=False) as client:
        client.wait_for_workers(2, timeout=BOUND_S)
    before, found = server.logins(), {}
    reading = threading.Thread(
        target=lambda: found.update(engine.read_site_on_workers(cluster.engine, inventory))
    )
    reading.start()
    until(lambda: server.logins() > before)
    lost.send_signal(signal.SIGKILL)
    reading.join()
    assert found.keys() == right.keys()
    assert list(found[HOSTS]) == list(right[HOSTS]) == list(HOSTS_OF_SITE)
    for name, facts in right[HOSTS].items():
        assert found[HOSTS][name].fstab == facts.fstab
        assert found[HOSTS][name].hostname_resolution == facts.hostname_resolution
    assert found[FACTS].hosts["box"].boot_id == right[FACTS].hosts["box"].boot_id

    away = unknown_record(HostBootFacts, "ssh", "no route")
    dues = engine.read_upgrades_on_workers(
        cluster.engine, inventory, dict.fromkeys(HOSTS_OF_SITE, away)
    )
    assert {name: it.plan.error for name, it in dues.items()} == dict.fromkeys(
        HOSTS_OF_SITE, "no route"
    )

    activity = engine.read_activity_on_workers(cluster.engine, inventory, ["box"], with_tasks=False)
    assert activity.work["box"].known

    access = inventory.ssh.model_copy(update={"key": "file:/nowhere/id"})
    with pytest.raises(UsageError, match=r"(?s)a worker cannot read the site: .*/nowhere/id"):
        engine.read_site_on_workers(cluster.engine, inventory.model_copy(update={"ssh": access}))

    # Once more, without a worker that could read anything.
    monkeypatch.setattr(engine, "WHOLE_S", 1.0)
    other.send_signal(signal.SIGSTOP)
    found = engine.read_site_on_workers(cluster.engine, inventory)
    other.send_signal(signal.SIGCONT)
    assert isinstance(found[FACTS], TimedOut)
    assert "no Dask worker returned a result" in str(found[HOSTS]["store"].fstab.error)


def host_states(inventory, **options):
    """Return the value of the fixture in a run with these options."""
    config = SimpleNamespace(stash=pytest.Stash(), getoption=options.get)
    request = SimpleNamespace(config=config, getfixturevalue={"inventory": inventory}.get)
    return fact_fixtures.host_states._get_wrapped_function()(request)


def test_worker_reads_states_as_root_and_stores_none(site, tmp_path, monkeypatch):
    update = {"nodes": {"box": site[1].nodes["box"]}, "compare": Comparing(requests=False)}
    inventory = site[1].model_copy(update=update)
    for variable in ("HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME", "TMPDIR"):
        monkeypatch.setenv(variable, str(tmp_path))
    with connect(inventory) as here:
        boot = read_boot(here.runner, "box")
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, stack)
        cluster.worker()
        with engine.Client(cluster.address, set_as_default=False) as client:
            client.wait_for_workers(1, timeout=BOUND_S)
        states = host_states(inventory, engine=cluster.engine)
    boot_ids = {host: state.system.value.boot_id for host, state in states.items()}
    assert boot_ids == ({"box": boot.id} if boot.is_root else {})
    written = {path.name for path in tmp_path.rglob("*") if path.is_file() and path.stat().st_size}
    assert written <= {"scheduler.json", "scheduler.log", "worker.log"}


def test_no_state_keeps_workers_from_reading_states(site):
    assert host_states(site[1], engine="dask://", no_requests=True) is STATES_DISABLED
    with pytest.raises(UsageError, match="dask://"):
        host_states(site[1], engine="dask://")


@pytest.mark.parametrize("given", ["dask://", "http://one:8786", "dask://one:8786/path", "one"])
def test_what_names_no_scheduler_is_refused(given: str, site: tuple[sshd.Sshd, Inventory]) -> None:
    with pytest.raises(UsageError, match=r"use dask://HOST:PORT"):
        engine.read_site_on_workers(given, site[1])


def test_a_scheduler_that_is_away_proves_nothing(
    site: tuple[sshd.Sshd, Inventory], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(engine, "CONNECT_S", 1.0)
    with pytest.raises(Unproven, match="does not respond"):
        engine.read_site_on_workers(f"dask://127.0.0.1:{sshd.free_port()}", site[1])


def profiled_beside_a_look() -> tuple[bool, bool]:
    """Whether Dask's profiler runs during a look and after it; for a worker."""
    profiler = get_worker().periodic_callbacks["profile"]
    with engine.unprofiled():
        until(lambda: not profiler.is_running())
        during = profiler.is_running()
    until(profiler.is_running)
    return during, profiler.is_running()


def test_checks_read_the_site_through_the_engine_option(site: tuple[sshd.Sshd, Inventory]) -> None:
    config = SimpleNamespace(stash=pytest.Stash(), getoption={"engine": "dask://"}.get)
    with pytest.raises(UsageError, match="dask://"):
        census.read_site(SimpleNamespace(config=config), site[1])


def test_no_profiler_slows_a_look() -> None:
    with Client(
        processes=False, n_workers=1, threads_per_worker=1, dashboard_address="127.0.0.1:0"
    ) as here:
        assert here.submit(profiled_beside_a_look).result(timeout=60) == (False, True)
