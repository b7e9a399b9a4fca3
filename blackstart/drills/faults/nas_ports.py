"""The step that drops the packets to a port of a file server."""

from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.model.faults.undo import DeleteNftTableStep, OwnTable
from blackstart.model.hosts.mount_probe import PORTS
lazy from blackstart.model.values.shell import to_shell

BLOCKED_PORTS = {
    "nfs": {"blackstart_nas_block": PORTS["nfs"]},
    "smb": {"blackstart_nas_block_smb": PORTS["smb"], "blackstart_nas_block_netbios": 139},
}
"""The nftables table of each port of a protocol. SMB clients fall back to the NetBIOS port."""


class BlockTcpPortStep(FaultStep):
    """Drop every packet to one TCP port of the host, so that its clients hang (nft(8)).

    The rule is in a separate table with priority -300, so existing rules are untouched and deleting
    the table undoes it.
    """

    kind: Literal["drop-port"] = "drop-port"
    table: OwnTable
    port: Annotated[int, Field(ge=1, le=65535)]

    def cuts_network(self) -> bool:
        """Return ``False``: interfaces and routes stay, and the undo deletes the table."""
        return False

    def possible(self) -> str:
        """Return a test that nft works and that the table does not exist yet."""
        return DeleteNftTableStep(table=self.table).proof()

    def command(self) -> str:
        """Return the command that creates the table and its rule in one transaction."""
        rules = (
            f"table inet {self.table} {{ chain input {{ type filter hook input priority -300; "
            f"tcp dport {self.port} drop; }}; }}"
        )
        return to_shell(t"printf '%s\\n' {rules} | nft -f -")

    def undo(self) -> tuple[UndoStep, ...]:
        return (DeleteNftTableStep(table=self.table),)

    def drops(self, peer: str | None, port: int) -> bool:
        return peer is None and port == self.port
