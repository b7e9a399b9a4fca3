"""The steps that a rehearsal runs on a host: create an isolated network, restore and start copies.

The bridge has no uplink and is in no configuration file, so no other network is reloaded and a
reboot removes it. The host cannot exchange frames with it either, or a copy could reach the real
network through the host. A copy has the same MAC and address as the running guest, so its frames
are marked when they enter a bridge; the host's interfaces record and drop all marked frames.
"""

import inspect
import json
import shlex
from operator import not_
from typing import Annotated, Literal

from pydantic import Field

from blackstart.copies.rehearsal.copy_options import DISKS, READ_ONLY_MEDIUM, allowed_lines_pattern
from blackstart.copies.rehearsal.model import RestoredGuestLease
from blackstart.copies.rehearsal.undo import (
    CLAIMS,
    DIRECTORIES,
    CopyTool,
    DestroyRestoredGuestStep,
    Mark,
    OwnBridge,
    RemoveIsolatedBridgeStep,
    claim_file_path,
    has_mark_test,
    is_our_copy_test,
)
from blackstart.linux import dhcp_server
from blackstart.model.faults.steps import FaultStep
from blackstart.model.hypervisors.guest_tools import Vmid
from blackstart.model.values.shell import to_shell

RESTORE_BOUND_S = 12 * 3600
NOT_RESTORED, NOT_STARTED = "blackstart: not restored", "blackstart: not started"
"""The last line of a copy's claim file if its restore, or its start, failed."""
SAID_LINES = 40
LIST_BOUND_S = 20
Archive = Annotated[str, Field(pattern=r"^[A-Za-z][A-Za-z0-9._-]*:[A-Za-z0-9._/:@+-]{1,240}$")]
Store = Annotated[str, Field(pattern=r"^[A-Za-z][A-Za-z0-9._-]{1,100}$")]
Card = Annotated[str, Field(pattern=r"^[a-z][A-Za-z0-9=,.:/_-]{1,400}$")]
"""A NIC's settings as in qm.conf(5) or pct.conf(5), without its network."""
Key = Annotated[str, Field(pattern=r"^[a-z]+[0-9]*$")]
Option = Annotated[str, Field(pattern=r"^[a-z][A-Za-z0-9_.-]*$")]
"""The key of an option, a raw key ``lxc.NAME``, or a sub-option as ``key.name``."""


FRAME_MARK, OTHERS = "0x62737274", "0x7fffffff"
"""The mark for the copies' frames, and a mask without the top bit, which PVE::Firewall uses."""
_WAYS_OUT = (
    "n=0; for it in /sys/class/net/*/; do it=${it%/}; it=${it##*/}; case $it in "
    "lo|bsr*|tap[0-9]*|veth*|fw[blp][nr][0-9]*) ;; *) n=$((n + 1)); "
    'echo "chain way$n { type filter hook egress device \\"$it\\" priority -300; jump out; };" ;; '
    "esac; done"
)
"""A script that prints an nftables egress chain for each host interface that is not a guest's."""


