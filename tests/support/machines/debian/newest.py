"""Give a Debian 13 host sudo-rs and Rust coreutils, as Ubuntu has them, and the newest OpenSSH."""

import shutil
import subprocess

import pytest

from tests import programs
from tests.support.machines.debian.host import DebianHost
from tests.support.machines.debian.image import TIMEOUT_S

PACKAGES = ("sudo-rs", "rust-coreutils")
_PREFIX = "/opt/openssh"
_REPLACE = f"""
for program in /usr/lib/cargo/bin/coreutils/*; do
    case ${{program##*/}} in cp | mv | rm) continue ;; esac  # Ubuntu keeps these of GNU
    if dpkg -L coreutils | grep -qxF "/usr/bin/${{program##*/}}"; then
        /usr/lib/cargo/bin/coreutils/ln -sf "$program" /usr/bin/
    fi
done
ln -sf /usr/lib/cargo/bin/sudo /usr/bin/sudo
rm -r {_PREFIX}/etc
ln -s /etc/ssh {_PREFIX}/etc
ln -sf {_PREFIX}/bin/sshd /usr/sbin/sshd
sed -i '/^UsePAM/d' /etc/ssh/sshd_config  # this build has no PAM, and so admits no locked account
usermod -p '*' root
usermod -p '*' admin
mkdir -p /var/empty
"""


def use_newest_programs(host: DebianHost) -> None:
    """Replace the programs of a host that has ``PACKAGES``, and reboot it."""
    if shutil.which("micromamba") is None:
        pytest.skip("needs micromamba, which fetches OpenSSH from conda-forge")
    openssh = programs.cache() / "openssh"
    if not (openssh / "bin/sshd").exists():
        options = ("-qy", f"--prefix={openssh}", f"--relocate-prefix={_PREFIX}")
        command = ["micromamba", "create", *options, "-c", "conda-forge", "openssh"]
        subprocess.run(command, check=True, timeout=TIMEOUT_S)
    host.run_program("cp", "-a", str(openssh), f"/run/host/root{_PREFIX}").check()
    host.console(_REPLACE).check()
    host.reboot()
