"""The lease between controllers. Its real shell script runs on a directory for each host."""

import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, nullcontext
from dataclasses import replace
from datetime import date
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from blackstart.cli import recover as commands
from blackstart.drills.engine import site_lease
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.preflight import DrillPreflight
from blackstart.drills.engine.site_lease import SiteLease
from blackstart.drills.safety.host_lease import running_drill_notice
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.site_lock import can_lock_site
from blackstart.drivers.base import CommandResult
from blackstart.errors import Refusal, Unreachable, UsageError
from blackstart.model.site.inventory import Inventory
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.sites.simulated import site_of

LEASE = "run/blackstart-lease"
BOOT_ID = "proc/sys/kernel/random/boot_id"
TIMER = "etc/systemd/system/blackstart-deadman-one.timer"
FOREIGN_LEASE = "boot 100 60 other token\nanna@laptop\n"
CONSENT = {"reboot": {"until": date(2999, 1, 1)}}
INVENTORY = Inventory.model_validate(
    {
        "site": "lab",
        "domain": "lab.test",
        "nodes": {
            "db": {"address": "127.0.0.2", "may_break": CONSENT},
            "app": {"address": "127.0.0.3", "may_break": CONSENT},
            "expired": {
                "address": "127.0.0.4",
                "may_break": {"reboot": {"until": date(1999, 1, 1)}},
            },
            "router": {"address": "127.0.0.5"},
        },
    }
)


