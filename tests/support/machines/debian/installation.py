"""Make this checkout's blackstart available on a Debian host, which reaches no registry."""

import os
import shlex
import sys

from tests.support.machines.debian.host import DebianHost
from tests.support.paths import ROOT

PYTHON = "/opt/blackstart/bin/python3"
_SETUP = f"""
chmod o+x /root  # Python may be installed there
mkdir -p /opt/blackstart/bin
ln -s {shlex.quote(sys.executable)} {PYTHON}
cp {shlex.quote(sys.prefix)}/pyvenv.cfg /opt/blackstart/
ln -s {shlex.quote(sys.prefix)}/lib /opt/blackstart/lib
printf '#!{PYTHON}\\nfrom blackstart.cli.main import main\\nmain()\\n' >/usr/local/bin/blackstart
chmod +x /usr/local/bin/blackstart
"""


def install_blackstart(host: DebianHost) -> None:
    """Mount this Python environment and the source on the host, which reboots for that."""
    source = (str(ROOT / name) for name in ("blackstart", "checks", "inventory", "scenarios"))
    # Python finds its terminal database by the path that was compiled in, not through a link.
    python = sys.base_prefix, os.path.realpath(sys.base_prefix), sys.prefix
    for path in sorted({*python, *source} - {"/usr"}):
        target = f"/run/host/root{path}"
        host.run_program("mount", "--mkdir", "--bind", "-o", "ro", path, target).check()
        # Without an entry, the checks would predict that a reboot loses the mount.
        host.console(f"echo '{path} {path} none bind,ro,nofail 0 0' >>/etc/fstab").check()
    host.reboot()
    host.console(_SETUP).check()
