"""Run one twin in QEMU.

QEMU gets nothing but inherited descriptors: socket pairs for its disks, NICs, serial port and
monitor, and files without names. So no other process can connect to it, and nothing needs cleaning
up when this process is killed.
"""

import json
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any, BinaryIO, Self

from blackstart.copies.twin import generic_kernel, hardware, nbd, nvram, overlay
from blackstart.copies.twin.blocks import DiskBlockCache, anonymous_file
from blackstart.copies.twin.emulator import QemuInstallation
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.link import TwinNetworkLink
from blackstart.copies.twin.network import UserspaceNetwork
from blackstart.errors import Unproven
from blackstart.pace import paced

MONITOR_TIMEOUT_S = paced(120.0)
SERIAL_BYTES = 64 << 10
_SANDBOX = "on,obsolete=deny,elevateprivileges=deny,spawn=deny"
_UNSHIFTED, _SHIFTED = "`1234567890-=[]\\;',./", '~!@#$%^&*()_+{}|:"<>?'
_KEY_NAMES = (
    *("grave_accent", *"1234567890", "minus", "equal", "bracket_left", "bracket_right"),
    *("backslash", "semicolon", "apostrophe", "comma", "dot", "slash"),
)
Chain = Sequence[tuple[int, str]]


@dataclass(frozen=True, slots=True)
class TwinVmSpec:
    """What to run.

    Attributes:
        firmware: OVMF's code and variable template, for a UEFI host.
        kernel: What boots in place of the host's firmware and kernel, for an arm64 host.
        nested: Whether the twin may use KVM for virtual machines of its own.
        full_cpu: Whether an emulated processor has all instructions, rather than the usual ones.
        boot_files: The kernel and initrd of a virtual machine that has no boot loader.
        board: The arguments for the chipset and the processor, if not those of a host's twin.
        chains: For each disk's block node, the index in the cache and the format of its image and
            of each backing file. By default, the Nth disk is the node ``diskN`` and a raw image.
        loaded: The index in the cache of the ``kernel`` and the ``initrd`` that QEMU loads.
        has_own_uefi: Whether the firmware is among the ``chains``.
    """

    host: HostHardwareProfile
    emulator: QemuInstallation
    devices: hardware.QemuDevices
    memory_mib: int
    cpus: int = 1
    firmware: tuple[Path, Path] | None = None
    kernel: generic_kernel.GenericArm64Kernel | None = None
    nested: bool = False
    boot_files: tuple[Path, Path] | None = None
    board: Sequence[str] = ()
    chains: Mapping[str, Chain] = field(default_factory=dict)
    loaded: Mapping[str, int] = field(default_factory=dict)
    has_own_uefi: bool = False
    full_cpu: bool = False

    @property
    def has_uefi(self) -> bool:
        """Whether the twin boots with OVMF."""
        return self.firmware is not None or self.has_own_uefi

    @property
    def has_basic_cpu(self) -> bool:
        """Whether ``full_cpu`` would give the twin more instructions."""
        is_full = self.full_cpu or hardware.needs_full_cpu(self.host)
        return not (is_full or self.emulator.kvm or self.board or self.kernel)

    @property
    def nodes(self) -> Mapping[str, Chain]:
        """The files behind each disk."""
        return self.chains or {f"disk{n}": ((n, "raw"),) for n in range(len(self.host.disks))}


