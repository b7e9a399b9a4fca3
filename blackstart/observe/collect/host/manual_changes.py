"""Find manual changes that a reboot loses: host name, iSCSI logins, routing, leftover programs.

Formats: hostname(5), iscsiadm(8), /run/systemd/sessions (systemd-logind(8); a ``closing`` session
is one whose login has ended but whose processes remain).
"""

import re
from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import (
    ShellScriptFile,
    UnexpectedOutputError,
    builtin_section,
    only_if_path_exists,
)
from blackstart.model.hosts.manual_changes import (
    IscsiSession,
    ManuallyStartedProcess,
    ManuallyStartedProcesses,
    Routing,
    UnsavedSetting,
)
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.hooks import not_restored_at_boot
from blackstart.observe.collect.host.subject import (
    FactParser,
    Files,
    HostFactTopic,
    Lines,
    Rows,
    derive_fact,
)
from blackstart.pace import paced_seconds

NAME = "/etc/hostname"
OPENS = "opens"
STARTUPS = ("automatic", "manual", "onboot", "unknown")
"""The values of an iSCSI session's ``node.startup``; ``unknown`` if it has no record."""
KUBELET = "/var/lib/kubelet/config.yaml"
_FLAGS = (
    *("/etc/default/kubelet", "/etc/sysconfig/kubelet", "/var/lib/kubelet/kubeadm-flags.env"),
    *("/etc/systemd/system/kubelet.service", "/etc/systemd/system/kubelet.service.d/*.conf"),
)
_SH = ShellScriptFile(__file__)
_LEFT = _SH("by_hand", SECONDS=paced_seconds(5))
PLACES = _SH("places")
_ROUTING = _SH("routing", FIND_PLACES=PLACES, SECONDS=paced_seconds(5))
_LISTENS = re.compile(r"^LISTEN\s+\d+\s+\d+\s+(\S+)\s+\S+\s*(.*)$")
_PROGRAM = re.compile(r'\("([^"]*)",pid=(\d+)')
_LOOPBACK = re.compile(r"^(127\.|\[::1\]|\[::ffff:127\.)")
_ROUTES: dict[str, Routing] = {"": "off", "written": "written", "by hand": "by hand"}
_SSH_PROGRAMS = {"sshd", "sshd-session", "ssh"}
_ALLOWS_SWAP = re.compile(r"failSwapOn:\s*false|--fail-swap-on=false", re.IGNORECASE)


def parse_hostname_file(rows: Rows) -> str:
    """Return the host name in ``/etc/hostname``, or an empty text if there is none."""
    words = (text.split() for _, text in rows if text.strip() and not text.startswith("#"))
    return next((found[0] for found in words), "")


def parse_cmdline_hostname(lines: Lines) -> str:
    """Return the host name on the kernel command line, if any. Raises ``ValueError``."""
    return "".join(
        line.removeprefix("name ") for line in _validate_early_lines(lines) if line != OPENS
    )


def opens_volumes_in_initrd(lines: Lines) -> bool:
    """Return whether encrypted volumes may be opened in the initrd. Raises ``ValueError``."""
    return OPENS in _validate_early_lines(lines)


def _validate_early_lines(lines: Lines) -> Lines:
    for line in lines:
        if line != OPENS and not re.fullmatch(r"name \S*", line):
            raise UnexpectedOutputError.quoting(line)
    return lines


def kubelet_allows_swap(files: Files) -> bool:
    """Return whether kubelet is configured to start even with swap enabled."""
    rows = (text for path in files if "kubelet" in path for _, text in files[path])
    return any(_ALLOWS_SWAP.search(text) for text in rows)


def parse_rootless_docker_users(lines: Lines) -> dict[int, bool]:
    """Map the uid of each rootless Docker user to whether systemd lingering is enabled for it.

    Raises ``ValueError``.
    """
    pairs = (line.split() for line in lines)
    return {int(number): lingers == "yes" for number, lingers in pairs}


