"""Nobody killed: the kernel's own line is a failure, its log not read is no pass."""

from pathlib import Path

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.no_oom_kills import no_oom_kills
from blackstart.model.hosts.oom import killed_guest
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.observe.collect.host.state import collect_host_state
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.invariants.drill_evidence import document, good, lost, put, seen, site
from tests.support.invariants.no_oom_kills import BOX, KILL, one_boot, with_lines


def judged(evidence: DrillEvidence) -> dict[str, Judgement]:
    return {item.target: item for item in no_oom_kills().judge(evidence)}


def test_oom_check_passes_for_nodes_without_oom_kills() -> None:
    found = judged(one_boot())
    assert {name: item.verdict for name, item in found.items()} == {
        "a1": Verdict.PASS,
        "a2": Verdict.PASS,
    }


def test_oom_check_fails_with_the_name_of_the_killed_guest_and_the_log_line() -> None:
    item = judged(with_lines(BOX))["a1"]
    assert item.verdict is Verdict.FAIL
    assert item.reason == f"the kernel of a1 killed box (journalctl): “{BOX}”"


def test_oom_check_fails_when_a_host_process_was_killed() -> None:
    line = KILL.format(group="/system.slice/pvedaemon.service")
    item = judged(with_lines(line))["a1"]
    assert item.verdict is Verdict.FAIL
    assert "killed a process outside any guest" in item.reason


def test_oom_killed_undeclared_guest_is_named_by_vmid() -> None:
    line = KILL.format(group="/lxc/999/ns")
    assert "killed guest 999" in judged(with_lines(line))["a1"].reason


def test_oom_kill_from_before_the_drill_is_ignored() -> None:
    assert judged(with_lines(BOX, before=(BOX,)))["a1"].verdict is Verdict.PASS


def test_oom_reaper_log_line_is_not_counted_as_a_kill() -> None:
    line = "[ 93.4] a1 kernel: oom_reaper: reaped process 1705 (kvm)"
    assert judged(with_lines(line))["a1"].verdict is Verdict.PASS


def test_oom_kill_missing_from_the_journal_is_detected_by_the_kernel_counter() -> None:
    for after in (seen((), "journalctl"), lost(error="no journal")):
        evidence = put(one_boot(), "after", "hosts.a1.oom_lines", after)
        evidence = put(evidence, "before", "hosts.a1.oom_kills", seen(3))
        item = judged(put(evidence, "after", "hosts.a1.oom_kills", seen(5)))["a1"]
        assert item.verdict is Verdict.FAIL
        assert "its kernel killed 2 processes" in item.reason
        assert "the system journal does not name" in item.reason


def test_oom_check_passes_with_an_unreadable_log_when_the_kill_counter_is_unchanged() -> None:
    evidence = put(one_boot(), "after", "hosts.a1.oom_lines", lost(error="no kernel lines"))
    assert judged(evidence)["a1"].verdict is Verdict.PASS


def test_oom_check_without_a_kill_counter_fails_on_a_logged_kill_and_is_otherwise_unproven() -> (
    None
):
    for when in ("before", "after"):
        for path, value in (("hosts.a1.oom_kills", lost(error="no such file")), ("hosts.a1", None)):
            item = judged(put(one_boot(), when, path, value))["a1"]  # type: ignore[arg-type]
            assert item.verdict is Verdict.UNPROVEN
        killed = put(with_lines(BOX), when, "hosts.a1.oom_kills", lost())  # type: ignore[arg-type]
        assert judged(killed)["a1"].verdict is Verdict.FAIL


def test_newest_oom_kill_is_found_in_a_log_with_hundreds_of_older_ones(tmp_path: Path) -> None:
    """A container in a crash loop: three lines a kill, and then a guest is killed."""
    old = ["[ 0.0] a1 kernel: Linux version 6.12"]
    for number in range(700):
        at = f"[{1000 + number}.1] a1 kernel:"
        old += [
            f"{at} oom-kill:constraint=CONSTRAINT_MEMCG,task_memcg=/lxc/999/ns,task=n,pid={number}",
            f"{at} Memory cgroup out of memory: Killed process {number} (n)",
            f"{at} oom_reaper: reaped process {number} (n)",
        ]
    read = []
    for lines in (old, [*old, BOX]):
        (tmp_path / "log").write_text("\n".join(lines) + "\n")
        tool(tmp_path, "journalctl", f"cat {tmp_path}/log")
        read.append(collect_host_state(LocalRunner(tmp_path), "here", timeout_s=60).facts.oom_lines)
    before, after = read
    evidence = put(one_boot(), "before", "hosts.a1.oom_lines", before)
    item = judged(put(evidence, "after", "hosts.a1.oom_lines", after))["a1"]
    assert item.verdict is Verdict.FAIL
    assert item.reason.startswith("the kernel of a1 killed box (ssh here: journalctl -k -b)")


def test_oom_check_is_unproven_after_the_node_rebooted() -> None:
    item = judged(good())["a1"]
    assert item.verdict is Verdict.UNPROVEN
    assert "a1 has rebooted" in item.reason


def test_oom_check_is_unproven_when_no_guest_is_declared() -> None:
    bare = site(**{**document(), "guests": {}, "dns": None, "compose": {}, "services": {},
                   "certificates": {}, "mounts": {}})  # fmt: skip
    (item,) = no_oom_kills().judge(good(inventory=bare))
    assert item.verdict is Verdict.UNPROVEN


def test_vmid_of_an_oom_killed_guest_is_parsed_from_the_cgroup_in_the_log_line() -> None:
    assert killed_guest(BOX) == 101
    assert killed_guest(KILL.format(group="/lxc/102/ns/init.scope")) == 102
    assert killed_guest(KILL.format(group="/user.slice")) is None
    assert killed_guest("Out of memory: Killed process 1705 (kvm)") is None
