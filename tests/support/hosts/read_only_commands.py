"""Find the commands in a shell script that could change a host."""

import re

from blackstart.drivers.sections import build_script
from tests.support.common.shell_parser import Command, commands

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
    "rpm": r"-q --qf .*",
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
    # The same two tests in the mounts of the MAAS snap. Neither writes a file.
    "nsenter": r"--target \S+ --mount --root env .* sh -c PATH=\S+; exec \"\$@\" sh \$@",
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
ALLOWED["ss"] += r"|-Htnp|-tlnp sport = :2049|-tin state established \( [^()]* \)"
ALLOWED["ss"] += r"|-tuan \( [^()]* \)"
ALLOWED["busctl"] = r"call org.freedesktop.login1 \S+ \S+ +ListInhibitors"
ALLOWED["ip"] += r"|-o address|-j address show"
ALLOWED["find"] += r"|\$@ -xdev -maxdepth 5 \( \$\{inodes# -o\} \) -exec stat -c %i %n \{\} ;"
ALLOWED["sed"] += r"|s/\^/\w+ /( /\S+)?|" + re.escape(r"s/\\/\\0/g")
# The address map.
ALLOWED["ip"] += r"|neigh show|-6 route show default"
ALLOWED["bash"] = r"-c echo >/dev/udp/\S+/9; sleep 1 bash \$address"  # the discard port
ALLOWED["ping"] = r"-c 1 -w 1 \$address"
ALLOWED["sed"] += r"|-n /nameserver/s/\^/resolver \$index /p \$file"
# The same tests in containers; test_container_sandbox.py shows that they cannot write.
ALLOWED["python3"] += r"|-IS -c \$container_sandbox list \$pids"
ALLOWED["python3"] += (
    r"|-IS -c \$syscall_supervisor "
    r"(none true|\$network python3 -IS -c \$container_sandbox run \$pid \$network \$@)"
)
ALLOWED["unshare"] = r"--net true"
ALLOWED["$program"] += r"|\$@ -C data_directory"
OFFLINE: dict[str, str] = {
    # Only in an empty network namespace, which ends with the command.
    "nft": rf"-f \S+|\$@|{ALLOWED['nft']}",
    "ip": r"tuntap add dev \S+ mode tap|link add name \S+ type veth"
    r"|link show \S+|link set dev \S+ name \S+",
    "ipset": rf"\$@|{ALLOWED['ipset']}",
    **dict.fromkeys(("iptables", "ip6tables"), r"\$@"),
    **dict.fromkeys(("iptables-restore", "ip6tables-restore"), r"-n \S+|\$@"),
    # With a mount namespace, to hide the resolvers. test_firewall_boot.py shows that none leaks.
    "mount": r"-n (--rbind \S+ \S+|-t tmpfs -o mode=755 scratch /tmp)",
    "umount": r"-n -l /tmp",
}


def objections(text: str) -> list[str]:
    """What a shell text does that nobody allowed."""
    found = commands(build_script((), "T") + text)  # with the functions that every section may call
    said = [f"{' '.join(command.words)}" for command in found if not _allowed(command)]
    said += [
        f"writes {file}"
        for command in found
        for file in command.written
        if file not in ("/dev/null", "&2")
        and (command.words[0], file) != ("offline", "/tmp/nsswitch.conf")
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
