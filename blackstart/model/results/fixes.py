"""Build fixes, and decide whether one is printed as ``fix:`` or as ``inspect:``.

A fix is a command line that can be pasted, and that changes something. Everything else is labelled
``inspect``: prose, commands that only read, an editor, a placeholder, and commands that can split a
cluster or destroy data. The label depends only on the text, so stored findings get it too.

The text cannot show whether a command's effect survives a boot. Pass one whose effect does not
through ``until_next_boot``.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from enum import IntEnum

FIX, INSPECT = "fix", "inspect"
COMMENT = "  # "
EDITOR_COMMAND = "${EDITOR:-vi}"
DAEMON_RELOAD_COMMAND = "systemctl daemon-reload"
RETRY_SETTINGS = (
    *("[Unit]", "StartLimitIntervalSec=0"),
    *("[Service]", "Restart=on-failure", "RestartPreventExitStatus=", "RestartSec=10"),
)
"""The drop-in that makes a service repeat its start until that succeeds."""
QUOTED = r"""'[^']*'|"(?:\\.|[^"\\])*\""""
_READERS = """
    ausearch du findmnt grep head ifquery ip6tables-save iptables-save journalctl ldd ls lsblk lvs
    namei ps ss sshd systemd-analyze unshare
""".split()  # noqa: SIM905
_WRITERS = """
    apt apt-get apt-mark bootctl btrfs chmod chown cp crontab cryptsetup dkms dnf docker
    docker-compose dpkg dracut e2fsck efibootmgr ethtool exportfs firewall-cmd groupadd grub-install
    grub-mkconfig grub-set-default grubby ha-manager hostnamectl ifdown ifreload ifup incus ip
    ip6tables iptables iptables-restore iscsiadm k0s k3s ln loginctl lvchange lvconvert lvextend
    mdadm microk8s mkdir modprobe mv netfilter-persistent netplan networkctl nft nmcli passwd pct
    podman proxmox-boot-tool pvecm pvenode pvesh pvesm pvesr pveum qm resolvconf resolvectl
    restorecon rm runuser sed setenforce setfacl setsebool snap swapon sysctl systemctl
    systemd-tmpfiles timedatectl touch tune2fs ufw umount update-grub update-initramfs useradd
    usermod vgchange virsh virt-xml vzdump wg wg-quick zfs zpool python3
    ipset
""".split()  # noqa: SIM905
ROOT_PROGRAMS = (*_READERS, *_WRITERS, "echo", "printf")
"""The programs that need sudo. A program that this module does not list counts as prose."""
_NEUTRAL = {*_READERS, "cat", "cd", "df", "echo", "export", "printf", "sleep", "test", "true"}
_CHANGING = {*_WRITERS, "blackstart", "kubectl", "mount", "tee"}

_COMMANDS = re.compile(rf"(?:{QUOTED}|(?!{COMMENT}).)*", re.DOTALL)
_STEP = re.compile(rf"(?:{QUOTED}|>&|[^;&|\n])+")
_PLACE = re.compile(r"(?:^|(?<=; ))(on (?:a server|each node|[\w.-]+)): ")
_PREFIX = re.compile(r"^(?:sudo |\w+=\S* |\S*/(?=[\w.-]+ )|python[\d.]* -m )+")
_PROSE = re.compile(r"[,:] | \(| (?:and|or|the|then|it)(?: |$)|\.\.\.")
_PLACEHOLDER = re.compile(
    r"(?<![\w.])(?<!DOCKER-)(?:ADDRESS|CONTAINER|DEVICE|DISK|FILE|GROUP|ID|JOB|KEY|NAME|OLD|PATH"
    r"|RELEASE|SIZE|STORE|UNIT|USER|VMID)(?![\w=])"
)
_ONLY_READS = re.compile(
    r"ip (?!.* (?:add|del|delete|set|replace|change) )"
    r"|ip6?tables .*-[nv]*[SL]\b|exportfs -v|zpool import$|sysctl [\w.]+$|crontab .*-l"
    r"|(?!dracut)\w+$"
    r"|(?:qm|pct) config |\w+ explain |.* --(?:detail|show|list|get|query)\b"
    r"|apt-get -s|sed -n|nft -c|.* --(?:assumeno|dry-run|test|verify)\b"
)
_VERB = re.compile(
    r" (?:(?P<reads>cat|check|describe|dumpxml|get|info|inspect|list[\w-]*|logs|ls|ps|show|status)"
    r"|add|disable|enable|restart|set|start|unmask|up|update)(?= |$)"
)
_NEEDS_JUDGEMENT = re.compile(
    r"(?:pvecm) (?:e|expected) |pc\.bootstrap|force-new-cluster|cluster-reset"
    r"|\bpromote\b|pg_promote|(?i:of no one)"
    r"|^(?:systemctl|virsh|k3s|kubectl)\b.* edit |^(?:zfs|zpool|qm|pct) destroy|^rm -\w*r"
    r"|^passwd |^(?:qm|pct|incus|virsh)\b.* (?:console|terminal) |[ -]prune\b"
)
_UNFINISHED = re.compile(r"then: |then find out| first\b|^correct ")
"""Matches a comment that leaves a part of the repair to the owner."""
_STARTS = re.compile(
    r"(?:mount|umount|modprobe|sleep) |(?!printf|echo).* (?:(?:re)?start|stop|resume|reset-failed) "
)
_AT_END = (
    re.compile(rf"(.*); (?:{FIX}|{INSPECT}): (.+)", re.DOTALL),
    re.compile(r"(.*?); (on (?:a server|[\w.-]+): .+)", re.DOTALL),  # as stored up to 0.5.0
)