class IsolateNetworkStep(FaultStep):
    """Create a bridge without an uplink, with which the host itself cannot exchange frames.

    ``copies`` are the guest ids that may use it. pct(1) refuses a NIC whose MTU is above the
    bridge's ``mtu``. If there are ``leases``, keyed by bridge port, a DHCP server offers them.
    """

    kind: Literal["isolate-network"] = "isolate-network"
    bridge: OwnBridge
    copies: Annotated[tuple[Vmid, ...], Field(min_length=1)]
    mtu: Annotated[int, Field(ge=69, le=65535)] | None = None
    leases: dict[str, RestoredGuestLease] = Field(default_factory=dict, exclude_if=not_)

    @property
    def _undo_step(self) -> RemoveIsolatedBridgeStep:
        return RemoveIsolatedBridgeStep(bridge=self.bridge)

    def cuts_network(self) -> bool:
        """Return false: the bridge is new, and only the copies' frames are dropped."""
        return False

    def possible(self) -> str:
        """Return a shell test that succeeds if nft works and the bridge does not exist yet."""
        return self._undo_step.proof()

    def command(self) -> str:
        """Return the command; it brings the bridge up last, so that it is never unfiltered."""
        table = self._undo_step.table
        ports = ", ".join(f'"tap{vmid}i*", "veth{vmid}i*"' for vmid in self.copies)
        # Ports are matched by name, because `meta ibrname` needs the module nft_meta_bridge.
        # A chain that is written on one line needs a semicolon after its braces.
        marking = (
            "counter sent { }; chain from { type filter hook prerouting priority -300; "
            f"iifname {{ {ports} }} meta mark set {FRAME_MARK} counter name sent; }};"
        )
        hooks = " ".join(
            f"chain {way} {{ type filter hook {way} device {self.bridge} priority -300; "
            "policy drop; counter; };"
            for way in ("ingress", "egress")
        )
        ours = f"meta mark & {OTHERS} == {FRAME_MARK}"
        # `add @frames` ends its rule if the set is full, so the drop is a separate rule.
        capture = (
            "counter left { }; counter kept { }; set frames { type ifname . ether_addr . "
            "ether_addr . ether_type; size 100; flags dynamic; }; chain out { counter name left; "
            f"{ours} add @frames {{ oifname . ether saddr . ether daddr . ether type }}; "
            f"{ours} counter name kept drop; }};"
        )
        # A bridge adopts the smallest MTU of its ports, unless its MTU was changed after creation.
        mtu = "" if self.mtu is None else f" mtu {self.mtu}"
        first = "" if self.mtu is None else f" mtu {self.mtu - 1}"
        return (
            f"ip link add name {self.bridge}{first} type bridge && "
            f"{{ echo 'table bridge {table} {{ {marking} }}'; "
            f"echo 'table netdev {table} {{ {hooks} {capture}'; {_WAYS_OUT}; echo '}}'; }} | "
            f"nft -f - && ip link set dev {self.bridge}{mtu} up{self._dhcp_server_command()}"
        )

    def _dhcp_server_command(self) -> str:
        """Return the suffix of the command that starts the DHCP server, if there are leases."""
        if not self.leases:
            return ""
        leases = json.dumps({port: lease.model_dump() for port, lease in self.leases.items()})
        server = ["python3", "-BISc", inspect.getsource(dhcp_server), self.bridge, leases]
        return (
            f" && systemd-run --quiet --collect --unit={self._undo_step.table} --uid=nobody "
            "--property=AmbientCapabilities=CAP_NET_RAW --description='DHCP for restored copies' "
            + shlex.join(server)
        )

    def undo(self) -> tuple[RemoveIsolatedBridgeStep, ...]:
        return (self._undo_step,)


def isolation_status_command(bridge: OwnBridge) -> str:
    """Return a command that prints the bridge's ports and its existing nftables tables."""
    table = RemoveIsolatedBridgeStep(bridge=bridge).table
    tables = "; ".join(f"nft list table {it} {table} 2>/dev/null" for it in ("netdev", "bridge"))
    return f"ls /sys/class/net/{bridge}/brif && {{ {tables}; nft list tables >/dev/null; }}"


