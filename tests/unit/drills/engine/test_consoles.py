"""A boot that stops: its console ends the drill early, and its controller brings it back."""

import math
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drills.engine import DrillFailed
from blackstart.drills.engine.measurements.consoles import ConsoleRecorder
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.faults.reboot import power_cut, reboot
from blackstart.drills.safety.journal import read
from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.model.hosts.stopped_boot import find_boot_stop_line
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.logs import log_without_files
from tests.support.sites.power_outage_site import Bench

SHELL = (
    'You are in emergency mode. After logging in, type "journalctl -xb" to view\n'
    "Press Enter for maintenance\n(or press Control-D to continue): "
)
PANIC = "[    2.0] Kernel panic - not syncing: VFS: Unable to mount root fs on unknown-block(0,0)"


class Stops(SimulatedSiteState):
    """The first ``stops`` boots of a1 end in the emergency shell."""

    stops = 1

    def schedule_boot(self, name: str, begins_at: float) -> None:
        super().schedule_boot(name, begins_at)
        if name == "a1" and self.nodes[name].boot <= 1 + self.stops:
            self.nodes[name].up_at = math.inf
            for guest in self.guests.values():
                if guest.node == name:
                    guest.up_at = None


class StopsTwice(Stops):
    stops = 9


@dataclass
class Screen:
    """The console of a1, of each boot since the fault."""

    world: SimulatedSiteState
    ends: str = SHELL

    def shown(self) -> str:
        node = self.world.nodes["a1"]
        now, lines = self.world.clock.now, ["[ OK ] Reached target reboot.target"]
        stopped = getattr(self.world, "stops", 0)
        for boot in range(2, node.boot + 1):
            lines.append("[    0.000000] Linux version 6.12")
            if boot <= 1 + stopped and (boot < node.boot or now >= node.power_at + 20):
                lines.append(self.ends)
            elif now >= node.up_at:
                lines.append("a1 login: ")
        return "\n".join(lines)

    def end(self) -> str:
        return self.shown()


def bench(root: Path, make: type[SimulatedSiteState], ends: str = SHELL) -> Bench:
    made = Bench(root, make=make)
    screens = {"a1": Screen(made.world, ends)}
    made.site = replace(made.site, record_console=screens.get)
    return made


@pytest.mark.parametrize("fault", [reboot("a1"), power_cut("a1")])
def test_stuck_boot_ends_the_drill_early_and_power_cycles_the_host(tmp_path: Path, fault) -> None:
    made = bench(tmp_path, Stops)
    began = made.world.clock.now
    with pytest.raises(DrillFailed) as caught:
        made.run(fault)
    assert str(caught.value).count("FAIL boot [a1]") == 1
    assert "its console shows: “You are in emergency mode." in str(caught.value)
    assert "revert could not be confirmed" not in str(caught.value)
    assert made.world.host_up("a1")
    assert made.left_open() == 0
    assert made.world.clock.now - began < made.inventory.nodes["a1"].boot_budget * 2
    (entry,) = read(tmp_path / "drills/one/journal.jsonl").of("boot.stopped")
    assert entry.data["then"] == "its boot was stuck, so it was power-cycled"
    assert "Press Enter" in (tmp_path / "drills/one/console-a1.log").read_text()


def test_host_stuck_in_boot_is_power_cycled_only_after_the_undo_command_was_sent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made, send, boots = bench(tmp_path, Stops), FaultRollbackRunner.send, []

    def slow(rollback: FaultRollbackRunner, *undo) -> str:
        rollback.site.clock.sleep(120)
        boots.append(made.world.nodes["a1"].boot)
        return send(rollback, *undo)

    monkeypatch.setattr(FaultRollbackRunner, "send", slow)
    with pytest.raises(DrillFailed):
        made.run(reboot("a1"))
    assert boots[0] == 2
    assert made.world.nodes["a1"].boot == 3


@pytest.mark.extended
def test_host_stuck_in_boot_twice_is_power_cycled_once_and_the_fault_stays_unreverted(
    tmp_path: Path,
) -> None:
    made = bench(tmp_path, StopsTwice, "grub rescue> ")
    with pytest.raises(DrillFailed, match="revert could not be confirmed"):
        made.run(reboot("a1"))
    assert made.world.bitten.count("boot a1") == 2
    assert made.left_open() == 1


