"""The dead-man's own scripts, run by a real shell: what fires, what is tried again, what is left.

``systemctl`` and ``logger`` are small programs that write down how they were called. All else
is real: dash, the kernel's boot id and uptime, the files.
"""

import re
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drills.faults.container_steps import StartContainerStep
from blackstart.drills.faults.on_host import run_guarded
from blackstart.drills.faults.restore.steps import RestoreServiceStep
from blackstart.drills.safety import deadman as safety
from blackstart.drills.safety.deadman import DeadManTimerDriver, DeadManTimerRenewer, deadman_files
from blackstart.drivers.base import CommandResult
from blackstart.drivers.local import LocalCommandRunner
from blackstart.drivers.time import SystemClock
from blackstart.errors import Rejected
from blackstart.model.faults import deadman as model
from blackstart.model.faults.deadman import FIRED, DeadManTimer
from blackstart.model.faults.undo import (
    RedeployComposeProjectStep,
    RunCustomUndoStep,
    StartUnitStep,
    StopTransientUnitStep,
    UndoStep,
)

LEASE_S = 60
BOOT_ID = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
NOBODYS_BOOT = "00000000-0000-4000-8000-000000000000"
WRITES_DOWN = '#!/bin/sh\necho "${0##*/} $*" >>"$CALLS"\n'
# A unit is active once it was started, unless it is told to refuse.
SYSTEMCTL = (
    WRITES_DOWN
    + """\
case "$*" in
*list-jobs*) exit 0 ;;
*'start maas.service'*) [ -e "$STATE/refuses" ] || : >"$STATE/active" ;;
*is-active*maas*) [ -e "$STATE/active" ] ;;
esac
"""
)


