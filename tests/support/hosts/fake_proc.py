"""A host made of files, on which the scripts of the OOM faults run in a real shell.

Every path of the kernel is redirected to a directory, so no script reaches the real SysRq trigger.
``kill`` is replaced too, and only removes a process's files.
"""

import re
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

from blackstart.drivers.base import CommandResult
from tests.support.hosts.scripted_runner import scripted

CONTAINER = "34cde6df74b2" + "0" * 52
UPTIME_S = 5000
PROGRAMS = {
    "systemctl": """
case "$*" in
*is-active*) ;;
is-system-running) echo running ;;
*--state=running*) printf 'Id=web.service\\nType=simple\\nUnitFileState=enabled\\n' ;;
*--value*decoy*) echo 900 ;;
*ActiveState* | *OOMPolicy*) cat "$ROOT/unit" ;;
*) echo "systemctl $*" >>"$ROOT/calls" ;;
esac""",
    "docker": """
case "$*" in
ps*) echo "container $CONTAINER pics" ;;
*AutoRemove*) cat "$ROOT/autoremove" 2>/dev/null ;;
*RestartPolicy*) echo Status=running ExitCode=0 Restart=always ;;
inspect*) cat "$ROOT/container" ;;
*) echo "docker $*" >>"$ROOT/calls" ;;
esac""",
    "systemd-detect-virt": '[ -e "$ROOT/is-container" ]',
    "systemd-run": 'mkdir "$ROOT/proc/900"; echo 985 >"$ROOT/proc/900/oom_score_adj"',
    "kill": 'echo "kill $*" >>"$ROOT/calls"; shift; for pid; do rm -r "$ROOT/proc/$pid"; done',
    "sleep": "echo oom_kill 1 >$ROOT/proc/vmstat",
}


class FakeHost:
    """A ``CommandRunner`` with the unit web.service and the container pics."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.site = replace(scripted({})[0], runner=self)
        for name, body in PROGRAMS.items():
            self.write(f"bin/{name}", f"#!/bin/sh\n{body}\n").chmod(0o755)
        self.write("proc/meminfo", "MemTotal: 1000000 kB\nSwapTotal: 0 kB\n")
        self.write("proc/vmstat", "oom_kill 0\n")
        self.write("proc/sysrq-trigger", "")
        self.write("proc/sys/kernel/random/boot_id", "boot-1\n")
        self.write("dev/kmsg", "6,7,0,-;booted\n")
        self.write("calls", "")
        self.write("container", f"running {CONTAINER[:12]} 20\n")
        (root / "proc/self/ns").mkdir(parents=True)
        (root / "proc/self/ns/pid").symlink_to("pid:[4026531836]")
        self.set_uptime(UPTIME_S)
        self.set_unit("active")

    def write(self, name: str, text: str) -> Path:
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def read(self, name: str) -> str:
        return (self.root / name).read_text().strip()

    def set_uptime(self, seconds: int) -> None:
        self.write("proc/self/stat", f"9 (grep) R 1 {'0 ' * 17}{seconds * 100 + 50} 0\n")

    def set_unit(self, state: str, **more: str) -> None:
        values = {"Id": "web.service", "ActiveState": state, "MainPID": "10", **more}
        self.write("unit", "".join(f"{key}={value}\n" for key, value in values.items()))

    def start(self, pid: int, command: str, *, parent=1, at=100, mib=1, **more) -> None:
        """Add a process that started at the uptime ``at``; ``more`` has its score and cgroup."""
        name = command.split(maxsplit=1)[0]
        self.write(f"proc/{pid}/stat", f"{pid} ({name}) S {parent} {'0 ' * 17}{at * 100} 0\n")
        self.write(f"proc/{pid}/status", f"VmRSS:\t{mib * 1024} kB\nVmSwap:\t0 kB\n")
        self.write(f"proc/{pid}/cmdline", command.replace(" ", "\0") + "\0")
        self.write(f"proc/{pid}/cgroup", f"0::/system.slice/{more.get('cgroup', 'web.service')}\n")
        self.write(f"proc/{pid}/oom_score_adj", f"{more.get('score', 0)}\n")
        (self.root / f"proc/{pid}/exe").symlink_to(f"/usr/bin/{name}")

    def end(self, pid: int) -> None:
        shutil.rmtree(self.root / f"proc/{pid}")

    def log(self, text: str) -> None:
        records = self.read("dev/kmsg").splitlines()
        self.write("dev/kmsg", "\n".join([*records, f"3,{7 + len(records)},0,-;{text}", ""]))

    def kill(self, pid: int) -> None:
        """End a process, with the record that the OOM killer writes."""
        name = self.read(f"proc/{pid}/cmdline").partition("\0")[0]
        self.log(f"Out of memory: Killed process {pid} ({name}) total-vm:9kB, anon-rss:1kB")
        self.end(pid)

    def run(self, host, command, *, timeout_s=30, stdin=None) -> CommandResult:
        command = re.sub(r"/(proc/|dev/kmsg|sys/fs/|run/blackstart)", rf"{self.root}/\1", command)
        command = re.sub(r"\bkill -", f"{self.root}/bin/kill -", command)
        environment = {
            "PATH": f"{self.root}/bin:/usr/bin:/bin",
            "ROOT": str(self.root),
            "CONTAINER": CONTAINER,
        }
        done = subprocess.run(
            ["/bin/sh", "-c", command],
            capture_output=True,
            text=True,
            env=environment,
            timeout=timeout_s,
            check=False,
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)

    def forget(self, host: str) -> None:
        """Do nothing; there is no connection."""
