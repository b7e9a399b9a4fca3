"""Drill evidence for the invariant ``no-oom-kills``."""

from blackstart.drills.invariants.base import DrillEvidence
from tests.support.invariants.drill_evidence import good, put, seen

KILL = (
    "[  93.412] a1 kernel: oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),cpuset=/,"
    "mems_allowed=0,global_oom,task_memcg={group},task=kvm,pid=1705,uid=0"
)
BOX = KILL.format(group="/qemu.slice/101.scope")


def one_boot() -> DrillEvidence:
    return put(good(), "after", "hosts.a1.boot_id", seen("first"))


def with_lines(*lines: str, before: tuple[str, ...] = ()) -> DrillEvidence:
    evidence = put(one_boot(), "before", "hosts.a1.oom_lines", seen(before))
    killed = sum("oom-kill:" in line for line in {*lines} - {*before})
    evidence = put(evidence, "after", "hosts.a1.oom_kills", seen(killed))
    return put(evidence, "after", "hosts.a1.oom_lines", seen(lines, "journalctl"))
