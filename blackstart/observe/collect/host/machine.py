"""Read the kind of machine, how its previous boot ended, and its OOM kills since boot."""

import shlex
from collections.abc import Mapping
from typing import Any, get_args

from blackstart.drivers.sections import (
    HIDDEN,
    ShellScriptFile,
    UnexpectedOutputError,
    builtin_section,
    only_if_path_exists,
    parse_yes_no,
    program_section,
    shell_section,
)
from blackstart.linux.virtualisation import SET_CONTAINER_TYPE, SYSTEMD_MARKER
from blackstart.model.hosts.boot import ClusterFile, LastEnd
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.state import OOM, OOM_COUNT, read_count, read_oom
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_JOURNAL = ("journalctl", "-b", "-q", "--no-pager")
# Message ids of systemd (sd-messages.h): a unit failed; a unit's process was OOM-killed.
_FAILED, _KILLED = (
    "MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c",
    "MESSAGE_ID=fe6faa94e7774663a0da52717891d8ef",
)
_FAILURES = (*_JOURNAL, "-o", "short-iso", "-n", "200", _FAILED, _KILLED)
_CLUSTER_FILE: dict[str, ClusterFile] = {state: state for state in get_args(ClusterFile)}
_ENDS: dict[str, LastEnd] = {end: end for end in get_args(LastEnd)}
_SH = ShellScriptFile(__file__)
_JOURNAL_SEEN = HIDDEN + _SH("journal_seen")
_LAST_END = _JOURNAL_SEEN + _SH("last_end")
_CONTROLLER = "if [ -e /dev/ipmi0 ]; then echo yes; else echo no; fi"


def parse_container_type(lines: Lines) -> str:
    """Parse the type of container that the host runs in; empty if it is not a container."""
    word, _, kind = (lines[0] if lines else "").partition(" ")
    if word != "container":
        raise UnexpectedOutputError(repr(lines[:1]))
    return kind.strip()


def parse_is_virtual(lines: Lines) -> bool:
    """Parse whether the host is a virtual machine."""
    return parse_container_type(lines) == "" and "virtual" in lines


def parse_clock_in_sync(lines: Lines) -> bool:
    """Parse whether the clock is synchronised (timedatectl(1))."""
    return parse_yes_no(lines, "NTPSynchronized=yes", "NTPSynchronized=no")


def read_failures(lines: Lines) -> Lines:
    """Select systemd's log lines about an OOM kill or a failed scope."""
    return tuple(
        line
        for line in lines
        if "OOM killer" in line or "oom-kill" in line or ".scope: Failed" in line
    )


def parse_previous_shutdown(lines: Lines) -> LastEnd:
    """Parse how the previous boot ended, such as cleanly or abruptly."""
    (word,) = lines
    return _ENDS[word]


def parse_corosync_comparison(lines: Lines) -> ClusterFile:
    """Parse whether the local corosync.conf matches the cluster's copy."""
    (word,) = lines
    return _CLUSTER_FILE[word]


def _oom_kills_and_failures(reader: FactParser, container: Observed[str]) -> Observed[Lines]:
    """Return the log lines about OOM kills and failed scopes since boot.

    The kernel's counter decides whether there were kills, because the journal may have been
    truncated or have lost lines while memory was short. For a container, which cannot read the
    kernel's log, only failed scopes are returned.
    """
    failures = reader.fact("failures", read_failures)
    if container.value:
        return failures
    count = reader.fact("oom_count", read_count)
    kernels = reader.fact("oom", lambda lines: read_oom(lines, count.value))
    if count.value == 0 and kernels.value is None:
        kernels = Observed(source=count.source, value=())
    if count.value and not kernels.value:
        lost = (
            f"out-of-memory kills since boot: {count.value}; the journal no longer names the "
            "processes"
        )
        kernels = Observed(source=count.source, value=(lost,))
    if failures.value is None or kernels.value is None:
        return kernels if kernels.value is None else failures
    source = f"{kernels.source}; {failures.source}"
    return Observed(source=source, value=(*kernels.value, *failures.value))


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    kind = reader.fact("container", parse_container_type)
    return {
        "container_type": kind,
        "is_virtual_machine": reader.fact("container", parse_is_virtual),
        "clock_in_sync": reader.fact("clock", parse_clock_in_sync),
        "failure_log_lines": _oom_kills_and_failures(reader, kind),
        "last_shutdown": reader.fact("last_end", parse_previous_shutdown),
        "crash_records": reader.fact("crashes", lambda lines: lines),
        "has_bmc": reader.fact("controller", lambda lines: parse_yes_no(lines, "yes", "no")),
        "corosync_config_match": reader.fact("cluster_file", parse_corosync_comparison),
    }


MACHINE = HostFactTopic(
    _parse_facts,
    (
        builtin_section("container", SET_CONTAINER_TYPE + _SH("container"), source=SYSTEMD_MARKER),
        OOM_COUNT,
        builtin_section(
            "crashes", _SH("crashes"), source="/sys/fs/pstore, /var/lib/systemd/pstore"
        ),
        builtin_section("controller", _CONTROLLER, source="/dev/ipmi0"),
        only_if_path_exists(
            shell_section(
                "cluster_file",
                5,
                _SH("cluster_file"),
                source="cmp /etc/corosync/corosync.conf /etc/pve/corosync.conf",
            ),
            "/etc/corosync",
            otherwise="echo none",
        ),
        program_section(
            "clock",
            6,
            *("timedatectl", "show", "-p", "NTPSynchronized"),
            source="timedatectl show",
        ),
        OOM,
        shell_section(
            "failures",
            6,
            f"{_JOURNAL_SEEN}exec {shlex.join(_FAILURES)}",
            source="journalctl -b, failed units and out-of-memory kills",
        ),
        shell_section("last_end", 8, _LAST_END, source="journalctl -b -1"),
    ),
)
