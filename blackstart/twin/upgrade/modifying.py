"""What the trials of an upgrade and of an owner's change have in common."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import ClassVar

from blackstart.drivers.ssh.runner import SshRunner
from blackstart.twin.boot import Outcome, twin_target
from blackstart.twin.trial import EMULATION_FACTOR, Trial
from blackstart.twin.upgrade.session import Session


class ModifyingTrial(Trial):
    """A trial that modifies its twin after the usual boots, and then reboots it."""

    BOOT_KIND: ClassVar[str]
    """The name of the modified twin's boots."""
    _rebooting = False

    def follow(self, kind: str) -> Outcome:
        """Follow the boot that has just begun."""
        return super().follow(self.BOOT_KIND if self._rebooting and kind == "reboot" else kind)

    @contextmanager
    def _session(self) -> Iterator[Session]:
        """Log in to the twin. A modification never uses the runner of the real host."""
        machine = self.machine
        with closing(SshRunner({self.name: twin_target(machine, self.expected)})) as runner:
            yield Session(
                runner,
                self.name,
                self._target.address,
                report=lambda stage: setattr(self, "stage", stage),
                has_stopped=machine.has_stopped,
                slowness=1 if machine.plan.emulator.kvm else EMULATION_FACTOR,
            )
