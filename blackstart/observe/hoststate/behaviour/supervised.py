"""Tell apart the daemons that one supervisor runs, such as those of the MAAS snap."""

from blackstart.observe.hoststate.agent.supervisors import is_supervisor
from blackstart.observe.hoststate.behaviour.model import HostServiceBehaviour
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.model import HostState, ServiceProbeRequest
lazy from blackstart.observe.hoststate.behaviour.blame import question_of


def daemon_of(problem: StateRegression, before: HostState) -> str:
    """Return the program that has a problem; nothing if it is unknown or has no supervisor."""
    if question := question_of(problem, before):
        return _daemon_for(question, before)
    # A container's published port may have another number inside.
    is_host_port = problem.part == "ports" and not problem.owner.startswith("container ")
    port = problem.port if is_host_port else ""
    return _supervised_program(before.behaviour.value, problem.owner, port, problem.program)


def describe_server(question: ServiceProbeRequest, before: HostState) -> str:
    """Return the name of the service that gets a request, with its daemon if it has several."""
    daemon = _daemon_for(question, before)
    return display_name(question.owner) + f" ({daemon})" * bool(daemon)


def _daemon_for(question: ServiceProbeRequest, before: HostState) -> str:
    port = question.endpoint.rpartition(" ")[2] if question.container else question.host_port
    return _supervised_program(before.behaviour.value, question.owner, port)


def _supervised_program(
    behaviour: HostServiceBehaviour | None, owner: str, port: str, program: str = ""
) -> str:
    """Return ``program``, or else the holder of a port, if a supervisor of ``owner`` runs it."""
    service = behaviour.services.get(owner) if behaviour else None
    if service is None or not any(is_supervisor(name.split()) for name in service.processes):
        return ""
    if not program and port in service.listeners:
        program = service.listeners[port].holder
    return "" if is_supervisor(program.split()) else program
