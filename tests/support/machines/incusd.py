"""A genuine Incus daemon on a test machine, started by its boot as Debian's units start it.

Its instances are unprivileged containers of one busybox. Virtual machines would need this
computer's KVM and vsock, which no namespace keeps apart.
"""

import io
import platform
import shutil
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from blackstart.model.hypervisors.incus_guests import INCUS_CLI
from tests import programs
from tests.support.machines.machine import START, Machine, require

DAEMON = "/usr/libexec/incus/incusd"
# The unpacked packages lie over the computer's programs. A container needs terminals, and a proc
# and a sysfs with nothing mounted over them; /proc/sys/net belongs to the machine's own network.
PREPARE = """\
set -e
for directory in bin sbin libexec share lib/$(uname -m)-linux-gnu; do
    lower=
    for top in {trees}; do [ ! -d "$top/$directory" ] || lower=$lower$top/$directory:; done
    [ -n "$lower" ] || continue
    mount -t overlay -o "ro,lowerdir=$lower/usr/$directory" none "/usr/$directory"
done
mkdir -p /var/log/incus /var/lib/incus /var/cache /var/srv /dev/pts /run/proc /run/sys
mount -t devpts -o newinstance,ptmxmode=0666 devpts /dev/pts
ln -s pts/ptmx /dev/ptmx
mount -t proc proc /run/proc
mount -t sysfs -o ro sysfs /run/sys
mount -o remount,rw /run/sys
mount --bind /run/proc/sys/net /proc/sys/net
echo root:1000000:65536 >/run/ids
for file in /etc/subuid /etc/subgid; do [ ! -e "$file" ] || mount --bind /run/ids "$file"; done
ip link set lo up
ip link add br0 type bridge
ip link set br0 up
ip address add 192.0.2.11/24 dev br0"""
_PLAIN = ("[Unit]", "DefaultDependencies=no")
UNITS = {
    "prepare.service": (
        *(*_PLAIN, "[Service]", "Type=oneshot", "RemainAfterExit=yes"),
        "ExecStart=/usr/local/sbin/prepare",
    ),
    "incus.socket": (
        *(*_PLAIN, "Requires=prepare.service", "After=prepare.service"),
        *("[Socket]", "ListenStream=/var/lib/incus/unix.socket", "SocketMode=0660"),
    ),
    "incus.service": (
        *(*_PLAIN, "Requires=incus.socket", "After=incus.socket", "[Service]"),
        *("Environment=INCUS_SECURITY_APPARMOR=false", "KillMode=process"),
        f"ExecStart={DAEMON} --logfile=/var/log/incus/incus.log",
        f"ExecStartPost={DAEMON} waitready --timeout=600",
        *("TimeoutStartSec=600", "[Install]", "Also=incus-startup.service"),
    ),
    "incus-startup.service": (
        *(*_PLAIN, "Requires=incus.socket", "After=incus.socket incus.service"),
        *("[Service]", "Type=oneshot", "RemainAfterExit=yes"),
        *(f"ExecStart={DAEMON} activateifneeded", "[Install]", "WantedBy=all.target"),
    ),
}
# The last byte of its card's MAC is that of its address.
INIT = """\
#!/bin/busybox sh
PATH=/bin
trap 'exit 0' PWR
mac=$(busybox cat /sys/class/net/eth0/address)
busybox ip address add "192.0.2.$((0x${mac##*:}))/24" dev eth0
busybox ip link set eth0 up
while :; do busybox sleep 3600 & wait; done
"""


def _trees() -> list[Path]:
    """Where the packages are unpacked; skips the test where there is no daemon."""
    if reason := programs.without("incus", "busybox", "ip"):
        pytest.skip(reason)
    trees = list(dict.fromkeys(filter(None, map(programs.tree_of, ("incus", "ip")))))
    if not any(Path(f"{top}{DAEMON}").exists() for top in ("", *trees)):
        pytest.skip(f"no {DAEMON}: apt install incus-base")
    return trees


def _image(file: Path) -> None:
    """Write an image whose init gives its card an address, and ends when it is asked to."""
    tree = programs.tree_of("busybox")
    busybox = next(tree.glob("**/bin/busybox")) if tree else Path(str(shutil.which("busybox")))
    if b"ld-linux" in busybox.read_bytes()[:4096]:
        pytest.skip("this computer's busybox needs libraries: apt install busybox-static")
    files = {
        "metadata.yaml": f"architecture: {platform.machine()}\ncreation_date: 1\n".encode(),
        "rootfs/bin/busybox": busybox.read_bytes(),
        "rootfs/sbin/init": INIT.encode(),
    }
    with tarfile.open(file, "w") as archive:
        for name in ("", "bin", "sbin", "dev", "proc", "sys", "etc", "root"):
            entry = tarfile.TarInfo(f"rootfs/{name}")
            entry.type, entry.mode = tarfile.DIRTYPE, 0o755
            archive.addfile(entry)
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))


def _start_script(disk: Path) -> Path:
    """The machine's start with a real root: in a chroot the kernel makes no user namespace."""
    before, chroot, after = START.read_text().partition("exec chroot . ")
    assert chroot
    # A directory below /var leaves its empty mount point on the disk, for the next boot.
    before = before.replace('[ -e ".$seen" ] || ', "")
    script = disk.with_name("start.sh")
    script.parent.mkdir(parents=True, exist_ok=True)
    script.write_text(f"{before}pivot_root . .\numount -l .\ncd /\nexec {after}")
    return script


def sh(host: Machine, text: str) -> str:
    """Run commands that must succeed; ``incus`` asks the machine's own daemon."""
    script = f'set -e\nincus() {{ command {INCUS_CLI} "$@" </dev/null; }}\n{text}'
    result = host.run("any", script, timeout_s=300)
    assert result.ok, f"{text}: {result.stderr}"
    return result.stdout


@contextmanager
def incus_host(disk: Path) -> Iterator[Machine]:
    """A machine on which Incus runs, with the image ``busybox`` and nothing else."""
    require()
    trees = _trees()
    host = Machine(disk, tuple(map(str, trees)), start=_start_script(disk))
    tops = " ".join(f"{tree}/usr {tree}" for tree in trees)
    host.program("prepare", PREPARE.format(trees=tops))
    (disk / "var").mkdir()
    _image(disk / "var/image.tar")
    try:
        host.boot()
        for name, lines in UNITS.items():
            host.unit(name, *lines)
        sh(host, "systemctl enable incus.service; systemctl start incus.service")
        sh(host, "incus image import /var/image.tar --alias busybox")
        yield host
    finally:
        host.power_cut()
