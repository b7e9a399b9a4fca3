"""Find the reason for a loss in the host's logs, and in the files edited before the boot."""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import pairwise, takewhile

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import DriverError
from blackstart.model.values.printable import printable
from blackstart.observe.hoststate.behaviour.blame import (
    ServiceFailureChain,
    blame,
    first_new_error,
    is_known,
    question_of,
)
from blackstart.observe.hoststate.behaviour.supervised import daemon_of
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.losses.edits import edit_hint, file_stem
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.containers import DOCKER_RUNS
from blackstart.observe.hoststate.subjects.packages import describe_refresh
from blackstart.runtime.echoes import LEFT_OUT, without_excerpts
from blackstart.runtime.redaction import mask_log_line, quote_log

MOST_OWNERS = 40
LONGEST_LINE = 400
ERROR = re.compile(
    r"error|fail|fatal|emerg|cannot|can't|could not|couldn't|unable|denied|invalid|no such"
    r"|not found|bad |unknown|refus|in use|no space|cycle|exception|missing|timed out|not exist"
    r"|unavailable|incompatible|unrecogni|no route|unreachable",
    re.IGNORECASE,
)
_SYSTEM_ERROR = re.compile(
    r"Address already in use|Cannot assign requested address|No space left|Permission denied"
    r"|No such file or directory|Read-only file system"
)
"""Texts of errno(3). They name a cause more often than a warning that was logged before them."""
_BOILERPLATE = re.compile(
    r"Failed to (start|mount)|Failed with result|Start request repeated|restart job|process exited"
    r"|Traceback|^(Start|Stopp)(ing|ed) |Can't open PID file|could not start server|pg_ctl start"
)
_JOURNAL_LINE = re.compile(r"\[ *[\d.]+\] (\S+?)(?:\[\d+\])?: +(.*)")
_CYCLE = "systemd: found an ordering cycle of"
_FILE_LINE = re.compile(r"file (\S+): (.*)")
_PREFIX = re.compile(
    r"^(\[?(?:(?!\d+\.\d+\.\d+\.\d)[\d/:.T -]){10,}(UTC|Z)?\]?:? *|\d+:[CMS] [\w :.]+ [#*] "
    r"|\[(error|\d+)\] |\d+#\d+: (\*\d+ )?)+"
)
"""Matches the time and process id with which a line of a log file begins, but no IPv4 address."""
_NETWORK_FILES = (
    r"/etc/(network/|netplan/|systemd/network/|NetworkManager/|nftables|iptables/|ufw/)"
)
_NO_UPSTREAM = re.compile(
    r"(?i)ignoring nameserver|no (upstream )?servers (found|configured)|(query|forwarding) loop"
    r"|failed to (read|access) \S*resolv"
)
"""Matches the notices, which are not errors, with which a DNS forwarder drops an upstream."""
_STOPPED = ("units", "user_units", "containers", "podman", "mounts", "ports")
_SH = ShellScriptFile(__file__)


def log_script(owner: str, before: HostState) -> str:
    """Return the script that prints the log of a unit or of ``container KEY``; none for others."""
    if not owner.startswith("container "):
        is_unit = re.fullmatch(r"\S+\.(service|mount|socket|timer|path|automount)", owner)
        return _service_script(owner, "systemd") if is_unit else ""
    key = owner.removeprefix("container ")
    if (cluster := before.kubernetes.value) and cluster.log_command(key):
        return ""  # the state has the reason and the last line of a pod
    docker = (before.containers.value or {}).get(key)
    return _service_script(docker.name, "docker") if docker else _service_script(key, "podman")


def read_logs(
    runner: CommandRunner, host: str, owners: Sequence[str], before: HostState
) -> dict[str, list[str]]:
    """Return the distinct log messages of each unit or container, as far as they can be read."""
    scripts = {owner: log_script(owner, before) for owner in owners[:MOST_OWNERS]}
    logs = {}
    for owner, lines in _run_scripts(runner, host, scripts).items():
        parse = partial(messages, of_unit=not owner.startswith("container "))
        # Once a line has lost words, ``relevant_lines`` cannot recognise it as an old error.
        logs[owner] = parse(
            [
                cleaned
                for line, cleaned in zip(lines, clean_lines(lines), strict=True)
                if LEFT_OUT not in cleaned or not is_known("".join(parse([line])), owner, before)
            ]
        )
    return logs


def read_failure_reason(runner: CommandRunner, host: str, name: str, manager: str) -> str:
    """Quote the log line that best explains why a service is down; nothing if none can be read.

    ``manager`` is ``systemd``, ``docker`` or ``podman``.
    """
    lines = _run_scripts(runner, host, {name: _service_script(name, manager)}).get(name, ())
    log = messages(clean_lines(lines), of_unit=manager == "systemd")
    return quote_log(_with_details(best_line(log), log))


