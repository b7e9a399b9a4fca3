"""Run commands for the rack's site inside the rack's network namespace."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from blackstart.errors import Refusal
from blackstart.model.site.site_kind import CONTAINER
from blackstart.practice.rack import enter, host, record
from blackstart.runtime.invocation import program_command
from blackstart.runtime.location import SiteAccessLocation, caller_prefix, hosts_share_this_kernel
from blackstart.runtime.signals import (
    deferring_signals,
    run_forwarding_signals,
    signals_as_interrupts,
)
lazy from blackstart.drivers.time import every
lazy from blackstart.practice.rack import image, lifecycle, status
lazy from blackstart.practice.rack.directories import cache
lazy from blackstart.practice.rack.phases import PhaseProgressDisplay
lazy from blackstart.practice.rack.topology import TOPOLOGIES

STAY_ROOT_S = 120.0


class RackAccessLocation(SiteAccessLocation):
    """The location of a site that is the built-in rack with a given topology."""

    def __init__(self, topology: str) -> None:
        self._topology = topology

    @property
    def is_up(self) -> bool:
        """Whether any rack runs on this computer."""
        return enter.rack_home() is not None

    @property
    def secrets(self) -> Path | None:
        """The directory with the running rack's keys and passwords, or ``None`` if none runs."""
        home = enter.rack_home()
        return None if home is None else home / "secrets"

    @property
    def boot_files(self) -> tuple[Path, Path] | None:
        """The kernel and initramfs of the rack's image, which has no boot loader."""
        name = image.content_hash(TOPOLOGIES[self._topology].packages)
        built = image.RackImage(cache() / "images" / name)
        return built.kernel, built.initramfs

    @property
    def made_at(self) -> float:
        """The Unix time of the machines' creation or last reset; infinity if no rack runs."""
        return enter.machines_creation_time()

    def describe(self) -> Mapping[str, str]:
        """Return a note for reports on how the machines run."""
        if hosts_share_this_kernel():
            return {CONTAINER: "the hypervisor is a container, which boots no kernel"}
        accelerated = status.read_status().kvm
        return {"machines": "QEMU, hardware virtualisation" if accelerated else "QEMU, emulated"}

    @property
    def why_cannot_run(self) -> str | None:
        """Why this computer cannot run a rack even as root, or ``None`` if it can."""
        return host.find_obstacle()

    def prepare(self) -> bool:
        """Become root through sudo if necessary, and return whether the image still has to be
        built.
        """
        host.require_root()
        return not image.is_built(cache(), TOPOLOGIES[self._topology].packages)

    def enter(self, words: Sequence[str]) -> None:
        """Restart the command inside the rack's network.

        Raises ``RackPrerequisiteError`` if no rack is up.
        """
        enter.ensure_inside(words)

    def run(self, words: Sequence[str], *, keep: bool = False) -> int:
        """Run a command in the rack's network, starting the rack first if necessary."""
        with self.running(keep=keep):
            inside = [*enter.nsenter_prefix(), *caller_prefix(), *words]
            return run_forwarding_signals(inside, enter.environment())

    @contextmanager
    def running(self, *, keep: bool = False) -> Iterator[None]:
        """Keep the rack up during the block.

        A rack that this call started is stopped afterwards, even after a signal, unless ``keep`` is
        set. A rack that was already running stays up.
        """
        host.require_root()
        was_up = self.is_up
        done = lifecycle.ALREADY
        with signals_as_interrupts():
            try:
                topology = TOPOLOGIES[self._topology]
                done = lifecycle.up(topology, PhaseProgressDisplay(), take_over=False, fresh=False)
                yield
            finally:
                if not (was_up or keep or done == lifecycle.ALREADY):
                    with deferring_signals():
                        lifecycle.down()

    @contextmanager
    def holding_reset_privileges(self) -> Iterator[None]:
        """Keep sudo's authorisation alive during a block that changes the rack, which may take
        hours.

        Raises ``Refusal`` while a rack with another topology is up, because a reset would affect
        that one.
        """
        host.ask_for_root()
        running = record.read()
        if running is not None and running.topology != self._topology:
            up = f"{program_command()} rack up --replace --topology {self._topology}"
            raise Refusal([f"the rack that is up has the topology {running.topology}; run: {up}"])
        with every(STAY_ROOT_S, host.renew_sudo):
            yield
