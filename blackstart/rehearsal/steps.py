"""What a rehearsal does to a host, as data: a network without a way out, and copies on it.

The bridge has no port and is in no file: no other network is reloaded for it, and a boot ends it.
Its host is no neighbour either, or a copy would reach the real network through it. A copy has the
MAC and the address of the running guest, so its frames are marked where they enter a bridge: the
host's own interfaces know them by that, record them, and send none.
"""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.guest_tools import Vmid
from blackstart.model.steps import Change
from blackstart.rehearsal.copy_options import DISKS, READ_ONLY_MEDIUM, allowed_lines
from blackstart.rehearsal.undo import (
    CLAIMS,
    DIRECTORIES,
    CopyTool,
    DestroyCopy,
    Mark,
    OwnBridge,
    RemoveNetwork,
    claim,
    has_mark,
    is_ours,
)

RESTORE_BOUND_S = 12 * 3600
NOT_RESTORED, NOT_STARTED = "blackstart: not restored", "blackstart: not started"
"""The last line of a claim whose restore, or whose start, failed."""
SAID_LINES = 40
LIST_BOUND_S = 20
Archive = Annotated[str, Field(pattern=r"^[A-Za-z][A-Za-z0-9._-]*:[A-Za-z0-9._/:@+-]{1,240}$")]
Store = Annotated[str, Field(pattern=r"^[A-Za-z][A-Za-z0-9._-]{1,100}$")]
Card = Annotated[str, Field(pattern=r"^[a-z][A-Za-z0-9=,.:/_-]{1,400}$")]
"""A network card as qm.conf(5) or pct.conf(5) has it, without its network."""
Key = Annotated[str, Field(pattern=r"^[a-z]+[0-9]*$")]
Option = Annotated[str, Field(pattern=r"^[a-z][A-Za-z0-9_.-]*$")]
"""The key of an option, a raw key ``lxc.NAME``, or a sub-option as ``key.name``."""


FRAME_MARK, OTHERS = "0x62737274", "0x7fffffff"
"""The firewall of Proxmox VE has the highest bit for itself (PVE::Firewall)."""
_WAYS_OUT = (
    "n=0; for it in /sys/class/net/*/; do it=${it%/}; it=${it##*/}; case $it in "
    "lo|bsr*|tap[0-9]*|veth*|fw[blp][nr][0-9]*) ;; *) n=$((n + 1)); "
    'echo "chain way$n { type filter hook egress device \\"$it\\" priority -300; jump out; };" ;; '
    "esac; done"
)
"""Every interface of a host that is not a guest's."""


class IsolateNetwork(Change):
    """Add a bridge without ports, whose frames the host itself neither takes nor sends.

    ``copies`` are the ids of those that may use it. pct(1) refuses a card whose MTU is above
    the bridge's ``mtu``.
    """

    kind: Literal["isolate-network"] = "isolate-network"
    bridge: OwnBridge
    copies: Annotated[tuple[Vmid, ...], Field(min_length=1)]
    mtu: Annotated[int, Field(ge=69, le=65535)] | None = None

    @property
    def _back(self) -> RemoveNetwork:
        return RemoveNetwork(bridge=self.bridge)

    def cuts_network(self) -> bool:
        """No: the bridge is new, and only frames of copies are dropped."""
        return False

    def possible(self) -> str:
        """Exits with 0 when nft works and there is no such bridge yet."""
        return self._back.proof()

    def command(self) -> str:
        """The change; the bridge is switched on last, so that it is never open."""
        table = self._back.table
        ports = ", ".join(f'"tap{vmid}i*", "veth{vmid}i*"' for vmid in self.copies)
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
        capture = (
            "counter left { }; counter kept { }; set frames { type ifname . ether_addr . "
            "ether_addr . ether_type; size 100; flags dynamic; }; chain out { counter name left; "
            f"{ours} add @frames {{ oifname . ether saddr . ether daddr . ether type }}; "
            f"{ours} counter name kept drop; }};"
        )
        # A bridge follows its smallest port, unless its MTU was changed after its creation.
        mtu = "" if self.mtu is None else f" mtu {self.mtu}"
        first = "" if self.mtu is None else f" mtu {self.mtu - 1}"
        return (
            f"ip link add name {self.bridge}{first} type bridge && "
            f"{{ echo 'table bridge {table} {{ {marking} }}'; "
            f"echo 'table netdev {table} {{ {hooks} {capture}'; {_WAYS_OUT}; echo '}}'; }} | "
            f"nft -f - && ip link set dev {self.bridge}{mtu} up"
        )

    def undo(self) -> tuple[RemoveNetwork, ...]:
        return (self._back,)