class RestoreGuestStep(FaultStep):
    """Restore a guest under a new id, with its NICs on the isolated bridge."""

    kind: Literal["restore-copy"] = "restore-copy"
    tool: CopyTool = "qm"
    vmid: Vmid
    mark: Mark
    archive: Archive
    store: Store
    bridge: OwnBridge
    cards: dict[Key, Card]

    @property
    def _undo_step(self) -> DestroyRestoredGuestStep:
        return DestroyRestoredGuestStep(vmid=self.vmid, mark=self.mark, tool=self.tool)

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a shell test that succeeds if no guest in the cluster has the id."""
        taken = f"ls /etc/pve/nodes/*/*/{self.vmid}.conf >/dev/null 2>&1"
        return f"ls /etc/pve/nodes/* >/dev/null && ! {taken}"

    def command(self) -> str:
        """Return the command that starts the restore in the background, under systemd.

        It omits ``--force``, so the restore is refused if another guest has taken the id meanwhile.
        """
        cards = "".join(
            f" --{key} {card},bridge={self.bridge}" for key, card in sorted(self.cards.items())
        )
        log = claim_file_path(self.mark)
        create = {
            "qm": f"qm create {self.vmid} --archive {self.archive}",
            "pct": f"pct restore {self.vmid} {self.archive}",
        }
        restore = (
            f"{create[self.tool]} --storage {self.store} "
            f"--description {self.mark} --onboot 0 --protection 0{cards}"
        )
        return (
            f"mkdir -p {CLAIMS} && : >{log} && sync -f {CLAIMS} && systemd-run --quiet "
            f"--collect --unit={self._undo_step.restore_unit_name} "
            f"--property=RuntimeMaxSec={RESTORE_BOUND_S} "
            f"sh -c '{restore} >>{log} 2>&1 || echo {NOT_RESTORED} >>{log}'"
        )

    def under_way(self) -> str:
        """Return a shell test that succeeds while the restore is running."""
        return f"systemctl is-active --quiet {self._undo_step.restore_unit_name}"

    def undo(self) -> tuple[DestroyRestoredGuestStep, ...]:
        return (self._undo_step,)


def failure_log_command(mark: Mark) -> str:
    """Return a command that succeeds, and prints the log's end, if the restore or start failed."""
    log = claim_file_path(mark)
    failed = f"grep -qx -e '{NOT_RESTORED}' -e '{NOT_STARTED}'"
    return f"tail -n 1 {log} | {failed} && tail -n {SAID_LINES} {log}"


