"""Relate servers to the @reboot jobs that start them."""

import posixpath
from collections.abc import Iterable

from blackstart.model.hosts.boot_commands import BootJob
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.model import HostState


def job_starting(port: str, jobs: Iterable[BootJob]) -> BootJob | None:
    """Return the job that has the command of a port's server, preferring one that works."""
    matching = (job for job in jobs if port in job.servers)
    return min(matching, key=lambda job: job.servers[port], default=None)


def job_after_boot(port: str, before: HostState, after: HostState) -> BootJob | None:
    """Return the job that should have started a port's server, and whether it has ended now."""
    job = job_starting(port, before.boot_jobs or ())
    for current in after.boot_jobs or ():
        if job and (current.file, current.number) == (job.file, job.number):
            return job.model_copy(update={"has_ended": current.has_ended})
    return None


def programs_of_jobs(state: HostState) -> set[str]:
    """Return the names of the servers whose command an @reboot job has."""
    listeners = state.ports.value.listeners if state.ports.value else {}
    ports = {port for job in state.boot_jobs or () for port in job.servers}
    return {listeners[port].program for port in ports & listeners.keys()}


def boot_job_advice(job: BootJob, port: str) -> Fix:
    """Return the advice for a job that does not start the server of a port."""
    crontab = job.file
    if job.file.startswith("/var/spool/"):
        crontab = f"the crontab of {posixpath.basename(job.file)}"
    if job.servers[port]:
        return Fix.advice(f"correct the @reboot line in {crontab}, and use full paths there")
    return Fix.advice(f"send the output of the @reboot line in {crontab} to a file, and read it")
