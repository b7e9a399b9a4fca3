"""Run the demo host in QEMU, reachable only through one forwarded port on loopback."""

import select
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tenacity import Retrying, retry_if_exception_type, wait_fixed

from blackstart.copies.twin.emulator import QemuInstallation
from blackstart.copies.twin.hardware import EMULATED_CPU
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import DriverError
from blackstart.pace import paced
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.twin_demo.image import DemoDiskImage

NAME = "demo"
MEMORY_MIB = 512
CPU = f"{EMULATED_CPU},+aes,+pclmulqdq"
"""With these instructions, the host's sshd encrypts its disk for the twin faster."""
BOOT_S = paced(900.0)
COMMAND_S = paced(120.0)


@dataclass(frozen=True, slots=True)
class DemoHost:
    """The running virtual machine that the twin demo uses as its host."""

    target: SshTarget
    runner: SshRunner
    process: subprocess.Popen[bytes]

    @property
    def verify_arguments(self) -> list[str]:
        """The arguments that name this host to ``blackstart verify``."""
        target = self.target
        files = [f"--ssh-key={target.key}", f"--known-hosts={target.known_hosts}"]
        return [f"root@{target.address}:{target.port}", *files]

    def run(self, command: str) -> str:
        """Run a command as root and return its output. Raises ``RackMachineError`` if it fails."""
        result = self.runner.run(NAME, command, timeout_s=COMMAND_S)
        if not result.ok:
            raise RackMachineError(
                f"`{command}` failed on the demo host: {result.describe_failure()}"
            )
        return result.stdout

    def wait_until_booted(self, interval_s: float = 2.0) -> None:
        """Wait until systemd has started everything. Raises ``RackMachineError``."""
        deadline = time.monotonic() + BOOT_S
        # QEMU retries an early connection with growing pauses, so wait until sshd has started.
        assert self.process.stdout is not None
        select.select([self.process.stdout], [], [], BOOT_S)
        attempts = Retrying(
            retry=retry_if_exception_type(DriverError),
            stop=lambda _: self.process.poll() is not None or time.monotonic() > deadline,
            wait=wait_fixed(interval_s),
            reraise=True,
        )
        try:
            attempts(
                self.runner.run, NAME, "systemctl is-system-running --wait", timeout_s=COMMAND_S
            )
        except DriverError as error:
            self.process.kill()
            reason = self.process.communicate()[1].decode(errors="replace").strip() or error
            raise RackMachineError(f"the demo host did not boot: {reason}") from None


@contextmanager
def running_demo_host(image: DemoDiskImage, emulator: QemuInstallation) -> Iterator[DemoHost]:
    """Start the host without waiting for it. Its writes are discarded when it ends."""
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    drive = (f"file={str(image.disk).replace(',', ',,')}", "format=raw", "snapshot=on")
    accelerator, cpu = ("kvm", "host") if emulator.kvm else ("tcg", CPU)
    arguments = [
        *("setpriv", "--pdeathsig", "KILL", "--", *emulator.command),
        *("-accel", accelerator, "-cpu", cpu),
        *("-machine", "q35,sata=off,smbus=off", "-m", str(MEMORY_MIB), "-nodefaults"),
        *("-display", "none", "-vga", "std", "-serial", "stdio", "-device", "virtio-rng-pci"),
        *("-drive", ",".join(["if=virtio", *drive])),
        *("-netdev", f"user,id=lan,restrict=on,ipv6=off,hostfwd=tcp:127.0.0.1:{port}-:22"),
        *("-device", "virtio-net-pci,netdev=lan,romfile="),
    ]
    with (
        tempfile.TemporaryDirectory(prefix="blackstart-demo-") as scratch,
        subprocess.Popen(
            arguments, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        ) as process,
    ):
        known_hosts = Path(scratch, "known_hosts")
        known_hosts.write_text(f"[127.0.0.1]:{port} {image.host_key.read_text()}")
        target = SshTarget("127.0.0.1", port, "root", image.key, known_hosts)
        runner = SshRunner({NAME: target})
        try:
            yield DemoHost(target, runner, process)
        finally:
            runner.close()
            process.kill()