def _service_script(name: str, manager: str) -> str:
    if manager == "systemd":
        return _SH("unit", UNIT=shlex.quote(name), NAME=shlex.quote(file_stem(name)))
    return _SH("container", ENGINE=manager, NAME=shlex.quote(name), DOCKER_RUNS=DOCKER_RUNS)


def _run_scripts(
    runner: CommandRunner, host: str, scripts: Mapping[str, str]
) -> dict[str, Sequence[str]]:
    """Return the output of each script that is not empty; nothing if the host cannot be read."""
    wanted = {
        owner: sections.shell_section(f"log{number}", 60, script)
        for number, (owner, script) in enumerate(scripts.items())
        if script
    }
    with suppress(DriverError):
        timeout_s = sections.max_duration_s(wanted.values()) + sections.LOGIN_S
        answers = (
            sections.run(runner, host, [*wanted.values()], timeout_s=timeout_s) if wanted else {}
        )
        return {owner: answers[section.name].lines for owner, section in wanted.items()}
    return {}


def clean_lines(lines: Sequence[str]) -> list[str]:
    """Apply ``clean`` to consecutive lines, and reduce those that were copied from a file."""
    return [clean(line) for line in without_excerpts(lines)]


def clean(line: str) -> str:
    """Make a line of a host's output fit to print and to store."""
    # This message of systemd is followed by an error, which would be masked as a secret.
    line = re.sub(r"(Failed to determine (user|group)) credentials:", r"\1:", line)
    line = mask_log_line(printable(line).strip())
    if len(line) <= LONGEST_LINE:
        return line
    # The reason usually ends a line, but a structured record may have more fields after it.
    half = LONGEST_LINE // 2 - 2
    reason = _SYSTEM_ERROR.search(line, half)
    end = max(reason.end(), LONGEST_LINE) if reason else len(line)
    return f"{line[:half]} … {line[end - half : end]}"


def messages(lines: Sequence[str], *, of_unit: bool) -> list[str]:
    """Return each distinct message of a log once: a unit that restarts repeats them."""

    def each() -> Iterator[str]:
        for line in lines:
            if match := _JOURNAL_LINE.fullmatch(line):
                if "restart job" not in line:
                    yield f"{match[1]}: {match[2]}"
            elif match := _FILE_LINE.fullmatch(line):
                yield f"{match[1]}: {_without_client(match[2])}"
            elif of_unit and line.startswith("full /"):
                yield f"the file system {line[5:]} is full"
            elif not of_unit and "OOMKilled=" in line:
                yield line.partition("OOMKilled=")[0].strip()
            elif not of_unit:
                yield line

    # A container's log begins in the middle of a run, so keep the order of its last one.
    distinct = [*dict.fromkeys(each())] if of_unit else [*dict.fromkeys([*each()][::-1])][::-1]
    return [*filter(None, distinct), *_ordering_cycle(lines) * of_unit]


def _ordering_cycle(lines: Sequence[str]) -> list[str]:
    """Return a message about the cycle that systemd-analyze(1) found, or none."""
    found = " ".join(it for it in lines if it.startswith("order "))
    units = dict.fromkeys(re.findall(r"(?:on|after) (\S+)/start", found))
    return [f"{_CYCLE} {', '.join(units)}"] if units else []


def best_line(log: Sequence[str]) -> str:
    """Return the line that most likely names the cause, or nothing."""
    errors = [line for line in log if ERROR.search(line.partition(".log: ")[2] or line)]
    specific = [line for line in errors if not _BOILERPLATE.search(line.partition(": ")[2] or line)]
    exceptions = [line for line in specific if re.search(r"\w(Error|Exception): ", line)]
    panics = [line for line in log if re.search(r"\b(PANIC|panic): ", line)]
    from_kernel = filter(_SYSTEM_ERROR.search, specific)
    before_exit = [
        line
        for line, then in pairwise(log)
        if "process exited" in then and not line.startswith("systemd: ")
    ]
    ranked = (*reversed(exceptions), *panics, *from_kernel, *specific, *before_exit, *errors)
    return next(iter(ranked), "")


def _with_details(line: str, log: Sequence[str]) -> str:
    """Add to a banner, such as ``*** FATAL ERROR ***``, the lines that its program logged next."""
    if not line.endswith(("***", ":")):
        return line
    prefix = f"{line.partition(': ')[0]}: " if ": " in line else ""
    following = (it for it in log[log.index(line) + 1 :][:3] if it.startswith(prefix))
    return " ".join([line, *(it.removeprefix(prefix) for it in following)])


