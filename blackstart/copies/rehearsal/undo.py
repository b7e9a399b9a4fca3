"""The undo steps of a rehearsal: destroy the copies, and remove their network.

An id may belong to another guest by now, so a copy is identified by a *mark* in its configuration
(the description, which is a comment in qm.conf(5)). The mark is written when the restore ends.
Until then, and after a failed restore, Proxmox VE keeps a placeholder configuration
(PVE::QemuServer, restore_vma_archive). A placeholder belongs to the rehearsal if the host has its
*claim*, a file that is written to disk before the restore begins.
"""

from collections.abc import Mapping
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.faults.steps import PATIENCE_S, UndoStep
from blackstart.model.hypervisors.guest_tools import Vmid
from blackstart.model.values.shell import to_shell

Mark = Annotated[str, Field(pattern=r"^blackstart-copy-[a-z0-9-]{1,60}$")]
OwnBridge = Annotated[str, Field(pattern=r"^bsr[a-z0-9]{1,10}$")]
"""The name of a rehearsal's bridge: at most 13 of the 15 characters that an interface name allows.
"""
DESTROY_BOUND_S = 3600
CLAIMS = "/var/lib/blackstart-copies"
CopyTool = Literal["qm", "pct"]
DIRECTORIES: Mapping[CopyTool, str] = {"qm": "/etc/pve/qemu-server", "pct": "/etc/pve/lxc"}
_EMPTY = "(memory: 128|lock: create)?"
"""Matches each line of a placeholder configuration, whose restore is running or has failed."""


def claim_file_path(mark: Mark) -> str:
    """Return the path of a copy's claim file, which also serves as the log of its restore."""
    return f"{CLAIMS}/{mark}"


def has_mark_test(vmid: Vmid, mark: Mark, tool: CopyTool) -> str:
    """Return a shell test that succeeds if the guest on this node is the fully restored copy."""
    return f'grep -qsx "#{mark}" {DIRECTORIES[tool]}/{vmid}.conf'


def is_our_copy_test(vmid: Vmid, mark: Mark, tool: CopyTool) -> str:
    """Return a shell test that succeeds if the guest is the copy, fully restored or not.

    If the restore was refused because the id is taken, the guest belongs to someone else.
    """
    file, log = f"{DIRECTORIES[tool]}/{vmid}.conf", claim_file_path(mark)
    claimed = f'[ -e {log} ] && ! grep -q "[CV][MT] {vmid} already exists" {log}'
    empty = f'[ -e {file} ] && ! grep -qvxE "{_EMPTY}" {file}'
    return f"{{ {has_mark_test(vmid, mark, tool)} || {{ {claimed} && {empty}; }}; }}"


class DestroyRestoredGuestStep(UndoStep):
    """Undo step: destroy a restored copy and its disks, even if the restore is incomplete.

    Disks that are not yet in its configuration are recognised by its vmid, which no volume had
    before the restore.
    """

    kind: Literal["destroy-copy"] = "destroy-copy"
    vmid: Vmid
    mark: Mark
    tool: CopyTool = "qm"

    @property
    def restore_unit_name(self) -> str:
        """Return the name of the transient unit that restores the copy."""
        return f"{self.mark}.service"

    @property
    def _destroy_unit(self) -> str:
        return f"{self.mark}-destroy.service"

    def command(self) -> str:
        """Return the undo command, which leaves any other guest with this id alone.

        systemd runs it, because deleting disks may outlast the caller's timeout.
        """
        unit = self._destroy_unit
        return to_shell(
            t"if {self._copy_exists_test():raw}; then {self.under_way():raw} || "
            t"systemd-run --quiet --collect "
            t"--unit={unit:raw} --property=RuntimeMaxSec={DESTROY_BOUND_S:raw} "
            t"sh -c {self.by_hand()}; "
            t"timeout --foreground {PATIENCE_S:raw} "
            t"sh -c 'while {self.under_way():raw}; do sleep 1; done'; fi; "
            t"{self._remove_claim_command():raw} || {self.under_way():raw}"
        )

    def by_hand(self) -> str:
        return (
            f"if {self._copy_exists_test()}; then systemctl --quiet stop {self.restore_unit_name}; "
            f"if {is_our_copy_test(self.vmid, self.mark, self.tool)}; then "
            f"{self.tool} unlock {self.vmid}; {self.tool} stop {self.vmid}; "
            f"{self.tool} destroy {self.vmid} --purge 1 --destroy-unreferenced-disks 1; fi; fi; "
            f"{self._remove_claim_command()}"
        )

    def proof(self) -> str:
        """Return a shell test that succeeds if pmxcfs is up and no guest in the cluster has the
        mark.
        """
        return f"{self._copy_gone_test()} && ! {self.under_way()}"

    def under_way(self) -> str:
        """Return a shell test that succeeds while the copy is being destroyed."""
        return f"systemctl is-active --quiet {self._destroy_unit}"

    def _copy_exists_test(self) -> str:
        """Return a shell test that succeeds while the copy exists or is being restored."""
        restoring = f"systemctl is-active --quiet {self.restore_unit_name}"
        return f"{{ {is_our_copy_test(self.vmid, self.mark, self.tool)} || {restoring}; }}"

    def _remove_claim_command(self) -> str:
        return (
            f"{self._copy_gone_test()} && rm -f {claim_file_path(self.mark)} && "
            f"{{ rmdir {CLAIMS} 2>/dev/null || true; }}"
        )

    def _copy_gone_test(self) -> str:
        """Return a shell test that succeeds if pmxcfs is up and the copy does not exist."""
        return (
            f'ls /etc/pve/nodes/* >/dev/null && ! grep -rqsx "#{self.mark}" /etc/pve/nodes && '
            f"! {self._copy_exists_test()}"
        )


class RemoveIsolatedBridgeStep(UndoStep):
    """Remove the copies' bridge, the nftables tables that isolated it, and its DHCP server."""

    kind: Literal["remove-network"] = "remove-network"
    bridge: OwnBridge

    @property
    def table(self) -> str:
        """Return the name of the bridge's nftables tables, in the families ``netdev`` and
        ``bridge``, and of its DHCP server's unit.
        """
        return f"blackstart_{self.bridge}"

    def command(self) -> str:
        """Return the undo command; it deletes the bridge first, so that it is never unfiltered."""
        tables = "; ".join(
            f"nft delete table {family} {self.table} 2>/dev/null" for family in ("bridge", "netdev")
        )
        stop = f"systemctl stop {self.table}.service 2>/dev/null"
        return f"ip link delete {self.bridge} type bridge 2>/dev/null; {tables}; {stop}; true"

    def proof(self) -> str:
        """Return a shell test that succeeds if nft works and all of these are gone."""
        return (
            f"! [ -e /sys/class/net/{self.bridge} ] && tables=$(nft list tables) && "
            f"! systemctl is-active --quiet {self.table}.service 2>/dev/null && "
            f"case $tables in *{self.table}*) false ;; esac"
        )
