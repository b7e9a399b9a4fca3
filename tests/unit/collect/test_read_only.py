"""Collection only looks: every command that it runs on a host is on the list below.

A program that is not on it, or is used in a way that is not, fails. Whoever adds one makes sure
that it changes nothing, and says here how it is used: what only looks read-only (a ``docker`` or
``virsh`` whose socket starts the daemon and its guests, ``sort -o``, ``sed -i``) is told apart.
"""

from __future__ import annotations

import ast
import importlib
import pkgutil
import re
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType, SimpleNamespace

import pytest

from blackstart import collect
from blackstart.collect import configuration_copy, dhcp, dhcp_clients, dhcp_servers, jump_hosts
from blackstart.collect.circumstances import HostCircumstances
from blackstart.collect.host import automounts, boot, files, paths
from blackstart.collect.host.subject import Subject
from blackstart.collect.writes import client, server
from blackstart.drivers.base import CommandResult
from blackstart.drivers.incus import host as incus_host
from blackstart.drivers.libvirt import domains, needs
from blackstart.drivers.libvirt.needs import Named
from blackstart.drivers.sections import Section, ShellFile, build_script
from blackstart.drivers.time import SystemClock
from blackstart.errors import Rejected
from blackstart.model.libvirt_guests import LXC, Connection
from blackstart.model.open_writes import ServerQuery
from blackstart.services import collect as services
from tests.support.common.shell_parser import Command, commands
from tests.support.drills.fault_families import shared_site

