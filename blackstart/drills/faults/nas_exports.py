"""The steps that remove an NFS export and restore it, and the parser of an export's path."""

from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.faults.steps import FaultStep, SimulatedHostProtocol, UndoStep
lazy from blackstart.linux.mounts import unescape
lazy from blackstart.model.values.shell import to_shell

ExportPath = Annotated[str, Field(pattern=r"^/[A-Za-z0-9/._-]{1,200}$")]
ExportClient = Annotated[str, Field(pattern=r"^[A-Za-z0-9*?@._:/\[\]-]{1,200}$")]
ExportOptions = Annotated[str, Field(pattern=r"^[A-Za-z0-9_=,:.@/+-]{1,400}$")]


class NfsReexportStep(UndoStep):
    """Undo step: export a path to a client again with its earlier options (exportfs(8)).

    ``exportfs -r`` is avoided because it removes manual exports. ``client`` and ``options`` are as
    ``exportfs -s`` prints them, which recreates the same export.
    """

    is_replaced_by_reboot = True
    kind: Literal["reexport"] = "reexport"
    path: ExportPath
    client: ExportClient
    options: ExportOptions

    @property
    def exportfs_argument(self) -> str:
        """The export as ``CLIENT:PATH`` for exportfs(8), with an IPv6 client in brackets."""
        address, slash, prefix = self.client.partition("/")
        client = f"[{address}]{slash}{prefix}" if ":" in address else self.client
        return f"{client}:{self.path}"

    def command(self) -> str:
        return to_shell(t"exportfs -i -o {self.options} {self.exportfs_argument}")

    def proof(self) -> str:
        """Return a test that exactly this export is active."""
        return (
            f'exportfs -s | awk \'$1 == "{self.path}" && $2 == "{self.client}({self.options})" '
            "{found = 1} END {exit !found}'"
        )

    def simulate(self, host: SimulatedHostProtocol) -> None:
        host.exported.add((self.path, self.client, self.options))

    def simulate_proof(self, host: SimulatedHostProtocol) -> bool:
        return (self.path, self.client, self.options) in host.exported


class NfsUnexportStep(FaultStep):
    """Remove one export while the server runs: clients' handles go stale (exportfs(8))."""

    kind: Literal["unexport"] = "unexport"
    path: ExportPath
    client: ExportClient
    options: ExportOptions

    @property
    def _reexport_step(self) -> NfsReexportStep:
        return NfsReexportStep(path=self.path, client=self.client, options=self.options)

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a test that the path is exported to the client with these options."""
        return self._reexport_step.proof()

    def command(self) -> str:
        return to_shell(t"exportfs -u {self._reexport_step.exportfs_argument}")

    def undo(self) -> tuple[UndoStep, ...]:
        return (self._reexport_step,)

    def simulate(self, host: SimulatedHostProtocol) -> None:
        host.exported = {it for it in host.exported if it[:2] != (self.path, self.client)}


def export_path(line: str) -> str:
    """Return the path in a line of exports(5), or of the output of ``exportfs -s``."""
    path = line.split('"')[1] if line.startswith('"') else line.split(maxsplit=1)[0]
    return unescape(path).rstrip("/") or "/"