class _FixCommandEffect(IntEnum):
    """What pasting a command does. A command line has the highest effect of its steps."""

    READS = 0
    CHANGES = 1
    UNUSABLE = 2


def split_comment(fix: str) -> tuple[str, str]:
    """Return the commands of a fix, and the shell comment that follows them."""
    end = match.end() if (match := _COMMANDS.match(fix)) else len(fix)
    return fix[:end], fix[end:].removeprefix(COMMENT)


def append_lines_command(file: str, *lines: str) -> str:
    """Return a command that appends lines to a file, even if its last line is not terminated."""
    return f"printf '\\n%s' {shlex.join(lines)} '' >>{shlex.quote(file)}"


def add_drop_in_command(unit: str, name: str, *lines: str) -> str:
    """Return a command that adds settings to a systemd unit, in the drop-in ``NAME.conf``."""
    directory = f"/etc/systemd/system/{unit}.d"
    append = append_lines_command(f"{directory}/{name}.conf", *lines)
    return f"mkdir -p {shlex.quote(directory)} && {append} && {DAEMON_RELOAD_COMMAND}"


def add_address_stanza_command(file: str, interface: str, address: str) -> str:
    """Return a command that gives ifupdown a further address. A duplicate would fail at boot."""
    header = f"iface {interface} {'inet6' if ':' in address else 'inet'} static"
    append = append_lines_command(file, header, f"    address {address}")
    return f"grep -q {shlex.quote(f'^ *address {address}$')} {shlex.quote(file)} || {append}"


def chain(*fixes: str) -> str:
    """Join fixes so that each runs only if the previous one has succeeded."""
    parts = [split_comment(fix) for fix in dict.fromkeys(fixes) if fix]
    commands = " && ".join(command for command, _ in parts)
    comments = "; ".join(comment for _, comment in parts if comment)
    return f"{commands}{COMMENT}{comments}" if comments else commands


def _effects(commands: str) -> Iterator[_FixCommandEffect]:
    for text in _STEP.findall(commands):
        step = _PREFIX.sub("", text.strip())
        unquoted = re.sub(QUOTED, "''", step)
        program = step.partition(" ")[0]
        if _PROSE.search(unquoted) or _PLACEHOLDER.search(unquoted):
            yield _FixCommandEffect.UNUSABLE
        elif script := re.fullmatch(rf"(?:sh|bash|runuser .*?) -c ((?:{QUOTED})+)", step):
            yield from _effects(shlex.split(script[1])[0])
        elif inner := re.match(r"(?:runuser|qm guest exec|pct exec|incus exec) .*?-- (.+)", step):
            yield from _effects(inner[1])
        elif program in _NEUTRAL:
            yield (
                _FixCommandEffect.CHANGES
                if re.search(r" >>? ?['/]", unquoted)
                else _FixCommandEffect.READS
            )
        elif program not in _CHANGING or _NEEDS_JUDGEMENT.search(step):
            yield _FixCommandEffect.UNUSABLE
        else:
            verb = _VERB.search(unquoted)
            only_reads = _ONLY_READS.match(unquoted) or (verb and verb["reads"])
            yield _FixCommandEffect.READS if only_reads else _FixCommandEffect.CHANGES


def is_repair(fix: str) -> bool:
    """Return whether a suggestion can be pasted into a shell, and changes something."""
    commands, comment = split_comment(fix)
    effect = max(_effects(_PLACE.sub("", commands)), default=_FixCommandEffect.READS)
    return effect is _FixCommandEffect.CHANGES and not _UNFINISHED.search(comment)


def only_starts(fix: str) -> bool:
    """Return whether a fix starts or mounts something, but changes nothing about the next boot."""
    steps = re.split(r" && |; ", _PLACE.sub("", split_comment(fix)[0]))
    return is_repair(fix) and all(map(_STARTS.match, steps))


def until_next_boot(command: str) -> str:
    """Describe a command that restores a service, but leaves the cause of its loss in place."""
    place = match[0] if (match := _PLACE.match(command)) else ""
    return command and f"{place}this helps only until the next boot: {command.removeprefix(place)}"


def label_of(fix: str) -> str:
    """Return ``fix`` or ``inspect``."""
    return FIX if is_repair(fix) else INSPECT


def for_pasting(fix: str) -> str:
    """Move the ``on HOST:`` before a command into a comment, where a shell ignores it."""
    commands, comment = split_comment(fix)
    places = set(_PLACE.findall(commands))
    bare = _PLACE.sub("", commands)
    if len(places) != 1 or not _PLACE.match(fix) or _FixCommandEffect.UNUSABLE in _effects(bare):
        return fix
    return bare + COMMENT + "; ".join(filter(None, (*places, comment)))


def labelled(fix: str) -> str:
    """Return a suggestion with its label, for a line of its own."""
    return f"{label_of(fix)}: {for_pasting(fix)}"


def append_fix(text: str, fix: str) -> str:
    """Return a problem and its labelled suggestion, if it has one, as one text."""
    return f"{text}; {label_of(fix)}: {fix}" if fix else text


def split_fix(text: str) -> tuple[str, str]:
    """Return the problem and the suggestion that ``append_fix`` has joined."""
    match = next(filter(None, (pattern.fullmatch(text) for pattern in _AT_END)), None)
    return (match[1], match[2]) if match else (text, "")
