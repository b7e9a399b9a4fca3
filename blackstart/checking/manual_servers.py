"""Decide whether a boot starts the servers that were started by hand."""

from collections.abc import Iterator, Mapping
from itertools import starmap

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, expect, value_of
from blackstart.checking.accepted_failures import omit_accepted_unless_all
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.boot_commands import BootJob
from blackstart.model.hosts.manual_changes import ManuallyStartedProcess
from blackstart.model.hosts.units import CUSTOM_UNIT_DIRECTORIES
from blackstart.model.results.fixes import Fix, join_fixes
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.boot_jobs import boot_job_advice, job_starting


def expect_no_manual_servers(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """Fail the check for the servers that were started by hand, and that no boot starts."""
    facts = boot_facts(host_boot_facts, host)
    jobs = host_states[host].boot_jobs if host in host_states else None
    try:
        servers = value_of(facts.manual_processes).left
        starters = {server: [*_possible_starters(server, facts, jobs)] for server in servers}
    except Unproven as error:
        raise Unproven(error.problem, because=error.because, blocks=False) from None
    pairs = ((server, job_starting(server.port, jobs or ())) for server in servers)
    at_risk = [(server, job) for server, job in pairs if job is None or job.servers[server.port]]
    doubtful = [(server, job) for server, job in at_risk if starters[server]]
    lost = omit_accepted_unless_all(
        (pair for pair in at_risk if pair not in doubtful), lambda pair: pair[0].port
    )
    expect(
        not lost,
        "; ".join(starmap(_describe, lost)),
        evidence=facts.manual_processes.source,
        fix=join_fixes(starmap(_advice, lost)),
        items=(server.port for server, _ in lost),
    )
    if doubtful:
        raise Unproven(
            "; ".join(
                f"cannot tell whether {', '.join(starters[server])} starts {server.name} at "
                f"{server.address} at boot"
                for server, _ in doubtful
            ),
            fix=join_fixes(starmap(_advice, doubtful)),
            blocks=False,
        )


def _possible_starters(
    server: ManuallyStartedProcess, facts: HostBootFacts, jobs: tuple[BootJob, ...] | None
) -> Iterator[str]:
    """Yield the crontabs and units that might start a server."""
    if jobs is None:
        yield from value_of(facts.manual_processes).restarters
    yield from dict.fromkeys(job.file for job in jobs or () if server.port in job.possible_ports)
    if job_starting(server.port, jobs or ()):
        return  # the owner relies on that job, and not on a unit
    for unit in value_of(facts.units):
        has_ended = unit.active != "active" or unit.sub == "exited"
        is_custom = unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        is_candidate = is_custom or unit.name.startswith((server.name, "rc-local."))
        if unit.wanted_by and has_ended and is_candidate:
            yield unit.name


def _describe(server: ManuallyStartedProcess, job: BootJob | None) -> str:
    text = f"{server.name} at {server.address} was started by hand, and will not start at boot"
    if job is None:
        return text
    return f"{text}: its @reboot job in {job.file} fails, because {job.servers[server.port]}"


def _advice(server: ManuallyStartedProcess, job: BootJob | None) -> str:
    """Return advice for a server. The host shows the command line, which may contain a password."""
    if job is not None:
        return boot_job_advice(job, server.port)
    return Fix.advice(
        f"unless something else starts {server.name} at boot, give it an enabled unit in "
        "/etc/systemd/system, with its user, command line and working directory",
        f"ps -ww -o user,args {server.pid}",
        needs_root=False,
    )