def explain(
    problem: StateRegression, log: Sequence[str], before: HostState, after: HostState | None = None
) -> str:
    """Return a problem's text with the service, log line and edited files that give its reason."""
    owner, text = owner_of(problem), problem.text
    cause = blame(problem, before, after) if after is not None else ServiceFailureChain()
    line = clean(_without_client(cause.line))
    if cause.chain:
        owner, nearest = cause.chain[-1], display_name(cause.chain[0])
        text += f": behind it is {nearest}"
        if line:
            text += f", and {display_name(owner)} logs" if cause.chain[1:] else ", which logs"
    line = line or _line_from_log(problem, log, before)
    line = line if line.startswith(_CYCLE) else quote_log(line)
    if after is not None and "Dependency failed" in line:
        line += "".join(
            f" It requires {name}, which failed at first."
            for name in _retried_requirements(owner, after)[:1]
        )
    full = [entry for entry in log if re.fullmatch(r"the file system /.* is full", entry)]
    text = ": ".join(filter(None, (text, "; ".join(filter(None, (line, *full[:1]))))))
    if after is not None and owner.startswith("snap."):
        revisions = before.snaps.value or {}, after.snaps.value or {}
        refresh = describe_refresh(owner.split(".")[1], *revisions)
        text += f" ({refresh})" * bool(refresh)
    return text + edit_hint(text, problem, before, after)


def with_error_text(
    problem: StateRegression, before: HostState, after: HostState
) -> StateRegression:
    """Return a problem about a logged error with that error's line; any other as it is."""
    if (problem.part, problem.kind) != ("behaviour", "errors"):
        return problem
    line = quote_log(clean(_without_client(blame(problem, before, after).line)))
    return problem.model_copy(update={"text": f"{problem.text}: {line}"}) if line else problem


def with_new_error(text: str, problem: StateRegression, before: HostState, after: HostState) -> str:
    """Append the first new error of a service that still runs, if ``explain`` has quoted none."""
    if problem.part in _STOPPED or blame(problem, before, after).line:
        return text
    line = clean(_without_client(first_new_error(owner_of(problem), before, after)))
    return f"{text}; it logged: {quote_log(line)}" if line and line not in text else text


def _retried_requirements(unit: str, state: HostState) -> list[str]:
    """Return the units that a unit requires, and that systemd had to restart."""
    units = state.units.value.units if state.units.value else {}
    required = units[unit].requires if unit in units else ()
    return [name for name in required if name in units and units[name].restarts]


def relevant_lines(problem: StateRegression, log: Sequence[str], before: HostState) -> list[str]:
    """Return the lines of an owner's log that are new, and can be about a problem."""
    new = [line for line in log if not is_known(line, owner_of(problem), before)]
    if problem.part == "ports" and (daemon := daemon_of(problem, before)):
        return [line for line in new if daemon.split()[-1] in line]  # the others share its log
    if problem.part in _STOPPED:
        # The host may have a cycle that has nothing to do with this unit.
        return [line for line in new if not line.startswith(_CYCLE) or problem.subject in line]
    if _is_dns_answer(problem, before):
        since_last_upstream = takewhile(lambda line: "using nameserver" not in line, reversed(new))
        question = question_of(problem, before)
        name = question.name if question else ""
        zones = [zone for zone in (name, name.partition(".")[2]) if zone.strip(".")]
        of_zone = (
            line for line in new if ERROR.search(line) and {*zones} & {*re.split("[ /:']", line)}
        )
        return [*of_zone, *filter(_NO_UPSTREAM.search, since_last_upstream)][:1]
    ports = [need[:-4] for need in problem.needs if re.fullmatch(r"\d+/tcp", need)]
    return [line for line in new if any(re.search(rf":{port}\b", line) for port in ports)][-2:]


def _line_from_log(problem: StateRegression, log: Sequence[str], before: HostState) -> str:
    if _is_dns_answer(problem, before):
        return "".join(relevant_lines(problem, log, before))
    # The errors of a service that still runs are in its behaviour, with their times.
    if problem.part not in _STOPPED and before.behaviour.known:
        return ""
    return _with_details(best_line(relevant_lines(problem, log, before)), log)


def _without_client(line: str) -> str:
    """Remove the client's address and request, which nginx appends, and a line's prefix."""
    return _PREFIX.sub("", re.sub(r", client: .*?(, upstream: \S+?)?(, host: .*)?$", r"\1", line))


def _is_dns_answer(problem: StateRegression, before: HostState) -> bool:
    question = question_of(problem, before)
    return question is not None and question.protocol == "dns"


def edited_access_files(before: HostState) -> list[str]:
    """Return the files that changed during the boot before the fault, and can lock a login out."""
    pattern = rf"{_NETWORK_FILES}|/etc/(ssh/sshd_config|fstab$|crypttab$|firewalld/)"
    return [it for it in before.edited.value or () if re.match(pattern, it)]
