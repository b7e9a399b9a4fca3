"""Memory faults: what refuses them, what proves them, and what proves nothing."""

import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.faults import memory_readings
from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.memory import fill_memory, fill_memory_until_oom
from blackstart.drills.faults.memory_fill import UnmountMemoryFillerStep
from blackstart.drills.faults.memory_readings import KILLERS
from blackstart.drivers.base import CommandResult
from blackstart.errors import Rejected, Unreachable
from blackstart.model.faults.undo import StartGuestStep, StopTransientUnitStep
from tests.support.common.privileges import refused
from tests.support.hosts.memory_output import MEMINFO, kernel, oom
from tests.support.hosts.scripted_runner import Answer, Rule, scripted


def rules(**changes: Rule) -> dict[str, Rule]:
    """A hypervisor a1 with guests 101 (qm) and 102 (pct), 2 of 4 GiB available."""
    known: dict[str, Rule] = {
        "MainPID": "-1000\n",
        "/dev/kmsg": kernel(newest=400),
        "MemTotal": MEMINFO,
        "qm list": "qm 101\npct 102\n",
        "mountpoint": 0,
        "earlyoom": "",
        "cgroup.events": "2\n",
        "qm status": "status: stopped\n",
        "pct status": "status: stopped\n",
    }
    named = {"sshd": "MainPID", "kmsg": "/dev/kmsg", "meminfo": "MemTotal", "guests": "qm list"}
    named |= {"possible": "mountpoint", "qm": "qm status", "pct": "pct status"}
    named |= {"killers": "earlyoom", "groups": "cgroup.events"}
    return known | {named[name]: rule for name, rule in changes.items()}


