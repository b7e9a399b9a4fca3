"""Find the names and addresses that a host and its containers already use.

Names and peers are taken from at most 16 files of each service, and never from a database.
"""

from __future__ import annotations

import glob
import os
import re
import socket
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice

from blackstart.linux.networks import is_address
from blackstart.observe.hoststate.agent.client_names import NAME
from blackstart.observe.hoststate.agent.jobs import read_text
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.services import RunningServices

MAX_FILES, MAX_ENTRIES, MAX_FILES_OF_SERVICE = 100, 64, 16
_SITE_DOMAINS = ("lan", "home", "home.arpa", "internal", "localdomain", "fritz.box", "lab", "test")
_PACKAGE_SOURCES = (
    *("/etc/apt/sources.list", "/etc/apt/sources.list.d/*.sources", "/etc/apt/mirrors/*"),
    *("/etc/apt/sources.list.d/*.list", "/etc/yum.repos.d/*.repo", "/etc/zypp/repos.d/*.repo"),
    *("/etc/apk/repositories", "/etc/pacman.d/mirrorlist"),
)
_TIME_SOURCES = (
    "/etc/chrony*.conf",
    "/etc/chrony/*.conf",
    "/etc/ntp.conf",
    "/etc/systemd/timesyncd.conf",
)
_JOBS_AND_MOUNTS = (
    *("/etc/fstab", "/etc/auto.*", "/etc/crontab", "/etc/cron.d/*", "/var/spool/cron/crontabs/*"),
    *("/etc/systemd/system/*.service", "/etc/systemd/system/*.mount", "/usr/local/*bin/*"),
)
_URL = re.compile(
    r"\b(?:(https?)|wss?|tcp|s?ftp|ssh|rsync|smb|nfs|rtsp|ldaps?|mqtts?|amqp|redis|mysql|mongodb"
    r"|postgres(?:ql)?)://(?:[^\s/]*@)?([\w.-]+)(?::(\d+))?(?![^\s/\"',;])(?!\S*@)"
)
"""Other schemes, such as those of notification services, may have a token in place of the host."""
_SHARE = re.compile(r"(?m)(?:^|[\s=@])(?://([\w.-]+)/|([\w.-]+):/(?!/))")
_SETTINGS_FILE = re.compile(r"(conf(ig)?|cfg|ini|env|json|ya?ml|toml|py|sh|php)$")
_HOST_KEY = re.compile(r"(?:host|hostname|server|address|broker)[\"']?[ \t=:]+[\"']?([\w.-]+)")
_HOST_SETTING = re.compile(r"(?m)^\w*_(?:HOST|HOSTNAME|SERVER|BROKER)=([\w.-]+)(?::\d+)?$")


def _expand(services: RunningServices, patterns: Iterable[str]) -> list[str]:
    paths = (path for pattern in patterns for path in sorted(glob.glob(pattern)))
    return [path for path in paths if not _is_excluded(services, path)]


def _is_excluded(services: RunningServices, path: str) -> bool:
    return any(is_below(path, excluded) for excluded in services.request["exclude_paths"])


def _read_files(paths: Sequence[str]) -> str:
    """Return the start of some text files, without comments. A link may lead to an idle mount."""
    texts = (read_text(path, 1 << 13) for path in paths[:MAX_FILES] if not os.path.islink(path))
    joined = "\n".join(text.rpartition("\n")[0] or text for text in texts if "\0" not in text)
    return re.sub(r"(?m)^\s*([#;*]|// |Documentation=).*", "", joined)


def is_site_name(name: str, search: Sequence[str]) -> bool:
    """Return whether a name has a single label, a private domain or a search domain."""
    domains = tuple(f".{domain}" for domain in (*_SITE_DOMAINS, *search))
    is_valid = NAME.fullmatch(name) is not None and name != "localhost"
    return is_valid and ("." not in name or name.endswith(domains))


def find_outside_name(services: RunningServices, search: Sequence[str]) -> tuple[str, int]:
    """Return the host's package mirror with its port, or else its time server with port 0."""
    candidates = [
        (name.lower(), int(port or (443 if scheme == "https" else 80)))
        for scheme, name, port in _URL.findall(_read_files(_expand(services, _PACKAGE_SOURCES)))
        if scheme
    ]
    servers = re.findall(
        r"(?m)^(?:pool |server |NTP=)(\S+)", _read_files(_expand(services, _TIME_SOURCES))
    )
    for name, port in (*candidates, *((server, 0) for server in servers)):
        if NAME.fullmatch(name) and not is_site_name(name, search) and "." in name:
            return name, port
    return "", 0


