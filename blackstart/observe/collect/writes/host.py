"""Read a host's open files on shares, and those of its clients, in one round trip."""

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import builtin_section, run
from blackstart.errors import Rejected
from blackstart.model.hosts.open_writes import FileServerQuery, HostShareWrites
from blackstart.observe.collect.writes import client, server
from blackstart.pace import paced

TIMEOUT_S = paced(55.0)
NEEDS_ROOT = (
    "only root can list the open files of other users; log in as root, or as a user with sudo"
)
_IS_ROOT = builtin_section("root", "[ ! -O / ] || echo yes")


def read_open_writes(
    runner: CommandRunner, host: str, query: FileServerQuery | None
) -> HostShareWrites:
    """Read a host as a client, and also as a server if ``query`` names it.

    Raises ``DriverError``, or ``ValueError`` for unexpected output.
    """
    query = query if query is not None and host in query.hosts else None
    # The client's sections are last, because only they can block on a dead mount.
    sections = (_IS_ROOT, *(server.sections(query) if query else ()), *client.sections())
    answers = run(runner, host, sections, timeout_s=TIMEOUT_S)
    if answers[_IS_ROOT.name].output() != ("yes",):
        raise Rejected(NEEDS_ROOT)
    for section in sections:
        answers[section.name].raise_for_error(section.source)
    outputs = {name: answer.lines for name, answer in answers.items()}
    writes = client.parse(outputs)
    return writes.model_copy(update={"served": server.parse(outputs)}) if query else writes