HERE = Path(collect.__file__).parent
OUTSIDE_COLLECT = (
    *("drivers.libvirt.domains", "drivers.libvirt.needs"),
    *("drivers.incus.host", "drivers.incus.guests"),
    *("hoststate.storage.health", "services.collect"),
)
"""Modules outside ``collect`` that read hosts for checks and drills."""
SHELL_FILES = sorted([*HERE.rglob("*.sh"), *HERE.parent.glob("drivers/*/*.sh")])
SHELL_FILES += [HERE.parent / "hoststate/storage/health.sh", HERE.parent / "services/collect.sh"]
ANY = r".*"
VIRSH_LOOKS = (
    r"(list|dom(info|blklist|iflist)|dumpxml|(net|pool)-(list|info|dumpxml)"
    r"|domcapabilities|secret-list|nwfilter-dumpxml)\b[^;]*"
)
NO_CACHE = "-o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache="
ALLOWED: dict[str, str] = {
    # The shell's own, which change nothing but the shell that ends with the section.
    **dict.fromkeys((":", "[", "test", "true", "break", "continue", "exit", "return"), ANY),
    **dict.fromkeys(("cd", "echo", "export", "printf", "pwd", "read", "set"), ANY),
    **dict.fromkeys(("shift", "unset", "wait"), ANY),
    # Reading files.
    **dict.fromkeys(("cat", "cut", "grep", "head", "ls", "readlink", "sha256sum"), ANY),
    **dict.fromkeys(("md5sum", "od", "stat", "tail", "tr", "wc"), ANY),
    "find": r"(?!.*-(delete|exec(dir)?|ok(dir)?|fprint\S*|fls)\b)" + ANY,
    # Of its flags, `w` writes and `e` runs.
    "sed": r"-E (-e )?s/(\\.|[^/])*/(\\.|[^/])*/g?( -e s/(\\.|[^/])*/(\\.|[^/])*/g?)* \S+",
    "sort": r"-[nu]+",
    "base64": r"",
    "gzip": r"-c \S+",  # to standard output; the file stays as it is
    "cmp": r"-s \S+ \S+",
    "tar": r"-(tvf|tf|xOf) \S+( -T -| [.$]\S+)?",  # `-O`: to standard output, nothing is unpacked
    # Asking the system.
    "command": r"-v \S+",
    **dict.fromkeys(("findmnt", "getent", "id", "lsblk", "uname"), ANY),
    "date": r"\+.*",
    "ip": r"(-\S+ )*(addr|link|route)( show( proto boot| scope global permanent)?)?",
    "iptables": r"-w 2 -t (nat -S|filter -S INPUT)",
    "firewall-cmd": r"(--permanent )?--list-all-zones",
    "bridge": r"(-\S+ )*(vlan|link) show",
    "journalctl": r"(?!.*--(rotate|vacuum|flush|sync|setup|update|relinquish))" + ANY,
    "systemctl": r"(cat|get-default|is-\S+|list-\S+|show|status)( .*)?",
    "dpkg-query": r"-[WS] .*",
    "dpkg-deb": r"--(ctrl|fsys)-tarfile \S+",  # to standard output
    "apt-cache": rf"{NO_CACHE} (-o \S+ )*(policy|show) .*",
    "timedatectl": r"show( .*)?",
    "corosync-quorumtool": r"-s",
    "snap": r"changes --abs-time",
    # Storage.
    "dmsetup": r"status --target raid",
    "zpool": r"(get|list|status)( .*)?",
    "zfs": r"(get|list)( .*)?",
    "btrfs": r"(scrub status|device stats) \S+",
    **dict.fromkeys(("grub-probe", "grub2-probe"), r"--target=fs \S+|--version"),
    "upsc": ANY,
    "upscmd": r"-l \S+",  # it lists the commands, and sends none
    "apcaccess": r"-p STATUS|status",
    "ethtool": r"[^-\s]\S*",  # a card's name alone shows its settings
    # Behind `systemctl is-active` only.
    "docker": r"(compose .*\bconfig|(network|volume) ls|(volume )?inspect|info|ps|version)\b.*",
    **dict.fromkeys(("docker-compose", "$place/docker-compose"), r".*\bconfig\b.*"),
    "dockerd": r"\S+ --validate",  # it ends before it would start anything
    # Neither has a daemon, and neither makes anything.
    "podman": r"(ps|inspect)\b.*",
    "runuser": r"-u \S+ -- env \S+ \S+ podman (ps|inspect)\b.*",
    "ss": r"-H -l -t -n -p",
    "python3": r"-m json\.tool \S+ /dev/null",
    "ps": r"-o etimes= -p \S+",
    "incus": r"--force-local (query /1\.0\S*|config show --expanded \S+ --project \S+"
    r"|exec \S+ --project \S+ -- systemctl is-system-running)",
    "virsh": rf"(--connect \S+ )?({VIRSH_LOOKS}|\$questions)",
}
SEALED: dict[str, str] = {
    # Only in a private mount namespace, in which the host is read-only and /tmp is in memory.
    "mount": r"-n (--rbind \S+ \S+|-o remount,bind,ro \S+|-t tmpfs -o mode=755 scratch \S+)",
    "cp": r"-r[sL] \S+ /tmp/\S+",
    "dnf": r"--assumeno --cacheonly (--setopt=\S+ )+upgrade",
    "rpm": r"-q[af]? --qf .*",
    "pve8to9": r"",
}
WAKES_A_DAEMON = ("docker", "virsh", "incus")
# `find ... -exec` is allowed for looking alone.
ALLOWED["find"] += r"|.* -exec stat -c .* \{\} \+"
# What `collect.due_upgrade` asks. Without a cache; `--print-uris` ends before the first download.
ALLOWED["apt-config"] = r"dump"
ALLOWED["apt-get"] = (
    r"(-c /dev/stdin )?-o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= "
    r"(indextargets .*|(-o \S+ )*--print-uris dist-upgrade)"
)
ALLOWED["sed"] += "|" + re.escape("-E s,://[^ /]*@,://,g")
ALLOWED["apt-get"] += rf"|{NO_CACHE} .*archives=/dev/null/ .* (indextargets .*|-s dist-upgrade)"
# Boot files are decompressed to standard output; perl only lets the kernel parse mount options.
ALLOWED |= dict.fromkeys(("zstd", "bzip2", "lz4", "lzop"), r"-dc")
ALLOWED |= {"xz": r"-dc --single-stream", "perl": r"-e \$probe -- .*"}
ALLOWED["gzip"] += r"|-dc"
ALLOWED["sort"] += r"|-ruV"
ALLOWED["cmp"] = ANY
ALLOWED["find"] += r"|.* -exec grep -[A-Za-z]+ -e \S+ \{\} \+"
ALLOWED["podman"] += r"|info --format \S+"
ALLOWED["runuser"] += r"|-u \S+ -- env \S+ \S+ podman info --format \S+"
ALLOWED["ip"] += r"|-[46] -details rule show"
# Checkers test a configuration and start nothing. `$program` is the daemon of a unit, with the
# unit's arguments; Redis and Mosquitto stop at the invalid option that follows their file.
ALLOWED |= {
    "$program": r"(\$@ )?-t|\$@ (-[cp]|--test|-C \$wanted|-T -C \S+|--port 99999999)"
    r"|\$@ --datadir=/tmp --help --verbose|-c \$@|-c \$value --check-only|strip \$1"
    r"|adapt --config \$value",
    **dict.fromkeys(("$program-checkconf", "named-checkconf"), ANY),
    **dict.fromkeys(("dnsmasq", "iptables-restore", "ip6tables-restore"), r"--test \S+"),
    "${program%/*}/psql": r"-XAtw -h \S+ -p \S+ -d postgres -c select [^;]*",
    "dhcpd": r"-t \$version \S+ \$value",
    # It logs in to MAAS's database, and runs no statement.
    "/usr/bin/python3": r"-c \nimport sys, psycopg2, yaml\n(?!.*(cursor|execute|write)).*",
    "testparm": r"-s -l \S+",
    "doveconf": r"-n \S+ \S+",
    "wg": r"setconf blackstart-none /dev/stdin",  # there is no such interface
    "nft": r"-c -f \S+|-j (-t )?list ruleset",
    "systemd-analyze": r"verify --man=no .*",
    "/usr/bin/ldd": ANY,
    "$loader": r"(--verify )?\$1",  # as ldd runs it; test_libraries.py shows that nothing starts
    "$runs": r"-n \$script",  # a shell that only parses
    "$1": r"-B -c \$python_probe .*",  # Python, with python_probe.py
    "awk": r'(?!.*(\bsystem\(|\| *getline|\bprintf? [^\n;}]*[^&|=] (>>?|\|) ["a-z]))' + ANY,
    # The body of `may` and `as_service`, whose arguments are checked where they are called.
    "setpriv": r"--reuid=\S+ --regid=\S+ --groups=\S+ test \$@",
    "env": r"-i PATH=\$search HOME=\$home LC_ALL=C \$@",
    "$@": r"",
    "ip6tables": r"-w 2 -t filter -S",
}
ALLOWED["iptables"] += r"|-w 2 -t filter -S"
ALLOWED["ip"] += r"|route show default|-o addr show scope global"
ALLOWED["ip"] += r"|(route get|neigh show) \S+"
ALLOWED["bridge"] += r"|fdb show"
ALLOWED["sed"] += r"|-n s/[^/]*/[^/]*/p"
ALLOWED["sed"] += r"|-n 1d; / 0A /!q; s/\^/tcp6?:/p tcp6?"
ALLOWED["docker"] += r"|compose version"
ALLOWED["ss"] += r"|-H -l -n -t -u -p|-H -t -n -p"
SEALED["cp"] += r"|-ax --attributes-only /var/log /tmp/log"
ALLOWED["ip"] += r"|\$family (-details rule show|route show table \S+ proto boot)"
ALLOWED["dirname"] = ANY
ALLOWED["wg"] += "|show all preshared-keys"  # only their digests leave the host
ALLOWED["wg"] += (
    r"|show (interfaces|all allowed-ips|all public-key|all listen-port)"  # no private keys
)
ALLOWED["ipset"] = r"list -n|save \S+"
ALLOWED["nft"] += r"|-s -t list ruleset"
ALLOWED["$program"] += r"|"  # a variant of iptables-save, without arguments
# Open files on shares, services, storage health and DHCP clients.
ALLOWED |= {"sleep": r"\d+", "dmesg": r"", "smbstatus": r"(--json)?"}
ALLOWED["ss"] += r"|-Htnp|-tin state established \( [^()]* \)"
ALLOWED["ip"] += r"|-o address|-j address show"
ALLOWED["find"] += r"|\$@ -xdev -maxdepth 5 \( \$\{inodes# -o\} \) -exec stat -c %i %n \{\} ;"
ALLOWED["sed"] += r"|s/\^/\w+ /( /\S+)?|" + re.escape(r"s/\\/\\0/g")
# The address map.
ALLOWED["ip"] += r"|neigh show|-6 route show default"
ALLOWED["bash"] = r"-c echo >/dev/udp/\S+/9; sleep 1 bash \$address"  # the discard port
ALLOWED["ping"] = r"-c 1 -w 1 \$address"
ALLOWED["sed"] += r"|-n /nameserver/s/\^/resolver \$index /p \$file"
OFFLINE: dict[str, str] = {
    # Only in an empty network namespace, which ends with the command.
    "nft": rf"-f \S+|{ALLOWED['nft']}",
    "ip": r"tuntap add dev \S+ mode tap|link add name \S+ type veth",
    **dict.fromkeys(("iptables-restore", "ip6tables-restore"), r"-n \S+"),
}
MAKERS = {"program_section", "shell_section", "builtin_section", "Section"}
RAW = {("circumstances", "newest_file"), ("circumstances", "ups_status")}
RAW |= {("jump_hosts", "login_source"), ("jump_hosts", "addresses_hosted_on")}
RAW |= {("automounts", "collect_after_automount"), ("dhcp_clients", "_read_each")}
RAW.add(("dhcp_clients", "read_maas_backends"))
"""Commands that are no sections: by module and function."""