class StartRestoredGuestStep(FaultStep):
    """Start a copy after checking that it is complete and shares nothing with the running site.

    The options in ``left_out`` are removed first. The start times out after ``within_s``, so that
    the other copies can still start.
    """

    kind: Literal["start-copy"] = "start-copy"
    tool: CopyTool = "qm"
    vmid: Vmid
    mark: Mark
    bridge: OwnBridge
    left_out: tuple[Option, ...] = ()
    within_s: Annotated[int, Field(ge=1)] = 50

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a shell test for ``qm`` or ``pct``; the rest can only be checked after the
        restore.
        """
        return f"command -v {self.tool} >/dev/null"

    def command(self) -> str:
        """Return the command that checks and starts the copy; a refusal goes to standard error.

        A failed start is not a refusal: it is logged in the copy's claim file.
        """
        file = self._config_file
        # Only keys are shown: a value may hold a secret.
        allowed = allowed_lines_pattern(self.tool)
        unlisted = to_shell(t"{{ lines=$(LC_ALL=C grep -avxE {allowed} {file:raw}); [ $? = 1 ]; }}")
        keys = "$(printf '%s\\n' \"$lines\" | sed 's/[:= ].*//' | paste -sd,)"
        checks = (
            (
                is_our_copy_test(self.vmid, self.mark, self.tool),
                "was not created by this rehearsal",
            ),
            (has_mark_test(self.vmid, self.mark, self.tool), "was not restored"),
            (f"! grep -q '^lock:' {file}", "is locked"),
            (self._remove_options_command(), "still has a device of its host"),
            (f"{self._list_volumes_command()} | grep -qv cloudinit", "has no disk"),
            (
                f"{self._list_volumes_command()} | {self._volume_ownership_test()}",
                "has a disk of another guest",
            ),
            (
                f"! {{ grep '^net[0-9]*:' {file} | grep -qvE 'bridge={self.bridge}(,|$)'; }}",
                "has a NIC on another network",
            ),
            (f"! grep -q '^onboot: 1' {file}", "would start with its node"),
            (unlisted, f"has a device of its host, or an option that a copy may not have: {keys}"),
        )
        proven = " && ".join(
            f'{{ {check} || {{ echo "the copy {self.vmid} {why}" >&2; false; }}; }}'
            for check, why in checks
        )
        said = f"printf '%s\\n' \"$why\" '{NOT_STARTED}' >>{claim_file_path(self.mark)}"
        return (
            f"{proven} && {{ why=$(timeout --kill-after=5 {self.within_s} {self.tool} start "
            f'{self.vmid} 2>&1) || {{ [ $? != 124 ] || why="got timeout: {self.within_s} s"; '
            f"mkdir -p {CLAIMS} && {said}; }}; }}"
        )

    @property
    def _config_file(self) -> str:
        return f"{DIRECTORIES[self.tool]}/{self.vmid}.conf"

    def _remove_options_command(self) -> str:
        """Return a command that removes ``left_out``, snapshots and pending changes from the copy.

        Whole options are deleted with ``qm set`` or ``pct set``, if the restore wrote them.
        Everything else is edited out of the configuration file first, because those tools would
        apply pending changes.
        """
        options, edits = [], []
        for name in self.left_out:
            key, _, part = name.partition(".")
            if not part:
                options.append(key)
            elif key == "lxc":
                edits.append(f"/^{name.replace('.', '[.]')} *[:=]/d")
            else:
                edits.append(f"/^{key}:/{{s/,{part}=[^,]*//;s/: {part}=[^,]*,?/: /;/: $/d}}")
        if not options:
            return self._edit_config_command(*edits)
        return to_shell(
            t"{self._edit_config_command(*edits):raw} && "
            t"keys=$(cut -d: -f1 {self._config_file:raw} "
            t"| grep -xE {'|'.join(options)} | paste -sd,) && "
            t'{{ [ -z "$keys" ] || {self.tool:raw} set {self.vmid:raw} '
            t'--delete "$keys" >/dev/null; }} && '
            t"{self._edit_config_command():raw}"
        )

    def _edit_config_command(self, *edits: str) -> str:
        """Return a command that edits the copy's configuration and drops its ``[sections]``.

        The file is overwritten in place. A temporary file would carry the copy's ownership mark and
        could outlive it, whereas a truncated configuration is still recognised by the claim file.
        """
        script, file = ";".join(["/^[[]/,$d", *edits]), self._config_file
        return to_shell(
            t"text=$(sed -E {script} {file:raw}) && "
            t"""{{ [ "$text" = "$(cat {file:raw})" ] || printf '%s\\n' "$text" >{file:raw}; }}"""
        )

    def _list_volumes_command(self) -> str:
        """Return a command that lists the copy's writable volumes, including a cloud-init drive."""
        return (
            f"sed -nE 's/^{DISKS[self.tool]}: *//p' {self._config_file} "
            f"| grep -avxE '{READ_ONLY_MEDIUM}' "
            "| sed -E 's/^(.*,)?(file|volume)=//;s/,.*//'"
        )

    def _volume_ownership_test(self) -> str:
        """Return a shell test that every volume id on standard input belongs to the copy.

        Proxmox VE's own storage types and LINSTOR have the owner's vmid in the volume name. For
        other types, ``pvesm list`` is asked.
        """
        vmid = self.vmid
        named = f"[^:/]+:(({vmid}/)?(vm|subvol)-{vmid}-[^/]+|pm-[0-9a-f]+_{vmid})"
        return to_shell(
            t"grep -avxE {named} | (while read -r volume; do timeout -k 5 {LIST_BOUND_S:raw} "
            t'pvesm list "${{volume%%:*}}" --vmid {vmid:raw} </dev/null | cut -d" " -f1 | '
            t'grep -qxF -e "$volume" || exit 1; done)'
        )

    def active(self) -> str:
        """Return a shell test that succeeds while the copy is running."""
        running = f"{self.tool} status {self.vmid} | grep -q 'status: running'"
        return f"{has_mark_test(self.vmid, self.mark, self.tool)} && {running}"

    def undo(self) -> tuple[DestroyRestoredGuestStep, ...]:
        """Return no undo steps, because destroying the copy also stops it."""
        return ()