def network_of_copies(bridge: OwnBridge) -> str:
    """Prints the ports of the bridge, and those of its tables that are there."""
    table = RemoveNetwork(bridge=bridge).table
    tables = "; ".join(f"nft list table {it} {table} 2>/dev/null" for it in ("netdev", "bridge"))
    return f"ls /sys/class/net/{bridge}/brif && {{ {tables}; nft list tables >/dev/null; }}"


class RestoreCopy(Change):
    """Restore a guest under another id, with its network cards on our bridge."""

    kind: Literal["restore-copy"] = "restore-copy"
    tool: CopyTool = "qm"
    vmid: Vmid
    mark: Mark
    archive: Archive
    store: Store
    bridge: OwnBridge
    cards: dict[Key, Card]

    @property
    def _back(self) -> DestroyCopy:
        return DestroyCopy(vmid=self.vmid, mark=self.mark, tool=self.tool)

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Exits with 0 when no guest of the cluster has the id."""
        taken = f"ls /etc/pve/nodes/*/*/{self.vmid}.conf >/dev/null 2>&1"
        return f"ls /etc/pve/nodes/* >/dev/null && ! {taken}"

    def command(self) -> str:
        """The change; it returns at once, and systemd goes on restoring.

        Without ``--force``: an id that another guest has taken meanwhile is refused.
        """
        cards = "".join(
            f" --{key} {card},bridge={self.bridge}" for key, card in sorted(self.cards.items())
        )
        log = claim(self.mark)
        create = {
            "qm": f"qm create {self.vmid} --archive {self.archive}",
            "pct": f"pct restore {self.vmid} {self.archive}",
        }
        restore = (
            f"{create[self.tool]} --storage {self.store} "
            f"--description {self.mark} --onboot 0 --protection 0{cards}"
        )
        return (
            f"mkdir -p {CLAIMS} && : >{log} && sync {log} {CLAIMS} && systemd-run --quiet "
            f"--collect --unit={self._back.restoring} --property=RuntimeMaxSec={RESTORE_BOUND_S} "
            f"sh -c '{restore} >>{log} 2>&1 || echo {NOT_RESTORED} >>{log}'"
        )

    def under_way(self) -> str:
        """Exits with 0 while it is being restored."""
        return f"systemctl is-active --quiet {self._back.restoring}"

    def undo(self) -> tuple[DestroyCopy, ...]:
        return (self._back,)


def why_not_there(mark: Mark) -> str:
    """Exits with 0 when a restore or a start failed, and prints the claim's last lines."""
    log = claim(mark)
    failed = f"grep -qx -e '{NOT_RESTORED}' -e '{NOT_STARTED}'"
    return f"tail -n 1 {log} | {failed} && tail -n {SAID_LINES} {log}"


