"""A host with systemd and Docker made of files, on which the undo runs in a real shell.

A service runs while ``up/NAME`` exists, and cannot start while ``broken/NAME`` does.
"""

import re
import subprocess
from dataclasses import replace

from blackstart.drills.safety.deadman import undo_script
from blackstart.drivers.base import CommandResult
from tests.support.hosts.scripted_runner import scripted
from tests.support.hosts.stock_host import Runner

START = """
for name; do :; done
start() {
    echo "$name" >>starts
    [ ! -e "broken/$name" ] || { cat "broken/$name" >&2; exit 1; }
    : >"up/$name"
}
"""
PROGRAMS = {
    "systemctl": """
case "$*" in
*is-active*snap.docker*) [ -e up/docker.service ] ;;
is-active*) [ -e "up/$name" ] ;;
start*) start ;;
show*InvocationID*) printf 'Id=%s\\nActiveState=active\\nInvocationID=1\\n' "$name" ;;
esac""",
    "docker": """
[ -e up/docker.service ] || echo docker.service >>starts
case "$*" in
*status=exited*) [ ! -e policy ] || echo 0123456789ab ;;
*ExitCode*) echo "$name /old 137 3 $(cat policy)" ;;
update*) echo "$3" >policy ;;
*0123456789ab) cat policy ;;
*json*) echo '["1", "running", "t0", "no", false, null]' ;;
*State.Status*) if [ -e "up/$name" ]; then echo running; else echo exited; fi ;;
*State.Pid*) echo "$name" ;;
*RestartPolicy*) echo no ;;
start*) start ;;
restart*) start; cp -P proc/web/ns/net "proc/$name/ns/" ;;
esac""",
    "journalctl": 'sed "s/^/[ 9.1] server[7]: /" "broken/${name#--unit=}"',
    "dmesg": "",
    "systemd-analyze": "",
}


class EngineHost:
    """A ``CommandRunner`` on which the services of a ``stock_host.Host`` run."""

    def __init__(self, root, host):
        self.root, self.lister = root, Runner({"box": host})
        self.site = replace(scripted({})[0], runner=self, lists_services=True)
        for directory in ("bin", "up", "broken", "proc"):
            (root / directory).mkdir()
        for name, body in PROGRAMS.items():
            (root / "bin" / name).write_text(f"#!/bin/sh{START}{body}\n")
            (root / "bin" / name).chmod(0o755)
        (root / "starts").touch()
        for service in host.services.running:
            (root / "up" / service.name).touch()
            self.set_namespace(service.name, "net:[1]")

    @property
    def starts(self):
        return (self.root / "starts").read_text().split()

    def set_namespace(self, name, namespace):
        link = self.root / "proc" / name / "ns/net"
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(namespace)

    def stop(self, *names, error=""):
        for name in names:
            (self.root / "up" / name).unlink()
            if error:
                (self.root / "broken" / name).write_text(f"{error}\n")

    def run_deadman(self, plan):
        """Run the dead-man timer's undo once, a minute later, and return whether it is done."""
        self.site.clock.sleep(60)
        return self.run("box", "sh -s", stdin=undo_script(plan.undo)).ok

    def run(self, host, command, *, timeout_s=60, stdin=None):
        stdin = stdin or ""
        if "RefuseManualStop" in stdin:
            return self.lister.run(host, command, timeout_s=timeout_s, stdin=stdin)
        self.site.clock.sleep(2)
        (self.root / "proc/uptime").write_text(f"{self.site.clock.monotonic() + 100:.2f} 0\n")
        command, stdin = (
            re.sub(r"/(proc/|run/|var/)", rf"{self.root}/\1", text) for text in (command, stdin)
        )
        result = subprocess.run(
            ["/bin/sh", "-c", command],
            input=stdin,
            cwd=self.root,
            env={"PATH": f"{self.root}/bin:/usr/bin:/bin"},
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        return CommandResult(result.returncode, result.stdout, result.stderr)

    def forget(self, host):
        """Do nothing; there is no connection."""
