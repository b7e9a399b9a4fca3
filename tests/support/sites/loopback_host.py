"""What sshd runs in place of a shell (``ForceCommand``): a host that is played from files.

The folder in the first argument has a file for each section of the scripts that blackstart sends,
with what a host would print there. If it has a ``pvesh``, commands that use it really run.
This runs without blackstart, since every command starts it anew.
"""

import os
import re
import sys
from pathlib import Path


def main(folder: Path) -> None:
    """Answer the script on standard input; without one, show the boot if that is asked for."""
    command = os.environ.get("SSH_ORIGINAL_COMMAND", "")
    if "pvesh" in command and (folder / "pvesh").exists():
        os.execve("/bin/sh", ["sh", "-c", command], {"PATH": f"{folder}:{os.defpath}"})
    script = sys.stdin.read()
    mark = re.search(r"^mark='?(@@\w+)", script, re.MULTILINE)
    if mark is None:
        if "is-system-running" in command:
            print((folder / "boot_id").read_text(), (folder / "state").read_text(), sep="\n")
        return
    for name in re.findall(r"^begin (\w+)$", script, re.MULTILINE):
        file = folder / name
        said = file.read_text() if file.exists() else ""
        status = 0 if file.exists() else 127
        print(f"{mark[1]} begin {name}\n{said}\n{mark[1]} end {name} {status}")
        print(f"{mark[1]} begin {name}\n\n{mark[1]} end {name} {status}", file=sys.stderr)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