class TestUntilOom:
    """A hypervisor, until its kernel kills a guest."""

    def test_undo_plan_of_the_oom_fault_stops_the_memory_hog_frees_memory_and_starts_guests(
        self,
    ) -> None:
        site, _ = scripted(rules())
        plan = fill_memory_until_oom("a1").plan(site)
        assert plan.undo == (
            StopTransientUnitStep(unit="blackstart-fill-memory.service"),
            UnmountMemoryFillerStep(path="/run/blackstart/memory"),
            StartGuestStep(vmid=101, tool="qm"),
            StartGuestStep(vmid=102, tool="pct"),
        )
        assert plan.blast_radius == ("a1", "dns1", "box")
        assert plan.parameters["started_by"] == "the harness, not by themselves"
        assert plan.parameters["changes"][0]["mib"] == 4096
        assert len(plan.manual_undo_commands) == len(plan.undo)
        assert PLAN.validate_python(PLAN.dump_python(plan, mode="json")) == plan

    def test_oom_fault_plan_adds_free_swap_to_the_amount_of_memory_to_fill(self) -> None:
        site, _ = scripted(rules(meminfo=MEMINFO.replace("SwapFree: 0", "SwapFree: 1048576")))
        plan = fill_memory_until_oom("a1").plan(site)
        assert plan.parameters["swap_mib"] == 1024
        assert plan.parameters["changes"][0]["mib"] == 5120
        assert any("1024 MiB of free swap" in line for line in plan.manual_undo_commands)

    @pytest.mark.parametrize(
        ("changes", "said"),
        [
            ({"sshd": "0\n"}, r"could kill sshd \(oom_score_adj 0\).*OOMScoreAdjust=-1000"),
            ({"sshd": "-899\n"}, "could kill sshd"),
            ({"sshd": 1}, "could not check that sshd is protected.*OOMScoreAdjust=-1000"),
            ({"sshd": "\n"}, "could not check that sshd is protected"),
            ({"possible": 1}, "cannot be injected on .* in its current state"),
            ({"guests": ""}, "has no running guest"),
            ({"guests": 1}, "could not be listed"),
            ({"groups": "\n"}, "guests on a1 could not be counted"),
            ({"killers": "earlyoom /\n"}, "earlyoom kills .* stop earlyoom.service;"),
            ({"killers": "systemd-oomd /\n"}, "stop systemd-oomd.socket systemd-oomd.service"),
            (
                {"killers": "systemd-oomd /system.slice\n"},
                "systemd-oomd kills processes on low memory",
            ),
            ({"killers": 1}, "could not check for userspace OOM killers"),
            ({"kmsg": ""}, "kernel log of a1 could not be read"),
            ({"meminfo": ""}, "memory use of a1 could not be read"),
        ],
    )
    def test_oom_fault_is_rejected_on_an_unsafe_host_such_as_one_whose_sshd_could_be_killed(
        self, changes: dict[str, Any], said: str
    ) -> None:
        site, _ = scripted(rules(**changes))
        with pytest.raises(Rejected, match=said):
            fill_memory_until_oom("a1").plan(site)

    @pytest.mark.parametrize("sshd", ["-900\n", "-1000\n", "socket\n"])
    def test_oom_fault_is_allowed_when_sshd_is_protected_from_the_oom_killer(
        self, sshd: str
    ) -> None:
        site, _ = scripted(rules(sshd=sshd))
        fill_memory_until_oom("a1").plan(site)

    def test_oom_fault_is_allowed_when_oomd_watches_no_guest(self) -> None:
        users = "systemd-oomd /user.slice/user-1000.slice/user@1000.service\n"
        site, _ = scripted(rules(killers=users))
        fill_memory_until_oom("a1").plan(site)

    def test_oom_fault_is_unconfirmed_within_seconds_when_a_guest_stops_without_an_oom_kill(
        self,
    ) -> None:
        site, shell = scripted(rules())
        fault = fill_memory_until_oom("a1")
        plan = fault.plan(site)
        shell.rules["cgroup.events"] = "1\n"
        began = site.clock.monotonic()
        proof = fault.prove_active(site, plan)
        assert (proof.holds, proof.detail) == (
            False,
            "a guest on a1 stopped, but the kernel's OOM killer did not kill it",
        )
        assert site.clock.monotonic() - began < 10

    def test_oom_fault_is_confirmed_when_the_kernel_logs_the_kill_after_the_guest_has_stopped(
        self,
    ) -> None:
        site, shell = scripted(rules(groups="2\n"))
        fault = fill_memory_until_oom("a1")
        plan = fault.plan(site)
        shell.rules["cgroup.events"] = "1\n"
        killed = kernel(oom(450, "/qemu.slice/101.scope"))
        records = iter([kernel(newest=400), killed])
        shell.rules["/dev/kmsg"] = lambda: next(records)
        assert fault.prove_active(site, plan).holds

    @pytest.mark.parametrize(
        ("group", "name"),
        [
            ("/qemu.slice/101.scope", "dns1"),
            ("/qemu.slice/101.scope/payload/system.slice/named.service", "dns1"),
            ("/lxc/102/ns/system.slice/cron.service", "box"),
            ("/lxc.monitor/102", "box"),
            (
                r"/system.slice/system-pve\x2dcontainer.slice/pve-container@102.service/payload",
                "box",
            ),
        ],
    )
    def test_oom_fault_is_confirmed_when_the_kernel_kills_a_guest(
        self, group: str, name: str
    ) -> None:
        site, shell = scripted(rules())
        fault = fill_memory_until_oom("a1")
        plan = fault.plan(site)
        shell.rules["/dev/kmsg"] = kernel(oom(450, group))
        proof = fault.prove_active(site, plan)
        assert proof.holds
        assert f" of {name}: oom-kill:" in proof.detail
        assert group in proof.detail

    @pytest.mark.parametrize(
        ("kills", "said"),
        [
            ((), "killed nothing"),
            ((oom(399, "/qemu.slice/101.scope"),), "killed nothing"),
            ((oom(450, "/system.slice/pvedaemon.service", "perl"),), "killed perl, but no guest"),
            ((oom(450, "/system.slice/blackstart-fill-memory.service", "head"),), "killed head"),
            ((oom(450, "/qemu.slice/999.scope"),), "no guest is down"),
            (
                (oom(450, "/qemu.slice/101.scope/payload", scope="oom_memcg=/qemu.slice"),),
                "killed nothing",
            ),
        ],
    )
    def test_oom_fault_is_not_confirmed_when_the_kernel_log_shows_no_new_kill_of_a_guest(
        self, kills: tuple[str, ...], said: str
    ) -> None:
        site, shell = scripted(rules())
        fault = fill_memory_until_oom("a1")
        plan = fault.plan(site)
        shell.rules["/dev/kmsg"] = kernel(*kills)
        proof = fault.prove_active(site, plan)
        assert not proof.holds
        assert said in proof.detail

    @pytest.mark.parametrize("status", ["status: running\n", 255, "\n"])
    def test_oom_fault_is_not_confirmed_unless_the_guest_is_seen_stopped(
        self, status: Rule
    ) -> None:
        site, shell = scripted(rules(qm=status))
        fault = fill_memory_until_oom("a1")
        plan = fault.plan(site)
        shell.rules["/dev/kmsg"] = kernel(oom(450, "/qemu.slice/101.scope"))
        assert not fault.prove_active(site, plan).holds

    def test_oom_fault_is_confirmed_when_a_container_survives_the_kill_of_its_process(self) -> None:
        site, shell = scripted(rules(pct="status: running\n"))
        fault = fill_memory_until_oom("a1")
        plan = fault.plan(site)
        shell.rules["/dev/kmsg"] = kernel(oom(450, "/lxc/102/ns/system.slice/db.service", "redis"))
        proof = fault.prove_active(site, plan)
        assert proof.holds
        assert "killed redis of box" in proof.detail

    def test_oom_fault_is_not_confirmed_after_the_host_rebooted(self) -> None:
        site, shell = scripted(rules())
        fault = fill_memory_until_oom("a1")
        plan = fault.plan(site)
        shell.rules["/dev/kmsg"] = kernel(oom(450, "/qemu.slice/101.scope"), boot="other")
        assert fault.prove_active(site, plan).detail == "a1 has rebooted"

    def test_oom_fault_confirmation_retries_an_unreachable_host(self) -> None:
        site, shell = scripted(rules())
        fault = fill_memory_until_oom("a1")
        plan = fault.plan(site)
        killed = kernel(oom(450, "/qemu.slice/101.scope"))
        answers: Iterator[Answer] = iter([Unreachable("a1: slow"), killed])
        shell.rules["/dev/kmsg"] = lambda: next(answers)
        assert fault.prove_active(site, plan).holds


