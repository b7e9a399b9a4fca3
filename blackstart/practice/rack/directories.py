"""The directories of a rack: the cache, one rack's home, and its run-time record."""

import os
from dataclasses import dataclass
from pathlib import Path

RUNTIME = Path("/run/blackstart-rack")
CONTROLLER_SOCKET = RUNTIME / "controller.sock"
CLONE = Path(__file__).resolve().parents[__name__.count(".")]


def cache() -> Path:
    """Return the rack's directory in the calling user's XDG cache."""
    base = os.environ.get("XDG_CACHE_HOME")
    return (Path(base) if base else Path.home() / ".cache") / "blackstart" / "rack"


@dataclass(frozen=True, slots=True)
class RackMachineFiles:
    """The files of one machine below a rack's home."""

    directory: Path

    @property
    def root_disk(self) -> Path:
        """The machine's root disk, a qcow2 overlay on the shared image."""
        return self.directory / "root.qcow2"

    @property
    def data_image(self) -> Path:
        """The initial content of the data disk (raw ext4). Only a container writes to it."""
        return self.directory / "data.raw"

    @property
    def data_disk(self) -> Path:
        """The machine's data disk, a qcow2 overlay on `data_image`."""
        return self.directory / "data.qcow2"

    @property
    def seed_archive(self) -> Path:
        """The tar archive of the files that make this machine differ from the shared image."""
        return self.directory / "seed.tar"

    @property
    def serial_log(self) -> Path:
        """Output of the machine's serial console."""
        return self.directory / "serial.log"


@dataclass(frozen=True, slots=True)
class RackDirectory:
    """The directory of one rack: its secrets, disks and saved state."""

    directory: Path

    @property
    def secrets_directory(self) -> Path:
        """Keys and certificates, made by `blackstart.practice.rack.pki`."""
        return self.directory / "secrets"

    @property
    def saved_state_marker(self) -> Path:
        """The marker file that exists once the state of every machine has been saved."""
        return self.directory / "saved.json"

    @property
    def single_cpu_marker(self) -> Path:
        """The marker file that gives each machine one CPU, for as long as its saved state lasts."""
        return self.directory / "single-cpu"

    @property
    def controller_log(self) -> Path:
        """Output of the controller process."""
        return self.directory / "controller.log"

    def machine_files(self, name: str) -> RackMachineFiles:
        """Return the file paths of the machine with this name."""
        return RackMachineFiles(self.directory / name)