class TwinVm:
    """A running twin with fresh overlays; a context manager.

    QEMU is killed when the thread that entered the context ends. Methods raise ``Unproven`` once
    QEMU has ended. Without a ``link``, the twin is alone on a ``UserspaceNetwork`` of its own.
    """

    def __init__(
        self, plan: TwinVmSpec, cache: DiskBlockCache, link: TwinNetworkLink | None = None
    ) -> None:
        self.plan, self.cache, self._link = plan, cache, link
        self._monitor_lock = threading.RLock()
        self._stack = ExitStack()
        self._inherited: list[int] = []
        self._serial_output = bytearray()
        self._read_at_reset: int | None = None
        self._may_reboot = False
        self.shutdown_reason = ""

    def __enter__(self) -> Self:
        try:
            self._start()
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def _start(self) -> None:
        enter = self._stack.enter_context
        self.network: TwinNetworkLink = self._link or UserspaceNetwork(self.plan.host)
        self._stack.callback(self.network.close)
        self.overlays = [enter(overlay.create(disk.size)) for disk in self.plan.host.disks]
        self._screen = enter(anonymous_file())
        self._errors = enter(anonymous_file())
        with ExitStack() as theirs:
            self._monitor, monitor = socket.socketpair()
            self._serial, serial = socket.socketpair()
            for end in (monitor, serial):
                theirs.enter_context(end)
            enter(self._monitor).settimeout(MONITOR_TIMEOUT_S)
            enter(self._serial)
            self.arguments = self._arguments(monitor, serial, theirs)
            launcher = [sys.executable, "-I", "-S", str(Path(__file__).with_name("launcher.py"))]
            self.process = subprocess.Popen(
                [*launcher, str(os.getpid()), *self.arguments],
                stdin=subprocess.DEVNULL,
                stdout=self._errors,
                stderr=self._errors,
                pass_fds=[*self._inherited, self._screen.fileno()],
                start_new_session=True,  # Ctrl-C is for us, or for the shell in the twin
            )
        self._stack.callback(self.process.wait)
        self._stack.callback(self.process.kill)
        threading.Thread(target=self._drain_serial, name="twin-serial", daemon=True).start()
        self._replies = enter(self._monitor.makefile("rb"))
        self.execute("qmp_capabilities")
        for index, nic in enumerate(self.plan.host.nics):
            if not nic.carrier:
                self.execute("set_link", name=f"nic{index}", up=False)
        self.execute("cont")

    def _inherit(self, file: socket.socket | IO[bytes]) -> int:
        self._inherited.append(file.fileno())
        return file.fileno()

    def _block_nodes(
        self, name: str, chain: Chain, top: IO[bytes], theirs: ExitStack
    ) -> Iterator[dict[str, Any]]:
        """Yield the read-only layers of a disk from the lowest, and then its overlay.

        Each names the node below it. QEMU would otherwise open the file that a qcow2 header names.
        """
        below = None
        for depth, (index, image_format) in enumerate(reversed(chain)):
            export = theirs.enter_context(nbd.export(self.cache, index))
            server = {"type": "fd", "str": str(self._inherit(export))}
            node = {"driver": "nbd", "server": server, "read-only": True}
            if image_format != "raw":
                node = {"driver": image_format, "read-only": True, "file": node, "backing": below}
            below = f"{name}-layer{depth}"
            yield {"node-name": below, **node}
        yield {
            "node-name": name,
            "driver": "qcow2",
            "cache": {"no-flush": True},
            "file": {"driver": "file", "filename": _path(self._inherit(top)), "locking": "off"},
            "backing": below,
        }

    def _copy(self, index: int) -> BinaryIO:
        """Return a whole file of the cache as a file without a name."""
        copy, size = self._stack.enter_context(anonymous_file()), self.cache.disks[index].size
        for future in self.cache.request(index, 0, size):
            future.result()
        copy.write(self.cache.read(index, 0, size))
        return copy

    def _arguments(
        self, monitor: socket.socket, serial: socket.socket, theirs: ExitStack
    ) -> list[str]:
        plan = self.plan
        arguments = [
            *plan.emulator.command,
            *("-name", "blackstart-twin", "-nodefaults", "-no-user-config", "-display", "none"),
            *("-sandbox", _SANDBOX, "-S", "-no-reboot", "-no-shutdown", "-rtc", "base=utc"),
            *(
                plan.board
                or hardware.board(
                    plan.host, plan.emulator, plan.cpus, nested=plan.nested, full_cpu=plan.full_cpu
                )
            ),
            *("-m", str(plan.memory_mib)),
            *("-chardev", f"socket,id=monitor,fd={self._inherit(monitor)}"),
            *("-mon", "chardev=monitor,mode=control"),
            *("-chardev", f"socket,id=serial,fd={self._inherit(serial)}"),
            *("-serial", "chardev:serial"),
        ]
        for (name, chain), file in zip(plan.nodes.items(), self.overlays, strict=True):
            for node in self._block_nodes(name, chain, file, theirs):
                arguments += ["-blockdev", json.dumps(node)]
        for index, end in enumerate(self.network.nic_sockets.values()):
            arguments += ["-netdev", f"socket,id=net{index},fd={self._inherit(end)}"]
        if plan.firmware is not None:
            code, template = plan.firmware
            variables = self._stack.enter_context(anonymous_file())
            variables.write(nvram.with_boot_entries(template.read_bytes(), plan.host.efi or {}))
            flash = "if=pflash,format=raw,file.locking=off,file.filename="
            arguments += ["-drive", f"{flash}{hardware.escape(str(code))},readonly=on"]
            arguments += ["-drive", f"{flash}{_path(self._inherit(variables))}"]
        if plan.kernel is not None:
            initramfs = self._stack.enter_context(anonymous_file())
            generic_kernel.write_initramfs(plan.kernel, plan.host, initramfs)
            arguments += ["-kernel", str(plan.kernel.image)]
            arguments += ["-initrd", _path(self._inherit(initramfs))]
            arguments += ["-append", generic_kernel.command_line(plan.host)]
        elif plan.boot_files is not None:
            arguments += ["-kernel", str(plan.boot_files[0]), "-initrd", str(plan.boot_files[1])]
            arguments += ["-append", " ".join(plan.host.kernel_parameters)]
        elif plan.loaded:
            for option, index in plan.loaded.items():
                arguments += [f"-{option}", _path(self._inherit(self._copy(index)))]
            arguments += ["-append", " ".join(plan.host.kernel_parameters)]
        return [*arguments, *plan.devices.arguments]

    def execute(self, command: str, **arguments: Any) -> Any:
        """Run a QMP command and return its result."""
        with self._monitor_lock, suppress(OSError, ValueError):
            self._monitor.sendall(json.dumps({"execute": command, "arguments": arguments}).encode())
            for message in map(json.loads, self._replies):
                if message.get("event") == "SHUTDOWN":
                    self.shutdown_reason = message["data"]["reason"]
                elif "error" in message:
                    raise Unproven(f"QEMU refused {command}: {message['error']['desc']}")
                elif "return" in message:
                    return message["return"]
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(2)
        raise Unproven(f"QEMU has ended or does not answer: {self._last_error()}")

    def _last_error(self) -> str:
        lines = _content(self._errors).decode(errors="replace").splitlines()
        errors = [line for line in lines if "warning:" not in line]
        return " ".join(errors[:2]) or f"exit status {self.process.returncode}"

    def has_stopped(self) -> bool:
        """Report whether the twin has asked for a reboot or switched itself off.

        Raises ``Unproven`` if QEMU or the disks have failed, or the twin has written too much.
        """
        if self._read_at_reset is not None and self.bytes_read() > self._read_at_reset:
            self._read_at_reset = None
            self.execute("set-action", reboot="shutdown")
        status = self.execute("query-status")["status"]
        if self.cache.error is not None:
            raise self.cache.error
        if sum(map(overlay.allocated, self.overlays)) > self.cache.limit:
            limit = self.cache.limit >> 20
            raise Unproven(f"the twin wrote more than {limit} MiB; --twin-limit raises the limit")
        if status not in ("running", "shutdown"):
            raise Unproven(f"QEMU stopped the twin ({status}): {self._last_error()}")
        return bool(status == "shutdown")

    def set_links(self, *, up: bool) -> None:
        """Connect or disconnect the NICs that have a carrier on the host."""
        for index, nic in enumerate(self.plan.host.nics):
            if nic.carrier:
                self.execute("set_link", name=f"nic{index}", up=up)

    def allow_reboots(self) -> None:
        """Let the twin reboot by itself from now on, instead of stopping."""
        self._may_reboot, self._read_at_reset = True, None
        self.execute("set-action", reboot="reset")

    def restart(self) -> None:
        """Boot a twin that has stopped again, with what it has written."""
        self.network.reset()
        self._serial_output.clear()
        self.shutdown_reason = ""
        self.execute("set-action", reboot="reset")  # or this reset would stop it, too
        self.execute("stop")
        self.execute("system_reset")
        deadline = time.monotonic() + MONITOR_TIMEOUT_S
        while self.execute("query-status")["status"] != "prelaunch":
            if time.monotonic() > deadline:
                raise Unproven("QEMU does not reset the twin")
            time.sleep(0.05)
        # After a warm reset SeaBIOS resets once more, so resets count only once a disk was read.
        self._read_at_reset = None if self._may_reboot else self.bytes_read()
        self.execute("cont")

    def bytes_read(self) -> int:
        """Return how much the twin has read from its disks, including what it wrote itself."""
        return sum(it["stats"]["rd_bytes"] for it in self.execute("query-blockstats"))

    def busy_seconds(self) -> float:
        """Return how long QEMU has run or waited for a processor, to detect an idle twin."""
        total = 0
        for task in Path(f"/proc/{self.process.pid}/task").glob("*/schedstat"):
            with suppress(OSError):
                total = max(total, sum(map(int, task.read_text().split()[:2])))
        return total / 1e9

    # --- The console.

    def screen(self) -> bytes:
        """Return the screen as a PPM image; empty for a twin that has only a serial port."""
        if self.plan.kernel is not None:
            return b""
        self.execute("screendump", filename=_path(self._screen.fileno()))
        return _content(self._screen)

    def serial_output(self) -> bytes:
        """Return the end of what the twin has written to its serial port."""
        return bytes(self._serial_output)

    def type_line(self, text: str, *, serial: bool) -> None:
        """Type a line on the serial port, or on a keyboard with the US layout."""
        if serial:
            self._serial.sendall(f"{text}\n".encode())
            return
        for character in f"{text}\n":
            keys = [{"type": "qcode", "data": key} for key in _keys_for(character)]
            self.execute("send-key", keys=keys, **{"hold-time": 30})
            time.sleep(0.1)

    def _drain_serial(self) -> None:
        with suppress(OSError):
            while data := self._serial.recv(SERIAL_BYTES):
                self._serial_output += data
                del self._serial_output[:-SERIAL_BYTES]
                time.sleep(0.002)  # QEMU sends each byte by itself


def _keys_for(character: str) -> list[str]:
    if character in _UNSHIFTED:
        return [_KEY_NAMES[_UNSHIFTED.index(character)]]
    if character in _SHIFTED:
        return ["shift", _KEY_NAMES[_SHIFTED.index(character)]]
    if character.isascii() and character.isalpha():
        return [*["shift"] * character.isupper(), character.lower()]
    if character in " \n":
        return ["spc" if character == " " else "ret"]
    raise Unproven("the passphrase has a character that a US keyboard lacks")


def _path(descriptor: int) -> str:
    return f"/proc/self/fd/{descriptor}"


def _content(file: IO[bytes]) -> bytes:
    return os.pread(file.fileno(), os.fstat(file.fileno()).st_size, 0)
