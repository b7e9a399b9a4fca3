"""Choose the files in /etc that were edited before a boot, and may explain one of its losses."""

import re
from collections.abc import Iterator

from blackstart.observe.hoststate.changes import StateRegression, join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.observe.hoststate.behaviour.blame import blame, question_of
lazy from blackstart.observe.hoststate.losses.grouping import owner_of

_UNIT_DIRECTORIES = (
    r"(default|sysconfig|conf\.d|init\.d|pam\.d|(containers/)?systemd(/system|/user)?)"
)
"""The directories in /etc whose files are named after the unit that uses them."""
_INTERFACE_FILES = "network/|netplan/|systemd/network/|NetworkManager/|dhcpcd|dhcp/dhclient"
_RESOLVER_FILES = f"{_INTERFACE_FILES}|resolv|systemd/resolved|nsswitch"
_BOOT_SETTINGS = {
    "addresses": _INTERFACE_FILES,
    "routes": _INTERFACE_FILES,
    "clients/mtu": _INTERFACE_FILES,
    "clients/names": _RESOLVER_FILES,
    "clients/path": _INTERFACE_FILES,
    "firewall": "iptables/|ufw/|default/ufw|firewalld/",
    "sysctls": "sysctl|ufw/sysctl",
}
"""The files in /etc that can explain a loss, by its part or ``PART/KIND``."""


def edit_hint(
    text: str, problem: StateRegression, before: HostState, after: HostState | None
) -> str:
    """Return the suspected files to append to a loss's text; only those that it names, if any."""
    files = _suspected_files(problem, before, after)
    return _describe([path for path in files if path in text] or files)


def without_edit_hint(
    text: str, problem: StateRegression, before: HostState, after: HostState
) -> str:
    """Return a loss's text with only those suspected files that the rest of the text names."""
    files = _suspected_files(problem, before, after)
    if not files:
        return text
    start, hint, end = text.partition(_describe(files))
    named = [path for path in files if path in start + end]
    return start + _describe(named) + end if hint else text


def _describe(files: list[str]) -> str:
    return f" (edited since the previous boot: {join_first_names(files, 3)})" if files else ""


def _suspected_files(
    problem: StateRegression, before: HostState, after: HostState | None
) -> list[str]:
    """Return the edited files that configure a lost item, or the service at fault behind it."""
    chain = blame(problem, before, after).chain if after is not None else ()
    owner = chain[-1] if chain else owner_of(problem)
    # The files of cron are those of all jobs, and nothing shows which job a program belongs to.
    is_of_job = owner.startswith("cron") and problem.part != "units"
    files = [] if problem.part == "killed" or is_of_job else edited_files(owner, before)
    if (problem.part, problem.kind) == ("behaviour", "groups"):
        files = [path for path in before.edited.value or () if path == "/etc/group"] or files
    rebooted = after is not None and HostStateChangesBuilder(before, after).rebooted
    if after is not None and not rebooted and _has_kept_running(owner, before, after):
        return []
    files = [path for path in files if not _was_loaded(path, owner, before, rebooted=rebooted)]
    if after is not None and rebooted:
        files += (
            path for path in _edited_boot_settings(problem, before, after) if path not in files
        )
    return files


def _has_kept_running(owner: str, before: HostState, after: HostState) -> bool:
    """Return whether a service was not restarted, and so has not loaded its files again."""
    was, now = (
        state.behaviour.value.services.get(owner) if state.behaviour.value else None
        for state in (before, after)
    )
    return was is not None and now is not None and now.is_same_run(was)


def edited_files(owner: str, state: HostState) -> list[str]:
    """Return a unit's files in /etc that have changed during a state's boot."""
    stem = re.escape(file_stem(owner)) if "." in owner and " " not in owner else "(?!)"
    stem = "fstab" if owner.endswith(".mount") else stem
    directories = (state.directories.value or {}).values()
    named = {directory.path for directory in directories if directory.owner == owner}
    pattern = re.compile(rf"/etc/({_UNIT_DIRECTORIES}/)?{stem}\b")
    return [path for path in state.edited.value or () if pattern.match(path) or path in named]


def _edited_boot_settings(
    problem: StateRegression, before: HostState, after: HostState
) -> list[str]:
    """Return the edited files from which a boot sets up what is lost, outside any one service."""
    patterns = [*_boot_settings_of(problem, before, after)]
    return [
        path
        for path in before.edited.value or ()
        if any(re.match(f"/etc/({pattern})", path) for pattern in patterns)
    ]


def _boot_settings_of(
    problem: StateRegression, before: HostState, after: HostState
) -> Iterator[str]:
    """Yield the patterns of the files in /etc that set up a lost item."""
    part, subject = problem.part, problem.subject
    question = question_of(problem, before)
    if question is not None and (question.protocol, question.name) == ("dns", "."):
        yield _RESOLVER_FILES
    if pattern := _BOOT_SETTINGS.get(part) or _BOOT_SETTINGS.get(f"{part}/{problem.kind}"):
        yield pattern
    is_of_docker = part == "firewall" and "docker" in subject.lower()
    if part == "firewall" and (is_of_docker or not subject.startswith(("iptables", "ip6tables"))):
        yield "nftables"
    if part == "wireguard":
        yield re.escape(f"wireguard/{subject.partition('/')[0]}.")
    is_unknown_to_docker = part == "containers" and subject not in (after.containers.value or ())
    is_network_of_container = part == "clients" and problem.owner.startswith("container ")
    if is_of_docker or is_unknown_to_docker or is_network_of_container:
        yield "docker/daemon"


def _was_loaded(path: str, owner: str, before: HostState, *, rebooted: bool) -> bool:
    """Return whether a unit started after a file's edit, and so has worked with it.

    A start by hand does not test what a unit file or fstab says about the boot.
    """
    edited_at = (before.edit_times.value or {}).get(path)
    if edited_at is None or (rebooted and path.startswith(("/etc/systemd/", "/etc/fstab"))):
        return False
    behaviour = before.behaviour.value
    if behaviour is not None and owner in behaviour.services:
        return edited_at < behaviour.unix_time(behaviour.services[owner].start)
    unit = before.units.value.units.get(owner) if before.units.value else None
    return unit is not None and unit.age_s is not None and edited_at < before.taken_at - unit.age_s


def file_stem(unit: str) -> str:
    """Return the name under which a unit keeps its files, such as ``redis`` for redis-server."""
    name = re.split(r"[@.]", unit)[0].removesuffix("-server")
    return {"smbd": "samba", "nmbd": "samba", "named": "bind", "mariadb": "mysql"}.get(name, name)