def objections(text: str) -> list[str]:
    """What a shell text does that nobody allowed."""
    found = commands(build_script((), "T") + text)  # with the functions that every section may call
    said = [f"{' '.join(command.words)}" for command in found if not _allowed(command)]
    said += [
        f"writes {file}"
        for command in found
        for file in command.written
        if file not in ("/dev/null", "&2")
    ]
    if any(command.program in WAKES_A_DAEMON for command in found) and not _asks_first(found):
        said.append("does not ask `systemctl is-active` first, and stop where it is not")
    return said


def _allowed(command: Command) -> bool:
    more = {"sealed": SEALED, "offline": OFFLINE}.get(command.words[0], {})
    name, *arguments = command.words[bool(more) :]
    words = " ".join(arguments)
    pattern = (ALLOWED | more).get(name)
    return pattern is not None and re.fullmatch(pattern, words, re.DOTALL) is not None


def _asks_first(found: list[Command]) -> bool:
    """Whether a section that may wake a daemon asks for it, and can end, before anything else."""
    programs = [command.program for command in found]
    first = min(programs.index(name) for name in WAKES_A_DAEMON if name in programs)
    asked = [
        number
        for number, command in enumerate(found)
        if command.words[:2] == ("systemctl", "is-active")
    ]
    return bool(asked) and "exit" in programs[asked[0] : first]