def read_iscsi(lines: Lines) -> tuple[IscsiSession, ...]:
    """Parse iSCSI sessions from ``TARGET STARTUP DISK...`` lines. Raises ``ValueError``."""
    found = []
    for line in lines:
        target, startup, *disks = line.split()
        if startup not in STARTUPS or not all(disk.startswith("/dev/") for disk in disks):
            raise UnexpectedOutputError.quoting(line)
        found.append(IscsiSession(target=target, startup=startup, disks=tuple(disks)))
    return tuple(found)


def parse_leftover_programs(lines: Lines) -> ManuallyStartedProcesses:
    """Parse the servers that were started by hand from a login session. Raises ``ValueError``.

    The output lists their process ids, then all listening sockets, and the files that might start
    them at boot.
    """
    if not lines:
        return ManuallyStartedProcesses()
    word, *processes = lines[0].split()
    if word != "left":
        raise UnexpectedOutputError.quoting(lines[0])
    left, files = {}, []
    for line in lines[1:]:
        listens = _LISTENS.match(line)
        if line.startswith("/"):
            files.append(line)
        elif listens is None:
            raise UnexpectedOutputError.quoting(line)
        elif not _LOOPBACK.match(listens[1]):
            for name, process in _PROGRAM.findall(listens[2]):
                if process in processes and name not in _SSH_PROGRAMS:
                    server = ManuallyStartedProcess(name=name, address=listens[1], pid=int(process))
                    left[name, listens[1]] = server
    return ManuallyStartedProcesses(left=tuple(left.values()), restarters=tuple(files))


def read_routing(lines: Lines) -> Routing:
    """Parse whether the host forwards packets, and whether that is configured persistently."""
    return _ROUTES["\n".join(lines)]


def _next_hostname(reader: FactParser) -> Observed[str]:
    """Return the host name after the next boot; the kernel command line overrides the file."""
    given = reader.fact("early", parse_cmdline_hostname)
    return given if given.value or given.error else reader.fact_from_file(NAME, parse_hostname_file)


def _forwarding_state(reader: FactParser) -> Observed[Routing]:
    """Return whether IP forwarding is on, and whether a file or boot script enables it at boot."""
    found = reader.fact("routing", read_routing)
    if found.value != "by hand":
        return found
    setting = UnsavedSetting(kind="sysctl", text="net.ipv4.ip_forward=1")
    left = not_restored_at_boot(reader, Observed(source=found.source, value=(setting,)))
    return derive_fact(left, lambda items: _ROUTES["by hand" if items else "written"])


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "configured_hostname": _next_hostname(reader),
        "initrd_unlocks_volumes": reader.fact("early", opens_volumes_in_initrd),
        "kubelet_allows_swap": reader.fact_from_files(KUBELET, kubelet_allows_swap),
        "rootless_docker_lingers": reader.fact("rootless", parse_rootless_docker_users),
        "iscsi": reader.fact("iscsi", read_iscsi),
        "manual_processes": reader.fact("by_hand", parse_leftover_programs),
        "ip_forwarding": _forwarding_state(reader),
    }


BY_HAND = HostFactTopic(
    _parse_facts,
    (
        builtin_section("early", _SH("early"), source="/proc/cmdline"),
        only_if_path_exists(
            builtin_section("iscsi", _SH("iscsi"), source="node.startup of the iSCSI sessions"),
            "/sys/class/iscsi_session",
        ),
        builtin_section(
            "rootless", _SH("rootless"), source="/run/user/*/docker.sock, /var/lib/systemd/linger"
        ),
        builtin_section("by_hand", _LEFT, source="ss -ltnp, sessions of systemd-logind"),
        builtin_section("routing", _ROUTING, source="ip_forward in the running kernel and in /etc"),
    ),
    {NAME: "all", KUBELET: "swap", **dict.fromkeys(_FLAGS, "swap")},
)
