"""Read the state of a host or of its twin with ``hoststate``, listing its kernel modules once."""

from dataclasses import dataclass

from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import (
    EVERYTHING,
    NEEDS_NETWORK,
    RUNNING,
    HostStateReader,
)

TWIN_PARTS = RUNNING - NEEDS_NETWORK - {"edited", "edit_times"}
"""Only the host's edited files can explain a loss."""
LONE_TWIN_PARTS = TWIN_PARTS | NEEDS_NETWORK
"""For a twin on a ``UserspaceNetwork``, which replays the DNS replies that its host has got."""
_NOT_OF_TWINS = {"hypervisor", "guest_states", "clusters", *(EVERYTHING - RUNNING)}


@dataclass
class BootStateReader:
    """The states of one boot of a machine. All methods raise ``DriverError``."""

    reader: HostStateReader
    reads_modules: bool = True
    _with_modules: HostState | None = None

    def read_baseline(self) -> HostState:
        """Read a host twice, and mark what varies by itself."""
        return self._add_modules(self.reader.read_baseline())

    def adopt_baseline(self, state: HostState) -> HostState:
        """Return a host's baseline from the state that the checks have just read."""
        self.reader.hold_refusals(state)
        unread = {name: getattr(HostState(), name) for name in _NOT_OF_TWINS}
        return self._add_modules(state.model_copy(update=unread))

    def read(self, baseline: HostState, *, last: bool = False) -> HostState:
        """Read a twin. The ``last`` read repeats the requests that it has refused."""
        return self._add_modules(self.reader.read(baseline, last=last))

    def _add_modules(self, state: HostState) -> HostState:
        if not self.reads_modules:
            return state
        if self._with_modules is None or not self._with_modules.modules.known:
            reader = HostStateReader(self.reader.runner, self.reader.host, parts=("modules",))
            self._with_modules = reader.read()
        return state.model_copy(update={"modules": self._with_modules.modules})