@pytest.mark.parametrize("connection", domains.SECTIONS)
def test_what_is_asked_of_every_domain_only_looks(connection: Connection) -> None:
    """The commands from which ``libvirt.domains`` makes its ``$questions``."""
    text = "".join(section.line for section in domains.SECTIONS[connection])
    asked = re.findall(r"\bevery (?:'\"'\"')?([\w -]+)", text)
    assert len(asked) == (5 if connection == LXC else 4)
    assert all(re.match(VIRSH_LOOKS, line) for line in asked)


def modules() -> list[str]:
    prefix = f"{collect.__name__}."
    found = pkgutil.walk_packages(collect.__path__, prefix)
    return [*(item.name.removeprefix(prefix) for item in found if not item.ispkg), *OUTSIDE_COLLECT]


def load(module: str) -> ModuleType:
    package = "blackstart" if module in OUTSIDE_COLLECT else collect.__name__
    return importlib.import_module(f"{package}.{module}")


def sections_of(module: str) -> Iterator[Section]:
    """All that a module has, or makes when it is asked."""
    for value in vars(load(module)).values():
        yield from _within(value)
    if module == "dhcp":
        yield from dhcp._build_sections(dhcp.PLACES, "")
        yield dhcp.files_section(["/etc/dhcp/hosts of mine.conf"])
    elif module == "dhcp_servers":
        yield dhcp_servers.servers_section("/proc")
    elif module == "configuration_copy":
        yield configuration_copy.config_backup_section("/srv/backups of mine")
    elif module == "drivers.libvirt.needs":
        named = [Named("path", "/srv/a; rm b", "image"), Named("secret", "$(reboot)", "secret")]
        yield from needs.need_sections(named, LXC)
    elif module == "drivers.incus.host":
        yield incus_host.paths_section(["/srv/a; rm b"])
    elif module == "host.files":
        yield files.files_section(boot.SUBJECTS)
    elif module == "host.paths":
        yield from paths.file_sections(["/srv/images of mine"])
    elif module == "writes.client":
        yield from client.sections()
    elif module == "writes.server":
        yield from server.sections(ServerQuery("nas", frozenset({"nfs", "smb"}), needs_paths=True))
    elif module == "services.collect":
        yield from services.script()


