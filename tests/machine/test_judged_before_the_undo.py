"""What a stop or a kill leaves down is judged before the undo, under a real systemd."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from blackstart import ServiceTarget, kill_unit, stop_unit
from blackstart.drills.faults import nas, nas_connections
from blackstart.drills.faults.base import adapt_to_target
from blackstart.drills.faults.restore import judge, steps
from blackstart.observe.services.choice import choose
from blackstart.observe.services.collect import read_services
from tests.machine.fault_lifecycle import Bench, bench

pytestmark = pytest.mark.integration

RUNS = ("[Service]", "ExecStart=/bin/sleep infinity")
BACKGROUND = ("[Service]", "Type=oneshot", "RemainAfterExit=yes", "KillMode=process")
PREFORK = "b = b'x' * 9000000; __import__('os').fork(); __import__('time').sleep(9999)"
UNITS = {
    "db.service": ("[Unit]", "Wants=pooler.service", *RUNS),
    "db.socket": ("[Socket]", "ListenStream=/run/db.sock"),
    "chat.service": ("[Unit]", "Requires=db.service", *RUNS),
    "pooler.service": ("[Unit]", "BindsTo=db.service", *RUNS),
    "admin.service": ("[Unit]", "Requires=db.service", *RUNS),
    "admin.socket": ("[Socket]", "ListenStream=/run/admin.sock"),
    "smbd.service": RUNS,
    "wsdd.service": ("[Unit]", "BindsTo=smbd.service", *RUNS),
    "legacy.service": (*BACKGROUND, "ExecStart=/bin/sh -c 'python3 /run/prefork.py &'"),
    "looped.service": (
        *BACKGROUND,
        "ExecStart=/bin/sh -c 'while :; do python3 -c \"input()\" <>/run/fifo; done &'",
    ),
}


@pytest.fixture(scope="module")
def host(tmp_path_factory) -> Iterator[Bench]:
    with bench(tmp_path_factory.mktemp("units")) as booted:
        for name, lines in UNITS.items():
            booted.machine.unit(name, *lines)
        booted.run(f'echo "{PREFORK}" >/run/prefork.py; mkfifo /run/fifo')
        booted.run(f"systemctl start db.socket admin.socket && systemctl start {' '.join(UNITS)}")
        yield booted


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    monkeypatch.setattr(judge, "IDLE_S", 0.5)
    monkeypatch.setattr(steps, "STABLE_S", 0)


def end_stop(host, fault, plan):
    """Start only what the real event would, and return the verdict on the rest."""
    undo = tuple(step for step in plan.undo if step not in judge.side_effects(plan))
    fault.revert(host.site, replace(plan, undo=undo))
    assert fault.prove_reverted(host.site, replace(plan, undo=undo)).holds
    return judge.prove_side_effects_ended(host.site, plan)


def test_dependent_that_nothing_starts_fails_a_stop(host):
    fault = stop_unit(ServiceTarget("box", "db.service", "unit"))
    plan = host.inject(fault)
    verdict = end_stop(host, fault, plan)
    assert [*verdict.causes] == ["chat.service"]
    assert "give db.service Upholds=chat.service" in verdict.fixes["chat.service"]
    assert host.run("systemctl is-active db.socket admin.socket pooler").split() == ["active"] * 3
    host.revert(plan)
    assert host.holds("systemctl is-active chat")


def test_dependent_of_a_file_server_is_judged_too(host, monkeypatch):
    monkeypatch.setattr(nas.NasStopFault, "mounts", lambda *_: {})
    monkeypatch.setattr(nas_connections, "require_connected_hosts", lambda *_: ())
    fault = nas.NasStopFault("nas1", protocols=("smb",))
    plan = host.inject(fault)
    assert [*end_stop(host, fault, plan).causes] == ["wsdd.service"]
    host.abandon(plan)
    assert host.holds("systemctl is-active wsdd")


def kill(host, unit, within_s):
    fault = kill_unit(ServiceTarget("box", unit, "unit"), within_s=within_s)
    fault = adapt_to_target(fault, host.site)
    plan = host.inject(fault)
    assert fault.prove_active(host.site, plan).holds
    return plan, fault.prove_healed(host.site, plan)


@pytest.mark.parametrize("end", [Bench.revert, Bench.abandon])
def test_unit_that_stays_active_without_its_daemon_fails_and_loses_its_orphans(host, end):
    list_pids = "cd /proc; grep -ls prefork.p[y] [0-9]*/cmdline | cut -d/ -f1"
    host.run("sleep 2")  # only a lasting process counts as the daemon
    old_pids = {*host.run(list_pids).split()}
    plan, verdict = kill(host, "legacy.service", within_s=0.1)
    assert not verdict.holds
    assert "legacy.service is active, but nothing has restarted python3" in verdict.detail
    assert len(host.run(list_pids).split()) == 1
    end(host, plan)
    new_pids = {*host.run(list_pids).split()}
    assert len(new_pids) == 2
    assert new_pids.isdisjoint(old_pids)


def test_daemon_that_a_wrapper_restarts_passes(host):
    plan, verdict = kill(host, "looped.service", within_s=30)
    assert verdict.holds
    host.revert(plan)


def test_daemon_without_a_main_process_must_be_named_in_the_consent(host):
    services = read_services(host.site.runner, "box")
    omitted = choose(services, ["all"], "service-kill").omitted
    assert omitted[services.find("legacy.service")] == "no main process"
    assert choose(services, ["legacy"], "service-kill").chosen == [services.find("legacy.service")]
