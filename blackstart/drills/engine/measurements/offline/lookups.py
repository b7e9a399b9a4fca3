"""Look up names on a host, through the servers in its own resolv.conf."""

from collections.abc import Collection

from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.model import HostState, StateReadError
from blackstart.observe.hoststate.reading.agent_runner import RemoteAgentRunner
from blackstart.observe.hoststate.reading.host_reader import REQUEST_S
from blackstart.pace import timeout_factor

PROBE = f"{__package__}.probe"


class Lookup(Record):
    """The ``addresses`` of a name with the TTL of each reply, or the ``error``."""

    addresses: tuple[str, ...] = ()
    ttls: tuple[int, ...] = ()
    is_alias: bool = False
    error: str = ""


def look_up(
    runner: CommandRunner, host: str, baseline: HostState, names: Collection[str]
) -> dict[str, Lookup]:
    """Query the servers that answered in the baseline. Raises ``DriverError``.

    A server that has refused a query gets none, because it may ban the host.
    """
    if not names:
        return {}
    survey = baseline.clients.value
    servers = [
        server
        for server in ((survey.host.settings.servers or ("127.0.0.1",)) if survey else ())
        if survey and survey.host.is_answered_by(server) and not survey.refused.get(server)
    ]
    if not servers:
        raise DriverError("no resolver of the host was seen to answer")
    timeout_s = REQUEST_S * timeout_factor(host)
    request = {"names": sorted(names), "servers": servers, "timeout_s": timeout_s}
    report = RemoteAgentRunner(PROBE).run(runner, host, request)
    if isinstance(report, StateReadError):
        raise DriverError(report.reason)
    return {name: Lookup(**report[name]) for name in sorted(names)}
