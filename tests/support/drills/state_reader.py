"""A fake host whose state a drill reads."""

from itertools import chain, repeat

from blackstart.errors import DriverError
from blackstart.observe.hoststate.model import SystemdState, SystemdUnit
from tests.support.states.host_states import page, state


class Host:
    """Answers with the given statuses after the fault, repeating the last. Also keeps the time."""

    host = "box"

    def __init__(self, statuses):
        self.statuses, self.now, self.runner = chain(statuses, repeat(statuses[-1])), 0.0, self

    def read(self, baseline=None, **_):
        unit = SystemdUnit(active="active", sub="running", file="enabled", age_s=int(self.now))
        units = SystemdState(state="running", units={"nginx.service": unit})
        return state(units=units, **page(next(self.statuses) if baseline else 200))

    def read_baseline(self, first):
        return first

    def run(self, *_, **__):
        raise DriverError("no log")

    def sleep(self, seconds):
        self.now += seconds

    def monotonic(self):
        return self.now

    wall = monotonic