@dataclass(frozen=True)
class Host:
    """A host's directories and shell, and whose dead-man is on it."""

    root: Path
    deadman: DeadManTimer

    @property
    def calls(self) -> list[str]:
        """What ``systemctl`` and ``logger`` were asked so far."""
        path = self.root / "calls"
        return path.read_text().splitlines() if path.exists() else []

    @property
    def left(self) -> list[str]:
        """Every file of the dead-man that is there."""
        tops = (self.root / name for name in ("var", "run", "units", "runtime-units"))
        found = (path for top in tops for path in top.rglob("*"))
        return sorted(path.name for path in found if path.name != "timers.target.wants")

    @property
    def home(self) -> Path:
        return Path(self.deadman.persistent_directory)

    @property
    def marks(self) -> Path:
        """Where its lease is, and the mark that it has fired."""
        return Path(self.deadman.run)

    def has(self, name: str) -> bool:
        return (self.root / name).exists()

    def sh(self, script: str) -> int:
        """Run a line as the host's shell; its exit code."""
        return self.answer(script).exit_code

    def answer(self, script: str) -> CommandResult:
        environment = {
            "PATH": f"{self.root / 'bin'}:/usr/sbin:/usr/bin:/sbin:/bin",
            "CALLS": str(self.root / "calls"),
            "STATE": str(self.root),
        }
        done = subprocess.run(
            ["/bin/sh"],
            input=script,
            capture_output=True,
            text=True,
            timeout=30,
            check=False,
            env=environment,
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """``CommandRunner``: what is sent to ``sh -s`` is a script."""
        return self.answer(stdin if command == "sh -s" and stdin is not None else command)

    def forget(self, host: str) -> None:
        """There is no connection."""

    def program(self, name: str, text: str) -> None:
        path = self.root / "bin" / name
        path.write_text(text)
        path.chmod(0o755)

    def tick(self) -> None:
        """What the timer does every two seconds."""
        self.sh(f"sh {self.home}/check.sh")

    def lease(self, text: str) -> None:
        (self.marks / "lease").write_text(text)

    @property
    def undone(self) -> bool:
        return "systemctl start maas.service" in self.calls


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    """A host with an armed dead-man that starts maas.service again."""
    monkeypatch.setattr(model, "HOME", str(tmp_path / "var" / "blackstart"))
    monkeypatch.setattr(safety, "HOME", str(tmp_path / "var" / "blackstart"))
    monkeypatch.setattr(model, "RUN", str(tmp_path / "run"))
    monkeypatch.setattr(safety, "RUN", str(tmp_path / "run"))
    monkeypatch.setattr(safety, "UNITS", str(tmp_path / "units"))
    monkeypatch.setattr(safety, "WANTS", str(tmp_path / "units" / "timers.target.wants"))
    monkeypatch.setattr(safety, "RUNTIME_UNITS", str(tmp_path / "runtime-units"))
    (tmp_path / "runtime-units").mkdir()
    (tmp_path / "units").mkdir()
    (tmp_path / "bin").mkdir()
    found = Host(tmp_path, DeadManTimer("drill-1", "pve1", LEASE_S))
    found.program("systemctl", SYSTEMCTL)
    found.program("logger", WRITES_DOWN)
    arm(found)
    return found


def arm(host: Host, *actions: UndoStep) -> None:
    DeadManTimerDriver(host).arm(host.deadman, actions or (StartUnitStep(unit="maas.service"),))


def uptime() -> int:
    return int(float(Path("/proc/uptime").read_text().split()[0]))


def test_arming_the_deadman_installs_private_files_and_starts_its_timer(host: Host) -> None:
    assert {"check.sh", "lease", "undo.sh"} < set(host.left)
    assert (host.home.stat().st_mode & 0o777) == 0o700
    assert host.calls[-1] == f"systemctl is-active --quiet {host.deadman.unit}.timer"


def test_deadman_timer_is_synced_to_disk_before_it_starts(host: Host) -> None:
    """A power cut right after arming must find a dead-man that starts by itself."""
    host.program("sync", f'#!/bin/sh\necho "sync $*: $(ls {safety.WANTS})" >>"$CALLS"\n')
    timer = f"{host.deadman.unit}.timer"
    (Path(safety.WANTS) / timer).unlink()
    before = len(host.calls)
    arm(host)
    synced, *after = host.calls[before:]
    assert synced == f"sync -f {host.home} {safety.UNITS}: {timer}"
    assert after[0] == f"systemctl start {timer}"


def test_deadman_timer_does_not_undo_the_fault_while_its_lease_is_fresh(host: Host) -> None:
    before = (host.left, host.calls)
    host.tick()
    assert (host.left, host.calls) == before


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "lease",
    [
        pytest.param(lambda: f"{BOOT_ID} {uptime() - LEASE_S - 2}\n", id="stale"),
        pytest.param(lambda: f"{NOBODYS_BOOT} {uptime()}\n", id="another boot"),
        pytest.param(lambda: f"{BOOT_ID} {uptime() + 900}\n", id="from the future"),
        pytest.param(lambda: "", id="empty"),
        pytest.param(lambda: f"{BOOT_ID}\n", id="no time"),
        pytest.param(lambda: f"{BOOT_ID} {uptime()}", id="torn before its newline"),
        pytest.param(lambda: f"{BOOT_ID[:7]}\n", id="torn within the boot id"),
        pytest.param(lambda: f"{BOOT_ID} soon\n", id="no number"),
        pytest.param(lambda: f"{BOOT_ID} 08\n", id="a number that arithmetic refuses"),
        pytest.param(lambda: f"{BOOT_ID} 12 {uptime()}\n", id="two numbers"),
        pytest.param(lambda: f"{BOOT_ID} {10**30}\n", id="too large a number"),
        pytest.param(lambda: f"{BOOT_ID} $(touch {{}})\n", id="a command"),
    ],
)
def test_deadman_runs_the_undo_and_cleans_up_on_a_stale_or_invalid_lease(
    host: Host, lease: Callable[[], str]
) -> None:
    host.lease(lease().replace("{}", str(host.root / "hacked")))
    host.tick()
    assert host.undone
    assert host.left == []
    assert not (host.root / "var/blackstart").exists()
    assert not (host.root / "run").exists()
    assert any("undo confirmed" in call for call in host.calls)
    assert not host.has("hacked")


def test_deadman_fires_when_its_lease_file_is_missing(host: Host) -> None:
    (host.marks / "lease").unlink()
    host.tick()
    assert host.undone
    assert host.left == []


def test_deadman_retries_a_failing_undo_until_it_is_confirmed(host: Host) -> None:
    (host.root / "refuses").touch()
    host.lease("")
    host.tick()
    host.tick()
    assert host.calls.count("systemctl start maas.service") == 2
    assert "undo.sh" in host.left
    assert not any("undo confirmed" in call for call in host.calls)
    (host.root / "refuses").unlink()
    host.tick()
    assert host.left == []