def _within(value: object) -> Iterator[Section]:
    if isinstance(value, Section):
        yield value
    elif isinstance(value, Subject):
        yield from value.sections
    elif isinstance(value, dict):
        for item in value.values():
            yield from _within(item)
    elif isinstance(value, list | tuple):
        for item in value:
            yield from _within(item)


@pytest.mark.parametrize("module", modules())
def test_every_section_only_looks(module: str) -> None:
    for section in sections_of(module):
        assert objections(section.line) == [], f"{module}: section {section.name}"


@pytest.mark.parametrize("path", SHELL_FILES, ids=lambda path: path.name)
def test_every_script_of_a_shell_file_is_in_a_section(path: Path) -> None:
    """Otherwise it is unused, or it reaches hosts in a way that the test above does not see."""
    examined = "".join(section.line for module in modules() for section in sections_of(module))
    examined += dhcp_clients.READ_MAAS_BACKENDS  # the next test examines it
    for _ in ("section", "namespace"):
        examined = examined.replace("'\"'\"'", "'")  # as shlex quotes a quote
    for name, text in ShellFile(str(path)).parts.items():
        for piece in re.split(r"@[A-Z_]+@", text):
            assert piece in examined, name


def test_every_other_command_only_looks() -> None:
    ran: list[str] = []

    class Recording:
        def run(
            self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
        ) -> CommandResult:
            ran.append(command)
            return CommandResult(127, "", "")

        def forget(self, host: str) -> None:
            """There is no connection."""

    asking = HostCircumstances(Recording())
    asking.newest_file("box", "/srv/backups of mine")
    asking.ups_status("box", "apc")
    with pytest.raises(Rejected):
        jump_hosts.login_source(Recording(), "box")
    with pytest.raises(Rejected):
        jump_hosts.addresses_hosted_on(Recording(), "box", ["192.0.2.1"])
    with pytest.raises(Rejected):
        dhcp_clients.read_maas_backends(Recording(), "box")
    site = SimpleNamespace(
        inventory=shared_site(), runner=Recording(), clock=SystemClock(), simulated=True
    )
    dhcp_clients.read_lease_losses(site, ["box"])
    automounts.collect_after_automount(Recording(), "box", ["/mnt/a; rm b"])
    ran.remove("exec sh -s --")  # it then reads the mounts with sections
    assert len(ran) == len(RAW) + 1, "apcupsd is asked where upsc is missing"
    dhcp_clients.read_addresses(site)
    assert ran[-1] == dhcp_clients.READ_ADDRESSES
    for command in ran:
        assert objections(command) == []


def calls(path: Path) -> Iterator[tuple[str, ast.Call]]:
    """Every call of a file, with the function that it is in."""
    tree = ast.parse(path.read_text())
    for owner in ast.walk(tree):
        if isinstance(owner, ast.FunctionDef):
            for node in ast.walk(owner):
                if isinstance(node, ast.Call):
                    yield owner.name, node
    for node in ast.walk(tree):
        if isinstance(node, ast.Call):
            yield "", node


@pytest.mark.parametrize("module", modules())
def test_no_section_is_made_where_nobody_looks(module: str) -> None:
    """A section made within a function is asked for in ``sections_of``, or it is not seen."""
    if module == "sections":
        return
    seen = {section.name for section in sections_of(module)}
    made = {
        node.args[0].value if isinstance(node.args[0], ast.Constant) else ast.dump(node.args[0])
        for _, node in calls(Path(str(load(module).__file__)))
        if isinstance(node.func, ast.Name) and node.func.id in MAKERS
    }
    assert made <= seen