class TestShare:
    """A share of memory, held."""

    def test_memory_pressure_fault_fills_only_up_to_the_requested_percentage(self) -> None:
        site, _ = scripted(rules())
        plan = fill_memory("a1", "80%").plan(site)
        assert plan.parameters["changes"][0]["mib"] == round(0.8 * 4096) - 2048
        assert plan.blast_radius == ("a1",)
        assert not any(isinstance(action, StartGuestStep) for action in plan.undo)

    def test_memory_pressure_fault_in_a_container_is_sized_from_its_cgroup_limit(self) -> None:
        limit = (
            "memory.max:536870912\nmemory.current:268435456\n"
            "inactive_file 67108864\nactive_file 0\n"
        )
        site, _ = scripted(rules(meminfo=MEMINFO + limit))
        seen = memory_readings.read_memory_use(site, "box")
        assert (seen.total_mib, seen.available_mib) == (512, 320)
        assert fill_memory("box", "80%").mib_to_fill(site) == round(0.8 * 512) - 192

    def test_memory_pressure_fault_is_rejected_when_usage_is_already_at_the_target_percentage(
        self,
    ) -> None:
        site, _ = scripted(rules())
        with pytest.raises(Rejected, match=r"at least 50% of its memory .2048 of 4096 MiB"):
            fill_memory("a1", "50%").plan(site)

    def test_memory_pressure_fault_is_rejected_only_at_a_level_that_would_trigger_earlyoom(
        self,
    ) -> None:
        site, _ = scripted(rules(killers="earlyoom /\n"))
        fill_memory("a1", "80%").plan(site)
        with pytest.raises(Rejected, match="earlyoom kills"):
            fill_memory("a1", "90%").plan(site)

    def test_memory_pressure_fault_is_rejected_when_sshd_could_be_oom_killed(self) -> None:
        site, _ = scripted(rules(sshd="0\n"))
        with pytest.raises(Rejected, match="could kill sshd"):
            fill_memory("a1", "80%").plan(site)

    @pytest.mark.parametrize(("now_mib", "holds"), [(700, True), (1060, True), (1080, False)])
    def test_memory_pressure_fault_is_confirmed_only_when_available_memory_drops_far_enough(
        self, now_mib: int, *, holds: bool
    ) -> None:
        site, shell = scripted(rules())
        fault = fill_memory("a1", "80%")
        plan = fault.plan(site)
        shell.rules["MemTotal"] = MEMINFO.replace("2097152", str(now_mib * 1024))
        proof = fault.prove_active(site, plan)
        assert proof.holds is holds
        assert str(now_mib) in proof.detail or str(2048 - now_mib) in proof.detail

    @pytest.mark.parametrize("share", ["80", "0%", "96%", "100%", "eighty", "", "-5%", "80%\n"])
    def test_memory_pressure_fault_rejects_an_invalid_percentage(self, share: str) -> None:
        with pytest.raises(ValueError, match="is not a percentage"):
            fill_memory("a1", share)