class StartCopy(Change):
    """Start a copy that is whole, and proven to have nothing of the running site.

    ``left_out`` is taken out of its configuration first. The start is given up after
    ``within_s``, so that the others have theirs.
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
        """Exits with 0 where there is the tool; whether a copy can start shows once it is whole."""
        return f"command -v {self.tool} >/dev/null"

    def command(self) -> str:
        """The change; refuses with the reason on standard error.

        That a copy does not start is no refusal: its claim says it then.
        """
        file = self._file
        # Only keys are shown: a value may hold a secret.
        unlisted = (
            f"{{ lines=$(LC_ALL=C grep -avxE '{allowed_lines(self.tool)}' {file}); [ $? = 1 ]; }}"
        )
        keys = "$(printf '%s\\n' \"$lines\" | sed 's/[:= ].*//' | paste -sd,)"
        checks = (
            (is_ours(self.vmid, self.mark, self.tool), "was not created by this rehearsal"),
            (has_mark(self.vmid, self.mark, self.tool), "was not restored"),
            (f"! grep -q '^lock:' {file}", "is locked"),
            (self._take_out(), "still has a device of its host"),
            (f"{self._volumes()} | grep -qv cloudinit", "has no disk"),
            (f"{self._volumes()} | {self._owns_each()}", "has a disk of another guest"),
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
        said = f"printf '%s\\n' \"$why\" '{NOT_STARTED}' >>{claim(self.mark)}"
        return (
            f"{proven} && {{ why=$(timeout --kill-after=5 {self.within_s} {self.tool} start "
            f'{self.vmid} 2>&1) || {{ [ $? != 124 ] || why="got timeout: {self.within_s} s"; '
            f"mkdir -p {CLAIMS} && {said}; }}; }}"
        )

    @property
    def _file(self) -> str:
        return f"{DIRECTORIES[self.tool]}/{self.vmid}.conf"

    def _take_out(self) -> str:
        """Removes ``left_out``, snapshots and pending changes.

        The tool deletes whole options, and is asked only for those that the restore has written.
        The rest is edited in the file before, as the tool would apply what is pending.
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
            return self._edit(*edits)
        return (
            f"{self._edit(*edits)} && "
            f"keys=$(cut -d: -f1 {self._file} | grep -xE '{'|'.join(options)}' | paste -sd,) && "
            f'{{ [ -z "$keys" ] || {self.tool} set {self.vmid} --delete "$keys" >/dev/null; }} && '
            f"{self._edit()}"
        )

    def _edit(self, *edits: str) -> str:
        """Applies commands of sed(1) to the configuration, and cuts off its sections.

        In place: a temporary file with our mark could outlive the copy, while a configuration that
        is left empty is still ours by its claim.
        """
        script, file = ";".join(["/^[[]/,$d", *edits]), self._file
        return (
            f"text=$(sed -E '{script}' {file}) && "
            f"""{{ [ "$text" = "$(cat {file})" ] || printf '%s\\n' "$text" >{file}; }}"""
        )

    def _volumes(self) -> str:
        """Prints each volume that the copy may write to. A start rewrites a cloud-init drive."""
        return (
            f"sed -nE 's/^{DISKS[self.tool]}: *//p' {self._file} | grep -avxE '{READ_ONLY_MEDIUM}' "
            "| sed -E 's/^(.*,)?(file|volume)=//;s/,.*//'"
        )

    def _owns_each(self) -> str:
        """Exits with 0 when each volume on standard input is the copy's.

        Proxmox VE's own stores and LINSTOR have the owner in the name; any other store is asked.
        """
        vmid = self.vmid
        named = f"[^:/]+:(({vmid}/)?(vm|subvol)-{vmid}-[^/]+|pm-[0-9a-f]+_{vmid})"
        return (
            f"grep -avxE '{named}' | (while read -r volume; do timeout -k 5 {LIST_BOUND_S} "
            f'pvesm list "${{volume%%:*}}" --vmid {vmid} </dev/null | cut -d" " -f1 | '
            'grep -qxF -e "$volume" || exit 1; done)'
        )

    def active(self) -> str:
        """Exits with 0 while it runs."""
        running = f"{self.tool} status {self.vmid} | grep -q 'status: running'"
        return f"{has_mark(self.vmid, self.mark, self.tool)} && {running}"

    def undo(self) -> tuple[DestroyCopy, ...]:
        """Nothing of its own: to destroy the copy stops it."""
        return ()
