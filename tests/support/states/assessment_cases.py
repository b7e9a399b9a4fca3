"""Host states and ``tolerate:`` entries for assessments."""

from datetime import date

from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.model import ListeningPort, ListeningPorts
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units

TODAY, YESTERDAY = date(2030, 1, 2), date(2030, 1, 1)


def entry(path, until=TODAY):
    return Tolerance(path=path, reason="known", until=until)


PORTS = ListeningPorts(
    listeners={f"{it}/tcp": ListeningPort(program="a", unit="a.service") for it in (80, 81)}
)
WELL = state(**units({"a.service": unit()}), ports=PORTS, sysctls={"vm/a": "1"})
BROKEN = state(
    **units({"a.service": unit("failed")}),
    ports=ListeningPorts(listeners={}),
    sysctls={"vm/a": "2"},
)
