"""The kernel's memory statistics and OOM messages."""

BOOT = "1a0b0e3e-0000-4000-8000-00000000b007"
MEMINFO = "MemTotal: 4194304 kB\nMemAvailable: 2097152 kB\nSwapFree: 0 kB\n"
HEAD = "oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),cpuset=/,mems_allowed=0,"


def oom(number: int, group: str, task: str = "kvm", scope: str = "global_oom") -> str:
    return f"{number} {HEAD}{scope},task_memcg={group},task={task},pid=1705,uid=0\n"


def kernel(*lines: str, newest: int = 500, boot: str = BOOT) -> str:
    return f"{boot}\n{''.join(lines)}{newest} br0: port 1(tap) entered forwarding state\n"