def test_late_lease_renewal_does_not_stop_a_fired_deadman_from_retrying_its_undo(
    host: Host,
) -> None:
    (host.root / "refuses").touch()
    host.lease("")
    host.tick()
    host.sh(host.deadman.renewal_command())  # it was on its way when the dead-man fired
    (host.root / "refuses").unlink()
    host.tick()
    assert host.left == []


def test_deadman_runs_the_next_undo_action_after_one_fails(host: Host) -> None:
    arm(
        host, StopTransientUnitStep(unit="blackstart-x.service"), StartUnitStep(unit="maas.service")
    )
    host.lease("")
    host.tick()  # the unit is not shown inactive, so the first proof does not hold
    assert host.undone
    assert "undo.sh" in host.left


def test_deadman_runs_the_undo_when_its_fired_marker_is_unwritable(host: Host) -> None:
    (host.marks / "fired").symlink_to(host.root / "nowhere" / "at all")  # as on a full disk
    host.lease("")
    host.tick()
    assert host.undone


@pytest.mark.extended
def test_deadman_runs_the_undo_when_logger_hangs(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(safety, "LOG_TIMEOUT_S", 1)
    arm(host)
    host.program("logger", "#!/bin/sh\nexec sleep 600\n")
    host.lease("")
    host.tick()
    assert host.undone
    assert host.left == []


@pytest.mark.extended
def test_deadman_times_out_a_hanging_undo_action(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(safety, "ACTION_TIMEOUT_S", 1)
    arm(host)
    host.program("systemctl", WRITES_DOWN + "exec sleep 600\n")
    (host.root / "calls").write_text("")
    assert host.sh(f"sh {host.home}/undo.sh") == 1
    assert host.calls == [
        "systemctl start maas.service",
        "systemctl is-active --quiet maas.service",
    ]


class TestFullFileSystem:
    """A file that cannot be written is named, and never taken for a timer that has fired."""

    @pytest.mark.parametrize("name", ["undo.sh", "check.sh", "lease", ".service", ".timer"])
    def test_arming_fails_and_names_the_place(self, host: Host, name: str) -> None:
        if name == "lease":
            host.program("mv", "#!/bin/sh\nexit 1\n")
            path = host.marks
        else:
            (path,) = (Path(it) for it in deadman_files(host.deadman, ()) if it.endswith(name))
            path.unlink()
            path.symlink_to(host.root / "missing/file")
        calls = host.calls
        with pytest.raises(Rejected, match=f"could not write to {path}"):
            arm(host)
        assert host.calls == calls, "the timer was not started"

    def test_fault_command_is_not_run_and_the_error_names_the_place(self, host: Host) -> None:
        host.program("mv", "#!/bin/sh\nexit 1\n")
        plan = SimpleNamespace(deadman=host.deadman)
        with pytest.raises(Rejected, match=f"{host.root}/run is full"):
            run_guarded(SimpleNamespace(runner=host), plan, f"touch {host.root}/changed", "touch")
        assert not host.has("changed")

    def test_timer_that_fires_for_lack_of_renewals_names_their_error(self, host: Host) -> None:
        renewer = DeadManTimerRenewer(DeadManTimerDriver(host), host.deadman, SystemClock(), bool)
        host.program("mv", "#!/bin/sh\nexit 1\n")
        renewer.renew()
        (host.marks / "fired").touch()
        renewer.retry()
        assert f"{host.root}/run is full" in renewer.trouble()

    @pytest.mark.parametrize(
        ("usage", "problem"),
        [
            ("1000 64 4096 1000 16", None),
            ("0 0 4096 0 0", None),
            ("1000 63 4096 1000 16", "is full"),
            ("1000 64 4096 1000 15", "has no free inodes"),
        ],
    )
    def test_free_space_is_read_before_the_drill(self, host: Host, usage, problem) -> None:
        driver = DeadManTimerDriver(host)
        assert driver.storage_problems("pve1", ()) == ()
        full = f'case "$*" in */run) echo {usage} ;; *) echo 0 0 1 0 0 ;; esac'
        host.program("stat", f"#!/bin/sh\n{full}\n")
        problems = [text.partition(";")[0] for text in driver.storage_problems("pve1", ())]
        assert problems == ([f"{host.root}/run {problem}"] if problem else [])


class TestReadOnlyUnitDirectory:
    """As on NixOS, the directory is a link into the store."""

    @pytest.fixture
    def host(self, host: Host) -> Host:
        DeadManTimerDriver(host).disarm(host.deadman)
        units = host.root / "nix/store/system-units"
        units.parent.mkdir(parents=True)
        (host.root / "units").rename(units)
        (host.root / "units").symlink_to(units)
        return host

    def test_timer_is_stored_in_memory_and_removes_itself(self, host: Host) -> None:
        driver = DeadManTimerDriver(host)
        assert driver.storage_problems("pve1", [StartUnitStep(unit="maas.service")]) == ()
        arm(host)
        service = host.root / f"runtime-units/{host.deadman.unit}.service"
        assert str(service) in driver.traces("pve1")
        assert not host.home.exists()
        assert not list((host.root / "units").rglob("blackstart*"))
        (command,) = re.findall("ExecStart=(.*)", service.read_text())
        host.sh(command)
        assert not host.undone
        driver.fire(host.deadman)
        host.sh(f"PATH=/nonexistent {command}")
        assert host.undone
        assert host.left == []

    def test_disarming_removes_the_timer(self, host: Host) -> None:
        arm(host)
        assert DeadManTimerDriver(host).disarm(host.deadman) == ()
        assert host.left == []

    def test_fault_that_outlasts_a_reboot_is_refused(self, host: Host) -> None:
        actions = [StartUnitStep(unit="a.service"), RunCustomUndoStep(line="mv a b", proven_by=":")]
        (problem,) = DeadManTimerDriver(host).storage_problems("pve1", actions)
        assert re.search("units is read-only.*would still need: mv a b", problem)
        with pytest.raises(Rejected, match="is read-only"):
            arm(host, *actions)
        assert host.left == []

    @pytest.mark.parametrize(
        ("docker", "is_refused"),
        [("echo always", False), ("echo unless-stopped", True), ("exit 1", True)],
    )
    def test_restart_policy_decides_for_a_container(self, host: Host, docker, is_refused) -> None:
        host.program("docker", f"#!/bin/sh\n{docker}\n")
        action = RestoreServiceStep(step=StartContainerStep(container="web"))
        assert bool(DeadManTimerDriver(host).storage_problems("pve1", [action])) is is_refused


def test_timer_cannot_be_stored_if_systemd_is_only_installed(host: Host) -> None:
    host.program("systemctl", "#!/bin/sh\necho offline; exit 1\n")
    assert DeadManTimerDriver(host).storage_problems("pve1", ()) == ("it does not run systemd",)


def test_timer_cannot_be_stored_without_systemd(tmp_path: Path, monkeypatch) -> None:
    for program in ("sh", "timeout"):
        (tmp_path / program).symlink_to(shutil.which(program))
    monkeypatch.setenv("PATH", str(tmp_path))
    driver = DeadManTimerDriver(LocalCommandRunner(("unraid",), None))
    assert driver.storage_problems("unraid", ()) == ("it does not run systemd",)


def test_fired_timer_undoes_the_fault_although_its_lease_is_valid(host: Host) -> None:
    DeadManTimerDriver(host).fire(host.deadman)
    host.tick()
    assert host.undone
    DeadManTimerDriver(host).fire(host.deadman)
    assert host.left == []


class TestGuarding:
    """A change is made only while the dead-man guards it."""

    def test_command_run_under_the_deadman_timer_executes_and_renews_the_lease(
        self, host: Host
    ) -> None:
        host.lease(f"{BOOT_ID} 1\n")
        assert host.sh(host.deadman.guarding(f"touch {host.root}/changed")) == 0
        assert host.has("changed")
        assert (host.marks / "lease").read_text().split()[0] == BOOT_ID
        assert int((host.marks / "lease").read_text().split()[1]) > 1

    def test_command_run_under_the_deadman_timer_returns_its_own_exit_code(
        self, host: Host
    ) -> None:
        assert host.sh(host.deadman.guarding("exit 3")) == 3

    @pytest.mark.parametrize("spoil", ["fired", "removed"])
    def test_fault_command_is_not_executed_once_the_deadman_timer_has_fired(
        self, host: Host, spoil: str
    ) -> None:
        if spoil == "fired":
            (host.marks / "fired").touch()
        else:
            shutil.rmtree(host.marks)
        assert host.sh(host.deadman.guarding(f"touch {host.root}/changed")) == FIRED
        assert not host.has("changed")
        with pytest.raises(Rejected, match="has fired"):
            DeadManTimerDriver(host).renew(host.deadman)

    def test_fault_command_exits_with_the_fired_code_when_the_deadman_fires_while_it_runs(
        self, host: Host
    ) -> None:
        meanwhile = f": >{host.marks}/fired"
        assert host.sh(host.deadman.guarding(meanwhile)) == FIRED

    def test_concurrent_renewals_of_the_deadman_lease_all_succeed(self, host: Host) -> None:
        """The heartbeat goes on while a change is made."""
        often = f"for i in $(seq 150); do {{ {host.deadman.renewal_command()}; }} || exit 1; done"
        line = f"sh -c '{often}' & sh -c '{often}' && wait $!"
        assert host.sh(line) == 0
        assert (host.marks / "lease").read_text().startswith(BOOT_ID)

    def test_lease_renewal_after_the_deadman_is_disarmed_recreates_no_files(
        self, host: Host
    ) -> None:
        DeadManTimerDriver(host).disarm(host.deadman)
        assert host.sh(host.deadman.guarding("true")) == FIRED
        host.sh(host.deadman.renewal_command())
        assert host.left == []

    def test_lease_renewal_while_the_deadman_is_being_disarmed_leaves_no_files(
        self, host: Host
    ) -> None:
        """rm(1) empties a directory, then removes it; what is made in between stays."""
        lines = [
            "#!/bin/sh",
            'for path; do [ -d "$path" ] && find "$path" -type f -delete; done',
            f"{host.deadman.renewal_command()}",
            'for path; do [ -d "$path" ] && rmdir "$path" || /bin/rm -f -- "$path"; done',
        ]
        host.program("rm", "\n".join([*lines, ""]))
        DeadManTimerDriver(host).disarm(host.deadman)
        assert host.left == []


def test_disarming_the_deadman_removes_all_its_files_and_is_idempotent(host: Host) -> None:
    for _ in range(2):
        DeadManTimerDriver(host).disarm(host.deadman)
        assert host.left == []
        assert not (host.root / "var/blackstart").exists()


def test_disarming_one_deadman_timer_keeps_the_timer_of_another_drill(host: Host) -> None:
    other = replace(host, deadman=replace(host.deadman, id="drill-2"))
    arm(other)
    DeadManTimerDriver(host).disarm(host.deadman)
    assert {"check.sh", "undo.sh", "lease", "drill-2"} < set(host.left)
    assert not any("drill-1" in name for name in host.left)


def test_search_for_deadman_leftovers_lists_their_directories_and_systemd_units(host: Host) -> None:
    (host.root / "var/blackstart/drill-9.gone").mkdir()
    found = DeadManTimerDriver(host).traces("pve1")
    unit = host.deadman.unit
    names = {Path(path).name for path in found}
    assert names == {"drill-1", "drill-9.gone", f"{unit}.service", f"{unit}.timer"}


def test_deadman_undo_script_omits_actions_that_belong_on_another_host(host: Host) -> None:
    elsewhere = RedeployComposeProjectStep(guest="docker1", directory="/opt/web", services=("web",))
    arm(host, StartUnitStep(unit="maas.service"), elsewhere)
    assert "docker" not in (host.home / "undo.sh").read_text()
    with pytest.raises(ValueError, match="at least one undo action"):
        arm(host, elsewhere)


def test_deadman_service_is_exempt_from_the_oom_killer() -> None:
    texts = deadman_files(
        DeadManTimer("drill-1", "pve1", LEASE_S), (StartUnitStep(unit="maas.service"),)
    )
    (service,) = (text for path, text in texts.items() if path.endswith(".service"))
    assert "OOMScoreAdjust=-1000" in service


def test_deadman_files_are_readable_only_by_their_owner(host: Host) -> None:
    modes = {path.name: path.stat().st_mode & 0o077 for path in host.home.iterdir()}
    assert modes == {"check.sh": 0, "path": 0, "undo.sh": 0}
    assert host.marks.stat().st_mode & 0o077 == 0