def test_oom_kills_are_read_from_kmsg_with_their_sequence_numbers(tmp_path: Path) -> None:
    """The very lines of a hypervisor's kernel, through the real shell; dd(1) alone is ours."""
    records = (
        "6,41,900,-;oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),global_oom,"
        "task_memcg=/qemu.slice/102.scope,task=kvm,pid=1705,uid=0\n"
        "3,42,901,-;Out of memory: Killed process 1705 (kvm) total-vm:9727420kB\n"
        "6,43,902,-;usb 1-1: new device\n SUBSYSTEM=usb\n DEVICE=c189:1\n"
    )
    (tmp_path / "dd").write_text(f"#!/bin/sh\ncat <<'E'\n{records}E\n")
    (tmp_path / "dd").chmod(0o755)
    done = subprocess.run(
        ["/bin/sh", "-c", memory_readings.KILLS],
        env={"PATH": f"{tmp_path}:/usr/bin:/bin"},
        capture_output=True,
        text=True,
        timeout=10,
        check=False,
    )
    site, _ = scripted({"kmsg": CommandResult(done.returncode, done.stdout, done.stderr)})
    seen = memory_readings.read_oom_kills(site, "a1")
    assert seen.newest == 43
    assert [(kill.number, kill.guest, kill.task) for kill in seen.kills] == [(41, 102, "kvm")]


@pytest.mark.parametrize(
    ("read_code", "detect_code", "reason"),
    [
        (0, 0, "a1 is a container, .* use test_oom_kill"),
        (0, 1, "/dev/kmsg gave no records"),
        (137, 1, "exit code 137"),
    ],
)
def test_unreadable_kernel_log_is_explained(read_code, detect_code, reason):
    site, _ = scripted(
        {
            "kmsg": CommandResult(read_code, "boot-1\n", ""),
            "systemd-detect-virt": CommandResult(detect_code, "", ""),
        }
    )
    with pytest.raises(Rejected, match=reason):
        memory_readings.read_oom_kills(site, "a1")


def test_earlyoom_is_detected_on_the_host_but_not_inside_containers(tmp_path: Path) -> None:
    """A process called so, here and in a PID namespace of its own, through the real shell."""
    program = tmp_path / "earlyoom"
    program.write_text("#!/bin/sh\nread -r line\n")
    program.chmod(0o755)

    def found() -> str:
        asked = ["/bin/sh", "-c", KILLERS]
        return subprocess.run(asked, capture_output=True, text=True, timeout=60, check=True).stdout

    def beside(*words: str) -> str:
        with subprocess.Popen([*words, str(program)], stdin=subprocess.PIPE) as running:
            deadline = time.monotonic() + 30
            while not named("earlyoom") and time.monotonic() < deadline:
                time.sleep(0.05)
            said = found()
            assert running.stdin is not None
            running.stdin.close()
        return said

    assert found() == ""
    assert beside() == "earlyoom /\n"
    if not refused("pid"):
        assert beside("unshare", "--pid", "--fork") == ""


def named(program: str) -> bool:
    """Whether a process has this name."""
    for path in Path("/proc").glob("[0-9]*/comm"):
        with suppress(OSError):
            if path.read_text().strip() == program:
                return True
    return False


def test_cgroups_watched_by_systemd_oomd_are_read_from_oomctl(tmp_path: Path) -> None:
    """The lines of oomctl(1), through the shell that reads them."""
    said = "Swap Monitored CGroups:\n\tPath: /\nMemory Pressure Monitored CGroups:\n\t\tPath: /x\n"
    for name, text in (("oomctl", f"cat <<'E'\n{said}E"), ("systemd-oomd", "read -r line")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    environment = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    with subprocess.Popen([tmp_path / "systemd-oomd"], stdin=subprocess.PIPE) as running:
        deadline = time.monotonic() + 30
        while not named("systemd-oomd") and time.monotonic() < deadline:
            time.sleep(0.05)
        asked = ["/bin/sh", "-c", KILLERS]
        done = subprocess.run(
            asked, env=environment, capture_output=True, text=True, timeout=60, check=True
        )
        assert running.stdin is not None
        running.stdin.close()
    assert done.stdout == "systemd-oomd /\nsystemd-oomd /x\n"


@pytest.mark.parametrize(("shmem_kib", "holds"), [(1_300_000, True), (20_000, False)])
def test_memory_pressure_is_confirmed_by_shmem_growth_when_available_memory_did_not_drop(
    shmem_kib: int, holds: bool
) -> None:
    site, shell = scripted(rules(meminfo=f"{MEMINFO}Shmem: 10000 kB\n"))
    fault = fill_memory("a1", "80%")
    plan = fault.plan(site)
    shell.rules["MemTotal"] = f"{MEMINFO}Shmem: {shmem_kib} kB\n"
    proof = fault.prove_active(site, plan)
    assert proof.holds is holds
    assert proof.detail.startswith("a1: filled 1260 MiB; 2048 of ") is holds
