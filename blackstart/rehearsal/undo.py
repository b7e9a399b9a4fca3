"""Undo of a rehearsal: copies of guests are destroyed, and their network is removed.

An id may belong to another guest by now, so a copy is known by the mark in its configuration
(qm.conf(5): a description is a comment). That is written when its restore ends. Until then, and
after one that failed, Proxmox VE keeps a configuration that says nothing (PVE::QemuServer,
restore_vma_archive). Such a one is ours if the host has our *claim*, a file that is on disk before
the restore begins.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.guest_tools import Vmid
from blackstart.model.steps import PATIENCE_S, Undo

Mark = Annotated[str, Field(pattern=r"^blackstart-copy-[a-z0-9-]{1,60}$")]
OwnBridge = Annotated[str, Field(pattern=r"^bsr[a-z0-9]{1,10}$")]
"""At most 13 characters: a name of an interface has 15."""
DESTROY_BOUND_S = 3600
CLAIMS = "/var/lib/blackstart-copies"
CopyTool = Literal["qm", "pct"]
DIRECTORIES: Mapping[CopyTool, str] = {"qm": "/etc/pve/qemu-server", "pct": "/etc/pve/lxc"}
_EMPTY = "(memory: 128|lock: create)?"
"""Each line of a configuration whose guest is being restored, or was not."""


def claim(mark: Mark) -> str:
    """The file on the host for a copy that is being restored; then it has what the restore said."""
    return f"{CLAIMS}/{mark}"


def has_mark(vmid: Vmid, mark: Mark, tool: CopyTool) -> str:
    """Exits with 0 when the guest of this node is the whole copy with that mark."""
    return f'grep -qsx "#{mark}" {DIRECTORIES[tool]}/{vmid}.conf'


def is_ours(vmid: Vmid, mark: Mark, tool: CopyTool) -> str:
    """Exits with 0 when it is the copy with that mark, whole or not.

    Where our restore was refused because the id is taken, the guest is another one's.
    """
    file, log = f"{DIRECTORIES[tool]}/{vmid}.conf", claim(mark)
    claimed = f'[ -e {log} ] && ! grep -q "[CV][MT] {vmid} already exists" {log}'
    empty = f'[ -e {file} ] && ! grep -qvxE "{_EMPTY}" {file}'
    return f"{{ {has_mark(vmid, mark, tool)} || {{ {claimed} && {empty}; }}; }}"


class DestroyCopy(Undo):
    """Destroy a copy that we restored, with its disks, also one that is not whole yet.

    Disks that its configuration does not name yet have its id; no volume had it before.
    """

    kind: Literal["destroy-copy"] = "destroy-copy"
    vmid: Vmid
    mark: Mark
    tool: CopyTool = "qm"

    @property
    def restoring(self) -> str:
        """The transient unit that restores it."""
        return f"{self.mark}.service"

    @property
    def _destroying(self) -> str:
        return f"{self.mark}-destroy.service"

    def command(self) -> str:
        """The undo; another guest with this id is left alone.

        systemd runs it, as disks may take longer than the caller waits.
        """
        unit = self._destroying
        return (
            f"if {self._is_left()}; then {self.under_way()} || systemd-run --quiet --collect "
            f"--unit={unit} --property=RuntimeMaxSec={DESTROY_BOUND_S} sh -c '{self.by_hand()}'; "
            f"timeout --foreground {PATIENCE_S} "
            f"sh -c 'while {self.under_way()}; do sleep 1; done'; fi; "
            f"{self._forget()} || {self.under_way()}"
        )

    def by_hand(self) -> str:
        return (
            f"if {self._is_left()}; then systemctl --quiet stop {self.restoring}; "
            f"if {is_ours(self.vmid, self.mark, self.tool)}; then "
            f"{self.tool} unlock {self.vmid}; {self.tool} stop {self.vmid}; "
            f"{self.tool} destroy {self.vmid} --purge 1 --destroy-unreferenced-disks 1; fi; fi; "
            f"{self._forget()}"
        )

    def proof(self) -> str:
        """Exits with 0 when no guest of the cluster has the mark, and pmxcfs is up."""
        return f"{self._is_gone()} && ! {self.under_way()}"

    def under_way(self) -> str:
        """Exits with 0 while it is being destroyed."""
        return f"systemctl is-active --quiet {self._destroying}"

    def _is_left(self) -> str:
        """Exits with 0 while there is a copy or its restore, which may make one yet."""
        restoring = f"systemctl is-active --quiet {self.restoring}"
        return f"{{ {is_ours(self.vmid, self.mark, self.tool)} || {restoring}; }}"

    def _forget(self) -> str:
        return (
            f"{self._is_gone()} && rm -f {claim(self.mark)} && "
            f"{{ rmdir {CLAIMS} 2>/dev/null || true; }}"
        )

    def _is_gone(self) -> str:
        """Exits with 0 when there is none, and pmxcfs is up."""
        return (
            f'ls /etc/pve/nodes/* >/dev/null && ! grep -rqsx "#{self.mark}" /etc/pve/nodes && '
            f"! {self._is_left()}"
        )


class RemoveNetwork(Undo):
    """Remove the bridge of the copies, and the tables that kept its host out of it."""

    kind: Literal["remove-network"] = "remove-network"
    bridge: OwnBridge

    @property
    def table(self) -> str:
        """The name of its nftables tables, of the families ``netdev`` and ``bridge``."""
        return f"blackstart_{self.bridge}"

    def command(self) -> str:
        """The undo; the bridge first, so that it is never open."""
        tables = "; ".join(
            f"nft delete table {family} {self.table} 2>/dev/null" for family in ("bridge", "netdev")
        )
        return f"ip link delete {self.bridge} type bridge 2>/dev/null; {tables}; true"

    def proof(self) -> str:
        """Exits with 0 when nft works and none of them is there."""
        return (
            f"! [ -e /sys/class/net/{self.bridge} ] && tables=$(nft list tables) && "
            f"case $tables in *{self.table}*) false ;; esac"
        )
