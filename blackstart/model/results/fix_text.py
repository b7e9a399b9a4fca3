"""Parse a fix that is only text: a user's string, a stored one, or advice that changes nothing.

Text counts as a repair if it can be pasted and changes something. Prose, commands that only read,
an editor, a placeholder, and commands that can split a cluster or destroy data do not. Use
``Fix.parse`` instead of this module.
"""

import re
import shlex
from collections.abc import Iterator
from enum import IntEnum

COMMENT = "  # "
EDITOR_COMMAND = "${EDITOR:-vi}"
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
    akmods chcon clevis dpkg-reconfigure grub-reboot grub2-install grub2-mkconfig grub2-reboot
    ipset kernel-install lvcreate mkinitcpio pacman upsrw zypper
""".split()  # noqa: SIM905
ROOT_PROGRAMS = (*_READERS, *_WRITERS, "echo", "printf")
"""The programs that need sudo. A program that this module does not list counts as prose."""
_NEUTRAL = {*_READERS, "cat", "cd", "df", "echo", "export", "printf", "sleep", "test", "true"}
_CHANGING = {*_WRITERS, "blackstart", "kubectl", "mount", "tee"}

_COMMANDS = re.compile(rf"(?:{QUOTED}|(?!{COMMENT}).)*", re.DOTALL)
_STEP = re.compile(rf"(?:{QUOTED}|>&|[^;&|\n])+")
_CLAUSE = re.compile(rf"(?:[:,] | run )?((?:{QUOTED}|>&|(?![:,] | run |(?<= )[#(])[^;&|`\n])+)")
_PLACE = re.compile(r"(?:^|(?<=; ))on (a server|each node|[\w.-]+): ")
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
    r"|systemctl (?:--quiet )?(?:is-|--failed)|apt-mark show|exportfs -s"
    r"|apt-get -s|sed -n|nft -c|.* --(?:assumeno|audit|dry-run|simulate|test|verify)\b"
)
_VERB = re.compile(
    r" (?:(?P<reads>cat|check|describe|dumpxml|get|info|inspect|list[\w-]*|logs|ls|ps|show|status)"
    r"|add|disable|enable|restart|set|start|unmask|up|update)(?= |$)"
)
_NEEDS_JUDGEMENT = re.compile(
    r"(?:pvecm) (?:e|expected) |pc\.bootstrap|force-new-cluster|cluster-reset"
    r"|\bpromote\b|pg_promote|(?i:of no one)"
    r"|^(?:systemctl|virsh|k3s|kubectl)\b.* edit |^(?:zfs|zpool|qm|pct) destroy|^rm -\w*r"
    r"|^passwd |^(?:qm|pct|incus|virsh)\b.* (?:console|terminal) "
    r"|^(?:docker|podman) (?:\w+ prune|volume rm)\b| --prune\b"
)
_UNFINISHED = re.compile(r"then: |then find out| first\b|^correct ")
"""Matches a comment that leaves a part of the repair to the owner."""
_STARTS = re.compile(
    r"(?:mount|umount|modprobe|sleep) |(?!printf|echo).* (?:(?:re)?start|stop|resume|reset-failed) "
)
_ROOT_COMMAND = re.compile(
    r"(?:^|(?<=[;:] )|(?<=&& |\|\| ))"
    rf"(?:(?:sudo|{re.escape(EDITOR_COMMAND)}|\S*kubectl(?= --kubeconfig)"
    rf"|{'|'.join(ROOT_PROGRAMS)})"
    r"(?=[ ;,]|$)|mount(?= ['/-]))"
    rf"(?:{QUOTED}|(?![;,.] | && | \|\| | \(| +#)[^'\"])*"
)
"""Matches a command, from the start of a clause to the punctuation that ends it."""
_WRITES_TEXT = re.compile(rf"((?:echo|printf) (?:{QUOTED}|[^'\">|])+?) (>>?) ?(['/].*)")


class _FixCommandEffect(IntEnum):
    """What pasting a command does. A command line has the highest effect of its steps."""

    READS = 0
    CHANGES = 1
    UNUSABLE = 2


def split_comment(fix: str) -> tuple[str, str]:
    """Return the commands of a fix, and the shell comment that follows them."""
    end = match.end() if (match := _COMMANDS.match(fix)) else len(fix)
    return fix[:end], fix[end:].removeprefix(COMMENT)


def split_host(commands: str) -> tuple[str, str]:
    """Return the host of a leading ``on HOST:``, unless another host follows, and the rest."""
    match = _PLACE.match(commands)
    if match is None or len(set(_PLACE.findall(commands))) > 1:
        return "", commands
    return match[1], _PLACE.sub("", commands)


def names_host(commands: str) -> bool:
    """Return whether a text begins with ``on HOST:``."""
    return _PLACE.match(commands) is not None


def _effects(commands: str) -> Iterator[_FixCommandEffect]:
    for text in _STEP.findall(commands):
        step = _PREFIX.sub("", text.strip())
        unquoted = re.sub(QUOTED, "''", step)
        program = step.partition(" ")[0]
        if _PROSE.search(unquoted) or _PLACEHOLDER.search(unquoted):
            yield _FixCommandEffect.UNUSABLE
        elif inner := _inner_command(step):
            yield from _effects(inner)
        elif program not in _NEUTRAL and (
            program not in _CHANGING or _NEEDS_JUDGEMENT.search(step)
        ):
            yield _FixCommandEffect.UNUSABLE
        else:
            yield _FixCommandEffect.CHANGES if _changes(step) else _FixCommandEffect.READS


def _inner_command(step: str) -> str:
    """Return the command line that a step passes to a shell, another user or a guest, if any."""
    if script := re.fullmatch(rf"(?:sh|bash|runuser .*?) -c ((?:{QUOTED})+)", step):
        return shlex.split(script[1])[0]
    inner = re.match(r"(?:runuser|qm guest exec|pct exec|incus exec) .*?-- (.+)", step)
    return inner[1] if inner else ""


def _changes(step: str) -> bool:
    unquoted = re.sub(QUOTED, "''", step)
    if re.search(r" >>? ?(?!/dev/null)['/~]", unquoted):
        return True
    verb = _VERB.search(unquoted)
    only_reads = _ONLY_READS.match(unquoted) or (verb and verb["reads"])
    return step.partition(" ")[0] in _CHANGING and not only_reads


def changing_commands(text: str) -> Iterator[str]:
    """Yield each command that changes a host, even in a sentence or a comment."""
    for clause in _CLAUSE.findall(re.sub(r"(?<=\w)'(?=s\b)", "", text)):
        step = _PREFIX.sub("", clause.strip(" #(").removeprefix("run "))
        if inner := _inner_command(step):
            yield from changing_commands(inner)
        elif _changes(step) and not re.match(r"blackstart |mount [^-/']", step):
            yield step


def is_command_line(commands: str) -> bool:
    """Return whether a text consists of known commands that can be pasted as they are."""
    return _FixCommandEffect.UNUSABLE not in _effects(commands)


def is_complete_change(commands: str, comment: str) -> bool:
    """Return whether commands can be pasted, change something, and leave nothing to the owner."""
    effect = max(_effects(_PLACE.sub("", commands)), default=_FixCommandEffect.READS)
    return effect is _FixCommandEffect.CHANGES and not _UNFINISHED.search(comment)


def is_start(commands: str) -> bool:
    """Return whether commands only start, stop or mount something."""
    return all(map(_STARTS.match, re.split(r" && |; ", _PLACE.sub("", commands))))


def sudo_command(command: str) -> str:
    """Return one shell command through sudo, including its redirections and substitutions."""
    is_expanded = "$(" in re.sub(r"""'[^']*'|("(?:\\.|[^"\\])*")""", r"\1", command)
    operators = re.findall(r">>|[<>|;&]", re.sub(QUOTED, "", command))
    if len(operators) == 1 and not is_expanded and (written := _WRITES_TEXT.fullmatch(command)):
        tee = "tee -a" if written[2] == ">>" else "tee"
        return f"{written[1]} | sudo {tee} {written[3]}"
    return f"sudo sh -c {shlex.quote(command)}" if operators else f"sudo {command}"


def add_sudo(text: str) -> str:
    """Return a text in which each known administration program runs through sudo."""

    def elevated(match: re.Match[str]) -> str:
        command = match[0]
        if command.startswith("sudo ") or " | sudo tee " in command:
            return command
        if "--user" in command.split() and not re.search(r"^runuser| (-M|--machine)", command):
            return command
        return sudo_command(command)

    return _ROOT_COMMAND.sub(elevated, text)