def hosts_named_by(processes: Iterable[HostProcess]) -> list[str]:
    """Return the hosts in the URLs and ``*_HOST`` variables of processes, and no other value."""
    words: list[str] = []
    for process in processes:
        words += [*process.arguments, *map("=".join, process.environment.items())]
    text = "\n".join(words)
    hosts = [*_HOST_SETTING.findall(text), *(match[2] for match in _URL.finditer(text))]
    return [host.lower() for host in hosts]


def hosts_in_files_of(services: RunningServices, owner: str) -> list[str]:
    """Return the full names and the addresses in a few of a service's settings and scripts."""
    if container := services.container_of(owner):
        places = [*container["volumes"].values()]
    else:
        words = (word.rpartition("=")[2] for word in services.owners[owner][0].arguments[1:])
        places = [word for word in words if word.startswith("/")]
        places += [
            f"/etc/{owner.partition('.')[0]}",
            *services.configured.get(owner, {}).get("roots", ()),
        ]
    paths = _settings_files(services, [place for place in places if place.count("/") > 1])
    text = _read_files([*islice(paths, MAX_FILES_OF_SERVICE)]).lower()
    named = [name for name in _HOST_KEY.findall(text) if NAME.fullmatch(name)]
    return [host for host in (*(match[2] for match in _URL.finditer(text)), *named) if "." in host]


def _settings_files(services: RunningServices, places: Sequence[str]) -> Iterator[str]:
    """Search the first entries below some paths, on local disks that are awake."""
    mounts = mounts_of("self")
    queue = [*places]
    for path in islice(queue, MAX_ENTRIES):  # the queue grows during the loop
        mount = mount_at(path, mounts)
        if not mount or mount.is_remote or services.disks.reason_to_spare(mount):
            continue
        is_special = path.startswith(("/proc/", "/sys/", "/dev/")) or mount.type.startswith("fuse")
        if is_special or _is_excluded(services, path) or resolve(path, mounts) != path.rstrip("/"):
            continue
        if not os.path.isfile(path):
            with suppress(OSError), os.scandir(path) as entries:
                queue += sorted(
                    entry.path for entry in islice(entries, MAX_ENTRIES) if not entry.is_symlink()
                )
        elif _SETTINGS_FILE.search(path) or (
            "." not in os.path.basename(path) and os.access(path, os.X_OK)
        ):
            yield path


def find_host_targets(
    services: RunningServices, search: Sequence[str]
) -> tuple[list[str], list[str]]:
    """Return the site's names that the host may use, the likeliest first, and the addresses."""
    text = _read_files(_expand(services, _JOBS_AND_MOUNTS)).lower()
    used = [*map("".join, _SHARE.findall(text)), *(match[2] for match in _URL.finditer(text))]
    for owner, processes in services.owners.items():
        if owner.endswith(".service"):
            used += [*hosts_named_by(processes[:1]), *hosts_in_files_of(services, owner)]
    served = [*services.request["clients"]["names"]]
    for owner, configured in services.configured.items():
        for questions in configured.get("questions", {}).values():
            served += [
                question["name"]
                for question in questions
                if question.get("path") == "A" and not {"lease_end", "dynamic_zone"} & {*question}
            ][:1]
            for question in () if services.container_of(owner) else questions:
                used += [
                    re.split("[:/]", to)[0] for to in question.get("upstreams", ()) if ":" in to
                ]
    names = [name for name in dict.fromkeys(used) if is_site_name(name, search) and name != "unix"]
    names.sort(key=lambda name: "." not in name)
    served += [
        f"{socket.gethostname().partition('.')[0].lower()}.{domain}" for domain in search[:1]
    ]
    served = [name for name in served if NAME.fullmatch(name) and name != "localhost"]
    return [*names[:2], *served, *names[2:]], [*filter(is_address, used)]


def read_neighbours() -> dict[str, str]:
    """Return the interface of each machine that has answered the host's ARP requests."""
    table = read_text(f"/proc/{os.getppid()}/net/arp")  # this child changes its namespace
    return dict(re.findall(r"(?m)^(\S+) +\S+ +0x2 .* (\S+)$", table))
