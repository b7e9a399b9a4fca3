"""Instances of a genuine Incus, as the checks and drills see and change them."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.faults.guest_stop import stop_guest
from blackstart.drills.faults.running_guests import running_guests
from blackstart.drills.safety import deadman as safety
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.incus.driver import IncusDriver
from blackstart.drivers.incus.guests import IncusGuestDriver
from blackstart.drivers.time import SystemClock
from blackstart.errors import Found, Rejected
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.incus_guests import NOT_RUNNING
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.observe.collect.rescue import collect_rescue_notes
from tests.support.checks.check_runner import call, checks_in
from tests.support.machines.incusd import incus_host, sh
from tests.support.machines.machine import Machine
from tests.support.vendors.incus_recordings import (
    BOUND_S,
    NODE,
    SECRET,
    VERSIONS,
    declared,
    eventually,
    mac,
    recorded,
    set_scene,
    site,
)

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def genuine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with incus_host(tmp_path_factory.mktemp("incus") / "disk") as host:
        set_scene(host)
        yield host


@pytest.fixture(params=["genuine", *VERSIONS])
def host(request: pytest.FixtureRequest, tmp_path: Path) -> CommandRunner:
    """The daemon, or what one of that version answered to the same questions."""
    if request.param in VERSIONS:
        return recorded(tmp_path, request.param)
    runner: CommandRunner = request.getfixturevalue("genuine")
    return runner


def failures(host: Machine, *checks: str) -> dict[str, Found]:
    """Those of these checks (or of all) that fail there."""
    readiness = HypervisorAndBmcFacts(incus={NODE: IncusDriver().read(host, declared(), NODE)})
    given = {"incus_host": NODE, "hypervisor_and_bmc_facts": readiness, "inventory": declared()}
    failed = {}
    for name, check in checks_in("test_incus").items():
        try:
            if name in checks or not checks:
                call(check, given)
        except Found as error:
            failed[name] = error
    return failed


def succeeds(host: Machine, line: str) -> bool:
    return host.run(NODE, line, timeout_s=BOUND_S).ok


def running(host: Machine) -> set[str]:
    return {str(guest.id) for guest in running_guests(site(host), NODE)}


class TestRead:
    """What is read of such instances; the same from the recorded answers."""

    def test_instances_of_all_projects_are_read_with_profile_settings_applied(
        self, host: CommandRunner
    ) -> None:
        facts = IncusDriver().read(host, declared(), NODE)
        instances = {it.id: it for it in facts.instances.value or ()}
        assert {key: (it.status, it.autostarts, it.ephemeral) for key, it in instances.items()} == {
            "web": ("running", True, False),
            "media_db": ("running", True, False),
            "manual": ("running", False, False),
            "fleeting": ("running", True, True),
            "old": ("stopped", False, False),
        }
        assert instances["media_db"].required_paths == {"films": "/var/srv/films"}
        assert [(it.name, it.status, it.directory) for it in facts.pools.value or ()] == [
            ("default", "Created", "/var/lib/incus/storage-pools/default")
        ]
        assert [(it.name, it.kind, it.parent) for it in facts.networks.value or ()] == [
            ("lan", "macvlan", "br0")
        ]

    def test_status_addresses_and_config_of_declared_guests_are_read(
        self, host: CommandRunner
    ) -> None:
        facts = IncusGuestDriver(host, declared()).observe()
        states = {
            name: (it.status.value, it.onboot.value, it.booted.value) for name, it in facts.items()
        }
        assert states == {
            **dict.fromkeys(("web", "db"), ("running", True, True)),
            "fleeting": ("running", False, True),
            "old": ("stopped", False, False),
        }
        assert facts["db"].interfaces.value == {mac("db"): ("192.0.2.62",)}
        assert facts["db"].config.value == {
            "name": "media_db",
            "boot.autostart.priority": "10",
            "boot.autostart.delay": "1",
            "net0": f"hwaddr={mac('db')},bridge=br0",
            "mp0": "/var/srv/films",
            "rootfs": "/var/lib/incus/storage-pools/default",
        }

    def test_status_and_uptime_distinguish_running_from_stopped_instances(
        self, host: CommandRunner
    ) -> None:
        guests = IncusGuestDriver(host, declared())
        assert (guests.uptime_and_memory("db").running, guests.status("db")) == (True, "running")
        assert (guests.uptime_and_memory("old").uptime_s, guests.status("old")) == (0, "stopped")

    def test_running_instances_are_listed_even_if_not_in_the_inventory(
        self, host: CommandRunner
    ) -> None:
        guests = running_guests(site(host), NODE)
        assert {it.id: (it.cards, it.transient) for it in guests} == {
            "web": ((mac("web"),), False),
            "media_db": ((mac("db"),), False),
            "manual": ((mac("manual"),), False),
            "fleeting": ((mac("fleeting"),), True),
        }

    def test_stopping_an_ephemeral_instance_is_rejected(self, host: CommandRunner) -> None:
        with pytest.raises(Rejected, match=r"fleeting.*`ephemeral` to false"):
            stop_guest("fleeting").changes(site(host))

    def test_collected_incus_output_and_rescue_notes_contain_no_secrets(
        self, host: CommandRunner
    ) -> None:
        assert SECRET not in repr(IncusDriver().query_raw_output(host, declared(), NODE))
        notes = collect_rescue_notes(host, NODE, ["web", "media_db"])
        assert notes.value is not None, notes.error
        assert SECRET not in notes.value
        assert mac("web") in notes.value
        assert "source: /var/srv/films" in notes.value


class TestChanged:
    """Stopped, started and rebooted, by the commands of faults and their undo."""

    def test_auto_revert_timer_restarts_a_stopped_instance(
        self, genuine: Machine, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(safety, "TICK_S", 1)
        fault, drivers = stop_guest("db"), replace(site(genuine), clock=SystemClock())
        plan = fault.plan(drivers)
        (stop,) = fault.changes(drivers)
        assert succeeds(genuine, stop.command())
        assert fault.prove_active(drivers, plan).holds
        assert not succeeds(genuine, plan.undo[0].proof())
        deadman, deadmen = DeadManTimer("drill-1", NODE, 3), safety.DeadManTimerDriver(genuine)
        deadmen.arm(deadman, plan.undo)
        eventually(lambda: "media_db" in running(genuine))
        assert fault.prove_reverted(drivers, plan).holds
        eventually(lambda: deadmen.disarm(deadman) == ())
        eventually(lambda: drivers.guests.observe()["db"].booted.value)

    def test_undo_does_not_start_an_instance_with_the_same_name_but_another_mac(
        self, genuine: Machine
    ) -> None:
        assert not succeeds(
            genuine, StartGuestStep(vmid="old", tool="incus", mac=mac("web")).command()
        )
        deleted = StartGuestStep(vmid="old", tool="incus", mac="10:66:6a:00:00:99")
        assert succeeds(genuine, deleted.command())
        assert "old" not in running(genuine)

    def test_reboot_restarts_a_running_instance_and_is_rejected_for_a_stopped_one(
        self, genuine: Machine
    ) -> None:
        guests, process = (
            IncusGuestDriver(genuine, declared()),
            "incus list db --project media -fcsv -cp",
        )
        eventually(lambda: guests.observe()["db"].booted.value)
        before = sh(genuine, process)
        assert guests.reboot("db", timeout_s=BOUND_S) == "OK"
        assert sh(genuine, process).strip() not in ("", before.strip())
        eventually(lambda: guests.observe()["db"].booted.value)
        with pytest.raises(Rejected, match="old: reboot failed"):
            guests.reboot("old", timeout_s=BOUND_S)


def test_checks_predict_which_instances_stay_off_after_a_power_cut_and_the_fixes_work(
    tmp_path: Path,
) -> None:
    with incus_host(tmp_path / "disk") as host:
        set_scene(host)
        failed = failures(host)
        assert {*failed} == {"incus_starts_after_a_power_cut", "instances_start_with_their_host"}
        assert failed["instances_start_with_their_host"].problem == (
            "fleeting is ephemeral, and is deleted when it stops; "
            "manual would stay off after a reboot: boot.autostart is false"
        )
        fix = failed["instances_start_with_their_host"].fix
        sh(host, fix)
        sh(host, fix.partition("to keep fleeting: ")[2])
        sh(host, "incus config set manual boot.autostart=false")
        guests = IncusGuestDriver(host, declared())
        host.power_cut()
        host.boot()
        assert NOT_RUNNING in str(guests.observe()["web"].status.error)
        assert guests.has_finished_autostart(NODE, 0.0), "none will start"

        sh(host, "systemctl disable incus-startup.service")
        disabled = failures(host, "incus_starts_at_boot")["incus_starts_at_boot"]
        assert not succeeds(host, "systemctl is-active incus.service"), "it was not woken"
        sh(host, f"{disabled.fix}; systemctl start incus.service")
        sh(host, "incus admin sql global .sync")
        assert failures(host) == {}
        host.power_cut()
        host.boot()
        eventually(lambda: guests.has_finished_autostart(NODE, 0.0))
        assert running(host) == {"web", "media_db", "fleeting"}

        sh(host, "rmdir /var/srv/films; ip link delete br0")
        assert {*failures(host)} == {
            "instances_have_their_networks",
            "instances_have_their_device_sources",
        }
        for name in ("web", "db --project media"):
            assert not succeeds(host, f"incus --force-local restart --force {name}")
