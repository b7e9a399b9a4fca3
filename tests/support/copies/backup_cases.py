"""Faulty and healthy backups, and their comparison with the original."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.copies.rehearsal import copy_state
from blackstart.copies.rehearsal.copy_facts import RestoredGuestDiff
from blackstart.errors import Rejected
from blackstart.observe.hoststate.model import HostState
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import copies, shared_site
from tests.support.sites.simulated import site_of

DAY_S = 86400
OWNER = {"owner": "app.service"}
ARP = "{} 0x1 0x0 00:00:00:00:00:00 * eth0\nnameserver 192.0.2.53\n"


def app(active="active", age_s=9 * DAY_S, state="running", name="app.service"):
    unit = {"active": active, "sub": "running", "file": "enabled", "age_s": age_s}
    return {"units": {"state": state, "units": {name: unit} if active else {}}}


def database(filled, size=1 << 24):
    content = {"shop": {"tables": 20, "filled": filled, "size": size}}
    return {"databases": {"pg": OWNER | {"engine": "PostgreSQL", "databases": content}}}


def sqlite(filled, size):
    return files(1, sqlite={"a.db": size}, sqlite_filled={"a.db": filled})


def files(count, path="/srv/app", **more):
    place = {"role": "option --root", "path": path, "kind": "directory", "files": count}
    return {"directories": {"data": OWNER | place | more}}


def mount(kind="ext4"):
    return {"mounts": {"/srv": {"source": "disk", "type": kind}}}


def ports(*numbers):
    listener = {"unit": "app.service", "program": "app"}
    return {"ports": {"listeners": {f"{it}/tcp": listener for it in numbers}}}


def page(status, name=""):
    question = OWNER | {"id": "q", "protocol": "http", "endpoint": "80/tcp", "port": 80}
    answer = {"status": status, "final": status}
    return ports(80) | {"answers": {"q": {"question": question | {"name": name}, "answer": answer}}}


def containers(**ages):
    usual = {"image": "web", "image_id": "1", "status": "running", "restart": "always"}
    return {"containers": {it: usual | {"name": it, "age_s": age} for it, age in ages.items()}}


def connected(address):
    service = {"start": 0, "connections": {"peer": {"address": address, "port": 443}}}
    return {"behaviour": {"services": {"app.service": service}, "now": 100}}


def state(parts) -> HostState:
    usual = {"routes": {"default via 192.0.2.1": "eth0"}, "mounts": {}, "databases": {}} | app()
    fields = {name: {"source": "test", "value": it} for name, it in (usual | parts).items()}
    return HostState.model_validate(fields)


@pytest.fixture
def compared(monkeypatch):
    """Return a function that polls a day-old copy, which shows the given states in turn."""

    def run(original, *reads, log="", left_out=(), arp="192.0.2.53") -> RestoredGuestDiff:
        def read(parts):
            if isinstance(parts, Exception):
                raise parts
            return state(parts)

        remaining = iter(reads)
        reader = SimpleNamespace(latest_baseline=None, read_baseline=lambda: read(original))
        site = replace(site_of(SimulatedSiteState(shared_site())), state_readers={"box": reader})
        inside = SimpleNamespace(
            runner=None, read=lambda *_, **__: read(next(remaining, reads[-1]))
        )
        monkeypatch.setattr(copy_state, "HostStateReader", lambda *_: inside)
        monkeypatch.setattr(copy_state, "read_logs", lambda *_: {"app.service": [log]})
        (copy,) = copies("box")
        update = {"made_at": site.clock.wall() - DAY_S, "left_out": left_out, "kind": "lxc"}
        shell = SimpleNamespace(
            copy=copy.model_copy(update={"point": copy.point.model_copy(update=update)}),
            guest_runner=None,
            run=lambda _: SimpleNamespace(stdout=ARP.format(arp)),
        )
        comparison = copy_state.RestoredGuestComparer(site, shell)
        while not comparison.is_done:
            comparison.poll("")
            site.clock.sleep(10)
        return comparison.result

    return run


def verdict(result: RestoredGuestDiff) -> str:
    return "fail" if result.failed else "unproven" if result.unproven else "pass"


NO_DISK, OFFLINE = {"left_out": ("mp0",)}, {"log": "error: Network is unreachable"}
PLACEHOLDER = {"log": "error: Could not resolve placeholder 'db.url'"}
WAIT = "systemd-networkd-wait-online.service"
CASES = {
    "empty database": ("fail", database(20), database(0), {}),
    "small SQLite database without rows": ("fail", sqlite(1, 8192), sqlite(0, 8192), {}),
    "newly set up SQLite database": ("fail", sqlite(20, 1 << 24), sqlite(2, 1 << 18), {}),
    "SQLite database with few rows": ("pass", sqlite(2, 1 << 24), sqlite(2, 16384), {}),
    "services are invisible to the reader": ("unproven", files(9), {"directories": {}}, {}),
    "smaller database": ("pass", database(20), database(12, 1 << 20), {}),
    "empty database on an excluded disk": ("fail", database(20) | mount(), database(0), NO_DISK),
    "empty database without a peer": ("fail", database(20), database(0), {"arp": "192.0.2.7"}),
    "newer service with a database": ("pass", app(age_s=60) | database(20), app(""), {}),
    "older service is missing": ("fail", app(), app(""), {}),
    "restarted service fails": ("fail", app(age_s=60), app("failed"), {}),
    "service needs the internet": ("pass", connected("192.0.2.9"), app("failed"), OFFLINE),
    "only its log blames the network": ("unproven", connected("127.0.0.1"), app("failed"), OFFLINE),
    "connected service fails otherwise": ("fail", connected("192.0.2.9"), app("failed"), {}),
    "unresolved placeholder": ("fail", connected("192.0.2.9"), app("failed"), PLACEHOLDER),
    "database needs the network": ("unproven", database(20), app("failed"), OFFLINE),
    "service needs another machine": ("unproven", app(), app("failed"), {"arp": "192.0.2.7"}),
    "only the router was asked for": ("fail", app(), app("failed"), {"arp": "192.0.2.1"}),
    "wait for the network": ("pass", app(name=WAIT), app("failed", name=WAIT), {}),
    "boot does not end": ("unproven", app(), app(state="starting"), {}),
    "older container": ("fail", containers(a=2 * DAY_S, b=60), containers(b=60), {}),
    "newer container": ("pass", containers(a=60, b=60), containers(b=60), {}),
    "no container at all": ("unproven", containers(a=60), containers(), {}),
    "only port": ("fail", ports(80), ports(), {}),
    "additional port": ("pass", ports(80, 81), ports(80), {}),
    "server error": ("fail", page(200, "a.lan"), page(500, "a.lan"), {}),
    "newer virtual host": ("pass", page(200, "a.lan"), page(404, "a.lan"), {}),
    "empty directory": ("fail", files(90), files(0), {}),
    "fewer files": ("pass", files(90), files(9), {}),
    "files in /tmp": ("pass", files(90, "/tmp/app"), files(0, "/tmp/app"), {}),
    "files on an excluded disk": ("unproven", files(90) | mount(), files(0), NO_DISK),
    "unused excluded disk": ("pass", mount(), {}, NO_DISK),
    "files on a file server": ("pass", files(90) | mount("nfs4"), files(0), {}),
    "unreadable copy": ("unproven", {}, Rejected("no agent"), {}),
}
