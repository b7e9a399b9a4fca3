"""A node with a fake qm(1), on which scripts restore and destroy copies."""

import os
import subprocess
from pathlib import Path

from blackstart.copies.rehearsal.steps import StartRestoredGuestStep
from blackstart.copies.rehearsal.undo import CLAIMS

MARK, BRIDGE = "blackstart-copy-x1-9000", "bsrx1"
QM = """\
#!/bin/sh
conf={pve}/qemu-server/$2.conf
echo "$*" >>{pve}/said
case $1 in
create)
    [ ! -e "$conf" ] || {{ echo "VM $2 already exists on node 'a1'" >&2; exit 255; }}
    shift 2; text='' disk=''
    while [ $# -gt 0 ]; do
        case $1 in
        --description) text="#$2" ;;
        --archive) disk="scsi0: local:9000/vm-9000-disk-0.raw,size=8G" ;;
        --net0) net="net0: $2" ;;
        --onboot) boot="onboot: $2" ;;
        esac
        shift 2
    done
    printf 'memory: 128\\nlock: create' >"$conf"
    [ ! -e {pve}/cut-off ] || {{ echo 'premature end' >&2; exit 255; }}
    printf '%s\\n' "$text" "$disk" "$net" "$boot" | sed '/^$/d' >"$conf" ;;
set) sed -Ei "/^($(echo "$4" | tr , '|')):/d" "$conf" ;;
start)
    [ ! -e {pve}/hangs ] || exec sleep 60
    [ ! -e {pve}/no-init ] || {{ echo 'exec /sbin/init: no such file' >&2; exit 255; }}
    touch "$conf.runs" ;;
stop) rm -f "$conf.runs" ;;
status) [ -e "$conf.runs" ] && echo 'status: running' || echo 'status: stopped' ;;
destroy) rm "$conf" ;;
esac
"""
RUN = """\
#!/bin/sh
while :; do case $1 in --*) shift ;; *) break ;; esac; done
exec "$@"
"""
IDLE = "#!/bin/sh\nexit 3\n"
START = StartRestoredGuestStep(vmid=9000, mark=MARK, bridge=BRIDGE)


class Node:
    """A node whose ``/etc/pve`` is a directory of the test."""

    def __init__(self, root: Path) -> None:
        self.pve, self._bin = root / "pve", root / "bin"
        (self.pve / "nodes/a1").mkdir(parents=True)
        (self.pve / "nodes/a1/qemu-server").mkdir()
        (self.pve / "qemu-server").symlink_to(self.pve / "nodes/a1/qemu-server")
        self._bin.mkdir()
        tools = {"qm": QM.format(pve=self.pve), "systemd-run": RUN, "systemctl": IDLE}
        for name, text in tools.items():
            (self._bin / name).write_text(text)
            (self._bin / name).chmod(0o755)

    @property
    def guest(self) -> Path:
        return self.pve / "qemu-server/9000.conf"

    @property
    def said(self) -> str:
        said = self.pve / "said"
        return said.read_text() if said.exists() else ""

    def here(self, line: str) -> str:
        return line.replace("/etc/pve", str(self.pve)).replace(CLAIMS, f"{self.pve}-claims")

    def run(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["sh", "-c", self.here(line)],
            env={"PATH": f"{self._bin}:{os.environ['PATH']}"},
            capture_output=True,
            text=True,
            timeout=20,
            check=False,
        )

    def holds(self, line: str) -> bool:
        return self.run(line).returncode == 0