@dataclass
class Kept:
    """A login from before the emergency shell, which goes on beside it until it is forgotten."""

    forgotten: bool = False

    def run(self, host: str, command: str, *, timeout_s: float) -> CommandResult:
        if self.forgotten:
            raise Unreachable(f"{host}: connection refused")
        return CommandResult(0, "", "")

    def forget(self, host: str) -> None:
        self.forgotten = True


def record_a1(site, log=None):
    plans = [SimpleNamespace(nodes_down=["a1"])]
    consoles = ConsoleRecorder(SimpleNamespace(site=site, log=log, plans=plans))
    consoles.on_injecting()
    return consoles


def test_stuck_boot_is_detected_on_the_console_even_if_an_old_ssh_session_still_works(
    tmp_path: Path,
) -> None:
    made = bench(tmp_path, SimulatedSiteState)
    shown = ["", *[SHELL] * 20]
    screen = SimpleNamespace(shown=lambda: shown.pop(0))
    site = replace(made.site, runner=Kept(), record_console=lambda host: screen)
    consoles = record_a1(site)
    aborted = None
    while aborted is None:
        site.clock.sleep(10)
        aborted = consoles.abort_reason()
    assert "its console shows: “You are in emergency mode" in str(aborted)


def test_host_that_accepts_a_login_is_not_power_cycled_for_console_errors(tmp_path: Path) -> None:
    made = bench(tmp_path, SimulatedSiteState)
    shown = ["", *[SHELL] * 20]
    screen = SimpleNamespace(shown=lambda: shown.pop(0))
    site = replace(made.site, record_console=lambda host: screen)
    consoles = record_a1(site)
    for _ in range(10):
        site.clock.sleep(10)
        assert consoles.abort_reason() is None
        consoles.during_revert()
    assert made.world.nodes["a1"].boot == 1


HUNG = "[  725.1] INFO: task umount:912 blocked for more than 604 seconds."


@pytest.mark.parametrize(
    ("console", "quoted"),
    [
        (f"{HUNG}\n[  725.2] Call Trace:\n", ["task umount:912 blocked for more than 604 seconds"]),
        ("Checking the disk, password=hunter22\n", ["Checking the disk, password=<secret>"]),
        (f"{HUNG}\n[    0.0] Linux version 6.12\na1 login: ", []),
    ],
)
def test_last_console_message_is_printed_once_during_a_long_wait_for_boot(
    tmp_path: Path, console: str, quoted: list
) -> None:
    shown, said = iter([""]), []
    screen = SimpleNamespace(shown=lambda: next(shown, console))
    site = replace(bench(tmp_path, SimulatedSiteState).site, record_console=lambda host: screen)
    consoles = record_a1(site, log_without_files(said.append))
    for _ in range(80):
        site.clock.sleep(10)
        assert consoles.abort_reason() is None
    for line, words in zip(said, quoted, strict=True):
        assert "console of a1: " in line
        assert words in line


@dataclass
class Old:
    """A controller that shows again what an earlier boot has said."""

    def shown(self) -> str:
        return SHELL

    end = shown


def test_console_errors_from_an_earlier_boot_do_not_abort_the_drill(tmp_path: Path) -> None:
    made = bench(tmp_path, SimulatedSiteState)
    made.site = replace(made.site, record_console=lambda host: Old())
    made.run(reboot("a1"))


@pytest.mark.parametrize(
    ("console", "line"),
    [
        ("[ OK ] Started sshd\na1 login: ", ""),
        (f"Linux version 6\n{SHELL}", "You are in emergency mode. After logging in, type"),
        (f"{PANIC}\n[    0.000000] Linux version 6.12.1\n", ""),
        (f"[    0.000000] Linux version 6.12.1\n{PANIC}", "[ 2.0] Kernel panic - not syncing: VFS"),
        ("ALERT!  UUID=1 does not exist.  Dropping to a shell!\n(initramfs) ", "ALERT! UUID=1"),
        ("error: no such device: 1.\nEntering rescue mode...\ngrub rescue> ", "grub rescue>"),
        (
            "Booting from Hard Disk...\nBoot failed: not a bootable disk\n\nNo bootable device.",
            "No b",
        ),
        ("Welcome to GRUB!\nGNU GRUB  version 2.12\n", ""),
        (f"{PANIC}\n[    3.0] Rebooting in 10 seconds..\n", ""),
        ("", ""),
    ],
)
def test_console_parser_returns_the_line_that_shows_a_stuck_boot(console: str, line: str) -> None:
    found = find_boot_stop_line(console)
    assert found.startswith(line)
    assert bool(found) == bool(line)
