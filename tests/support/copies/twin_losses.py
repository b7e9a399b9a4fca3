"""Compare a twin with its host, and list the losses."""

import subprocess

from blackstart.drivers.base import CommandResult
from blackstart.observe.hoststate.model import MountedFilesystemState
from tests.support.copies import twin_states as host
from tests.support.copies.twin_states import snapshot

NFS = {**host.MOUNTS, "/mnt/media": MountedFilesystemState(source="nas:/media", type="nfs4")}


def losses(before=None, **twin):
    return host.baseline(before).compare(snapshot(boot_id="twin", **twin))[0]


class Twin:
    """Runs the real queries in a shell, with stand-ins for systemctl, journalctl and dmesg."""

    def __init__(self, directory, journals, kernel="", shown=""):
        for unit, lines in journals.items():
            (directory / f"--unit={unit}").write_text("".join(f"[  9.1] {it}\n" for it in lines))
        (directory / "shown").write_text(shown)
        (directory / "kernel").write_text(kernel)
        programs = {
            "journalctl": 'for last; do :; done; cat -- "$last"',
            "systemctl": '[ "$2" = --value ] || cat shown',
            "dmesg": "cat kernel",
            "find": ":",
            "sed": ":",
        }
        for name, text in programs.items():
            (directory / name).write_text(f"#!/bin/sh\n{text}\n")
            (directory / name).chmod(0o755)
        self.directory = directory

    def run(self, _host, command, *, timeout_s, stdin):
        done = subprocess.run(
            ["sh", "-c", command],
            input=stdin,
            cwd=self.directory,
            env={"PATH": f"{self.directory}:/usr/bin:/bin"},
            capture_output=True,
            text=True,
            check=False,
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)