class Lab:
    """Creates controllers, and is their command runner. Other commands go to a simulation."""

    def __init__(self, root, stack):
        self.root = root
        self.stack = stack
        self.world = SimulatedSiteState(shared_site())
        self.simulation = site_of(self.world)
        self.site = replace(
            self.simulation, inventory=INVENTORY, runner=self, background_runner=self
        )
        self.before_command = {}

    def write(self, host, path, text):
        file = self.root / host / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def boot(self, *hosts):
        for host in hosts:
            self.write(host, BOOT_ID, "boot\n")
            self.write(host, "proc/uptime", "100.50 0\n")
            self.write(host, LEASE, "").unlink()

    def run(self, host, command, *, timeout_s, stdin=None):
        if LEASE not in command:
            return self.simulation.runner.run(host, command, timeout_s=timeout_s, stdin=stdin)
        if host in self.before_command:
            self.before_command[host]()
        script = re.sub(r"/(run|proc|etc)/", rf"{host}/\1/", command)
        result = subprocess.run(
            ["sh", "-c", script],
            cwd=self.root,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        return CommandResult(result.returncode, result.stdout, result.stderr)

    def forget(self, host):
        self.simulation.runner.forget(host)

    def leased_hosts(self):
        return {file.parents[1].name for file in self.root.glob(f"*/{LEASE}") if file.is_file()}

    def controller(self, name):
        self.harness = Harness(self.root / name, self.world, self.site)
        assert can_lock_site("lab", self.harness.leases)
        return self.harness

    def lease(self, controller, drill="one", **changes):
        harness = self.controller(controller)
        options = replace(harness.drill(drill).options, **changes)
        journal = DrillJournal(harness.root / drill, self.world.clock)
        self.stack.callback(journal.close)
        log = DrillLogWriter(journal, harness.watcher, options.directory)
        return self.stack.enter_context(closing(SiteLease(self.site, options, log)))

    def acquire(self, controller, drill="one", **changes):
        lease = self.lease(controller, drill, **changes)
        lease.acquire()
        return lease


@pytest.fixture
def lab(tmp_path):
    with ExitStack() as stack:
        lab = Lab(tmp_path, stack)
        lab.boot(*INVENTORY.nodes)
        yield lab


@pytest.fixture
def cli(lab, monkeypatch):
    monkeypatch.setenv("BLACKSTART_STATE", str(lab.root / "state"))
    monkeypatch.setattr(commands, "load", lambda *_, **__: INVENTORY)
    monkeypatch.setattr(commands, "connect", lambda _: nullcontext(lab.site))

    def invoke(command, *arguments):
        result = CliRunner().invoke(command, ["--inventory", __file__, *arguments])
        assert result.exit_code == 0, result
        return result.output

    return invoke


def wait_until(condition):
    deadline = time.monotonic() + 10
    while not (result := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.01)
    return result


def test_lease_is_written_only_with_a_valid_consent_and_is_removed(lab):
    lease = lab.acquire("server")
    assert lab.leased_hosts() == {"db", "app"}
    lease.close()
    assert not list(lab.root.glob("*/run/*"))


def test_exactly_one_of_several_simultaneous_controllers_is_admitted(lab):
    leases = [lab.lease(f"controller-{number}") for number in range(6)]
    with ThreadPoolExecutor(len(leases)) as pool:
        attempts = [pool.submit(lease.acquire) for lease in leases]
    errors = [attempt.exception() for attempt in attempts if attempt.exception()]
    assert len(errors) == len(leases) - 1
    assert all("lease: db is locked by " in str(error) for error in errors)


@pytest.mark.parametrize("host", ["db", "app", "router"])
def test_refused_controller_removes_only_its_own_leases(lab, host):
    file = lab.write(host, LEASE, FOREIGN_LEASE)
    with closing(lab.lease("server")) as lease, pytest.raises(Refusal, match="by anna@laptop"):
        lease.acquire()
    assert lab.leased_hosts() == {host}
    assert file.read_text() == FOREIGN_LEASE


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("options", [{"plan_only": True}, {"armed": None}, {"armed": "other"}])
def test_plan_and_unarmed_drill_only_read(lab, options):
    lab.acquire("server", **options)
    assert not lab.leased_hosts()
    assert lab.harness.watcher.notes == ["lease: passed: no other drill is running on db, app"]
    lab.write("app", LEASE, FOREIGN_LEASE)
    with pytest.raises(Refusal, match="app is locked"):
        lab.acquire("laptop", **options)


def test_twin_drill_ignores_the_lease(lab):
    lab.write("app", LEASE, FOREIGN_LEASE)
    lab.site = replace(lab.site, twin=True)
    lab.acquire("server").confirm()
    assert lab.leased_hosts() == {"app"}


def test_verify_names_the_holder_without_control_characters(lab):
    assert not running_drill_notice(lab, INVENTORY, time.time())
    lab.write("app", LEASE, FOREIGN_LEASE.replace("laptop", "\x1b[2J" + "x" * 5000))
    notice = running_drill_notice(lab, INVENTORY, time.time())
    assert notice.startswith("app is locked by anna@")
    assert notice.isprintable()
    assert len(notice) < 400
    assert lab.leased_hosts() == {"app"}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("fields", ["boot 39 60", "earlier 100 60", "boot 101 60", "boot 09 x", ""])
def test_expired_or_damaged_lease_is_replaced(lab, fields):
    file = lab.write("db", LEASE, FOREIGN_LEASE.replace("boot 100 60", fields))
    lab.acquire("server", scenario="it's $HOME\nagain")
    assert file.read_text().endswith("for it's $HOME again\n")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("host", "path"), [("app", TIMER), ("router", TIMER), ("app", TIMER.replace("etc/", "run/"))]
)
def test_dead_man_timer_on_any_node_refuses_until_it_is_gone_or_waived(lab, host, path):
    timer = lab.write(host, path, "")
    with pytest.raises(Refusal, match=f"leftovers: .* on {host}"):
        lab.acquire("server")
    lab.acquire("server", "two", waive={"leftovers": "it is harmless"})
    timer.unlink()
    lab.acquire("server", "three")


def test_controller_replaces_its_earlier_lease_whose_late_release_removes_nothing(lab):
    earlier = lab.acquire("server")
    lab.acquire("server", "two")
    earlier.close()
    assert lab.leased_hosts() == {"db", "app"}


