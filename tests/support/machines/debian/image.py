"""Build and cache the root file systems of Debian hosts.

``python -m tests.support.machines.debian.image`` builds the base image ahead of the tests.
"""

import fcntl
import hashlib
import shutil
import subprocess
from collections.abc import Collection
from pathlib import Path

from tests import programs

BASE_PACKAGES = (
    *("systemd", "systemd-sysv", "systemd-resolved", "libpam-systemd", "dbus", "udev", "kmod"),
    *("openssh-server", "sudo", "python3", "procps", "cron", "busybox-static", "curl"),
    *("iproute2", "iputils-ping", "netbase", "ifupdown", "network-manager", "dnsmasq"),
    *("firewalld", "nftables", "iptables"),
)
SCRIPT = Path(__file__).with_suffix(".sh")
TIMEOUT_S = 1800.0
DEBIAN_12, DEBIAN_13 = "bookworm", "trixie"


def build_image(extra_packages: Collection[str] = (), release: str = DEBIAN_13) -> Path:
    """Return a tree with the base packages and these. Only the first call builds it."""
    packages = sorted({*BASE_PACKAGES, *extra_packages})
    digest = hashlib.sha256(f"{release}{packages}{SCRIPT.read_text()}".encode()).hexdigest()
    image = programs.cache() / "images" / digest[:12]
    # The images have setuid programs that receive no updates, so only root may reach them.
    image.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with image.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not image.exists():
            partial = image.with_suffix(".partial")
            shutil.rmtree(partial, ignore_errors=True)
            if len(packages) > len(BASE_PACKAGES):
                _run("cp", "--archive", "--reflink=auto", build_image((), release), partial)
            unshare = ("unshare", "--mount-proc", "--pid", "--uts", "--kill-child")
            _run(*unshare, "bash", SCRIPT, partial, release, *packages)
            partial.rename(image)
    return image


def _run(*command: str | Path) -> None:
    result = subprocess.run(
        command, input="", capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    if result.returncode:
        raise RuntimeError(f"cannot build the image:\n{result.stdout[-2000:]}{result.stderr}")


if __name__ == "__main__":
    programs.to_path()
    print(build_image())