def test_no_command_is_run_where_nobody_looks() -> None:
    """By a runner, other than what a section is run by."""
    folders = (HERE, HERE.parent / "doctor")
    raw = {
        (path.stem, owner)
        for folder in folders
        for path in folder.rglob("*.py")
        for owner, node in calls(path)
        if owner and isinstance(node.func, ast.Attribute) and node.func.attr == "run"
        if "runner" in ast.unparse(node.func.value)
    }
    nested = {("circumstances", "read"), ("dhcp_clients", "read")}  # in newest_file and _read_each
    assert raw - {("sections", "run")} - nested == RAW


@pytest.mark.parametrize(
    "text",
    [
        "rm -rf /tmp/x",
        "timeout -k 1 5 systemctl restart nfs-server",
        "systemctl is-active --quiet x; systemctl start x",
        "echo 1 >/proc/sysrq-trigger",
        "echo 1 >>/etc/fstab",
        "sh -c 'cat /etc/fstab; reboot'",
        "x=$(mount -a); echo $x",
        "for file; do rm $file; done",
        "for i in 1 2; do echo `touch /x`; done",
        "case $1 in a|b) ls ;; *) tee /x ;; esac",
        "if [ -e /x ]; then umount /x; fi",
        "timeout -s KILL 5 reboot",
        "dmesg --clear",
        "ss -K state established",
        "sed -i s/a/b/ /etc/hosts",
        "sed -E s/a/reboot/e /etc/hosts",
        "sed -E 's/a/b/w /etc/x' /etc/hosts",
        "find / -delete",
        "find . -exec rm {} +",
        "sort -o /etc/hosts /etc/hosts",
        "date -s 2020-01-01",
        "ip addr add 192.0.2.1/24 dev eno1",
        "journalctl --vacuum-size=1M",
        "zpool scrub tank",
        "zpool clear tank",
        "docker ps -a",
        "docker ps -a; systemctl is-active docker.service || exit 1",
        "systemctl is-active docker.service; docker ps -a",
        "systemctl is-active docker.service || exit 1; docker restart web",
        "systemctl is-active libvirtd || exit 1; virsh start web",
        "virsh list --all",
        "show() { chmod 777 /x; }; show",
        "{ ls; } | dd of=/dev/sda",
        "$tool --now",
        "command reboot",
        "mount -n -o remount,bind,ro /",
        "pve8to9",
        "nft -f /etc/nftables.conf",
        "unshare --net sh -c reboot",
        'as_service "$program" "$@"',
        "check nginx",
        "awk 'BEGIN { system(x) }'",
        "awk '{ print $0 > \"/etc/hosts\" }'",
        "unshare --mount --propagation shared sh -c pve8to9",
        "unshare --mount --propagation private sh -c reboot",
        "apt-get -s dist-upgrade",
        "cat /x &\nkill 1",
    ],
)
def test_what_is_not_on_the_list_is_seen(text: str) -> None:
    assert objections(text)


@pytest.mark.parametrize(
    "text",
    [
        "cat /etc/fstab 2>/dev/null || :",
        "systemctl is-active --quiet docker.service || { echo no >&2; exit 1; }\ndocker ps -aq",
        "if ! systemctl is-active -q libvirtd; then exit 0; fi; virsh list --all --autostart",
        'show() { cat "$1"; }\nshow /etc/hosts # rm -rf /',
        "case $x in rm) echo 'rm -rf /' ;; esac",
        '[ -e "${file#*[,"${x%%,*}"]}" ] && echo "$((1 + 2))"',
    ],
)
def test_what_only_looks_passes(text: str) -> None:
    assert objections(text) == []


def test_the_list_of_modules_is_the_folder() -> None:
    assert {"host.state", "host.storage", "upkeep", "compose", "dhcp", "rescue", "login"} <= set(
        modules()
    )
    names = [section.name for module in modules() for section in sections_of(module)]
    assert len(names) > 25
    assert len(SHELL_FILES) > 20