def test_recover_removes_only_the_lease_of_its_own_controller(lab):
    lab.acquire("server")
    lab.controller("laptop").recovering().remove_stale_leases(())
    assert lab.leased_hosts() == {"db", "app"}
    lab.controller("server").recovering().remove_stale_leases(["app"])
    assert lab.leased_hosts() == {"app"}


def test_unreachable_and_unwritable_machines_are_gaps(lab):
    lab.before_command["db"] = Mock(side_effect=Unreachable("db: no route"))
    (lab.root / "app" / LEASE).symlink_to("/dev/full")
    lab.acquire("server").confirm()
    assert "may go unnoticed on db (no route), app (" in lab.harness.watcher.notes[0]
    assert not (lab.root / "app" / LEASE).is_symlink()


def test_hung_machine_delays_neither_other_renewals_nor_the_release(lab, monkeypatch):
    monkeypatch.setattr(site_lease, "RENEWALS_PER_TTL", 1000)
    monkeypatch.setattr(site_lease, "SHORT_TIMEOUT_S", 0.05)
    lease = lab.acquire("server")
    unblocked = threading.Event()
    lab.stack.callback(unblocked.set)
    lab.before_command["db"] = unblocked.wait
    lab.boot("app")
    wait_until(lambda: "app" in lab.leased_hosts())
    lease.close()
    wait_until(lambda: lab.leased_hosts() == {"db"})


def test_drill_is_aborted_only_when_it_has_lost_the_lease_on_every_machine(lab):
    lease = lab.acquire("server")
    lab.write("db", LEASE, FOREIGN_LEASE)
    with pytest.raises(Refusal):
        lease.confirm()
    assert lease.abort_if_halted_or_lost() is None
    lab.write("app", LEASE, FOREIGN_LEASE)
    lease.renew_soon(["app"])
    assert wait_until(lease.abort_if_halted_or_lost).name == "lease-lost"


def test_no_fault_is_injected_if_the_lease_is_lost_during_the_baseline(lab, monkeypatch):
    lab.site = replace(lab.site, inventory=lab.world.inventory)
    lab.boot("a1", "a2")
    monkeypatch.setattr(
        DrillPreflight, "wait_for_steady_baseline", lambda *_: lab.write("a1", LEASE, FOREIGN_LEASE)
    )
    with pytest.raises(Refusal, match="a1 is locked"):
        lab.controller("server").run(fault_of("guest-stop"))
    assert "fault.planned" not in lab.harness.steps()
    assert lab.leased_hosts() == {"a1"}


@pytest.mark.extended
def test_halt_aborts_another_controllers_drill_and_blocks_it_until_resume(lab, cli):
    lease = lab.acquire("server")
    assert "halted the drill of " in cli(commands.halt, "--why", "visitors")
    lease.renew_soon(["db"])
    assert str(wait_until(lease.abort_if_halted_or_lost)).endswith(": visitors")
    lease.close()
    with pytest.raises(Refusal, match=r"not-halted: .*visitors"):
        lab.acquire("server", "two")
    cli(commands.resume)
    lab.acquire("server", "three")


def test_halt_without_a_running_drill_writes_to_no_host(lab, cli):
    assert "this does not halt other computers" in cli(commands.halt)
    assert not list(lab.root.glob("*/run/*"))


def test_halt_and_resume_name_the_hosts_that_they_cannot_reach(lab, cli, monkeypatch):
    lab.before_command["db"] = Mock(side_effect=Unreachable("db: no route"))
    assert "cannot halt another computer's drill through db: no route" in cli(commands.halt)
    assert "a halt may remain on db: no route" in cli(commands.resume)
    monkeypatch.setattr(commands, "connect", Mock(side_effect=UsageError("no key")))
    assert "router: no key" in cli(commands.halt)
    assert (lab.root / "state/lab.halted").exists()
