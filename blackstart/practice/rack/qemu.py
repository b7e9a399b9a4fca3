"""One machine as a QEMU process, and its saved state."""

import asyncio
import contextlib
import signal
from pathlib import Path
from typing import Any

from qemu.qmp import ConnectError, ExecInterruptedError, QMPClient, StateError

from blackstart.pace import paced
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.qemu_command import QemuBootFiles, command_line, qmp_socket
from blackstart.practice.rack.topology import RackMachine

QMP_TIMEOUT_S = paced(20.0)
SNAPSHOT_TIMEOUT_S = paced(120.0)
SNAPSHOT = "pristine"
WRITABLE = ("root", "data")
CRASHES = {-signal.SIGABRT, -signal.SIGSEGV, -signal.SIGBUS, -signal.SIGILL, -signal.SIGFPE}
"""The exit codes of a QEMU that crashed. SIGKILL is not one, because it is how power is cut."""


def _last_line(log: Path) -> str:
    said = log.read_text(errors="replace").strip().splitlines()
    return said[-1] if said else "no output"


class QemuProcess:
    """A running QEMU process with its control connection.

    Made by `start`. The process dies with its parent (setpriv ``--pdeathsig``), so that a killed
    controller leaves no machine running.
    """

    def __init__(
        self, name: str, process: asyncio.subprocess.Process, client: QMPClient, log: Path
    ) -> None:
        self.name = name
        self.process = process
        self._client = client
        self._log = log

    @classmethod
    async def start(
        cls, machine: RackMachine, boot: QemuBootFiles, *, load: bool = False
    ) -> QemuProcess:
        """Start QEMU with a cold boot or, with ``load``, paused in the machine's saved state.

        Raises ``RackMachineError`` with QEMU's message if it does not start within 20 s (cold boot)
        or 120 s (saved state).
        """
        name = machine.name
        words = ["setpriv", "--pdeathsig", "KILL", "--", *command_line(machine, boot)]
        if load:
            words += ["-S", "-loadvm", SNAPSHOT]
        log = boot.home.machine_files(name).directory / "qemu.log"
        with contextlib.suppress(FileNotFoundError):
            qmp_socket(name).unlink()
        with log.open("w") as errors:
            process = await asyncio.create_subprocess_exec(
                *words,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=errors,
                stderr=errors,
                start_new_session=True,
            )
        client = QMPClient(name)
        limit = SNAPSHOT_TIMEOUT_S if load else QMP_TIMEOUT_S
        try:
            async with asyncio.timeout(limit):
                await cls._connect(client, name, process, log)
        except BaseException as error:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.wait()
            if isinstance(error, TimeoutError):
                raise RackMachineError(f"{name}: QEMU did not answer within {limit:g} s") from error
            raise
        return cls(name, process, client, log)

    @staticmethod
    async def _connect(
        client: QMPClient, name: str, process: asyncio.subprocess.Process, log: Path
    ) -> None:
        while True:
            if process.returncode is not None:
                raise RackMachineError(f"{name}: QEMU exited at once: {_last_line(log)}")
            try:
                await client.connect(str(qmp_socket(name)))
            except ConnectError:
                await asyncio.sleep(0.1)
            else:
                return

    @property
    def pid(self) -> int:
        """The process id of QEMU, which setpriv keeps because it execs QEMU."""
        return self.process.pid

    @property
    def alive(self) -> bool:
        """Whether the process is still running: it ends when the machine powers itself off."""
        return self.process.returncode is None

    async def crash(self) -> str | None:
        """Wait until QEMU exits; return its last log line if it crashed, else ``None``."""
        return _last_line(self._log) if await self.process.wait() in CRASHES else None

    async def wait_for_reset(self) -> None:
        """Wait until the machine resets, as at the end of its shutdown for a reboot."""
        async for event in self._client.events:
            if event["event"] == "RESET":
                return

    async def execute(self, command: str, **arguments: object) -> Any:
        """Run a QMP command. Raises `RackMachineError` if QEMU does not answer within 20 s."""
        try:
            async with asyncio.timeout(QMP_TIMEOUT_S):
                return await self._client.execute(command, arguments or None)
        except (TimeoutError, ExecInterruptedError, StateError) as error:
            raise RackMachineError(f"{self.name}: QEMU did not answer '{command}'") from error

    async def kill(self) -> None:
        """Cut the power: SIGKILL, without a sync."""
        if self.alive:
            with contextlib.suppress(ProcessLookupError):
                self.process.send_signal(signal.SIGKILL)
        await self.process.wait()
        with contextlib.suppress(Exception):
            await self._client.disconnect()

    async def save(self) -> None:
        """Save memory, devices and disks inside the disks' own qcow2 files.

        The machine must be stopped. Raises `RackMachineError` when it takes more
        than 120 s or QEMU reports an error.
        """
        await self.execute(
            "snapshot-save",
            **{"job-id": "save", "tag": SNAPSHOT, "vmstate": "root", "devices": list(WRITABLE)},
        )
        try:
            async with asyncio.timeout(SNAPSHOT_TIMEOUT_S):
                while True:
                    jobs = await self.execute("query-jobs")
                    job = next(job for job in jobs if job["id"] == "save")
                    if job["status"] == "concluded":
                        break
                    await asyncio.sleep(0.1)
        except TimeoutError as error:
            raise RackMachineError(
                f"{self.name}: saving took over {SNAPSHOT_TIMEOUT_S:g} s"
            ) from error
        await self.execute("job-dismiss", id="save")
        if "error" in job:
            raise RackMachineError(f"{self.name}: cannot save its state: {job['error']}")
