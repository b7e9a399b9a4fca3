"""Service faults and OOM kills reach a container with a real systemd only through ``pct exec``."""

from dataclasses import replace

import pytest

from blackstart import ServiceTarget, oom_kill, stop_unit
from blackstart.drills.faults.oom_imitation import SigkillProcessesStep
from blackstart.drills.faults.registry import changes_of
from blackstart.drills.safety.deadman import DeadManTimerDriver
from blackstart.drivers.container_guests import with_container_guests
from tests.machine.fault_lifecycle import bench
from tests.support.sites.container_guests import container_site

pytestmark = pytest.mark.integration

NOTES = ServiceTarget("dns", "notes.service", "unit")


class Node:
    """The node ``pve``, which accepts nothing but commands for the container 101."""

    def __init__(self, container):
        self.container = container

    def run(self, host, command, **options):
        assert host == "pve"
        assert command.removeprefix("base64 -d | ").startswith("pct exec 101 -- ")
        return self.container.run(host, command, **options)

    def forget(self, host):
        pass


@pytest.fixture
def guest(tmp_path):
    with bench(tmp_path) as booted:
        booted.machine.program("pct", 'shift 3; exec "$@"')
        booted.machine.unit(
            "notes.service", "[Service]", "ExecStart=/bin/sleep infinity", "Restart=always"
        )
        booted.run("systemctl start notes.service; sleep 2")
        inventory = container_site()
        runner = with_container_guests(inventory, Node(booted.machine))
        deadmen = DeadManTimerDriver(runner)
        booted.site = replace(booted.site, inventory=inventory, runner=runner, deadmen=deadmen)
        yield booted


def test_timer_in_the_container_starts_a_stopped_service(guest):
    plan = guest.inject(stop_unit(NOTES))
    assert not guest.holds("systemctl is-active notes.service")
    guest.abandon(plan)
    assert guest.holds("systemctl is-active notes.service")


def test_oom_kill_uses_sigkill_and_not_sysrq(guest):
    fault = oom_kill(NOTES)
    plan = guest.inject(fault)
    assert [type(change) for change in changes_of(plan)] == [SigkillProcessesStep]
    assert fault.prove_active(guest.site, plan).holds
    assert fault.prove_healed(guest.site, plan).holds
    guest.revert(plan)
